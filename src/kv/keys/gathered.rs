//! The elements of a reply: no more of them than fit, and none if they go to an outlet.

use super::ground::Ground;
use crate::kv::answer::{Answer, Fault};
use crate::kv::flow::{ALL_READS_LEVEL, Head, Outlet, Shape};
use crate::kv::reply::{Reply, ReplyError};

/// From this feature level on a command that may give fewer elements than there are gives those that fit: its client
/// would ask for the same again, and be refused for ever. And SPOP weighs the members that it has drawn.
pub(in crate::kv) const FITTING_LEVEL: u32 = 22;

/// See the module's first lines.
pub(in crate::kv) struct Gathered<'a> {
    outlet: Option<&'a dyn Outlet>,
    heap: Heap,
    room: usize,
}

/// What was gathered while something else was in the hand.
#[derive(Default)]
pub(in crate::kv) struct Heap {
    replies: Vec<Reply>,
    bytes: usize,
    /// Also those that went to the outlet.
    count: u64,
}

impl<'a> Gathered<'a> {
    /// Of elements that are kept, to be looked at with [`Gathered::finish`].
    pub(in crate::kv) fn kept(ground: &'a dyn Ground) -> Self {
        Self { outlet: None, heap: Heap::default(), room: ground.room() }
    }

    /// The same behind so many bytes of the same reply.
    pub(in crate::kv) fn kept_behind(ground: &'a dyn Ground, bytes: usize) -> Self {
        Self { room: ground.room().saturating_sub(bytes), ..Self::kept(ground) }
    }

    /// Of a list that stands in the reply as [`Gathered::reply`] gives it.
    pub(in crate::kv) fn new(ground: &'a dyn Ground) -> Self {
        Self::go_on(ground, Heap::default())
    }

    /// The same of one that entries of older clusters gather whole, whatever it takes.
    pub(in crate::kv) fn once_unbounded(ground: &'a dyn Ground) -> Self {
        let room = if ground.level() >= ALL_READS_LEVEL { ground.room() } else { usize::MAX };
        Self { room, ..Self::new(ground) }
    }

    pub(in crate::kv) fn go_on(ground: &'a dyn Ground, heap: Heap) -> Self {
        Self { outlet: ground.outlet(), heap, room: ground.room() }
    }

    /// To [go on](Self::go_on) later.
    pub(in crate::kv) fn pause(self) -> Heap {
        self.heap
    }

    /// Whether there is room for more.
    pub(in crate::kv) fn push(&mut self, reply: Reply) -> bool {
        self.heap.count += 1;
        if let Some(outlet) = self.outlet {
            return outlet.take(reply);
        }
        self.heap.bytes = self.heap.bytes.saturating_add(reply.bytes());
        self.heap.replies.push(reply);
        self.heap.bytes <= self.room
    }

    /// Whether elements are only counted. Who knows how many there are need not read them: see [`Gathered::of_length`].
    pub(in crate::kv) fn only_counts(&self) -> bool {
        self.outlet.is_some_and(Outlet::only_counts)
    }

    /// The reply, while they are only counted, as if so many had been gathered.
    pub(in crate::kv) fn of_length(mut self, count: u64, shape: Shape) -> Answer {
        self.heap.count = count;
        self.reply(shape)
    }

    pub(in crate::kv) fn len(&self) -> u64 {
        self.heap.count
    }

    /// Of too many elements it keeps the first, as far as they take half of its room; one in any case.
    pub(in crate::kv) fn keep_what_fits(&mut self) {
        if self.heap.bytes <= self.room {
            return;
        }
        for reply in std::mem::take(&mut self.heap).replies {
            if self.len() > 0 && self.heap.bytes + reply.bytes() > self.room / 2 {
                break;
            }
            self.push(reply);
        }
    }

    pub(in crate::kv) fn finish(self) -> Result<Vec<Reply>, Fault> {
        if self.heap.bytes > self.room {
            return Err(ReplyError::reply_too_large().into());
        }
        Ok(self.heap.replies)
    }

    /// The list, or the gap that stands for it.
    pub(in crate::kv) fn reply(self, shape: Shape) -> Answer {
        if self.outlet.is_some() && self.len() > 0 {
            return Ok(Reply::Begins(Head { shape, elements: self.len() }));
        }
        let items = self.finish()?;
        Ok(match shape {
            Shape::Array | Shape::Text => Reply::Array(items),
            Shape::Set => Reply::Set(items),
            Shape::Map => Reply::Map(paired(items)),
            Shape::Pairs => Reply::Pairs(paired(items)),
            Shape::Lists => Reply::Lists(paired(items)),
        })
    }
}

/// Every two of them.
fn paired(items: Vec<Reply>) -> Vec<(Reply, Reply)> {
    let mut items = items.into_iter();
    std::iter::from_fn(|| Some((items.next()?, items.next()?))).collect()
}
