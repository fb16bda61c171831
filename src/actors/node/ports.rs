//! The node's Redis ports.

use super::certificates::acceptor;
use super::settings::NodeSettings;
use crate::actors::redis::{Port, PortKind, PortSettings, Registry};
use crate::net::socket::Listener;
use std::sync::Arc;
use tokio::sync::watch;

/// Binds all that the settings name. A client's SHUTDOWN is told to `shutdown`.
pub(super) fn bind_all(
    settings: &NodeSettings,
    registry: &Arc<Registry>,
    shutdown: &watch::Sender<bool>,
) -> Result<Vec<Port>, String> {
    let tls = settings.redis_tls.clone().map(|files| acceptor("the Redis ports", files));
    let (password, tls) = (settings.password.clone(), tls.transpose()?);
    let cannot = |what, address, error| format!("cannot listen for {what} on {address}: {error}");
    let bind = |what, kind, address, (socket, sentinel)| {
        let (password, tls, shutdown) = (password.clone(), tls.clone(), shutdown.clone());
        let given = PortSettings { address, socket, sentinel, password, tls, shutdown };
        Listener::tcp(address)
            .and_then(|listener| Port::new(listener, kind, given, registry.clone()))
            .map_err(|error| cannot(what, address, error))
    };
    let bind_cluster =
        |address| bind("Redis (cluster port)", PortKind::Cluster, address, (None, None));
    let [_, plain, cluster, _] = settings.listen;
    let elsewhere = (settings.redis_socket.clone(), settings.redis_sentinel);
    let plain = bind("Redis", PortKind::Plain, plain, elsewhere)?;
    let mut ports = vec![bind_cluster(cluster)?];
    if let Some(address) = settings.redis_sentinel {
        let listener =
            Listener::tcp(address).map_err(|error| cannot("Redis (Sentinel)", address, error))?;
        ports.push(plain.also_at(listener));
    }
    if let Some(socket) = &settings.redis_socket {
        let listener = Listener::unix(socket).map_err(|error| {
            format!("cannot listen on --redis-socket {}: {error}", socket.path.display())
        })?;
        ports.push(plain.also_at(listener));
    }
    ports.insert(0, plain);
    if let Some(published) = settings.published.clone() {
        ports.push(bind_cluster(published.listen)?.published_at(published.addresses.into()));
    }
    Ok(ports)
}
