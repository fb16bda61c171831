//! Changes of the settings.

use crate::ids::TableVersion;
use crate::shard::level::SETTINGS_LEVEL;
use crate::shard::refusal::ConfigRefusal;
use crate::shard::settings::{SETTINGS_BYTES_MAX, Settings, SettingsChange};
use crate::shard::table::Table;
use std::sync::Arc;

/// Raises the feature level. The one that brings settings begins without any.
pub(super) fn raise(table: &mut Table, level: u32) {
    if table.feature_level < SETTINGS_LEVEL && level >= SETTINGS_LEVEL {
        table.settings = Some(Arc::default());
    }
    table.feature_level = table.feature_level.max(level);
}

/// Done again it changes nothing.
pub(super) fn change(table: &mut Table, change: &SettingsChange) -> Result<(), ConfigRefusal> {
    let Some(before) = &table.settings else {
        return Err(ConfigRefusal::Invalid(format!(
            "settings need feature level {SETTINGS_LEVEL}"
        )));
    };
    let mut values = before.values.clone();
    for (name, value) in &change.values {
        match value {
            Some(value) => values.insert(name.clone(), value.clone()),
            None => values.remove(name),
        };
    }
    if values == before.values {
        return Ok(());
    }
    if let Some(planned_on) = change.planned_on.filter(|planned| *planned != before.changed) {
        return Err(ConfigRefusal::Stale { planned_on, newest: table.version });
    }
    if values.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
        > SETTINGS_BYTES_MAX
    {
        let why = format!(
            "users and settings take {SETTINGS_BYTES_MAX} bytes at most: delete users first"
        );
        return Err(ConfigRefusal::Invalid(why));
    }
    let changed = TableVersion(table.version.0 + 1);
    table.settings = Some(Arc::new(Settings { changed, values }));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::ConfigCommand;
    use crate::shard::plan::tests::plan;

    fn set(planned_on: u64, value: &[u8]) -> ConfigCommand {
        let values = vec![("user a".to_owned(), Some(value.to_vec().into()))];
        let planned_on = Some(TableVersion(planned_on));
        ConfigCommand::Configure(SettingsChange { planned_on, summary: "a".into(), values })
    }

    fn raised() -> Table {
        Table::found(&plan(3, 1)).unwrap().after(&ConfigCommand::Raise(SETTINGS_LEVEL)).unwrap()
    }

    #[test]
    fn of_two_changes_at_once_none_is_lost() {
        let table = raised().after(&set(0, b"one")).unwrap();
        assert_eq!(table.after(&set(0, b"one")).as_ref(), Ok(&table));
        assert!(matches!(table.after(&set(0, b"two")), Err(ConfigRefusal::Stale { .. })));
        assert_eq!(table.after(&set(3, b"two")).unwrap().version, TableVersion(4));
        assert!(table.after(&set(3, &vec![0; SETTINGS_BYTES_MAX])).is_err());
    }

    #[test]
    fn only_nodes_get_them() {
        let table = raised().after(&set(0, b"hidden")).unwrap();
        assert_eq!(table.encode(), Table { version: table.version, ..raised() }.encode());
        assert!(!format!("{table:?}").contains("hidden"));
        assert!(Table::decode(&table.encode()).unwrap().lacks_settings());
        assert_eq!(Table::decode(&table.encode_with_settings()), Ok(table));
        let older = Table::found(&plan(3, 1)).unwrap();
        assert_eq!(older.encode_with_settings(), older.encode());
    }
}
