//! `status`: every node is asked how it is, and what they say is put side by side.
//!
//! A node that does not answer is part of the picture, not an error; nobody answering is.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::look::look;
use crate::reach::Reach;
use eraft::net::message::NO_CLUSTER;
use eraft::report::status::document;
use eraft::report::table;

/// Asks, and prints; with `check` the answer is no if anything is wrong.
pub(crate) async fn run(reach: &Reach, check: bool) -> Result<Answer, Trouble> {
    let seen = look(reach, reach.timeout).await?;
    let document = document(&seen.said, seen.table.as_ref().ok());
    if reach.json {
        print_json(&document)?;
    } else {
        print(table::status(&document))?;
    }
    if document.cluster.is_none() {
        say(&format!("each of these nodes {NO_CLUSTER}"));
    } else if let Err(why) = &seen.table {
        say(&format!(
            "only the nodes that were named are asked, and groups of which no replica answers may be missing: {why}"
        ));
    }
    let is_well = document.problems.is_empty() && seen.table.is_ok();
    Ok(Answer::of(document.cluster.is_some() && (is_well || !check)))
}
