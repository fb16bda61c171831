//! A queue: what was put there and acknowledged is taken out once, or is still there.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::thread::{Scope, sleep};
use std::time::Duration;

use crate::nodes::{NODES, Nodes};
use crate::reply::Reply;
use crate::resp::Client;
use crate::stop::Stop;

const KEY: &str = "queue";
const WORKERS: u16 = 3;

/// What was heard of it.
#[derive(Default)]
struct Heard {
    put: BTreeSet<String>,
    /// Nobody knows whether these are in it.
    perhaps_put: BTreeSet<String>,
    taken: BTreeSet<String>,
    /// So many may have been taken by somebody who did not hear it.
    perhaps_taken: usize,
    next: u64,
}

/// See the module's first lines.
#[derive(Default)]
pub(crate) struct Queue {
    heard: Mutex<Heard>,
    judged: usize,
}

impl Queue {
    pub(crate) fn work<'a>(&'a self, scope: &'a Scope<'a, '_>, nodes: &'a Nodes, stop: &'a Stop) {
        for worker in 0..WORKERS {
            scope.spawn(move || self.put(nodes, worker + 1, stop));
            scope.spawn(move || self.take(nodes, worker + 2, stop));
        }
    }

    fn heard(&self) -> std::sync::MutexGuard<'_, Heard> {
        self.heard.lock().expect("nobody panics with it")
    }

    fn put(&self, nodes: &Nodes, first: u16, stop: &Stop) {
        with_client(nodes, first, stop, |client| {
            sleep(stop.until_beat());
            let token = {
                let mut heard = self.heard();
                heard.next += 1;
                heard.next.to_string()
            };
            let reply = client.try_command(&[b"RPUSH", KEY.as_bytes(), token.as_bytes()]);
            let mut heard = self.heard();
            match &reply {
                Ok(Reply::Integer(_)) => drop(heard.put.insert(token)),
                Ok(Reply::Error(text)) if text.contains("(not done)") => {}
                _ => drop(heard.perhaps_put.insert(token)),
            }
            reply.is_ok()
        });
    }

    fn take(&self, nodes: &Nodes, first: u16, stop: &Stop) {
        with_client(nodes, first, stop, |client| {
            let reply = client.try_command(&[b"BLPOP", KEY.as_bytes(), b"1"]);
            let mut heard = self.heard();
            match &reply {
                Ok(Reply::Array(pair)) => {
                    let token = pair[1].text();
                    assert!(
                        heard.taken.insert(token.clone()),
                        "violation: {token} was taken twice"
                    );
                }
                Ok(Reply::Nil) => {}
                Ok(Reply::Error(text)) if text.contains("(not done)") => {}
                _ => heard.perhaps_taken += 1,
            }
            reply.is_ok()
        });
    }

    /// Looks at what is left, when nobody uses it.
    pub(crate) fn judge(&mut self, nodes: &Nodes) {
        let mut client = Client::connect(&nodes.plain(1)).expect("all is well");
        let left = client.command(&["LRANGE", KEY, "0", "-1"]);
        let left: Vec<String> = left.items().iter().map(Reply::text).collect();
        let heard = self.heard.get_mut().expect("nobody panics with it");
        let mut there = heard.taken.clone();
        for token in left {
            assert!(
                there.insert(token.clone()),
                "violation: {token} is there, and was taken or is there twice"
            );
        }
        let lost: Vec<_> = heard.put.difference(&there).collect();
        assert!(
            lost.len() <= heard.perhaps_taken,
            "violation: {} of {} are lost, and {} may have been taken unheard: {lost:?}",
            lost.len(),
            heard.put.len(),
            heard.perhaps_taken
        );
        let invented =
            there.iter().find(|one| !heard.put.contains(*one) && !heard.perhaps_put.contains(*one));
        assert_eq!(invented, None, "violation: nobody put this there");
        self.judged = heard.put.len();
    }

    pub(crate) fn told(&self) -> String {
        format!("{} elements of a queue", self.judged)
    }
}

/// Does this again and again with a connection, to another node when it breaks.
pub(crate) fn with_client(
    nodes: &Nodes,
    first: u16,
    stop: &Stop,
    mut act: impl FnMut(&mut Client) -> bool,
) {
    let (mut node, mut client) = (first, None);
    while !stop.told() {
        match client.as_mut() {
            Some(open) => {
                if !act(open) {
                    client = None;
                }
            }
            None => {
                node = node % NODES + 1;
                client = Client::connect_with(&nodes.plain(node), Duration::from_secs(15)).ok();
                sleep(Duration::from_millis(20));
            }
        }
    }
}
