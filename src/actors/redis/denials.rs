//! ACL LOG: what this node has denied lately.

use crate::actors::tallies::Counter;
use crate::kv::Reply;
use crate::kv::acl::Rights;
use crate::lock::locked;
use crate::time::UnixMillis;
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

/// The same again is counted, if it is among so many newest and no older than this: as in Redis.
const RECENT: usize = 10;
const RECENT_MILLIS: u64 = 60_000;
/// Of a name so much is kept.
const NAME_BYTES_MAX: usize = 256;

/// Where a command stood.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Context {
    TopLevel,
    Multi,
    Lua,
}

/// What was denied to whom.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Denied {
    reason: &'static str,
    context: Context,
    object: Bytes,
    user: Bytes,
}

impl Denied {
    pub(super) fn new(reason: &'static str, context: Context, object: &[u8], user: &[u8]) -> Self {
        let kept = |name: &[u8]| Bytes::copy_from_slice(&name[..name.len().min(NAME_BYTES_MAX)]);
        Self { reason, context, object: kept(object), user: kept(user) }
    }
}

/// See the module's first line.
#[derive(Debug, Default)]
pub(super) struct Denials(Mutex<Log>);

#[derive(Debug, Default)]
struct Log {
    /// The newest first.
    entries: VecDeque<Entry>,
    next_id: i64,
}

#[derive(Debug)]
struct Entry {
    id: i64,
    denied: Denied,
    count: i64,
    /// Its line in CLIENT LIST.
    client: String,
    first: UnixMillis,
    last: UnixMillis,
}

impl Denials {
    fn log(&self) -> MutexGuard<'_, Log> {
        locked(&self.0)
    }

    pub(super) fn add(&self, denied: Denied, client: String, now: UnixMillis, kept: usize) {
        match denied.reason {
            "auth" => Counter::DeniedLogins.add(1),
            "command" => Counter::DeniedCommands.add(1),
            "key" => Counter::DeniedKeys.add(1),
            _ => Counter::DeniedChannels.add(1),
        }
        let mut log = self.log();
        let is_same =
            |entry: &Entry| entry.denied == denied && entry.last.0.abs_diff(now.0) <= RECENT_MILLIS;
        let same = log.entries.iter().take(RECENT).position(is_same);
        let entry = match same.and_then(|place| log.entries.remove(place)) {
            Some(same) => Entry { count: same.count + 1, client, last: now, ..same },
            None => Entry { id: log.next_id, denied, count: 1, client, first: now, last: now },
        };
        log.next_id = log.next_id.max(entry.id + 1);
        log.entries.push_front(entry);
        log.entries.truncate(kept);
    }

    pub(super) fn reset(&self) {
        self.log().entries.clear();
    }

    /// The newest, without keys that others have asked for and the reader does not see.
    pub(super) fn told(&self, count: usize, now: UnixMillis, reader: Option<&Rights>) -> Reply {
        let is_told = |Entry { denied, .. }: &&Entry| {
            denied.reason != "key"
                || reader.is_none_or(|it| it.user() == denied.user || it.sees(&denied.object))
        };
        Reply::Array(
            self.log().entries.iter().filter(is_told).take(count).map(|it| it.told(now)).collect(),
        )
    }
}

impl Entry {
    fn told(&self, now: UnixMillis) -> Reply {
        let context = match self.denied.context {
            Context::TopLevel => "toplevel",
            Context::Multi => "multi",
            Context::Lua => "lua",
        };
        let fields = [
            ("count", Reply::Integer(self.count)),
            ("reason", Reply::text(self.denied.reason)),
            ("context", Reply::text(context)),
            ("object", Reply::Bulk(self.denied.object.clone())),
            ("username", Reply::Bulk(self.denied.user.clone())),
            ("age-seconds", Reply::Double(now.0.saturating_sub(self.last.0) as f64 / 1e3)),
            ("client-info", Reply::text(self.client.trim_end())),
            ("entry-id", Reply::Integer(self.id)),
            ("timestamp-created", Reply::Integer(self.first.0.cast_signed())),
            ("timestamp-last-updated", Reply::Integer(self.last.0.cast_signed())),
        ];
        Reply::Map(fields.map(|(name, value)| (Reply::text(name), value)).into())
    }
}
