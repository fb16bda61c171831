//! What a client gets without asking, from when it is there until its connection takes it.
//!
//! What must always hold: a message counts once in the hub's sum until its last listener has written it, and for a
//! client that is let go it counts no more from that moment on.

use crate::kv::{News, Topic};
use crate::lock::locked;
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// A client may be so far behind, bytes, or the second figure for a minute: as Redis has it
/// (`client-output-buffer-limit pubsub 32mb 8mb 60`).
const BEHIND_BYTES_MAX: usize = 32 * 1024 * 1024;
const BEHIND_BYTES: usize = 8 * 1024 * 1024;
const BEHIND_FOR: Duration = Duration::from_secs(60);
/// A list of so many messages is not weighed.
const SHORT_MAX: usize = 256;

/// Bytes that count among all that a node keeps for its listeners, for as long as this is there.
#[derive(Debug)]
struct Weight {
    bytes: usize,
    all: Arc<AtomicUsize>,
}

impl Weight {
    fn new(bytes: usize, all: &Arc<AtomicUsize>) -> Self {
        all.fetch_add(bytes, Relaxed);
        Self { bytes, all: all.clone() }
    }
}

impl Drop for Weight {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Relaxed);
    }
}

/// A message, once for all who have yet to take it.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(crate) news: News,
    weight: Weight,
}

impl Kept {
    /// It counts among `all`.
    pub(crate) fn new(news: News, all: &Arc<AtomicUsize>) -> Arc<Self> {
        let weight = Weight::new(size_of::<Self>() + news.channel.len() + news.payload.len(), all);
        Arc::new(Self { news, weight })
    }
}

/// What a client gets without having just asked for it.
#[derive(Clone, Debug)]
pub(crate) enum Heard {
    /// A message, by the channel or pattern of this name.
    News { topic: Topic, name: Bytes, kept: Arc<Kept> },
    /// Copies of these keys are out of date; `None` stands for all.
    Invalid { keys: Option<Vec<Bytes>>, is_redirected: bool },
    /// The connection of this number was to hear of that, and is gone.
    RedirectBroken(u64),
    /// A line of MONITOR.
    Command(Arc<str>),
}

impl Heard {
    fn bytes(&self) -> usize {
        64 + match self {
            Self::News { kept, .. } => kept.news.payload.len() + kept.news.channel.len(),
            Self::Invalid { keys, .. } => keys.iter().flatten().map(|key| key.len() + 32).sum(),
            Self::RedirectBroken(_) => 0,
            Self::Command(line) => line.len(),
        }
    }

    fn unweighed(&self) -> usize {
        if matches!(self, Self::News { .. }) { 0 } else { self.bytes() }
    }
}

/// A client that listens.
#[derive(Debug, Default)]
pub(crate) struct Ear {
    pub(crate) id: u64,
    inbox: Mutex<Inbox>,
    stirred: Notify,
    sent_off: Notify,
}

#[derive(Debug, Default)]
struct Inbox {
    heard: VecDeque<Heard>,
    /// Of the list itself, once it is long.
    weight: Option<Weight>,
    bytes: usize,
    /// Those of them that are no messages of channels, and so not in the hub's sum.
    unweighed: usize,
    /// The message that is being written. Here, so that it counts no more as soon as its client is let go.
    taking: Option<Arc<Kept>>,
    /// Since when it has been well behind.
    behind: Option<Instant>,
    is_full: bool,
}

impl Ear {
    /// That of the connection of this number.
    pub(crate) fn new(id: u64) -> Arc<Self> {
        Arc::new(Self { id, ..Self::default() })
    }

    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        locked(&self.inbox)
    }

    /// Keeps something until the client takes it.
    pub(crate) fn hear(&self, heard: Heard) {
        let mut inbox = self.inbox();
        inbox.bytes += heard.bytes();
        inbox.unweighed += heard.unweighed();
        let is_slow = inbox.bytes > BEHIND_BYTES
            && inbox.behind.get_or_insert_with(Instant::now).elapsed() > BEHIND_FOR;
        if is_slow || inbox.bytes > BEHIND_BYTES_MAX || inbox.is_full {
            drop(inbox);
            return self.let_go();
        }
        let length = inbox.heard.len();
        if let Heard::News { kept, .. } = &heard
            && length >= SHORT_MAX
            && length == inbox.heard.capacity()
        {
            inbox.weight = Some(Weight::new(2 * length * size_of::<Heard>(), &kept.weight.all));
        }
        inbox.heard.push_back(heard);
        drop(inbox);
        self.stir();
    }

    /// Forgets what the client has not taken; its connection is to end.
    pub(crate) fn let_go(&self) {
        *self.inbox() = Inbox { is_full: true, ..Inbox::default() };
        self.sent_off.notify_one();
        self.stir();
    }

    /// Bytes that the client has not taken yet.
    pub(crate) fn behind(&self) -> usize {
        let inbox = self.inbox();
        inbox.bytes + inbox.taking.as_ref().map_or(0, |kept| kept.weight.bytes)
    }

    /// The message that [`Ear::next`] gave last is written.
    pub(crate) fn taken(&self) {
        self.inbox().taking = None;
    }

    /// Resolves when the client has to go.
    pub(crate) async fn sent_off(&self) {
        self.sent_off.notified().await;
    }

    /// Wakes its connection.
    pub(crate) fn stir(&self) {
        self.stirred.notify_one();
    }

    /// How many messages there are; `None` if the client is too far behind, and has to go.
    pub(crate) fn waiting(&self) -> Option<usize> {
        let inbox = self.inbox();
        (!inbox.is_full).then_some(inbox.heard.len())
    }

    /// The next message, if there is one.
    pub(crate) fn next(&self) -> Option<Heard> {
        let mut inbox = self.inbox();
        let next = inbox.heard.pop_front();
        inbox.bytes -= next.as_ref().map_or(0, Heard::bytes);
        inbox.unweighed -= next.as_ref().map_or(0, Heard::unweighed);
        inbox.taking = match &next {
            Some(Heard::News { kept, .. }) => Some(kept.clone()),
            _ => None,
        };
        if inbox.bytes <= BEHIND_BYTES {
            inbox.behind = None;
        }
        if inbox.heard.is_empty() && inbox.heard.capacity() > SHORT_MAX {
            (inbox.heard, inbox.weight) = (VecDeque::new(), None);
        }
        next
    }

    /// Resolves when there may be a message.
    pub(crate) async fn stirred(&self) {
        self.stirred.notified().await;
    }
}

/// Lets those go who are furthest behind with invalidations and lines of MONITOR, until all together
/// are so many bytes behind at most.
pub(crate) fn thin_out<'a>(ears: impl Iterator<Item = &'a Ear>, bytes_max: usize) {
    let behind = ears.map(|ear| (ear.inbox().unweighed, ear));
    let mut behind = Vec::from_iter(behind.filter(|(bytes, _)| *bytes > 0));
    behind.sort_unstable_by_key(|(bytes, _)| *bytes);
    let mut all = 0;
    for (bytes, ear) in behind {
        all += bytes;
        if all > bytes_max {
            ear.let_go();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_those_who_take_no_invalidations_the_furthest_behind_have_to_go() {
        let one = || Heard::Invalid { keys: None, is_redirected: false };
        let ears = [3, 1, 4, 2].map(|count| {
            let ear = Ear::new(count);
            (0..count).for_each(|_| ear.hear(one()));
            ear
        });
        ears[2].next();
        ears[2].next();
        thin_out(ears.iter().map(|ear| &**ear), 5 * one().bytes());
        assert_eq!(ears.map(|ear| ear.waiting()), [None, Some(1), Some(2), Some(2)]);
    }
}
