//! A machine that is driven as a replica drives it.

use crate::memory::Memory;
use bytes::BytesMut;
use eraft::ids::Bucket;
use eraft::kv::flow::{Hearer, Told};
use eraft::kv::{Command, EntryBuilder, Machine, Reply, StateDigest, Words};
use eraft::limits::BUCKETS;
use eraft::net::resp::{RespVersion, Unfinished, encode};
use eraft::shard::LEVEL_NEWEST;
use eraft::time::UnixMillis;
use std::cell::RefCell;

pub(crate) struct Replica {
    pub(crate) rows: Memory,
    pub(crate) machine: Machine,
}

impl Replica {
    pub(crate) fn new() -> Self {
        let mut rows = Memory::default();
        Self { machine: rows.machine((0..BUCKETS).map(Bucket).collect()), rows }
    }

    /// One entry of these commands, and another of those that it postpones; without any, a tick.
    pub(crate) fn apply(&mut self, time: UnixMillis, commands: &[Command]) -> Vec<Reply> {
        let mut entry = EntryBuilder::new(time).of_level(LEVEL_NEWEST);
        commands.iter().for_each(|command| entry.push(command, None));
        if commands.is_empty() {
            entry.push_tick();
        }
        let index = self.machine.applied().next();
        let replies = self.machine.apply(&mut self.rows, index, &entry.finish());
        let mut replies = replies.expect("no command stops a replica");
        if let Some(at) = replies.iter().position(|it| matches!(it, Reply::Postponed { .. })) {
            assert!(at > 0, "the first command is postponed");
            replies.splice(at.., self.apply(time, &commands[at..]));
        }
        replies
    }

    pub(crate) fn restart(&mut self) {
        self.machine = self.rows.reopened(&mut self.machine);
    }

    pub(crate) fn digest(&mut self) -> Option<StateDigest> {
        self.machine.flush_meta(&mut self.rows);
        self.machine.digest(&self.rows, &mut |_| true)
    }

    /// What a client gets of a read that is told as a long one; `None` if it breaks off.
    pub(crate) fn at_length(&self, words: &Words) -> Option<BytesMut> {
        let client = Client::default();
        match self.machine.flow(&self.rows, words, self.machine.time(), &client) {
            Told::Short(reply) => Some(encoded(&reply)),
            Told::All => Some(client.0.into_inner().1),
            Told::BrokenOff => None,
        }
    }
}

pub(crate) fn encoded(reply: &Reply) -> BytesMut {
    let mut bytes = BytesMut::new();
    encode(reply, RespVersion::Resp3, &mut bytes);
    bytes
}

#[derive(Default)]
struct Client(RefCell<(Unfinished, BytesMut)>);

impl Hearer for Client {
    /// Little, so that what is sorted takes several passes.
    fn room(&self) -> usize {
        20_000
    }

    fn waits(&self) -> bool {
        true
    }

    fn hears(&self, part: Reply) -> bool {
        let (unfinished, bytes) = &mut *self.0.borrow_mut();
        unfinished.encode(&part, RespVersion::Resp3, bytes);
        true
    }
}
