//! Clients that ask a node, and what they hear if it does not answer.

use super::*;

#[tokio::test]
async fn requests_are_answered_by_one_frame_or_many() {
    let ca = Authority::new();
    let sink = Sink::keeping();
    let endpoint = bind(&ca.node(7), &sink);
    let target = address(&endpoint);
    let admin = Client::new(target.clone(), &ca.identity(Role::Admin), None, None).unwrap();
    assert_eq!(admin.request("who", SOON).await.unwrap(), "admin: who");
    assert_eq!(admin.connect(SOON).await, Ok(NodeId(7)));

    let client =
        Client::new(target.clone(), &ca.identity(Role::Client), Some(NodeId(7)), None).unwrap();
    let mut answers = client.ask("many 1000", SOON).await.unwrap();
    let mut count = 0;
    while let Some(frame) = answers.next().await.unwrap() {
        assert_eq!(frame, count.to_string());
        count += 1;
    }
    assert_eq!(count, 1000);
    let large = Bytes::from(vec![b'x'; 9_000_000]);
    assert_eq!(client.request(large, SOON).await.unwrap().len(), 9_000_008);
    let silence = client.request("silence", SOON).await.unwrap_err();
    assert!(silence.outcome_unknown(), "{silence}");
    let many = (0..300).map(|_| client.request("who", SOON));
    for answer in futures(many).await {
        assert_eq!(answer.unwrap(), "client: who");
    }

    // A node may ask as well; the wrong node is noticed before anything is sent.
    let as_node = Client::new(target.clone(), &ca.node(3), None, None).unwrap();
    assert_eq!(as_node.request("who", SOON).await.unwrap(), "node 3: who");
    let requests = endpoint.stats().requests.get();
    let misled =
        Client::new(target.clone(), &ca.identity(Role::Client), Some(NodeId(8)), None).unwrap();
    let error = misled.request("who", SOON).await.unwrap_err();
    assert!(matches!(error, RequestError::Refused { .. }) && !error.outcome_unknown(), "{error}");
    let foreign = Authority::new();
    let stranger = Client::new(target.clone(), &foreign.identity(Role::Admin), None, None).unwrap();
    let error = stranger.request("who", SOON).await.unwrap_err();
    assert!(!error.outcome_unknown(), "{error}");
    let elsewhere = ClusterId([99; 16]);
    let lost = Client::new(target, &ca.identity(Role::Admin), None, Some(elsewhere)).unwrap();
    let error = lost.request("who", SOON).await.unwrap_err();
    assert!(error.to_string().contains("wrong_cluster"), "{error}");
    assert_eq!(endpoint.stats().requests.get(), requests);
    client.close(Duration::from_secs(1)).await;
}

#[tokio::test]
async fn a_deadline_and_a_lost_node_say_what_is_known() {
    let ca = Authority::new();
    let sink = Arc::new(Sink { hold: true, ..Sink::default() });
    let endpoint = bind(&ca.node(7), &sink);
    let client = Client::new(address(&endpoint), &ca.identity(Role::Admin), None, None).unwrap();
    client.connect(SOON).await.unwrap();
    let mut answers = client.ask("x", Duration::from_millis(200)).await.unwrap();
    until("it is held", || sink.held.lock().unwrap().len() == 1).await;
    let slow = answers.next().await.unwrap_err();
    assert!(matches!(slow, RequestError::TimedOut(_)) && slow.outcome_unknown());
    let (lost, ()) = tokio::join!(client.request("x", SOON), async {
        until("it is held", || sink.held.lock().unwrap().len() == 2).await;
        endpoint.close(Duration::from_secs(1)).await;
    });
    assert!(matches!(lost, Err(RequestError::Lost { .. })), "{lost:?}");
    until("the responder hears", || {
        sink.held.lock().unwrap().iter().all(|respond| respond.send("late").is_err())
    })
    .await;
    let gone = client.request("x", Duration::from_millis(300)).await.unwrap_err();
    assert!(!gone.outcome_unknown(), "{gone}");
}

#[tokio::test]
async fn patience_is_for_silence_and_for_what_only_trickles() {
    let ca = Authority::new();
    let sink = Arc::new(Sink { hold: true, ..Sink::default() });
    let endpoint = bind(&ca.node(7), &sink);
    let client = Client::new(address(&endpoint), &ca.identity(Role::Admin), None, None).unwrap();
    client.connect(SOON).await.unwrap();
    let (for_ever, patience) = (Duration::from_secs(3_600), Duration::from_secs(2));
    for (piece_bytes, comes_whole) in [(1 << 20, true), (1, false)] {
        let mut answers = client.ask_with("x".into(), for_ever, patience).await.unwrap();
        until("it is held", || !sink.held.lock().unwrap().is_empty()).await;
        let (respond, mut pieces) = (sink.held.lock().unwrap().pop().unwrap(), 0);
        let sending = async {
            for _ in 0..15 {
                tokio::time::sleep(patience / 10).await;
                respond.send(vec![0; piece_bytes]).unwrap();
            }
        };
        let taking = async {
            while answers.next().await?.is_some() {
                pieces += 1;
            }
            Ok(())
        };
        let (ended, ()) = tokio::join!(taking, sending);
        assert!(matches!(ended, Err(RequestError::TimedOut(_))), "{ended:?}");
        assert_eq!(pieces == 15, comes_whole, "{pieces} of {piece_bytes} bytes");
    }
}

/// A name may have an address at which nobody listens, as `localhost` has where a node takes IPv4
/// alone.
#[tokio::test]
async fn every_address_of_a_name_is_tried() {
    let ca = Authority::new();
    let (one, two) = (bind(&ca.node(1), &Sink::keeping()), bind(&ca.node(2), &Sink::keeping()));
    // A socket that takes datagrams and never answers.
    let deaf = std::net::UdpSocket::bind(ANY).unwrap();
    let of_both = |there: &Endpoint| format!("{},{}", deaf.local_addr().unwrap(), address(there));
    let client = Client::new(of_both(&two), &ca.identity(Role::Admin), None, None).unwrap();
    assert_eq!(client.connect(SOON).await, Ok(NodeId(2)));
    two.peer(NodeId(1), address(&one));
    let to_two = one.peer(NodeId(2), of_both(&two));
    until("the peer is found", || to_two.is_connected()).await;
}
