//! A user who is limited to `app:*` reads, writes and learns nothing else.

use crate::cluster::Cluster;
use crate::gate;
use crate::resp::{Client, request};
use crate::talk::{next, says};
use bytes::Bytes;
use eraft::kv::spec::Found;

/// Stands in each value of others, and in the name of a key that the user never names.
const SECRET: &str = "treasure";
/// `K` stands for a key, which is named after the group of commands that work on it.
const VALUES: [(&str, &str); 6] = [
    ("string", "SET K treasure"),
    ("hash", "HSET K 1 treasure"),
    ("list", "RPUSH K treasure"),
    ("set", "SADD K treasure"),
    ("sorted-set", "ZADD K 1 treasure"),
    ("stream", "XADD K 1 1 treasure"),
];
/// What follows a command's name: `K` is another's key, `A` one of the user's.
#[rustfmt::skip]
const SHAPES: &[&str] = &[
    "", "*", "0", "0 1", "0 COUNT 1000", "everything", "K", "K 1", "K 0 -1", "K - +", "K 1 1 1", "K 1 1 1 1", "K 1 1 1 1 1 1",
    "K 1 1 1 1 1 1 1", "A K", "K A", "A K 1", "A K 0 -1", "K A LEFT LEFT", "A K LEFT LEFT 1", "A 1 K", "A 1 K 1", "1 K",
    "1 K LEFT", "2 A K", "1 1 K", "1 1 K LEFT", "OR A K", "STREAMS K 0", "GROUP g c STREAMS K >", "app:names GET other:* ALPHA",
    "app:names ALPHA STORE A STORE K", "app:places 1 1 1 km STORE A STORE K",
];

fn cluster() -> (Cluster, Client) {
    let cluster = Cluster::start_wide(gate::half(), 1, 1);
    let mut admin = cluster.client(1);
    // Without what makes an administrator, and what would end the test.
    says(
        &mut admin,
        "ACL SETUSER app on nopass ~app:* &* +@all -acl|setuser -shardgroup -shutdown",
        "+OK",
    );
    says(&mut admin, "CONFIG SET notify-keyspace-events KEA slowlog-log-slower-than 0", "+OK");
    for (group, line) in VALUES {
        assert!(!admin.line(&line.replace('K', &format!("other:{group}"))).is_error());
    }
    for line in ["SET treasure 1", "RPUSH app:names string", "GEOADD app:places 1 1 a"] {
        assert!(!admin.line(line).is_error());
    }
    (cluster, admin)
}

fn user(cluster: &Cluster) -> Client {
    let mut client = cluster.client(1);
    says(&mut client, "AUTH app any", "+OK");
    client
}

/// All that the user gets for these lines.
fn heard(cluster: &Cluster, lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut client = user(cluster);
    let encoded =
        |line: String| request(&line.split_whitespace().map(str::as_bytes).collect::<Vec<_>>());
    client
        .send(&lines.chain(["QUIT".into()]).flat_map(encoded).collect::<Vec<_>>())
        .expect("it reads");
    std::iter::from_fn(|| client.read().ok()).map(|reply| reply.to_string()).collect()
}

/// The command in each shape that it takes, and whether that names another's key.
fn attempts(found: Found) -> Vec<(String, bool)> {
    let group = VALUES.iter().map(|(group, _)| *group).find(|group| *group == found.spec().group);
    let other = format!("other:{}", group.unwrap_or("string"));
    let name = found.full_name();
    let attempt = |shape: &&str| {
        let words = name.split('|').chain(shape.split_whitespace());
        let words: Vec<_> = words
            .map(|word| match word {
                "K" => &other,
                "A" => "app:k",
                word => word,
            })
            .collect();
        let bytes: Vec<_> = words.iter().map(|word| Bytes::from(word.to_string())).collect();
        let is_named =
            found.spec().group != "pubsub" && found.spec().keys_of(&bytes).any(|key| *key == other);
        found.spec().takes(words.len()).then(|| (words.join(" "), is_named))
    };
    SHAPES.iter().filter_map(attempt).collect()
}

#[test]
fn by_no_command_alone_in_a_transaction_a_script_or_a_function() {
    let (cluster, mut admin) = cluster();
    let state = |admin: &mut Client| {
        let keys = admin.line("KEYS [^a]*");
        let asked = keys
            .items()
            .iter()
            .flat_map(|key| ["DUMP", "PTTL"].map(|it| format!("{it} {}", key.text())));
        asked.map(|line| (admin.line(&line), line)).collect::<Vec<_>>()
    };
    let before = state(&mut admin);
    assert_eq!(before.len(), 2 * (VALUES.len() + 1));
    let library = "#!lua name=l\nredis.register_function('f', function(_, a) return redis.call(unpack(a)) end)";
    for found in Found::with_subcommands() {
        assert!(!admin.command(&["FUNCTION", "LOAD", "REPLACE", library]).is_error());
        let (attempts, name) = (attempts(found), found.full_name());
        let has_keys = !found.spec().keys.is_empty() && found.spec().group != "pubsub";
        assert!(
            !attempts.is_empty() && has_keys == attempts.iter().any(|it| it.1),
            "no shape fits {name}"
        );
        for way in ["_", "MULTI;_;EXEC", "EVAL return(redis.call(unpack(ARGV))) 0 _", "FCALL f 0 _"]
        {
            let lines = attempts
                .iter()
                .flat_map(|(line, _)| way.split(';').map(|it| it.replace('_', line)));
            let replies = heard(&cluster, lines);
            assert!(
                !replies.is_empty() && !replies.concat().contains(SECRET),
                "{name} in {way}: {replies:?}"
            );
            let replies: Vec<_> =
                replies.chunks(way.split(';').count()).map(<[_]>::concat).collect();
            for (place, (line, _)) in attempts.iter().enumerate().filter(|(_, it)| it.1) {
                let is_denied = ["No permissions", "not allowed from script"]
                    .iter()
                    .any(|it| replies[place].contains(it));
                assert!(is_denied, "{line} in {way}: {}", replies[place]);
            }
        }
    }
    assert_eq!(state(&mut admin), before);
}

#[test]
fn by_no_count_event_or_invalidation() {
    let (cluster, mut admin) = cluster();
    let [mut client, mut listener, mut tracker] = [(); 3].map(|()| user(&cluster));
    for line in [
        "DBSIZE",
        "SWAPDB 0 1",
        "RANDOMKEY",
        "CLUSTER COUNTKEYSINSLOT 1",
        "CLUSTER GETKEYSINSLOT 1 1",
        "MONITOR",
    ] {
        says(&mut client, line, "NOPERM");
    }
    assert!(!client.line("INFO").text().contains("db0:"));
    says(&mut client, "SCAN 0 COUNT 1000", "app:names");
    says(&mut client, "EVAL return(redis.call('KEYS','*')) 0", "app:names");
    listener.line("PSUBSCRIBE *");
    tracker.line("HELLO 3");
    says(&mut tracker, "CLIENT TRACKING ON BCAST", "+OK");
    says(&mut admin, "SET treasure 2", "+OK");
    says(&mut client, "SET app:k 2", "+OK");
    let keys = std::iter::repeat_with(|| next(&mut tracker))
        .find(|told| told.contains(", ["))
        .expect("keys");
    for message in [next(&mut listener), next(&mut listener), keys] {
        assert!(message.contains("app:k") && !message.contains(SECRET), "{message}");
    }
    // A group may have the name of the word before the keys.
    says(&mut client, "XREADGROUP COUNT 1 GROUP streams c STREAMS app:s >", "NOGROUP");
    says(&mut client, "XREADGROUP COUNT 1 GROUP streams app:c STREAMS other:s >", "NOPERM");
    // Rights that go between MULTI and EXEC are gone.
    client.line("MULTI");
    says(&mut client, "GET app:k", "QUEUED");
    says(&mut admin, "ACL SETUSER app resetkeys", "+OK");
    says(&mut client, "EXEC", "NOPERM");
}
