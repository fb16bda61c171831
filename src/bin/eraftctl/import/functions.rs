//! Changes the cluster's libraries of functions.

use crate::reach::newest;
use eraft::client::{Client, ClientError};
use eraft::kv::Command;
use eraft::kv::functions::{FunctionCommand, Spreading};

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
