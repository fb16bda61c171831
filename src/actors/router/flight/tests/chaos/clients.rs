//! Clients that push elements of their own to a few lists, and what must hold of these in the end.

use super::*;
use crate::ids::Bucket;
use crate::kv::Words;
use crate::shard::bucket_of;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

/// Each names a list, and beside it a large value. Two are in each half of the buckets.
const TAGS: [&str; 4] = ["a", "b", "c", "d"];

/// What is done with a list.
#[derive(Debug)]
enum Step {
    Push(&'static str, String),
    Length(&'static str),
    /// A write that answers with the large value beside it.
    Large(&'static str),
}

/// Commands of one step each, or transactions of several.
type Pipeline = Vec<Vec<Step>>;

pub(super) struct Client {
    name: usize,
    pipelines: Vec<Vec<(Step, Reply)>>,
    waiting: Option<(Pipeline, Ticket, MonoMillis)>,
    longest_millis: u64,
}

/// By all clients of a run.
pub(super) struct Seen {
    /// Of writes.
    pub(super) errors: Vec<ReplyError>,
    pub(super) longest_millis: u64,
}

fn command(line: &str) -> Command {
    Command::Words(Words::of_line(line))
}

fn directly(groups: &mut Shifting, tag: &str, command: &Command) -> Reply {
    let owner = groups.owner(bucket_of(tag.as_bytes()));
    groups.apply(owner, [(command, None)].into_iter()).remove(0)
}

pub(super) fn any_bucket(chance: &mut Chance) -> Bucket {
    bucket_of(chance.pick(&TAGS).as_bytes())
}

pub(super) fn prepare(groups: &mut Shifting) {
    for tag in TAGS {
        let push = command(&format!("RPUSH {{{tag}}}large {}", "v".repeat(LARGE_BYTES)));
        assert_eq!(directly(groups, tag, &push), Reply::Integer(1));
    }
}

impl Step {
    fn command(&self) -> Command {
        command(&match self {
            Self::Push(tag, element) => format!("RPUSH {tag} {element}"),
            Self::Length(tag) => format!("LLEN {tag}"),
            Self::Large(tag) => format!("RPOPLPUSH {{{tag}}}large {{{tag}}}large"),
        })
    }
}

impl Client {
    pub(super) fn new(name: usize) -> Self {
        Self { name, pipelines: Vec::new(), waiting: None, longest_millis: 0 }
    }

    pub(super) fn waits(&self) -> bool {
        self.waiting.is_some()
    }

    /// Takes its replies, if they are there.
    pub(super) fn is_ready(&mut self, now: MonoMillis) -> bool {
        let Some((pipeline, ticket, sent)) = &mut self.waiting else { return true };
        let context = &mut Context::from_waker(Waker::noop());
        let Poll::Ready(mut settled) = Pin::new(ticket).poll(context) else { return false };
        let replies = settled.remove(0).into_replies(pipeline.len());
        let answered = pipeline.drain(..).zip(replies).flat_map(|(steps, reply)| {
            let replies = match reply {
                Reply::Array(replies) => replies,
                Reply::Bulk(_) => vec![Reply::Ok],
                reply => vec![reply; steps.len()],
            };
            steps.into_iter().zip(replies)
        });
        self.pipelines.push(answered.collect());
        self.longest_millis = self.longest_millis.max(now.since(*sent));
        self.waiting = None;
        true
    }

    /// A pipeline for one group, as far as the router knows.
    pub(super) fn send(
        &mut self,
        inner: &mut Inner,
        chance: &mut Chance,
        is_large: bool,
        now: MonoMillis,
    ) {
        let bucket = any_bucket(chance);
        let is_beside = |tag: &&str| inner.owner(bucket_of(tag.as_bytes())) == inner.owner(bucket);
        let tags = Vec::from_iter(TAGS.into_iter().filter(is_beside));
        let mut elements = (0..).map(|it| format!("{}.{}.{it}", self.name, self.pipelines.len()));
        let mut push = |tag| Step::Push(tag, elements.next().unwrap());
        let mut pipeline = Vec::from_iter((0..chance.between(1, 6)).map(|_| {
            let [tag, other] = [(); 2].map(|()| chance.pick(&tags));
            match chance.below(5) {
                0 => vec![push(tag), push(other)],
                1 => vec![Step::Length(tag)],
                _ => vec![push(tag)],
            }
        }));
        pipeline.extend(is_large.then(|| vec![Step::Large(chance.pick(&tags))]));
        chance.shuffle(&mut pipeline);
        let asks = pipeline.iter().map(|steps| {
            let command = match &steps[..] {
                [step] => step.command(),
                _ => {
                    let commands = steps.iter().map(Step::command).collect();
                    Command::Together { watched: Vec::new(), commands }
                }
            };
            Ask { command, session: None }
        });
        let (ticket, mut promises) = ticket(1);
        let (id, sink) = (inner.name(), Sink::Asker(promises.next().unwrap()));
        let work = Work::Keys(asks.collect());
        inner.admit(id, Target::Bucket(bucket), work, Mode::Anywhere, sink, now);
        self.waiting = Some((pipeline, ticket, now));
    }
}

/// No element is there twice. Each is where its reply says, or is not there if that says so. A pipeline kept its order.
pub(super) fn check(groups: &mut Shifting, clients: &[Client]) -> Seen {
    let mut places = BTreeMap::new();
    for tag in TAGS {
        let all = directly(groups, tag, &command(&format!("LRANGE {tag} 0 -1")));
        let Reply::Array(all) = all else { panic!("{all:?}") };
        for (place, element) in (1..).zip(all) {
            let Reply::Bulk(element) = element else { panic!("{element:?}") };
            assert_eq!(places.insert(element.clone(), place), None, "{element:?} is there twice");
        }
    }
    let mut errors = Vec::new();
    for pipeline in clients.iter().flat_map(|client| &client.pipelines) {
        let mut lengths = BTreeMap::new();
        for (step, reply) in pipeline {
            let (tag, before, after) = match (step, reply) {
                (Step::Push(tag, element), Reply::Integer(place)) => {
                    assert_eq!(places.get(element.as_bytes()), Some(place), "{pipeline:?}");
                    (tag, place - 1, *place)
                }
                (Step::Length(tag), Reply::Integer(length)) => (tag, *length, *length),
                (Step::Large(_), Reply::Ok) | (Step::Length(_), Reply::Error(_)) => continue,
                (_, Reply::Error(error)) => {
                    let is_done =
                        matches!(step, Step::Push(_, it) if places.contains_key(it.as_bytes()));
                    assert!(!is_done || error.code == "UNKNOWN", "{pipeline:?}");
                    errors.push(ReplyError::clone(error));
                    continue;
                }
                _ => panic!("{pipeline:?}"),
            };
            assert!(lengths.insert(tag, after).unwrap_or(0) <= before, "{pipeline:?}");
        }
    }
    Seen { errors, longest_millis: clients.iter().map(|it| it.longest_millis).max().unwrap() }
}
