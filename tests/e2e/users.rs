//! Users: the same at every node, whatever it has missed.

use std::time::Instant;

use eraft::limits::REQUEST_TIMEOUT;
use nix::sys::signal::Signal;

use crate::cluster::Cluster;
use crate::newcomer::Newcomer;
use crate::nodes::NODES;
use crate::resp::{Client, request};
use crate::talk::{eventually, next, says, until};
use crate::{gate, outside, process};

/// How the SHA-256 of `secret` begins.
const HASH: &str = "2bb80d537b1da3e3";

#[test]
fn a_change_is_in_force_everywhere_when_it_is_answered_and_leaves_a_trace() {
    let cluster = Cluster::start_plain(gate::little());
    let mut admin = cluster.client(1);
    says(&mut admin, "ACL SETUSER ada on >secret ~* &* +@all", "+OK");
    says(&mut admin, "AUTH ada secret", "+OK");
    says(&mut admin, "ACL GETUSER ada", HASH);
    for node in 1..=NODES {
        says(
            &mut admin,
            &format!("ACL SETUSER app reset on >word{node} ~* &news +@read +subscribe"),
            "+OK",
        );
        let mut client = cluster.client(node);
        says(&mut client, &format!("AUTH app word{}", node - 1), "WRONGPASS");
        says(&mut client, &format!("AUTH app word{node}"), "+OK");
        says(&mut client, "GET k", "nil");
        says(&mut client, "SET k v", "NOPERM");
    }
    says(&mut admin, "ACL LOG 1", r#""object", "set", "username", "app""#);
    for change in ["ACL SETUSER app resetchannels &other", "ACL DELUSER app"] {
        let mut listener = cluster.client(3);
        says(&mut listener, "AUTH app word3", "+OK");
        listener.line("SUBSCRIBE news");
        assert!(!admin.line(change).is_error() && listener.closed(), "{change}");
    }
    says(&mut admin, "FLUSHALL", "+OK");
    let history = outside::text(&cluster.ctl(&["history"]));
    assert!(
        history.contains("redis:ada@127.0.0.1") && history.contains("ACL DELUSER app"),
        "{history}"
    );
    let log = std::fs::read_to_string(cluster.folder.join("node-1/log")).expect("a log");
    for line in [
        "audit: FLUSHALL user=\"ada\"",
        "audit: ACL DELUSER app",
        "audit: failed login user=\"app\"",
    ] {
        assert!(log.contains(line), "{line}: {log}");
    }
    let told = [history, log, outside::text(&cluster.ctl(&["--json", "query"]))].concat();
    assert!(
        !told.contains(HASH) && !told.contains("secret\"") && !told.contains("word3"),
        "{told}"
    );
}

#[test]
fn the_default_for_channels_holds_for_selectors() {
    let cluster = Cluster::start_plain(gate::little());
    let mut admin = cluster.client(1);
    for (default, judged) in [("resetchannels", "no permissions"), ("allchannels", "+OK")] {
        says(&mut admin, &format!("CONFIG SET acl-pubsub-default {default}"), "+OK");
        says(&mut admin, "ACL SETUSER app reset (+publish)", "+OK");
        says(&mut admin, "ACL DRYRUN app PUBLISH c m", judged);
    }
}

#[test]
fn of_changes_at_several_nodes_at_once_none_is_lost() {
    let cluster = Cluster::start_plain(gate::little());
    std::thread::scope(|scope| {
        for (node, mut client) in (1..=NODES).map(|node| (node, cluster.client(node))) {
            scope.spawn(move || {
                (0..5).for_each(|round| {
                    says(&mut client, &format!("ACL SETUSER u ~{node}:{round}"), "+OK")
                })
            });
        }
    });
    let user = cluster.client(1).line("ACL GETUSER u").to_string();
    assert_eq!(user.matches('~').count(), 15, "{user}");
}

#[test]
fn changes_that_find_no_config_group_time_out_side_by_side() {
    let cluster = Cluster::start_plain(gate::little());
    let mut clients = Vec::from_iter((0..4).map(|_| cluster.client(1)));
    says(&mut clients[0], "CONFIG SET timeout 100", "+OK");
    cluster.kill(2);
    cluster.kill(3);
    let began = Instant::now();
    for client in &mut clients {
        client.send(b"CONFIG SET timeout 200\r\n").expect("it listens");
    }
    for client in &mut clients {
        let told = next(client);
        assert!(told.starts_with("-TRYAGAIN"), "{told}");
    }
    assert!(began.elapsed() < 2 * REQUEST_TIMEOUT, "one has waited for another's time-out");
}

/// From the first moment in which it listens.
fn lets_in_only_with_the_password(address: &str) {
    until("it asks for the password", || {
        let reply = Client::connect(address).ok()?.try_command(&[b"GET", b"k"]).ok()?;
        assert!(reply.is_error(), "{address} has let a stranger in: {reply}");
        reply.text().starts_with("NOAUTH").then_some(())
    });
    until("it takes the password", || {
        let mut client = Client::connect(address).ok()?;
        client.line("AUTH secret");
        (client.try_command(&[b"GET", b"k"]).ok()?.text() == "v").then_some(())
    });
}

#[test]
fn a_node_that_has_missed_the_password_lets_nobody_in_without_it() {
    let mut cluster = Cluster::start_plain(gate::little());
    let mut admin = cluster.client(1);
    says(&mut admin, "SET k v", "+OK");
    cluster.kill(3);
    until("the password is set", || {
        admin.line("CONFIG SET requirepass secret").is_ok().then_some(())
    });
    cluster.kill(1);
    cluster.kill(2);
    // Alone it cannot know, and what it is asked meanwhile is not carried out when the others come.
    cluster.revive(3);
    let mut stranger = until("it listens", || Client::connect(&cluster.plain(3)).ok());
    stranger.send(&request(&[b"DEL", b"k"])).expect("it reads");
    // For longer than it waits for the config group.
    std::thread::sleep(std::time::Duration::from_millis(3_200));
    cluster.revive(1);
    cluster.revive(2);
    let reply = stranger.read();
    assert!(reply.is_err() || stranger.closed(), "{reply:?}");
    (1..=NODES).for_each(|node| lets_in_only_with_the_password(&cluster.plain(node)));
    let fourth = Newcomer::start(&cluster, 4);
    lets_in_only_with_the_password(&fourth.plain());
    // The way back for who has lost it.
    let reset = cluster.ctl(&["reset-default-user"]);
    assert!(reset.status.success(), "{}", outside::text(&reset));
    assert_eq!(fourth.client().line("GET k").text(), "v");
}

#[test]
fn a_node_that_was_frozen_keeps_no_login_with_the_old_password() {
    let cluster = Cluster::start_plain(gate::half().steady());
    let frozen = cluster.wait_until_settled().group(0).leader.expect("somebody leads") % 3 + 1;
    let (mut admin, mut client) = (cluster.client(frozen % 3 + 1), cluster.client(frozen));
    says(&mut admin, "ACL SETUSER app on >old +@all", "+OK");
    process::signal(cluster.process(frozen), Signal::SIGSTOP);
    // It is answered once that node is waited for no longer.
    says(&mut admin, "ACL SETUSER app resetpass >new", "+OK");
    client.send(b"AUTH app old\r\nPING\r\n").expect("its socket takes it");
    process::signal(cluster.process(frozen), Signal::SIGCONT);
    let is_in = client.read().is_ok_and(|reply| reply.is_ok());
    eventually("it is let go", || !is_in || client.try_command(&[b"PING"]).is_err());
}

#[test]
fn a_transaction_is_weighed_with_all_that_it_keeps() {
    let cluster = Cluster::start_plain(gate::little());
    let mut client = cluster.client(1);
    let patterns: String = (0..200).map(|n| format!(" ~{n:0100}")).collect();
    says(&mut client, &format!("ACL SETUSER app on >word +@all{patterns}"), "+OK");
    says(&mut client, "AUTH app word", "+OK");
    let long = "x".repeat(1 << 20);
    for (words, most) in [(&["EVAL", "return 1", "0"][..], 1_000), (&["AUTH", &long], 130)] {
        says(&mut client, "MULTI", "+OK");
        let refusal = (0..most).map(|_| client.command(words)).find(|reply| reply.is_error());
        assert!(refusal.expect("there is an end").to_string().contains("too large"));
        says(&mut client, "EXEC", "EXECABORT");
    }
}

#[test]
fn an_exec_that_is_refused_ends_the_transaction() {
    let cluster = Cluster::start_wide(gate::little(), 1, 1);
    let mut client = cluster.client(1);
    says(&mut client, "ACL SETUSER app on >word ~* +@all -exec", "+OK");
    says(&mut client, "AUTH app word", "+OK");
    says(&mut client, "MULTI", "+OK");
    says(&mut client, "SET k queued", "QUEUED");
    says(&mut client, "EXEC", "EXECABORT Transaction discarded because of: NOPERM");
    says(&mut client, "SET k direct NX", "+OK");
}

#[test]
fn a_node_that_starts_alone_can_be_looked_at_and_stopped() {
    let mut cluster = Cluster::start_plain(gate::little());
    cluster.stop();
    let process = cluster.revive(1);
    let mut client = until("it listens", || Client::connect(&cluster.plain(1)).ok());
    until("it has read its table", || (!client.line("CLUSTER INFO").is_error()).then_some(()));
    says(&mut client, "CLIENT LIST", "cmd=client|list");
    // Clients set a connection up only once: it ends, if that cannot be done.
    let [mut selects, mut listens] =
        [&b"SELECT 3\r\nPING\r\n"[..], b"SUBSCRIBE news\r\n"].map(|lines| {
            let mut other =
                Client::connect_with(&cluster.plain(1), crate::talk::LIMIT).expect("it listens");
            other.send(lines).expect("it reads");
            other
        });
    assert!(selects.read().expect("a reply").text().starts_with("CLUSTERDOWN"));
    assert!(selects.closed() && listens.closed());
    client.send(&request(&[b"SHUTDOWN"])).expect("it takes commands");
    crate::process::wait_until_gone(process, crate::talk::LIMIT);
}
