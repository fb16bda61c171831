//! `CLUSTER …` tells the truth: what it says of each bucket is what the cluster ports do.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::Cluster;
use crate::gate;
use crate::helpers::{GROUP, places};
use crate::moves;
use crate::nodes::{NODES, Nodes};
use crate::reply::Reply;
use crate::resp::{Client, slot};
use crate::talk::{eventually, next, says, until};

const SLOTS: usize = 16_384;

/// Which port serves each slot, by `CLUSTER SLOTS` of one connection. All nodes must stand in it, each either as a
/// master or as a replica.
fn masters(client: &mut Client) -> Vec<u16> {
    let mut ports = vec![0u16; SLOTS];
    let (mut leading, mut following) = (BTreeSet::new(), BTreeSet::new());
    for range in client.line("CLUSTER SLOTS").items() {
        let items = range.items();
        let (from, to) = (items[0].integer() as usize, items[1].integer() as usize);
        assert!(from <= to && to < SLOTS, "{range}");
        for server in &items[2..] {
            assert_eq!(server.items()[0].text(), "127.0.0.1", "{range}");
            assert_eq!(server.items()[2].text().len(), 40, "a node id is 40 characters: {range}");
        }
        leading.insert(items[2].items()[1].integer());
        following.extend(items[3..].iter().map(|server| server.items()[1].integer()));
        for port in &mut ports[from..=to] {
            assert_eq!(*port, 0, "a slot stands in two ranges: {range}");
            *port = items[2].items()[1].integer() as u16;
        }
    }
    assert!(ports.iter().all(|&port| port != 0), "every slot is served");
    ports
}

#[test]
fn slots_name_the_nodes_that_answer() {
    let cluster = Cluster::shared();
    cluster.wait_until_settled();
    let ports = masters(&mut cluster.client(1));
    for node in 1..=NODES {
        assert_eq!(masters(&mut cluster.client(node)), ports, "plain port of node {node}");
        assert_eq!(
            masters(&mut cluster.cluster_client(node)),
            ports,
            "cluster port of node {node}"
        );
    }
    let leading: BTreeSet<u16> = ports.iter().copied().collect();
    assert!(leading.len() >= 2, "two groups are led by two nodes: {leading:?}");

    for n in 0..200 {
        let key = format!("truth:{n}");
        let expected = ports[usize::from(slot(&key))];
        for node in 1..=NODES {
            let port = cluster.ports.redis + 1000 + node - 1;
            let reply = cluster.cluster_client(node).command(&["GET", &key]);
            if port == expected {
                assert_eq!(reply, Reply::Nil, "{key} on node {node}");
            } else {
                let moved = format!("MOVED {} 127.0.0.1:{expected}", slot(&key));
                assert_eq!(reply, Reply::Error(moved), "{key} on node {node}");
            }
        }
    }
}

#[test]
fn shards_say_the_same() {
    let cluster = Cluster::shared();
    cluster.wait_until_settled();
    let ports = masters(&mut cluster.client(1));
    let mut seen = vec![0u16; SLOTS];
    for shard in cluster.client(2).line("CLUSTER SHARDS").items() {
        let nodes = shard.get("nodes").expect("nodes").items();
        let masters: Vec<&Reply> = nodes
            .iter()
            .filter(|node| node.get("role").expect("a role").text() == "master")
            .collect();
        let slots = shard.get("slots").expect("slots").items();
        if slots.is_empty() {
            continue;
        }
        assert_eq!(masters.len(), 1, "{shard}");
        for node in nodes {
            for field in ["id", "port", "ip", "endpoint", "role", "replication-offset", "health"] {
                assert!(node.get(field).is_some(), "no {field} in {node}");
            }
        }
        for range in slots.chunks(2) {
            for slot in range[0].integer()..=range[1].integer() {
                seen[slot as usize] = masters[0].get("port").expect("a port").integer() as u16;
            }
        }
    }
    assert_eq!(seen, ports);
}

#[test]
fn nodes_say_the_same() {
    let cluster = Cluster::shared();
    cluster.wait_until_settled();
    let ports = masters(&mut cluster.client(1));
    let mut ids = BTreeSet::new();
    for node in 1..=NODES {
        let mut client = cluster.cluster_client(node);
        let own = client.line("CLUSTER MYID").text();
        assert_eq!(own.len(), 40, "{own}");
        assert!(ids.insert(own.clone()), "two nodes have one id");
        let text = client.line("CLUSTER NODES").text();
        assert_eq!(text.lines().count(), usize::from(NODES), "{text}");
        let mut seen = vec![0u16; SLOTS];
        let mut masters = BTreeSet::new();
        let mut follows = Vec::new();
        for line in text.lines() {
            let fields: Vec<&str> = line.split(' ').collect();
            assert!(fields.len() >= 8, "{line}");
            let (address, bus) = fields[1].split_once('@').expect("address@bus");
            let port: u16 = address.rsplit_once(':').expect("host:port").1.parse().expect("a port");
            assert!(bus.split(',').next().expect("a bus port").parse::<u16>().is_ok(), "{line}");
            let flags: Vec<&str> = fields[2].split(',').collect();
            assert_eq!(flags.contains(&"myself"), fields[0] == own, "{line}");
            assert_eq!(fields[7], "connected", "{line}");
            if flags.contains(&"master") {
                assert_eq!(fields[3], "-", "{line}");
                masters.insert(fields[0].to_owned());
                assert!(fields.len() > 8, "a master leads buckets: {line}");
            } else {
                assert!(flags.contains(&"slave"), "{line}");
                assert_eq!(fields.len(), 8, "a replica leads none: {line}");
                follows.push(fields[3].to_owned());
            }
            for range in &fields[8..] {
                let (from, to) = range.split_once('-').unwrap_or((range, range));
                let slot = |text: &str| text.parse::<usize>().expect("a slot");
                seen[slot(from)..=slot(to)].fill(port);
            }
        }
        assert_eq!(seen, ports, "as node {node} says");
        assert!(follows.iter().all(|id| masters.contains(id)), "replicas follow masters: {text}");
    }
}

#[test]
fn info_and_keyslot() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(3);
    let text = client.line("CLUSTER INFO").text();
    let fields: BTreeMap<&str, &str> =
        text.lines().filter_map(|line| line.trim().split_once(':')).collect();
    assert_eq!(fields.get("cluster_enabled").copied().unwrap_or("1"), "1", "{text}");
    assert_eq!(fields["cluster_state"], "ok", "{text}");
    assert_eq!(fields["cluster_slots_assigned"], "16384", "{text}");
    assert_eq!(fields["cluster_slots_ok"], "16384", "{text}");
    assert_eq!(fields["cluster_known_nodes"], "3", "{text}");
    for key in ["foo", "{user}.a", "a{}b", "{}", "123456789", "x{y}{z}"] {
        assert_eq!(
            client.command(&["CLUSTER", "KEYSLOT", key]).integer(),
            i64::from(slot(key)),
            "{key}"
        );
    }
    assert!(client.line("CLUSTER NOSUCH").is_error());
    assert!(client.line("CLUSTER COUNTKEYSINSLOT 16384").is_error());
    assert!(client.line("CLUSTER COUNTKEYSINSLOT -1").is_error());
}

#[test]
fn keys_of_a_slot_are_counted() {
    let cluster = Cluster::shared();
    let mut client = cluster.client(1);
    let slot = slot("{count}").to_string();
    for n in 0..7 {
        assert!(client.command(&["SET", &format!("{{count}}:{n}"), "v"]).is_ok());
    }
    for node in 1..=NODES {
        let count = cluster.client(node).command(&["CLUSTER", "COUNTKEYSINSLOT", &slot]);
        assert_eq!(count, Reply::Integer(7), "through node {node}");
    }
}

#[test]
fn all_keys_of_a_slot_are_listed() {
    let cluster = Cluster::start_wide(gate::half(), 1, 1);
    let (mut client, slot) = (cluster.client(1), slot("{listed}"));
    let pairs = String::from_iter((0..12_000).map(|n| format!(" {{listed}}{n} v")));
    assert!(client.line(&format!("MSET{pairs}")).is_ok());
    for (count, expected) in [(0, 0), (1_500, 1_500), (20_000, 12_000)] {
        let keys = client.line(&format!("CLUSTER GETKEYSINSLOT {slot} {count}"));
        let names = BTreeSet::from_iter(keys.items().iter().map(Reply::text));
        assert_eq!([keys.items().len(), names.len()], [expected; 2]);
    }
}

/// Of the one group that has keys.
fn move_lead_from(cluster: &Cluster, leader: u16) {
    eventually("another node leads", || {
        cluster.ctl(&["leader", "transfer", "1", &(leader % NODES + 1).to_string()]);
        cluster.cluster_client(leader).line("GET a").to_string().contains("MOVED")
    });
}

#[test]
fn a_pipeline_and_a_wait_end_where_they_have_begun() {
    let cluster = Cluster::start_plain(gate::half().steady());
    let (leader, mut client) = until("the leader takes it", || {
        let leader = cluster.status().group(1).leader?;
        let mut client = cluster.cluster_client(leader);
        client.send(b"SET n 1\r\nXREAD BLOCK 0 STREAMS s $\r\nINCR n\r\n").expect("it reads");
        (next(&mut client) == "+OK").then_some((leader, client))
    });
    let mut other = cluster.client(leader);
    eventually("it waits", || other.line("INFO clients").text().contains("blocked_clients:1"));
    move_lead_from(&cluster, leader);
    says(&mut other, "XADD s 7-1 f v", "7-1");
    let entries = next(&mut client);
    assert!(entries.contains("7-1"), "{entries}");
    assert_eq!(next(&mut client), ":2");
    eventually("what it sends next is sent on", || {
        move_lead_from(&cluster, leader);
        client.line("GET n").to_string().contains("MOVED")
    });
}

#[test]
fn a_client_that_watches_is_not_sent_away_from_its_watches() {
    let cluster = Cluster::start_plain(gate::half().steady());
    let (leader, [mut late, mut lucky]) = until("the leader takes WATCH", || {
        let leader = cluster.status().group(1).leader?;
        let mut clients = [leader; 2].map(|node| cluster.cluster_client(node));
        let [late, lucky] = &mut clients;
        let replies = [late.line("WATCH a"), lucky.line("WATCH b"), lucky.line("WATCH c")];
        replies.iter().all(Reply::is_ok).then_some((leader, clients))
    });
    says(&mut cluster.client(1), "SET a changed", "+OK");
    move_lead_from(&cluster, leader);
    says(&mut late, "GET a", "changed");
    for (client, key, expected) in [
        (&mut late, "a", ["+OK", "+QUEUED", "nil", r#""changed""#]),
        (&mut lucky, "b", ["+OK", "+QUEUED", "[+OK]", r#""mine""#]),
    ] {
        let pipeline = format!("MULTI\r\nSET {key} mine\r\nEXEC\r\nGET {key}\r\n");
        client.send(pipeline.as_bytes()).expect("it reads");
        assert_eq!(expected.map(|_| next(client)), expected);
    }
    says(&mut cluster.client(1), "MGET a b", r#"["changed", "mine"]"#);
}

#[test]
fn the_cluster_port_takes_what_cluster_clients_send() {
    let cluster = Cluster::shared();
    let mut client = cluster.cluster_client(1);
    for line in ["READONLY", "READWRITE", "ASKING"] {
        assert!(client.line(line).is_ok(), "{line}");
    }
    assert_eq!(client.line("PING"), Reply::Simple("PONG".into()));
    assert_eq!(client.line("SELECT 0"), Reply::Simple("OK".into()));
}

#[test]
fn what_has_no_key_has_no_slot() {
    let cluster = Cluster::start_plain(gate::half().steady());
    let leader = cluster.wait_until_settled().group(1).leader.expect("it is settled");
    let exec = |node, lines: &[&str]| {
        let mut client = cluster.cluster_client(node);
        ["MULTI"].iter().chain(lines).for_each(|line| _ = client.line(line));
        client.line("EXEC").to_string()
    };
    let script = "EVAL return(7) 0";
    assert_eq!(exec(leader, &[script, "SET a 1", "DBSIZE", "INCR a"]), "[:7, +OK, :1, :2]");
    assert!(exec(leader, &["SET a 1", script, "SET b 1"]).starts_with("-CROSSSLOT"));
    for node in 1..=NODES {
        assert_eq!(cluster.cluster_client(node).line(script), Reply::Integer(7), "node {node}");
        assert_eq!(exec(node, &[script]), "[:7]", "node {node}");
        let mut client = cluster.cluster_client(node);
        client
            .send(format!("{script}\r\n{script}\r\nGET a\r\n{script}\r\n").as_bytes())
            .expect("it reads");
        let replies = [(); 4].map(|()| next(&mut client));
        assert_eq!(replies.iter().filter(|it| *it == ":7").count(), 3, "node {node}: {replies:?}");
        let with_key = exec(node, &[script, "GET a"]);
        assert_eq!(with_key.starts_with("-MOVED"), node != leader, "node {node}: {with_key}");
    }
}

#[test]
fn after_readonly_every_replica_answers_reads() {
    let cluster = Cluster::shared();
    cluster.wait_until_settled();
    let element = "e".repeat(1 << 20);
    let mut writer = cluster.client(1);
    assert_eq!(writer.command(&["RPUSH", "readonly", &element, &element]), Reply::Integer(2));
    let mut redirects = 0;
    for node in 1..=NODES {
        let mut reader = cluster.cluster_client(node);
        assert!(reader.line("READONLY").is_ok());
        assert_eq!(reader.line("LLEN readonly"), Reply::Integer(2), "node {node}");
        let whole = Reply::Array(vec![Reply::Bulk(element.clone().into_bytes()); 2]);
        assert!(reader.line("LRANGE readonly 0 -1") == whole, "node {node}");
        let stream = format!("readonly:{node}");
        says(&mut reader, &format!("XREAD BLOCK 5 STREAMS {stream} $"), "nil");
        reader.send(format!("XREAD BLOCK 0 STREAMS {stream} 0\r\n").as_bytes()).expect("it reads");
        eventually("it waits", || {
            let clients = cluster.client(node).line("CLIENT LIST").text();
            clients.lines().any(|it| it.contains("flags=b") && it.contains("cmd=xread"))
        });
        says(&mut writer, &format!("XADD {stream} 7-1 f v"), "7-1");
        assert!(next(&mut reader).contains("7-1"), "node {node}");
        redirects += u16::from(reader.line("PERSIST readonly").to_string().contains("MOVED "));
    }
    assert_eq!(redirects, NODES - 1, "writes go to the leader");
}

#[test]
fn a_scan_misses_no_key_when_leads_move() {
    let cluster = Cluster::start_steady();
    let status = cluster.wait_until_settled();
    let [first, second] = [1, 2].map(|group| status.group(group).leader.expect("it is settled"));
    let give_second_group = |node: u16| {
        eventually("the lead moves, and stays", || {
            cluster.ctl(&["leader", "transfer", "2", &node.to_string()]);
            let port = cluster.ports.redis + 1000 + node - 1;
            moves::ctl(&cluster, &["query"])["groups"][2]["preferred_leader"] == node
                && (1..=NODES).all(|asked| masters(&mut cluster.client(asked))[SLOTS - 1] == port)
        });
    };
    let all = BTreeSet::from_iter((0..300).map(|number| number.to_string()));
    all.iter().for_each(|key| says(&mut cluster.client(1), &format!("SET {key} v"), "+OK"));
    let scan = |node, after_first_step: &dyn Fn()| {
        let (mut cursor, mut seen) = ("0".to_owned(), BTreeSet::new());
        loop {
            let reply = cluster.cluster_client(node).command(&["SCAN", &cursor]);
            seen.extend(reply.items()[1].items().iter().map(Reply::text));
            if std::mem::replace(&mut cursor, reply.items()[0].text()) == "0" {
                after_first_step();
            }
            if cursor == "0" {
                return seen;
            }
        }
    };
    let halves = [first, second].map(|node| scan(node, &|| ()));
    assert!(halves[0].is_disjoint(&halves[1]) && &halves[0] | &halves[1] == all);
    give_second_group(first);
    assert_eq!(scan(second, &|| ()), all, "it leads nothing, but its client may not know");
    let mut replica = cluster.cluster_client(second);
    assert_eq!(replica.line("KEYS *").items().len(), all.len());
    assert!(all.contains(&replica.line("RANDOMKEY").text()));
    says(&mut replica, "FLUSHALL", "-READONLY");
    says(&mut replica, "FLUSHDB", "-READONLY");
    assert_eq!(scan(first, &|| give_second_group(second)), all, "it has begun with both groups");
    assert_eq!(scan(first, &|| ()), halves[0]);
}

#[test]
fn a_flush_during_an_election_is_done_or_refused() {
    let cluster = Cluster::start_plain(gate::half().steady());
    let leader = cluster.wait_until_settled().group(1).leader.expect("it is settled");
    says(&mut cluster.client(leader), "SET k v", "+OK");
    cluster.kill(leader);
    let others = Vec::from_iter((1..=NODES).filter(|node| *node != leader));
    eventually("one of the others takes it", || {
        others.iter().any(|node| cluster.cluster_client(*node).line("FLUSHALL").is_ok())
    });
    assert_eq!(cluster.client(others[0]).line("GET k"), Reply::Nil);
}

#[test]
fn the_truth_follows_a_new_leader() {
    let cluster = Cluster::start_steady();
    let status = cluster.status();
    let leader =
        status.data_groups().find_map(|group| group.leader).expect("a data group has a leader");
    let gone = cluster.ports.redis + 1000 + leader - 1;
    cluster.kill(leader);
    let other = leader % NODES + 1;
    let after = cluster.wait_for_status(
        "the survivors lead everything",
        std::time::Duration::from_secs(20),
        |now| now.groups.iter().all(|group| group.leader.is_some_and(|node| node != leader)),
    );
    assert!(after.data_groups().count() > 0);
    let survivors =
        |nodes: &Nodes| -> bool { !all_masters(&mut nodes.client(other)).contains(&gone) };
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while !survivors(&cluster) {
        assert!(std::time::Instant::now() < deadline, "CLUSTER SLOTS still names the dead node");
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
}

#[test]
fn a_node_without_a_replica_names_the_new_leader() {
    let cluster = Cluster::start_wide(gate::half(), 4, 3);
    let mut outside = cluster.cluster_client(places(&cluster).1[0]);
    let mut named_after = |gone| {
        until("the node without a replica names the leader", || {
            let leader = cluster.try_status().ok()?.group(GROUP).leader.filter(|it| *it != gone)?;
            let port = cluster.ports.redis + 1000 + leader - 1;
            (all_masters(&mut outside) == [port].into()).then_some(leader)
        })
    };
    let first = named_after(0);
    cluster.kill(first);
    let second = named_after(first);
    cluster.kill(second);
    let mut is_down = || outside.line("CLUSTER INFO").text().contains("cluster_state:fail");
    until("it is told that no majority is left", || is_down().then_some(()));
}

/// Ports of all masters, without the checks of `masters`, which need every node alive.
fn all_masters(client: &mut Client) -> BTreeSet<u16> {
    let reply = client.line("CLUSTER SLOTS");
    reply.items().iter().map(|range| range.items()[2].items()[1].integer() as u16).collect()
}
