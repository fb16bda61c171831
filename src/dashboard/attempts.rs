//! Wrong passwords, by address: some at once, and then one now and then.

use crate::lock::locked;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Mutex;
use std::time::{Duration, Instant};

const AT_ONCE: u32 = 10;
/// In this time one is forgiven.
const PAUSE: Duration = Duration::from_secs(6);
/// So many addresses are told apart; those beyond count as one.
const ADDRESSES_MAX: usize = 4096;

/// When all is forgiven.
type Debts = BTreeMap<Option<IpAddr>, Instant>;

/// Those of one port.
#[derive(Default)]
pub(super) struct Attempts(Mutex<Debts>);

impl Attempts {
    /// Whether this address has to wait.
    pub(super) fn are_spent(&self, from: IpAddr, now: Instant) -> bool {
        let debts = locked(&self.0);
        debts.get(&debtor(&debts, from)).is_some_and(|end| *end > now + PAUSE * (AT_ONCE - 1))
    }

    /// It gave a wrong password.
    pub(super) fn fail(&self, from: IpAddr, now: Instant) {
        let mut debts = locked(&self.0);
        debts.retain(|_, end| *end > now);
        let debtor = debtor(&debts, from);
        *debts.entry(debtor).or_insert(now) += PAUSE;
    }
}

fn debtor(debts: &Debts, from: IpAddr) -> Option<IpAddr> {
    let own = match from.to_canonical() {
        // One machine may have a whole /64.
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 64)).into(),
        ip => ip,
    };
    (debts.len() < ADDRESSES_MAX || debts.contains_key(&Some(own))).then_some(own)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many wrong passwords are taken now.
    fn spend(attempts: &Attempts, from: &str, now: Instant) -> u32 {
        let (from, mut count) = (from.parse().unwrap(), 0);
        while !attempts.are_spent(from, now) {
            attempts.fail(from, now);
            count += 1;
        }
        count
    }

    #[test]
    fn each_machine_has_some_at_once_and_then_few() {
        let (attempts, now) = (Attempts::default(), Instant::now());
        let all = ["192.0.2.1", "::ffff:192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"];
        assert_eq!(all.map(|from| spend(&attempts, from, now)), [10, 0, 10, 10, 0]);
        assert_eq!([1, 99].map(|pauses| spend(&attempts, all[0], now + PAUSE * pauses)), [1, 10]);
    }

    #[test]
    fn addresses_beyond_the_bound_count_as_one() {
        let now = Instant::now();
        let debt = |n: u32| (Some(IpAddr::from(n.to_be_bytes())), now + PAUSE);
        let attempts = Attempts(Mutex::new((0..).take(ADDRESSES_MAX).map(debt).collect()));
        assert_eq!(["192.0.2.1", "192.0.2.2"].map(|from| spend(&attempts, from, now)), [10, 0]);
    }
}
