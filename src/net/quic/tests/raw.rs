//! Connections that do not keep the rules.

use super::*;
use crate::net::tls;
use crate::net::wire::{Kind, Purpose, header};
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, Connection, ServerConfig};

fn hello_of(identity: &Identity) -> Hello {
    Hello {
        oldest: PROTOCOL_OLDEST,
        newest: PROTOCOL_NEWEST,
        cluster: None,
        from: identity.role(),
        to: None,
        incarnation: Incarnation(1),
        boot: BootId(77),
        dial: 1,
        purpose: Purpose::Requests,
        ages: Default::default(),
    }
}

async fn dial(identity: &Identity, target: &str, hello: &Hello) -> Result<Connection, String> {
    let quinn = quinn::Endpoint::client(ANY).unwrap();
    let config = QuicClientConfig::try_from(tls::client_config(identity).unwrap()).unwrap();
    let mut config = ClientConfig::new(Arc::new(config));
    config.transport_config(Options::default().transport(super::super::options::Allows::Lanes));
    let connection = quinn
        .connect_with(config, target.parse().unwrap(), "node.eraft")
        .unwrap()
        .await
        .map_err(|error| error.to_string())?;
    let (mut send, mut receive) = connection.open_bi().await.unwrap();
    let payload = hello.encode();
    let _ = send.write_all(&header(Kind::Hello, payload.len())).await;
    let _ = send.write_all(&payload).await;
    let _ = send.finish();
    match receive.read_to_end(4096).await {
        Ok(answer) if !answer.is_empty() => Ok(connection),
        _ => Err(told(&connection).await),
    }
}

/// Dials and says no hello.
pub(super) struct Silent(quinn::Endpoint);

impl Silent {
    pub(super) fn new(identity: &Identity) -> Self {
        let mut quinn = quinn::Endpoint::client(ANY).unwrap();
        let config = QuicClientConfig::try_from(tls::client_config(identity).unwrap()).unwrap();
        quinn.set_default_client_config(ClientConfig::new(Arc::new(config)));
        Self(quinn)
    }

    pub(super) fn dial(&self, target: SocketAddr) -> quinn::Connecting {
        self.0.connect(target, "node.eraft").unwrap()
    }
}

/// An address from which everything goes on to `target`, and nothing comes back.
pub(super) async fn one_way(target: SocketAddr) -> SocketAddr {
    let socket = tokio::net::UdpSocket::bind(ANY).await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut packet = [0; 2048];
        while let Ok((length, from)) = socket.recv_from(&mut packet).await {
            if from != target {
                socket.send_to(&packet[..length], target).await.unwrap();
            }
        }
    });
    address
}

async fn told(connection: &Connection) -> String {
    super::super::handshake::describe(&connection.closed().await)
}

pub(super) async fn hello(
    identity: &Identity,
    target: &str,
    change: impl FnOnce(&mut Hello),
) -> Result<(), String> {
    let mut hello = hello_of(identity);
    change(&mut hello);
    dial(identity, target, &hello).await.map(drop)
}

pub(super) async fn send_on_request_stream(
    identity: &Identity,
    target: &str,
    bytes: Vec<u8>,
) -> String {
    let connection = dial(identity, target, &hello_of(identity)).await.unwrap();
    let (mut send, _receive) = connection.open_bi().await.unwrap();
    let _ = send.write_all(&bytes).await;
    told(&connection).await
}

pub(super) async fn send_on_lane(identity: &Identity, target: &str) -> String {
    let connection = dial(identity, target, &hello_of(identity)).await.unwrap();
    let mut send = connection.open_uni().await.unwrap();
    let _ = send.write_all(&[1]).await;
    told(&connection).await
}

fn peer_hello(identity: &Identity) -> Hello {
    Hello { purpose: Purpose::Peer, ..hello_of(identity) }
}

pub(super) async fn send_on_peer_lanes(
    identity: &Identity,
    target: &str,
    streams: Vec<Vec<u8>>,
) -> String {
    let connection = dial(identity, target, &peer_hello(identity)).await.unwrap();
    let mut open = Vec::new();
    for bytes in streams {
        let mut send = connection.open_uni().await.unwrap();
        let _ = send.write_all(&bytes).await;
        open.push(send);
    }
    told(&connection).await
}

/// A peer that opens its connection, accepts the lanes and reads nothing.
pub(super) async fn deaf_peer(identity: &Identity, target: &str) -> tokio::task::JoinHandle<()> {
    let connection = dial(identity, target, &peer_hello(identity)).await.unwrap();
    tokio::spawn(async move {
        let mut lanes = Vec::new();
        while let Ok(lane) = connection.accept_uni().await {
            lanes.push(lane);
        }
    })
}

/// A server with any certificate of the authority, also one that is not for servers.
pub(super) fn serve_as(identity: &Identity) -> (tokio::task::JoinHandle<()>, SocketAddr) {
    let config = tls::server_config(identity).unwrap();
    let config = QuicServerConfig::try_from(config).unwrap();
    let endpoint =
        quinn::Endpoint::server(ServerConfig::with_crypto(Arc::new(config)), ANY).unwrap();
    let address = endpoint.local_addr().unwrap();
    let task = tokio::spawn(async move {
        while let Some(incoming) = endpoint.accept().await {
            let _ = incoming.await;
        }
    });
    (task, address)
}
