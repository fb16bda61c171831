//! What one client sends does not fail for what others send with it.

use super::budget::replica;
use super::runaways::{ENDLESS, outcomes, together, with_large_set};
use super::{Replica, bulk, del, get, parsed, set, words};
use crate::kv::machine::budget::ROW_BYTES_MAX;
use crate::kv::{Command, EntryBuilder, Reply, ReplyError, SessionRef};
use crate::time::UnixMillis;

/// A text that is kept in one row.
const WHOLE: usize = 60_000;

pub(super) fn entry(replica: &mut Replica, level: u32, units: &[&[Command]]) -> Vec<Reply> {
    let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(level);
    for unit in units {
        entry.begin_unit();
        unit.iter().for_each(|command| entry.push(command, None));
    }
    replica.apply(&entry.finish())
}

/// Commands that write about so many bytes of rows.
fn writing(name: &str, bytes: usize) -> Vec<Command> {
    let write = |key| parsed(&["SETRANGE", &format!("{name}{key}"), &WHOLE.to_string(), "x"]);
    (0..bytes / WHOLE).map(write).collect()
}

/// Whether every command of a transaction was carried out.
fn is_whole(reply: &Reply) -> bool {
    let Reply::Array(replies) = reply else { panic!("{reply:?}") };
    !replies.iter().any(|reply| matches!(reply, Reply::Error(_)))
}

#[test]
fn a_row_that_is_written_again_counts_once() {
    let pair = |bit| [words(&format!("SETBIT bits {bit} 1")), parsed(&["EXPIRE", "bits", "60"])];
    let pairs = together((0..3_000).flat_map(|bit| pair(WHOLE * 8 - bit)).collect());
    assert!(is_whole(&replica().run_at(20, &pairs)));
    assert!(!is_whole(&replica().run_at(19, &pairs)));
    let apart = together(writing("a", ROW_BYTES_MAX + 2 * WHOLE));
    assert!(!is_whole(&replica().run_at(20, &apart)));
}

#[test]
fn a_transaction_has_the_room_for_rows_to_itself() {
    let mut unit = writing("a", ROW_BYTES_MAX / 8 * 7);
    unit.extend([together(writing("b", ROW_BYTES_MAX / 4)), set("key", "value")]);
    for (level, is_done) in [(19, false), (20, true)] {
        let replies = entry(&mut replica(), level, &[&unit]);
        let [.., transaction, behind] = &replies[..] else { panic!("too few") };
        assert_eq!(is_whole(transaction), is_done);
        assert!(matches!(behind, Reply::Error(_)), "its unit has had enough");
    }
}

#[test]
fn a_transaction_has_the_time_to_itself() {
    let long = together(vec![parsed(&["SISMEMBER", "large", "x"]); 60_000]);
    for (level, is_done) in [(19, false), (20, true)] {
        let replies = entry(&mut with_large_set(), level, &[&[long.clone(), long.clone()]]);
        assert_eq!(is_whole(&replies[1]), is_done);
    }
}

#[test]
fn a_unit_is_carried_out_whole_or_left_to_another_entry() {
    let (little, much) = (writing("a", ROW_BYTES_MAX / 8), writing("b", ROW_BYTES_MAX / 16 * 15));
    let late = [get("key"), set("key", "value"), del("a0")];
    let mut replica = replica();
    let mut replies = entry(&mut replica, 20, &[&little, &much, &late]);
    let refused = replies.split_off(little.len() + much.len());
    assert!(replies.iter().all(|reply| matches!(reply, Reply::Integer(_))));
    assert_eq!(refused, [(); 3].map(|()| ReplyError::crowded_out().into()));
    assert_eq!(entry(&mut replica, 20, &[&late]), [Reply::Nil, Reply::Ok, Reply::Integer(1)]);

    let long = [together(vec![parsed(&["SISMEMBER", "large", "x"]); 30_000])];
    let replies = entry(&mut with_large_set(), 20, &[&long, &late[1..2]]);
    assert_eq!(outcomes(&replies), "done TRYAGAIN");
}

#[test]
fn no_session_keeps_that_a_request_was_crowded_out() {
    let mut replica = replica();
    let expires = UnixMillis(replica.time + 1_000);
    let request = Some(SessionRef { client: 1, sequence: 1, lowest_unanswered: 1, expires });
    let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(20);
    writing("a", ROW_BYTES_MAX / 2).iter().for_each(|command| entry.push(command, None));
    entry.begin_unit();
    entry.push(&set("key", "value"), request);
    assert_eq!(replica.apply(&entry.finish()).pop(), Some(ReplyError::crowded_out().into()));
    assert_eq!(replica.run_under(set("key", "value"), request), Reply::Ok);
}

#[test]
fn each_unit_has_all_room_for_its_replies() {
    let mut replica = replica();
    let value = "x".repeat(1 << 20);
    replica.run_at(20, &set("key", &value));
    let unit = vec![get("key"); 40];
    let replies = entry(&mut replica, 20, &[&unit, &unit, &unit]);
    assert!(replies[..80].iter().all(|reply| *reply == bulk(&value)));
    assert!(replies[80..].iter().all(|reply| *reply == ReplyError::crowded_out().into()));
    assert!(entry(&mut replica, 19, &[&unit, &unit])[79].is_too_large());
}

#[test]
fn the_making_of_replies_counts_as_time() {
    let script = [parsed(&["EVAL", "local t = {} t[1] = t t[2] = t return t", "0"])];
    let replies = entry(&mut replica(), 20, &[&script[..]; 50]);
    assert!(replies[0].is_too_large());
    assert_eq!(replies[49], ReplyError::crowded_out().into());
}

#[test]
fn behind_the_endless_scripts_of_others_a_unit_is_refused_whole() {
    let endless = [parsed(&["EVAL", ENDLESS, "0"])];
    let own = [set("k", "v"), parsed(&["EVAL", "return 1", "0"])];
    let replies = |level| entry(&mut Replica::new(), level, &[&endless, &endless, &own]);
    assert_eq!(outcomes(&replies(20)), "ERR ERR done TRYAGAIN");
    assert_eq!(replies(21)[2..], vec![Reply::from(ReplyError::crowded_out()); 2]);
}
