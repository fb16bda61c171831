//! Key events and CLIENT TRACKING: a change at one node is heard at all, also where no replica is.

use crate::cluster::Cluster;
use crate::gate;
use crate::reply::Reply;
use crate::resp::Client;
use crate::talk::{next, says, until};
use crate::tracer::Tracer;

/// A client that keeps a copy of one key.
pub(crate) struct Cache {
    client: Client,
    key: String,
    /// How often it was told of that key by name.
    named: usize,
}

impl Cache {
    /// Of `k`.
    pub(crate) fn new(client: Client, mode: &str) -> Self {
        Self::of("k", client, mode)
    }

    pub(crate) fn of(key: &str, mut client: Client, mode: &str) -> Self {
        client.line("HELLO 3");
        says(&mut client, &format!("CLIENT TRACKING ON{mode}"), "+OK");
        let mut cache = Self { client, key: key.to_owned(), named: 0 };
        cache.read();
        cache
    }

    fn read(&mut self) -> String {
        until("the key is read", || {
            let mut reply = self.client.command(&["GET", &self.key]);
            while let Reply::Push(_) = reply {
                reply = self.client.read().expect("the reply comes");
            }
            (!reply.is_error()).then(|| reply.text())
        })
    }

    /// It reads only when it is told to.
    pub(crate) fn comes_to(&mut self, value: &str) {
        loop {
            let told = next(&mut self.client);
            assert!(told.contains("invalidate"), "{told}");
            self.named += usize::from(told.contains(&format!("{:?}", self.key)));
            if self.read() == value {
                return;
            }
        }
    }
}

#[test]
fn no_copy_stays_out_of_date_while_a_leader_dies() {
    let cluster = Cluster::start_wide(gate::half(), 4, 3);
    let leads = |node: &u16| cluster.cluster_client(*node).line("SET k first").is_ok();
    let leader = until("somebody leads", || (1..=4).find(leads));
    let others: Vec<_> = (1..=4).filter(|node| *node != leader).collect();
    let modes = others.iter().flat_map(|node| ["", " BCAST PREFIX k"].map(|mode| (*node, mode)));
    let mut caches: Vec<_> =
        modes.map(|(node, mode)| Cache::new(cluster.client(node), mode)).collect();
    let mut writer = cluster.client(others[0]);
    for round in 0..20 {
        if round == 10 {
            cluster.kill(leader);
        }
        until("it is written", || writer.line(&format!("SET k {round}")).is_ok().then_some(()));
        caches.iter_mut().for_each(|cache| cache.comes_to(&round.to_string()));
    }
    assert!(caches.iter().all(|cache| cache.named > 0));
}

#[test]
fn no_copy_stays_out_of_date_at_a_node_whose_disk_is_stuck() {
    let cluster = Cluster::start_plain(gate::half());
    let status = cluster.wait_until_settled();
    let leader = status.group(1).leader.expect("it is led");
    let (mut writer, follower) = (cluster.client(leader), leader % 3 + 1);
    says(&mut writer, "SET k first", "+OK");
    let mut cache = Cache::new(cluster.client(follower), "");
    let stuck = ["-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=60000000"];
    let Some(_stuck) = Tracer::attach(cluster.process(follower), &stuck) else { return };
    for value in ["second", "third"] {
        until("it is written", || writer.line(&format!("SET k {value}")).is_ok().then_some(()));
        cache.comes_to(value);
    }
}

#[test]
fn listeners_hear_of_keys_at_every_node() {
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(1);
    says(&mut cluster.client(2), "CONFIG SET notify-keyspace-events Ex$", "+OK");
    says(&mut client, "CONFIG GET notify-*", "$xE");
    let mut listeners = [1, 2, 3].map(|node| cluster.client(node));
    listeners.iter_mut().for_each(|listener| says(listener, "PSUBSCRIBE __key*", ":1"));
    let mut redirect = cluster.client(1);
    says(
        &mut client,
        &format!("CLIENT TRACKING ON REDIRECT {}", redirect.line("CLIENT ID").text()),
        "+OK",
    );
    redirect.line("SUBSCRIBE __redis__:invalidate");
    says(&mut client, "GET k", "nil");
    says(&mut client, "SET k v PX 1", "+OK");
    assert!(next(&mut redirect).starts_with(r#"["message", "__redis__:invalidate""#));
    for listener in &mut listeners {
        for event in ["set", "expired"] {
            assert_eq!(
                next(listener),
                format!(r#"["pmessage", "__key*", "__keyevent@0__:{event}", "k"]"#)
            );
        }
    }
    // Of a script's keys only those that it reads.
    says(&mut client, "EVAL return{redis.call('strlen',KEYS[2])} 2 {k}named {k}read", "[:0]");
    says(&mut client, "MSET {k}named 1 {k}read 1", "+OK");
    let told = std::iter::repeat_with(|| next(&mut redirect)).find(|told| told.contains("{k}"));
    assert!(told.is_some_and(|told| told.contains("{k}read")));
}

#[test]
fn client_caching_is_for_the_next_command_alone() {
    let cluster = Cluster::shared();
    for lines in [
        "CLIENT TRACKING ON OPTOUT, CLIENT CACHING NO, GETRANGE a x y",
        "CLIENT TRACKING ON OPTOUT, MULTI, CLIENT CACHING NO, EXEC",
        "CLIENT TRACKING ON OPTIN, CLIENT CACHING YES, CLIENT TRACKING ON OPTIN",
    ] {
        let mut client = cluster.client(2);
        for line in format!("HELLO 3, {lines}, GET tracking:k").split(", ") {
            client.line(line);
        }
        says(&mut cluster.client(1), "SET tracking:k v", "+OK");
        assert!(next(&mut client).contains("invalidate"), "{lines}");
    }
}

#[test]
fn a_transaction_may_say_how_its_connection_is_to_go_on() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(2);
    for line in ["MULTI", "READONLY", "HELLO 3", "CLIENT TRACKING ON OPTIN"] {
        assert!(!client.line(line).is_error(), "{line}");
    }
    says(&mut client, "EXEC", "proto");
    for line in ["MULTI", "CLIENT CACHING YES", "GET tracking:within", "EXEC"] {
        client.line(line);
    }
    says(&mut cluster.client(1), "SET tracking:within v", "+OK");
    assert!(next(&mut client).contains("invalidate"));
}

#[test]
fn a_key_that_is_read_behind_its_write_stays_tracked() {
    // A leader tells of a change before it answers.
    let cluster = Cluster::start_wide(gate::little(), 1, 1);
    let mut client = cluster.client(1);
    for line in ["HELLO 3", "CLIENT TRACKING ON", "MULTI", "SET k 1", "GET k", "EXEC"] {
        assert!(!client.line(line).is_error(), "{line}");
    }
    assert!(next(&mut client).contains("invalidate"));
    says(&mut cluster.client(1), "SET k 2", "+OK");
    assert!(next(&mut client).contains("invalidate"));
    // In the other order the copy is out of date at once.
    client.send(b"GET k\r\nSET k 3\r\n").expect("taken");
    assert_eq!([(); 3].map(|()| next(&mut client)).concat().matches("invalidate").count(), 1);
    says(&mut cluster.client(1), "SET k 4", "+OK");
    says(&mut client, "PING", "+PONG");
}
