//! Two processes that say to be the same node: one with a copied id, or on a copy of the data directory.
//!
//! Who is connected to the node's own disk refuses the second. That one would get in as soon as any link to the first
//! is missing, as in every restart; so it does not wait for long. `node/inbound.rs` refuses, `node/birth.rs` ends the
//! refused process.

use crate::ids::{BootId, Incarnation};
use crate::time::MonoMillis;
use std::net::SocketAddr;

/// A refusal counts for so long, milliseconds: several are made meanwhile.
const REFUSED_MILLIS: u64 = 10_000;
/// A process that is refused for so long ends. The links of one that was killed before it last for a few seconds.
const PATIENCE_MILLIS: u64 = 30_000;

/// One that says to be a node.
#[derive(Clone, Copy, Debug)]
pub struct Process {
    /// 0: it does not tell, as some requests do not.
    pub disk: Incarnation,
    /// Likewise.
    pub boot: BootId,
    /// From where it speaks; `None`: it is this one.
    pub address: Option<SocketAddr>,
}

impl Process {
    /// Whether that is a second process beside this one. At the same address it is none: it has come after it.
    #[must_use]
    pub fn is_doubled_by(self, other: Self) -> bool {
        let is_other = ![self.disk, Incarnation(0)].contains(&other.disk)
            || ![self.boot, BootId(0)].contains(&other.boot);
        is_other && other.address != self.address
    }
}

/// When this process was first and last refused as a double, since it was last connected.
#[derive(Debug, Default)]
pub struct Refusals(Option<(MonoMillis, MonoMillis)>);

impl Refusals {
    /// One more. Whether it is time to end.
    pub fn hear(&mut self, now: MonoMillis) -> bool {
        let first = self.0.filter(|_| self.go_on(now)).map_or(now, |(first, _)| first);
        self.0 = Some((first, now));
        now.since(first) >= PATIENCE_MILLIS
    }

    /// Whether the last is recent.
    #[must_use]
    pub fn go_on(&self, now: MonoMillis) -> bool {
        self.0.is_some_and(|(_, last)| now.since(last) < REFUSED_MILLIS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_double_is_another_process_at_another_address() {
        let process = |disk, boot, port: u16| Process {
            disk: Incarnation(disk),
            boot: BootId(boot),
            address: Some(([127, 0, 0, 1], port).into()),
        };
        let doubles =
            |(disk, boot, port)| process(1, 1, 1).is_doubled_by(process(disk, boot, port));
        assert!([(1, 2, 2), (2, 2, 2), (2, 0, 2)].into_iter().all(doubles));
        // Restarted, wiped, and three kinds of its own requests.
        assert!(![(1, 2, 1), (2, 2, 1), (1, 1, 2), (1, 0, 2), (0, 0, 2)].into_iter().any(doubles));
    }

    #[test]
    fn only_refusals_without_a_gap_end_a_process() {
        let mut refusals = Refusals::default();
        let mut hear = |second: u64| refusals.hear(MonoMillis(second * 1_000));
        assert!(![0, 9, 18, 28, 37, 46, 55].into_iter().any(&mut hear));
        assert!(hear(58));
        assert!(refusals.go_on(MonoMillis(67_000)) && !refusals.go_on(MonoMillis(68_000)));
    }
}
