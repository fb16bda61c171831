//! How far a Redis is, by its `INFO replication`.

use super::address::Address;
use super::upstream::{SILENCE, Upstream};
use crate::answer::{Trouble, say};
use eraft::kv::Reply;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

/// Between two questions to one that has not said how far it is.
const AGAIN: Duration = Duration::from_millis(200);

/// See the module's first line.
pub(super) struct Position {
    /// Offsets mean something only within the history of this name.
    history: Option<String>,
    pub(super) offset: u64,
    pub(super) is_replica: bool,
    /// Its master may have more.
    pub(super) is_cut_off: bool,
}

impl Position {
    pub(super) async fn of(address: &Address) -> Result<Self, Trouble> {
        let address = address.clone();
        let asking = spawn_blocking(move || Self::ask(&mut Upstream::connect(&address)?));
        asking.await.map_err(|error| Trouble::new(error.to_string()))?
    }

    pub(super) fn ask(upstream: &mut Upstream) -> Result<Self, Trouble> {
        let info = upstream.ask(&[b"INFO", b"replication"])?;
        let Reply::Bulk(text) = info else { return Err(upstream.trouble("it has no INFO")) };
        Self::read(&String::from_utf8_lossy(&text))
            .ok_or_else(|| upstream.trouble("it does not say how far it is"))
    }

    /// Refuses a Redis that was restarted, or has failed over, since that history was followed.
    pub(super) fn within(self, history: &str, address: &Address) -> Result<Self, Trouble> {
        if self.history.as_ref().is_some_and(|other| other != history) {
            return Err(Trouble::new(format!(
                "{address} is not the Redis any more that was followed"
            )));
        }
        Ok(self)
    }

    /// Its final position. That is asked for again for up to a minute: to give up costs the whole import.
    pub(super) async fn last(address: &Address) -> Result<Self, Trouble> {
        let (deadline, mut is_told) = (Instant::now() + SILENCE, false);
        // After a lost link the offset has to stand still: the link is up before the missed writes have come.
        let mut before: Option<(bool, u64)> = None;
        loop {
            let found = Self::of(address).await;
            let now = found.as_ref().ok().map(|position| (position.is_cut_off, position.offset));
            let is_last =
                now.is_some_and(|now| !now.0 && before.is_none_or(|before| before == now));
            if is_last || Instant::now() >= deadline {
                return found;
            }
            before = now.or(before);
            if !std::mem::replace(&mut is_told, true) {
                let why = found.err().unwrap_or_else(|| Self::cut_off(address));
                say(&format!("{why}; it is asked again for up to {} s", SILENCE.as_secs()));
            }
            sleep(AGAIN).await;
        }
    }

    pub(super) fn cut_off(address: &Address) -> Trouble {
        Trouble::new(format!("{address} has lost its master, and may lack writes"))
    }

    fn read(info: &str) -> Option<Self> {
        let field = |name: &str| {
            info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim)
        };
        Some(Self {
            history: field("master_replid").map(str::to_owned),
            offset: field("master_repl_offset")?.parse().ok()?,
            is_replica: field("role") == Some("slave"),
            is_cut_off: field("master_link_status") == Some("down"),
        })
    }
}
