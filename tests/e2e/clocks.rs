//! Clocks that were wrong and are set right: what the nodes promised by them holds, and all of them
//! serve on.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::by_hand::{ByHand, Given};
use crate::gate;
use crate::newcomer::{Newcomer, wait_for_link, wait_for_nodes};
use crate::nodes::NODES;
use crate::outside;
use crate::recover::{LOST, SURVIVOR, goes_on};
use crate::reply::Reply;
use crate::talk::{eventually, next, says};

/// Wall clocks show what they show, and so many seconds more as the file says; other clocks are
/// left alone.
const SHIFTED: &str = r#"
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile long *ahead;

__attribute__((constructor)) static void begin(void) {
    int file = open(getenv("CLOCK_AHEAD"), O_RDONLY);
    void *place = mmap(0, sizeof(long), PROT_READ, MAP_SHARED, file, 0);
    if (place == MAP_FAILED) abort();
    ahead = place;
    close(file);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int failed = syscall(SYS_clock_gettime, clock, time);
    if (!failed && clock == CLOCK_REALTIME && ahead) time->tv_sec += *ahead;
    return failed;
}
"#;

/// The wall clock of some processes.
struct Clocks {
    library: PathBuf,
    file: PathBuf,
}

impl Clocks {
    /// Clocks that are so many seconds ahead.
    fn ahead_by(folder: &Path, seconds: i64) -> Option<Clocks> {
        let compiler = outside::find("cc")?;
        let (source, library) = (folder.join("clock.c"), folder.join("clock.so"));
        fs::write(&source, SHIFTED).expect("written");
        let mut command = Command::new(compiler);
        command.args(["-shared", "-fPIC", "-O1", "-o"]).arg(&library).arg(&source);
        let built = outside::run(&mut command, Duration::from_secs(30));
        assert!(built.status.success(), "{}", outside::text(&built));
        let clocks = Clocks { library, file: folder.join("ahead") };
        clocks.set(seconds);
        Some(clocks)
    }

    /// Sets them, whoever looks at them already.
    fn set(&self, seconds: i64) {
        use std::os::unix::fs::FileExt;
        let file = fs::File::options().write(true).create(true).truncate(false).open(&self.file);
        let file = file.expect("a file");
        file.write_all_at(&seconds.to_ne_bytes(), 0).expect("written");
    }

    fn given(&self) -> Given {
        let text = |path: &Path| path.to_str().expect("a plain name").to_owned();
        let environment = vec![
            ("LD_PRELOAD".into(), text(&self.library)),
            ("CLOCK_AHEAD".into(), text(&self.file)),
        ];
        Given { environment, ..Given::default() }
    }
}

fn seconds() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later than 1970");
    now.as_secs().cast_signed()
}

/// All nodes' clocks are wrong by so much at first, and then set right while they run.
fn set_right(wrong_by: i64) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let Some(clocks) = Clocks::ahead_by(folder.path(), wrong_by) else { return };
    let given = (1..=NODES).map(|node| (node, clocks.given())).collect::<BTreeMap<_, _>>();
    let cluster = ByHand::start(gate::half(), given);
    let keys: Vec<String> = (0..20).map(|n| format!("clock:{n}")).collect();
    for key in &keys {
        assert!(cluster.client(1).command(&["SET", key, "0"]).is_ok());
    }
    clocks.set(0);
    // A native client has its own clock, which is right. It comes before the nodes have told each other theirs.
    let appended = cluster.ctl(&["append", "native", "5"]);
    assert!(appended.status.success(), "{}", outside::text(&appended));
    for node in 1..=NODES {
        let mut client = cluster.client(node);
        let begun = Instant::now();
        for key in &keys {
            let reply = client.command(&["INCR", key]);
            assert_eq!(reply, Reply::Integer(node.into()), "through node {node}");
        }
        assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    }
    // And again when they have.
    let appended = cluster.ctl(&["append", &keys[0], "5"]);
    assert!(appended.status.success(), "{}", outside::text(&appended));

    let mut client = cluster.client(2);
    let (mortal, later) = (&keys[1], seconds() + 100);
    assert!(client.command(&["SET", mortal, "v", "EXAT", &later.to_string()]).is_ok());
    let left = client.command(&["TTL", mortal]).integer();
    assert!((90..=100).contains(&left), "{left} of 100 seconds are left");
    // Other leaders go by the same time.
    for node in ["1", "2"] {
        let moved = cluster.ctl(&["leader", "transfer", "1", node]);
        assert!(moved.status.success(), "{}", outside::text(&moved));
        assert!(client.command(&["TTL", mortal]).integer() > 0, "at node {node}");
    }
    let at = client.command(&["EXPIRETIME", mortal]).integer();
    assert!((later - 2..=later + 2).contains(&at), "it expires at {at} instead of {later}");
    // A backup has it by the clocks too, also of a key that is restored in pieces.
    let backup = folder.path().join("backup");
    client.command(&["RPUSH", "large", "first", &"v".repeat(2 << 20)]);
    client.command(&["EXPIRE", "large", "100"]);
    let ctl = |words: &[&str]| {
        let done = cluster.ctl(&[words, &[backup.to_str().expect("a plain name")]].concat());
        assert!(done.status.success(), "{}", outside::text(&done));
    };
    ctl(&["backup"]);
    for key in [mortal, "large"] {
        assert_eq!(client.command(&["PERSIST", key]).integer(), 1, "{key}");
    }
    ctl(&["restore", "--replace"]);
    for key in [mortal, "large"] {
        let left = client.command(&["TTL", key]).integer();
        assert!((60..=102).contains(&left), "{key}: {left} of 100 seconds are left");
    }
    // Nobody writes any more, and yet it goes in time.
    assert!(client.command(&["SET", mortal, "v", "PX", "1500"]).is_ok());
    assert_eq!(client.command(&["GET", mortal]).text(), "v");
    std::thread::sleep(Duration::from_millis(2_500));
    assert_eq!(client.command(&["EXISTS", mortal]).integer(), 0);
}

#[test]
fn clocks_that_were_ahead_and_are_set_right_hold_up_nobody() {
    set_right(7_200);
}

#[test]
fn clocks_that_were_behind_and_are_set_right_hold_up_nobody() {
    set_right(-7_200);
}

#[test]
fn a_wrong_clock_is_told_of() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let Some(clocks) = Clocks::ahead_by(folder.path(), 600) else { return };
    let cluster = ByHand::start(gate::little(), [(3, clocks.given())].into());
    let told = || outside::text(&cluster.ctl(&["status"]));
    eventually("only that one is wrong", || {
        let told = told();
        told.contains("node 3: its clock is") && told.matches("its clock is").count() == 1
    });
    clocks.set(0);
    eventually("it is right", || !told().contains("its clock is"));
    // A node that does not answer tells of nothing either.
    cluster.wait_until_whole(Duration::from_secs(60));
    assert!(!told().contains("its clock is"));
}

#[test]
fn a_recovered_group_is_heard_though_the_time_of_its_lost_majority_was_ahead() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let Some(clocks) = Clocks::ahead_by(folder.path(), 0) else { return };
    let mut cluster = ByHand::start(gate::half(), LOST.map(|node| (node, clocks.given())).into());
    let fourth = Newcomer::start(&cluster, 4);
    wait_for_nodes(&cluster, 4);
    // The others could have let it in without the one that is to know it later.
    wait_for_link(&cluster, SURVIVOR, 4);
    let listen = || {
        let mut listener = fourth.client();
        says(&mut listener, "SUBSCRIBE c", ":1");
        listener
    };
    let script = "redis.call('publish', 'c', ARGV[1]) return tonumber(redis.call('time')[1])";
    let publish = |word| fourth.client().command(&["EVAL", script, "1", "k", word]);
    cluster.kill(SURVIVOR);
    clocks.set(7_200);
    let is_ahead = || matches!(publish("early"), Reply::Integer(time) if time > seconds() + 3_600);
    eventually("the group follows its clocks", is_ahead);
    let mut listener = listen();
    publish("before");
    assert!(next(&mut listener).contains("before"));

    LOST.into_iter().for_each(|node| cluster.kill(node));
    cluster.run(SURVIVOR);
    (0..=2).for_each(|group| goes_on(&cluster, group));
    eventually("it serves", || !publish("soon").is_error());
    let mut listener = listen();
    assert!(publish("after").integer() < seconds() + 3_600, "its time is earlier than it was");
    assert!(next(&mut listener).contains("after"));
}
