//! The rest of a pipeline that is too much for one entry is not begun.

use super::budget::replica;
use super::order::send;
use super::shares::entry;
use super::{Replica, b, del, error, get, parsed, set};
use crate::kv::{Command, EntryBuilder, Reply, SessionRef};
use crate::shard::bucket_of;
use crate::time::UnixMillis;

/// Its reply is too large, whatever there is.
fn too_large() -> Command {
    parsed(&["EVAL_RO", "local m = ('x'):rep(3e7) return {m, m, m}", "1", "a"])
}

/// How many stand before the postponed ones, which are the last.
fn begun(replies: &[Reply]) -> usize {
    let count = replies.iter().take_while(|it| !it.is_postponed()).count();
    assert!(replies[count..].iter().all(Reply::is_postponed));
    count
}

#[test]
fn nothing_is_done_behind_a_reply_that_is_too_large_but_in_other_units() {
    let (unit, other) = ([too_large(), del("large"), get("b")], [del("large")]);
    for (level, done, left) in [(29, 3, 0), (30, 1, 1)] {
        let replies = entry(&mut replica(), level, &[&unit, &other]);
        assert!(replies[0].is_too_large());
        assert_eq!((begun(&replies[..3]), &replies[3]), (done, &Reply::Integer(left)));
    }
}

#[test]
fn a_unit_ends_behind_a_quarter_of_its_limits_but_not_within_a_command() {
    let copy = |key: u8| parsed(&["COPY", "large", &key.to_string()]);
    let part = Command::MGet { keys: vec![b("large")] };
    for (mut unit, done) in
        [(vec![get("large"); 6], 3), ((0..6).map(copy).collect(), 4), (vec![part; 6], 6)]
    {
        unit.push(set("a", "1"));
        assert_eq!(begun(&entry(&mut replica(), 30, &[&unit])), done, "{:?}", unit[0]);
    }
}

#[test]
fn a_copy_of_what_was_postponed_is_never_carried_out() {
    let mut replica = Replica::new();
    assert_eq!(begun(&send(&mut replica, 30, &[too_large(), set("b", "1")])), 1);
    // Whatever stands before it this time.
    let mut replica = replica.reopened();
    let mut copy = EntryBuilder::new(UnixMillis(replica.time)).of_level(30);
    let expires = UnixMillis(replica.time + 1_000);
    let request = SessionRef { client: 1, sequence: 2, lowest_unanswered: 1, expires };
    copy.push(&set("b", "1"), Some(request));
    copy.push(&get("b"), None);
    assert_eq!(begun(&replica.apply(&copy.finish())), 0);
    assert_eq!(replica.read(&get("b")), Reply::Nil);
}

#[test]
fn a_last_read_whose_reply_is_lost_is_postponed_with_the_writes_behind_it() {
    let (mut replica, unit) = (replica(), [get("large"), get("large"), get("large"), del("large")]);
    assert_eq!([(); 2].map(|()| begun(&send(&mut replica, 30, &unit))), [3, 2]);
}

#[test]
fn what_may_have_been_done_elsewhere_is_not_postponed() {
    let mut replica = Replica::with_buckets([bucket_of(b"a").0]);
    let [there, back] = [["RENAME", "a", "b"], ["RENAME", "b", "a"]].map(|words| parsed(&words));
    let unit = [too_large(), set("a", "1"), set("b", "1"), there, back];
    let replies = send(&mut replica, 30, &unit);
    assert!(matches!(replies[1..3], [Reply::Postponed { .. }, Reply::Redirect(_)]), "{replies:?}");
    assert!(replies[3..].iter().all(|reply| error(reply).starts_with("UNKNOWN")));
}
