//! Glob patterns as KEYS, SCAN and CONFIG GET know them, in Redis' dialect: `*`, `?`, `[abc]`, `[a-z]`,
//! `[^a]`, and `\` before a byte that shall stand for itself.
//!
//! Must always hold: the work is bounded by the product of the two lengths. Only the last `*` is ever
//! tried again, which is enough, because an earlier one could only give up bytes that the last one can
//! take as well.

use crate::effort::{Cost, Effort};

/// Whether all of `text` matches `pattern`.
#[must_use]
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    compare(pattern, text, &mut 0, |_| true, taken_by_star)
}

/// The same, and what it takes is counted. Once that is [too much](Effort::is_over), the answer means nothing.
pub(in crate::kv) fn matches_with(pattern: &[u8], text: &[u8], effort: &Effort) -> bool {
    let mut pairs = 0;
    let goes_on = |pairs| effort.affords(Cost::Pairs(pairs));
    let does = compare(pattern, text, &mut pairs, goes_on, taken_by_star);
    effort.spend(Cost::Pairs(pairs));
    does
}

/// How many bytes of a text a `*` has to take at least, if this is the pattern behind it.
fn taken_by_star(behind: &[u8], text: &[u8]) -> usize {
    match behind.first() {
        None => text.len(),
        Some(b'*' | b'?' | b'[' | b'\\') => 0,
        Some(literal) => memchr::memchr(*literal, text).unwrap_or(text.len()),
    }
}

/// `pairs` are part of the replicated state machine: bytes that are `skipped` count as if each had been compared.
#[inline]
fn compare(
    pattern: &[u8],
    text: &[u8],
    pairs: &mut usize,
    goes_on: impl Fn(usize) -> bool,
    skipped: impl Fn(&[u8], &[u8]) -> usize,
) -> bool {
    let (mut at, mut read) = (0, 0);
    // Behind the last `*`: the rest of the pattern, and where the text that it must match begins.
    let mut retry: Option<(usize, usize)> = None;
    loop {
        let rest = &pattern[at..];
        // A class may take all the rest.
        *pairs += if rest.first() == Some(&b'[') { rest.len() } else { 1 };
        if !goes_on(*pairs) {
            return false;
        }
        if rest.first() == Some(&b'*') {
            at += 1;
            retry = Some((at, read));
            continue;
        }
        match text.get(read) {
            None => return rest.is_empty(),
            Some(&byte) => {
                if let Some(taken) = one(rest, byte) {
                    at += taken;
                    read += 1;
                    continue;
                }
            }
        }
        let Some((behind_star, start)) = retry else { return false };
        at = behind_star;
        let bytes = skipped(&pattern[at..], &text[start + 1..]);
        if !goes_on(*pairs + bytes) {
            while goes_on(*pairs) {
                *pairs += 1;
            }
            return false;
        }
        *pairs += bytes;
        read = start + 1 + bytes;
        retry = Some((behind_star, read));
    }
}

/// How much of the pattern stands for this one byte; `None` if it does not match.
fn one(pattern: &[u8], byte: u8) -> Option<usize> {
    match pattern {
        [] => None,
        [b'?', ..] => Some(1),
        [b'[', class @ ..] => {
            let (found, taken) = in_class(class, byte);
            found.then_some(1 + taken)
        }
        [b'\\', literal, ..] => (*literal == byte).then_some(2),
        [literal, ..] => (*literal == byte).then_some(1),
    }
}

/// Whether the byte is in the class, and the length of the class with its `]`. A class that is never
/// closed goes on to the end of the pattern.
fn in_class(class: &[u8], byte: u8) -> (bool, usize) {
    let negated = class.first() == Some(&b'^');
    let mut at = usize::from(negated);
    let mut found = false;
    loop {
        match &class[at..] {
            [] => break,
            [b']', ..] => {
                at += 1;
                break;
            }
            [b'\\', literal, ..] => {
                found |= *literal == byte;
                at += 2;
            }
            [from, b'-', to, ..] => {
                found |= (*from.min(to)..=*from.max(to)).contains(&byte);
                at += 3;
            }
            [literal, ..] => {
                found |= *literal == byte;
                at += 1;
            }
        }
    }
    (found != negated, at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;

    #[test]
    fn patterns_match_as_in_redis() {
        #[rustfmt::skip]
        let cases: [(&str, &str, bool); 30] = [
            ("", "", true), ("", "a", false), ("*", "", true), ("*", "abc", true), ("**", "a", true),
            ("a", "a", true), ("a", "b", false), ("a", "", false), ("a*", "a", true),
            ("h?llo", "hello", true), ("h?llo", "hllo", false), ("*llo", "hello", true),
            ("h*o*", "hello world", true), ("*ab", "aaab", true), ("*ab*cd", "abxabcxcd", true),
            ("*ab*cd", "abxabcxce", false), ("a*b", "ab ", false),
            ("h[ae]llo", "hallo", true), ("h[ae]llo", "hillo", false), ("h[^e]llo", "hello", false),
            ("h[^e]llo", "hbllo", true), ("[a-c]", "b", true), ("[c-a]", "b", true), ("[a-c]", "d", false),
            (r"\*", "*", true), (r"\*", "a", false), (r"[\]]", "]", true), ("[]a", "a", false),
            ("[ab", "b", true), (r"a\", r"a\", true),
        ];
        for (pattern, text, expected) in cases {
            let found = matches(pattern.as_bytes(), text.as_bytes());
            assert_eq!(found, expected, "{pattern:?} on {text:?}");
        }
    }

    #[test]
    fn skipping_changes_neither_the_answer_nor_the_count() {
        let mut chance = Chance::seeded(1);
        for _ in 0..200_000 {
            let mut word = |letters: &[u8], length| {
                let length = chance.below(length);
                let letter = |_| letters[chance.below(letters.len() as u64) as usize];
                Vec::from_iter((0..length).map(letter))
            };
            let (pattern, text) = (word(br"****aabc?[]^\", 7), word(br"aaabbc*]\", 20));
            let most = chance.below(60) as usize;
            let with = |skipped: fn(&[u8], &[u8]) -> usize| {
                let mut pairs = 0;
                (compare(&pattern, &text, &mut pairs, |pairs| pairs <= most, skipped), pairs)
            };
            assert_eq!(with(taken_by_star), with(|_, _| 0), "{pattern:?} on {text:?}, {most}");
        }
    }

    #[test]
    fn a_hostile_pattern_ends_soon() {
        let pattern = b"a*".repeat(2_000);
        assert!(!matches(&[&pattern[..], b"b"].concat(), &[b'a'; 4_000]));
    }
}
