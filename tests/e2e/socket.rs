//! The Unix socket: it is the plain port, for programs of the node's machine.

use crate::cluster::{Cluster, PROGRAM};
use crate::talk::{LIMIT, eventually, says};
use crate::{gate, outside, port, process};
use nix::sys::signal::Signal;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

fn mode(path: &Path) -> u32 {
    path.metadata().expect("it is there").permissions().mode() & 0o777
}

#[test]
fn a_socket_serves_as_the_plain_port_does_and_outlasts_a_crash() {
    let Some(cli) = outside::find("redis-cli") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("redis.sock");
    let name = path.to_str().expect("a plain name");
    let mut cluster = Cluster::start_with(gate::half(), &["--redis-socket", name]);
    let ask = |line: &str| {
        let mut command = Command::new(&cli);
        let output = outside::run(command.args(["-s", name]).args(line.split(' ')), LIMIT);
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    assert_eq!(cluster.printed().matches(&format!("  socket {name}\n")).count(), 1);
    assert_eq!(mode(&path), 0o600);
    assert_eq!(ask("-n 3 INCR visits").trim(), "1");
    let mut other = cluster.client(2);
    says(&mut other, "SELECT 3", "OK");
    says(&mut other, "INCR visits", ":2");
    let info = ask("CLIENT INFO");
    assert!(info.contains(&format!(" addr={name}:0 laddr={name}:0 ")), "{info}");
    assert!(info.contains(" flags=U "), "{info}");
    says(&mut cluster.client(1), "CONFIG GET unixsocket", name);

    // It leaves its file behind. TLS is for the other ports alone.
    cluster.kill(1);
    let file = |name| format!("{}/certs/{name}", cluster.folder.display());
    let (certificate, key) = (file("node-1.pem"), file("node-1-key.pem"));
    let node = cluster.revive_with(
        1,
        &[
            ("ERAFT_REDIS_TLS_CERT", &certificate),
            ("ERAFT_REDIS_TLS_KEY", &key),
            ("ERAFT_REDIS_SOCKET_ACCESS", "group"),
            ("ERAFT_REQUIREPASS", "secret"),
            ("ERAFT_WORKERS", "2"),
        ],
    );
    eventually("it asks for the password", || ask("GET visits").contains("NOAUTH"));
    eventually("it serves", || ask("--no-auth-warning -a secret -n 3 GET visits").trim() == "2");
    assert_eq!(mode(&path), 0o660);
    process::signal(node, Signal::SIGTERM);
    eventually("an orderly stop removes the file", || !path.exists());
}

#[test]
fn a_file_in_its_place_is_kept_and_no_node_starts() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let (path, ports) = (folder.path().join("notes"), port::dev());
    std::fs::write(&path, "mine").expect("written");
    let mut dev = Command::new(PROGRAM);
    dev.args([
        "dev",
        "--redis-port",
        &ports.redis.to_string(),
        "--http-port",
        &ports.http.to_string(),
    ]);
    dev.arg("--dir").arg(folder.path().join("data")).arg("--redis-socket").arg(&path);
    let output = outside::run(&mut dev, LIMIT);
    let said = outside::text(&output);
    assert!(output.status.code() == Some(2) && said.contains("that is no socket"), "{said}");
    assert!(!folder.path().join("data/node-1/log").exists(), "{said}");
    assert_eq!(std::fs::read(&path).expect("it is there"), b"mine");
}
