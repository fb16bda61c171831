//! Collections of large elements.

use super::{Replica, del, parsed, words};
use crate::kv::keys::WHOLE_BYTES_MAX;
use crate::kv::{Command, Reply};

/// What adds the element `#`, what adds a small one, what removes that, and what reads all.
const KINDS: [[&str; 4]; 5] = [
    ["HSET k f #", "HSET k g v", "HDEL k g", "HGETALL k"],
    ["RPUSH k #", "LPUSH k v", "LPOP k", "LRANGE k 0 -1"],
    ["SADD k #", "SADD k v", "SREM k v", "SMEMBERS k"],
    ["ZADD k 1 #", "ZADD k 2 v", "ZPOPMAX k", "ZRANGE k 0 -1 WITHSCORES"],
    ["XADD k 1-0 f #", "XADD k 2-0 f v", "XDEL k 2-0", "XRANGE k - +"],
];

fn large(line: &str) -> Command {
    words(&line.replace('#', &"x".repeat(WHOLE_BYTES_MAX)))
}

fn is_in_its_row(replica: &Replica) -> bool {
    replica.check_parts();
    replica.rows.rows.iter().any(|(key, value)| key[8] == 1 && value.len() > 200)
}

#[test]
fn the_only_one_is_not_in_the_row_that_an_expiry_writes() {
    for [add, add_small, remove_small, read] in KINDS {
        let [before, now] = [22, 23].map(|level| {
            let mut replica = Replica::new();
            replica.run_at(level, &large(add));
            assert_eq!(is_in_its_row(&replica), level == 22, "{add}");
            replica.run_at(level, &words(add_small));
            replica.run_at(level, &words(remove_small));
            assert_eq!(is_in_its_row(&replica), level == 22, "{remove_small}");
            assert_eq!(large_rows(&replica), 1, "{add}");
            let expire = parsed(&["EXPIRE", "k", "9"]);
            assert_eq!(replica.run_at(level, &expire), Reply::Integer(1));
            replica.read(&words(read))
        });
        assert!(before == now && now.bytes() > WHOLE_BYTES_MAX, "{read}");
    }
}

#[test]
fn its_node_goes_with_it() {
    for lines in [
        ["HSET k f #", "HSET k f small"],
        ["HSET k f #", "HDEL k f"],
        ["RPUSH k #", "LSET k 0 small"],
        ["RPUSH k #", "RPOP k"],
        ["SADD k #", "SPOP k"],
        ["ZADD k 1 #", "ZREM k #"],
        ["XADD k 1-0 f #", "XTRIM k MAXLEN 0"],
    ] {
        let mut replica = Replica::new();
        for line in lines {
            assert!(!matches!(replica.run_at(23, &large(line)), Reply::Error(_)), "{line}");
        }
        replica.tick(1);
        assert!(!is_in_its_row(&replica));
        assert!(replica.rows.rows.keys().all(|key| key[8] != 3), "{lines:?}");
    }
}

/// Those that are larger than an element.
fn large_rows(replica: &Replica) -> usize {
    replica.rows.rows.values().filter(|row| row.len() > WHOLE_BYTES_MAX).count()
}

#[test]
fn an_entry_removes_fewer_of_them() {
    let left = [22, 23].map(|level| {
        let mut replica = Replica::new();
        (0..100).for_each(|_| _ = replica.run_at(level, &large("RPUSH k #")));
        replica.run_at(level, &del("k"));
        replica.run_at(level, &del("other"));
        large_rows(&replica)
    });
    assert_eq!(left, [36, 78]);
}

#[test]
fn who_replaces_them_again_and_again_leaves_no_pile() {
    let (mut replica, push) = (Replica::new(), large(&format!("RPUSH k{}", " #".repeat(100))));
    for _ in 0..10 {
        replica.run_at(23, &del("k"));
        replica.run_at(23, &push);
        assert_eq!(large_rows(&replica), 100);
    }
}

#[test]
fn fewer_fields_expire_at_a_time() {
    let left = [22, 23].map(|level| {
        let mut replica = Replica::new();
        for field in 0..1_000 {
            replica.run_at(level, &large(&format!("HSET k {field} #")));
            replica.run_at(level, &words(&format!("HPEXPIRE k 1 FIELDS 1 {field}")));
        }
        replica.time += 2;
        replica.run_at(level, &del("other"));
        large_rows(&replica)
    });
    assert!(left[0] == 0 && (1..1_000).contains(&left[1]), "{left:?}");
}
