//! Two nodes: their lanes, and who else comes to their ports.

use super::*;

#[tokio::test]
async fn frames_arrive_in_order_on_every_lane_both_ways() {
    let pair = pair([Sink::keeping(), Sink::keeping()]).await;
    for number in 0..500u32 {
        for lane in Lane::ALL {
            // Some large enough to be passed on uncopied.
            let frame = vec![number as u8; if number % 100 == 0 { 20_000 } else { 10 }];
            pair.to_two.send(lane, frame.clone()).unwrap();
            pair.to_one.send(lane, frame).unwrap();
        }
        if number % 50 == 0 {
            tokio::task::yield_now().await;
        }
    }
    for (side, from) in [(0, NodeId(2)), (1, NodeId(1))] {
        let sink = &pair.sinks[side];
        until("all arrive", || sink.count() == 1500).await;
        let frames = sink.frames.lock().unwrap();
        for lane in Lane::ALL {
            let got: Vec<u8> =
                frames.iter().filter(|f| f.1 == lane).map(|(_, _, frame)| frame[0]).collect();
            assert_eq!(got, (0..500u32).map(|n| n as u8).collect::<Vec<_>>(), "{lane}");
        }
        assert!(frames.iter().all(|frame| frame.0 == from));
    }
    let stats = pair.one.stats();
    let lane = stats.lane(Lane::Raft);
    assert_eq!((lane.frames_sent.get(), lane.bytes_sent.get()), (500, 5 * 20_000 + 495 * 10));
    assert!(lane.writes.get() < 250, "frames are written together: {}", lane.writes.get());
    pair.one.close(Duration::from_secs(2)).await;
    until("the end is told", || pair.sinks[1].events().len() == 2).await;
    assert!(pair.sinks[1].events()[1].contains("the node stops"), "{:?}", pair.sinks[1].events());
}

/// Node 2 dials nobody and meets strangers; each is refused with its reason, which it is told.
#[tokio::test]
async fn the_wrong_are_refused_with_a_reason_and_the_right_are_unharmed() {
    let pair = pair([
        Sink::keeping(),
        Arc::new(Sink { incarnation: Some(Incarnation(1)), ..Sink::default() }),
    ])
    .await;
    let target = address(&pair.two);
    let stats = pair.two.stats();
    let sink = Sink::keeping();

    // Another authority: no handshake.
    let other = Authority::new();
    let stranger = bind(&other.node(1), &sink);
    let handle = stranger.peer(NodeId(2), target.clone());
    let stranger_stats = stranger.stats();
    until("the wrong authority fails", || stranger_stats.dials_failed.get() > 0).await;
    assert!(!handle.is_connected());
    drop(stranger);

    // The dialer checks the certificate: it meant node 3, and there is node 2.
    let misled = bind(&pair.ca.node(1), &sink);
    let handle = misled.peer(NodeId(3), target.clone());
    let misled_stats = misled.stats();
    until("the wrong node fails", || misled_stats.dials_failed.get() > 0).await;
    assert!(!handle.is_connected());
    drop(misled);

    // Another cluster, an old incarnation, a node that is no peer.
    for (identity, node, code) in [
        (pair.ca.node(1), node(9, 1), CloseCode::WrongCluster),
        (pair.ca.node(1), node(1, 8), CloseCode::Incarnation),
        (pair.ca.node(0), node(1, 1), CloseCode::UnknownNode),
    ] {
        let endpoint =
            Endpoint::bind(ANY, &identity, node, Options::default(), sink.clone()).unwrap();
        let _handle = endpoint.peer(NodeId(2), target.clone());
        let refused = endpoint.stats();
        until(code.name(), || stats.refused(code).get() > 0).await;
        until("it is told", || refused.refused_by_peer.get() > 0).await;
    }

    // A client's certificate that claims to be an admin's, or a node's; a peer that is none.
    let client = pair.ca.identity(Role::Client);
    for claimed in [Role::Admin, Role::Node(NodeId(1))] {
        let error = raw::hello(&client, &target, |hello| hello.from = claimed).await.unwrap_err();
        assert!(error.contains("wrong_role") && error.contains("certificate"), "{error}");
    }
    let error =
        raw::hello(&client, &target, |hello| hello.purpose = crate::net::wire::Purpose::Peer)
            .await
            .unwrap_err();
    assert!(error.contains("no peer"), "{error}");
    let error = raw::hello(&client, &target, |hello| hello.to = Some(NodeId(7))).await.unwrap_err();
    assert!(error.contains("this is node 2, and node 7 was meant"), "{error}");
    let error = raw::hello(&client, &target, |hello| hello.oldest = 99).await.unwrap_err();
    let ours = format!("protocols {PROTOCOL_OLDEST} to {PROTOCOL_NEWEST}");
    assert!(error.contains(&ours), "{error}");
    raw::hello(&client, &target, |_| {}).await.unwrap();

    // A client's certificate is no node's: whoever holds one cannot stand in for a node.
    let impostor = raw::serve_as(&pair.ca.identity(Role::Admin));
    let asking = Client::new(impostor.1.to_string(), &client, None, None).unwrap();
    let error = asking.request("x", SOON).await.unwrap_err();
    assert!(!error.outcome_unknown(), "{error}");

    pair.assert_unharmed().await;
}

#[tokio::test]
async fn a_node_whose_cluster_was_upgraded_without_it_says_what_it_lacks() {
    let pair = pair([Sink::keeping(), Sink::keeping()]).await;
    pair.two.require_protocol(PROTOCOL_NEWEST + 1);
    let as_peer =
        |hello: &mut crate::net::wire::Hello| hello.purpose = crate::net::wire::Purpose::Peer;
    let target = address(&pair.two);
    let error = raw::hello(&pair.ca.node(1), &target, as_peer).await.unwrap_err();
    assert!(error.contains(&format!("this program speaks {PROTOCOL_NEWEST} at most")), "{error}");
}

#[tokio::test]
async fn rubbish_on_the_port_and_broken_frames_harm_nobody() {
    let pair = pair([Sink::keeping(), Sink::keeping()]).await;
    let target = pair.two.local_address().unwrap();
    let socket = std::net::UdpSocket::bind(ANY).unwrap();
    let mut random = [0u8; 1400];
    for length in 1..1400 {
        getrandom::fill(&mut random[..length]).unwrap();
        if length % 3 == 0 {
            random[0] |= 0xc0; // Looks like a handshake.
            random[1..5].copy_from_slice(&[0, 0, 0, 1]);
        }
        socket.send_to(&random[..length], target).unwrap();
    }

    // A good certificate that sends bad frames.
    let stats = pair.two.stats();
    let client = pair.ca.identity(Role::Client);
    for (bytes, code) in [
        (
            (FRAME_BYTES_MAX as u32 + 1)
                .to_le_bytes()
                .into_iter()
                .chain([1, 3])
                .collect::<Vec<u8>>(),
            CloseCode::FrameTooLong,
        ),
        (vec![1, 0, 0, 0, 9, 3, 0], CloseCode::Malformed),
        (vec![0xff; 100], CloseCode::Malformed),
    ] {
        let before = stats.refused(code).get();
        let closed = raw::send_on_request_stream(&client, &target.to_string(), bytes).await;
        assert!(closed.contains(code.name()), "{closed}");
        assert_eq!(stats.refused(code).get(), before + 1);
    }
    let closed = raw::send_on_lane(&client, &target.to_string()).await;
    assert!(closed.contains("lanes are for nodes"), "{closed}");
    pair.assert_unharmed().await;
}

#[tokio::test]
async fn a_node_that_breaks_the_rules_of_lanes_is_disconnected_and_comes_back() {
    let pair = pair([Sink::keeping(), Sink::keeping()]).await;
    let ca = &pair.ca;
    let three = bind(&ca.node(3), &Sink::keeping());
    three.peer(NodeId(2), address(&pair.two));
    let stats = three.stats();
    let target = address(&three);
    let lane = |number: u8| vec![1, 0, 0, 0, 1, 2, number];
    let oversize =
        [lane(0), (FRAME_BYTES_MAX as u32 + 1).to_le_bytes().to_vec(), vec![1, 3]].concat();
    for (streams, code) in [
        (vec![oversize], CloseCode::FrameTooLong),
        (vec![lane(1), lane(1)], CloseCode::Protocol),
        (vec![lane(9)], CloseCode::Protocol),
        (vec![vec![0, 0, 0, 0, 1, 3]], CloseCode::Protocol),
        (vec![b"GET / HTTP/1.1\r\n".to_vec()], CloseCode::Malformed),
    ] {
        let before = stats.refused(code).get();
        let closed = raw::send_on_peer_lanes(&ca.node(2), &target, streams).await;
        assert!(closed.contains(code.name()), "{closed}");
        assert_eq!(stats.refused(code).get(), before + 1);
    }
    // The real node 2 gets in after the false one.
    let to_three = pair.two.peer(NodeId(3), target);
    until("node 2 comes back", || to_three.is_connected()).await;
    pair.assert_unharmed().await;
}

/// Nodes meet before they are born. Born into one cluster they stay together, into two they part.
#[tokio::test]
async fn a_birth_is_told_to_those_already_connected() {
    let ca = Authority::new();
    let unborn = |id: u32, sink: &Arc<Sink>| {
        let node = Node { cluster: None, ..node(1, 1) };
        Endpoint::bind(ANY, &ca.node(id), node, Options::default(), sink.clone()).unwrap()
    };
    let sinks = [Sink::keeping(), Sink::keeping(), Sink::keeping()];
    let nodes = [1, 2, 3].map(|id| unborn(id, &sinks[id as usize - 1]));
    let to_two = nodes[0].peer(NodeId(2), address(&nodes[1]));
    let to_three = nodes[0].peer(NodeId(3), address(&nodes[2]));
    nodes[1].peer(NodeId(1), address(&nodes[0]));
    nodes[2].peer(NodeId(1), address(&nodes[0]));
    until("all meet", || to_two.is_connected() && to_three.is_connected()).await;
    nodes[0].set_cluster(ClusterId([4; 16]));
    nodes[1].set_cluster(ClusterId([4; 16]));
    nodes[2].set_cluster(ClusterId([5; 16]));
    until("the stranger parts", || !to_three.is_connected()).await;
    let refused = |node: &Endpoint| node.stats().refused(CloseCode::WrongCluster).get();
    until("for that reason", || refused(&nodes[0]) + refused(&nodes[2]) > 0).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(!to_three.is_connected());
    assert_eq!((refused(&nodes[1]), sinks[1].events()), (0, vec!["+n1".to_owned()]));
    assert!(to_two.is_connected());
}

/// A snapshot on the bulk lane does not delay the raft lane. The measure is how much of the snapshot passes
/// meanwhile: a clock also counts the time in which the machine does something else.
#[tokio::test]
async fn bulk_does_not_delay_raft() {
    const FRAMES: u64 = 120;
    let echo = Arc::new(Sink::default());
    let pair = pair([Arc::new(Sink::default()), echo.clone()]).await;
    *echo.echo.lock().unwrap() = Some(pair.to_one.clone());
    let home = &pair.sinks[0];
    let bulk = Bytes::from(vec![1; 500_000]);
    for _ in 0..FRAMES {
        pair.to_two.send(Lane::Bulk, bulk.clone()).unwrap();
    }
    let passed = || pair.two.stats().lane(Lane::Bulk).frames_received.get();
    while passed() < FRAMES {
        let (echoes, before, start) = (home.count(), passed(), Instant::now());
        pair.to_two.send(Lane::Raft, "ping").unwrap();
        while home.count() == echoes {
            assert!(start.elapsed() < SOON, "no echo");
            tokio::task::yield_now().await;
        }
        // One or two windows are on their way. A heartbeat behind the bulk frames would see all of them pass.
        let meanwhile = passed() - before;
        assert!(meanwhile < FRAMES / 2, "{meanwhile} of {FRAMES} frames, from frame {before} on");
    }
}

/// What waits for a peer that does not read is bounded in frames and bytes, whatever is offered.
#[tokio::test]
async fn bounds_hold_with_a_peer_that_does_not_read() {
    let ca = Authority::new();
    let two = bind(&ca.node(2), &Sink::keeping());
    let to_one = two.peer(NodeId(1), reserved().to_string());
    let _deaf = raw::deaf_peer(&ca.node(1), &address(&two)).await;
    until("connected", || to_one.is_connected()).await;

    let stats = two.stats();
    let small = Bytes::from(vec![0; 16_384]);
    let large = Bytes::from(vec![0; 1_000_000]);
    let (mut raft, mut bulk) = (0, 0);
    // The raft lane is bounded in frames first, the bulk lane in bytes.
    for _ in 0..60 {
        tokio::time::sleep(Duration::from_millis(2)).await;
        raft += (0..2_000).filter(|_| to_one.send(Lane::Raft, small.clone()).is_ok()).count();
        bulk += (0..200).filter(|_| to_one.send(Lane::Bulk, large.clone()).is_ok()).count();
    }
    // What QUIC took over is bounded by the windows of the other side.
    let window = Options::default().stream_window as usize;
    assert!(raft <= RAFT_LANE_FRAMES_MAX + window / 16_384 + 16, "{raft} raft frames");
    assert!(bulk * 1_000_000 <= LANE_BYTES_MAX + window + 1_000_000, "{bulk} MB bulk");
    assert_eq!(to_one.send(Lane::Raft, "x"), Err(SendError::Full));
    assert_eq!(to_one.send(Lane::Bulk, large.clone()), Err(SendError::Full));
    assert!(stats.lane(Lane::Raft).dropped_full.get() > 0);
    // Without giving QUIC a turn: it may not have filled its windows yet.
    tokio::select! {
        biased;
        _ = to_one.send_wait(Lane::Bulk, large.clone()) => panic!("a full lane makes nobody wait"),
        () = std::future::ready(()) => {}
    }
    // The lanes are apart: control still takes frames.
    to_one.send(Lane::Control, "x").unwrap();
    two.remove_peer(NodeId(1));
    until("disconnected", || !to_one.is_connected()).await;
    assert_eq!(to_one.send(Lane::Raft, "x"), Err(SendError::NotConnected));
    assert_eq!(to_one.send_wait(Lane::Bulk, "x").await, Err(SendError::NotConnected));
}

/// Handshakes that stop half way, before the certificate and after it, keep nobody out.
#[tokio::test]
async fn silence_keeps_nobody_out() {
    let ca = Authority::new();
    let endpoint = bind(&ca.node(7), &Sink::keeping());
    let target = address(&endpoint);
    let admin = ca.identity(Role::Admin);
    let client = Client::new(target.clone(), &admin, None, None).unwrap();
    assert_eq!(client.request("first", SOON).await.unwrap(), "admin: first");

    // They hear nothing, so they cannot go on.
    let deaf = raw::one_way(endpoint.local_address().unwrap()).await;
    let silent = raw::Silent::new(&ca.identity(Role::Client));
    let _half: Vec<_> = (0..HANDSHAKES_MAX).map(|_| silent.dial(deaf)).collect();
    // They show their certificate, and say no hello.
    let mut said_nothing = Vec::new();
    for _ in 0..HANDSHAKES_MAX + 10 {
        said_nothing.push(silent.dial(endpoint.local_address().unwrap()).await.unwrap());
    }
    let other = Client::new(target, &admin, None, None).unwrap();
    assert_eq!(other.request("who", SOON).await.unwrap(), "admin: who");
    assert_eq!(client.request("again", SOON).await.unwrap(), "admin: again");
    let newest = said_nothing.last().unwrap();
    assert!(newest.close_reason().is_none(), "they have waited until the silent ones timed out");
    // The oldest of them made room, and the others end as well.
    until("the oldest has gone", || said_nothing[0].close_reason().is_some()).await;
    until("all have gone", || said_nothing.iter().all(|one| one.close_reason().is_some())).await;
}

/// Clients that ask nothing make room for others, and come back when they want something. Nobody takes the
/// places of admins.
#[tokio::test]
async fn idle_clients_make_room() {
    let ca = Authority::new();
    let endpoint = bind(&ca.node(7), &Sink::keeping());
    let target = address(&endpoint);
    let identity = ca.identity(Role::Client);
    let admin = Client::new(target.clone(), &ca.identity(Role::Admin), None, None).unwrap();
    admin.connect(SOON).await.unwrap();
    let mut clients = Vec::new();
    for _ in 0..=CLIENT_CONNECTIONS_MAX {
        let client = Client::new(target.clone(), &identity, None, None).unwrap();
        client.connect(SOON).await.unwrap();
        clients.push(client);
    }
    let stats = endpoint.stats();
    until("the first one has gone", || stats.clients_disconnected.get() == 1).await;
    assert_eq!(stats.refused(CloseCode::Busy).get(), 1);
    // What it asks before that is lost with the connection.
    tokio::time::timeout(SOON, clients[0].closed()).await.expect("it is told");
    for client in [&clients[0], &clients[CLIENT_CONNECTIONS_MAX]] {
        assert_eq!(client.request("who", SOON).await.unwrap(), "client: who");
    }
    assert_eq!(admin.request("who", SOON).await.unwrap(), "admin: who");
    assert_eq!(stats.clients_connected.get(), CLIENT_CONNECTIONS_MAX as u64 + 3);
}
