//! The grammar of Lua 5.1, and whose each variable is.

use super::code::{Arithmetic, Comparison};
use super::lexer::{Answer, Lexer, Token, with_plain_lines};
use super::tree::{
    Block, Call, Expression, FunctionBody, Item, Local, Outer, Place, Statement, Variable,
};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Blocks and expressions inside each other: Lua allows as many.
const DEPTH_MAX: usize = 200;
/// Parts of an expression that stand above each other, as in `1 + 1 + 1 + …`.
const HEIGHT_MAX: usize = 400;
/// Of a function, as in Lua.
const LOCALS_MAX: usize = 200;
const OUTER_MAX: usize = 60;

/// How tight operators bind what stands left and right of them.
const BINARY: [(&str, u8, u8); 15] = [
    ("or", 1, 1),
    ("and", 2, 2),
    ("<", 3, 3),
    (">", 3, 3),
    ("<=", 3, 3),
    (">=", 3, 3),
    ("~=", 3, 3),
    ("==", 3, 3),
    ("..", 5, 4),
    ("+", 6, 6),
    ("-", 6, 6),
    ("*", 7, 7),
    ("/", 7, 7),
    ("%", 7, 7),
    ("^", 10, 9),
];
const UNARY: u8 = 8;

/// Which scripts are taken, and what they mean. All but the last are how earlier releases read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grammar {
    /// Statements that follow each other share the limit on the parts of an expression, so 200 calls are too many.
    Narrow,
    /// Each has it to itself. What both take means the same.
    Wide,
    /// As in Lua, CR ends a line, `0xE-1` is a difference, and `n + f()` sees what `f` has done to `n`.
    #[default]
    Exact,
}

struct Scope {
    body: FunctionBody,
    /// Variables that can be seen, the innermost last.
    seen: Vec<Local>,
    loops: usize,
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
    if grammar != Grammar::Exact || !text.contains(&b'\r') {
        return parse_lines(text, grammar);
    }
    // What earlier releases have taken stays a script, such as one with a bare CR in quotes.
    let as_before = |wrong| parse_lines(text, grammar).map_err(|_| wrong);
    parse_lines(&with_plain_lines(text), grammar).or_else(as_before)
}

/// The same where only LF ends a line.
fn parse_lines(text: &[u8], grammar: Grammar) -> Result<FunctionBody, (u32, String)> {
    let mut parser = Parser {
        lexer: Lexer::new(text, grammar == Grammar::Exact),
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

    fn open(&mut self, takes_more: bool) {
        let body = FunctionBody { takes_more, line: self.line, ..FunctionBody::default() };
        self.scopes.push(Scope { body, seen: Vec::new(), loops: 0 });
    }

    fn close(&mut self) -> FunctionBody {
        self.hide(0);
        self.scopes.pop().expect("it was opened").body
    }

    fn scope(&mut self) -> &mut Scope {
        self.scopes.last_mut().expect("the script is one")
    }

    /// A new variable, which nobody sees yet.
    fn declare(&mut self, name: Bytes) -> Answer<Local> {
        let scope = self.scope();
        if scope.seen.len() >= LOCALS_MAX {
            return Err(format!("too many local variables (limit is {LOCALS_MAX})"));
        }
        scope.body.locals.push(Variable { name, is_shared: false });
        Ok(scope.body.locals.len() - 1)
    }

    /// These variables can be seen from now on.
    fn show(&mut self, variables: &[Local]) {
        let level = self.scopes.len() - 1;
        let Scope { body, seen, .. } = &mut self.scopes[level];
        seen.extend(variables);
        for local in variables {
            self.named.entry(body.locals[*local].name.clone()).or_default().push((level, *local));
        }
    }

    /// Of the present function only so many can still be seen.
    fn hide(&mut self, left: usize) {
        let Scope { body, seen, .. } = self.scopes.last_mut().expect("the script is one");
        for local in seen.drain(left..) {
            self.named.get_mut(&body.locals[local].name).and_then(Vec::pop);
        }
    }

    fn find(&mut self, name: Bytes) -> Answer<Expression> {
        let Some(&home) = self.named.get(&name).and_then(|homes| homes.last()) else {
            return Ok(Expression::Global(name, self.last_line));
        };
        Ok(match self.place(&name, home, self.scopes.len() - 1)? {
            Place::Local(local) => Expression::Local(local),
            Place::Outer(number) => Expression::Outer(number),
        })
    }

    /// Where the function of this scope finds a variable.
    fn place(&mut self, name: &Bytes, home: (usize, Local), level: usize) -> Answer<Place> {
        if level == home.0 {
            return Ok(Place::Local(home.1));
        }
        let numbered = |number| Place::Outer(u8::try_from(number).expect("there are few"));
        let body = &self.scopes[level].body;
        if let Some(number) = body.outer.iter().position(|outer| outer.name == *name) {
            return Ok(numbered(number));
        }
        let place = self.place(name, home, level - 1)?;
        if let Place::Local(local) = place {
            self.scopes[level - 1].body.locals[local].is_shared = true;
        }
        let outer = &mut self.scopes[level].body.outer;
        if outer.len() >= OUTER_MAX {
            return Err(format!("function has more than {OUTER_MAX} upvalues"));
        }
        outer.push(Outer { name: name.clone(), place });
        Ok(numbered(outer.len() - 1))
    }

    fn block(&mut self) -> Answer<Block> {
        let seen = self.scope().seen.len();
        let block = self.open_block()?;
        self.hide(seen);
        Ok(block)
    }

    /// A block whose variables can still be seen behind it.
    fn open_block(&mut self) -> Answer<Block> {
        let mut block = Vec::new();
        let ends = ["end", "else", "elseif", "until"];
        while self.token != Token::End && !ends.iter().any(|end| self.is(end)) {
            let is_last = self.is("return") || self.is("break");
            let before = self.height;
            if self.grammar >= Grammar::Wide {
                self.height = 0;
            }
            block.push(self.deeper(Self::statement)?);
            self.height = self.height.max(before);
            self.take(";")?;
            if is_last {
                break;
            }
        }
        Ok(block)
    }

    fn loop_block(&mut self) -> Answer<Block> {
        self.scope().loops += 1;
        // After an error the scope may be that of a function within.
        let block = self.block()?;
        self.scope().loops -= 1;
        Ok(block)
    }

    fn statement(&mut self) -> Answer<Statement> {
        let line = self.line;
        let Token::Sign(sign) = self.token else { return self.simple() };
        Ok(match sign {
            "if" => self.branches(line)?,
            "while" => {
                self.next()?;
                let condition = self.expression()?;
                self.expect("do")?;
                let block = self.loop_block()?;
                self.expect_end("end", "while", line)?;
                Statement::While(condition, block)
            }
            "do" => {
                self.next()?;
                let block = self.block()?;
                self.expect_end("end", "do", line)?;
                Statement::Do(block)
            }
            "for" => self.rounds(line)?,
            "repeat" => {
                self.next()?;
                let seen = self.scope().seen.len();
                self.scope().loops += 1;
                let block = self.open_block()?;
                self.scope().loops -= 1;
                self.expect_end("until", "repeat", line)?;
                let condition = self.expression()?;
                self.hide(seen);
                Statement::Repeat(block, condition)
            }
            "function" => self.named_function(line)?,
            "local" => self.local()?,
            "return" => {
                self.next()?;
                let ends = ["end", "else", "elseif", "until", ";"];
                let is_empty = self.token == Token::End || ends.iter().any(|end| self.is(end));
                Statement::Return(if is_empty { Vec::new() } else { self.expressions()? }, line)
            }
            "break" => {
                self.next()?;
                if self.scope().loops == 0 {
                    return self.wrong("no loop to break");
                }
                Statement::Break
            }
            ";" => return self.wrong("unexpected symbol"),
            _ => return self.simple(),
        })
    }

    fn branches(&mut self, line: u32) -> Answer<Statement> {
        let mut branches = Vec::new();
        let mut other = None;
        loop {
            self.next()?;
            let condition = self.expression()?;
            self.expect("then")?;
            branches.push((condition, self.block()?));
            if self.take("else")? {
                other = Some(self.block()?);
            } else if self.is("elseif") {
                continue;
            }
            self.expect_end("end", "if", line)?;
            return Ok(Statement::If(branches, other));
        }
    }

    fn rounds(&mut self, line: u32) -> Answer<Statement> {
        self.next()?;
        let mut names = vec![self.name()?];
        if self.take("=")? {
            let start = self.expression()?;
            self.expect(",")?;
            let end = self.expression()?;
            let step = if self.take(",")? { self.expression()? } else { Expression::Number(1.0) };
            self.expect("do")?;
            let seen = self.scope().seen.len();
            let variable = self.declare(names.remove(0))?;
            self.show(&[variable]);
            let block = self.loop_block()?;
            self.hide(seen);
            self.expect_end("end", "for", line)?;
            return Ok(Statement::For(variable, Box::new([start, end, step]), block, line));
        }
        while self.take(",")? {
            names.push(self.name()?);
        }
        if !self.is("in") {
            return self.wrong("'=' or 'in' expected");
        }
        self.next()?;
        let values = self.expressions()?;
        self.expect("do")?;
        let seen = self.scope().seen.len();
        let variables =
            names.into_iter().map(|name| self.declare(name)).collect::<Answer<Vec<_>>>()?;
        self.show(&variables);
        let block = self.loop_block()?;
        self.hide(seen);
        self.expect_end("end", "for", line)?;
        Ok(Statement::Each(variables, values, block, line))
    }

    fn named_function(&mut self, line: u32) -> Answer<Statement> {
        self.next()?;
        let name = self.name()?;
        let mut target = self.find(name)?;
        let mut is_method = false;
        while self.is(".") || self.is(":") {
            is_method = self.is(":");
            self.next()?;
            self.rise()?;
            let field = Expression::Text(self.name()?);
            target = Expression::Index(Box::new(target), Box::new(field), line);
            if is_method {
                break;
            }
        }
        let body = self.function(is_method, line)?;
        Ok(Statement::Assign(vec![target], vec![Expression::Function(Box::new(body))], line))
    }

    fn local(&mut self) -> Answer<Statement> {
        let line = self.line;
        self.next()?;
        if self.take("function")? {
            let name = self.name()?;
            let variable = self.declare(name)?;
            self.show(&[variable]);
            return Ok(Statement::LocalFunction(variable, Box::new(self.function(false, line)?)));
        }
        let mut names = vec![self.name()?];
        while self.take(",")? {
            names.push(self.name()?);
        }
        let values = if self.take("=")? { self.expressions()? } else { Vec::new() };
        let variables =
            names.into_iter().map(|name| self.declare(name)).collect::<Answer<Vec<_>>>()?;
        self.show(&variables);
        Ok(Statement::Local(variables, values))
    }

    /// A call or an assignment.
    fn simple(&mut self) -> Answer<Statement> {
        let line = self.line;
        let first = self.suffixed()?;
        if let Expression::Call(call) = first {
            return Ok(Statement::Call(call));
        }
        let mut targets = vec![first];
        while self.take(",")? {
            targets.push(self.suffixed()?);
        }
        let is_target = |target: &Expression| {
            use Expression::{Global, Index, Local, Outer};
            matches!(target, Local(_) | Outer(_) | Global(..) | Index(..))
        };
        if !targets.iter().all(is_target) {
            return self.wrong("syntax error");
        }
        self.expect("=")?;
        Ok(Statement::Assign(targets, self.expressions()?, line))
    }

    fn expressions(&mut self) -> Answer<Vec<Expression>> {
        let mut list = vec![self.expression()?];
        while self.take(",")? {
            list.push(self.expression()?);
        }
        Ok(list)
    }

    fn expression(&mut self) -> Answer<Expression> {
        self.binary(0)
    }

    /// An expression whose operators bind tighter than this.
    fn binary(&mut self, limit: u8) -> Answer<Expression> {
        self.deeper(|parser| {
            let before = std::mem::take(&mut parser.height);
            let mut left = parser.unary()?;
            while let Token::Sign(sign) = parser.token
                && let Some((_, _, right)) =
                    BINARY.iter().find(|(known, left, _)| *known == sign && *left > limit)
            {
                let line = parser.line;
                parser.next()?;
                let other = parser.binary(*right)?;
                left = combined(sign, left, other, line);
                parser.rise()?;
            }
            parser.height = parser.height.max(before);
            Ok(left)
        })
    }

    fn unary(&mut self) -> Answer<Expression> {
        let line = self.line;
        if self.take("not")? {
            let value = self.binary(UNARY)?;
            self.rise()?;
            return Ok(Expression::Not(Box::new(value)));
        }
        if self.take("-")? {
            let value = self.binary(UNARY)?;
            self.rise()?;
            return Ok(match value {
                Expression::Number(number) => Expression::Number(-number),
                value => Expression::Negate(Box::new(value), line),
            });
        }
        if self.take("#")? {
            let value = self.binary(UNARY)?;
            self.rise()?;
            return Ok(Expression::Length(Box::new(value), line));
        }
        let value = match &self.token {
            Token::Number(number) => Expression::Number(*number),
            Token::Text(text) => Expression::Text(text.clone()),
            Token::Sign("nil") => Expression::Nil,
            Token::Sign("true") => Expression::Bool(true),
            Token::Sign("false") => Expression::Bool(false),
            Token::Sign("...") => {
                if !self.scope().body.takes_more {
                    return self.wrong("cannot use '...' outside a vararg function");
                }
                Expression::Rest
            }
            Token::Sign("{") => return self.table(),
            Token::Sign("function") => {
                self.next()?;
                return Ok(Expression::Function(Box::new(self.function(false, line)?)));
            }
            _ => return self.suffixed(),
        };
        self.next()?;
        Ok(value)
    }

    /// A variable or a value in parentheses, with all that is done to it.
    fn suffixed(&mut self) -> Answer<Expression> {
        let line = self.line;
        let mut value = if self.take("(")? {
            let inside = self.expression()?;
            self.rise()?;
            self.expect_end(")", "(", line)?;
            Expression::One(Box::new(inside))
        } else if let Token::Name(_) = self.token {
            let name = self.name()?;
            self.find(name)?
        } else {
            return self.wrong("unexpected symbol");
        };
        loop {
            let line = self.line;
            let mut method = None;
            match &self.token {
                Token::Sign(".") => {
                    self.next()?;
                    let key = Expression::Text(self.name()?);
                    value = Expression::Index(Box::new(value), Box::new(key), line);
                    self.rise()?;
                    continue;
                }
                Token::Sign("[") => {
                    self.next()?;
                    let key = self.expression()?;
                    self.rise()?;
                    self.expect("]")?;
                    value = Expression::Index(Box::new(value), Box::new(key), line);
                    continue;
                }
                Token::Sign(":") => {
                    self.next()?;
                    method = Some(self.name()?);
                }
                Token::Sign("(" | "{") | Token::Text(_) => {}
                _ => return Ok(value),
            }
            if self.is("(") && method.is_none() && self.line != self.last_line {
                return self.wrong("ambiguous syntax (function call x new statement)");
            }
            let arguments = self.arguments()?;
            self.rise()?;
            value = Expression::Call(Box::new(Call { function: value, method, arguments, line }));
        }
    }

    fn arguments(&mut self) -> Answer<Vec<Expression>> {
        let line = self.line;
        match &self.token {
            Token::Text(text) => {
                let text = Expression::Text(text.clone());
                self.next()?;
                Ok(vec![text])
            }
            Token::Sign("{") => Ok(vec![self.table()?]),
            Token::Sign("(") => {
                self.next()?;
                let arguments = if self.is(")") { Vec::new() } else { self.expressions()? };
                self.expect_end(")", "(", line)?;
                Ok(arguments)
            }
            _ => self.wrong("function arguments expected"),
        }
    }

    fn table(&mut self) -> Answer<Expression> {
        let line = self.line;
        self.expect("{")?;
        let mut items = Vec::new();
        while !self.is("}") {
            items.push(self.item()?);
            if !self.take(",")? && !self.take(";")? {
                break;
            }
        }
        self.expect_end("}", "{", line)?;
        self.rise()?;
        Ok(Expression::Table(items, line))
    }

    fn item(&mut self) -> Answer<Item> {
        if self.take("[")? {
            let key = self.expression()?;
            self.expect("]")?;
            self.expect("=")?;
            return Ok(Item::Field(key, self.expression()?));
        }
        if let Token::Name(name) = &self.token {
            let name = name.clone();
            if self.ahead.is_none() {
                self.ahead = Some(self.lexer.next()?);
            }
            if self.ahead == Some(Token::Sign("=")) {
                self.next()?;
                self.next()?;
                return Ok(Item::Field(Expression::Text(name), self.expression()?));
            }
        }
        Ok(Item::Element(self.expression()?))
    }

    /// A function from its parameters on.
    fn function(&mut self, is_method: bool, line: u32) -> Answer<FunctionBody> {
        self.open(false);
        let mut names = Vec::new();
        if is_method {
            names.push(Bytes::from_static(b"self"));
        }
        self.expect("(")?;
        while !self.is(")") {
            if self.take("...")? {
                self.scope().body.takes_more = true;
                break;
            }
            names.push(self.name()?);
            if !self.take(",")? {
                break;
            }
        }
        self.expect(")")?;
        let parameters =
            names.into_iter().map(|name| self.declare(name)).collect::<Answer<Vec<_>>>()?;
        self.show(&parameters);
        let block = self.block()?;
        self.expect_end("end", "function", line)?;
        self.rise()?;
        let body = self.close();
        Ok(FunctionBody { parameters, block, ..body })
    }
}

fn combined(sign: &str, left: Expression, right: Expression, line: u32) -> Expression {
    let (left, right) = (Box::new(left), Box::new(right));
    let arithmetic = |kind, left, right| Expression::Arithmetic(kind, left, right, line);
    let compare = |kind, left, right| Expression::Compare(kind, left, right, line);
    match sign {
        "or" => Expression::Or(left, right),
        "and" => Expression::And(left, right),
        "+" => arithmetic(Arithmetic::Add, left, right),
        "-" => arithmetic(Arithmetic::Sub, left, right),
        "*" => arithmetic(Arithmetic::Mul, left, right),
        "/" => arithmetic(Arithmetic::Div, left, right),
        "%" => arithmetic(Arithmetic::Mod, left, right),
        "^" => arithmetic(Arithmetic::Pow, left, right),
        "==" => compare(Comparison::Equal, left, right),
        "~=" => compare(Comparison::Unequal, left, right),
        "<" => compare(Comparison::Less, left, right),
        "<=" => compare(Comparison::LessOrEqual, left, right),
        ">" => compare(Comparison::Greater, left, right),
        ">=" => compare(Comparison::GreaterOrEqual, left, right),
        // It binds to the right: what comes behind is joined in one go.
        _ => match *right {
            Expression::Join(mut parts, _) => {
                parts.insert(0, *left);
                Expression::Join(parts, line)
            }
            right => Expression::Join(vec![*left, right], line),
        },
    }
}
