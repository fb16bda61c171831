//! Messages of a group's entries that are to be told, and the answers that wait until they are heard.

use crate::actors::group::event::ReplyTo;
use crate::kv::Reply;
use crate::net::message::{Answer, Date, Dated, Outcome};
use std::collections::BTreeMap;

/// See the module's first line.
#[derive(Debug, Default)]
pub struct Publication {
    /// In the order of the log.
    pub messages: Vec<Dated>,
    /// Of the units that have published. What their clients publish next must not overtake these messages.
    pub withheld: Vec<Withheld>,
}

/// The answer to a unit that has published.
#[derive(Debug)]
pub struct Withheld {
    pub(super) to: ReplyTo,
    pub(super) answer: Answer,
    /// Where the number of a message's listeners belongs: in which reply, at which place.
    pub(super) counts: Vec<(Date, usize, usize)>,
}

impl Withheld {
    /// The answer, after so many have heard each message.
    #[must_use]
    pub fn release(mut self, heard: &BTreeMap<Date, u64>) -> (ReplyTo, Answer) {
        for (date, reply, place) in self.counts {
            if let Outcome::Done(replies) = &mut self.answer.outcome
                && let (Reply::Array(replies), Some(count)) =
                    (&mut replies[reply], heard.get(&date))
            {
                replies[place] = Reply::Integer(count.cast_signed());
            }
        }
        (self.to, self.answer)
    }
}
