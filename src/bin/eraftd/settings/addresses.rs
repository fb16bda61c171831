//! Where a node may listen, and what others are told of that.

use crate::config::Access;
use crate::host_port::{Cluster, HostPort};
use crate::trouble::Trouble;
use eraft::net::socket::UnixSocket;
use eraft::shard::Address;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

pub(super) fn own_entry(cluster: &Cluster, node: u32) -> Result<&HostPort, Trouble> {
    let own = cluster.0.get(&node).ok_or_else(|| {
        let named: Vec<String> = cluster.0.keys().map(ToString::to_string).collect();
        Trouble::new(format!(
            "--cluster does not name this node, {node} (it names {}); add {node}=HOST:PORT, or correct --node-id",
            if named.is_empty() { "nobody".into() } else { named.join(", ") }
        ))
    })?;
    if is_unspecified(&own.host) {
        return Err(Trouble::new(format!(
            "--cluster {node}={own}: others cannot reach {}; give this node's name or address",
            own.host
        )));
    }
    Ok(own)
}

/// Where this flag says to listen.
pub(super) fn resolved(flag: &str, asked: &HostPort) -> Result<SocketAddr, Trouble> {
    asked.resolve().map_err(|error| Trouble::new(format!("{flag} {asked}: {error}")))
}

/// The host in `--advertise`, without brackets.
fn advertised(text: &str) -> Result<String, Trouble> {
    let host = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let without_zone = host.split_once('%').map_or(host, |(address, _)| address);
    if host.contains(':') && without_zone.parse::<Ipv6Addr>().is_err() {
        return Err(Trouble::new(format!(
            "--advertise {text}: give a host alone; each port keeps its number"
        )));
    }
    Ok(host.to_owned())
}

/// How others reach a port of this node.
pub(super) fn announced(
    flag: &str,
    asked: &HostPort,
    address: SocketAddr,
    own: Option<&HostPort>,
    advertise: Option<&str>,
) -> Result<String, Trouble> {
    let text = match (advertise, own) {
        (Some(host), _) => HostPort { host: advertised(host)?, port: asked.port }.to_string(),
        // The founders' list says how this one is reached, also through a mapped port.
        (None, Some(own)) if flag == "--quic" => own.to_string(),
        (None, Some(own)) if address.ip().is_unspecified() => {
            HostPort { host: own.host.clone(), port: asked.port }.to_string()
        }
        (None, _) => asked.to_string(),
    };
    let refused = |why: &str| {
        Trouble::new(format!("--advertise: {text:?} is no address that others can reach{why}"))
    };
    match Address::parse(&text) {
        Ok(parsed) if is_unspecified(parsed.host) => Err(refused("")),
        Ok(_) => Ok(text),
        Err(error) => Err(refused(&format!(": {error}"))),
    }
}

fn is_unspecified(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

pub(super) fn refuse_public(address: SocketAddr) -> Result<(), Trouble> {
    if address.ip().to_canonical().is_loopback() {
        return Ok(());
    }
    Err(Trouble::new(format!(
        "refusing to serve Redis clients on {address}, which is reached from other machines, without both a \
         password (--requirepass) and TLS (--redis-tls-cert, --redis-tls-key); if that network is trusted, say \
         --insecure-public"
    )))
}

/// Two TCP ports of one node cannot be the same.
pub(super) fn refuse_same(ports: &[(&str, SocketAddr)]) -> Result<(), Trouble> {
    for (at, (one, a)) in ports.iter().enumerate() {
        if let Some((other, _)) = ports[at + 1..].iter().find(|(_, b)| a == b) {
            return Err(Trouble::new(format!(
                "{one} and {other} cannot both listen on {a}: each needs a port of its own"
            )));
        }
    }
    Ok(())
}

pub(super) fn unix_socket(
    path: Option<PathBuf>,
    access: Option<Access>,
) -> Result<Option<UnixSocket>, Trouble> {
    // Redis' own settings say "none" by an empty path.
    let Some(path) = path.filter(|path| !path.as_os_str().is_empty()) else {
        let alone =
            Trouble::new("--redis-socket-access goes with --redis-socket, which says where");
        return if access.is_some() { Err(alone) } else { Ok(None) };
    };
    let mode = match access {
        None | Some(Access::User) => 0o600,
        Some(Access::Group) => 0o660,
        Some(Access::All) => 0o666,
    };
    Ok(Some(UnixSocket { path, mode }))
}
