//! When a packet arrives: it waits for its sender's link, and then travels between the regions.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The region of each host, from host 1 on.
const REGIONS: [usize; 7] = [0, 0, 1, 1, 2, 0, 1];
/// One way between two regions, milliseconds.
const DELAYS: [[u64; 3]; 3] = [[0, 20, 120], [20, 0, 100], [120, 100, 0]];
/// A link drops what would wait longer.
const QUEUE: Duration = Duration::from_millis(50);

/// How many hosts there are.
pub const HOSTS: usize = REGIONS.len();

/// Where a host stands.
pub fn region(host: usize) -> usize {
    REGIONS[host - 1]
}

/// The packets on their way.
pub struct Wires {
    bytes_per_second: f64,
    /// When each host's link has sent all that waits.
    free: BTreeMap<usize, Instant>,
    /// By arrival and sender: the receiver, and the packet.
    travelling: BTreeMap<(Instant, usize), (usize, Vec<u8>)>,
}

impl Wires {
    /// Each host may send so many megabits a second.
    pub fn new(mbit: u32) -> Wires {
        let bytes_per_second = f64::from(mbit) * 1e6 / 8.0;
        Wires { bytes_per_second, free: BTreeMap::new(), travelling: BTreeMap::new() }
    }

    /// Takes a packet, unless the link's queue is full.
    pub fn send(&mut self, from: usize, to: usize, packet: &[u8], now: Instant) -> bool {
        let free = self.free.entry(from).or_insert(now);
        if *free > now + QUEUE {
            return false;
        }
        let sending = Duration::from_secs_f64(packet.len() as f64 / self.bytes_per_second);
        *free = now.max(*free) + sending;
        let arrival = *free + Duration::from_millis(DELAYS[region(from)][region(to)]);
        self.travelling.insert((arrival, from), (to, packet.to_vec()));
        true
    }

    /// The next packet that has arrived, and where.
    pub fn arrived(&mut self, now: Instant) -> Option<(usize, Vec<u8>)> {
        Some(self.travelling.first_entry().filter(|first| first.key().0 <= now)?.remove())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packet_waits_for_its_link_and_then_travels() {
        let (mut wires, now) = (Wires::new(1), Instant::now());
        // 30 ms each.
        let taken = [5, 3, 2].map(|to| wires.send(1, to, &[0; 3_750], now));
        assert_eq!(taken, [true, true, false]);
        let at = |millis| Some(wires.arrived(now + Duration::from_millis(millis))?.0);
        assert_eq!([79, 81, 149, 151].map(at), [None, Some(3), None, Some(5)]);
    }
}
