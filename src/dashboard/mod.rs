//! The dashboard and the HTTP API: the whole cluster, as one node sees it.
//!
//! ```text
//! request ─► door (who may) ─► routes ─► survey (asks all nodes, one look for all viewers) ─► overview, summary
//!                                 ├────► events (what has changed, for as long as the page is open)
//!                                 └────► change (a plan, then the config group)
//! ```
//!
//! Must always hold: it needs no group to have a leader, but for history and changes; looking proposes nothing;
//! while nobody looks, nobody is asked. It runs on a thread of its own. The files in `page` are sent as they are.

mod answer;
mod attempts;
mod change;
mod door;
mod events;
mod local;
mod look;
mod overview;
mod routes;
mod summary;
mod survey;

pub use door::Door;
pub use local::Local;
pub use routes::Dashboard;
