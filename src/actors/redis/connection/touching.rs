//! Which commands use their keys, and what OBJECT IDLETIME and FREQ tell of that.

use super::{Connection, Pending};
use crate::actors::rounds::Round;
use crate::database::stored;
use crate::kv::Reply;
use crate::kv::parse::Resolved;
use crate::kv::spec::Name;
use crate::net::message::{PortMessage, Tally};
use bytes::Bytes;

/// From this level on nodes know `PortMessage::Use`.
const USE_LEVEL: u32 = 8;

impl Connection {
    /// A command was carried out.
    pub(super) fn touch(&mut self, database: u8, found: Resolved, words: &[Bytes]) {
        use Name::{
            Exists, ExpireTime, Memory, Object, PExpireTime, PTtl, Touch, Ttl, Type, Watch,
        };
        let is_use = match found.command.id {
            Exists | ExpireTime | Memory | Object | PExpireTime | PTtl | Ttl | Type | Watch => {
                false
            }
            Touch => true,
            _ => !self.no_touch,
        };
        if is_use {
            found.spec().keys_of(words).for_each(|key| match database {
                0 => self.shared.uses.touch(key, &mut self.touched),
                _ => self.shared.uses.touch(&stored(database, key), &mut self.touched),
            });
        }
    }

    pub(super) fn settle_uses(&mut self) {
        self.shared.uses.settle(&mut self.touched);
    }

    /// A group knows whether a key is there, but not its use: where it has said so, the nodes are asked.
    pub(super) async fn tell_uses(&mut self, pending: &Pending, reply: &mut Reply) {
        self.settle_uses();
        match (pending.found, reply) {
            (_, Reply::Array(replies)) => {
                for (it, reply) in pending.within.queued.iter().zip(replies) {
                    self.tell_use(it.database, it.found, &it.words, reply).await;
                }
            }
            (Some(found), reply) => {
                self.tell_use(pending.database, found, &pending.request.arguments, reply).await
            }
            (None, _) => {}
        }
    }

    async fn tell_use(&self, database: u8, found: Resolved, words: &[Bytes], reply: &mut Reply) {
        let (name @ ("idletime" | "freq"), [_, _, key]) = (found.spec().name, words) else {
            return;
        };
        let is_there = matches!(reply, Reply::Error(error) if error.text.ends_with("not tracked."));
        if !is_there || self.caller.router.level() < USE_LEVEL {
            return;
        }
        let key = stored(database, key);
        let [mut idle, mut count] = self.shared.uses.of(&key);
        for tally in Round::among_ports(&self.shared, PortMessage::Use(key)).finish().await {
            if let Tally::Numbers(numbers) = tally
                && let [seconds, times] = numbers[..]
            {
                (idle, count) = (idle.min(seconds), count.saturating_add(times));
            }
        }
        *reply = Reply::Integer(if name == "freq" { frequency(count) } else { idle }.cast_signed());
    }
}

/// About where Redis' counter stands after so many uses: it begins at 5, and its nth step takes 10 n of them.
fn frequency(count: u64) -> u64 {
    if count == 0 { 0 } else { (5 + (count / 5).isqrt()).min(255) }
}
