//! The memberships and settings that go through it.

use super::*;

fn survives(name: &str, membership: &Membership, seeds: u64, change: fn(&mut Config)) {
    let mut total = Seen::default();
    // Ten times as many schedules for a night: RAFT_CHAOS_FACTOR=10.
    let factor = std::env::var("RAFT_CHAOS_FACTOR").ok().and_then(|factor| factor.parse().ok());
    let seeds = seeds * factor.unwrap_or(1);
    for seed in 0..seeds {
        let make = match name {
            "leases" => Chaos::with_clocks,
            _ if name.starts_with("helped") => Chaos::with_helpers,
            _ if name.ends_with("changes") => Chaos::with_changes,
            _ => Chaos::new,
        };
        // With more replicas less happens to each of them, and calls to leaders that may sleep take steps too.
        let steps = match name {
            "helped changes" => 36_000,
            "helped" => 30_000,
            "sleepy changes" => 15_000,
            _ => 12_000,
        };
        let run = || make(membership.clone(), seed, change).run(steps);
        let seen = std::panic::catch_unwind(run).unwrap_or_else(|_| panic!("{name}: seed {seed}"));
        total.commits += seen.commits;
        total.terms += seen.terms;
        total.reads += seen.reads;
        total.restarts += seen.restarts;
        total.snapshots += seen.snapshots;
        total.fetches += seen.fetches;
        total.changes += seen.changes;
        total.leases += seen.leases;
        total.relayed += seen.relayed;
        total.lost += seen.lost;
        total.observed += seen.observed;
    }
    // A run in which nothing happened proves nothing.
    println!("{name}: {total:?}");
    assert!(total.commits > seeds * 20 && total.terms > seeds * 3, "{total:?}");
    assert!(total.reads as u64 > seeds * 3 && total.restarts > seeds * 5, "{total:?}");
    assert!(total.fetches > seeds, "{total:?}");
    assert!(name != "leases" || total.leases > seeds * 20, "{total:?}");
    let helped = total.relayed.min(total.lost * 10).min(total.observed * 10);
    assert!(!name.starts_with("helped") || helped > seeds * 10, "{total:?}");
    assert!(!name.ends_with("changes") || total.changes > seeds * 3, "{total:?}");
    assert!(membership.everyone().len() == 1 || total.snapshots > seeds / 2, "{total:?}");
}

#[test]
fn one_replica_survives_chaos() {
    survives("one", &Membership::of_voters([n(1)]), 100, tiny);
}

#[test]
fn three_replicas_survive_chaos() {
    survives("three", &Membership::of_voters((1..=3).map(n)), 400, tiny);
}

#[test]
fn five_replicas_survive_chaos() {
    survives("five", &Membership::of_voters((1..=5).map(n)), 250, tiny);
}

#[test]
fn three_replicas_survive_chaos_without_pre_vote_and_quorum_checks() {
    survives("plain", &Membership::of_voters((1..=3).map(n)), 250, plain);
}

#[test]
fn a_learner_and_lazy_commits_survive_chaos() {
    let learners = vec![n(4)];
    let membership = Membership { learners, ..Membership::of_voters((1..=3).map(n)) };
    survives("learner", &membership, 200, lazy);
}

#[test]
fn a_joint_configuration_survives_chaos() {
    let outgoing = vec![n(2), n(3), n(4)];
    let membership = Membership { outgoing, ..Membership::of_voters((1..=3).map(n)) };
    survives("joint", &membership, 200, tiny);
}

#[test]
fn changes_of_the_membership_survive_chaos() {
    survives("changes", &Membership::of_voters((1..=3).map(n)), 400, tiny);
}

#[test]
fn a_removed_leader_that_leads_on_survives_chaos() {
    survives("stubborn changes", &Membership::of_voters((1..=3).map(n)), 150, |config| {
        tiny(config);
        config.step_down_on_removal = false;
        config.changes_await_commit = false;
        config.eager_commit = false;
    });
}

#[test]
fn sleepy_groups_survive_chaos() {
    survives("sleepy changes", &Membership::of_voters((1..=3).map(n)), 150, |config| {
        tiny(config);
        config.quiet_ticks = Some(3);
        config.priorities = vec![(n(2), 1)];
    });
}

fn leases(config: &mut Config) {
    tiny(config);
    config.lease = Some(Lease { millis: 8 * TICK_MILLIS });
}

#[test]
fn reads_by_lease_survive_chaos() {
    survives("leases", &Membership::of_voters((1..=3).map(n)), 300, leases);
}

#[test]
fn observers_and_secretaries_survive_chaos() {
    survives("helped", &Membership::of_voters((1..=3).map(n)), 200, tiny);
}

#[test]
fn observers_and_secretaries_survive_chaos_and_changes() {
    survives("helped changes", &Membership::of_voters((1..=3).map(n)), 150, |config| {
        lazy(config);
        config.quiet_ticks = Some(6);
    });
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let trace = |seed| {
        let mut chaos = Chaos::new(Membership::of_voters((1..=3).map(n)), seed, tiny);
        chaos.storm = 20;
        for _ in 0..4000 {
            chaos.act();
        }
        chaos.cluster.sent()
    };
    assert!(trace(5).len() > 300);
    assert_eq!(trace(5), trace(5));
    assert_ne!(trace(5), trace(6));
}
