//! `moves` and `watch`: how far the moves of buckets are.

use crate::answer::{Answer, Trouble, print, print_json, print_next, say};
use crate::reach::{Reach, newest};
use crate::wait::statuses;
use eraft::client::Client;
use eraft::report::moves::{Document, document, text};
use eraft::report::table::bytes;
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::time::Duration;
use tokio::time::sleep;

/// Between two looks of `watch`.
const LOOK: Duration = Duration::from_secs(1);

/// `moves`.
pub(crate) async fn moves(reach: &Reach) -> Result<Answer, Trouble> {
    let document = look(reach, &reach.client().await?).await?;
    if reach.json {
        print_json(&document)?;
    } else {
        print(text(&document))?;
    }
    Ok(Answer::Yes)
}

/// `watch`: until nothing is left to move.
pub(crate) async fn watch(reach: &Reach) -> Result<Answer, Trouble> {
    let client = reach.client().await?;
    let bars = (!reach.json && io::stderr().is_terminal()).then(Bars::default);
    let mut bars = bars;
    loop {
        let document = look(reach, &client).await?;
        match &mut bars {
            Some(bars) => bars.show(&document),
            None if reach.json => {
                let line = serde_json::to_string(&document);
                print_next(line.map_err(|error| Trouble::new(format!("cannot print: {error}")))?)?;
            }
            None => print_next(text(&document))?,
        }
        if document.moves.is_empty() && document.pending.is_empty() {
            if bars.is_some() {
                say("every bucket is where it should be");
            }
            return Ok(Answer::Yes);
        }
        sleep(LOOK).await;
    }
}

async fn look(reach: &Reach, client: &Client) -> Result<Document, Trouble> {
    let table = newest(client).await?;
    let said = statuses(reach, &table).await;
    Ok(document(&table, &said))
}

/// A bar for each move.
#[derive(Default)]
struct Bars {
    screen: MultiProgress,
    bars: BTreeMap<String, ProgressBar>,
}

impl Bars {
    fn show(&mut self, document: &Document) {
        let gone = |id: &String| document.moves.iter().all(|one| one.id != *id);
        for id in self.bars.keys().filter(|id| gone(id)).cloned().collect::<Vec<_>>() {
            if let Some(bar) = self.bars.remove(&id) {
                bar.finish_and_clear();
            }
        }
        for one in &document.moves {
            let bar = self.bars.entry(one.id.clone()).or_insert_with(|| {
                let style = "{prefix:>12} [{bar:30}] {bytes}/{total_bytes} {msg}";
                let style = ProgressStyle::with_template(style)
                    .unwrap_or_else(|_| ProgressStyle::default_bar());
                self.screen.add(ProgressBar::new(0).with_style(style.progress_chars("=> ")))
            });
            bar.set_length(one.bytes_total.unwrap_or(one.bytes).max(one.bytes));
            bar.set_position(one.bytes);
            bar.set_prefix(format!("{} → {}", one.id, one.to));
            let left = one.milliseconds_left.map(|left| format!(", {} s left", left / 1_000));
            let still = one.stands_still.as_deref().map(|why| format!(", {why}"));
            bar.set_message(format!(
                "{} {}/s{}{}",
                one.phase,
                bytes(one.bytes_per_second),
                left.unwrap_or_default(),
                still.unwrap_or_default()
            ));
        }
    }
}
