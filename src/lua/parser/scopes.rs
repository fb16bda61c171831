//! Which variables can be seen, and to which function each belongs.

use super::{Parser, Scope};
use crate::lua::lexer::Answer;
use crate::lua::tree::{Expression, FunctionBody, Local, Outer, Place, Variable};
use bytes::Bytes;

/// Of a function, as in Lua.
const LOCALS_MAX: usize = 200;
const OUTER_MAX: usize = 60;

impl Parser<'_> {
    pub(super) fn open(&mut self, takes_more: bool) {
        let body = FunctionBody { takes_more, line: self.line, ..FunctionBody::default() };
        self.scopes.push(Scope { body, seen: Vec::new(), loops: 0, uses_rest: false });
    }

    pub(super) fn close(&mut self) -> FunctionBody {
        self.hide(0);
        self.scopes.pop().expect("it was opened").body
    }

    pub(super) fn scope(&mut self) -> &mut Scope {
        self.scopes.last_mut().expect("the script is one")
    }

    /// A new variable, which nobody sees yet.
    pub(super) fn declare(&mut self, name: Bytes) -> Answer<Local> {
        let scope = self.scope();
        if scope.seen.len() >= LOCALS_MAX {
            return Err(format!("too many local variables (limit is {LOCALS_MAX})"));
        }
        scope.body.locals.push(Variable { name, is_shared: false, is_used: false });
        Ok(scope.body.locals.len() - 1)
    }

    /// These variables can be seen from now on.
    pub(super) fn show(&mut self, variables: &[Local]) {
        let level = self.scopes.len() - 1;
        let Scope { body, seen, .. } = &mut self.scopes[level];
        seen.extend(variables);
        for local in variables {
            self.named.entry(body.locals[*local].name.clone()).or_default().push((level, *local));
        }
    }

    /// Of the present function only so many can still be seen.
    pub(super) fn hide(&mut self, left: usize) {
        let Scope { body, seen, .. } = self.scopes.last_mut().expect("the script is one");
        for local in seen.drain(left..) {
            self.named.get_mut(&body.locals[local].name).and_then(Vec::pop);
        }
    }

    pub(super) fn find(&mut self, name: Bytes) -> Answer<Expression> {
        let Some(&home) = self.named.get(&name).and_then(|homes| homes.last()) else {
            return Ok(Expression::Global(name, self.last_line));
        };
        self.scopes[home.0].body.locals[home.1].is_used = true;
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
}
