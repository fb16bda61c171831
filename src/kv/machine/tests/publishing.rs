//! What scripts and transactions publish is told beside their replies, once.

use super::runaways::together;
use super::{Replica, b, parsed, set};
use crate::kv::{Command, EntryBuilder, News, Reply, ReplyError, SAID_LEVEL, SessionRef};
use crate::shard::{LEVEL_NEWEST, bucket_of};
use crate::time::UnixMillis;

fn script(payload: &str, result: &str) -> Command {
    parsed(&["EVAL", &format!("redis.call('publish', 'c', '{payload}') return {result}"), "0"])
}

#[test]
fn messages_are_in_order_and_a_retry_has_none() {
    let mut replica = Replica::new();
    let plain = Command::Publish(News { channel: b("c"), payload: b("2"), is_sharded: false });
    let commands = [
        set("k", "v"),
        together(vec![script("1", "7"), plain, script("3", "8")]),
        script("4", "redis.error_reply('TRYAGAIN later')"),
    ];
    let expires = UnixMillis(replica.time + 1_000);
    let mut entry = EntryBuilder::new(UnixMillis(replica.time)).of_level(SAID_LEVEL);
    for (sequence, command) in (1..).zip(&commands) {
        entry
            .push(command, Some(SessionRef { client: 1, sequence, lowest_unanswered: 1, expires }));
    }
    let entry = entry.finish();
    let own = Reply::Published(Vec::new(), Box::new(ReplyError::new("TRYAGAIN", "later").into()));
    let replies = [Reply::Ok, Reply::Array([7, 0, 8].map(Reply::Integer).into()), own];
    assert_eq!(replica.apply(&entry), replies);
    let said = replica.machine.take_said().into_iter();
    assert_eq!(
        Vec::from_iter(said.map(|one| (one.news.payload, one.reply, one.place))),
        [(b("1"), 1, None), (b("2"), 1, Some(1)), (b("3"), 1, None), (b("4"), 2, None)]
    );
    assert_eq!(replica.apply(&entry), replies);
    assert_eq!(replica.machine.take_said(), []);
}

#[test]
fn below_that_level_they_are_part_of_the_reply() {
    let mut replica = Replica::new();
    let reply = replica.run_at(SAID_LEVEL - 1, &script("1", "7"));
    assert!(matches!(reply, Reply::Published(news, _) if news.len() == 1));
    assert_eq!(replica.machine.take_said(), []);
}

#[test]
fn a_message_behind_a_write_is_sent_on_with_it() {
    let news = News { channel: b("c"), payload: b("done"), is_sharded: false };
    let (write, bucket) = (set("k", "v"), bucket_of(b"k"));
    let message = together(vec![Command::At(bucket), Command::Publish(news)]);
    assert_eq!(message.bucket(), Some(bucket), "its kept reply moves with that");
    let [mut elsewhere, mut home] = [0, bucket.0].map(|it| Replica::with_buckets([it]));
    assert_eq!(elsewhere.run_at(LEVEL_NEWEST, &write), elsewhere.run_at(LEVEL_NEWEST, &message));
    home.run_at(LEVEL_NEWEST, &message);
    assert_eq!([elsewhere, home].map(|mut it| it.machine.take_said().len()), [0, 1]);
}
