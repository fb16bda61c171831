//! The grammar of Lua 5.1, and whose each variable is.

mod expressions;
mod scopes;
mod statements;

use super::lexer::{Answer, Lexer, Token, with_plain_lines};
use super::tree::{FunctionBody, Local};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Blocks and expressions inside each other: Lua allows as many.
const DEPTH_MAX: usize = 200;
/// Parts of an expression that stand above each other, as in `1 + 1 + 1 + …`.
const HEIGHT_MAX: usize = 400;

/// Which scripts are taken, and what they mean. All but the last are how earlier releases read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grammar {
    /// Statements that follow each other share the limit on the parts of an expression, so 200 calls are too many.
    Narrow,
    /// Each has it to itself. What both take means the same.
    Wide,
    /// As in Lua, CR ends a line, `0xE-1` is a difference, and `n + f()` sees what `f` has done to `n`.
    Exact,
    /// As in Lua 5.1, a function with `...` has a variable `arg`.
    #[default]
    Full,
}

struct Scope {
    body: FunctionBody,
    /// Variables that can be seen, the innermost last.
    seen: Vec<Local>,
    loops: usize,
    /// Its body has `...`.
    uses_rest: bool,
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    grammar: Grammar,
    token: Token,
    ahead: Option<Token>,
    /// The line of the present word, and of the one before it.
    line: u32,
    last_line: u32,
    scopes: Vec<Scope>,
    /// What can be seen in all of them, by name: scope and variable, the innermost last.
    named: BTreeMap<Bytes, Vec<(usize, Local)>>,
    depth: usize,
    /// Of the highest expression that was read since this was looked at last: who goes through it goes as deep.
    height: usize,
}

/// Reads a script; what is wrong with it comes with the line.
pub(super) fn parse(text: &[u8], grammar: Grammar) -> Result<FunctionBody, (u32, String)> {
    if grammar < Grammar::Exact || !text.contains(&b'\r') {
        return parse_lines(text, grammar);
    }
    // What earlier releases have taken stays a script, such as one with a bare CR in quotes.
    let as_before = |wrong| parse_lines(text, grammar).map_err(|_| wrong);
    parse_lines(&with_plain_lines(text), grammar).or_else(as_before)
}

/// The same where only LF ends a line.
fn parse_lines(text: &[u8], grammar: Grammar) -> Result<FunctionBody, (u32, String)> {
    let mut parser = Parser {
        lexer: Lexer::new(text, grammar >= Grammar::Exact),
        grammar,
        token: Token::End,
        ahead: None,
        line: 1,
        last_line: 1,
        scopes: Vec::new(),
        named: BTreeMap::new(),
        depth: 0,
        height: 0,
    };
    parser.script().map_err(|trouble| (parser.lexer.line, trouble))
}

fn shown(token: &Token) -> String {
    match token {
        Token::Name(text) | Token::Text(text) => String::from_utf8_lossy(text).into_owned(),
        Token::Number(number) => super::number::show(*number),
        Token::Sign(sign) => (*sign).to_owned(),
        Token::End => "<eof>".to_owned(),
    }
}

impl Parser<'_> {
    fn script(&mut self) -> Answer<FunctionBody> {
        self.next()?;
        self.open(true);
        let block = self.block()?;
        if self.token != Token::End {
            return self.wrong("'<eof>' expected");
        }
        let mut body = self.close();
        body.block = block;
        Ok(body)
    }

    fn next(&mut self) -> Answer<Token> {
        self.last_line = self.line;
        let next = match self.ahead.take() {
            Some(ahead) => ahead,
            None => self.lexer.next()?,
        };
        self.line = self.lexer.line;
        Ok(std::mem::replace(&mut self.token, next))
    }

    fn wrong<T>(&self, what: &str) -> Answer<T> {
        Err(format!("{what} near '{}'", shown(&self.token)))
    }

    fn is(&self, sign: &str) -> bool {
        matches!(&self.token, Token::Sign(found) if *found == sign)
    }

    fn take(&mut self, sign: &str) -> Answer<bool> {
        let is_there = self.is(sign);
        if is_there {
            self.next()?;
        }
        Ok(is_there)
    }

    fn expect(&mut self, sign: &str) -> Answer<()> {
        if self.take(sign)? { Ok(()) } else { self.wrong(&format!("'{sign}' expected")) }
    }

    /// The end of what began in an earlier line.
    fn expect_end(&mut self, sign: &str, of: &str, line: u32) -> Answer<()> {
        if self.take(sign)? {
            return Ok(());
        }
        if line == self.line {
            return self.wrong(&format!("'{sign}' expected"));
        }
        self.wrong(&format!("'{sign}' expected (to close '{of}' at line {line})"))
    }

    fn name(&mut self) -> Answer<Bytes> {
        match &self.token {
            Token::Name(name) => {
                let name = name.clone();
                self.next()?;
                Ok(name)
            }
            _ => self.wrong("'<name>' expected"),
        }
    }

    fn deeper<T>(&mut self, work: impl FnOnce(&mut Self) -> Answer<T>) -> Answer<T> {
        if self.depth >= DEPTH_MAX {
            return Err("chunk has too many syntax levels".to_owned());
        }
        self.depth += 1;
        let done = work(self);
        self.depth -= 1;
        done
    }

    /// An expression stands above others.
    fn rise(&mut self) -> Answer<()> {
        self.height += 1;
        if self.height > HEIGHT_MAX {
            return Err("an expression has too many parts; use brackets or variables".to_owned());
        }
        Ok(())
    }
}
