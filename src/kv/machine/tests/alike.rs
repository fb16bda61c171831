//! What only one replica knows, or still has, makes no difference to what it writes.

use super::{Replica, b, parsed, set, set_for};
use crate::kv::Command;

#[test]
fn a_flush_does_not_look_at_what_a_compaction_may_have_dropped() {
    let [one, other] = [true, false].map(|compacts| {
        let mut replica = Replica::new();
        for command in [set("k", "v"), Command::Watch { keys: vec![b("k")] }, Command::Flush] {
            replica.run_at(12, &command);
        }
        if compacts {
            replica.compact();
        }
        replica.run_at(12, &Command::Flush);
        replica.compact();
        replica.dump()
    });
    assert!(one == other);
}

#[test]
fn no_script_of_an_entry_learns_how_far_time_is_ahead() {
    for name in ["EVAL", "EVAL_RO"] {
        let script = parsed(&[name, "return redis.call('pexpiretime', 'k')", "0"]);
        let [leader, follower] = [2_000, 0].map(|ahead| {
            let mut replica = Replica::new();
            replica.machine.set_ahead(ahead);
            replica.run(set_for("k", "v", 5_000));
            replica.run(script.clone())
        });
        assert_eq!(leader, follower, "{name}");
    }
}
