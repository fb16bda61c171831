//! Redis tells its replicas some commands in other words than its clients said, and those are not all taken here.

use bytes::Bytes;
use eraft::kv::Command;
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
    let with_payload = |at: usize| {
        let payload = translated(words.get(at)?).ok()?;
        Some(vec![[&words[..at], &[payload], &words[at + 1..]].concat()])
    };
    if is(b"XADD") || is(b"XTRIM") {
        Some(vec![without_options(words)?])
    } else if is(b"RESTORE") {
        with_payload(3)
    } else if is(b"FUNCTION") && words.get(1)?.eq_ignore_ascii_case(b"RESTORE") {
        with_payload(2)
    } else if is(b"HSETEX") {
        set_field(words)
    } else {
        None
    }
}

/// Whether it has a script other than ours, which may write keys that it does not name.
pub(super) fn has_their_script(command: &Command) -> bool {
    match command {
        Command::Eval(eval) => eval.text.as_deref() != Some(KEEP.as_bytes()),
        Command::Together { commands, .. } => commands.iter().any(has_their_script),
        _ => command.has_script(),
    }
}

/// Without the options that are spent: Redis says exactly how far it has trimmed, yet leaves in the LIMIT that only
/// `~` may have; and tells only of entries that IDMP has let pass.
fn without_options(words: &[Bytes]) -> Option<Vec<Bytes>> {
    let (head, mut rest) = words.split_at_checked(2)?;
    let mut kept = head.to_vec();
    while let Some(word) = rest.first() {
        let (count, is_kept) = match &word.to_ascii_uppercase()[..] {
            b"LIMIT" | b"IDMPAUTO" => (2, false),
            b"IDMP" => (3, false),
            b"NOMKSTREAM" => (1, true),
            b"MAXLEN" | b"MINID" => (if *rest.get(1)? == "=" { 3 } else { 2 }, true),
            _ => (rest.len(), true),
        };
        let (option, behind) = rest.split_at_checked(count)?;
        kept.extend(option.iter().filter(|_| is_kept).cloned());
        rest = behind;
    }
    Some(kept)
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
    fn spent_options_are_left_out_and_fields_of_their_names_are_not() {
        for (line, wanted) in [
            ("XADD s IDMP p i MAXLEN = 5 LIMIT 9 1-1 IDMP 1", "XADD s MAXLEN = 5 1-1 IDMP 1"),
            ("xadd s maxlen 5 idmpauto p 1-1 limit 1", "xadd s maxlen 5 1-1 limit 1"),
            ("XTRIM s LIMIT 9 MINID = 1", "XTRIM s MINID = 1"),
        ] {
            assert_eq!(ours(line).unwrap(), [wanted]);
        }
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
