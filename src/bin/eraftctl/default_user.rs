//! `reset-default-user`: the way back for who is locked out of the Redis ports.

use crate::answer::{Answer, Trouble, print, print_json};
use crate::change::{self, Sent};
use crate::reach::{Reach, newest, refused};
use crate::upgrade::{PATIENCE, heard};
use eraft::kv::acl::DEFAULT_USER;
use eraft::report::said::everyone;
use eraft::shard::{ConfigCommand, SettingsChange, USER_PREFIX};
use serde_json::json;
use tokio::time::timeout;

/// Takes away what was ever set for the default user.
pub(crate) async fn reset(reach: &Reach) -> Result<Answer, Trouble> {
    let values = vec![(format!("{USER_PREFIX}{DEFAULT_USER}"), None)];
    let change = SettingsChange { planned_on: None, summary: "reset-default-user".into(), values };
    let client = reach.client().await?;
    let sent = change::send(&client, &ConfigCommand::Configure(change)).await?;
    if matches!(sent, Sent::So { .. }) {
        // The next line of a script may log in. It is done, whoever is late to hear of it.
        let all = async { heard(reach, everyone(&reach.endpoints, &newest(&client).await?)).await };
        let _ = timeout(PATIENCE.min(reach.timeout), all).await;
    }
    match sent {
        Sent::Refused(refusal) => return refused(reach, &refusal),
        Sent::So { version, new } if reach.json => {
            print_json(&json!({ "config": version.0, "changed": new }))?
        }
        Sent::So { version, .. } => print(format!(
            "the default user may do everything, with each node's --requirepass or without a password \
             (config #{}); `CONFIG SET requirepass` gives it a new one",
            version.0
        ))?,
    }
    Ok(Answer::Yes)
}
