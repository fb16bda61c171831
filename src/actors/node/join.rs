//! How a node with an empty disk becomes part of a cluster that runs: it asks one of its nodes to be put into the
//! config table, and reads the table.
//!
//! Its certificate is its ticket: the cluster takes whoever the cluster's authority has named, under that name only.
//! Asked again, after a restart half way, the same disk is the same node.
//!
//! A founder that has lost its disk may know none of the nodes that its cluster has by now. It asks those that dial it.

use super::birth::Birthplace;
use crate::actors::poller::PollerMessage;
use crate::codec;
use crate::net::message::{AdminRequest, AdminResponse, TableAnswer};
use crate::net::quic::{Client, RequestError};
use crate::net::tls::Identity;
use crate::net::wire::CloseCode;
use crate::shard::{ConfigCommand, ConfigRefusal, ConfigReply};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long a node that is asked may take.
const PATIENCE: Duration = Duration::from_secs(5);
/// The same for a connection to it, with the look-up of its name behind two name servers that are down.
const CONNECTING: Duration = Duration::from_secs(15);
/// Between two questions.
const AGAIN: Duration = Duration::from_millis(500);

/// Asks until this node belongs to a cluster. What one that was `given` refuses for good ends the node.
pub(super) async fn join(
    birthplace: Arc<Birthplace>,
    identity: watch::Receiver<Identity>,
    given: Vec<String>,
) {
    let mut told = String::new();
    let mut addresses = given.iter().cycle();
    while birthplace.identity().cluster.is_none() {
        let dialler = || birthplace.shared.life.dialler().map(|address| address.to_string());
        let Some(address) = addresses.next().cloned().or_else(dialler) else {
            tokio::time::sleep(AGAIN).await;
            continue;
        };
        let identity = identity.borrow().clone();
        match ask(&birthplace, &identity, &address).await {
            Ok(()) => {}
            Err(Trouble::Final(why)) if !given.is_empty() => {
                // Nobody listening: the node is stopping already.
                let _ = birthplace
                    .fatal
                    .send(format!("the cluster at {address} does not take this node: {why}"));
                return;
            }
            Err(Trouble::Again(why) | Trouble::Final(why)) if why != told => {
                tracing::warn!(address, "not part of the cluster yet: {why}");
                told = why;
            }
            Err(_) => {}
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Why a node did not do what it was asked.
pub(super) enum Trouble {
    /// It may be better in a moment.
    Again(String),
    /// It will be so tomorrow.
    Final(String),
}

/// One node: to be let in, then for the table.
pub(super) async fn ask(
    birthplace: &Birthplace,
    identity: &Identity,
    address: &str,
) -> Result<(), Trouble> {
    let again = |error: &dyn std::fmt::Display| Trouble::Again(error.to_string());
    let client = Client::new(address, identity, None, None).map_err(|error| again(&error))?;
    let client = client.of_process(birthplace.info.incarnation, birthplace.boot);
    let question = async |request: AdminRequest| -> Result<AdminResponse, Trouble> {
        let answer = match client.connect(CONNECTING).await {
            Ok(_) => client.request(codec::encode(&request), PATIENCE).await,
            Err(error) => Err(error),
        };
        let answer = answer.map_err(|error| match &error {
            RequestError::Refused { refusal, .. } if refusal.code == CloseCode::Barred => {
                Trouble::Final(refusal.to_string())
            }
            RequestError::Refused { refusal, .. } if refusal.code == CloseCode::Doubled => {
                birthplace.refused_as_double(&refusal.text);
                again(&error)
            }
            _ => again(&error),
        })?;
        match codec::decode(&answer).map_err(|error| again(&error))? {
            AdminResponse::Failed(why) => Err(Trouble::Again(why)),
            response => Ok(response),
        }
    };
    let (node, info) = (birthplace.shared.node, birthplace.info.clone());
    let add = AdminRequest::Change(ConfigCommand::AddNode { node, info });
    match question(add).await? {
        AdminResponse::Config(ConfigReply::Changed(_) | ConfigReply::Unchanged(_)) => {}
        // It was there with another disk: the table tells what to do about that.
        AdminResponse::Config(ConfigReply::Refused(ConfigRefusal::NodeExists(_))) => {}
        AdminResponse::Config(ConfigReply::Refused(refusal)) => {
            return Err(Trouble::Final(refusal.to_string()));
        }
        _ => return Err(Trouble::Again("an answer that does not fit the question".into())),
    }
    match question(AdminRequest::Table(None)).await? {
        AdminResponse::Table(TableAnswer::Found(table)) => {
            if let Some(poller) = birthplace.poller.get() {
                // Full: it is learnt the next time.
                let _ = poller.try_send(PollerMessage::Learned(Arc::new(*table)));
            }
            Ok(())
        }
        _ => Err(Trouble::Again("no table yet".into())),
    }
}
