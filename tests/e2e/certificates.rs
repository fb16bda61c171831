//! Certificates that are replaced while nodes run.

use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eraft::ids::NodeId;
use eraft::net::tls::{Role, create_ca, issue};
use nix::sys::signal::Signal;
use rustls::client::WantsClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::version::TLS13;
use rustls::{
    ClientConfig, ClientConnection, ConfigBuilder, RootCertStore, StreamOwned,
    SupportedProtocolVersion,
};

use crate::cluster::Cluster;
use crate::ctl;
use crate::metrics::samples;
use crate::nodes::{NODES, Nodes};
use crate::outside;
use crate::process;
use crate::talk::eventually;

/// At the latest after this time new files are in use, asked or not.
const LIMIT: Duration = Duration::from_secs(60);

/// A client of a Redis port with TLS.
pub(crate) struct Visitor(StreamOwned<ClientConnection, TcpStream>);

impl Visitor {
    /// Comes in only if the port shows node 3's certificate of this authority.
    fn enter(address: &str, authority: &Path) -> io::Result<Visitor> {
        Self::enter_with(address, Self::trusting(authority, &TLS13).with_no_client_auth())
    }

    pub(crate) fn trusting(
        authority: &Path,
        version: &'static SupportedProtocolVersion,
    ) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        let mut roots = RootCertStore::empty();
        let ca = CertificateDer::from_pem_file(authority.join("ca.pem")).expect("an authority");
        roots.add(ca).expect("an authority");
        #[expect(deprecated, reason = "the one that the nodes have")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[version])
            .expect("it has that")
            .with_root_certificates(roots)
    }

    pub(crate) fn enter_with(address: &str, config: ClientConfig) -> io::Result<Visitor> {
        let name = ServerName::try_from("node-3.eraft").expect("a name");
        let connection = ClientConnection::new(Arc::new(config), name).expect("a good name");
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        let mut visitor = Visitor(StreamOwned::new(connection, stream));
        visitor.ping()?;
        Ok(visitor)
    }

    fn ping(&mut self) -> io::Result<()> {
        self.0.write_all(b"PING\r\n")?;
        let mut pong = [0; 7];
        self.0.read_exact(&mut pong)?;
        assert_eq!(&pong, b"+PONG\r\n");
        Ok(())
    }
}

#[test]
fn a_redis_port_takes_new_certificates_and_keeps_good_ones() {
    let mut cluster = Cluster::start_calm();
    let folder = tempfile::tempdir().expect("a temporary folder");
    let authority = |name: &str| {
        let place = folder.path().join(name);
        create_ca(&place).expect("an authority");
        issue(&place, Role::Node(NodeId(3)), &place).expect("a certificate");
        place
    };
    let (old, new) = (authority("old"), authority("new"));
    let [certificate, key] = ["cert.pem", "key.pem"].map(|name| folder.path().join(name));
    let take = |from: &Path| {
        fs::copy(from.join("node-3-key.pem"), &key).expect("copied");
        fs::copy(from.join("node-3.pem"), &certificate).expect("copied");
    };
    take(&old);
    cluster.kill(3);
    let text = |path: &PathBuf| path.to_str().expect("a plain name").to_owned();
    let process = cluster.revive_with(
        3,
        &[("ERAFT_REDIS_TLS_CERT", &text(&certificate)), ("ERAFT_REDIS_TLS_KEY", &text(&key))],
    );
    let address = cluster.plain(3);
    let enters = |authority: &Path| Visitor::enter(&address, authority).is_ok();
    eventually("the node serves", || enters(&old));
    let mut standing = Visitor::enter(&address, &old).expect("it does");

    // Nobody tells the node.
    take(&new);
    eventually("new connections see the new certificate", || enters(&new));
    assert!(!enters(&old));
    standing.ping().expect("those that stand go on");

    let whole = fs::read(&certificate).expect("it is there");
    fs::write(&certificate, &whole[..whole.len() / 2]).expect("written");
    process::signal(process, Signal::SIGHUP);
    let log = cluster.folder.join("node-3/log-revived");
    let said = "the certificates of the Redis ports stay as they were";
    eventually("it says what is wrong", || {
        fs::read_to_string(&log).is_ok_and(|log| log.contains(said) && log.contains("ends before"))
    });
    assert!(enters(&new));

    take(&old);
    process::signal(process, Signal::SIGHUP);
    eventually("it takes the next ones", || enters(&old));
    let days = samples(&cluster, 3).into_iter().find(|(name, _)| {
        name.starts_with("eraft_certificate_days_left{") && name.contains("/cert.pem\"")
    });
    assert!(days.as_ref().is_some_and(|(_, days)| *days > 7_000.0), "{days:?}");
}

/// How often a node has taken new certificates for its QUIC port.
fn renewals(nodes: &Nodes, node: u16) -> usize {
    nodes.log_of(node).matches("new certificates for the QUIC port").count()
}

/// Replaces files, tells these nodes, and waits until they have taken them.
fn replace(nodes: &Nodes, told: &[u16], files: impl FnOnce()) {
    let before: Vec<usize> = told.iter().map(|&node| renewals(nodes, node)).collect();
    files();
    for &node in told {
        process::signal(nodes.process(node), Signal::SIGHUP);
    }
    for (&node, before) in told.iter().zip(before) {
        eventually("a node takes new certificates", || renewals(nodes, node) > before);
    }
}

/// Stops a node and starts it again: all its connections are made anew.
fn restart(cluster: &mut Cluster, node: u16) {
    let process = cluster.process(node);
    process::signal(process, Signal::SIGTERM);
    process::wait_until_gone(process, LIMIT);
    cluster.revive(node);
    serves(cluster);
}

fn serves(nodes: &Nodes) {
    nodes.wait_until_whole(LIMIT);
    for node in 1..=NODES {
        let reply = nodes.client(node).line("INCR authority:k");
        assert!(!reply.is_error(), "node {node}: {reply}");
    }
}

/// As `docs/operations.md` tells it.
#[test]
fn a_cluster_changes_its_authority_while_it_serves() {
    let mut cluster = Cluster::start_calm();
    let certs = cluster.folder.join("certs");
    let [new, staged, before] =
        ["new-authority", "staged", "before"].map(|name| cluster.folder.join(name));
    let ca = |place: &Path| fs::read_to_string(place.join("ca.pem")).expect("an authority");
    let trust = |text: String| {
        fs::write(certs.join("ca.pem.new"), text).expect("written");
        fs::rename(certs.join("ca.pem.new"), certs.join("ca.pem")).expect("renamed");
    };
    let show = |role: Role| {
        issue(&new, role, &staged).expect("a certificate");
        for end in ["-key.pem", ".pem"] {
            let name = format!("{}{end}", role.file_stem());
            fs::rename(staged.join(&name), certs.join(&name)).expect("renamed");
        }
    };
    let all: Vec<u16> = (1..=NODES).collect();
    create_ca(&new).expect("an authority");
    fs::create_dir(&before).expect("a folder");
    for name in ["admin.pem", "admin-key.pem"] {
        fs::copy(certs.join(name), before.join(name)).expect("copied");
    }

    // The last step first would shut everybody out.
    let old = ca(&certs);
    trust(ca(&new));
    process::signal(cluster.process(1), Signal::SIGHUP);
    eventually("it is refused", || {
        cluster.log_of(1).contains("is not from an authority in ca.pem")
    });
    assert_eq!(renewals(&cluster, 1), 0);

    replace(&cluster, &all, || trust(old + &ca(&new)));
    fs::copy(certs.join("ca.pem"), before.join("ca.pem")).expect("copied");
    for node in 1..=NODES {
        replace(&cluster, &[node], || show(Role::Node(NodeId(node.into()))));
        // It speaks with nodes that show certificates of either.
        restart(&mut cluster, node);
    }
    show(Role::Admin);
    serves(&cluster);
    let place = before.to_str().expect("a plain name").to_owned();
    let address = cluster.plain(1);
    let status = ["--endpoint", &address, "--certs", &place, "--timeout", "3", "status"];
    let output = ctl::run(&status);
    assert!(output.status.success(), "{}", outside::text(&output));

    replace(&cluster, &all, || trust(ca(&new)));
    restart(&mut cluster, 2);
    let output = ctl::run(&status);
    assert_eq!(output.status.code(), Some(2), "{}", outside::text(&output));
}
