//! The commands that are sent meanwhile, and what each must answer.

use super::{CLIENTS, KEYS, Request, TAGS, World, tag_bucket};
use crate::kv::machine::tests::{START, b, set, words};
use crate::kv::{Command, Condition, Deadline, ExpireCondition, Expiry, Reply, SessionRef};
use crate::shard::BucketRange;
use crate::time::UnixMillis;
use bytes::Bytes;

impl World {
    pub(super) fn key(&mut self, tag: u64) -> Bytes {
        b(&format!("{{{tag}}}{}", self.dice.below(KEYS)))
    }

    fn command(&mut self) -> Command {
        let tag = self.dice.below(TAGS);
        let (key, other) = (self.key(tag), self.key(tag));
        let value = b(&"v".repeat(self.dice.below(9) as usize));
        let deadline = Deadline::After(self.dice.below(400).cast_signed());
        match self.dice.below(24) {
            what @ 12.. => self.of_collection(what, &key, &other),
            0 => Command::Set {
                key,
                value,
                condition: Condition::Always,
                expiry: Expiry::Set(deadline),
                get: true,
            },
            1 | 2 => Command::Append { key, value },
            3 => Command::IncrBy { key, by: 3 },
            4 => Command::Del { keys: vec![key, other] },
            5 => Command::Expire { key, deadline, condition: ExpireCondition::default() },
            6 => Command::Persist { key },
            7 => Command::Rename { from: key, to: other, if_absent: false },
            8 => Command::MSet { pairs: vec![(key, value.clone()), (other, value)] },
            9 => Command::GetDel { key },
            _ => set(std::str::from_utf8(&key).unwrap(), "plain"),
        }
    }

    /// A command on a collection, which is large enough now and then to have nodes of its own.
    fn of_collection(&mut self, what: u64, key: &Bytes, other: &Bytes) -> Command {
        let [key, other] = [key, other].map(|key| String::from_utf8_lossy(key).into_owned());
        let (first, count) = (self.dice.below(90), self.dice.below(80));
        let items = |name: &str, item: &dyn Fn(u64) -> String| {
            let items: Vec<_> = (first..=first + count).map(item).collect();
            words(&format!("{name} {}", items.join(" ")))
        };
        let long = "x".repeat(60);
        match what {
            12 => items(&format!("RPUSH {key}"), &|at| format!("{at}{long}")),
            13 => items(&format!("LPUSH {key}"), &|at| format!("{at}{long}")),
            14 => items(&format!("HSET {key}"), &|at| format!("{at} {at}{long}")),
            15 => items(&format!("ZADD {key}"), &|at| format!("{} {at}{long}", at % 7)),
            16 => items(&format!("SADD {key}"), &|at| format!("{at}{long}")),
            17 => words(&format!("LPOP {key} {count}")),
            18 => words(&format!("LTRIM {key} {} -{}", count / 4, count / 4)),
            19 => words(&format!("ZREMRANGEBYRANK {key} {} {count}", count / 2)),
            20 => items(&format!("HDEL {key}"), &|at| at.to_string()),
            21 => words(&format!("LMOVE {key} {other} LEFT RIGHT")),
            22 => Command::Copy { from: b(&key), to: b(&other), replace: true },
            _ => Command::Del { keys: vec![b(&key)] },
        }
    }

    pub(super) fn carry_out(
        &mut self,
        at: usize,
        command: &Command,
        session: Option<SessionRef>,
    ) -> Reply {
        self.groups[at].run(command, session)
    }

    /// What a group answered is what the bucket's oracle answers.
    pub(super) fn confirm(&mut self, at: usize, command: &Command, reply: &Reply) {
        let bucket = command.bucket().unwrap();
        let tag = (0..TAGS).find(|tag| tag_bucket(*tag) == bucket).unwrap();
        let oracle = &mut self.oracles[tag as usize];
        oracle.time = self.groups[at].leader.machine.time().0;
        let expected = oracle.run(command.clone());
        assert_eq!(*reply, expected, "seed {}: {command:?}", self.seed);
    }

    pub(super) fn write(&mut self) {
        let at = self.dice.below(2) as usize;
        if self.dice.chance(40) {
            let served: Vec<_> = (0..TAGS)
                .filter(|tag| self.groups[at].serves(tag_bucket(*tag)).is_some())
                .collect();
            let reply = self.groups[at].run(&Command::Flush, None);
            let flushed: Vec<BucketRange> = reply.decode().unwrap();
            let is_in = |tag: &u64| {
                let bucket = tag_bucket(*tag);
                flushed.iter().any(|range| range.first <= bucket && bucket <= range.last)
            };
            assert_eq!((0..TAGS).filter(is_in).collect::<Vec<_>>(), served);
            for tag in served {
                let oracle = &mut self.oracles[tag as usize];
                oracle.time = self.groups[at].leader.machine.time().0;
                oracle.run(Command::Flush);
            }
            return;
        }
        if self.dice.chance(3) {
            let command = self.command();
            let reply = self.carry_out(at, &command, None);
            if !matches!(reply, Reply::Redirect(_)) {
                self.confirm(at, &command, &reply);
            }
            return;
        }
        let client = self.dice.below(CLIENTS) as usize;
        let known = self.requests[client].len();
        let ask_again = self.requests[client].last().is_some_and(|last| last.answered.is_none());
        if !ask_again && (known == 0 || !self.dice.chance(3)) {
            let command = self.command();
            let open = self.requests[client].iter().rev().take(3).count() as u64;
            let sequence = known as u64 + 1;
            let session = SessionRef {
                client: client as u64,
                sequence,
                lowest_unanswered: sequence - self.dice.below(open + 1),
                expires: UnixMillis(START + 500_000),
            };
            // Replies that are acknowledged stay so.
            let low = self.requests[client]
                .last()
                .map_or(1, |last| last.session.lowest_unanswered)
                .max(session.lowest_unanswered);
            let session = SessionRef { lowest_unanswered: low, ..session };
            self.requests[client].push(Request { command, session, answered: None });
        }
        let newest = self.requests[client].len() - 1;
        let which = if ask_again || self.dice.chance(2) {
            newest
        } else {
            newest - self.dice.below(newest as u64 + 1).min(4) as usize
        };
        let Request { command, session, answered } = &self.requests[client][which];
        let (command, session, answered) = (command.clone(), *session, answered.clone());
        let reply = self.carry_out(at, &command, Some(session));
        match (&reply, answered) {
            (Reply::Redirect(_), _) => {}
            (_, None) => {
                self.confirm(at, &command, &reply);
                self.requests[client][which].answered = Some(reply);
            }
            (Reply::Error(error), Some(_)) if error.code == "UNKNOWN" => {}
            (_, Some(first)) => {
                assert_eq!(reply, first, "seed {}: a retry of {command:?}", self.seed);
            }
        }
    }
}
