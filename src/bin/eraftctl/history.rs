//! `history`: the chain of versions of the config table.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::reach::Reach;
use crate::words::History;
use eraft::net::message::{AdminRequest, AdminResponse};
use eraft::report::history::{document, text};
use eraft::shard::ConfigReply;

/// Asks, and prints.
pub(crate) async fn run(reach: &Reach, history: &History) -> Result<Answer, Trouble> {
    let request = AdminRequest::History { until: history.until, count: history.count };
    let links = match reach.client().await?.ask(&request).await? {
        AdminResponse::Config(ConfigReply::History(links)) => links,
        _ => return Err(Trouble::new("the node gave an answer that does not fit the question")),
    };
    if links.is_empty() {
        say("no such version is kept; `eraftctl history` shows the newest");
        return Ok(Answer::No);
    }
    let document = document(links);
    if reach.json {
        print_json(&document)?;
    } else {
        print(text(document))?;
    }
    Ok(Answer::Yes)
}
