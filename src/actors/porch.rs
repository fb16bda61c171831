//! Messages and key events of peers wait here while this node's listeners are behind; `porter` gives them out. They
//! come on the lane that also brings the answers to this node's clients, and one may go to hundreds: the lane must not
//! wait for that. A plain struct.
//!
//! Must hold: what waits is bounded. Without room key events are lost, since nothing slows their source. For a message
//! its lane or its publisher waits; those of this node are lost beyond twice the room.

use crate::kv::{News, Question};
use crate::lock::locked;
use crate::net::message::{Bulletin, Dated, Tally};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};

/// What comes in one frame.
pub(super) enum Parcel {
    /// Also one that is no message: by the last answer its asker judges how far behind this node is.
    Question(Question),
    Bulletin(Bulletin),
    /// Nobody asks who has heard them.
    Unasked(Vec<News>),
}

/// Takes the answer to a parcel, at a node `N`.
pub(super) type Tell<N> = Box<dyn FnOnce(&N, Tally) + Send>;

/// See the module's first lines.
pub(crate) struct Porch<N> {
    messages: Mutex<Queue<N>>,
    /// Apart, so that no publisher waits behind them.
    events: Mutex<Queue<N>>,
    /// The room of each.
    pub(super) bytes_max: u64,
}

pub(super) struct Queue<N> {
    parcels: VecDeque<(Parcel, Tell<N>)>,
    /// Bytes of all that has ever come, and left.
    came: u64,
    left: u64,
    /// A task gives them out, and may have the last one in its hand.
    pub(super) is_served: bool,
    /// Since that began.
    has_lost: bool,
}

impl Parcel {
    pub(super) fn bytes(&self) -> usize {
        let of_news = |news: &News| news.bytes() + size_of::<Dated>();
        size_of::<(Self, Tell<()>)>()
            + match self {
                Self::Question(Question::Publish(news)) => of_news(news),
                Self::Question(Question::Listeners { channels, .. }) => {
                    channels.iter().map(|name| name.len() + size_of_val(name)).sum()
                }
                Self::Question(Question::Channels { pattern, .. }) => {
                    pattern.as_ref().map_or(0, |pattern| pattern.len())
                }
                Self::Question(Question::Patterns) => 0,
                Self::Bulletin(it) => it.messages.iter().map(|one| of_news(&one.news)).sum(),
                Self::Unasked(news) => news.iter().map(of_news).sum(),
            }
    }

    /// Below feature level 24 the messages of scripts come unasked, too.
    pub(super) fn is_of_events(&self) -> bool {
        matches!(self, Self::Unasked(news) if news.iter().all(News::is_key_event))
    }
}

impl<N> Porch<N> {
    /// One that keeps about so many bytes.
    pub(crate) fn new(bytes: usize) -> Self {
        let [messages, events] = [0; 2].map(|bytes| Mutex::new(Queue::behind(bytes)));
        Self { messages, events, bytes_max: bytes as u64 / 3 }
    }

    /// The bytes of messages for which there is no room, counted from the first that ever came.
    pub(super) fn excess(&self) -> Range<u64> {
        let queue = locked(&self.messages);
        queue.left + self.bytes_max..queue.came
    }

    pub(super) fn queue(&self, of_events: bool) -> MutexGuard<'_, Queue<N>> {
        locked(if of_events { &self.events } else { &self.messages })
    }
}

impl<N> std::fmt::Debug for Porch<N> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Porch").finish_non_exhaustive()
    }
}

impl<N> Queue<N> {
    /// An empty one through which so many bytes have gone.
    fn behind(bytes: u64) -> Self {
        Self {
            parcels: VecDeque::new(),
            came: bytes,
            left: bytes,
            is_served: false,
            has_lost: false,
        }
    }

    /// Gives it back as lost if more than so many bytes wait.
    pub(super) fn push(&mut self, parcel: Parcel, tell: Tell<N>, bytes_max: u64) -> Option<Parcel> {
        if self.came - self.left <= bytes_max {
            self.came += parcel.bytes() as u64;
            self.parcels.push_back((parcel, tell));
            return None;
        }
        if !std::mem::replace(&mut self.has_lost, true) {
            tracing::warn!(
                "key events or messages are lost, and their listeners let go: they come faster than those take them"
            );
        }
        Some(parcel)
    }

    /// Without one the task ends.
    pub(super) fn next(&mut self) -> Option<(Parcel, Tell<N>)> {
        let next = self.parcels.pop_front();
        match &next {
            Some((parcel, _)) => self.left += parcel.bytes() as u64,
            None => *self = Self::behind(self.came),
        }
        next
    }
}
