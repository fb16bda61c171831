//! What goes along with a bucket besides its keys: deadlines, counts, sessions and functions.

use super::{
    B, Pair, begin, bucket_ranges, chunk, copy_all, finish, hand_off, moved, not_yet, page, refusal,
};
use crate::ids::Bucket;
use crate::kv::functions::{FunctionCommand, Libraries, Policy};
use crate::kv::machine::tests::{Replica, START, b, bulk, del, error, get, set, set_for, words};
use crate::kv::migration::{MoveRecord, MoveRefusal, MoveReply, Ranges};
use crate::kv::{Command, EntryBuilder, EventClasses, Interest, Reply, SessionRef};
use crate::shard::bucket_of;
use crate::time::UnixMillis;

#[test]
fn no_copy_stays_of_a_key_that_expires_on_the_way() {
    let mut pair = Pair::new();
    pair.b.machine.set_interest(Interest { changes: true, ..Interest::default() });
    pair.a.run(set_for("k", "v", 50));
    let id = pair.begin(&bucket_ranges("k"));
    pair.copy_all(id);
    pair.b.tick(100);
    pair.finish(id);
    assert!(pair.b.machine.take_notices().all_changed);
}

#[test]
fn one_of_the_two_groups_tells_that_a_key_has_expired_on_the_way() {
    for (level, told_there) in [(33, &[][..]), (34, &["{k}late"])] {
        let tick = |replica: &mut Replica, millis| {
            replica.time += millis;
            let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(level);
            entry.push_tick();
            replica.apply(&entry.finish());
            Vec::from_iter(replica.machine.take_notices().events.into_iter().map(|it| it.key))
        };
        let mut pair = Pair::new();
        for replica in [&mut pair.a, &mut pair.b] {
            let events = EventClasses::parse(b"Ex").unwrap();
            replica.machine.set_interest(Interest { events, ..Interest::default() });
        }
        for (key, millis) in [("{k}early", 10), ("{k}late", 50), ("{k}prolonged", 50)] {
            pair.a.run(set_for(key, "v", millis));
        }
        let id = pair.begin(&bucket_ranges("k"));
        pair.copy_all(id);
        assert!(tick(&mut pair.b, 100).is_empty());
        assert_eq!(tick(&mut pair.a, 20), ["{k}early"]);
        pair.a.run(set_for("{k}prolonged", "v", 5_000));
        pair.finish(id);
        assert!(tick(&mut pair.a, 1_000).is_empty());
        assert_eq!(tick(&mut pair.b, 1_000), told_there);
        assert_eq!(pair.b.read(&Command::DbSize), Reply::Integer(1));
    }
}

#[test]
fn keys_of_other_databases_move_and_are_counted() {
    let placed = |mut command: Command, database| {
        command.place_in(database);
        command
    };
    let sizes = |replica: &Replica| match replica.read(&Command::DbSizes) {
        Reply::Array(sizes) => [sizes[0].clone(), sizes[3].clone()],
        other => panic!("{other:?}"),
    };
    let counts = |zero, three| [zero, three].map(Reply::Integer);
    let mut pair = Pair::new();
    for (key, database) in [("k", 0), ("k", 3), ("{k}2", 3), ("elsewhere", 3)] {
        pair.a.run(placed(set(key, "v"), database));
    }
    let id = pair.begin(&bucket_ranges("k"));
    pair.a.run(placed(del("{k}2"), 3));
    pair.finish(id);
    let (a, b) = (pair.a.reopened(), pair.b.reopened());
    assert_eq!((sizes(&a), sizes(&b)), (counts(0, 1), counts(1, 1)));
    assert_eq!(b.read(&placed(get("k"), 3)), bulk("v"));
}

#[test]
fn a_retry_is_recognised_where_the_bucket_went() {
    let mut pair = Pair::new();
    let request = |sequence, low| {
        let expires = UnixMillis(START + 1_000);
        SessionRef { client: 7, sequence, lowest_unanswered: low, expires }
    };
    let append = |text: &str| Command::Append { key: b("{k}"), value: b(text) };
    let first = pair.a.run_under(append("a"), Some(request(1, 1)));
    let elsewhere = Command::Append { key: b("other"), value: b("x") };
    pair.a.run_under(elsewhere.clone(), Some(request(2, 1)));
    let id = pair.begin(&bucket_ranges("{k}"));
    pair.copy_all(id);
    let second = pair.a.run_under(append("b"), Some(request(3, 1)));
    // Asked of the destination too early: that is not its answer for ever.
    assert_eq!(pair.b.run_under(append("b"), Some(request(3, 1))), not_yet("{k}"));
    let handoff = hand_off(&mut pair.a, &pair.b, id);
    assert_eq!(pair.a.run_under(append("c"), Some(request(4, 1))), moved("{k}", B, 2));
    pair.copy_all(id);
    pair.b.step(&MoveRecord::Accept { id, handoff });
    assert_eq!(pair.b.run_under(append("b"), Some(request(3, 1))), second);
    assert_eq!(pair.b.run_under(append("a"), Some(request(1, 1))), first);
    assert_eq!(pair.b.run_under(append("c"), Some(request(4, 4))), Reply::Integer(3));
    let late = pair.b.run_under(append("a"), Some(request(1, 1)));
    assert!(error(&late).starts_with("UNKNOWN"));
    assert_eq!(pair.b.read(&get("{k}")), bulk("abc"));
    // And back: what the source was asked in between does not stand in the way.
    pair.a.step(&MoveRecord::Forget { id });
    pair.b.step(&MoveRecord::Close { id });
    let back = begin(&mut pair.b, &mut pair.a, &bucket_ranges("{k}"));
    finish(&mut pair.b, &mut pair.a, back);
    assert_eq!(pair.a.run_under(append("c"), Some(request(4, 4))), Reply::Integer(3));
    let late = pair.a.run_under(append("a"), Some(request(1, 1)));
    assert!(error(&late).starts_with("UNKNOWN"), "acknowledged at the other group");
    assert_eq!(pair.a.read(&get("{k}")), bulk("abc"));
}

#[test]
fn a_full_table_of_sessions_holds_a_copy_up_but_no_hand_off() {
    let mut pair = Pair::new();
    let request = |client| {
        let expires = UnixMillis(START + 1_000);
        SessionRef { client, sequence: 1, lowest_unanswered: 1, expires }
    };
    for client in 100..110 {
        pair.a.run_under(set("{k}", "v"), Some(request(client)));
    }
    // The destination remembers as many others.
    pair.b.time = START;
    let ranges = bucket_ranges("x");
    let id = pair.begin(&ranges);
    pair.finish(id);
    for client in 200..210 {
        let reply = pair.b.run_under(set("x", "v"), Some(request(client)));
        // The copy brought the ten of the source along.
        assert!(error(&reply).starts_with("TRYAGAIN"), "{reply:?}");
    }
    assert_eq!(pair.b.machine.stats().sessions, 10);
    // They are the same clients: there is room for what is known of them.
    let id = pair.begin(&bucket_ranges("{k}"));
    pair.copy_all(id);
    pair.a.tick(1_000);
    assert_eq!(pair.a.machine.stats().sessions, 0);
    let later = |client| SessionRef { expires: UnixMillis(START + 9_000), ..request(client) };
    pair.a.run_under(set("{k}", "v"), Some(later(300)));
    let late = chunk(&pair.b, id, page(&pair.a, &pair.b, id, 1_000));
    assert_eq!(refusal(pair.b.step(&late)), MoveRefusal::NoRoom);
    let handoff = hand_off(&mut pair.a, &pair.b, id);
    pair.copy_all(id);
    assert_eq!(pair.b.machine.stats().sessions, 11, "over its limit, and nothing forgotten");
    assert_eq!(pair.b.step(&MoveRecord::Accept { id, handoff }), MoveReply::Done);
}

#[test]
fn what_comes_is_not_swept_before_its_time_nor_kept_beyond_it() {
    let mut pair = Pair::new();
    // The destination's clock is ahead.
    pair.b.tick(500);
    pair.a.run(set_for("{k}1", "v", 300));
    pair.a.run(set_for("{k}2", "v", 300));
    let id = pair.begin(&bucket_ranges("k"));
    pair.copy_all(id);
    pair.b.tick(1);
    // The key is alive at the source, which makes it live longer.
    let longer = Command::Persist { key: b("{k}1") };
    assert_eq!(pair.a.run(longer), Reply::Integer(1));
    pair.finish(id);
    pair.b.tick(1);
    assert_eq!(pair.b.read(&get("{k}1")), bulk("v"));
    assert_eq!(pair.b.read(&get("{k}2")), Reply::Nil);
    assert_eq!((pair.b.machine.stats().keys, pair.b.meta_rows("due")), (1, 0));
}

#[test]
fn fields_expire_where_their_bucket_has_gone_unless_they_were_prolonged_meanwhile() {
    let mut pair = Pair::new();
    pair.a.run(words("HSET k goes 1 stays 2"));
    pair.a.run(words("HSET {k}all goes 1"));
    pair.a.run(words("HPEXPIRE k 50 FIELDS 2 goes stays"));
    pair.a.run(words("HPEXPIRE {k}all 50 FIELDS 1 goes"));
    let id = pair.begin(&bucket_ranges("k"));
    pair.copy_all(id);
    pair.b.tick(100);
    pair.a.run(words("HPERSIST k FIELDS 1 stays"));
    pair.finish(id);
    assert_eq!(pair.b.read(&words("HKEYS k")), Reply::Array(vec![bulk("stays")]));
    pair.b.tick(2_000);
    assert_eq!((pair.b.machine.stats().keys, pair.b.meta_rows("due")), (1, 0));
}

#[test]
fn functions_go_along_as_they_are_at_the_hand_off_and_older_ones_are_not_taken() {
    let mut pair = Pair::new();
    let id = pair.begin(&Ranges::of([Bucket(0), bucket_of(b"k")]).unwrap());
    pair.copy_all(id);
    // More than fits a page beside the last change.
    let text = format!("#!lua name=l\nredis.register_function('f', type){:2000}", "");
    assert_eq!(pair.a.run(FunctionCommand::Load(b(&text), Policy::Append).into()), bulk("l"));
    pair.a.run(set("k", "v"));
    let wanted = pair.a.read(&FunctionCommand::Dump.into());
    let handoff = hand_off(&mut pair.a, &pair.b, id);
    assert_eq!(copy_all(&pair.a, &mut pair.b, id), 2);
    assert_eq!(pair.b.step(&MoveRecord::Accept { id, handoff }), MoveReply::Done);
    assert!(matches!(pair.a.run(FunctionCommand::Flush.into()), Reply::Redirect(_)));
    pair.b.run(FunctionCommand::Adopt(Bucket(0), Libraries::default()).into());
    assert_eq!(pair.b.reopened().read(&FunctionCommand::Dump.into()), wanted);
}
