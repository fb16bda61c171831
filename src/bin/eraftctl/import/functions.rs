//! Changes the cluster's libraries of functions.

use crate::reach::newest;
use bytes::Bytes;
use eraft::client::{Client, ClientError};
use eraft::kv::Command;
use eraft::kv::functions::{FunctionCommand, LIBRARIES_BYTES_MAX, Policy, Spreading};
use eraft::rdb::{VERSION_OF_FUNCTIONS, Writer, sealed};

/// The libraries of a file.
#[derive(Default)]
pub(super) struct Libraries {
    /// Those with a function that another library still had …
    blocked: Writer,
    /// … and what is said if that stays so.
    refusals: Vec<String>,
}

impl Libraries {
    /// Loads one, now or at the end; or says why not.
    pub(super) async fn load(
        &mut self,
        client: &Client,
        text: Bytes,
        policy: Policy,
    ) -> Result<(), String> {
        let load = FunctionCommand::Load(text.clone(), policy);
        let Err(why) = change_functions(client, load).await else { return Ok(()) };
        let line = text.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let said = format!("the functions of {:?}: {why}", String::from_utf8_lossy(line));
        let is_blocked = policy == Policy::Replace && why.contains("already exists");
        if !is_blocked || self.blocked.bytes.len() > LIBRARIES_BYTES_MAX {
            return Err(said);
        }
        self.blocked.library(&text);
        self.refusals.push(said);
        Ok(())
    }

    /// Replaces the blocked ones at once, since functions may have changed places. What is refused after all.
    pub(super) async fn finish(self, client: &Client) -> Vec<String> {
        let dump = sealed(self.blocked.bytes, VERSION_OF_FUNCTIONS).into();
        let restore = FunctionCommand::Restore(dump, Policy::Replace);
        if self.refusals.is_empty() || change_functions(client, restore).await.is_ok() {
            return Vec::new();
        }
        self.refusals
    }
}

/// Carries a change out in all groups, or says why not.
pub(crate) async fn change_functions(
    client: &Client,
    change: FunctionCommand,
) -> Result<(), String> {
    let command = Command::from(change);
    if !command.is_known(newest(client).await.map_err(|why| why.to_string())?.feature_level) {
        return Err("the cluster has no functions before `eraftctl upgrade`".into());
    }
    let told = |error: ClientError| error.to_string();
    client.execute(command).await.map_err(told)?;
    let mut spreading = Spreading::default();
    while let Some(question) = spreading.question() {
        let reply = client.execute(question.into()).await.map_err(told)?;
        spreading.hear(&reply).map_err(|error| error.text)?;
    }
    Ok(())
}
