//! The table of all commands, and the way from a name to its row: a perfect match on the name's bytes,
//! packed into one number in lower case, through a small hash table that the compiler fills.

use super::facts::{Name, Spec};
use super::{cluster, keyspace, operating, pubsub, scripting, server, strings};
use crate::kv::types;

/// All commands, in no order that means anything.
pub static COMMANDS: [Spec; COUNT] = concatenated();

const FAMILIES: &[&[Spec]] = &[
    strings::COMMANDS,
    types::BITS,
    types::LCS,
    types::HYPERLOGLOG,
    types::GEO,
    types::HASHES,
    types::FIELD_EXPIRY,
    types::LISTS,
    types::SETS,
    types::SORTED_SETS,
    types::STREAMS,
    types::SORTING,
    types::DUMPS,
    keyspace::COMMANDS,
    pubsub::COMMANDS,
    scripting::COMMANDS,
    server::COMMANDS,
    operating::COMMANDS,
    cluster::COMMANDS,
];

const COUNT: usize = {
    let (mut count, mut family) = (0, 0);
    while family < FAMILIES.len() {
        count += FAMILIES[family].len();
        family += 1;
    }
    count
};

const fn concatenated() -> [Spec; COUNT] {
    let mut all = [Spec::new(Name::Get, "", 0, 0); COUNT];
    let (mut at, mut family) = (0, 0);
    while family < FAMILIES.len() {
        let mut row = 0;
        while row < FAMILIES[family].len() {
            all[at] = FAMILIES[family][row];
            at += 1;
            row += 1;
        }
        family += 1;
    }
    all
}

/// So many bytes of a name are packed; few are longer.
const PACKED_BYTES: usize = 16;
/// Places of the hash table: a power of two, several times the number of commands.
const PLACES: usize = 2048;
const EMPTY: u16 = u16::MAX;
const _: () = assert!(COUNT < EMPTY as usize && COUNT * 4 <= PLACES);

static PACKED: [u128; COUNT] = packed_names();
static TABLE: [u16; PLACES] = hash_table();

/// The facts of the command of this name, in whatever case.
#[must_use]
pub fn lookup(name: &[u8]) -> Option<&'static Spec> {
    let (head, tail) = name.split_at(name.len().min(PACKED_BYTES));
    let packed =
        head.iter().rfold(0, |packed, byte| packed << 8 | u128::from(byte.to_ascii_lowercase()));
    let mut place = hash(packed);
    loop {
        let row = TABLE[place];
        if row == EMPTY {
            return None;
        }
        let row = usize::from(row);
        let spec = &COMMANDS[row];
        // A name with a zero byte behind it packs to the same number.
        if PACKED[row] == packed
            && spec.name.len() == name.len()
            && spec.name.as_bytes()[head.len()..].eq_ignore_ascii_case(tail)
        {
            return Some(spec);
        }
        place = (place + 1) % PLACES;
    }
}

/// The subcommand of this name, in whatever case.
#[must_use]
pub fn lookup_subcommand(container: &Spec, name: &[u8]) -> Option<&'static Spec> {
    container.subcommands.iter().find(|spec| spec.name.as_bytes().eq_ignore_ascii_case(name))
}

const fn hash(packed: u128) -> usize {
    let folded = (packed as u64) ^ ((packed >> 64) as u64).rotate_left(29);
    (folded.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - PLACES.ilog2())) as usize
}

const fn packed_names() -> [u128; COUNT] {
    let mut packed = [0; COUNT];
    let mut row = 0;
    while row < COUNT {
        let name = COMMANDS[row].name.as_bytes();
        let mut at = 0;
        while at < name.len() && at < PACKED_BYTES {
            packed[row] |= (name[at] as u128) << (8 * at);
            at += 1;
        }
        row += 1;
    }
    packed
}

const fn hash_table() -> [u16; PLACES] {
    let packed = packed_names();
    let mut table = [EMPTY; PLACES];
    let mut row = 0;
    while row < COUNT {
        let mut place = hash(packed[row]);
        while table[place] != EMPTY {
            place = (place + 1) % PLACES;
        }
        table[place] = row as u16;
        row += 1;
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use std::collections::BTreeSet;

    #[test]
    fn every_command_is_found_by_its_name_in_any_case_and_nothing_else_is() {
        for spec in &COMMANDS {
            assert_eq!(lookup(spec.name.as_bytes()).unwrap().name, spec.name);
            assert_eq!(lookup(spec.name.to_uppercase().as_bytes()).unwrap().name, spec.name);
            assert!(lookup(&spec.name.as_bytes()[1..]).is_none_or(|other| other.name != spec.name));
            assert!(lookup(format!("{}\0", spec.name).as_bytes()).is_none());
            assert!(lookup(format!("{}-", spec.name).as_bytes()).is_none());
        }
        assert!(lookup(b"").is_none());
        assert!(lookup(&[0; 16]).is_none());
        assert!(lookup(&[b'a'; 1000]).is_none());
    }

    #[test]
    fn names_and_ids_are_used_once_and_rows_are_complete() {
        let names: BTreeSet<_> = COMMANDS.iter().map(|spec| spec.name).collect();
        let named = || COMMANDS.iter().filter(|spec| spec.id != Name::Typed);
        let ids: BTreeSet<_> = named().map(|spec| spec.id).collect();
        assert_eq!((names.len(), ids.len()), (COUNT, named().count()));
        for spec in COMMANDS.iter().chain(COMMANDS.iter().flat_map(|spec| spec.subcommands)) {
            assert_ne!(spec.arity, 0, "{}", spec.name);
            assert!(!spec.summary.is_empty() && !spec.group.is_empty(), "{}", spec.name);
            assert!(!spec.since.is_empty(), "{}", spec.name);
            assert!(
                spec.name.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_".contains(&byte))
            );
        }
    }

    #[test]
    fn keys_are_where_the_table_says() {
        let keys = |line: &'static str| {
            let words: Vec<_> =
                line.split(' ').map(|word| Bytes::from_static(word.as_bytes())).collect();
            let spec = lookup(&words[0]).unwrap();
            spec.keys_of(&words)
                .map(|key| String::from_utf8_lossy(key).into_owned())
                .collect::<String>()
        };
        assert_eq!(keys("get a"), "a");
        assert_eq!(keys("mget a b c"), "abc");
        assert_eq!(keys("mset a 1 b 2"), "ab");
        assert_eq!(keys("copy a b replace"), "ab");
        assert_eq!(keys("ping"), "");
        assert_eq!(keys("sintercard 2 a b limit 1"), "ab");
        assert_eq!(keys("zunionstore c 2 a b weights 1 2"), "cab");
        assert_eq!(keys("zunionstore c 99999999999 a"), "ca");
        assert_eq!(lookup(b"zunionstore").unwrap().key_range(), (1, 1, 1));
        assert_eq!(lookup(b"copy").unwrap().key_range(), (1, 2, 1));
        assert_eq!(lookup(b"mset").unwrap().key_range(), (1, -1, 2));
        assert_eq!(lookup(b"scan").unwrap().key_range(), (0, 0, 0));
    }
}
