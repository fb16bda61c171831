//! Where values are written to as Redis writes them, some of it at a time.

use crate::rdb::Writer;

/// See the module's first lines.
pub(in crate::kv) struct Out<'a> {
    pub(in crate::kv) writer: Writer,
    /// Deadlines are written so many milliseconds earlier than they are kept.
    pub(in crate::kv) ahead: i64,
    /// Is asked after each element whether to go on, and may take away what there is.
    pass: &'a mut dyn FnMut(&mut Vec<u8>) -> bool,
    /// It has said no, and may have dropped what it took.
    is_over: bool,
}

impl<'a> Out<'a> {
    pub(in crate::kv) fn new(pass: &'a mut dyn FnMut(&mut Vec<u8>) -> bool) -> Self {
        Self { writer: Writer::default(), ahead: 0, pass, is_over: false }
    }

    /// Whether to go on. A no is for good: who ends a value because of it tells nobody.
    pub(in crate::kv) fn goes_on(&mut self) -> bool {
        self.is_over = self.is_over || !(self.pass)(&mut self.writer.bytes);
        !self.is_over
    }
}
