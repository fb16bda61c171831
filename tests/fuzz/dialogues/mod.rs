//! Dialogues of commands with the machine of a group, damaged word by word. Whatever is said:
//!
//! - every command is answered, and the machine goes on;
//! - a read answers the same in an entry, beside the log, and told as a long reply;
//! - commands answer the same in one entry as in one each;
//! - a replica that is restarted has the same replies and rows as one that is not;
//! - every key survives DUMP and RESTORE, and leaves no row behind when it is deleted.
//!
//! Besides [commands](lines) there is `PAUSE millis`, which also restarts.

mod damage;
mod lines;
mod replica;

use crate::commands::assert_estimate;
use crate::mutate::Chance;
use bytes::Bytes;
use eraft::kv::parse::{ConnectionCommand, Parsed, across, parse_at_port, resolve};
use eraft::kv::{Command, Reply};
use eraft::shard::LEVEL_NEWEST;
use eraft::time::UnixMillis;
use replica::{Replica, encoded};
use std::collections::BTreeSet;

/// Apart by empty lines.
const SAMPLES: &str = include_str!("samples.txt");
const START: UnixMillis = UnixMillis(1_700_000_000_000);
const COMMANDS_MAX: usize = 1_500;
/// Behind larger replies a batch may end.
const REPLIES_BYTES_MAX: usize = 2_000_000;

struct Dialogue {
    /// Has an entry for each write.
    single: Replica,
    /// Have one for all commands between two pauses.
    batching: Replica,
    restarting: Replica,
    batch: Vec<(Command, Reply)>,
    /// Between MULTI and EXEC.
    queued: Option<Vec<Command>>,
    time: UnixMillis,
    commands: usize,
    replied_bytes: usize,
    /// The last string that was answered.
    last: Bytes,
    keys: BTreeSet<Bytes>,
}

pub(crate) fn dialogues(chance: &mut Chance) {
    let samples = Vec::from_iter(SAMPLES.split("\n\n"));
    let mut text = samples[chance.below(samples.len())].as_bytes().to_vec();
    for _ in 0..chance.below(12) {
        text = damage::damaged(chance, &text);
    }
    hold(&text);
}

fn hold(text: &[u8]) {
    let mut dialogue = Dialogue {
        single: Replica::new(),
        batching: Replica::new(),
        restarting: Replica::new(),
        batch: Vec::new(),
        queued: None,
        time: START,
        commands: 0,
        replied_bytes: 0,
        last: Bytes::new(),
        keys: BTreeSet::new(),
    };
    dialogue.pause(0);
    for line in text.split(|byte| *byte == b'\n') {
        if let Some(millis) = line.strip_prefix(b"PAUSE ").and_then(lines::number) {
            dialogue.pause(millis.min(1 << 40) as u64);
            continue;
        }
        for words in lines::commands(line, &dialogue.last) {
            // Scripts that are ended take long, and from the time of those behind them.
            let reply = dialogue.ask(&words).map(|reply| encoded(&reply)).unwrap_or_default();
            if reply.windows(9).any(|it| it == b"was ended")
                || dialogue.commands > COMMANDS_MAX
                || dialogue.replied_bytes > REPLIES_BYTES_MAX
            {
                return;
            }
        }
    }
    dialogue.pause(0);
    assert_eq!(dialogue.batching.digest(), dialogue.restarting.digest(), "after restarts");
    dialogue.clear_up();
}

impl Dialogue {
    fn ask(&mut self, words: &[Bytes]) -> Option<Reply> {
        let parsed = resolve(words).and_then(|found| parse_at_port(found, words));
        let reply = match parsed {
            Ok(Parsed::Data(command)) => self.send(command),
            Ok(Parsed::Across(command, to)) => {
                across(command, 0, to).map_or_else(Reply::from, |command| self.send(command))
            }
            Ok(Parsed::Script(command)) => self.send(Command::Script(command)),
            Ok(Parsed::Cluster(what)) => self.send(Command::Whole { what, database: 0, random: 0 }),
            Ok(Parsed::Split(split)) if self.queued.is_none() => {
                split.join(split.parts.iter().map(|it| self.send(it.command.clone())).collect())
            }
            Ok(Parsed::Connection(ConnectionCommand::Multi)) if self.queued.is_none() => {
                self.queued = Some(Vec::new());
                Reply::Ok
            }
            Ok(Parsed::Connection(ConnectionCommand::Exec)) => {
                let commands = self.queued.take()?;
                self.send(Command::Together { watched: Vec::new(), commands })
            }
            Err(error) if self.queued.is_none() => error.into(),
            _ => return None,
        };
        if let Reply::Bulk(bytes) = &reply {
            self.last = bytes.clone();
        }
        Some(reply)
    }

    fn send(&mut self, mut command: Command) -> Reply {
        self.commands += 1;
        if let Some(queued) = &mut self.queued {
            queued.push(command);
            return Reply::Status("QUEUED".into());
        }
        command.renew(LEVEL_NEWEST);
        command.draw(&mut || self.commands as u64);
        assert_estimate(&command);
        self.keys.extend(command.shown_keys());
        let reply = if command.is_write() {
            self.single.apply(self.time, std::slice::from_ref(&command)).remove(0)
        } else {
            self.single.machine.read(&self.single.rows, &command, self.time)
        };
        self.replied_bytes += reply.bytes();
        if let Some(words) = command.as_long_read(LEVEL_NEWEST)
            && !matches!(reply, Reply::Error(_))
            && !words.is_random()
        {
            assert_eq!(self.single.at_length(&words), Some(encoded(&reply)), "{words:?}");
        }
        self.batch.push((command, reply.clone()));
        reply
    }

    /// The others catch up, and time goes on.
    fn pause(&mut self, millis: u64) {
        let (commands, alone): (Vec<_>, Vec<_>) = self.batch.drain(..).unzip();
        let replies = self.batching.apply(self.time, &commands);
        let again = self.restarting.apply(self.time, &commands);
        for (at, command) in commands.iter().enumerate() {
            assert_eq!(encoded(&replies[at]), encoded(&again[at]), "restarted: {command:?}");
            assert_eq!(encoded(&replies[at]), encoded(&alone[at]), "in one entry: {command:?}");
        }
        if millis > 0 {
            self.restarting.restart();
        }
        self.time.0 += millis;
        for replica in [&mut self.single, &mut self.batching, &mut self.restarting] {
            replica.apply(self.time, &[]);
        }
    }

    fn say(&mut self, line: &str, key: &Bytes) -> Reply {
        let word = |word: &str| match word {
            "key" => key.clone(),
            "?" => self.last.clone(),
            word => Bytes::copy_from_slice(word.as_bytes()),
        };
        let words = Vec::from_iter(line.split(' ').map(word));
        self.ask(&words).expect("it is known")
    }

    fn clear_up(&mut self) {
        self.queued = None;
        for key in std::mem::take(&mut self.keys) {
            let Reply::Bulk(dump) = self.say("DUMP key", &key) else { continue };
            assert_eq!(self.say("RESTORE key 0 ? REPLACE", &key), Reply::Ok, "{key:?}");
            let again = self.say("DUMP key", &key);
            assert!(
                matches!(again, Reply::Bulk(it) if it.len() == dump.len()),
                "restored: {key:?}"
            );
            self.say("DEL key", &key);
        }
        while self.single.machine.has_litter() {
            self.single.apply(self.time, &[]);
        }
        // Scripts may have made keys that nobody has named.
        let stats = self.single.machine.stats();
        if stats.keys == 0 {
            assert_eq!(stats.bytes, 0);
            let digest = self.single.machine.digest(&self.single.rows, &mut |_| true);
            assert_eq!(digest.map(|it| it.buckets.len()), Some(0), "rows are left");
        }
    }
}
