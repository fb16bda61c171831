//! Keys that may differ from those of the Redis that is followed: they expired here too early, or missed a command.
//!
//! A replica of Redis lets nothing expire by itself; this cluster does. The import runs behind, so a key can
//! be gone here before the command comes that prolongs it, and what follows then makes a part of it. So all
//! deadlines are remembered. A key that is written after its deadline, though Redis has not deleted it, is copied anew
//! when the application has stopped; so is one on which a command was refused here.

use bytes::Bytes;
use eraft::kv::{Command, Condition, Deadline, Expiry, GetExpiry, Words};
use eraft::rdb::{Part, RdbError, has_expiring_fields, opened, read_value};
use eraft::time::UnixMillis;
use std::collections::{BTreeSet, HashMap};
use std::time::{SystemTime, UNIX_EPOCH};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The cluster's time may be so far ahead of this machine's, milliseconds.
const SKEW_MILLIS: i64 = 1_000;

/// What of a key expires.
#[derive(Clone, Copy)]
pub(super) enum Fleeting {
    Key,
    /// The first of a hash's fields.
    Field,
}

/// See the module's first lines. Keys are as they are stored, with their databases.
#[derive(Debug, Default)]
pub(crate) struct Lapses {
    /// By [`name`].
    deadlines: HashMap<u64, i64>,
    lapsed: BTreeSet<Bytes>,
    /// Those of them that nothing makes right again.
    pinned: BTreeSet<Bytes>,
}

fn name(key: &[u8], what: Fleeting) -> u64 {
    xxh3_64_with_seed(key, what as u64)
}

/// Where a command stores what may be something else here: any key may have been an input of a SORT by patterns, and a
/// search for places has its own order and last digits.
fn unsure_target<'a>(command: &Command, keys: &'a [Bytes]) -> Option<&'a Bytes> {
    let Command::Words(words) = command else { return None };
    match words.spec().name {
        "sort" if words.as_slice()[2..].iter().any(|word| word.contains(&b'*')) => keys.last(),
        "georadius" | "georadiusbymember" => keys.last(),
        "geosearchstore" => keys.first(),
        _ => None,
    }
}

/// When the first field of a hash expires that DUMP has answered so.
fn first_expiry(payload: &Bytes) -> Option<i64> {
    payload.first().filter(|kind| has_expiring_fields(**kind))?;
    let ((kind, mut value), mut first) = (opened(payload).ok()?, u64::MAX);
    read_value(kind, &mut value, &mut |part| {
        if let Part::ExpiringField(.., deadline) = part {
            first = first.min(deadline);
        }
        Ok::<_, RdbError>(())
    })
    .ok()?;
    first.try_into().ok()
}

/// This machine's time, milliseconds.
pub(crate) fn now() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}

impl Lapses {
    /// Something expires then, unless it does earlier.
    pub(super) fn note(&mut self, key: &[u8], what: Fleeting, deadline: i64) {
        let known = self.deadlines.entry(name(key, what)).or_insert(deadline);
        *known = deadline.min(*known);
    }

    /// A command was carried out between these two times.
    pub(crate) fn saw(&mut self, command: &Command, [began, ended]: [i64; 2]) {
        let keys = command.stored_keys();
        match command {
            // Nothing of before counts.
            Command::Del { .. }
            | Command::MSet { .. }
            | Command::Set {
                condition: Condition::Always,
                expiry: Expiry::Clear | Expiry::Set(_),
                ..
            } => keys.iter().for_each(|key| self.forget(key)),
            _ => match unsure_target(command, &keys) {
                Some(target) => drop(self.lapsed.insert(Bytes::copy_from_slice(target))),
                None => self.join(&keys, ended),
            },
        }
        let Some(key) = keys.first() else { return };
        let at = |deadline: Deadline| deadline.instant(UnixMillis(began.cast_unsigned()));
        match command {
            Command::Set { expiry: Expiry::Set(deadline), .. }
            | Command::GetEx { expiry: GetExpiry::Set(deadline), .. }
            | Command::Expire { deadline, .. } => {
                self.deadlines.extend(at(*deadline).map(|at| (name(key, Fleeting::Key), at)));
            }
            Command::Persist { .. } => drop(self.deadlines.remove(&name(key, Fleeting::Key))),
            Command::Words(words) => self.saw_words(key, words, began),
            _ => {}
        }
    }

    /// A command was carried out there, and not here.
    pub(crate) fn missed(&mut self, command: &Command) {
        self.lapsed.extend(command.stored_keys().iter().map(|key| Bytes::copy_from_slice(key)));
    }

    /// They were written there by what is no command here. That is known before earlier commands are seen.
    pub(crate) fn pin(&mut self, keys: Vec<Bytes>) {
        // Not the buffer that they were cut from.
        for key in keys.iter().map(|key| Bytes::copy_from_slice(key)) {
            self.pinned.insert(key.clone());
            self.lapsed.insert(key);
        }
    }

    /// These keys were found to differ.
    pub(crate) fn differ(&mut self, keys: Vec<Bytes>) {
        self.lapsed.extend(keys);
    }

    /// Redis tells its replicas of deadlines of fields by HPEXPIREAT and RESTORE alone.
    fn saw_words(&mut self, key: &[u8], words: &Words, began: i64) {
        let text = words.as_slice().get(2).and_then(|word| str::from_utf8(word).ok());
        let Some(millis) = text.and_then(|text| text.parse::<i64>().ok()) else { return };
        match words.spec().name {
            "hpexpireat" => self.note(key, Fleeting::Field, millis),
            "restore" => {
                if let Some(first) = first_expiry(&words.as_slice()[3]) {
                    self.note(key, Fleeting::Field, first);
                }
                if millis <= 0 {
                    return;
                }
                let mut options = words.as_slice()[4..].iter();
                let is_instant = options.any(|word| word.eq_ignore_ascii_case(b"ABSTTL"));
                let at = if is_instant { millis } else { began.saturating_add(millis) };
                self.note(key, Fleeting::Key, at);
            }
            _ => {}
        }
    }

    /// Any of these keys may have got its value, and its deadlines, from any other.
    fn join(&mut self, keys: &[Bytes], now: i64) {
        let mut is_lapsed = keys.iter().any(|key| self.lapsed.contains(key));
        for what in [Fleeting::Key, Fleeting::Field] {
            let deadlines = keys.iter().filter_map(|key| self.deadlines.get(&name(key, what)));
            let Some(first) = deadlines.min().copied() else { continue };
            is_lapsed |= first <= now + SKEW_MILLIS;
            keys.iter().for_each(|key| self.note(key, what, first));
        }
        if is_lapsed {
            // Not the buffer that they were cut from.
            self.lapsed.extend(keys.iter().map(|key| Bytes::copy_from_slice(key)));
        }
    }

    fn forget(&mut self, key: &Bytes) {
        if !self.pinned.contains(key) {
            self.lapsed.remove(key);
        }
        for what in [Fleeting::Key, Fleeting::Field] {
            self.deadlines.remove(&name(key, what));
        }
    }

    /// How many keys have to be copied anew.
    pub(crate) fn count(&self) -> usize {
        self.lapsed.len()
    }

    /// Those keys.
    pub(crate) fn into_keys(self) -> Vec<Bytes> {
        self.lapsed.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use eraft::kv::parse::{Parsed, parse, resolve};
    use eraft::rdb::{Kind, Writer, byte_of, sealed};

    /// The keys that lapse if each line is carried out at the second that stands before it.
    fn lapsed(lines: &[&str]) -> Vec<Bytes> {
        let mut lapses = Lapses::default();
        lapses.note(b"dumped", Fleeting::Key, 5_000);
        for line in lines {
            let (second, line) = line.split_once(' ').unwrap();
            let words = Vec::from_iter(line.split(' ').map(|word| Bytes::from(word.to_owned())));
            let Ok(Parsed::Data(command)) = parse(resolve(&words).unwrap(), &words) else {
                panic!("{line}")
            };
            lapses.saw(&command, [second.parse::<i64>().unwrap() * 1_000; 2]);
        }
        lapses.into_keys()
    }

    #[test]
    fn a_key_that_was_passed_over_stays_so_through_earlier_commands() {
        let mut lapses = Lapses::default();
        lapses.pin(vec!["k".into()]);
        lapses.saw(&Command::Del { keys: vec!["k".into()] }, [0; 2]);
        assert_eq!(lapses.into_keys(), ["k"]);
    }

    #[test]
    fn what_is_written_after_its_deadline_is_copied_anew() {
        assert_eq!(lapsed(&["6 HINCRBY dumped hits 1", "6 PEXPIREAT dumped 9000"]), ["dumped"]);
        assert_eq!(lapsed(&["1 SET k v PX 4000", "6 PERSIST k"]), ["k"]);
        assert_eq!(lapsed(&["1 RENAME dumped k", "6 APPEND k x"]), ["k"]);
        assert_eq!(lapsed(&["6 SUNIONSTORE k dumped", "6 DEL dumped"]), ["k"]);
        assert_eq!(lapsed(&["6 SORT l GET dump* STORE k", "6 SORT m STORE n"]), ["k"]);
        assert_eq!(lapsed(&["1 HPEXPIREAT h 5000 FIELDS 1 f", "6 HPERSIST h FIELDS 1 f"]), ["h"]);
    }

    #[test]
    fn so_is_what_a_search_for_places_has_stored() {
        assert_eq!(lapsed(&["1 GEOSEARCHSTORE k g FROMLONLAT 1 2 BYRADIUS 3 m"]), ["k"]);
        assert_eq!(lapsed(&["1 GEORADIUS g 1 2 3 m STOREDIST k"]), ["k"]);
    }

    #[test]
    fn the_deadlines_of_fields_count_that_have_come_by_restore() {
        let mut dump = Writer::default();
        dump.bytes.push(byte_of(Kind::ExpiringHash));
        dump.first_expiry(5_000);
        dump.number(1);
        dump.field_expiry(Some(0));
        [b"f", b"v"].iter().for_each(|text| dump.text(*text));
        let restore = vec!["RESTORE".into(), "h".into(), "0".into(), sealed(dump.bytes, 12).into()];
        let set = ["HSET", "h", "g", "v"].map(Bytes::from).to_vec();
        let mut lapses = Lapses::default();
        for (words, time, count) in [(restore, 0, 0), (set.clone(), 1_000, 0), (set, 6_000, 1)] {
            lapses.saw(&Command::Words(Words::new(words).unwrap()), [time; 2]);
            assert_eq!(lapses.count(), count, "at {time}");
        }
    }

    #[test]
    fn what_is_prolonged_in_time_or_made_anew_is_not() {
        assert!(lapsed(&["1 PEXPIREAT dumped 9000", "6 HSET dumped a b"]).is_empty());
        assert!(lapsed(&["6 DEL dumped", "7 RPUSH dumped a"]).is_empty());
        assert!(lapsed(&["6 INCR dumped", "7 SET dumped v", "8 APPEND dumped w"]).is_empty());
    }
}
