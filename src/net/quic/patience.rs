//! How long a request is waited for: until its deadline, and only as long as it gets on.

use std::time::Duration;
use tokio::time::Instant;

/// Each time so many bytes have gone or come, a request has got on. A link that brings less is as good as silent.
const STEP_BYTES: u64 = 1024 * 1024;
/// Between two looks at what a connection has sent.
const LOOK: Duration = Duration::from_millis(250);

/// See the module's first line.
pub(super) struct Patience {
    deadline: Instant,
    /// How long it may stand still.
    length: Duration,
    since: Instant,
    /// What its connection had sent, and what had come of its answer, at the last step.
    sent_bytes: u64,
    received_bytes: u64,
}

impl Patience {
    pub(super) fn new(within: Duration, length: Duration, sent_bytes: u64) -> Self {
        let since = Instant::now();
        Self { deadline: since + within, length, since, sent_bytes, received_bytes: 0 }
    }

    pub(super) fn until(&self) -> Instant {
        self.deadline.min(self.since + self.length)
    }

    pub(super) fn got_on(&mut self) {
        self.since = Instant::now();
    }

    /// So much of the answer has come by now.
    pub(super) fn received(&mut self, bytes: u64) {
        if bytes >= self.received_bytes + STEP_BYTES {
            self.received_bytes = bytes;
            self.got_on();
        }
    }

    /// When [`Self::goes_on_by`] is to be asked.
    pub(super) fn next_look(&self) -> Instant {
        self.until().min(Instant::now() + LOOK)
    }

    /// The connection has sent so much by now: whether to wait on.
    pub(super) fn goes_on_by(&mut self, sent_bytes: u64) -> bool {
        if sent_bytes >= self.sent_bytes + STEP_BYTES {
            self.got_on();
            self.sent_bytes = sent_bytes;
        }
        // It may be another connection than before.
        self.sent_bytes = self.sent_bytes.min(sent_bytes);
        Instant::now() < self.until()
    }
}
