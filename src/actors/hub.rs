//! Who listens to which channel, among the clients of this node, and what the others' clients hear.
//!
//! A message is brought once at most, in the order in which each publisher sent them. Who does not take them is
//! let go, so that a slow client costs a bounded amount of memory.

use crate::ids::NodeId;
use crate::kv::{News, Question, Topic, glob};
use crate::net::message::Tally;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc};

/// A client may be so far behind, bytes, or half a minute's worth of that: as Redis has it
/// (`client-output-buffer-limit pubsub 32mb 8mb 60`).
const BEHIND_BYTES_MAX: usize = 32 * 1024 * 1024;
const BEHIND_BYTES: usize = 8 * 1024 * 1024;
const BEHIND_FOR: Duration = Duration::from_secs(60);

/// What a client gets without having just asked for it.
#[derive(Clone, Debug)]
pub(crate) enum Heard {
    /// A message, by the channel or pattern of this name.
    News { topic: Topic, name: Bytes, news: Arc<News> },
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
            Self::News { news, .. } => news.payload.len() + news.channel.len(),
            Self::Invalid { keys, .. } => keys.iter().flatten().map(|key| key.len() + 32).sum(),
            Self::RedirectBroken(_) => 0,
            Self::Command(line) => line.len(),
        }
    }
}

/// A client that listens.
#[derive(Debug, Default)]
pub(crate) struct Ear {
    id: u64,
    inbox: Mutex<Inbox>,
    stirred: Notify,
}

#[derive(Debug, Default)]
struct Inbox {
    heard: VecDeque<Heard>,
    bytes: usize,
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
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps something until the client takes it.
    pub(crate) fn hear(&self, heard: Heard) {
        let mut inbox = self.inbox();
        inbox.bytes += heard.bytes();
        let is_slow = inbox.bytes > BEHIND_BYTES
            && inbox.behind.get_or_insert_with(Instant::now).elapsed() > BEHIND_FOR;
        if is_slow || inbox.bytes > BEHIND_BYTES_MAX {
            inbox.is_full = true;
            inbox.heard.clear();
        } else {
            inbox.heard.push_back(heard);
        }
        drop(inbox);
        self.stir();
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
        if let Some(heard) = &next {
            inbox.bytes -= heard.bytes();
        }
        if inbox.bytes <= BEHIND_BYTES {
            inbox.behind = None;
        }
        next
    }

    /// Resolves when there may be a message.
    pub(crate) async fn stirred(&self) {
        self.stirred.notified().await;
    }
}

/// By how and to what they listen.
type Topics = BTreeMap<(Topic, Bytes), BTreeMap<u64, Arc<Ear>>>;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(crate) struct Hub {
    topics: RwLock<Topics>,
    last: AtomicU64,
    /// Questions to other nodes, by number: who waits for the answers.
    asked: Mutex<BTreeMap<u64, Answers>>,
    silent: Mutex<BTreeSet<NodeId>>,
}

/// Where the answers to a question go.
pub(crate) type Answers = mpsc::UnboundedSender<(NodeId, Tally)>;

impl Hub {
    fn topics_mut(&self) -> std::sync::RwLockWriteGuard<'_, Topics> {
        self.topics.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Somebody begins to listen.
    pub(crate) fn listen(&self, ear: &Arc<Ear>, topic: Topic, name: &Bytes) {
        self.topics_mut().entry((topic, name.clone())).or_default().insert(ear.id, ear.clone());
    }

    /// And listens no more.
    pub(crate) fn leave(&self, ear: &Ear, topic: Topic, name: &Bytes) {
        let (mut topics, topic) = (self.topics_mut(), (topic, name.clone()));
        if let Some(ears) = topics.get_mut(&topic) {
            ears.remove(&ear.id);
            if ears.is_empty() {
                topics.remove(&topic);
            }
        }
    }

    /// What this node's clients have to say to a question.
    pub(crate) fn answer(&self, question: &Question) -> Tally {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        let kind = |is_sharded| if is_sharded { Topic::Sharded } else { Topic::Channel };
        // All topics of a kind stand together.
        let all = |kind| {
            let from = topics.range((kind, Bytes::new())..);
            from.take_while(move |((other, _), _)| *other == kind)
        };
        match question {
            Question::Publish(news) => {
                let (news, kind) = (Arc::new(news.clone()), kind(news.is_sharded));
                let mut count = 0;
                let mut tell = |kind, topic: &Bytes, ears: &BTreeMap<u64, Arc<Ear>>| {
                    let heard =
                        Heard::News { topic: kind, name: topic.clone(), news: news.clone() };
                    ears.values().for_each(|ear| ear.hear(heard.clone()));
                    count += ears.len() as u64;
                };
                if let Some(ears) = topics.get(&(kind, news.channel.clone())) {
                    tell(kind, &news.channel, ears);
                }
                if kind == Topic::Channel {
                    for ((_, pattern), ears) in all(Topic::Pattern) {
                        if glob::matches(pattern, &news.channel) {
                            tell(Topic::Pattern, pattern, ears);
                        }
                    }
                }
                Tally::Numbers(vec![count])
            }
            Question::Channels { pattern, is_sharded } => {
                let names = all(kind(*is_sharded)).map(|((_, name), _)| name);
                let fits =
                    |name: &&Bytes| pattern.as_ref().is_none_or(|glob| glob::matches(glob, name));
                Tally::Names(names.filter(fits).cloned().collect())
            }
            Question::Listeners { channels, is_sharded } => {
                let kind = kind(*is_sharded);
                let count =
                    |channel: &Bytes| topics.get(&(kind, channel.clone())).map_or(0, BTreeMap::len);
                Tally::Numbers(channels.iter().map(|channel| count(channel) as u64).collect())
            }
            Question::Patterns => {
                Tally::Names(all(Topic::Pattern).map(|((_, name), _)| name.clone()).collect())
            }
        }
    }

    /// How many channels or patterns are listened to here.
    pub(crate) fn count(&self, kind: Topic) -> usize {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        topics.keys().filter(|(other, _)| *other == kind).count()
    }

    /// A peer has answered.
    pub(crate) fn heard(&self, from: NodeId, number: u64, tally: Tally) {
        self.silent().remove(&from);
        if let Some(asker) = self.asked().get(&number) {
            let _ = asker.send((from, tally));
        }
    }

    /// Nodes that have not answered lately, and are not waited for.
    pub(crate) fn silent(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.silent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Expects answers to a question: its number.
    pub(crate) fn expect(&self, answers: Answers) -> u64 {
        let number = self.last.fetch_add(1, Relaxed);
        self.asked().insert(number, answers);
        number
    }

    /// Expects no more of them.
    pub(crate) fn forget(&self, number: u64) {
        self.asked().remove(&number);
    }

    fn asked(&self) -> MutexGuard<'_, BTreeMap<u64, Answers>> {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publish(hub: &Hub, channel: &'static str, payload: Bytes) -> Tally {
        let channel = Bytes::from_static(channel.as_bytes());
        hub.answer(&Question::Publish(News { channel, payload, is_sharded: false }))
    }

    #[test]
    fn messages_come_by_channel_and_by_pattern() {
        let hub = Hub::default();
        let (one, other) = (Ear::new(1), Ear::new(2));
        hub.listen(&one, Topic::Channel, &Bytes::from_static(b"news"));
        hub.listen(&one, Topic::Pattern, &Bytes::from_static(b"n*"));
        hub.listen(&other, Topic::Sharded, &Bytes::from_static(b"news"));
        assert_eq!(publish(&hub, "news", Bytes::from_static(b"hi")), Tally::Numbers(vec![2]));
        for kind in [Topic::Channel, Topic::Pattern] {
            assert!(matches!(one.next(), Some(Heard::News { topic, .. }) if topic == kind));
        }
        assert!(one.next().is_none() && other.next().is_none());
        hub.leave(&one, Topic::Channel, &Bytes::from_static(b"news"));
        let names = |is_sharded| hub.answer(&Question::Channels { pattern: None, is_sharded });
        assert_eq!(names(false), Tally::Names(Vec::new()));
        assert_eq!(names(true), Tally::Names(vec![Bytes::from_static(b"news")]));
    }

    #[test]
    fn who_is_too_far_behind_has_to_go() {
        let hub = Hub::default();
        let ear = Ear::new(1);
        hub.listen(&ear, Topic::Channel, &Bytes::from_static(b"c"));
        let megabyte = Bytes::from(vec![0; 1024 * 1024]);
        for _ in 0..31 {
            publish(&hub, "c", megabyte.clone());
        }
        assert_eq!(ear.waiting(), Some(31));
        publish(&hub, "c", megabyte);
        assert_eq!(ear.waiting(), None);
    }
}
