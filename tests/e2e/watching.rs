//! What monitoring and tools look at, and that nothing of Redis is missing without a word.

use crate::cluster::Cluster;
use crate::gate;
use crate::outside::Redis;
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::talk::{next, says, until};
use eraft::kv::spec::{Found, MISSING};
use eraft::rdb::{DumpFile, Record};
use std::collections::BTreeSet;
use std::time::Instant;

/// What `COMMAND LIST` of Redis 7.2 has more than that of 7.0, with which tests compare.
const NEW_IN_7_2: [&str; 4] = ["client|no-touch", "client|setinfo", "cluster|myshardid", "waitaof"];

#[test]
fn each_command_of_redis_is_served_or_stands_in_the_manual_with_a_reason() {
    let page = include_str!("../../docs/commands.md");
    let (_, chapter) = page.split_once("## What is missing").expect("the chapter");
    let rows = chapter
        .lines()
        .take_while(|line| !line.starts_with('#'))
        .filter_map(|line| line.strip_prefix("| `")?.strip_suffix(" |")?.split_once("` | "));
    let (mut client, mut told) = (Cluster::shared().client(1), Vec::new());
    for (name, reason) in rows {
        assert!(reason.len() > 10, "{name} has no reason");
        let error = client.line(&format!("{name} word")).to_string();
        assert!(error.contains("ERR unknown ") && error.contains(reason), "{name}: {error}");
        told.push(name.to_lowercase().replace(' ', "|"));
    }
    assert_eq!(told, Vec::from_iter(MISSING.iter().map(|(name, _)| *name)));
    let Some(redis) = Redis::start() else { return };
    let all = Client::connect(&redis.address).expect("it listens").line("COMMAND LIST");
    let all = all.items().iter().map(|name| name.text()).chain(NEW_IN_7_2.map(String::from));
    let missing: BTreeSet<_> =
        all.filter(|name| Found::by_full_name(name.as_bytes()).is_none()).collect();
    assert_eq!(Vec::from_iter(missing), told);
}

#[test]
fn each_setting_and_each_field_of_info_of_redis_can_be_read() {
    let Some(redis) = Redis::start() else { return };
    let ours = Cluster::shared().client(1).line("CONFIG GET *");
    let theirs = Client::connect(&redis.address).expect("it listens").line("CONFIG GET *");
    let missing: Vec<_> =
        theirs.items().iter().step_by(2).filter(|name| ours.get(&name.text()).is_none()).collect();
    assert!(theirs.items().len() > 300 && missing.is_empty(), "{missing:?}");
    says(
        &mut Cluster::shared().client(1),
        "CONFIG GET key-load-delay watchdog*",
        r#"["key-load-delay", "0"]"#,
    );
    let ours = Cluster::shared().client(1).line("INFO").text();
    let theirs = Client::connect(&redis.address).expect("it listens").line("INFO").text();
    let names = theirs.lines().filter_map(|line| Some(line.split_once(':')?.0));
    let missing: Vec<_> = names.filter(|name| !ours.contains(&format!("\n{name}:"))).collect();
    assert!(theirs.lines().count() > 150 && missing.is_empty(), "{missing:?}");
    let ours = Cluster::shared().client(1).line("MEMORY STATS");
    let theirs = Client::connect(&redis.address).expect("it listens").line("MEMORY STATS");
    let missing: Vec<_> =
        theirs.items().iter().step_by(2).filter(|name| ours.get(&name.text()).is_none()).collect();
    assert!(theirs.items().len() > 50 && missing.is_empty(), "{missing:?}");
}

#[test]
fn what_clients_do_is_counted_and_shown_without_passwords() {
    let cluster = Cluster::start_wide(gate::half(), 1, 1);
    let (mut client, mut monitor) = (cluster.client(1), cluster.client(1));
    says(&mut client, "CONFIG SET slowlog-log-slower-than 0 latency-monitor-threshold 1", "+OK");
    says(&mut client, "CONFIG RESETSTAT", "+OK");
    says(&mut monitor, "MONITOR", "+OK");
    for (line, shown) in [
        ("SET k a\"é", r#""SET" "k" "a\"\xc3\xa9""#),
        ("MGET k k none", r#""k" "none""#),
        ("AUTH a secret", r#""AUTH" "(redacted)" "(redacted)""#),
    ] {
        client.line(line);
        let seen = monitor.read().expect("a line").text();
        assert!(seen.ends_with(shown), "{seen}");
    }
    says(&mut client, "SLOWLOG GET 1", r#"["AUTH", "(redacted)", "(redacted)"]"#);
    let mut brief = cluster.client(1);
    says(&mut brief, "MONITOR", "+OK");
    assert_eq!(brief.line("RESET").text(), "RESET");
    // Counting the keys for INFO is no hit.
    says(&mut client, "INFO keyspace", "keys=1");
    for error in ["a:b\r\nrole:slave now", &"long".repeat(20)] {
        client.command(&["EVAL_RO", "return {err = ARGV[1]}", "0", error]);
    }
    let info = client.line("INFO everything").text();
    assert!(!info.contains("role:slave") && !info.contains("longlong"), "{info}");
    let counts = [
        "errorstat_a_b__role_slave:count=1",
        "keyspace_hits:2",
        "keyspace_misses:1",
        "cmdstat_mget:calls=1,",
        "errorstat_WRONGPASS:count=1",
        "acl_access_denied_auth:1",
        "latency_percentiles_usec_set:p50=",
    ];
    assert!(counts.iter().all(|count| info.contains(count)), "{info}");
    says(&mut client, "LATENCY HISTOGRAM set", r#"["set", ["calls", :1"#);
    says(&mut client, "CONFIG RESETSTAT", "+OK");
    let info = client.line("INFO everything").text();
    assert!(
        info.contains("keyspace_hits:0") && !counts.iter().any(|count| info.contains(count)),
        "{info}"
    );
    client.command(&["EVAL", "for i = 1, 3000000 do end", "0"]);
    says(&mut client, "LATENCY LATEST", r#"["command", :"#);
    says(&mut client, "LATENCY GRAPH command", "#");
    says(&mut client, "WAITAOF 1 0 0", "[:1, :0]");
    what_scripts_and_transactions_do_is_counted(&cluster);
    redis_cli_gets_functions_and_no_debugger(&mut client);
}

fn what_scripts_and_transactions_do_is_counted(cluster: &Cluster) {
    let (mut client, mut monitor) = (cluster.client(1), cluster.client(1));
    says(&mut monitor, "MONITOR", "+OK");
    let script = "redis.pcall('lpop', 'k') redis.pcall('lpop') redis.call('flushall')";
    client.command(&["EVAL", script, "0"]);
    for shown in [r#""EVAL""#, r#"[0 lua] "lpop" "k""#, r#"[0 lua] "flushall""#] {
        let seen = monitor.read().expect("a line").text();
        assert!(seen.contains(shown), "{seen}");
    }
    let log = || std::fs::read_to_string(cluster.folder.join("node-1/log")).expect("a log");
    until("it is audited", || log().contains("FLUSHALL by a script").then_some(()));
    for line in ["MULTI", "HLEN k", "DISCARD", "MULTI", "SET k v", "HLEN k", "EXEC"] {
        client.line(line);
    }
    says(&mut client, "CLIENT MAINT_NOTIFICATIONS ON", "unknown subcommand");
    let info = client.line("INFO everything").text();
    assert!(!info.contains("cmdstat_client:"), "{info}");
    for (start, end) in [
        ("cmdstat_lpop:calls=1,", "rejected_calls=1,failed_calls=1"),
        ("cmdstat_hlen:calls=1,", "rejected_calls=0,failed_calls=1"),
        ("errorstat_WRONGTYPE", "=2"),
        ("number_of_cached_scripts", ":2"),
    ] {
        assert!(
            info.lines().any(|line| line.starts_with(start) && line.ends_with(end)),
            "{start} in {info}"
        );
    }
}

fn redis_cli_gets_functions_and_no_debugger(client: &mut Client) {
    says(client, "SCRIPT DEBUG YES", "no debugger");
    says(client, "EVAL return(1) 0", "not run");
    says(client, "EVAL return(1) 0", ":1");
    client.command(&[
        "FUNCTION",
        "LOAD",
        "#!lua name=l\nredis.register_function('f', function() end)",
    ]);
    says(client, "SYNC", "eraftctl backup");
    says(client, "REPLCONF rdb-filter-only functions", "+OK");
    let Reply::Bulk(file) = client.line("SYNC") else { panic!("no file") };
    let mut file = DumpFile::new(&file[..]).expect("a dump");
    assert!(matches!(file.next_record(), Ok(Some(Record::Functions(_)))));
    assert!(matches!(file.next_record(), Ok(None)));
}

#[test]
fn the_id_of_a_client_is_nobody_s_at_another_node() {
    let cluster = Cluster::shared();
    let ids = [1, 2, 3].map(|node| cluster.client(node).line("CLIENT ID").integer());
    assert_eq!(ids.map(|id| id / 10_000_000_000), [0, 1, 2]);
}

#[test]
fn the_use_of_a_key_is_known_at_every_node() {
    let cluster = Cluster::shared();
    let (mut user, mut asker) = (cluster.client(1), cluster.client(2));
    let many = format!("MGET{}", " much-used".repeat(5_000));
    let mut frequency =
        || asker.line("OBJECT FREQ much-used").text().parse::<u8>().expect("a number");
    says(&mut user, "SET much-used v", "+OK");
    says(&mut user, "CLIENT NO-TOUCH ON", "+OK");
    user.line(&many);
    assert!(frequency() < 20);
    says(&mut user, "CLIENT NO-TOUCH OFF", "+OK");
    says(&mut user, "SELECT 1", "+OK");
    user.line(&many);
    assert!(frequency() < 20, "that is another key");
    for line in ["MULTI", "SELECT 0", many.as_str(), "SELECT 1", "EXEC"] {
        user.line(line);
    }
    assert!(frequency() > 20);
    says(&mut asker, "MULTI", "+OK");
    says(&mut asker, "OBJECT IDLETIME much-used", "+QUEUED");
    says(&mut asker, "EXEC", "[:");
}

#[test]
fn writes_wait_for_the_end_of_a_pause_and_idle_clients_go() {
    let cluster = Cluster::start_wide(gate::half(), 1, 1);
    let (mut client, mut writer) = (cluster.client(1), cluster.client(1));
    says(&mut client, "CLIENT PAUSE 600000 WRITE", "+OK");
    writer.send(&[request(&[b"PING"]), request(&[b"INCR", b"k"])].concat()).expect("it reads");
    assert_eq!(next(&mut writer), "+PONG");
    let mut goes = cluster.client(1);
    goes.send(b"CLIENT SETNAME goes\r\nINCR k\r\n").expect("it reads");
    assert_eq!(next(&mut goes), "+OK");
    drop(goes);
    until("it is let go", || {
        (!client.line("CLIENT LIST").text().contains("name=goes")).then_some(())
    });
    says(&mut client, "GET k", "nil");
    says(&mut client, "CLIENT UNPAUSE", "+OK");
    assert_eq!(next(&mut writer), ":1");
    let begun = Instant::now();
    says(&mut client, "CLIENT PAUSE 300 WRITE", "+OK");
    says(&mut writer, "INCR k", ":2");
    assert!(begun.elapsed().as_millis() >= 290);
    says(&mut client, "CONFIG SET timeout 1", "+OK");
    until("the idle one is let go", || writer.closed().then_some(()));
}
