//! Who may ask what, whose the files are, and that silence keeps nobody out.

use std::fs;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eraft::client::{Client, ClientError, ClientOptions};
use eraft::codec;
use eraft::ids::{GroupId, NodeId};
use eraft::kv::Command;
use eraft::net::message::{AdminRequest, AdminResponse, Ask};
use eraft::net::quic;
use eraft::net::tls::{Identity, Role, issue};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::cluster::Cluster;
use crate::gate;
use crate::nodes::Nodes;
use crate::outside;

/// Silent connections on each port.
const SILENT: usize = 2_000;
/// Within this time everybody else is served.
const PROMPT: Duration = Duration::from_millis(500);

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime")
}

/// What a node says to this certificate. All roles and questions are in the table of `actors/node/admin/roles.rs`;
/// here are some with the certificates of a real cluster.
#[test]
fn each_role_does_its_own_work() {
    let cluster = Cluster::shared();
    let certs = cluster.folder.join("certs");
    let newer = tempfile::tempdir().expect("a temporary folder");
    let stranger = Role::Node(NodeId(77));
    issue(&certs, stranger, newer.path()).expect("the authority's key is there");
    let get = Command::Get { key: Bytes::from_static(b"k") };
    let transfer = AdminRequest::Transfer { group: GroupId(1), to: NodeId(9) };
    let execute = AdminRequest::Execute(vec![Ask { command: get, session: None }]);
    let table = AdminRequest::Table(None);
    runtime().block_on(async {
        for (role, may) in [
            (Role::Node(NodeId(2)), [false, false, true]),
            (stranger, [false, false, true]),
            (Role::Client, [false, true, true]),
            (Role::Admin, [true, true, true]),
        ] {
            let place = if role == stranger { newer.path() } else { &certs };
            let identity = Identity::load(place, role).expect("its certificate");
            let client = quic::Client::new(cluster.plain(1), &identity, None, None);
            let client = client.expect("a client");
            for (request, may) in [&transfer, &execute, &table].into_iter().zip(may) {
                let answer = client.request(codec::encode(request), Duration::from_secs(10)).await;
                let answer = codec::decode(&answer.expect("an answer")).expect("one of ours");
                let refused =
                    matches!(&answer, AdminResponse::Failed(why) if why.contains("certificate"));
                assert_eq!(refused, !may, "{role}, {request:?}: {answer:?}");
            }
        }
    });
}

#[test]
fn a_command_on_keys_of_several_groups_ends_at_once() {
    let cluster = Cluster::shared();
    let identity = Identity::load(&cluster.folder.join("certs"), Role::Client).expect("a client's");
    let key = |number| Bytes::from(format!("torn:{number}"));
    runtime().block_on(async {
        let client = Client::connect([cluster.plain(1)], &identity, ClientOptions::default()).await;
        let client = client.expect("it connects");
        let pairs = (0..30).map(|number| (key(number), Bytes::from_static(b"v"))).collect();
        let begun = Instant::now();
        let torn = client.execute(Command::MSet { pairs }).await;
        let Err(ClientError::Rejected(error)) = torn else { panic!("{torn:?}") };
        assert!(error.to_string().starts_with("CROSSSLOT Keys of one command"), "{error}");
        assert!(begun.elapsed() < Duration::from_secs(2), "after {:?}", begun.elapsed());
    });
    let mut redis = cluster.client(1);
    assert!((0..30).all(|number| redis.line(&format!("EXISTS torn:{number}")).text() == "0"));
}

#[test]
fn nobody_else_may_read_the_files() {
    let cluster = Cluster::shared();
    let folders = ["certs", "node-1", "node-2", "node-3"].map(|name| cluster.folder.join(name));
    let open: Vec<String> = folders.iter().flat_map(|folder| open_to_others(folder)).collect();
    assert!(open.is_empty(), "others may do something with {open:?}");
}

/// Whatever others may do anything with, from here down.
fn open_to_others(path: &Path) -> Vec<String> {
    // What has gone meanwhile is nobody's.
    let Ok(about) = fs::symlink_metadata(path) else { return Vec::new() };
    let mode = about.permissions().mode();
    let own = (mode & 0o077 != 0).then(|| format!("{} ({mode:o})", path.display()));
    let below = fs::read_dir(path).into_iter().flatten().flatten();
    own.into_iter().chain(below.flat_map(|entry| open_to_others(&entry.path()))).collect()
}

#[test]
fn silent_connections_keep_nobody_waiting() {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE).expect("a limit");
    setrlimit(Resource::RLIMIT_NOFILE, most, most).expect("it may be raised");
    let cluster = Cluster::start_with(gate::whole().steady(), &[]);
    cluster.wait_until_settled();
    let key = cluster.key_led_by(1).expect("node 1 leads something");
    let mut standing = cluster.client(1);
    let mut silent = Vec::new();
    for address in [cluster.plain(1), cluster.cluster(1), cluster.http(1)] {
        for _ in 0..SILENT {
            silent.push(TcpStream::connect(&address).expect("it listens"));
        }
    }
    let runtime = runtime();
    let _quic = runtime.block_on(silent_quic(&cluster));

    let prompt = |what: &str, served: &mut dyn FnMut()| {
        // Who keeps others waiting does so each time; a lost packet or a slow sync does not.
        let mut took = [(); 3].map(|()| {
            let begun = Instant::now();
            served();
            begun.elapsed()
        });
        took.sort();
        assert!(took[0] < PROMPT, "{what} took {took:?}");
    };
    prompt("eraftctl", &mut || {
        let output = cluster.ctl(&["status"]);
        assert!(output.status.success(), "{}", outside::text(&output));
    });
    prompt("/healthz", &mut || assert_eq!(cluster.http_get(1, "/healthz").0, 200));
    prompt("a client that was there", &mut || assert!(standing.line("SET k v").is_ok()));
    prompt("a new client", &mut || assert!(cluster.client(1).line("SET k v").is_ok()));
    prompt("a cluster client", &mut || {
        assert!(cluster.cluster_client(1).command(&["SET", &key, "v"]).is_ok());
    });
    let log = fs::read_to_string(cluster.folder.join("node-1/log")).expect("a log");
    let lines = log.lines().filter(|line| line.contains("incoming connection")).count();
    assert!(lines < 10, "{lines} lines about them");
}

/// Half of them never finish their handshake, half show a certificate and say nothing.
async fn silent_quic(
    cluster: &Nodes,
) -> (quinn::Endpoint, Vec<quinn::Connecting>, Vec<quinn::Connection>) {
    let certs = cluster.folder.join("certs");
    let target: SocketAddr = cluster.plain(1).parse().expect("an address");
    let mut endpoint = quinn::Endpoint::client(([127, 0, 0, 1], 0).into()).expect("a socket");
    endpoint.set_default_client_config(client_config(&certs));
    let dial = |target| endpoint.connect(target, "node-1.eraft").expect("it dials");
    let deaf = one_way(target);
    let half: Vec<_> = (0..SILENT / 2).map(|_| dial(deaf)).collect();
    let mut silent = Vec::new();
    for _ in 0..SILENT / 2 {
        silent.push(dial(target).await.expect("a handshake"));
    }
    (endpoint, half, silent)
}

/// An address from which all goes on to `target`, and nothing comes back.
fn one_way(target: SocketAddr) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    let address = socket.local_addr().expect("it is bound");
    std::thread::spawn(move || {
        let mut packet = [0; 2048];
        while let Ok((length, from)) = socket.recv_from(&mut packet) {
            if from != target {
                // A full buffer is no matter here.
                let _ = socket.send_to(&packet[..length], target);
            }
        }
    });
    address
}

fn client_config(certs: &Path) -> quinn::ClientConfig {
    let certificate =
        |name: &str| CertificateDer::from_pem_file(certs.join(name)).expect("a certificate");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate("ca.pem")).expect("an authority");
    let key = PrivateKeyDer::from_pem_file(certs.join("client-key.pem")).expect("a key");
    #[expect(deprecated, reason = "the one that the nodes have")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("TLS 1.3")
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate("client.pem")], key)
        .expect("they belong together");
    config.alpn_protocols = vec![b"eraft".to_vec()];
    let config = quinn::crypto::rustls::QuicClientConfig::try_from(config).expect("good for QUIC");
    quinn::ClientConfig::new(Arc::new(config))
}
