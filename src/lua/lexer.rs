//! From the text of a script to its words.

use super::number;
use bytes::Bytes;

/// A word of the language.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    Name(Bytes),
    Text(Bytes),
    Number(f64),
    /// A keyword, or a sign like `==`.
    Sign(&'static str),
    End,
}

const KEYWORDS: [&str; 21] = [
    "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local",
    "nil", "not", "or", "repeat", "return", "then", "true", "until", "while",
];
/// Longer ones first.
const SIGNS: [&str; 26] = [
    "...", "..", "==", "~=", "<=", ">=", "+", "-", "*", "/", "%", "^", "#", "<", ">", "=", "(",
    ")", "{", "}", "[", "]", ";", ":", ",", ".",
];

pub(super) struct Lexer<'a> {
    text: &'a [u8],
    at: usize,
    pub(super) line: u32,
    /// A hexadecimal number ends before a sign, also behind `e`.
    is_exact: bool,
}

/// What is wrong with a text: what, and near which word.
pub(super) type Answer<T> = Result<T, String>;

/// A text in which CR, CR LF and LF CR have become LF, as Lua reads them everywhere.
pub(super) fn with_plain_lines(mut text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    loop {
        let byte;
        (byte, text) = match text {
            [] => return plain,
            [b'\r', b'\n', rest @ ..] | [b'\n', b'\r', rest @ ..] | [b'\r', rest @ ..] => {
                (b'\n', rest)
            }
            [byte, rest @ ..] => (*byte, rest),
        };
        plain.push(byte);
    }
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a [u8], is_exact: bool) -> Self {
        Self { text, at: 0, line: 1, is_exact }
    }

    fn peek(&self, ahead: usize) -> u8 {
        self.text.get(self.at + ahead).copied().unwrap_or(0)
    }

    fn near<T>(&self, what: &str, from: usize) -> Answer<T> {
        let word = self.text.get(from..self.at.min(self.text.len())).unwrap_or_default();
        Err(format!("{what} near '{}'", String::from_utf8_lossy(word)))
    }

    /// The next word.
    pub(super) fn next(&mut self) -> Answer<Token> {
        self.skip()?;
        let (from, first) = (self.at, self.peek(0));
        if from >= self.text.len() {
            return Ok(Token::End);
        }
        match first {
            b'a'..=b'z' | b'A'..=b'Z' | b'_' => {
                while matches!(self.peek(0), b'a'..=b'z' | b'A'..=b'Z' | b'_' | b'0'..=b'9') {
                    self.at += 1;
                }
                let word = &self.text[from..self.at];
                let keyword = KEYWORDS.iter().find(|known| known.as_bytes() == word);
                Ok(keyword.map_or_else(
                    || Token::Name(Bytes::copy_from_slice(word)),
                    |keyword| Token::Sign(keyword),
                ))
            }
            b'0'..=b'9' => self.number(from),
            b'.' if self.peek(1).is_ascii_digit() => self.number(from),
            b'"' | b'\'' => self.quoted(first),
            b'[' if matches!(self.peek(1), b'[' | b'=') => match self.bracket() {
                Some(level) => Ok(Token::Text(self.long(level, "string")?.into())),
                None if self.peek(1) == b'=' => {
                    self.at += 2;
                    self.near("invalid long string delimiter", from)
                }
                None => self.sign(from),
            },
            _ => self.sign(from),
        }
    }

    fn sign(&mut self, from: usize) -> Answer<Token> {
        let rest = &self.text[from..];
        match SIGNS.iter().find(|sign| rest.starts_with(sign.as_bytes())) {
            Some(sign) => {
                self.at += sign.len();
                Ok(Token::Sign(sign))
            }
            None => {
                self.at += 1;
                self.near("unexpected symbol", from)
            }
        }
    }

    /// Passes over blanks and comments.
    fn skip(&mut self) -> Answer<()> {
        while self.at < self.text.len() {
            match self.peek(0) {
                b'\n' => {
                    self.line += 1;
                    self.at += 1;
                }
                b' ' | b'\t' | b'\r' | 0x0b | 0x0c => self.at += 1,
                b'-' if self.peek(1) == b'-' => {
                    self.at += 2;
                    if let Some(level) = self.bracket() {
                        self.long(level, "comment")?;
                    } else {
                        while self.at < self.text.len() && self.peek(0) != b'\n' {
                            self.at += 1;
                        }
                    }
                }
                _ => break,
            }
        }
        Ok(())
    }

    /// How many `=` stand between the brackets that begin a long text here.
    fn bracket(&self) -> Option<usize> {
        let rest = self.text.get(self.at..)?.strip_prefix(b"[")?;
        let level = rest.iter().take_while(|byte| **byte == b'=').count();
        (rest.get(level) == Some(&b'[')).then_some(level)
    }

    fn long(&mut self, level: usize, what: &str) -> Answer<Vec<u8>> {
        self.at += level + 2;
        // A line end at the start does not count.
        if self.peek(0) == b'\r' {
            self.at += 1;
        }
        if self.peek(0) == b'\n' {
            self.at += 1;
            self.line += 1;
        }
        let end = [b"]".as_slice(), &vec![b'='; level], b"]"].concat();
        let rest = &self.text[self.at.min(self.text.len())..];
        let Some(length) = rest.windows(end.len()).position(|found| found == end) else {
            return Err(format!("unfinished long {what} near '<eof>'"));
        };
        let text = rest[..length].to_vec();
        self.line += u32::try_from(text.iter().filter(|byte| **byte == b'\n').count()).unwrap_or(0);
        self.at += length + end.len();
        Ok(text)
    }

    fn quoted(&mut self, quote: u8) -> Answer<Token> {
        let from = self.at;
        self.at += 1;
        let mut text = Vec::new();
        loop {
            if self.at >= self.text.len() {
                return Err("unfinished string near '<eof>'".to_owned());
            }
            let byte = self.peek(0);
            self.at += 1;
            match byte {
                b'\n' => {
                    self.at -= 1;
                    return self.near("unfinished string", from);
                }
                b'\\' => self.escape(from, &mut text)?,
                byte if byte == quote => return Ok(Token::Text(text.into())),
                byte => text.push(byte),
            }
        }
    }

    fn escape(&mut self, from: usize, text: &mut Vec<u8>) -> Answer<()> {
        let byte = self.peek(0);
        self.at += 1;
        text.push(match byte {
            b'a' => 0x07,
            b'b' => 0x08,
            b'f' => 0x0c,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 0x0b,
            b'\n' => {
                self.line += 1;
                b'\n'
            }
            b'0'..=b'9' => {
                let mut number = u32::from(byte - b'0');
                for _ in 0..2 {
                    if self.peek(0).is_ascii_digit() {
                        number = number * 10 + u32::from(self.peek(0) - b'0');
                        self.at += 1;
                    }
                }
                match u8::try_from(number) {
                    Ok(byte) => byte,
                    Err(_) => return self.near("escape sequence too large", from),
                }
            }
            byte => byte,
        });
        Ok(())
    }

    fn number(&mut self, from: usize) -> Answer<Token> {
        let has_exponent = !(self.is_exact && matches!(self.peek(1), b'x' | b'X'));
        loop {
            match self.peek(0) {
                b'e' | b'E' if has_exponent && matches!(self.peek(1), b'+' | b'-') => self.at += 2,
                b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' | b'_' | b'.' => self.at += 1,
                _ => break,
            }
        }
        match number::parse(&self.text[from..self.at]) {
            Some(number) => Ok(Token::Number(number)),
            None => self.near("malformed number", from),
        }
    }
}
