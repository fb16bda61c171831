//! Short ways to talk to a node.

use crate::resp::Client;
use std::time::{Duration, Instant};

/// For whatever has to wait for an election or a start, on a busy machine.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);

/// The reply to this line holds this text.
#[track_caller]
pub(crate) fn says(client: &mut Client, line: &str, wanted: &str) {
    let reply = client.line(line).to_string();
    assert!(reply.contains(wanted), "{line}: no {wanted} in {reply}");
}

/// The next thing that comes, as text.
#[track_caller]
pub(crate) fn next(client: &mut Client) -> String {
    client.read().expect("something comes").to_string()
}

/// What `look` finds, sooner or later.
#[track_caller]
pub(crate) fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + LIMIT;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "not within {LIMIT:?}: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}
