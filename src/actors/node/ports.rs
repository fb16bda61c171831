//! The node's Redis ports.

use super::certificates::acceptor;
use super::settings::NodeSettings;
use crate::actors::redis::{Port, PortKind, PortSettings, Registry, bind};
use std::sync::Arc;
use tokio::sync::watch;

/// Binds all that the settings name. A client's SHUTDOWN is told to `shutdown`.
pub(super) fn bind_all(
    settings: &NodeSettings,
    registry: Registry,
    shutdown: &watch::Sender<bool>,
) -> Result<Vec<Port>, String> {
    let tls = settings.redis_tls.clone().map(|files| acceptor("the Redis ports", files));
    let (password, tls) = (settings.password.clone(), tls.transpose()?);
    let of_ports = PortSettings { password, tls, shutdown: shutdown.clone() };
    let registry = Arc::new(registry);
    let bind = |what, kind, address| {
        bind(address, kind, of_ports.clone(), registry.clone())
            .map_err(|error| format!("cannot listen for {what} on {address}: {error}"))
    };
    let bind_cluster = |address| bind("Redis (cluster port)", PortKind::Cluster, address);
    let [_, plain, cluster, _] = settings.listen;
    let mut ports = vec![bind("Redis", PortKind::Plain, plain)?, bind_cluster(cluster)?];
    if let Some(published) = settings.published.clone() {
        ports.push(bind_cluster(published.listen)?.published_at(published.addresses.into()));
    }
    Ok(ports)
}
