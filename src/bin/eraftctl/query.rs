//! `query`: a version of the config table.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::reach::Reach;
use eraft::ids::TableVersion;
use eraft::net::message::TableAnswer;
use eraft::report::query::{document, text};

/// Asks, and prints.
pub(crate) async fn run(reach: &Reach, version: Option<TableVersion>) -> Result<Answer, Trouble> {
    let table = match reach.client().await?.table(version).await? {
        TableAnswer::Found(table) => table,
        TableAnswer::NoSuchVersion { oldest, newest } => {
            let asked = version.map_or(0, |version| version.0);
            say(&format!(
                "there is no version {asked} of the config table; versions {} to {} are kept",
                oldest.0, newest.0
            ));
            return Ok(Answer::No);
        }
    };
    let document = document(&table);
    if reach.json {
        print_json(&document)?;
    } else {
        print(text(&document))?;
    }
    Ok(Answer::Yes)
}
