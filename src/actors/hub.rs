//! Who listens to which channel, among the clients of this node, and what the others' clients hear.
//!
//! A message is brought once at most, in the order in which each publisher sent them; those of bulletins in the
//! order of their group's log. Who does not take them is let go, so that a slow client costs a bounded amount of
//! memory, and so do all together. Who has missed one is let go, too. What comes while listeners are behind waits with
//! the [porter](super::porter).

use super::accounts::Accounts;
use super::brake::Brake;
use super::bridges::Bridges;
use super::dates::Dates;
use super::ear::{Ear, Heard, Kept};
use super::naps::MEETING_MILLIS;
use super::tardy::Tardy;
use crate::ids::NodeId;
use crate::kv::{Command, News, Question, Topic, glob};
use crate::lock::locked;
use crate::net::message::{Account, Bulletin, Channels, Tally};
use crate::time::MonoMillis;
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use tokio::sync::mpsc;

/// By how and to what they listen.
type Topics = BTreeMap<(Topic, Bytes), Ears>;
type Ears = BTreeMap<u64, Arc<Ear>>;

/// See the module's first lines.
#[derive(Debug)]
pub(crate) struct Hub {
    topics: RwLock<Topics>,
    /// How many there are of each kind.
    counts: [AtomicUsize; 3],
    /// Bytes of messages that are not taken yet, and how many there may be.
    kept: Arc<AtomicUsize>,
    kept_max: usize,
    /// The number of the next question.
    last: AtomicU64,
    /// The same for prompt ones, which do not wait on the [porch](super::porch), nor tell how far a peer is.
    last_prompt: AtomicU64,
    /// Questions to other nodes, by number: who waits for the answers.
    asked: Mutex<BTreeMap<u64, Answers>>,
    tardy: Mutex<Tardy>,
    brake: Mutex<Brake>,
    bridges: Mutex<Bridges>,
    accounts: Mutex<Accounts>,
    dates: Dates,
    /// Before this nobody has listened here.
    met: OnceLock<MonoMillis>,
}

/// Where the answers to a question go.
pub(crate) type Answers = mpsc::UnboundedSender<(NodeId, Tally)>;

impl Hub {
    /// One that keeps so many bytes of messages at most.
    pub(crate) fn new(kept_max: usize) -> Self {
        Self {
            topics: RwLock::default(),
            counts: Default::default(),
            kept: Arc::default(),
            kept_max,
            last: AtomicU64::default(),
            last_prompt: AtomicU64::new(1 << 62),
            asked: Mutex::default(),
            tardy: Mutex::default(),
            brake: Mutex::default(),
            bridges: Mutex::new(Bridges::new(getrandom::u64().unwrap_or_default())),
            accounts: Mutex::new(Accounts::new(getrandom::u64().unwrap_or_default())),
            dates: Dates::default(),
            met: OnceLock::new(),
        }
    }

    /// Lets those go who are furthest behind, until there is room for a while.
    fn make_room(&self, topics: &Topics) {
        let ears: BTreeMap<_, _> = topics.values().flatten().collect();
        let mut ears = Vec::from_iter(ears.into_values().map(|ear| (ear.behind(), ear)));
        ears.sort_by_key(|(behind, _)| Reverse(*behind));
        let is_crowded = || self.kept.load(Relaxed) > self.kept_max / 8 * 7;
        for (_, ear) in ears.into_iter().take_while(|(behind, _)| *behind > 0 && is_crowded()) {
            ear.let_go();
        }
    }

    fn topics(&self) -> std::sync::RwLockReadGuard<'_, Topics> {
        self.topics.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn topics_mut(&self) -> std::sync::RwLockWriteGuard<'_, Topics> {
        self.topics.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Somebody begins to listen.
    pub(crate) fn listen(&self, ear: &Arc<Ear>, topic: Topic, name: &Bytes) {
        let mut topics = self.topics_mut();
        let ears = topics.entry((topic, name.clone())).or_default();
        self.counts[topic as usize].fetch_add(ears.is_empty().into(), Relaxed);
        ears.insert(ear.id, ear.clone());
    }

    /// And listens no more.
    pub(crate) fn leave(&self, ear: &Ear, topic: Topic, name: &Bytes) {
        let (mut topics, topic) = (self.topics_mut(), (topic, name.clone()));
        if let Some(ears) = topics.get_mut(&topic) {
            ears.remove(&ear.id);
            if ears.is_empty() {
                topics.remove(&topic);
                self.counts[topic.0 as usize].fetch_sub(1, Relaxed);
            }
        }
    }

    /// What this node's clients have to say to a question.
    pub(crate) fn answer(&self, question: &Question) -> Tally {
        let topics = self.topics();
        let all = |kind| of_kind(&topics, kind);
        match question {
            Question::Publish(news) if news.is_of_sentinels() => Tally::Numbers(vec![0]),
            Question::Publish(news) => Tally::Numbers(vec![self.bring(news, &topics)]),
            Question::Channels { pattern, is_sharded } => {
                let names = all(kind(*is_sharded)).map(|((_, name), _)| name);
                let fits =
                    |name: &&Bytes| pattern.as_ref().is_none_or(|glob| glob::matches(glob, name));
                Tally::Names(names.filter(fits).cloned().collect())
            }
            Question::Listeners { channels, is_sharded } => {
                let count = |channel| listeners(&topics, channel, *is_sharded) as u64;
                Tally::Numbers(channels.iter().map(count).collect())
            }
            Question::Patterns => {
                Tally::Names(all(Topic::Pattern).map(|((_, name), _)| name.clone()).collect())
            }
        }
    }

    /// Tells the scripts of a command who listens here. Not by patterns: each would be tried on each of their words.
    pub(crate) fn with_audience(&self, command: Command) -> Command {
        if self.count(Topic::Channel) + self.count(Topic::Sharded) == 0 {
            return command;
        }
        let topics = self.topics();
        command.heard(&|channel, is_sharded| listeners(&topics, channel, is_sharded))
    }

    /// Brings the listeners messages of which nobody asks who has heard them.
    pub(super) fn publish(&self, news: Vec<News>) {
        for one in news {
            self.answer(&Question::Publish(one));
        }
    }

    /// Brings the listeners a message of this node itself.
    pub(crate) fn announce(&self, news: &News) {
        self.bring(news, &self.topics());
    }

    /// To how many.
    fn bring(&self, news: &News, topics: &Topics) -> u64 {
        if self.kept.load(Relaxed) > self.kept_max {
            self.make_room(topics);
        }
        let (kept, mut count) = (Kept::new(news.clone(), &self.kept), 0);
        for ((topic, name), ears) in audience(topics, news) {
            let heard = Heard::News { topic: *topic, name: name.clone(), kept: kept.clone() };
            ears.values().for_each(|ear| ear.hear(heard.clone()));
            count += ears.len() as u64;
        }
        count
    }

    /// There was no room for a message.
    pub(super) fn lose(&self, news: &News) {
        audience(&self.topics(), news)
            .flat_map(|(_, ears)| ears.values())
            .for_each(|ear| ear.let_go());
    }

    /// A peer has told how many frames of messages it has had for this node.
    pub(super) fn settle(&self, from: NodeId, account: &Account, now: MonoMillis) {
        if self.accounts().settle(from, account, now.0 < MEETING_MILLIS) {
            self.let_go(from, account.channels.as_ref());
        }
    }

    /// Messages of a peer on these channels, or on any, were lost.
    pub(super) fn let_go(&self, from: NodeId, channels: Option<&Channels>) {
        let is_concerned = |(topic, name): &(Topic, Bytes), channels: &Channels| match topic {
            Topic::Pattern => channels.may_match(name),
            Topic::Channel | Topic::Sharded => channels.may_have(name),
        };
        let topics = self.topics();
        let missed =
            topics.iter().filter(|(topic, _)| channels.is_none_or(|it| is_concerned(topic, it)));
        let ears = BTreeMap::from_iter(missed.flat_map(|(_, ears)| ears));
        ears.values().for_each(|ear| ear.let_go());
        if !ears.is_empty() {
            let listeners = ears.len();
            tracing::warn!(%from, listeners, "messages were lost on their way here: their listeners are let go");
        }
    }

    /// Brings what is new of it to the listeners: to how many, for each message.
    pub(super) fn give(&self, bulletin: Bulletin, era: u32, now: MonoMillis) -> Vec<u64> {
        let uptime = self.met.get().map_or(0, |met| now.since(*met));
        self.dates.give(bulletin, era, uptime, |news| self.answer(&Question::Publish(news)).sum())
    }

    /// The node has met its peers, or waits for them no longer: listeners may come.
    pub(super) fn has_met(&self, when: impl FnOnce() -> MonoMillis) {
        self.met.get_or_init(when);
    }

    /// Bytes of messages that are not taken yet.
    pub(crate) fn untaken_bytes(&self) -> usize {
        self.kept.load(Relaxed)
    }

    /// How many channels or patterns are listened to here.
    pub(crate) fn count(&self, kind: Topic) -> usize {
        self.counts[kind as usize].load(Relaxed)
    }

    /// A peer has answered.
    pub(crate) fn heard(&self, from: NodeId, number: u64, tally: Tally, now: MonoMillis) {
        self.tardy().heard(from, number, now);
        // Neither prompt questions nor the probes of bridges have a number of these.
        if number < self.next_number() {
            self.brake().heard(from, number, now);
        }
        if let Some(asker) = self.asked().get(&number) {
            let _ = asker.send((from, tally));
        }
    }

    /// The number of the next question.
    pub(super) fn next_number(&self) -> u64 {
        self.last.load(Relaxed)
    }

    /// How far peers are with giving messages out.
    pub(super) fn brake(&self) -> MutexGuard<'_, Brake> {
        locked(&self.brake)
    }

    /// Nodes that have not answered lately.
    pub(super) fn tardy(&self) -> MutexGuard<'_, Tardy> {
        locked(&self.tardy)
    }

    /// The ways to nodes that this one does not reach.
    pub(super) fn bridges(&self) -> MutexGuard<'_, Bridges> {
        locked(&self.bridges)
    }

    /// Whether a peer answers by way of a third.
    pub(crate) fn is_bridged(&self, peer: NodeId) -> bool {
        self.bridges().over(peer).is_some()
    }

    /// The frames of messages between this node and its peers.
    pub(super) fn accounts(&self) -> MutexGuard<'_, Accounts> {
        locked(&self.accounts)
    }

    /// Expects answers to a question: its number.
    pub(crate) fn expect(&self, answers: Answers, is_prompt: bool) -> u64 {
        let number = if is_prompt { &self.last_prompt } else { &self.last }.fetch_add(1, Relaxed);
        self.asked().insert(number, answers);
        number
    }

    /// Expects no more of them.
    pub(crate) fn forget(&self, number: u64) {
        self.asked().remove(&number);
    }

    fn asked(&self) -> MutexGuard<'_, BTreeMap<u64, Answers>> {
        locked(&self.asked)
    }
}

fn kind(is_sharded: bool) -> Topic {
    if is_sharded { Topic::Sharded } else { Topic::Channel }
}

/// Who listens to its channel, by name and then by patterns.
fn audience<'a>(
    topics: &'a Topics,
    news: &News,
) -> impl Iterator<Item = (&'a (Topic, Bytes), &'a Ears)> {
    let named = topics.get_key_value(&(kind(news.is_sharded), news.channel.clone()));
    let patterns = of_kind(topics, Topic::Pattern).take_while(|_| !news.is_sharded);
    named
        .into_iter()
        .chain(patterns.filter(|((_, pattern), _)| glob::matches(pattern, &news.channel)))
}

fn listeners(topics: &Topics, channel: &Bytes, is_sharded: bool) -> usize {
    topics.get(&(kind(is_sharded), channel.clone())).map_or(0, BTreeMap::len)
}

/// All topics of a kind stand together.
fn of_kind(topics: &Topics, kind: Topic) -> impl Iterator<Item = (&(Topic, Bytes), &Ears)> {
    topics.range((kind, Bytes::new())..).take_while(move |((other, _), _)| *other == kind)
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
        let hub = Hub::new(usize::MAX);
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
        hub.listen(&other, Topic::Pattern, &Bytes::from_static(b"n*"));
        assert_eq!(
            [Topic::Channel, Topic::Pattern, Topic::Sharded].map(|it| hub.count(it)),
            [0, 1, 1]
        );
        let names = |is_sharded| hub.answer(&Question::Channels { pattern: None, is_sharded });
        assert_eq!(names(false), Tally::Names(Vec::new()));
        assert_eq!(names(true), Tally::Names(vec![Bytes::from_static(b"news")]));
    }

    #[test]
    fn who_is_too_far_behind_has_to_go() {
        let hub = Hub::new(usize::MAX);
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

    #[test]
    fn a_message_counts_while_it_is_written() {
        let (hub, ear) = (Hub::new(1_000), Ear::new(1));
        hub.listen(&ear, Topic::Channel, &Bytes::from_static(b"c"));
        publish(&hub, "c", Bytes::from(vec![0; 2_000]));
        assert!(ear.next().is_some());
        publish(&hub, "other", Bytes::new());
        assert_eq!((ear.waiting(), hub.kept.load(Relaxed)), (None, 0));
    }

    #[test]
    fn when_all_together_are_too_far_behind_the_last_goes() {
        let hub = Hub::new(100_000);
        let ears = [(1, "slow"), (2, "busy"), (3, "busy")].map(|(id, channel)| {
            let ear = Ear::new(id);
            hub.listen(&ear, Topic::Channel, &Bytes::from_static(channel.as_bytes()));
            ear
        });
        for (channel, count, waiting) in [
            ("slow", 7, [Some(7), Some(0), Some(0)]),
            ("busy", 3, [Some(7), Some(3), Some(3)]),
            ("busy", 1, [None, Some(4), Some(4)]),
        ] {
            (0..count).for_each(|_| drop(publish(&hub, channel, Bytes::from(vec![0; 10_000]))));
            assert_eq!(ears.each_ref().map(|ear| ear.waiting()), waiting);
        }
        // Their long lists count, too.
        (0..1_000).for_each(|_| drop(publish(&hub, "busy", Bytes::new())));
        assert_eq!((ears[1].waiting(), ears[2].waiting()), (None, None));
        assert_eq!(hub.kept.load(Relaxed), 0);
    }
}
