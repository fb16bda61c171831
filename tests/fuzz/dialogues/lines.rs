//! The text of a dialogue: a command on each line, as people type them into `nc`. Short forms make much of little.
//!
//! | word | stands for |
//! |---|---|
//! | `@300` | the rest of the line so many times, with `%` counted up; as the first word, so many commands |
//! | `ab~300~c` | `ab` so many times, then `c` |
//! | `?` | the last string that was answered |
//! | `=…` | the rest with the checksum of a DUMP |

use bytes::{Bytes, BytesMut};
use eraft::net::resp::{Decoder, Limits};
use eraft::rdb::sealed;

/// More would only make runs slow.
const TIMES_MAX: usize = 1_200;
const WORD_BYTES_MAX: usize = 200_000;
const LINE_BYTES_MAX: usize = 400_000;

/// The words of a line, as they stand there.
pub(crate) fn words(line: &[u8]) -> Vec<Bytes> {
    let (mut decoder, mut line) = (Decoder::new(Limits::default()), BytesMut::from(line));
    line.extend_from_slice(b"\n");
    decoder.decode(&mut line).ok().flatten().map(|it| it.arguments).unwrap_or_default()
}

/// The line of these words.
pub(crate) fn line(words: &[Bytes]) -> Vec<u8> {
    let quoted = words.iter().map(|word| {
        let text = word.escape_ascii().to_string().replace("\\'", "'");
        let is_plain = !text.is_empty() && !text.contains([' ', '\\', '\'']);
        if is_plain { text } else { format!("\"{text}\"") }
    });
    Vec::from_iter(quoted).join(" ").into_bytes()
}

/// The commands that a line stands for.
pub(crate) fn commands(line: &[u8], last: &Bytes) -> Vec<Vec<Bytes>> {
    let words = words(line);
    let repeat = words
        .iter()
        .enumerate()
        .find_map(|(at, word)| Some((at, number(word.strip_prefix(b"@")?)?.min(TIMES_MAX))));
    let (at, times) = repeat.unwrap_or((words.len(), 0));
    let mut bytes = 0;
    let mut expand = |words: &[Bytes], count| {
        let mut words = Vec::from_iter(words.iter().map(|word| expanded(word, count, last)));
        bytes += words.iter().map(|word| word.len() + 1).sum::<usize>();
        (bytes <= LINE_BYTES_MAX).then(|| std::mem::take(&mut words))
    };
    let Some(head) = expand(&words[..at], None) else { return Vec::new() };
    let rests = (0..times).map_while(|count| expand(&words[at + 1..], Some(count)));
    let mut all = match at {
        0 => Vec::from_iter(rests),
        _ => vec![head.into_iter().chain(rests.flatten()).collect()],
    };
    all.retain(|words| !words.is_empty());
    all
}

pub(crate) fn number(word: &[u8]) -> Option<usize> {
    str::from_utf8(word).ok()?.parse().ok()
}

fn expanded(word: &Bytes, count: Option<usize>, last: &Bytes) -> Bytes {
    match &word[..] {
        b"?" => return last.clone(),
        [b'=', value @ ..] if !value.is_empty() => return sealed(value.to_vec(), 11).into(),
        _ => {}
    }
    let word = match count {
        Some(count) => {
            Vec::from_iter(word.split(|it| *it == b'%')).join(count.to_string().as_bytes()).into()
        }
        None => word.clone(),
    };
    let mut parts = word.splitn(3, |byte| *byte == b'~');
    match (parts.next(), parts.next().and_then(number)) {
        (Some(part), Some(times)) => {
            let many = part.repeat(times.min(WORD_BYTES_MAX / part.len().max(1)));
            [&many, parts.next().unwrap_or_default()].concat().into()
        }
        _ => word,
    }
}
