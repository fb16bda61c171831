//! The grammar of blocks and statements.

use super::{Grammar, Parser};
use crate::lua::lexer::{Answer, Token};
use crate::lua::tree::{Block, Expression, Statement};

impl Parser<'_> {
    pub(super) fn block(&mut self) -> Answer<Block> {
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
}
