//! What scripts that go wrong do to a cluster. What each command answers stands in
//! `redis_scripts.txt`.

use bytes::Bytes;
use eraft::client::{Client, ClientError, ClientOptions};
use eraft::kv::ReplyError;
use eraft::kv::parse::{Parsed, parse, resolve};
use eraft::net::tls::{Identity, Role};

use crate::cluster::Cluster;
use crate::gate;
use crate::reply::Reply;
use crate::resp::request;
use crate::talk::{eventually, next};

#[test]
fn a_script_runs_once_whatever_its_error_says() {
    let cluster = Cluster::start_with(gate::half(), &[]);
    let text = "redis.call('incr', KEYS[1]) return redis.error_reply(ARGV[1])";
    let errors = [
        "TRYAGAIN later",
        "TRYAGAIN too many client sessions (not done)",
        "UNKNOWN the request is too old by the group's time, 7ms",
        "LIMIT value is larger than 100",
    ];
    // Two of the three forward it.
    for node in 1..=3 {
        let (mut client, key) = (cluster.client(node), format!("runs:{node}"));
        for (runs, error) in (1..).zip(errors) {
            let reply = client.command(&["EVAL", text, "1", &key, error]);
            assert_eq!(reply.to_string(), format!("-{error}"));
            assert_eq!(client.command(&["GET", &key]).text(), u32::to_string(&runs));
        }
    }
    let words = ["EVAL", text, "1", "native", errors[0]].map(|word| Bytes::from(word.to_owned()));
    let Ok(Parsed::Data(script)) = resolve(&words).and_then(|found| parse(found, &words)) else {
        panic!("it is a command")
    };
    let identity = Identity::load(&cluster.folder.join("certs"), Role::Client).expect("a client's");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.expect("a runtime").block_on(async {
        let client = Client::connect([cluster.plain(1)], &identity, ClientOptions::default()).await;
        client.expect("it connects").execute(script).await
    });
    assert_eq!(result, Err(ClientError::Rejected(ReplyError::err(errors[0]))));
    assert_eq!(cluster.client(1).line("GET native").text(), "1");
}

#[test]
fn a_pipeline_of_scripts_without_an_end_is_over_after_a_few() {
    const SENT: usize = 500;
    let cluster = Cluster::start_plain(gate::half());
    for node in 1..=3 {
        let (mut client, key) = (cluster.client(node), format!("begun:{node}"));
        let text = b"redis.call('incr', KEYS[1]) while true do end";
        let script = request(&[b"EVAL", text, b"1", key.as_bytes()]);
        client.send(&script.repeat(SENT)).expect("it listens");
        // What is forwarded then goes to the new leader as well.
        let transfer = |to| cluster.ctl(&["leader", "transfer", "1", to]).status.success();
        assert!(["2", "3", "1"].map(transfer).contains(&true));
        let replies =
            Vec::from_iter((0..SENT).map(|_| client.read().expect("a reply").to_string()));
        let count = |part: &str| replies.iter().filter(|reply| reply.contains(part)).count();
        let (ended, refused) = (count("ran for too long"), count("ended (not done)"));
        assert_eq!(ended + refused, SENT, "{replies:?}");
        // The pipeline may arrive in pieces.
        assert!(ended < SENT / 10, "{ended}");
        assert_eq!(client.command(&["EXISTS", &key]).integer(), 0, "they have changed nothing");
        assert_eq!(client.command(&["EVAL", "return 1", "1", &key]).integer(), 1);
    }
}

#[test]
fn a_script_that_is_ended_with_a_queue_in_its_hands_loses_none_of_it() {
    const JOBS: i64 = 7_000;
    let cluster = Cluster::start_plain(gate::half());
    let (mut client, job) = (cluster.client(2), "j".repeat(10_000));
    let fill = "for i = 1, 1000 do redis.call('rpush', KEYS[1], i .. ARGV[1]) end";
    (0..JOBS / 1_000).for_each(|_| _ = client.command(&["EVAL", fill, "1", "queue", &job]));
    let take = b"local jobs = {} repeat jobs[#jobs + 1] = redis.call('lpop', KEYS[1]) until not jobs[#jobs]";
    let count = request(&[b"INCR", b"beside"]);
    let pipeline = [&count[..], &request(&[b"EVAL", take, b"1", b"queue"]), &count].concat();
    client.send(&pipeline).expect("it listens");
    for part in [":1", "It has changed nothing", ":2"] {
        let reply = next(&mut client);
        assert!(reply.contains(part), "{reply}");
    }
    assert_eq!(client.line("LLEN queue").integer(), JOBS);
    assert_eq!(client.line("LINDEX queue 0").text(), format!("1{job}"));
    assert!(cluster.ctl(&["verify", "1"]).status.success());
    assert!(cluster.log_of(2).contains("a script was ended"));
    let mut client = cluster.client(3);
    for words in [&["MULTI"][..], &["DEL", "queue"], &["EVAL", "return ('x'):rep(2^27)", "0"]] {
        assert!(!client.command(words).is_error());
    }
    assert!(client.line("EXEC").text().starts_with("EXECABORT"));
    assert_eq!(client.line("LLEN queue").integer(), JOBS);
    assert!(cluster.log_of(3).contains("a script was ended"));
}

#[test]
fn a_transaction_finds_a_script_that_was_sent_to_another_group() {
    let cluster = Cluster::start();
    let (mut client, text) = (cluster.client(1), "return redis.call('incr', KEYS[1])");
    let name = eraft::kv::Digest::of(text.as_bytes());
    assert_eq!(client.command(&["EVAL", text, "1", "a"]), Reply::Integer(1));
    let mut twice = |key: &str| {
        let script = format!("EVALSHA {name} 1 {key}");
        ["MULTI", &script, &script].iter().for_each(|line| _ = client.line(line));
        client.line("EXEC")
    };
    // Their slots lie in both halves.
    for key in ["b", "c", "d"] {
        assert_eq!(twice(key).items(), [1, 2].map(Reply::Integer), "{key}");
    }
    cluster.client(1).line("SCRIPT FLUSH");
    assert!(twice("b").to_string().contains("NOSCRIPT"));
}

#[test]
fn a_group_that_is_made_later_knows_what_was_loaded() {
    let mut cluster = Cluster::start_wide(gate::little(), 1, 1);
    let text = "return redis.call('incr', KEYS[1])";
    let name = cluster.client(1).command(&["SCRIPT", "LOAD", text]).text();
    // The last id that there is.
    for words in [["join", "4294967295", "--wait"], ["leave", "1", "--wait"]] {
        assert!(cluster.ctl(&words).status.success(), "{words:?}");
    }
    let call = format!("EVALSHA {name} 1 k");
    assert_eq!(cluster.client(1).line(&call), Reply::Integer(1));
    cluster.stop();
    cluster.start_again();
    assert_eq!(cluster.client(1).line(&call), Reply::Integer(2));
}

#[test]
fn data_in_keys_may_be_longer_than_a_key() {
    let cluster = Cluster::start_plain(gate::half());
    let data = "d".repeat(300_000);
    let (keep, misuse) =
        ("return redis.call('hset', KEYS[1], 'f', KEYS[2])", "return redis.call('get', KEYS[1])");
    for (node, database) in [(1, 0), (2, 1), (3, 2)] {
        let mut client = cluster.client(node);
        assert!(client.line(&format!("SELECT {database}")).is_ok());
        assert!(client.line("CLIENT TRACKING ON").is_ok());
        assert_eq!(client.command(&["EVAL", keep, "2", "h", &data]), Reply::Integer(1));
        assert!(client.line("HGET h f").text() == data);
        for command in ["EVAL", "EVAL_RO"] {
            let length = client.command(&[command, "return #KEYS[1]", "1", &data]);
            assert_eq!(length, Reply::Integer(300_000));
            let refusal = client.command(&[command, misuse, "1", &data]).to_string();
            assert!(refusal.starts_with("-ERR key is larger than"), "{refusal}");
        }
        assert!(client.line("DEL h") == Reply::Integer(1));
        eventually("the data is not tracked", || {
            client.line("INFO stats").text().contains("tracking_total_keys:0")
        });
    }
}

#[test]
fn what_a_script_logs_is_said_once_and_floods_nothing() {
    let cluster = Cluster::start_with(gate::half(), &[]);
    let mut client = cluster.client(2);
    for (command, text) in [
        ("EVAL", "redis.log(redis.LOG_WARNING, 'two\\nlines', {}, 1.5)"),
        ("EVAL", "redis.log(redis.LOG_VERBOSE, 'verbose')"),
        ("EVAL", "redis.log(3, 'undone') redis.call('incr', 'k') return ('x'):rep(2^27)"),
        ("EVAL_RO", "redis.log(redis.LOG_NOTICE, ('long'):rep(1e6))"),
        ("EVAL", "for i = 1, 1e4 do redis.log(redis.LOG_NOTICE, 'flood') end"),
    ] {
        client.command(&[command, text, "0"]);
    }
    let lines = |with: &str| {
        let all = (1..=3).map(|node| cluster.log_of(node)).collect::<String>();
        let own = all.lines().filter(|line| line.contains("script: ") && line.contains(with));
        Vec::from_iter(own.map(str::to_owned))
    };
    eventually("the last script's lines", || lines("text=\"flood").len() >= 98);
    assert!(lines("text=\"flood").len() <= 100);
    let warnings = lines(r#"text="two\nlines 1.5""#);
    assert!(matches!(&warnings[..], [one] if one.contains("WARN")), "{warnings:?}");
    assert_eq!(lines(&format!("text=\"{}\"", "long".repeat(256))).len(), 1);
    assert_eq!([lines("verbose"), lines("undone")].concat(), [""; 0]);
}
