//! Redis tells its replicas some commands in other words than its clients said, and those are not all taken here.

use bytes::Bytes;
use eraft::kv::Command;
use eraft::kv::number::integer;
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
        without_options(words)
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

/// What a command writes that only Redis 8 or Valkey has, or that they take with words that are refused here.
pub(super) fn written_keys(words: &[Bytes]) -> Option<Vec<&Bytes>> {
    match &words.first()?.to_ascii_uppercase()[..] {
        b"SET" | b"DELEX" | b"HSETEX" | b"HGETDEL" | b"HPEXPIREAT" | b"XADD" | b"XTRIM"
        | b"XACKDEL" | b"XDELEX" | b"XNACK" | b"XCFGSET" | b"ZADD" | b"ZINCRBY"
        | b"ZRANGESTORE" | b"ZUNIONSTORE" | b"ZINTERSTORE" | b"GEOSEARCHSTORE" => {
            Some(vec![words.get(1)?])
        }
        b"BITOP" | b"PFDEBUG" => Some(vec![words.get(2)?]),
        b"MSETEX" => {
            let count = usize::try_from(integer(words.get(1)?)?).ok()?;
            Some(words[2..].iter().step_by(2).take(count).collect())
        }
        _ => None,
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
/// `~` may have. An entry that IDMP has let pass comes with its id, one that it has dropped as a duplicate with `*`
/// (`xaddCommand` in its `t_stream.c`).
fn without_options(words: &[Bytes]) -> Option<Vec<Vec<Bytes>>> {
    let (head, mut rest) = words.split_at_checked(2)?;
    let (mut kept, mut is_unique) = (head.to_vec(), false);
    while let Some(word) = rest.first() {
        let word = word.to_ascii_uppercase();
        is_unique |= word.starts_with(b"IDMP");
        let (count, is_kept) = match &word[..] {
            b"*" if is_unique => return Some(Vec::new()),
            b"LIMIT" | b"IDMPAUTO" => (2, false),
            b"IDMP" => (3, false),
            b"NOMKSTREAM" => (1, true),
            b"MAXLEN" | b"MINID" => {
                (2 + usize::from(matches!(rest.get(1)?[..], [b'=' | b'~'])), true)
            }
            _ => (rest.len(), true),
        };
        let (option, behind) = rest.split_at_checked(count)?;
        kept.extend(option.iter().filter(|_| is_kept).cloned());
        rest = behind;
    }
    Some(vec![kept])
}

/// Redis 8 tells each HINCRBYFLOAT so, and Valkey 9 each increment of a field that expires.
fn set_field(words: &[Bytes]) -> Option<Vec<Vec<Bytes>>> {
    let word = |text: &'static str| Bytes::from(text);
    let [_, key, options @ .., field, value] = words else { return None };
    let (key, field, value) = (key.clone(), field.clone(), value.clone());
    let upper = Vec::from_iter(options.iter().map(|option| option.to_ascii_uppercase()));
    match Vec::from_iter(upper.iter().map(Vec::as_slice))[..] {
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

    fn words(line: &str) -> Vec<Bytes> {
        line.split(' ').map(|word| Bytes::from(word.to_owned())).collect()
    }

    fn ours(line: &str) -> Option<Vec<String>> {
        let joined = |words: &Vec<Bytes>| String::from_utf8(words.join(&b' ')).unwrap();
        Some(in_our_words(&words(line))?.iter().map(joined).collect())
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
    fn an_entry_that_was_dropped_as_a_duplicate_is_not_added() {
        for line in ["XADD s IDMP p i * a 1", "xadd s maxlen ~ 5 idmpauto p * a 1"] {
            assert_eq!(ours(line), Some(Vec::new()), "{line}");
        }
        assert_eq!(ours("XADD s IDMP p * 1-1 * *").unwrap(), ["XADD s 1-1 * *"]);
    }

    #[test]
    fn the_keys_of_newer_commands_are_known() {
        let keys =
            |line| Some(written_keys(&words(line))?.into_iter().cloned().collect::<Vec<_>>());
        assert_eq!(keys("set k b IFEQ a").unwrap(), ["k"]);
        assert_eq!(keys("BITOP DIFF k a b").unwrap(), ["k"]);
        assert_eq!(keys("MSETEX 2 k a l b PXAT 9").unwrap(), ["k", "l"]);
        assert_eq!([keys("MSETEX -1 k a"), keys("DELEX"), keys("FLUSHALL")], [None, None, None]);
    }

    #[test]
    fn a_field_is_set_with_its_deadline() {
        let both = ["HSET h a 4", "HPEXPIREAT h 900 FIELDS 1 a"];
        assert_eq!(ours("HSETEX h PXAT 900 FIELDS 1 a 4").unwrap(), both);
        assert_eq!(
            ours("hsetex h keepttl fields 1 a 4").unwrap(),
            [format!("EVAL {KEEP} 1 h a 4")]
        );
        for line in ["HSETEX h FNX KEEPTTL FIELDS 1 a 4", "HSETEX h", "RESTORE k 0", "GET k"] {
            assert_eq!(ours(line), None, "{line}");
        }
    }
}
