//! Where a peer is looked for: by its names, and where it was last seen.

use super::common::Common;
use super::dial::{first, listed, resolve};
use super::handshake::{GreetError, Greeted, close, greet};
use super::options::DIAL_TIMEOUT;
use crate::ids::NodeId;
use crate::lock::locked;
use crate::net::tls::Role;
use crate::net::wire::{CloseCode, CloseReason, Purpose};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::timeout;

/// When names take longer, it is tried without them meanwhile. The system waits 5 s for a name server that is down,
/// twice (resolv.conf(5)).
const LOOKUP_PATIENCE: Duration = Duration::from_millis(500);

/// See the module's first line.
#[derive(Debug)]
pub(super) struct Whereabouts(Mutex<Known>);

#[derive(Debug)]
struct Known {
    /// What this node was told: `host:port`, or several with commas between them.
    names: String,
    /// From where the peer has last spoken since then.
    seen: Option<SocketAddr>,
}

impl Whereabouts {
    pub(super) fn new(names: String) -> Self {
        Self(Mutex::new(Known { names, seen: None }))
    }

    pub(super) fn rename(&self, names: String) {
        let mut known = self.known();
        if known.names != names {
            *known = Known { names, seen: None };
        }
    }

    /// Remembers where the peer has spoken from, also with a new disk: nobody else would tell where that is.
    pub(super) fn see(&self, greeted: &Greeted) {
        let mut address = greeted.connection.remote_address();
        // A socket of both families tells `::ffff:a.b.c.d`, a name `a.b.c.d`.
        address.set_ip(address.ip().to_canonical());
        self.known().seen = Some(address);
    }

    /// Dials the peer.
    pub(super) async fn reach(&self, common: &Common, peer: NodeId) -> Result<Greeted, GreetError> {
        let outcome = self.look_for(common, peer).await;
        if let Err(
            GreetError::Refused(_)
            | GreetError::RefusedByPeer(CloseReason { code: CloseCode::WrongCluster, .. }),
        ) = outcome
        {
            // Another one may be there by now, and be quicker to answer than the right one.
            self.known().seen = None;
        }
        outcome
    }

    async fn look_for(&self, common: &Common, peer: NodeId) -> Result<Greeted, GreetError> {
        let names = self.known().names.clone();
        let mut lookup = pin!(resolve(&names, common.ipv4_only));
        loop {
            let found = timeout(LOOKUP_PATIENCE, &mut lookup).await.ok();
            let seen = self.known().seen;
            if let Some(Ok(mut addresses)) = found {
                addresses.extend(seen.filter(|seen| !addresses.contains(seen)));
                return dial(common, peer, &addresses).await;
            }
            if let Some(seen) = seen {
                match dial(common, peer, &[seen]).await {
                    Err(GreetError::Lost(_)) => {}
                    answered => return answered,
                }
            }
            if let Some(Err(unresolved)) = found {
                return Err(GreetError::Lost(unresolved));
            }
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        locked(&self.0)
    }
}

async fn dial(
    common: &Common,
    peer: NodeId,
    addresses: &[SocketAddr],
) -> Result<Greeted, GreetError> {
    let name = Role::Node(peer).dns_name();
    let begin = |address: &SocketAddr| common.quinn.connect_with(common.dialing(), *address, &name);
    let greeting = async {
        let connection = first(addresses.iter().map(begin)).await?;
        let (told, inbound) = (connection.clone(), &*common.inbound);
        let greeted = greet(connection, &common.me, Some(peer), Purpose::Peer, Some(inbound)).await;
        if let Err(GreetError::Refused(refusal)) = &greeted {
            common.stats.refused(refusal.code).one();
            close(&told, refusal);
        }
        greeted
    };
    match timeout(DIAL_TIMEOUT, greeting).await {
        Ok(outcome) => outcome,
        Err(_) => Err(GreetError::Lost(format!("no answer from {}", listed(addresses)))),
    }
}
