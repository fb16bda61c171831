//! Dump files of Redis.

use super::mutate::{Chance, damage};
use eraft::rdb::{
    DumpFile, DumpOutput, Kind, RdbError, Record, Writer, checksum, opened, read_value, sealed,
    translated,
};

/// A file with a key of each type but streams.
fn valid(chance: &mut Chance) -> Vec<u8> {
    let mut writer = Writer::default();
    for kind in [Kind::Text, Kind::List, Kind::Set, Kind::SortedSet, Kind::Hash] {
        writer.database(chance.byte() % 16);
        writer.key(b"key", (chance.below(2) == 0).then_some(u64::MAX / 2), kind);
        if kind == Kind::Text {
            writer.text(b"value");
            continue;
        }
        let count = chance.below(4) + 1;
        writer.number(count as u64);
        for _ in 0..count {
            let length = chance.below(80);
            writer.text(&chance.bytes(length));
            match kind {
                Kind::SortedSet => writer.score(1.5),
                Kind::Hash => writer.text(b"value"),
                _ => {}
            }
        }
    }
    let mut output = DumpOutput::new(Vec::new()).expect("memory takes it");
    output.add(&writer.bytes).expect("memory takes it");
    output.finish().expect("memory takes it").0
}

/// How many keys it has.
fn read(bytes: &[u8]) -> Result<usize, RdbError> {
    let (mut file, mut keys) = (DumpFile::new(bytes)?, 0);
    while let Some(record) = file.next_record()? {
        if let Record::Key { kind, .. } = record {
            let mut length = 0;
            file.read(kind, &mut |part| {
                length += part.bytes();
                Ok::<_, RdbError>(())
            })?;
            assert!(length <= 64 * bytes.len(), "more than there was");
            keys += 1;
        }
    }
    Ok(keys)
}

pub(crate) fn files(chance: &mut Chance) {
    let mut bytes = valid(chance);
    assert_eq!(read(&bytes).expect("it is whole"), 5);
    let sum = checksum(&bytes[..], &mut |_| {}).expect("memory reads");
    assert!(bytes.ends_with(&sum.to_le_bytes()));
    damage(chance, &mut bytes);
    let _ = read(&bytes);
    // The same bytes as a single value, whose checksum is right: of types of later versions, and of an earlier one.
    for (kind, version) in [(22, 80), (26, 13), (27, 14), (28, 14)] {
        let value = &bytes[chance.below(bytes.len() + 1)..];
        if let Ok(payload) = translated(&sealed([&[kind], value].concat(), version).into()) {
            let (kind, mut value) = opened(&payload).expect("nodes know its version");
            read_value(kind, &mut value, &mut |_| Ok::<_, RdbError>(())).expect("and its type");
            assert!(value.is_empty());
        }
    }
    if let Ok((kind, mut value)) = opened(&sealed(bytes, 9).into()) {
        let _ = read_value(kind, &mut value, &mut |_| Ok::<_, RdbError>(()));
    }
}
