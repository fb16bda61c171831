//! One key's value as commands: a small one is restored as it stands in the file, a large one is made piece by piece
//! under another name, so that nobody ever sees a part of it.

use super::steps::{Named, Piece, Step, Stop};
use bytes::Bytes;
use eraft::kv::{Command, Condition, Deadline, Digest, Eval, ExpireCondition, Expiry, Words};
use eraft::rdb::{Group, History, Part, translated};
use eraft::shard::bucket_of;
use tokio::sync::mpsc;

/// A value of more bytes is not restored at once.
pub(super) const WHOLE_BYTES_MAX: usize = 1024 * 1024;
/// A large one is sent in pieces of so many bytes.
const PIECE_BYTES: usize = 256 * 1024;
/// Commands go together up to so many.
const COMMANDS_BYTES: usize = 8 * 1024 * 1024;
/// What each element counts besides its bytes.
const ELEMENT_BYTES: usize = 32;
/// Pieces that are read before they are wanted.
const PIECES_AHEAD: usize = 4;
/// A large key that never gets all its pieces goes after a day.
const HALF_MILLIS: i64 = 86_400_000;
/// HPEXPIREAT takes none from 2^46 on, in the year 4199, and a leader whose time is ahead adds to it. Valkey has later ones.
const FIELD_DEADLINE_MAX: u64 = (1 << 46) - (1 << 35);

/// Lets the first key name the second, under which pieces are put together. What it named is removed: an earlier import
/// may have been ended before it had put that in its place.
const BEGIN: &str = "
local earlier = redis.call('SET', KEYS[1], KEYS[2], 'PX', ARGV[1], 'GET')
if earlier then
  redis.call('UNLINK', earlier)
end
";

/// Of the same keys: whether the second has all its pieces; else it is removed. If somebody has removed the first
/// pieces, the next has made it anew, without a deadline.
const END: &str = "
if redis.call('GET', KEYS[1]) == KEYS[2] then
  redis.call('UNLINK', KEYS[1])
end
if redis.call('PTTL', KEYS[2]) == -1 then
  redis.call('UNLINK', KEYS[2])
end
return redis.call('EXISTS', KEYS[2])
";

/// Gives what was made its place: under the second key, in place of what is there if the argument is 1. Answers
/// whether it did, and -1 if the first key is gone.
const PLACE: &str = "
if redis.call('EXISTS', KEYS[1]) == 0 then
  return -1
elseif ARGV[1] == '0' and redis.call('EXISTS', KEYS[2]) == 1 then
  redis.call('UNLINK', KEYS[1])
  return 0
end
redis.call('RENAME', KEYS[1], KEYS[2])
return 1
";

/// See the module's first lines.
pub(super) struct Value<'a> {
    name: &'a Named,
    replaces: bool,
    deadline: Option<i64>,
    /// Parts that are not sent yet, and about how many bytes they are.
    parts: Vec<Part>,
    bytes: usize,
    large: Option<Large>,
}

/// Where pieces go.
struct Large {
    pieces: mpsc::Sender<Piece>,
    /// The name under which they are put together, and the one by which later imports find that.
    name: Bytes,
    sign: Bytes,
    has_begun: bool,
    /// It has a field of that name until it is whole, so that it does not go with those that expire.
    has_anchor: bool,
    /// Of a stream, what came last.
    group: Bytes,
    consumer: Bytes,
}

fn word(word: impl ToString) -> Bytes {
    word.to_string().into()
}

/// Commands take no more, and count on from there.
fn count(count: u64) -> Bytes {
    word(count.min(i64::MAX.cast_unsigned()))
}

fn id(id: u128) -> Bytes {
    word(format_args!("{}-{}", (id >> 64) as u64, id as u64))
}

/// A short name that belongs to the same bucket, and to no application. Its number is this one, or not much more.
fn beside(name: &[u8], first: u64) -> Bytes {
    let (digest, bucket) = (Digest::of(name), bucket_of(name));
    let mut names = (first..).map(|number| format!("eraft:import:{digest}:{number}"));
    let found = names.find(|other| bucket_of(other.as_bytes()) == bucket);
    found.expect("there is no end of names").into()
}

/// A number that no other import has, and far from 0.
fn own_number() -> u64 {
    getrandom::u64().unwrap_or(u64::from(std::process::id()) << 32) >> 2 | 1 << 62
}

fn command(words: Vec<Bytes>) -> Command {
    Command::Words(Words::new(words).expect("a command that there is"))
}

fn words<const N: usize>(words: [&[u8]; N]) -> Command {
    command(words.map(Bytes::copy_from_slice).into())
}

fn expire(key: Bytes, deadline: Deadline) -> Command {
    Command::Expire { key, deadline, condition: ExpireCondition::default() }
}

fn script(text: &'static str, keys: Vec<Bytes>, arguments: Vec<Bytes>) -> Command {
    Command::Eval(Box::new(Eval {
        name: Digest::of(text.as_bytes()),
        text: Some(text.into()),
        keys,
        arguments,
        is_read_only: false,
        random: 0,
        database: 0,
    }))
}

impl Large {
    /// The commands that add these parts.
    fn commands(&mut self, parts: Vec<Part>) -> Vec<Command> {
        let (mut commands, mut elements) = (Vec::new(), Vec::new());
        let key = self.name.clone();
        let mut add = |verb: &'static str, words: [Option<Bytes>; 2]| {
            if elements.is_empty() {
                elements.extend([verb.into(), key.clone()]);
            }
            elements.extend(words.into_iter().flatten());
        };
        let key = &self.name;
        for part in parts {
            match part {
                Part::Text(_) => {}
                Part::Element(element) => add("RPUSH", [Some(element), None]),
                Part::Member(member) => add("SADD", [Some(member), None]),
                Part::Field(field, value) => add("HSET", [Some(field), Some(value)]),
                Part::ExpiringField(field, value, deadline) => {
                    if !std::mem::replace(&mut self.has_anchor, true) {
                        commands.push(words([b"HSET", key, key, b""]));
                    }
                    commands.push(words([b"HSET", key, &field, &value]));
                    commands.push(words([
                        b"HPEXPIREAT",
                        key,
                        &word(deadline.min(FIELD_DEADLINE_MAX)),
                        b"FIELDS",
                        b"1",
                        &field,
                    ]));
                }
                Part::Scored(member, score) => add("ZADD", [Some(word(score)), Some(member)]),
                Part::Entry(at, pairs) => {
                    let mut entry = vec!["XADD".into(), key.clone(), id(at)];
                    entry.extend(pairs);
                    commands.push(command(entry));
                }
                Part::History(History { last, deleted, added }) => {
                    // So a stream without entries is made.
                    commands.push(words([b"XGROUP", b"CREATE", key, b"", b"0", b"MKSTREAM"]));
                    commands.push(words([b"XGROUP", b"DESTROY", key, b""]));
                    let mut history = vec!["XSETID".into(), key.clone(), id(last)];
                    if let Some(added) = added {
                        history.extend(["ENTRIESADDED".into(), count(added)]);
                        history.extend(["MAXDELETEDID".into(), id(deleted)]);
                    }
                    commands.push(command(history));
                }
                Part::Group(group, Group { last, read }) => {
                    let read = read.map_or_else(|| "-1".into(), count);
                    let (last, about) = (id(last), b"ENTRIESREAD");
                    commands.push(words([b"XGROUP", b"CREATE", key, &group, &last, about, &read]));
                    self.group = group;
                }
                Part::Consumer(consumer, _) => {
                    commands.push(words([
                        b"XGROUP",
                        b"CREATECONSUMER",
                        key,
                        &self.group,
                        &consumer,
                    ]));
                    self.consumer = consumer;
                }
                // XCLAIM forgets what is pending there of an entry that was deleted, here as on Redis.
                Part::Pending(at, delivery) => {
                    // The names may be long, and are not copied.
                    let mut claim = vec!["XCLAIM".into(), key.clone()];
                    claim.extend([self.group.clone(), self.consumer.clone(), "0".into(), id(at)]);
                    claim.extend(["TIME".into(), word(delivery.time)]);
                    claim.extend(["RETRYCOUNT".into(), count(delivery.count)]);
                    claim.extend(["FORCE".into(), "JUSTID".into()]);
                    commands.push(command(claim));
                }
            }
        }
        if !elements.is_empty() {
            commands.push(command(elements));
        }
        commands
    }
}

impl<'a> Value<'a> {
    pub(super) fn new(name: &'a Named, replaces: bool, deadline: Option<i64>) -> Self {
        Self { name, replaces, deadline, parts: Vec::new(), bytes: 0, large: None }
    }

    /// The next part of it.
    pub(super) fn take(&mut self, part: Part, steps: &mpsc::Sender<Step>) -> Result<(), Stop> {
        self.bytes += part.bytes() + ELEMENT_BYTES;
        let is_text = matches!(part, Part::Text(_));
        self.parts.push(part);
        let most = if self.large.is_some() { PIECE_BYTES } else { WHOLE_BYTES_MAX };
        if is_text || self.bytes <= most { Ok(()) } else { self.send(steps) }
    }

    /// Sends what there is as a piece.
    fn send(&mut self, steps: &mpsc::Sender<Step>) -> Result<(), Stop> {
        let large = match &mut self.large {
            Some(large) => large,
            none => {
                let (pieces, receiver) = mpsc::channel(PIECES_AHEAD);
                steps.blocking_send(Step::Large { name: self.name.clone(), pieces: receiver })?;
                none.insert(Large {
                    pieces,
                    name: beside(&self.name.name, own_number()),
                    sign: beside(&self.name.name, 0),
                    has_begun: false,
                    has_anchor: false,
                    group: Bytes::new(),
                    consumer: Bytes::new(),
                })
            }
        };
        self.bytes = 0;
        let mut all = large.commands(std::mem::take(&mut self.parts)).into_iter().peekable();
        while all.peek().is_some() {
            // They are larger than their parts where each repeats long names.
            let (mut commands, mut bytes) = (Vec::new(), 0);
            while let Some(command) =
                all.next_if(|next| bytes == 0 || bytes + next.bytes() <= COMMANDS_BYTES)
            {
                bytes += command.bytes();
                commands.push(command);
            }
            if !std::mem::replace(&mut large.has_begun, true) {
                let keys = vec![large.sign.clone(), large.name.clone()];
                commands.insert(0, script(BEGIN, keys, vec![word(HALF_MILLIS)]));
                commands.push(expire(large.name.clone(), Deadline::After(HALF_MILLIS)));
            }
            let command = self.name.together(commands);
            // Who takes them may have given up: then the rest is read and forgotten.
            let _ = large.pieces.blocking_send(Piece { command, is_last: false });
        }
        Ok(())
    }

    /// All parts have come. The command that makes the key, unless it is made in pieces, or there is nothing to make.
    /// `whole` is the value as it stood in the file, sealed, if that is not too much.
    pub(super) fn finish(
        mut self,
        whole: Option<Vec<u8>>,
        steps: &mpsc::Sender<Step>,
    ) -> Result<Option<Command>, Stop> {
        let Named { name: key, .. } = self.name;
        let deadline = self.deadline.unwrap_or(0);
        if let [Part::Text(value)] = &self.parts[..] {
            let at = Expiry::Set(Deadline::At(deadline));
            return Ok(Some(self.name.placed(Command::Set {
                key: key.clone(),
                value: value.clone(),
                condition: if self.replaces { Condition::Always } else { Condition::IfAbsent },
                expiry: if self.deadline.is_some() { at } else { Expiry::Clear },
                get: false,
            })));
        }
        if self.parts.is_empty() && self.large.is_none() {
            return Ok(None);
        }
        if let Some(whole) = whole.filter(|_| self.large.is_none()) {
            let whole = translated(&whole.into())?;
            let mut restore =
                vec!["RESTORE".into(), key.clone(), word(deadline), whole, "ABSTTL".into()];
            restore.extend(self.replaces.then(|| "REPLACE".into()));
            return Ok(Some(self.name.placed(command(restore))));
        }
        if !self.parts.is_empty() {
            self.send(steps)?;
        }
        if let Some(Large { pieces, name, sign, has_anchor, .. }) = self.large {
            let mut commands = vec![script(END, vec![sign, name.clone()], Vec::new())];
            commands.extend(has_anchor.then(|| words([b"HDEL", &name, &name])));
            // Not by the script, which would take it for the group's time and not for that of the clocks.
            commands.push(match self.deadline {
                Some(at) => expire(name.clone(), Deadline::At(at)),
                None => Command::Persist { key: name.clone() },
            });
            let replaces = word(u8::from(self.replaces));
            commands.push(script(PLACE, vec![name, key.clone()], vec![replaces]));
            let command = self.name.together(commands);
            let _ = pieces.blocking_send(Piece { command, is_last: true });
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use eraft::ids::{GroupId, Index};
    use eraft::kv::{EntryBuilder, Genesis, Machine, Reply, SessionLimits};
    use eraft::rdb::{Consumer, Delivery};
    use eraft::rows::RowGeneration;
    use eraft::shard::LEVEL_NEWEST;
    use eraft::store::state::{ModelStore, Overlay};
    use eraft::time::UnixMillis;
    use std::sync::Arc;

    /// What a new group answers to the commands that add these parts.
    fn replies(parts: Vec<Part>) -> Vec<Reply> {
        let mut large = Large {
            pieces: mpsc::channel(1).0,
            name: "name".into(),
            sign: "sign".into(),
            has_begun: false,
            has_anchor: false,
            group: Bytes::new(),
            consumer: Bytes::new(),
        };
        let mut entry = EntryBuilder::new(UnixMillis(1)).of_level(LEVEL_NEWEST);
        large.commands(parts).iter().for_each(|command| entry.push(command, None));
        let mut rows = Overlay::new(Arc::new(ModelStore::default()));
        let genesis = Genesis {
            hash_key: [1; 16],
            buckets: vec![bucket_of(&large.name)],
            time: UnixMillis(0),
            value_bytes_max: 1 << 20,
            sessions: SessionLimits { sessions: 1, replies: 1, bytes: 1 },
        };
        let mut machine = Machine::create(GroupId(1), RowGeneration(1), &mut rows, &genesis);
        machine.apply(&mut rows, Index(1), &entry.finish()).unwrap()
    }

    #[test]
    fn numbers_of_a_file_that_no_command_takes_are_brought_down() {
        let most = u64::MAX;
        let hash = vec![Part::ExpiringField("field".into(), "value".into(), (1 << 48) - 1)];
        let stream = vec![
            Part::History(History { last: 1, deleted: 0, added: Some(most) }),
            Part::Group("group".into(), Group { last: 1, read: Some(most) }),
            Part::Consumer("consumer".into(), Consumer { seen: 1, active: None }),
            Part::Pending(1, Delivery { time: 1, count: most }),
        ];
        for replies in [hash, stream].map(replies) {
            let has_failed = |it: &Reply| matches!(it, Reply::Error(_) | Reply::Redirect(_));
            assert!(!replies.iter().any(has_failed), "{replies:?}");
        }
    }
}
