//! Peers that die and come back.

use super::*;

/// An endpoint on a thread and runtime of its own, so that it can be killed.
struct Life {
    endpoint: Endpoint,
    end: tokio::sync::oneshot::Sender<()>,
    thread: std::thread::JoinHandle<()>,
}

impl Life {
    fn start(at: SocketAddr, identity: Identity, sink: Arc<Sink>) -> Self {
        let (end, ended) = tokio::sync::oneshot::channel();
        let (give, take) = std::sync::mpsc::channel();
        let thread = std::thread::spawn(move || {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let endpoint =
                    Endpoint::bind(at, &identity, node(1, 1), Options::default(), sink).unwrap();
                give.send(endpoint).unwrap();
                let _ = ended.await;
            });
        });
        Self { endpoint: take.recv().unwrap(), end, thread }
    }

    /// Its tasks are gone without a word, and its port is free.
    fn kill(self) {
        self.end.send(()).unwrap();
        self.thread.join().unwrap();
        drop(self.endpoint);
    }
}

/// `kill -9` and restart on the same port with the same secret: the survivor notices at its next packet.
/// Both as the one that dials and as the one that waits.
#[test]
fn a_killed_and_restarted_peer_is_noticed_at_once() {
    for (survivor_id, victim_id) in [(1, 2), (2, 1)] {
        let ca = Authority::new();
        let (sink, victim_sink) = (Sink::keeping(), Sink::keeping());
        let survivor = Life::start(ANY, ca.node(survivor_id), sink.clone());
        let start_victim = |at: SocketAddr| {
            let victim = Life::start(at, ca.node(victim_id), victim_sink.clone());
            victim.endpoint.peer(NodeId(survivor_id), address(&survivor.endpoint));
            victim
        };
        let wait = |what: &str, condition: &mut dyn FnMut() -> bool| {
            let start = Instant::now();
            while !condition() {
                assert!(start.elapsed() < SOON, "waited too long: {what}");
                std::thread::sleep(Duration::from_millis(1));
            }
        };

        let port = reserved();
        let victim = start_victim(port);
        let handle = survivor.endpoint.peer(NodeId(victim_id), port.to_string());
        wait("connect", &mut || handle.is_connected() && victim_sink.events().len() == 1);
        victim.kill();
        std::thread::sleep(Duration::from_millis(100));
        assert!(handle.is_connected(), "a kill tells nobody: {:?}", sink.events());

        let victim = start_victim(port);
        let failed = survivor.endpoint.stats().dials_failed.get();
        wait("notice", &mut || sink.events().len() >= 2);
        wait("reconnect", &mut || handle.is_connected());
        assert_eq!(survivor.endpoint.stats().dials_failed.get(), failed);
        wait("a frame", &mut || {
            let _ = handle.send(Lane::Control, "again");
            victim_sink.count() > 0
        });
        // The one that dials learns it by a stateless reset. The other does by the new connection, unless it sends a
        // keep-alive while that is being made. Neither by a time-out.
        let events = sink.events();
        let is_replaced = survivor_id > victim_id && events[1].contains("newer connection");
        assert!(is_replaced || events[1].contains("restarted"), "{events:?}");
        survivor.kill();
        victim.kill();
    }
}

/// A peer that is not there costs next to nothing, and is found when it comes.
#[tokio::test]
async fn a_dead_peer_is_dialed_calmly() {
    let ca = Authority::new();
    let free = reserved();
    let sink = Sink::keeping();
    let one = bind(&ca.node(1), &sink);
    let to_two = one.peer(NodeId(2), free.to_string());
    assert_eq!(to_two.send(Lane::Raft, "x"), Err(SendError::NotConnected));
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(
        (1..=3).contains(&one.stats().dials_failed.get()),
        "{}",
        one.stats().dials_failed.get()
    );
    let two =
        Endpoint::bind(free, &ca.node(2), node(1, 1), Options::default(), sink.clone()).unwrap();
    let to_one = two.peer(NodeId(1), address(&one));
    let start = Instant::now();
    until("it is found", || to_one.is_connected() && to_two.is_connected()).await;
    assert!(start.elapsed() < Duration::from_secs(3), "{:?}", start.elapsed());
    // A port in use is an error with the address in it.
    let taken =
        Endpoint::bind(free, &ca.node(3), node(1, 1), Options::default(), sink).err().unwrap();
    assert!(taken.to_string().contains(&free.to_string()), "{taken}");
}

#[tokio::test]
async fn a_peer_whose_name_leads_elsewhere_or_nowhere_is_found_where_it_knocks() {
    let (ca, stale) = (Authority::new(), reserved());
    let found = [stale.to_string(), "no port".to_owned()].map(|name| {
        let (one, two) = (bind(&ca.node(1), &Arc::default()), bind(&ca.node(2), &Arc::default()));
        let handles = [one.peer(NodeId(2), name), two.peer(NodeId(1), address(&one))];
        async move {
            until("it is found", || handles.iter().all(PeerHandle::is_connected)).await;
            assert_eq!(two.stats().refused_by_peer.get(), 0, "a knock is no trouble");
            drop(one);
        }
    });
    futures(found.into_iter()).await;
}

#[tokio::test]
async fn the_knock_of_another_process_ends_the_connection_to_the_first() {
    let Pair { ca, one, two: _first, .. } = pair([Arc::default(), Arc::default()]).await;
    let second = bind(&ca.node(2), &Arc::default());
    let to_one = second.peer(NodeId(1), address(&one));
    one.peer(NodeId(2), address(&second));
    until("it is dialed", || to_one.is_connected()).await;
}

#[tokio::test]
async fn who_knocks_is_dialed_there_and_who_is_barred_hears_so() {
    let ca = Authority::new();
    let sinks =
        [Arc::new(Sink { barred: Some(Incarnation(3)), ..Sink::default() }), Arc::default()];
    let one = bind(&ca.node(1), &sinks[0]);
    let to_two = one.peer(NodeId(2), "no port");
    let _others = [(2, 2), (3, 3)].map(|(id, disk)| {
        let (node, sink) = (node(1, disk), sinks[1].clone());
        let other = Endpoint::bind(ANY, &ca.node(id), node, Options::default(), sink).unwrap();
        other.peer(NodeId(1), address(&one));
        other
    });
    until("one is told", || sinks[1].events().contains(&"dismissed by n1".into())).await;
    until("the other is found", || to_two.is_connected()).await;
}
