//! We answer as Redis 7 does: the scripts hold commands and the replies that a real Redis gave.
//!
//! | script | we | Redis |
//! |---|---|---|
//! | `redis_script.txt` | the plain port | with our limit on values |
//! | `redis_keys.txt`, `redis_types.txt`, `redis_streams.txt`, `redis_scripts.txt` | the same | the same |
//! | `redis_fields.txt` | the same | 7.4: played only to one that is named, `ERAFT_REDIS_74=HOST:PORT`, and emptied |
//! | `redis_script_cluster.txt` | the cluster port of a node that leads all slots | in cluster mode |
//! | `redis_script_password.txt` | with a password | the same |
//!
//! Each is played to both: a real Redis is held to it (if one is installed), so that it stays true, and so are we.
//! `ERAFT_BLESS=1 cargo test --release --test e2e redis_gives` writes the replies of the real Redis anew.
//!
//! The files: `# title` begins a section, on a new connection and an empty database. A line is a command as one would
//! type it into redis-cli; the next one, `=> reply`, is its reply. Before a command may stand `~` (an integer that may
//! differ by 2000, such as time left in ms), `%` (the order in lists does not count), `?` (only the kind of reply
//! counts) or `!` (only the first word of the
//! error counts). `| a | b` sends several commands at once; the reply is the list of what came. `@sleep MS` pauses.
//! The reply to TTL may be less by the time that its section has taken.
//!
//! What differs on purpose stands in `docs/commands.md`, and not in the scripts.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use eraft::kv::spec::COMMANDS;

use crate::cluster::Cluster;
use crate::gate;
use crate::outside::Redis;
use crate::reply::Reply;
use crate::resp::{Client, request};
use crate::talk::eventually;

/// The Redis whose replies the file holds; another version's answers may differ in words.
const VERSION: &str = "7.0.";

/// For whatever has to wait for an election, on a busy machine.
const LIMIT: Duration = Duration::from_secs(30);

/// One script, and a Redis that is set up as we are.
struct Script {
    file: &'static str,
    redis: &'static [&'static str],
    password: Option<&'static str>,
}

const PLAIN: Script = Script {
    file: "redis_script.txt",
    redis: &["--proto-max-bulk-len", "8388608"],
    password: None,
};
const TYPES: Script = Script { file: "redis_types.txt", ..PLAIN };
const KEYS: Script = Script { file: "redis_keys.txt", ..PLAIN };
const STREAMS: Script = Script { file: "redis_streams.txt", ..PLAIN };
const SCRIPTS: Script = Script { file: "redis_scripts.txt", ..PLAIN };
const FIELDS: Script = Script { file: "redis_fields.txt", ..PLAIN };
const CLUSTER: Script = Script {
    file: "redis_script_cluster.txt",
    redis: &["--cluster-enabled", "yes"],
    password: None,
};
const PASSWORD: Script = Script {
    file: "redis_script_password.txt",
    redis: &["--requirepass", "secret"],
    password: Some("secret"),
};

enum Step {
    Section(String),
    Comment(String),
    Sleep(u64),
    Command { how: How, line: String, expected: String },
}

#[derive(Clone, Copy, PartialEq)]
enum How {
    Exact,
    Near,
    AnyOrder,
    Kind,
    FirstWord,
}

impl How {
    fn mark(self) -> &'static str {
        match self {
            How::Exact => "",
            How::Near => "~ ",
            How::AnyOrder => "% ",
            How::Kind => "? ",
            How::FirstWord => "! ",
        }
    }
}

impl How {
    /// The reply as it stands in the file.
    fn shown(self, reply: &Reply) -> String {
        if self == How::AnyOrder { sorted(reply).to_string() } else { reply.to_string() }
    }
}

/// A reply whose lists are in the order of their texts.
pub(crate) fn sorted(reply: &Reply) -> Reply {
    match reply {
        Reply::Array(items) => {
            let mut items: Vec<Reply> = items.iter().map(sorted).collect();
            items.sort_by_cached_key(ToString::to_string);
            Reply::Array(items)
        }
        other => other.clone(),
    }
}

#[test]
fn redis_gives_these_replies() {
    if let Ok(address) = std::env::var("ERAFT_REDIS_74") {
        if std::env::var_os("ERAFT_BLESS").is_some() {
            bless(&address, &FIELDS);
        }
        check("Redis 7.4", &address, &FIELDS);
    }
    for script in [PLAIN, KEYS, TYPES, STREAMS, SCRIPTS, CLUSTER, PASSWORD] {
        let bus = crate::port::one().to_string();
        let flags = [script.redis, &["--cluster-port", &bus]].concat();
        let Some(redis) = Redis::start_with(&flags) else { return };
        let mut client = script.client(&redis.address);
        let info = client.line("INFO server").text();
        if !info.contains(&format!("redis_version:{VERSION}")) {
            let other = format!("redis-server {VERSION}x (another version is installed)");
            crate::outside::skipped(&other);
            return;
        }
        if info.contains("redis_mode:cluster") {
            assert!(client.line("CLUSTER ADDSLOTSRANGE 0 16383").is_ok());
            eventually("it serves all slots", || client.line("SET a b").is_ok());
        }
        if std::env::var_os("ERAFT_BLESS").is_some() {
            bless(&redis.address, &script);
        } else {
            check("Redis", &redis.address, &script);
        }
    }
}

#[test]
fn we_give_the_same_replies() {
    let cluster = Cluster::start_plain(gate::half());
    check("node 1", &cluster.plain(1), &PLAIN);
    check("node 3", &cluster.plain(3), &PLAIN);
    check("node 1", &cluster.plain(1), &TYPES);
    check("node 2", &cluster.plain(2), &TYPES);
    check("node 3", &cluster.plain(3), &KEYS);
    check("node 1", &cluster.plain(1), &STREAMS);
    check("node 2", &cluster.plain(2), &SCRIPTS);
    check("node 3", &cluster.plain(3), &FIELDS);
}

#[test]
fn the_cluster_port_gives_those_of_a_redis_cluster() {
    let cluster = Cluster::start_wide(gate::half(), 1, 1);
    check("the cluster port", &cluster.cluster(1), &CLUSTER);
}

#[test]
fn with_a_password_we_give_them_too() {
    let mut cluster = Cluster::start();
    cluster.kill(3);
    cluster.revive_with(3, &[("ERAFT_REQUIREPASS", "secret")]);
    cluster.wait_until_whole(LIMIT);
    check("node 3", &cluster.plain(3), &PASSWORD);
}

#[test]
fn every_command_stands_in_a_script() {
    let lines: Vec<String> = [FIELDS, PLAIN, KEYS, TYPES, STREAMS, SCRIPTS, CLUSTER, PASSWORD]
        .iter()
        .flat_map(Script::load)
        .filter_map(|step| match step {
            Step::Command { line, .. } => Some(line.to_lowercase()),
            _ => None,
        })
        .collect();
    let names = COMMANDS.iter().flat_map(|command| {
        let subcommands = command.subcommands.iter();
        let of_it = subcommands.map(|subcommand| format!("{} {}", command.name, subcommand.name));
        std::iter::once(command.name.to_owned()).chain(of_it)
    });
    // A Redis 7.0 does not have them.
    let is_ours = |name: &str| {
        name.starts_with("shardgroup")
            || name.starts_with("sentinel")
            || name == "waitaof"
            || ["client no-touch", "client setinfo"].contains(&name)
    };
    let stands = |name: &str| {
        let mut rest = lines.iter().filter_map(|line| line.strip_prefix(name));
        rest.any(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    let missing: Vec<String> = names.filter(|name| !is_ours(name) && !stands(name)).collect();
    assert!(missing.is_empty(), "no line for {}", missing.join(", "));
}

impl Script {
    fn path(&self) -> PathBuf {
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/e2e").join(self.file)
    }

    /// A connection that has shown the password.
    fn client(&self, address: &str) -> Client {
        let mut client = Client::connect(address).expect("it listens");
        if let Some(password) = self.password {
            assert!(client.command(&["AUTH", password]).is_ok());
        }
        client
    }

    fn load(&self) -> Vec<Step> {
        load(&fs::read_to_string(self.path()).expect("the script can be read"))
    }
}

fn load(text: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        if let Some(reply) = line.strip_prefix("=> ") {
            match steps.last_mut() {
                Some(Step::Command { expected, .. }) => *expected = reply.to_owned(),
                _ => panic!("a reply without a command: {line}"),
            }
        } else if let Some(title) = line.strip_prefix("# ") {
            steps.push(Step::Section(title.to_owned()));
        } else if let Some(text) = line.strip_prefix("## ") {
            steps.push(Step::Comment(text.to_owned()));
        } else if let Some(millis) = line.strip_prefix("@sleep ") {
            steps.push(Step::Sleep(millis.parse().expect("milliseconds")));
        } else {
            let (how, rest) = match line.as_bytes()[0] {
                b'~' => (How::Near, line[1..].trim_start()),
                b'%' => (How::AnyOrder, line[1..].trim_start()),
                b'?' => (How::Kind, line[1..].trim_start()),
                b'!' => (How::FirstWord, line[1..].trim_start()),
                _ => (How::Exact, line),
            };
            steps.push(Step::Command { how, line: rest.to_owned(), expected: String::new() });
        }
    }
    steps
}

/// Runs the steps on a server; calls `found` with each command's reply.
fn play(address: &str, script: &Script, steps: &[Step], mut found: impl FnMut(usize, &Reply)) {
    let mut client = Client::connect(address).expect("it listens");
    for (at, step) in steps.iter().enumerate() {
        match step {
            Step::Section(_) => {
                let flushed = script.client(address).command(&["FLUSHALL"]);
                assert!(flushed.is_ok(), "FLUSHALL: {flushed}");
                client = Client::connect(address).expect("it listens");
            }
            Step::Comment(_) => {}
            Step::Sleep(millis) => std::thread::sleep(Duration::from_millis(*millis)),
            Step::Command { line, .. } => {
                let reply = match line.strip_prefix("| ") {
                    Some(lines) => send_together(&mut client, lines),
                    None => client.send(&encoded(line)).and_then(|()| client.read()),
                };
                found(at, &reply.unwrap_or_else(|error| panic!("{line}: {error}")));
            }
        }
    }
}

fn encoded(line: &str) -> Vec<u8> {
    let words = split(line);
    request(&words.iter().map(Vec::as_slice).collect::<Vec<_>>())
}

/// Sends several commands at once; the list of what is answered.
fn send_together(client: &mut Client, lines: &str) -> std::io::Result<Reply> {
    const END: [&str; 2] = ["CLIENT REPLY ON", "ECHO end"];
    let all: Vec<u8> = lines.split(" | ").chain(END).flat_map(encoded).collect();
    client.send(&all)?;
    let mut replies = Vec::new();
    loop {
        match client.read()? {
            Reply::Bulk(text) if text == b"end" => break,
            reply => replies.push(reply),
        }
    }
    assert!(replies.pop().is_some_and(|reply| reply.is_ok()), "{lines}: replies are on again");
    Ok(Reply::Array(replies))
}

fn check(who: &str, address: &str, script: &Script) {
    let steps = script.load();
    let mut wrong = Vec::new();
    let mut count = 0;
    let (mut section_began, mut answered) = (Instant::now(), Instant::now());
    play(address, script, &steps, |at, reply| {
        count += 1;
        let before = std::mem::replace(&mut answered, Instant::now());
        if at > 0 && matches!(steps[at - 1], Step::Section(_)) {
            section_began = before;
        }
        let Step::Command { how, line, expected } = &steps[at] else {
            return;
        };
        let got = how.shown(reply);
        let fits = match how {
            How::Exact if line.starts_with("TTL ") => {
                is_left(&got, expected, section_began.elapsed())
            }
            How::Exact | How::AnyOrder => got == *expected,
            How::Near => near(&got, expected, section_began.elapsed()),
            How::Kind => kind(&got) == kind(expected),
            How::FirstWord => got.split(' ').next() == expected.split(' ').next(),
        };
        if !fits {
            let section = steps[..at].iter().rev().find_map(|s| match s {
                Step::Section(title) => Some(title.as_str()),
                _ => None,
            });
            wrong.push(format!(
                "[{}] {line}\n   expected {expected}\n   got      {got}",
                section.unwrap_or("")
            ));
        }
    });
    assert!(count > 30, "{} holds only {count} commands", script.file);
    assert!(
        wrong.is_empty(),
        "{who}, {}: {} of {count} replies differ:\n{}",
        script.file,
        wrong.len(),
        wrong.join("\n")
    );
}

/// Whether so many seconds may be left of a key's life, which began at most so long ago. TTL rounds.
fn is_left(got: &str, expected: &str, passed: Duration) -> bool {
    let seconds = |text: &str| text.strip_prefix(':')?.parse::<u64>().ok();
    let most = (passed + Duration::from_millis(500)).as_secs();
    match (seconds(got), seconds(expected)) {
        (Some(got), Some(expected)) => (got..=got + most).contains(&expected),
        _ => got == expected,
    }
}

/// Whether a time is about as expected, which may have run for so long.
fn near(got: &str, expected: &str, passed: Duration) -> bool {
    let number = |text: &str| text.strip_prefix(':').and_then(|digits| digits.parse::<i64>().ok());
    match (number(got), number(expected)) {
        // Absolute times in the file are of the day it was written; those only agree in their kind.
        (Some(_), Some(expected)) if expected > 1_000_000_000 => true,
        (Some(got), Some(expected)) => {
            (-2000..=(passed.as_millis() as i64).max(2000)).contains(&(expected - got))
        }
        _ => false,
    }
}

fn kind(reply: &str) -> &str {
    if reply == "nil" || reply == "null" { reply } else { &reply[..1] }
}

fn bless(address: &str, script: &Script) {
    let mut steps = script.load();
    let mut replies = Vec::new();
    play(address, script, &steps, |at, reply| {
        if let Step::Command { how, .. } = &steps[at] {
            replies.push((at, how.shown(reply)));
        }
    });
    for (at, reply) in replies {
        if let Step::Command { how, expected, .. } = &mut steps[at] {
            *expected = if *how == How::Kind { kind(&reply).to_owned() } else { reply };
        }
    }
    let mut text = String::new();
    for step in &steps {
        match step {
            Step::Section(title) => text.push_str(&format!("\n# {title}\n")),
            Step::Comment(comment) => text.push_str(&format!("## {comment}\n")),
            Step::Sleep(millis) => text.push_str(&format!("@sleep {millis}\n")),
            Step::Command { how, line, expected } => {
                text.push_str(&format!("{}{line}\n=> {expected}\n", how.mark()));
            }
        }
    }
    fs::write(script.path(), text.trim_start()).expect("the script can be written");
}

/// Words of a line as redis-cli splits it: spaces between, `"…"` with escapes, `'…'` without.
fn split(line: &str) -> Vec<Vec<u8>> {
    let mut words: Vec<Vec<u8>> = Vec::new();
    let mut bytes = line.bytes().peekable();
    loop {
        while bytes.next_if_eq(&b' ').is_some() {}
        let Some(first) = bytes.next() else {
            return words;
        };
        let mut word = Vec::new();
        match first {
            b'"' => loop {
                match bytes.next().expect("a closing quote") {
                    b'"' => break,
                    b'\\' => match bytes.next().expect("something escaped") {
                        b'n' => word.push(b'\n'),
                        b'r' => word.push(b'\r'),
                        b't' => word.push(b'\t'),
                        b'x' => {
                            let digits = [
                                bytes.next().expect("two digits"),
                                bytes.next().expect("two digits"),
                            ];
                            let digits = std::str::from_utf8(&digits).expect("two digits");
                            word.push(
                                u8::from_str_radix(digits, 16).expect("two hexadecimal digits"),
                            );
                        }
                        other => word.push(other),
                    },
                    other => word.push(other),
                }
            },
            b'\'' => loop {
                match bytes.next().expect("a closing quote") {
                    b'\'' => break,
                    other => word.push(other),
                }
            },
            other => {
                word.push(other);
                while let Some(byte) = bytes.next_if(|&b| b != b' ') {
                    word.push(byte);
                }
            }
        }
        words.push(word);
    }
}

#[test]
fn lines_are_split_as_redis_cli_does() {
    assert_eq!(split(r#"SET "a b" '' "\x00\n" c"#), [&b"SET"[..], b"a b", b"", b"\0\n", b"c"]);
}
