//! An application moves in from a Redis that runs: `eraftctl import redis://…`.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::dumps::{assert_told, client, fill};
use crate::outside::{Redis, text};
use crate::redis_random::command;
use crate::stop::Stop;
use crate::{ctl, gate, process};

/// Writes to a Redis until it is told to end; how many commands that were.
fn write_on(address: &str, stop: &Stop) -> u64 {
    let (mut redis, mut chance, mut count) = (client(address), Chance::new(7, 1), 0);
    while !stop.told() {
        for _ in 0..50 {
            let words = command(&mut chance);
            redis.command(&words.iter().map(String::as_str).collect::<Vec<_>>());
            count += 1;
        }
        for line in ["INCR counter", "MULTI", "RPUSH log a", "INCR other", "EXEC"] {
            redis.line(line);
        }
        thread::sleep(Duration::from_millis(5));
    }
    count
}

#[test]
fn a_running_redis_is_followed_until_the_application_switches() {
    let Some(redis) = Redis::start() else { return };
    let mut theirs = client(&redis.address);
    fill(&mut theirs, 3);
    let cluster = Cluster::start_plain(gate::half());
    let (stop, url) = (Stop::new(), format!("redis://{}", redis.address));
    let output = thread::scope(|scope| {
        let writing = scope.spawn(|| write_on(&redis.address, &stop));
        let ended = stop.at_end();
        let mut import = Command::new(ctl::PROGRAM)
            .args(["--dir", cluster.folder.to_str().expect("a plain name"), "import", &url])
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("eraftctl starts");
        let mut said = BufReader::new(import.stderr.take().expect("it is piped"));
        let lines = said.by_ref().lines().map(|line| line.expect("text"));
        let lines = lines.inspect(|line| println!("{line}"));
        let told: Vec<String> = lines.take_while(|line| !line.contains("the same")).collect();
        drop(ended);
        assert!(writing.join().expect("it writes") > 100);
        assert!(told.iter().any(|line| line.contains("up to date")), "{told:?}");
        // The import is so far behind that keys expire here before they are prolonged.
        process::signal(import.id(), Signal::SIGSTOP);
        for line in ["SELECT 0", "MULTI", "HSET session user u", "PEXPIRE session 50"] {
            theirs.line(line);
        }
        for line in ["HINCRBY session hits 1", "PERSIST session", "EXEC"] {
            theirs.line(line);
        }
        thread::sleep(Duration::from_millis(100));
        process::signal(import.id(), Signal::SIGCONT);
        process::signal(import.id(), Signal::SIGINT);
        import.wait_with_output().expect("it ends")
    });
    assert!(output.status.success(), "{}", text(&output));
    let mut ours = client(&cluster.plain(2));
    assert_eq!(ours.line("HGET session user").text(), "u");
    for database in ["3", "0"] {
        for client in [&mut theirs, &mut ours] {
            assert!(client.command(&["SELECT", database]).is_ok());
        }
        assert_told(&mut theirs, &mut ours);
    }
}
