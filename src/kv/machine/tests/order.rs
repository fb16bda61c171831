//! The commands of a pipeline keep their order, also when some of it is sent again.

use super::{Replica, b, bulk, error, get, words};
use crate::kv::{Command, EntryBuilder, Reply, SessionRef};
use crate::time::UnixMillis;

/// Applies them as one entry, under the same numbers each time.
pub(super) fn send(replica: &mut Replica, level: u32, commands: &[Command]) -> Vec<Reply> {
    let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(level);
    let expires = UnixMillis(replica.time + 1_000);
    for (sequence, command) in (1..).zip(commands) {
        let session = SessionRef { client: 1, sequence, lowest_unanswered: 1, expires };
        entry.push(command, Some(session));
    }
    replica.apply(&entry.finish())
}

#[test]
fn a_read_that_is_sent_again_does_not_see_the_write_behind_it() {
    let unit = [get("k"), Command::IncrBy { key: b("k"), by: 1 }];
    for (level, again) in [(12, Reply::Nil), (11, bulk("1"))] {
        let mut replica = Replica::new();
        assert_eq!(send(&mut replica, level, &unit), [Reply::Nil, Reply::Integer(1)]);
        assert_eq!(send(&mut replica.reopened(), level, &unit), [again, Reply::Integer(1)]);
    }
}

#[test]
fn a_read_that_is_too_large_to_be_kept_says_so_and_keeps_no_write_out() {
    let mut replica = Replica::new();
    replica.run(words(&format!("RPUSH list {}", ["element"; 1_000].join(" "))));
    let unit = [words("LRANGE list 0 -1"), Command::Del { keys: vec![b("list")] }];
    let [first, again] = [(); 2].map(|()| send(&mut replica, 12, &unit));
    assert!(matches!(&first[..], [Reply::Array(all), Reply::Integer(1)] if all.len() == 1_000));
    assert!(error(&again[0]).starts_with("UNKNOWN the reply to this read was lost"));
    assert_eq!(again[1], Reply::Integer(1));
}
