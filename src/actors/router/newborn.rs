//! A cluster that was just born: its nodes may not have heard of its feature level yet.

use super::Router;
use crate::kv::Command;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// How long a command waits for that, and between two looks.
const PATIENCE: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(5);

impl Router {
    /// Whether the cluster has this command at its feature level.
    pub async fn has(&self, command: &Command) -> bool {
        self.grow(|level| !command.awaits(level)).await;
        command.is_known(self.level())
    }

    /// Waits as long as the level is still to rise to one that will do.
    pub async fn grow(&self, will_do: impl Fn(u32) -> bool) {
        if will_do(self.level()) {
            return;
        }
        let (newborn, began) = (&self.shared().life.newborn, Instant::now());
        while !will_do(self.level()) && newborn.load(Relaxed) && began.elapsed() < PATIENCE {
            tokio::time::sleep(LOOK).await;
        }
    }
}
