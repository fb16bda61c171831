//! Two numbers that are raised together: whoever looks at both sees the same, and nothing older than what anybody had
//! heard before. These readers write nothing, so they also go on where a leader has been replaced and does not know it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{Scope, sleep};

use crate::nodes::Nodes;
use crate::queue::with_client;
use crate::reply::Reply;
use crate::resp::Client;
use crate::stop::Stop;

const WORKERS: u16 = 3;
const RAISE: [&str; 4] = ["MULTI", "INCR {pair}:a", "INCR {pair}:b", "EXEC"];
const LOOK: [&str; 4] = ["MULTI", "GET {pair}:a", "GET {pair}:b", "EXEC"];

/// See the module's first lines.
#[derive(Default)]
pub(crate) struct Pairs {
    done: AtomicU64,
    /// Nobody knows whether these were.
    perhaps: AtomicU64,
    /// The highest that anybody was told.
    highest: AtomicU64,
}

/// The reply to the last of these lines, if all were answered.
fn exec(client: &mut Client, lines: [&str; 4]) -> std::io::Result<Reply> {
    let mut last = Reply::Nil;
    for line in lines {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        last = client.try_command(&words)?;
    }
    Ok(last)
}

impl Pairs {
    pub(crate) fn work<'a>(&'a self, scope: &'a Scope<'a, '_>, nodes: &'a Nodes, stop: &'a Stop) {
        for worker in 0..WORKERS {
            for raises in [true, false] {
                scope.spawn(move || {
                    with_client(nodes, worker, stop, |client| {
                        sleep(stop.until_beat());
                        if raises { self.raise(client) } else { self.look(client).is_some() }
                    })
                });
            }
        }
    }

    fn raise(&self, client: &mut Client) -> bool {
        let reply = exec(client, RAISE);
        match &reply {
            Ok(Reply::Array(both)) => {
                assert_eq!(both[0].integer(), both[1].integer(), "violation: raised apart");
                self.highest.fetch_max(both[0].integer() as u64, Ordering::Relaxed);
                self.done.fetch_add(1, Ordering::Relaxed);
            }
            Ok(Reply::Error(text)) if text.contains("(not done)") || text.contains("EXECABORT") => {
            }
            _ => drop(self.perhaps.fetch_add(1, Ordering::Relaxed)),
        }
        reply.is_ok()
    }

    pub(crate) fn judge(&self, nodes: &Nodes) {
        let mut client = Client::connect(&nodes.plain(2)).expect("all is well");
        let number = self.look(&mut client).expect("all is well");
        let (done, perhaps) =
            (self.done.load(Ordering::Relaxed), self.perhaps.load(Ordering::Relaxed));
        assert!(
            (done..=done + perhaps).contains(&number),
            "violation: {done} to {} are {number}",
            done + perhaps
        );
    }

    pub(crate) fn told(&self) -> String {
        format!("{} transactions", self.done.load(Ordering::Relaxed))
    }

    /// What both are; `None` if the connection has ended.
    fn look(&self, client: &mut Client) -> Option<u64> {
        let before = self.highest.load(Ordering::Relaxed);
        let Reply::Array(both) = exec(client, LOOK).ok()? else { return Some(0) };
        assert_eq!(both[0].to_string(), both[1].to_string(), "violation: seen apart");
        let number = match &both[0] {
            Reply::Nil => 0,
            text => text.text().parse().expect("a number"),
        };
        assert!(number >= before, "violation: {number} was read after {before} had been told");
        self.highest.fetch_max(number, Ordering::Relaxed);
        Some(number)
    }
}
