//! Redis tells its replicas some commands in other words than its clients said, and those are not all taken here.

use bytes::Bytes;
use eraft::rdb::translated;

/// Sets a field, which keeps its deadline.
const KEEP: &str = "
local at = redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, ARGV[1])[1]
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
if at > 0 then
  redis.call('HPEXPIREAT', KEYS[1], at, 'FIELDS', 1, ARGV[1])
end
";

/// The commands that do the same here; `None` if it goes as it is, or is refused.
pub(super) fn in_our_words(words: &[Bytes]) -> Option<Vec<Vec<Bytes>>> {
    let is = |name: &[u8]| words.first().is_some_and(|word| word.eq_ignore_ascii_case(name));
    if is(b"XADD") || is(b"XTRIM") {
        Some(vec![without_limit(words)?])
    } else if is(b"RESTORE") {
        let payload = translated(words.get(3)?).ok()?;
        Some(vec![[&words[..3], &[payload], &words[4..]].concat()])
    } else if is(b"HSETEX") {
        set_field(words)
    } else {
        None
    }
}

/// It says exactly how far it has trimmed, and leaves in the LIMIT that only `~` may have.
fn without_limit(words: &[Bytes]) -> Option<Vec<Bytes>> {
    let mut at = 2;
    loop {
        at += match &words.get(at)?.to_ascii_uppercase()[..] {
            b"LIMIT" => return Some([&words[..at], words.get(at + 2..)?].concat()),
            b"NOMKSTREAM" => 1,
            b"MAXLEN" | b"MINID" if *words.get(at + 1)? == "=" => 3,
            _ => return None,
        };
    }
}

/// Redis 8 tells each HINCRBYFLOAT so, and Valkey 9 each increment of a field that expires.
fn set_field(words: &[Bytes]) -> Option<Vec<Vec<Bytes>>> {
    let word = |text: &'static str| Bytes::from(text);
    let [_, key, options @ .., field, value] = words else { return None };
    let (key, field, value) = (key.clone(), field.clone(), value.clone());
    match Vec::from_iter(options.iter().map(|option| &option[..]))[..] {
        [b"KEEPTTL", b"FIELDS", b"1"] => {
            Some(vec![vec![word("EVAL"), word(KEEP), word("1"), key, field, value]])
        }
        [b"PXAT", _, b"FIELDS", b"1"] => Some(vec![
            vec![word("HSET"), key.clone(), field.clone(), value],
            [&[word("HPEXPIREAT"), key], &options[1..], &[field]].concat(),
        ]),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ours(line: &str) -> Option<Vec<String>> {
        let words = Vec::from_iter(line.split(' ').map(|word| Bytes::from(word.to_owned())));
        let line = |words: &Vec<Bytes>| String::from_utf8(words.join(&b' ')).unwrap();
        Some(in_our_words(&words)?.iter().map(line).collect())
    }

    #[test]
    fn a_field_is_set_with_its_deadline() {
        let both = ["HSET h a 4", "HPEXPIREAT h 900 FIELDS 1 a"];
        assert_eq!(ours("HSETEX h PXAT 900 FIELDS 1 a 4").unwrap(), both);
        assert_eq!(
            ours("HSETEX h KEEPTTL FIELDS 1 a 4").unwrap(),
            [format!("EVAL {KEEP} 1 h a 4")]
        );
        for line in ["HSETEX h FNX KEEPTTL FIELDS 1 a 4", "HSETEX h", "RESTORE k 0", "GET k"] {
            assert_eq!(ours(line), None, "{line}");
        }
    }
}
