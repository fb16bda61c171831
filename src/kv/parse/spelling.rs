//! Rare ways to write a command that Redis takes. The port turns them into the usual ones, so replicas, for which
//! the meaning of words is fixed, need not know them.

use super::arguments::{Answer, is};
use super::parsed::{Parsed, Resolved};
use super::parts::COMMAND_BYTES_MAX;
use super::resolve::parse;
use crate::kv::spec::{Spec, flag};
use crate::kv::{ReplyError, exceeded};
use bytes::Bytes;

/// As [`parse`], for what a client sends itself.
///
/// # Errors
/// What the client did wrong.
pub fn parse_at_port(found: Resolved, words: &[Bytes]) -> Answer<Parsed> {
    let spec = found.spec();
    let usual = match spec.name {
        "sort" => Some(with_last_store(words)),
        "getkeys" | "getkeysandflags" if words.get(2).is_some_and(|name| is(name, "SORT")) => {
            Some([&words[..2], &with_last_store(&words[2..])].concat())
        }
        // Other nodes could not be asked. Each word has its length before it.
        "publish" | "spublish" | "numsub" | "shardnumsub"
            if words.iter().map(|word| word.len() + 4).sum::<usize>() > COMMAND_BYTES_MAX =>
        {
            return Err(ReplyError::err(format!("{}{COMMAND_BYTES_MAX} bytes", exceeded::COMMAND)));
        }
        _ if spec.is(flag::BLOCKING) && spec.group != "stream" => {
            with_decimal_timeout(spec, words)?
        }
        _ => None,
    };
    match parse(found, usual.as_deref().unwrap_or(words))? {
        Parsed::Publish(news) if news.is_of_sentinels() => {
            Err(ReplyError::err("only the nodes publish on this channel: take another one"))
        }
        parsed => Ok(parsed),
    }
}

/// Of several targets of SORT the last counts.
fn with_last_store(words: &[Bytes]) -> Vec<Bytes> {
    let (head, mut rest) = words.split_at(words.len().min(2));
    let (mut store, mut others) = (&rest[..0], Vec::new());
    while let Some(name) = rest.first() {
        let lengths = [("STORE", 2), ("BY", 2), ("GET", 2), ("LIMIT", 3)];
        let length = lengths.iter().find(|(known, _)| is(name, known)).map_or(1, |it| it.1);
        let Some((option, more)) = rest.split_at_checked(length) else { break };
        if is(name, "STORE") {
            store = option;
        } else {
            others.extend_from_slice(option);
        }
        rest = more;
    }
    [head, store, &others, rest].concat()
}

/// Puts the words of a command into the order in which its keys are sought, by rights and tracking too.
pub fn put_in_order(found: Resolved, words: &mut Vec<Bytes>) {
    if found.command.name == "xreadgroup"
        && let Some(usual) = with_group_first(words)
    {
        *words = usual;
    }
}

/// The keys of XREADGROUP are sought behind its fourth word, and a group or a consumer may be called `streams`. `None`
/// if GROUP is its first option already.
fn with_group_first(words: &[Bytes]) -> Option<Vec<Bytes>> {
    let mut at = 1;
    while !is(words.get(at)?, "GROUP") {
        let lengths = [("COUNT", 2), ("BLOCK", 2), ("NOACK", 1)];
        at += lengths.iter().find(|(known, _)| is(&words[at], known))?.1;
    }
    let group = words.get(at..at + 3).filter(|_| at > 1)?;
    Some([&words[..1], group, &words[1..at], &words[at + 3..]].concat())
}

/// `None` unless the seconds to wait are a hexadecimal number.
fn with_decimal_timeout(spec: &Spec, words: &[Bytes]) -> Answer<Option<Vec<Bytes>>> {
    let place = spec.timeout_place(words.len());
    let digits = words[place].strip_prefix(b"0x").and_then(|it| std::str::from_utf8(it).ok());
    let Some(seconds) = digits.and_then(|it| i64::from_str_radix(it, 16).ok()) else {
        return Ok(None);
    };
    seconds.checked_mul(1_000).ok_or_else(|| ReplyError::err("timeout is out of range"))?;
    let mut words = words.to_vec();
    words[place] = seconds.to_string().into();
    Ok(Some(words))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::parse::resolve;

    #[test]
    fn what_no_frame_can_bring_to_other_nodes_is_refused() {
        let half = Bytes::from(vec![0; COMMAND_BYTES_MAX / 2]);
        for name in ["PUBLISH", "SPUBLISH", "PUBSUB NUMSUB", "PUBSUB SHARDNUMSUB"] {
            for (last, fits) in [(half.clone(), false), (half.slice(100..), true)] {
                let words = name.split(' ').map(Bytes::from).chain([half.clone(), last]);
                let words = Vec::from_iter(words);
                assert_eq!(parse_at_port(resolve(&words).unwrap(), &words).is_ok(), fits, "{name}");
            }
        }
    }
}
