//! Whether what a client sends may be from a time in which its node was frozen or cut off. A plain struct.
//!
//! A client whose time is out closes its connection, and goes on at another node. What it had sent waits in the socket,
//! and would overwrite its later writes: a master of Redis that was replaced meanwhile throws such writes away. The
//! end of the connection comes together with them, so this cannot be told from a client that only closes its side,
//! unless that connection has lasted too short a time for any time-out.

use crate::net::socket::Past;
use crate::time::MonoMillis;

/// Connections that the kernel has accepted meanwhile are read within so long, milliseconds.
const BACKLOG_MILLIS: u64 = 1_000;
/// A client that closes so soon has not waited for a reply. Two ticks of the slowest kernel (`CONFIG_HZ` of 100).
const BRIEF_MILLIS: u64 = 20;
/// TCP repeats what was lost at least so often (`TCP_RTO_MAX` of Linux).
const REPEAT_MILLIS: u64 = 120_000;

/// What is known of a connection's present commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timing {
    InTime,
    Doubted,
    /// Their client has closed behind them. That holds for all that follow, too.
    Abandoned,
}

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Lateness {
    /// When the connection was accepted, or has last brought commands.
    fed_at: MonoMillis,
    /// Times out of touch that ended before this are nothing to it.
    spared_until: MonoMillis,
    pub(super) timing: Timing,
}

impl Lateness {
    pub(super) fn new(now: MonoMillis, past: Option<Past>) -> Self {
        let spared_until = MonoMillis(past.map_or(0, |past| match past.length {
            Some(length) if length <= BRIEF_MILLIS => u64::MAX,
            _ => now.0.saturating_sub(past.age),
        }));
        Self { fed_at: now, spared_until, timing: Timing::InTime }
    }

    /// Commands have come to a node that was last out of touch then.
    pub(super) fn feed(&mut self, away: Option<MonoMillis>, now: MonoMillis) {
        let before = std::mem::replace(&mut self.fed_at, now);
        let away = away.filter(|away| *away >= self.spared_until);
        let is_first =
            |away| before.since(away) < BACKLOG_MILLIS && now.since(away) < REPEAT_MILLIS;
        if self.timing != Timing::Abandoned {
            self.timing = if away.is_some_and(is_first) { Timing::Doubted } else { Timing::InTime };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_commands_of_an_old_connection_are_doubted() {
        let away = Some(MonoMillis(10_000));
        for (opened, away, first, timing) in [
            (0, None, 12_000, Timing::InTime),
            (0, away, 12_000, Timing::Doubted),
            (10_500, away, 12_000, Timing::Doubted),
            (11_000, away, 12_000, Timing::InTime),
            (0, away, 130_000, Timing::InTime),
        ] {
            let mut lateness = Lateness::new(MonoMillis(opened), None);
            lateness.feed(away, MonoMillis(first));
            assert_eq!(lateness.timing, timing, "{opened}, {first}");
            for next in [Timing::InTime, Timing::Abandoned] {
                lateness.feed(away, MonoMillis(first + 1));
                assert_eq!(lateness.timing, next);
                lateness.timing = Timing::Abandoned;
            }
        }
    }

    #[test]
    fn a_connection_that_began_afterwards_or_was_brief_is_not() {
        for (age, length, timing) in [
            (0, None, Timing::InTime),
            (900, None, Timing::Doubted),
            (900, Some(100), Timing::Doubted),
            (900, Some(4), Timing::InTime),
        ] {
            let mut lateness = Lateness::new(MonoMillis(10_500), Some(Past { age, length }));
            lateness.feed(Some(MonoMillis(10_000)), MonoMillis(10_501));
            assert_eq!(lateness.timing, timing, "{age}, {length:?}");
        }
    }
}
