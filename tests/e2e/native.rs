//! The native client, with more than one request can carry, and beside a group that is away.

use std::time::Duration;

use bytes::Bytes;
use eraft::client::{Client, ClientError, ClientOptions};
use eraft::database::stored;
use eraft::kv::{Command, Reply, Words};
use eraft::limits::SESSION_REPLIES_MAX;
use eraft::net::tls::{Identity, Role};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::{NODES, Nodes};
use crate::talk::eventually;

pub(crate) async fn connect(nodes: &Nodes, node: u16, timeout: Duration) -> Client {
    let identity = Identity::load(&nodes.folder.join("certs"), Role::Client).expect("a client's");
    let options = ClientOptions { timeout, ..ClientOptions::default() };
    Client::connect([nodes.plain(node)], &identity, options).await.expect("it connects")
}

#[tokio::test]
async fn any_number_of_commands_go_together() {
    let cluster = Cluster::shared();
    let client = connect(&cluster, 1, Duration::from_secs(60)).await;
    let keys = Vec::from_iter((0..2_500).map(|number| Bytes::from(format!("native:{number}"))));
    let adds = keys.iter().zip(0..).map(|(key, by)| Command::IncrBy { key: key.clone(), by });
    let added = client.execute_all(adds.collect()).await;
    assert_eq!(added, Vec::from_iter((0..2_500).map(|sum| Ok(Reply::Integer(sum)))));
    let gets = keys.iter().map(|key| Command::Get { key: key.clone() });
    let got = client.execute_all(gets.collect()).await;
    assert_eq!(got, Vec::from_iter((0..2_500).map(|sum| Ok(Reply::text(sum.to_string())))));
    assert_eq!(client.del(&keys).await, Ok(2_500));
}

#[tokio::test]
async fn large_values_are_written_side_by_side_and_read_together() {
    let cluster = Cluster::start();
    let client = connect(&cluster, 1, Duration::from_secs(60)).await;
    // Twenty of one group, and some of each.
    let key = |n| if n < 20 { format!("{{large}}:{n}") } else { format!("large:{n}") };
    let keys = Vec::from_iter((0..24).map(key).map(Bytes::from));
    let value = Bytes::from(vec![7; 7 << 20]);
    let mut writing = JoinSet::new();
    for key in &keys {
        let (client, key, value) = (client.clone(), key.clone(), value.clone());
        writing.spawn(async move { client.put(key, value).await });
    }
    assert_eq!(writing.join_all().await, vec![Ok(()); keys.len()]);
    let gets = keys.iter().map(|key| Command::Get { key: key.clone() });
    for got in client.execute_all(gets.collect()).await {
        assert!(got.expect("it is read") == Reply::Bulk(value.clone()));
    }
    // A group keeps fewer replies than these, and takes no writes while it has no room for more.
    let client = connect(&cluster, 1, Duration::from_secs(30)).await;
    let takes = keys.iter().map(|key| Command::GetDel { key: key.clone() });
    for got in client.execute_all(takes.collect()).await {
        assert!(got.expect("it is taken") == Reply::Bulk(value.clone()));
    }
    let other = connect(&cluster, 2, Duration::from_secs(10)).await;
    assert_eq!(other.put(keys[0].clone(), "small").await, Ok(()));
}

#[tokio::test]
async fn what_would_stop_every_replica_is_refused() {
    let cluster = Cluster::start_plain(gate::little());
    let client = connect(&cluster, 1, Duration::from_secs(10)).await;
    let add = |key| Command::IncrBy { key, by: 1 };
    let wrap = |inner, _| Command::Together { watched: Vec::new(), commands: vec![inner] };
    assert!(client.execute((0..100).fold(add("k".into()), wrap)).await.is_err());
    let once = stored(2, &"k".into());
    let twice = client.execute(add(stored(1, &once))).await;
    assert!(matches!(twice, Err(ClientError::Rejected(it)) if it.text.contains("reserved")));
    assert_eq!(client.execute(add(once)).await, Ok(Reply::Integer(1)));
    assert_eq!(client.execute(add("k".into())).await, Ok(Reply::Integer(1)));
}

#[tokio::test]
async fn draws_are_by_chance() {
    let cluster = Cluster::shared();
    let client = connect(&cluster, 1, Duration::from_secs(60)).await;
    let words = |line: &str| {
        let words = line.split(' ').map(|word| Bytes::from(word.to_owned()));
        Command::Words(Words::new(words.collect()).expect("a command"))
    };
    assert_eq!(client.execute(words("SADD native:lots a b c d")).await, Ok(Reply::Integer(4)));
    let drawn = client.execute_all(vec![words("SRANDMEMBER native:lots"); 50]).await;
    assert!(drawn.iter().all(Result::is_ok) && drawn.iter().any(|one| *one != drawn[0]));
}

#[tokio::test]
async fn a_group_that_is_away_keeps_back_nothing_of_the_others() {
    let cluster = Cluster::start_with(gate::little(), &["--replication", "1"]);
    let mut led = Vec::new();
    eventually("two nodes have a group each", || {
        let own = |node| Some((node, Bytes::from(cluster.key_led_by(node)?)));
        led = Vec::from_iter((1..=NODES).filter_map(own));
        led.len() == 2
    });
    let [(here, key), (there, lost)] = &led[..] else { unreachable!("they were counted") };
    cluster.kill(*there);
    let client = connect(&cluster, *here, Duration::from_secs(6)).await;
    // More than a connection has streams; each would be held for longer than its caller waits.
    let mut given_up = JoinSet::new();
    for (client, lost) in std::iter::repeat_n((client.clone(), lost.clone()), 200) {
        given_up.spawn(async move { timeout(Duration::from_millis(500), client.get(lost)).await });
    }
    given_up.join_all().await;
    let both =
        vec![Command::IncrBy { key: key.clone(), by: 1 }, Command::Get { key: lost.clone() }];
    let both = client.execute_all(both).await;
    assert!(matches!(both[..], [Ok(Reply::Integer(1)), Err(ClientError::NotDone(_))]), "{both:?}");

    // Callers who wait on would have them all, for seconds each.
    let client = connect(&cluster, *here, Duration::from_secs(60)).await;
    let mut waiting = JoinSet::new();
    for (client, lost) in std::iter::repeat_n((client.clone(), lost.clone()), 600) {
        waiting.spawn(async move { client.get(lost).await });
    }
    for _ in 0..20 {
        assert_eq!(client.get(key.clone()).await, Ok(Some("1".into())));
        tokio::task::yield_now().await;
    }
    assert!(waiting.try_join_next().is_none(), "the others have waited for their time-out");
    waiting.shutdown().await;

    // More than a group keeps replies behind a write that is not answered.
    let add = Command::IncrBy { key: key.clone(), by: 1 };
    tokio::select! {
        biased;
        put = client.put(lost.clone(), "v") => panic!("the others have waited for {put:?}"),
        added = client.execute_all(vec![add; 2 * SESSION_REPLIES_MAX]) => {
            let sum = 2 * SESSION_REPLIES_MAX as i64 + 1;
            assert_eq!(added.last(), Some(&Ok(Reply::Integer(sum))));
        }
    }
}
