//! Replies of any size: their elements leave one by one while they are read, and are never all in memory.
//!
//! A list begins with its length, so the command is carried out twice, on rows that stay as they are. The first
//! time elements are only counted, and the reply is an outline: each long list in it is a [`Reply::Begins`]. The
//! second time the outline is told, and the elements fill its gaps.

pub use super::head::{Head, Shape};
use super::reply::Reply;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

/// Replies of more than this, bytes, are better told so.
pub const BRIEF_BYTES_MAX: u32 = 1024 * 1024;
/// The first feature level at which lists and ranges are told so.
pub(in crate::kv) const LISTS_LEVEL: u32 = 5;
/// The first at which every read of a collection is.
pub(in crate::kv) const ALL_READS_LEVEL: u32 = 11;

/// Where the elements go that a command gathers, if it does not put a reply together. Lists are gathered in the
/// order in which they stand in the reply.
pub(in crate::kv) trait Outlet {
    /// Takes the next one; `false` if nobody wants more.
    fn take(&self, element: Reply) -> bool;

    /// Whether they are only counted, so that their order does not matter.
    fn only_counts(&self) -> bool;

    /// For whom.
    fn hearer(&self) -> &dyn Hearer;
}

/// Whoever hears a long reply.
pub trait Hearer {
    /// Bytes that may be kept in memory to bring elements into an order.
    fn room(&self) -> usize;

    /// So many bytes stay in memory until the reply is told.
    fn keeps(&self, _bytes: usize) {}

    /// It goes on; `false` if nobody waits any more.
    fn waits(&self) -> bool;

    /// The next part, of which the first is a [`Reply::Begins`]; `false` if nobody wants more.
    fn hears(&self, part: Reply) -> bool;
}

/// What has become of a long reply.
#[derive(Debug, PartialEq)]
pub enum Told {
    /// It is a short one, and nothing was heard.
    Short(Reply),
    /// All was heard.
    All,
    /// Not all was.
    BrokenOff,
}

/// Tells what `run` answers with an outlet.
pub(in crate::kv) fn tell(hearer: &dyn Hearer, run: impl Fn(&dyn Outlet) -> Reply) -> Told {
    let outline = run(&Counting(hearer));
    if !is_long(&outline) {
        return Told::Short(outline);
    }
    // Its parts take more than they count, and the second run makes them again.
    hearer.keeps(6 * outline.bytes());
    let mut parts = VecDeque::new();
    take_apart(outline, &mut parts);
    let has_gaps = parts.iter().any(|(_, is_gap)| *is_gap);
    let telling = Telling { hearer, parts: RefCell::new(parts), gap: Cell::new(None) };
    if has_gaps {
        run(&telling);
    }
    if telling.comes_to_gap() && telling.gap.get().is_none() { Told::All } else { Told::BrokenOff }
}

/// Whether it has a gap, or is too large for one piece.
fn is_long(outline: &Reply) -> bool {
    let is_large = || outline.bytes() > BRIEF_BYTES_MAX as usize;
    match outline {
        Reply::Begins(_) => true,
        Reply::Array(items) | Reply::Set(items) => is_large() || items.iter().any(is_long),
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Lists(pairs) => {
            is_large() || pairs.iter().any(|(_, value)| is_long(value))
        }
        _ => false,
    }
}

/// Appends the parts of an outline, and whether a gap follows each.
fn take_apart(outline: Reply, parts: &mut VecDeque<(Reply, bool)>) {
    let in_turns = |pairs: Vec<(_, _)>| pairs.into_iter().flat_map(<[_; 2]>::from).collect();
    let (shape, items): (_, Vec<_>) = match outline {
        short if !is_long(&short) => return parts.push_back((short, false)),
        Reply::Array(items) => (Shape::Array, items),
        Reply::Set(items) => (Shape::Set, items),
        Reply::Map(pairs) => (Shape::Map, in_turns(pairs)),
        Reply::Pairs(pairs) => (Shape::Pairs, in_turns(pairs)),
        Reply::Lists(pairs) => (Shape::Lists, in_turns(pairs)),
        gap => return parts.push_back((gap, true)),
    };
    parts.push_back((Reply::Begins(Head { shape, elements: items.len() as u64 }), false));
    items.into_iter().for_each(|item| take_apart(item, parts));
}

/// The first time.
struct Counting<'a>(&'a dyn Hearer);

impl Outlet for Counting<'_> {
    fn take(&self, _: Reply) -> bool {
        self.0.waits()
    }

    fn only_counts(&self) -> bool {
        true
    }

    fn hearer(&self) -> &dyn Hearer {
        self.0
    }
}

/// The second time.
struct Telling<'a> {
    hearer: &'a dyn Hearer,
    /// What is left of the outline.
    parts: RefCell<VecDeque<(Reply, bool)>>,
    /// What the present gap still lacks.
    gap: Cell<Option<Head>>,
}

impl Telling<'_> {
    /// Tells the outline up to its next gap, or its end; whether it is still wanted.
    fn comes_to_gap(&self) -> bool {
        while self.gap.get().is_none()
            && let Some((part, is_gap)) = self.parts.borrow_mut().pop_front()
        {
            if let (Reply::Begins(head), true) = (&part, is_gap) {
                self.gap.set(Some(*head));
            }
            if !self.hearer.hears(part) {
                return false;
            }
        }
        true
    }
}

impl Outlet for Telling<'_> {
    fn take(&self, element: Reply) -> bool {
        if !self.comes_to_gap() {
            return false;
        }
        let gap = self.gap.get().expect("as many come as were counted");
        let elements = gap.elements.saturating_sub(element.share_of(gap.shape));
        self.gap.set((elements > 0).then_some(Head { elements, ..gap }));
        self.hearer.hears(element)
    }

    fn only_counts(&self) -> bool {
        false
    }

    fn hearer(&self) -> &dyn Hearer {
        self.hearer
    }
}
