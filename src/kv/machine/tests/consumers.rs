//! Consumer groups in which most consumers have nothing.

use super::{Replica, b, line};
use crate::kv::{Command, Reply, Words};

const LEVEL: u32 = 28;
const QUESTIONS: [&str; 3] = ["XPENDING k g", "XPENDING k g - + 10", "XINFO CONSUMERS k g"];

fn run(replica: &mut Replica, level: u32, text: &str) -> Reply {
    let reply = replica.run_at(level, &line(text));
    assert!(!matches!(reply, Reply::Error(_)), "{text}: {reply:?}");
    reply
}

/// Three consumers of `g` have entries, and are made at these levels. So have those of the groups on either side.
fn stream(levels: [u32; 3]) -> Replica {
    let mut replica = Replica::new();
    for id in 1..=500 {
        run(&mut replica, levels[0], &format!("XADD k {id} f v"));
    }
    for group in ["f", "g", "h"] {
        run(&mut replica, levels[0], &format!("XGROUP CREATE k {group} 0"));
        run(&mut replica, levels[0], &format!("XGROUP CREATECONSUMER k {group} idle"));
    }
    for (level, reader) in levels.into_iter().zip(["z COUNT 2", "a COUNT 300", "m COUNT 100"]) {
        for group in ["f", "g", "h"] {
            run(&mut replica, level, &format!("XREADGROUP GROUP {group} {reader} STREAMS k >"));
        }
    }
    replica
}

/// The reply, and how many rows were read for it.
fn asked(replica: &Replica, question: &str) -> (Reply, usize) {
    replica.rows.gets.take();
    (replica.read(&line(question)), replica.rows.gets.take())
}

#[test]
fn the_answers_are_the_same_at_whatever_level_consumers_were_made() {
    let (old, new) = (LEVEL - 1, LEVEL);
    for question in QUESTIONS {
        let wanted = run(&mut stream([old; 3]), old, question);
        for levels in [[old; 3], [old, new, new], [new; 3]] {
            assert_eq!(run(&mut stream(levels), new, question), wanted, "{question}, {levels:?}");
        }
    }
}

#[test]
fn those_who_have_nothing_cost_nothing_also_after_a_restore() {
    let mut replica = stream([LEVEL; 3]);
    let before = QUESTIONS.map(|question| asked(&replica, question).0);
    for number in 0..10_000 {
        run(&mut replica, LEVEL, &format!("XGROUP CREATECONSUMER k g gone-{number}"));
    }
    let Reply::Bulk(dump) = run(&mut replica, LEVEL, "DUMP k") else { panic!("no dump") };
    let mut restored = Replica::new();
    let restore = Words::new(vec![b("RESTORE"), b("k"), b("0"), dump]).unwrap();
    assert_eq!(restored.run_at(LEVEL, &Command::Words(restore)), Reply::Ok);
    for replica in [replica, restored] {
        let [summary, range, all] = QUESTIONS.map(|question| asked(&replica, question));
        assert_eq!([summary.0, range.0], before[..2]);
        let rows = [summary.1, range.1, all.1];
        assert!(rows[0] < 60 && rows[1] < 60 && rows[2] < 1_000, "{rows:?} rows are read");
    }
}

#[test]
fn a_name_goes_with_its_consumer_and_with_its_group() {
    for removal in ["XGROUP DELCONSUMER k g somebody", "XGROUP DESTROY k g"] {
        let mut replica = stream([LEVEL; 3]);
        let mut is_stored_after = |text| {
            run(&mut replica, LEVEL, text);
            replica.dump().iter().any(|(_, row)| row.windows(8).any(|part| part == b"somebody"))
        };
        assert!(is_stored_after("XREADGROUP GROUP g somebody STREAMS k >"));
        assert!(!is_stored_after(removal), "{removal}");
    }
}

#[test]
fn who_finds_nothing_reads_few_rows() {
    let replica = stream([LEVEL; 3]);
    assert_eq!(asked(&replica, "XREAD STREAMS k 500"), (Reply::NilArray, 1));
    let (idle, rows) = asked(&replica, "XPENDING k g IDLE 9000 - + 10 a");
    assert!(idle == Reply::Array(Vec::new()) && rows < 100, "{rows} rows for 300 entries");
}
