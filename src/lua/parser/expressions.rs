//! The grammar of expressions.

use super::{Grammar, Parser};
use crate::lua::code::{Arithmetic, Comparison};
use crate::lua::lexer::{Answer, Token};
use crate::lua::tree::{Call, Expression, FunctionBody, Item, Statement};
use bytes::Bytes;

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

impl Parser<'_> {
    pub(super) fn expressions(&mut self) -> Answer<Vec<Expression>> {
        let mut list = vec![self.expression()?];
        while self.take(",")? {
            list.push(self.expression()?);
        }
        Ok(list)
    }

    pub(super) fn expression(&mut self) -> Answer<Expression> {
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
                self.scope().uses_rest = true;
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
    pub(super) fn suffixed(&mut self) -> Answer<Expression> {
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
    pub(super) fn function(&mut self, is_method: bool, line: u32) -> Answer<FunctionBody> {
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
        let has_arg = self.scope().body.takes_more && self.grammar >= Grammar::Full;
        let arg = has_arg.then(|| self.declare(Bytes::from_static(b"arg"))).transpose()?;
        self.show(arg.as_slice());
        let mut block = self.block()?;
        if let Some(arg) = arg.filter(|arg| self.scope().body.locals[*arg].is_used) {
            block.insert(0, Statement::Local(vec![arg], vec![self.value_of_arg(line)]));
        }
        self.expect_end("end", "function", line)?;
        self.rise()?;
        let body = self.close();
        Ok(FunctionBody { parameters, block, ..body })
    }

    /// The further arguments and their number `n`, unless the body takes them by `...` (`LUA_COMPAT_VARARG`).
    fn value_of_arg(&mut self, line: u32) -> Expression {
        if self.scope().uses_rest {
            return Expression::Nil;
        }
        let count = Item::Field(Expression::Text(Bytes::from_static(b"n")), Expression::RestLength);
        Expression::Table(vec![count, Item::Element(Expression::Rest)], line)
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
