//! Each way in which Redis has written values, and what is damaged.

use super::packed::{Form, Packed};
use super::pairs::Run;
use super::*;
use crate::chance::Chance;

fn parts(kind: u8, value: &[u8]) -> Result<Vec<Part>, RdbError> {
    let (mut found, mut source) = (Vec::new(), Bytes::copy_from_slice(value));
    read_value(kind, &mut source, &mut |part| {
        found.push(part);
        Ok::<_, RdbError>(())
    })?;
    assert!(source.is_empty(), "{} bytes are left", source.len());
    Ok(found)
}

fn text(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

/// A text in front of which its length stands.
fn with_length(value: &[u8]) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.text(value);
    writer.bytes
}

fn list_pack(elements: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut packed = Vec::new();
    elements.iter().for_each(|element| packed::put_element(&mut packed, element.as_ref()));
    let (bytes, count) = (packed.len() as u32 + 7, elements.len() as u16);
    [&bytes.to_le_bytes()[..], &count.to_le_bytes(), &packed, &[0xff]].concat()
}

#[test]
fn texts_of_all_kinds_are_read() {
    for (value, wanted) in [
        (&b"\x03abc"[..], "abc"),
        (b"\x40\x03abc", "abc"),
        (b"\x80\0\0\0\x03abc", "abc"),
        (b"\x81\0\0\0\0\0\0\0\x03abc", "abc"),
        (b"\xc0\xfe", "-2"),
        (b"\xc1\x00\x80", "-32768"),
        (b"\xc2\xff\xff\xff\x7f", "2147483647"),
        // A run of one byte, and it again nine times.
        (b"\xc3\x05\x0a\x00a\xe0\x00\x00", "aaaaaaaaaa"),
    ] {
        assert_eq!(parts(0, value).unwrap(), [Part::Text(text(wanted))], "{value:?}");
    }
}

#[test]
fn old_collections_are_read() {
    let zip_map = b"\x02\x03foo\x03\x00bar\x05hello\x05\x02world__\xff";
    let pair = |field, value| Part::Field(text(field), text(value));
    let both = [pair("foo", "bar"), pair("hello", "world")];
    assert_eq!(parts(9, &with_length(zip_map)).unwrap(), both);

    let zip_list = b"\x0f\0\0\0\x0c\0\0\0\x02\0\x00\xf3\x02\xf6\xff";
    let elements = ["2", "5"].map(|element| Part::Element(text(element)));
    assert_eq!(parts(10, &with_length(zip_list)).unwrap(), elements);
    assert_eq!(parts(12, &with_length(zip_list)).unwrap(), [Part::Scored(text("2"), 5.0)]);
    assert_eq!(parts(13, &with_length(zip_list)).unwrap(), [pair("2", "5")]);
    let twice = [&b"\x02"[..], &with_length(zip_list), &with_length(zip_list)].concat();
    assert_eq!(parts(14, &twice).unwrap(), [elements.clone(), elements].concat());

    let numbers = b"\x02\0\0\0\x02\0\0\0\xff\xff\x07\0";
    let members = ["-1", "7"].map(|member| Part::Member(text(member)));
    assert_eq!(parts(11, &with_length(numbers)).unwrap(), members);

    let scores = b"\x03\x01a\x031.5\x01b\xfe\x01c\xff";
    let scored = [("a", 1.5), ("b", f64::INFINITY), ("c", f64::NEG_INFINITY)];
    assert_eq!(
        parts(3, scores).unwrap(),
        scored.map(|(name, score)| Part::Scored(text(name), score))
    );
}

#[test]
fn an_element_that_just_fills_the_bytes_of_its_length_is_written_in_two_ways() {
    for (length, back) in [(16_378, &b"\x7f\xff"[..]), (2_097_146, b"\x7f\xff\xff")] {
        let elements = ["x".repeat(length), "Y".into()];
        let old = list_pack(&elements);
        let mut new = [&old[..11 + length], back, b"\x81Y\x02\xff"].concat();
        new[..4].copy_from_slice(&(old.len() as u32 - 1).to_le_bytes());
        let wanted = elements.map(|element| Part::Member(element.into()));
        assert!([old, new].iter().all(|pack| parts(20, &with_length(pack)).unwrap() == wanted));
    }
}

#[test]
fn elements_of_list_packs_come_back() {
    let long = "x".repeat(5_000);
    let mut elements: Vec<String> = ["", "a", "007", "-0", "+1", "1.5"].map(String::from).into();
    elements.extend(
        [0, 127, 128, -1, 4095, -4096, 32_767, -32_769, 8_388_608, i64::MIN, i64::MAX]
            .map(|n| n.to_string()),
    );
    elements
        .extend([63, 64, 125, 126, 127, 4095, 4096, 5_000].map(|length| long[..length].to_owned()));
    let found = parts(20, &with_length(&list_pack(&elements))).unwrap();
    let wanted: Vec<_> = elements.into_iter().map(|element| Part::Member(element.into())).collect();
    assert_eq!(found, wanted);
}

/// A stream with many nodes, whose entries differ in their fields.
fn stream() -> (Vec<u8>, Vec<Part>) {
    let (mut writer, mut sizes, mut parts) = (Writer::default(), NodeSizes::default(), Vec::new());
    let entries: Vec<_> = (1..=500_u64)
        .map(|n| {
            let field = if n % 7 == 0 { "other" } else { "field" };
            let pairs = vec![text(field), n.to_string().into(), text("7"), text("")];
            // Numbers of one millisecond begin anew in the next one.
            (u128::from(n / 5) << 64 | u128::from(u64::MAX - n % 5), pairs)
        })
        .collect();
    for (_, pairs) in &entries {
        sizes.begins_with(pairs.iter().map(Bytes::len).sum());
    }
    writer.number(sizes.nodes());
    for (id, pairs) in entries {
        writer.entry(id, &pairs);
        let mut source = Bytes::from(with_length(&list_pack(&pairs)));
        let mut node = Packed::read(Form::ListPack, &mut source).unwrap();
        parts.push(Part::Entry(id, Pairs::of(Run::take(&mut node, 4).unwrap())));
    }
    let history = History { last: 900 << 64, deleted: 3, added: Some(777) };
    writer.history(500, 1, &history);
    parts.push(Part::History(history));
    let (group, delivery) = (Group { last: 5 << 64, read: None }, Delivery { time: 99, count: 2 });
    writer.number(1);
    writer.group(b"g", group);
    writer.number(1);
    writer.pending(5, delivery);
    writer.number(1);
    let consumer = Consumer { seen: 12, active: Some(12) };
    writer.consumer(b"c", consumer);
    writer.number(1);
    writer.owned(5);
    parts.push(Part::Group(text("g"), group));
    parts.push(Part::Consumer(text("c"), consumer));
    parts.push(Part::Pending(5, delivery));
    (writer.bytes, parts)
}

#[test]
fn streams_come_back() {
    let (bytes, wanted) = stream();
    assert_eq!(bytes[..2], [0x05, 0x10], "five nodes of 100 entries");
    assert_eq!(parts(19, &bytes).unwrap(), wanted);
}

#[test]
fn what_was_sealed_is_opened_once_it_is_whole() {
    let sealed = Bytes::from(sealed(b"\0\x03abc".to_vec(), 9));
    let (kind, value) = opened(&sealed).unwrap();
    assert_eq!((kind, &value[..]), (0, &b"\x03abc"[..]));
    for at in 0..sealed.len() {
        let mut damaged = sealed.to_vec();
        damaged[at] ^= 1;
        assert!(opened(&damaged.into()).is_err(), "byte {at}");
        assert!(opened(&sealed.slice(..at)).is_err(), "{at} bytes");
    }
}

#[test]
fn what_redis_itself_sealed_is_opened() {
    // `DUMP` on Redis 7.0, after SET and SADD.
    let hello = Bytes::from_static(b"\x00\x05hello\n\x00cr\xdfve4 \n");
    let numbers = b"\x0b\x14\x04\0\0\0\x03\0\0\0\x01\0\0\0\x02\0\0\0\xe0\x93\x04\0\n\0t/3HHlj9";
    let (kind, value) = opened(&hello).unwrap();
    assert_eq!(parts(kind, &value).unwrap(), [Part::Text(text("hello"))]);
    let (kind, value) = opened(&Bytes::from_static(numbers)).unwrap();
    let members = ["1", "2", "300000"].map(|member| Part::Member(text(member)));
    assert_eq!(parts(kind, &value).unwrap(), members);
}

#[test]
fn damaged_values_are_refused_and_take_no_memory() {
    let (stream, _) = stream();
    let kinds: [(u8, Vec<u8>); 7] = [
        (0, b"\xc3\x05\x0a\x00a\xe0\x00\x00".to_vec()),
        (4, b"\x01\x01a\x01b".to_vec()),
        (9, with_length(b"\x02\x03foo\x03\x00bar\xff")),
        (10, with_length(b"\x0f\0\0\0\x0c\0\0\0\x02\0\x00\xf3\x02\xf6\xff")),
        (11, with_length(b"\x02\0\0\0\x02\0\0\0\xff\xff\x07\0")),
        (18, b"\x01\x01\x03abc".to_vec()),
        (19, stream),
    ];
    let mut chance = Chance::seeded(7);
    for _ in 0..20_000 {
        let (kind, value) = &kinds[chance.below(kinds.len() as u64) as usize];
        let mut value = value.clone();
        for _ in 0..=chance.below(3) {
            let at = chance.below(value.len() as u64) as usize;
            match chance.below(3) {
                0 => value[at] = chance.below(256) as u8,
                1 => value.truncate(at.max(1)),
                _ => value.insert(at, 0xff),
            }
        }
        let mut source = Bytes::from(value);
        let mut bytes = 0;
        // Whatever comes of it: no panic, and no more than was there.
        let _ = read_value(*kind, &mut source, &mut |part| {
            bytes += part.bytes();
            Ok::<_, RdbError>(())
        });
        assert!(bytes < 10_000_000);
    }
}

/// The parts of what a later version has answered to DUMP, as a node finds them.
fn parts_of_later(payload: &'static [u8]) -> Result<Vec<Part>, RdbError> {
    let payload = Bytes::from_static(payload);
    assert!(opened(&payload).is_err(), "nodes do not take it as it is");
    let (kind, value) = opened(&translated(&payload)?)?;
    parts(kind, &value)
}

#[test]
fn fields_of_later_versions_keep_their_deadlines() {
    // HSET h a 1 b 2, HPEXPIREAT h 4102444800000 FIELDS 1 a; on Redis 8.8 and on Valkey 9.1.
    let redis =
        b"\x19\0\xd8\xc3,\xbb\x03\0\0\x1d\x1d\0\0\0\x06\0\x81a\x02\x01\x01\xf4\0\xd8\xc3,\xbb\
        \x03\0\0\t\x81b\x02\x02\x01\0\x01\xff\x0e\0\xfc\x89\x95\xe3:\x83\x16<";
    let valkey =
        b"\x16\x02\x01a\xc0\x01\0\xd8\xc3,\xbb\x03\0\0\x01b\xc0\x02\xff\xff\xff\xff\xff\xff\
        \xff\xffP\0__+\xc0\xa7\xe3\xb8\xd3";
    let expiring = Part::ExpiringField(text("a"), text("1"), 4_102_444_800_000);
    let wanted = [expiring, Part::Field(text("b"), text("2"))];
    assert_eq!(parts_of_later(redis).unwrap(), wanted);
    assert_eq!(parts_of_later(valkey).unwrap(), wanted);
}

#[test]
fn libraries_of_later_versions_are_as_they_were() {
    let mut writer = Writer::default();
    writer.library(b"text");
    let payload = translated(&sealed(writer.bytes, 14).into()).unwrap();
    assert_eq!(libraries(&payload, 1_000).unwrap(), ["text"]);
}

#[test]
fn streams_of_redis_8_keep_what_is_pending() {
    // Consumer c has read 1-1 and 2-1, and given the first back by XNACK.
    let given_back = b"\x1b\x01\x10\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01&&\0\0\0\x0f\0\x02\x01\0\x01\
        \x01\x01\x81a\x02\0\x01\x02\x01\0\x01\0\x01\x01\x01\x04\x01\x02\x01\x01\x01\0\x01\x02\x01\
        \x04\x01\xff\x02\x02\x01\x01\x01\0\0\x02\x01\x01g\x02\x01\x02\x02\0\0\0\0\0\0\0\x01\0\0\0\0\
        \0\0\0\x01\0\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x01\xe2b\xe8\xc8\xa2\x01\0\0\
        \x01\x01\x01c\xe2b\xe8\xc8\xa2\x01\0\0\xe2b\xe8\xc8\xa2\x01\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\
        \0\0\0\0\x01\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01@d@d\0\0\0\x0e\0\x1c\xdd\\g\xbc\xe5\xfaQ";
    let (first, second, time) = (1 << 64 | 1, 2 << 64 | 1, 0x01a2_c8e8_62e2);
    let consumer = |name, seen| Part::Consumer(text(name), Consumer { seen, active: Some(seen) });
    let found = parts_of_later(given_back).unwrap();
    assert!(
        matches!(found[..2], [Part::Entry(one, _), Part::Entry(two, _)] if [one, two] == [first, second])
    );
    let wanted = [
        Part::History(History { last: second, deleted: 0, added: Some(2) }),
        Part::Group(text("g"), Group { last: second, read: Some(2) }),
        consumer("", 0),
        Part::Pending(first, Delivery { time: 0, count: 1 }),
        consumer("c", time),
        Part::Pending(second, Delivery { time, count: 1 }),
    ];
    assert_eq!(found[2..], wanted);
}

#[test]
fn a_later_file_is_read_up_to_what_is_not_known() {
    // Of Redis 8.8: an array, and a stream with one entry of a producer.
    let array =
        b"\x1c\x01a\x04\0\0\x03\x05hello\x01\x01\x01\0\0\0\0\0\0\0\x02\x02\0\0\0\0\0\0\x0c@\
        \x03\0\x1aa much longer string value";
    let stream = b"\x1b\x01s\x01\x10\0\0\x01\xa2\xc8\xe8b\xe2\0\0\0\0\0\0\0\0\x1d\x1d\0\0\0\n\0\x01\
        \x01\0\x01\x01\x01\x81k\x02\0\x01\x02\x01\0\x01\0\x01\x81v\x02\x04\x01\xff\x01\x81\0\0\x01\
        \xa2\xc8\xe8b\xe2\0\x81\0\0\x01\xa2\xc8\xe8b\xe2\0\0\0\x01\0@d@d\x01\x02p1\x01\x02i1\x81\0\0\
        \x01\xa2\xc8\xe8b\xe2\0\x01\0";
    let bytes = [&b"REDIS0015"[..], array, stream, b"\x1d"].concat();
    let mut file = DumpFile::new(&bytes[..]).unwrap();
    let mut next = || {
        let Some(Record::Key { kind, .. }) = file.next_record()? else { panic!("no key") };
        file.read(kind, &mut |_| Ok::<_, RdbError>(()))
    };
    assert!(matches!(next(), Err(RdbError::Unsupported(why)) if why.contains("array")));
    assert_eq!(next().unwrap(), Kind::Stream);
    assert!(matches!(next(), Err(RdbError::Unsupported(why)) if why.contains("do not write")));
}
