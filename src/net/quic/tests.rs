//! Endpoints on the loopback: who gets in, what is delivered, what is bounded, what happens after a kill.

mod asking;
mod lives;
mod peers;
mod raw;

use super::*;
use crate::ids::{BootId, ClusterId, Incarnation, NodeId};
use crate::limits::{FRAME_BYTES_MAX, LANE_BYTES_MAX, RAFT_LANE_FRAMES_MAX};
use crate::net::test_port::reserved;
use crate::net::tls::{Identity, Role, create_ca, issue};
use crate::net::wire::{CloseCode, CloseReason, Hello, Lane, PROTOCOL_NEWEST, PROTOCOL_OLDEST};
use bytes::Bytes;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const ANY: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);
const SOON: Duration = Duration::from_secs(8);

/// Certificates of one authority, made as they are asked for.
struct Authority(tempfile::TempDir);

impl Authority {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        create_ca(dir.path()).unwrap();
        Self(dir)
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn identity(&self, role: Role) -> Identity {
        if !self.path().join(format!("{}.pem", role.file_stem())).exists() {
            issue(self.path(), role, self.path()).unwrap();
        }
        Identity::load(self.path(), role).unwrap()
    }

    fn node(&self, id: u32) -> Identity {
        self.identity(Role::Node(NodeId(id)))
    }
}

/// A sink that remembers.
#[derive(Default)]
struct Sink {
    frames: Mutex<Vec<(NodeId, Lane, Bytes)>>,
    received: AtomicUsize,
    received_bytes: AtomicUsize,
    keep: bool,
    /// Sends each raft frame back to where it came from.
    echo: Mutex<Option<PeerHandle>>,
    events: Mutex<Vec<String>>,
    incarnation: Option<Incarnation>,
    barred: Option<Incarnation>,
    /// Keeps requests unanswered.
    hold: bool,
    held: Mutex<Vec<Responder>>,
}

impl Sink {
    fn keeping() -> Arc<Self> {
        Arc::new(Self { keep: true, ..Self::default() })
    }

    fn events(&self) -> Vec<String> {
        self.events.lock().unwrap().clone()
    }

    fn count(&self) -> usize {
        self.received.load(Ordering::SeqCst)
    }
}

impl Inbound for Sink {
    fn admit(&self, hello: &Hello, _: SocketAddr) -> Result<(), CloseReason> {
        match self.incarnation {
            Some(known) if matches!(hello.from, Role::Node(_)) && hello.incarnation != known => {
                Err(CloseReason::new(CloseCode::Incarnation, format!("known as {known}")))
            }
            _ if self.barred == Some(hello.incarnation) => {
                Err(CloseReason::new(CloseCode::Barred, "for ever"))
            }
            _ => Ok(()),
        }
    }

    fn dismissed(&self, peer: NodeId, _: bool) {
        self.events.lock().unwrap().push(format!("dismissed by {peer}"));
    }

    fn connected(&self, peer: NodeId, hello: &Hello, _: SocketAddr) {
        assert_eq!(hello.from, Role::Node(peer));
        self.events.lock().unwrap().push(format!("+{peer}"));
    }

    fn frames(&self, from: NodeId, lane: Lane, frames: Vec<Bytes>) {
        self.received_bytes.fetch_add(frames.iter().map(Bytes::len).sum(), Ordering::SeqCst);
        self.received.fetch_add(frames.len(), Ordering::SeqCst);
        let echo = self.echo.lock().unwrap();
        for frame in frames {
            if let (Some(peer), Lane::Raft) = (&*echo, lane) {
                let _ = peer.send(lane, frame.clone());
            }
            if self.keep {
                self.frames.lock().unwrap().push((from, lane, frame));
            }
        }
    }

    fn disconnected(&self, peer: NodeId, reason: &str) {
        self.events.lock().unwrap().push(format!("-{peer} {reason}"));
    }

    fn request(&self, from: Requester, frame: Bytes, respond: Responder) {
        if self.hold {
            self.held.lock().unwrap().push(respond);
            return;
        }
        if frame == "silence" {
            return;
        }
        // From another thread, as the node does.
        std::thread::spawn(move || {
            if let Some(count) = frame.strip_prefix(b"many ") {
                let count: u32 = std::str::from_utf8(count).unwrap().parse().unwrap();
                for part in 0..count {
                    while respond.send(part.to_string()) == Err(SendError::Full) {
                        std::thread::sleep(Duration::from_millis(1));
                    }
                }
            } else {
                let answer = [from.role.to_string().as_bytes(), b": ", &frame[..]].concat();
                respond.finish(answer).unwrap();
            }
        });
    }
}

fn node(cluster: u8, incarnation: u64) -> Node {
    static BOOTS: AtomicU64 = AtomicU64::new(1);
    Node {
        cluster: Some(ClusterId([cluster; 16])),
        incarnation: Incarnation(incarnation),
        boot: BootId(BOOTS.fetch_add(1, Ordering::SeqCst)),
        secret: NodeSecret([7; 32]),
    }
}

fn bind(identity: &Identity, sink: &Arc<Sink>) -> Endpoint {
    Endpoint::bind(ANY, identity, node(1, 1), Options::default(), sink.clone()).unwrap()
}

fn address(endpoint: &Endpoint) -> String {
    endpoint.local_address().unwrap().to_string()
}

async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < SOON, "waited too long: {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Nodes 1 and 2, connected.
struct Pair {
    ca: Authority,
    one: Endpoint,
    two: Endpoint,
    to_two: PeerHandle,
    to_one: PeerHandle,
    sinks: [Arc<Sink>; 2],
}

async fn pair(sinks: [Arc<Sink>; 2]) -> Pair {
    let ca = Authority::new();
    let one = bind(&ca.node(1), &sinks[0]);
    let two = bind(&ca.node(2), &sinks[1]);
    let to_two = one.peer(NodeId(2), address(&two));
    let to_one = two.peer(NodeId(1), address(&one));
    until("the pair connects", || to_two.is_connected() && to_one.is_connected()).await;
    assert_eq!([to_two.protocol(), to_one.protocol()], [Some(PROTOCOL_NEWEST); 2]);
    Pair { ca, one, two, to_two, to_one, sinks }
}

impl Pair {
    /// Both directions still work, and the connection is still the first one.
    async fn assert_unharmed(&self) {
        let before = self.sinks.each_ref().map(|sink| sink.count());
        self.to_two.send(Lane::Control, "still").unwrap();
        self.to_one.send(Lane::Control, "here").unwrap();
        until("both ways", || (0..2).all(|side| self.sinks[side].count() > before[side])).await;
        for (sink, other) in self.sinks.iter().zip(["n2", "n1"]) {
            let mut events = sink.events();
            events.retain(|event| event[1..].starts_with(other));
            assert_eq!(events, [format!("+{other}")]);
        }
    }
}

async fn futures<T: Send + 'static>(all: impl Iterator<Item = impl Future<Output = T>>) -> Vec<T> {
    let mut done = Vec::new();
    for one in all {
        done.push(one.await);
    }
    done
}
