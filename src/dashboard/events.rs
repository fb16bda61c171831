//! Server-sent events: each part of the picture at first, and again whenever it has changed.

use super::answer::{line, respond};
use super::look::Look;
use super::overview::{groups, overview, ranges};
use super::survey::{PAUSE, Survey};
use crate::net::http::Body;
use bytes::Bytes;
use hyper::Response;
use serde::Serialize;
use serde_json::json;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{self, error::SendError};

/// Answers with events, and keeps the seat until the viewer has gone.
pub(super) fn stream(
    survey: Arc<Survey>,
    read_only: Option<&str>,
    seat: OwnedSemaphorePermit,
) -> Response<Body> {
    let (viewer, events) = mpsc::channel(1);
    let hello = event("rights", &json!({ "read_only": read_only }));
    tokio::spawn(async move {
        // It fails when the viewer has gone.
        let _ = feed(&survey, &viewer, hello).await;
        drop(seat);
    });
    respond("text/event-stream", Body::Stream(events))
}

/// A viewer that reads slowly misses looks: nothing piles up.
async fn feed(
    survey: &Arc<Survey>,
    viewer: &mpsc::Sender<Bytes>,
    hello: Bytes,
) -> Result<(), SendError<Bytes>> {
    viewer.send(hello).await?;
    let mut sent: [Bytes; 3] = Default::default();
    while !viewer.is_closed() {
        let parts = parts(&*survey.look().await);
        for (part, before) in parts.iter().zip(&sent) {
            if part != before {
                viewer.send(part.clone()).await?;
            }
        }
        sent = parts;
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// The overview has the time, so it is always new: it comes last, and the page is drawn then.
fn parts(look: &Look) -> [Bytes; 3] {
    let write = || {
        [
            event("ranges", &ranges(look)),
            event("groups", &groups(look)),
            event("overview", &overview(look)),
        ]
    };
    look.events.get_or_init(write).clone()
}

fn event(name: &str, data: &impl Serialize) -> Bytes {
    format!("event: {name}\ndata: {}\n\n", line(data)).into()
}
