//! What a starting node finds on its disk: the log, the state, and what is damaged.

use super::settings::NodeSettings;
use crate::actors::apply::Live;
use crate::actors::process::Descriptors;
use crate::age::Reach;
use crate::budgets::Budgets;
use crate::ids::GroupId;
use crate::store::disk::RealDisk;
use crate::store::home::Home;
use crate::store::state::{FjallOptions, FjallStore, StateStore};
use crate::store::wal::{Damage, Log, LogIdentity, LogOptions};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// See the module's first line.
pub(super) struct Storage {
    pub(super) log: Log<RealDisk>,
    /// Where the log ended.
    pub(super) found: Reach,
    /// Groups that live in the log, and those that died there.
    pub(super) living: BTreeSet<GroupId>,
    pub(super) dead: BTreeSet<GroupId>,
    /// Something is lost, and nobody knows whose.
    pub(super) unsure: bool,
    pub(super) state: Arc<dyn StateStore>,
    pub(super) live: Arc<Live>,
    /// Whether the state may pack large rows.
    pub(super) packs: Arc<AtomicBool>,
    /// A read of the state store has failed.
    pub(super) unreadable: Arc<AtomicBool>,
}

impl Storage {
    pub(super) fn open(
        home: &Home,
        settings: &NodeSettings,
        descriptors: Descriptors,
        budgets: &Budgets,
    ) -> Result<Self, String> {
        let identity = LogIdentity {
            cluster: home.cluster().unwrap_or_default(),
            node: settings.node,
            incarnation: home.identity().incarnation,
        };
        // Before one is made: a service manager starts the node again at once.
        let exists = Log::exists(&RealDisk, &home.log_dir(), &identity);
        if !exists.map_err(|error| error.to_string())? && home.cluster().is_some() {
            return Err(format!(
                "the log in {} is gone, but this node belongs to a cluster: it has forgotten what it \
                 promised. Bring the log back. Or, if other nodes have all its groups, start it with an empty data \
                 directory: then the cluster takes it back and gives it all data again",
                home.log_dir().display()
            ));
        }
        let (mut log, recovered) =
            Log::open(RealDisk, &home.log_dir(), identity, LogOptions::default())
                .map_err(|error| error.to_string())?;
        if let Some(groups) = home.suspects() {
            log.suspect_only(groups);
        }
        if recovered.torn_tail_bytes > 0 {
            tracing::warn!(bytes = recovered.torn_tail_bytes, "cut a torn tail off the log");
        }
        let damaged = recovered.damage;
        if damaged != Damage::None {
            for place in &recovered.damaged_places {
                tracing::error!(
                    segment = place.segment,
                    offset = place.offset,
                    "the log is damaged: {}",
                    place.what
                );
            }
            let whose = match &damaged {
                Damage::Groups(groups) => {
                    groups.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
                }
                _ => "all groups".to_owned(),
            };
            tracing::error!(
                "the replicas of {whose} here may have forgotten what they promised and stay silent, until \
                 their groups have let them in anew. Look after this disk"
            );
        }
        let live = Arc::new(Live::default());
        let judge = live.clone();
        let options = FjallOptions {
            forgotten: Arc::new(move |key| judge.forgotten(key)),
            open_tables_max: descriptors.tables,
            cache_bytes: budgets.block_cache,
            memtable_bytes: budgets.memtable,
            table_bytes: budgets.table,
            packs: Arc::new(false.into()),
            level0_runs_max: budgets.level0_runs,
            ..FjallOptions::default()
        };
        let state =
            FjallStore::open(&home.state_dir(), &options).map_err(|error| error.to_string())?;
        let found = recovered.found;
        let (mut living, dead) =
            (recovered.groups.into_keys().collect::<BTreeSet<_>>(), recovered.dead);
        if let Damage::Groups(groups) = &damaged {
            // Also those of which nothing is left: they have to ask to be let go.
            living.extend(groups);
        }
        let unsure = damaged == Damage::All;
        let FjallOptions { packs, unreadable, .. } = options;
        Ok(Self {
            log,
            found,
            living,
            dead,
            unsure,
            state: Arc::new(state),
            live,
            packs,
            unreadable,
        })
    }
}
