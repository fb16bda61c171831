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
    let begun = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(begun.elapsed() < LIMIT, "not within {LIMIT:?}: {what}");
        // A look may start a program: what takes long is looked at less often.
        let pause = begun.elapsed() / 10;
        std::thread::sleep(pause.clamp(Duration::from_millis(10), Duration::from_millis(100)));
    }
}

/// Waits until it is so.
#[track_caller]
pub(crate) fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    until(what, || is_so().then_some(()));
}
