//! What a Redis does to its libraries, done to the cluster's. Unlike a replica's, these may be others' too: the
//! cluster's own, or those that the imports of other shards bring, each of which hears of the same change.

use crate::import::change_functions;
use bytes::Bytes;
use eraft::client::Client;
use eraft::kv::Reply;
use eraft::kv::functions::{FunctionCommand, LIBRARIES_BYTES_MAX, Policy, no_library};
use eraft::rdb;
use std::collections::BTreeSet;

/// The texts of the libraries that have come from that Redis. Only these are deleted.
pub(super) struct Brought(pub(super) BTreeSet<Bytes>);

impl Brought {
    /// Carries a change over, or says why not.
    pub(super) async fn follow(
        &mut self,
        client: &Client,
        change: FunctionCommand,
    ) -> Result<(), String> {
        let here = |policy| if policy == Policy::Replace { policy } else { Policy::Repeat };
        match change {
            FunctionCommand::Delete(name) => self.delete(client, Some(&name)).await,
            FunctionCommand::Flush => self.delete(client, None).await,
            FunctionCommand::Load(text, policy) => {
                self.0.insert(text.clone());
                change_functions(client, FunctionCommand::Load(text, here(policy))).await
            }
            FunctionCommand::Restore(dump, policy) => {
                let texts = rdb::libraries(&dump, LIBRARIES_BYTES_MAX);
                let texts = texts.map_err(|error| error.to_string())?;
                if policy == Policy::Flush {
                    self.delete(client, None).await?;
                }
                self.0.extend(texts);
                change_functions(client, FunctionCommand::Restore(dump, here(policy))).await
            }
            _ => Ok(()),
        }
    }

    /// Deletes the one of this name, or all.
    async fn delete(&mut self, client: &Client, only: Option<&Bytes>) -> Result<(), String> {
        let list = FunctionCommand::List { pattern: None, with_code: true };
        let listed = client.execute(list.into()).await.map_err(|error| error.to_string())?;
        let libraries = match &listed {
            Reply::Array(libraries) => libraries.iter().map(name_and_text).collect(),
            _ => None::<Vec<_>>,
        };
        for (name, text) in libraries.ok_or("the list of libraries cannot be read")? {
            if only.is_none_or(|only| only == name) && self.0.remove(text) {
                match change_functions(client, FunctionCommand::Delete(name.clone())).await {
                    Err(why) if !why.contains(&no_library().text) => return Err(why),
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

/// Of a library in FUNCTION LIST.
fn name_and_text(library: &Reply) -> Option<(&Bytes, &Bytes)> {
    let Reply::Map(facts) = library else { return None };
    let fact = |wanted: &'static str| match facts.iter().find(|it| it.0 == Reply::text(wanted))? {
        (_, Reply::Bulk(text)) => Some(text),
        _ => None,
    };
    fact("library_name").zip(fact("library_code"))
}
