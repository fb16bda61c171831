//! Text of others, for a terminal or a log: what a terminal would obey, or what would hide text
//! from its reader, is written out instead. Keys and values may hold any bytes, and so may the last
//! words of a connection. Long lists are cut short.

use std::fmt::Write;

/// So many things of a list are named; the others are counted.
const LISTED_MAX: usize = 20;

/// What becomes of line ends and tabs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lines {
    /// They stay: the text has lines of its own.
    Kept,
    /// They are written out: the text is one thing on a line.
    Joined,
}

/// The text with `\u001b` for such a character, and `\xff` for a byte that is no text.
#[must_use]
pub fn printable(text: &[u8], lines: Lines) -> String {
    let mut printable = String::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        for char in chunk.valid().chars() {
            let stays = lines == Lines::Kept && matches!(char, '\n' | '\t');
            if stays || !(char.is_control() || misleads(char)) {
                printable.push(char);
            } else {
                // These are all of the first plane, so JSON stays JSON.
                let _ = write!(printable, "\\u{:04x}", u32::from(char));
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(printable, "\\x{byte:02x}");
        }
    }
    printable
}

/// `1, 2, 5`, short enough for a line however many they are.
pub(crate) fn listed(things: &[impl ToString]) -> String {
    let named = things.iter().take(LISTED_MAX).map(ToString::to_string);
    let more = things.len().saturating_sub(LISTED_MAX);
    let more = (more > 0).then(|| format!("{more} more"));
    named.chain(more).collect::<Vec<_>>().join(", ")
}

/// Characters that change the order in which others are shown (Unicode's annex 9), or end a line.
fn misleads(char: char) -> bool {
    matches!(char, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_terminal_obeys_is_written_out() {
        let shown = |text: &[u8]| printable(text, Lines::Joined);
        assert_eq!(shown("größe 键 \\ \"".as_bytes()), "größe 键 \\ \"");
        assert_eq!(shown(b"\x1b]0;owned\x07\x1b[2J"), "\\u001b]0;owned\\u0007\\u001b[2J");
        assert_eq!(shown("\u{9b}31m \u{202e}txt\u{7f}".as_bytes()), "\\u009b31m \\u202etxt\\u007f");
        assert_eq!(shown(b"a\xff\xc3\nb\r"), "a\\xff\\xc3\\u000ab\\u000d");
        assert_eq!(printable(b"a\tb\nc\r", Lines::Kept), "a\tb\nc\\u000d");
    }
}
