//! Whether what a client sends may be from a time in which its node was frozen or cut off. A plain struct.
//!
//! A client whose time is out closes its connection, and goes on at another node. What it had sent waits in the socket,
//! and would overwrite its later writes: a master of Redis that was replaced meanwhile throws such writes away. The
//! end of the connection comes together with them, so this cannot be told from a client that only closes its side.

use crate::time::MonoMillis;

/// Connections that the kernel has accepted meanwhile are read within so long, milliseconds.
const BACKLOG_MILLIS: u64 = 1_000;
/// TCP repeats what was lost at least so often (`TCP_RTO_MAX` of Linux).
const REPEAT_MILLIS: u64 = 120_000;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Lateness {
    /// When the connection was accepted, or has last brought commands.
    fed_at: MonoMillis,
    may_be_late: bool,
    /// Its client has closed behind them.
    is_abandoned: bool,
}

impl Lateness {
    pub(super) fn new(now: MonoMillis) -> Self {
        Self { fed_at: now, may_be_late: false, is_abandoned: false }
    }

    /// Commands have come to a node that was last out of touch then.
    pub(super) fn feed(&mut self, away: Option<MonoMillis>, now: MonoMillis) {
        let before = std::mem::replace(&mut self.fed_at, now);
        let is_first =
            |away| before.since(away) < BACKLOG_MILLIS && now.since(away) < REPEAT_MILLIS;
        self.may_be_late = self.is_abandoned || away.is_some_and(is_first);
    }

    /// Whether they may be late.
    pub(super) fn may_be_late(&self) -> bool {
        self.may_be_late
    }

    /// Then so are all that stand behind them.
    pub(super) fn abandon(&mut self) {
        self.is_abandoned = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_commands_of_an_old_connection_are_doubted_unless_its_client_has_gone() {
        let away = Some(MonoMillis(10_000));
        let doubts = |lateness: &mut Lateness, away, now| {
            lateness.feed(away, MonoMillis(now));
            lateness.may_be_late()
        };
        for (opened, away, first, is_doubted) in [
            (0, None, 12_000, false),
            (0, away, 12_000, true),
            (10_500, away, 12_000, true),
            (11_000, away, 12_000, false),
            (0, away, 130_000, false),
        ] {
            let mut lateness = Lateness::new(MonoMillis(opened));
            assert_eq!(doubts(&mut lateness, away, first), is_doubted, "{opened}, {first}");
            assert!(!doubts(&mut lateness, away, first + 1));
            lateness.abandon();
            assert!(doubts(&mut lateness, away, first + 2));
        }
    }
}
