//! Clients that name their nodes while the name server is slow.

use std::fs;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::{Command, Output};
use std::thread;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::ctl::PROGRAM;
use crate::nodes::Nodes;
use crate::outside::{self, text};
use crate::stop::Stop;

/// Longer than a handshake may take.
const DELAY: Duration = Duration::from_secs(4);

/// Of the name server. Its port cannot be chosen, and tests may run twice at a time.
fn host() -> Ipv4Addr {
    let [.., high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, 53, high, low)
}

/// Answers each question late: with 127.0.0.1 if it is for an address of IPv4 (RFC 1035, 4.1).
fn serve_names(socket: &UdpSocket, stop: &Stop) {
    socket.set_read_timeout(Some(Duration::from_millis(50))).expect("a time-out");
    thread::scope(|scope| {
        let mut buffer = [0; 512];
        while !stop.told() {
            let Ok((length, asker)) = socket.recv_from(&mut buffer) else { continue };
            let mut answer = buffer[..length].to_vec();
            answer[2..4].copy_from_slice(&[0x81, 0x80]);
            if answer.ends_with(&[0, 1, 0, 1]) {
                answer[7] = 1;
                answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1]);
            }
            scope.spawn(move || {
                thread::sleep(DELAY);
                socket.send_to(&answer, asker).expect("it is sent");
            });
        }
    });
}

/// Runs `eraftctl` where that is the only name server.
fn ctl(cluster: &Nodes, words: &[&str]) -> Output {
    let settings = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(&settings, format!("nameserver {}\noptions timeout:30\n", host()))
        .expect("it is written");
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#]);
    command.arg(settings.path()).arg(PROGRAM).arg("--certs").arg(cluster.folder.join("certs"));
    command.arg("--endpoint").arg(format!("node.test:{}", cluster.ports.redis)).args(words);
    outside::run(&mut command, Duration::from_secs(90))
}

#[test]
fn a_slow_name_server_is_waited_for_or_named() {
    let may_mount = Command::new("unshare").args(["--mount", "true"]).output();
    if !may_mount.is_ok_and(|output| output.status.success()) {
        return outside::skipped("permission to make a namespace of mounts (run as root)");
    }
    let Ok(socket) = UdpSocket::bind((host(), 53)) else {
        return outside::skipped("free port 53 on loopback");
    };
    let (cluster, stop) = (Cluster::shared(), Stop::new());
    thread::scope(|scope| {
        let _stops = stop.at_end();
        scope.spawn(|| serve_names(&socket, &stop));
        let patient = ctl(&cluster, &["--timeout", "60", "query"]);
        assert!(patient.status.success(), "{}", text(&patient));
        for word in ["query", "status"] {
            let told = text(&ctl(&cluster, &["--timeout", "3", word]));
            assert!(told.contains("its name was not resolved in time"), "{word}: {told}");
        }
    });
}
