//! A node whose address has changed tells the others.
//!
//! Of two nodes the lower id dials, at the address that the config table names. So the one with the
//! highest may be connected to nobody after it has moved, unless its knocks are heeded: an older
//! release does not. It asks as a client does, whom it finds by the table that it remembers and by
//! `--cluster`, to be put into the table under its new address.

use super::birth::Birthplace;
use super::join::{Trouble, ask};
use crate::net::tls::Identity;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Nodes that are connected to others tell it by themselves, within this time; then it is said
/// again as often.
const AGAIN: Duration = Duration::from_secs(2);

/// Asks until the table names this node where it is. `given` are addresses of others besides the
/// table's.
pub(super) async fn tell(
    birthplace: Arc<Birthplace>,
    identity: watch::Receiver<Identity>,
    given: Vec<String>,
) {
    let (own, info) = (birthplace.shared.node, birthplace.info.clone());
    let mut told = String::new();
    loop {
        tokio::time::sleep(AGAIN).await;
        let Some(routing) = birthplace.shared.routing() else { continue };
        let table = routing.table();
        match table.nodes.get(&own) {
            Some(known) if *known == info => return,
            // A new disk is let in otherwise.
            Some(known) if known.incarnation != info.incarnation => continue,
            Some(_) => {}
            None => continue,
        }
        let others = table.nodes.iter().filter(|(node, _)| **node != own);
        let mut addresses: BTreeSet<&str> = others.map(|(_, info)| info.quic.as_str()).collect();
        addresses.extend(given.iter().map(String::as_str));
        for address in addresses {
            let identity = identity.borrow().clone();
            match ask(&birthplace, &identity, address).await {
                Ok(()) => {
                    tracing::info!(
                        address = info.quic,
                        "the cluster knows this node's new address"
                    );
                    break;
                }
                Err(Trouble::Again(why) | Trouble::Final(why)) if why != told => {
                    tracing::warn!(
                        address,
                        "the cluster does not know this node's new address: {why}. If most nodes have moved, name \
                         all in --cluster"
                    );
                    told = why;
                }
                Err(_) => {}
            }
        }
    }
}
