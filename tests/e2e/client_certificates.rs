//! Certificates as `openssl` makes them by the usual recipes, which Redis takes too.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use eraft::ids::NodeId;
use eraft::net::tls::{Role, create_ca, issue};
use nix::sys::signal::Signal;
use rustls::SupportedProtocolVersion;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};

use crate::certificates::Visitor;
use crate::cluster::Cluster;
use crate::talk::{LIMIT, eventually};
use crate::{outside, process};

/// `stranger` has the authority's name. What is signed is of X.509 version 1, before OpenSSL 3.2.
const RECIPES: &str = "
    for name in authority stranger; do
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=CA -keyout $name.key -out $name.pem
    done
    sign() {
        openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$1 -keyout $1.key |
            openssl x509 -req -CA $2.pem -CAkey $2.key -CAcreateserial -days $3 -out $1.pem
    }
    sign client authority 9; sign expired authority 0; sign foreign stranger 9; sign server authority 9";

#[test]
fn who_holds_a_certificate_of_the_authority_comes_in_and_nobody_else() {
    let Some(cli) = outside::find("openssl").and(outside::find("redis-cli")) else { return };
    let mut cluster = Cluster::start_calm();
    let folder = tempfile::tempdir().expect("a temporary folder");
    let folder = folder.path();
    let made = outside::run(Command::new("sh").args(["-ec", RECIPES]).current_dir(folder), LIMIT);
    assert!(made.status.success(), "{}", outside::text(&made));
    create_ca(folder).expect("an authority");
    issue(folder, Role::Node(NodeId(3)), folder).expect("a certificate");
    let file = |name: &str| folder.join(name).to_str().expect("a plain name").to_owned();
    cluster.kill(3);
    let node = cluster.revive_with(
        3,
        &[
            ("ERAFT_REDIS_TLS_CERT", &file("node-3.pem")),
            ("ERAFT_REDIS_TLS_KEY", &file("node-3-key.pem")),
            ("ERAFT_REDIS_TLS_CA", &file("authority.pem")),
        ],
    );
    let address = cluster.plain(3);
    eventually("the node serves", || enters(&address, folder, &TLS13, ["client", "client"]));
    for version in [&TLS12, &TLS13] {
        let enters = |certificate, key| enters(&address, folder, version, [certificate, key]);
        assert!(enters("client", "client") && enters("authority", "authority"));
        assert!(!enters("foreign", "foreign") && !enters("stranger", "stranger"));
        assert!(!enters("client", "foreign") && !enters("authority", "stranger"));
        eventually("its second is over", || !enters("expired", "expired"));
    }
    let log = fs::read_to_string(cluster.folder.join("node-3/log-revived")).expect("a log");
    assert!(log.contains("handshake on a Redis port failed: invalid peer certificate"), "{log}");

    fs::copy(file("server.key"), file("node-3-key.pem")).expect("copied");
    fs::copy(file("server.pem"), file("node-3.pem")).expect("copied");
    process::signal(node, Signal::SIGHUP);
    let mut ping = Command::new(cli);
    ping.args(["-u", &format!("rediss://{address}"), "--cacert", "authority.pem"]);
    ping.args(["--cert", "client.pem", "--key", "client.key", "PING"]).current_dir(folder);
    eventually("the port shows one, too", || {
        outside::text(&outside::run(&mut ping, LIMIT)).contains("PONG")
    });
}

/// Whether a client comes in that shows one's certificate, and signs with one's key.
fn enters(
    address: &str,
    folder: &Path,
    version: &'static SupportedProtocolVersion,
    [certificate, key]: [&str; 2],
) -> bool {
    let chain = CertificateDer::from_pem_file(folder.join(format!("{certificate}.pem")));
    let key = PrivateKeyDer::from_pem_file(folder.join(format!("{key}.key"))).expect("a key");
    let key = any_supported_type(&key).expect("a usual key");
    let shown = SingleCertAndKey::from(CertifiedKey::new(vec![chain.expect("a certificate")], key));
    let config = Visitor::trusting(folder, version).with_client_cert_resolver(Arc::new(shown));
    Visitor::enter_with(address, config).is_ok()
}
