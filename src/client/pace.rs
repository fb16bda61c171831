//! The time of one call: how long each attempt may take, and the pauses between them.

use crate::net::quic::RequestError;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the first attempt may go without getting on before another node is asked.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause before a command is sent again; it doubles up to the second figure.
const PAUSE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(320));
/// As good as for ever; `Duration::MAX` cannot be added to the time.
const LONGEST: Duration = Duration::from_secs(365 * 24 * 3600);

/// See the module's first lines.
pub(super) struct Pace {
    deadline: Instant,
    patience: Duration,
    pause: Duration,
}

impl Pace {
    /// Of a call that begins now.
    pub(super) fn new(timeout: Duration) -> Self {
        Self { deadline: Instant::now() + timeout.min(LONGEST), patience: PATIENCE, pause: PAUSE.0 }
    }

    /// Of one that is worth no more than the time of a first attempt.
    pub(super) fn brief() -> Self {
        Self::new(PATIENCE)
    }

    /// What is left of the call's time.
    pub(super) fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// How long the next attempt may go without getting on.
    pub(super) fn patience(&self) -> Duration {
        self.patience.min(self.left())
    }

    /// An attempt that ran out of time doubles that of the next, for slow links and nodes that are behind. A
    /// refusal does not: the node may die next, and must not be waited for to the end.
    pub(super) fn failed(&mut self, error: &RequestError) {
        if matches!(error, RequestError::TimedOut(_) | RequestError::TimedOutUnsent(_)) {
            self.patience = (self.patience * 2).min(LONGEST);
        }
    }

    /// Some commands were settled: the others are not put off for longer and longer.
    pub(super) fn got_on(&mut self) {
        self.pause = PAUSE.0;
    }

    /// Waits before the next attempt.
    pub(super) async fn pause(&mut self) {
        sleep(self.pause.min(self.left())).await;
        self.pause = (self.pause * 2).min(PAUSE.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_silence_makes_more_patient_and_no_time_is_too_long() {
        let mut pace = Pace::new(Duration::MAX);
        pace.failed(&RequestError::Lost { address: String::new(), reason: String::new() });
        assert_eq!(pace.patience(), PATIENCE);
        let silence = RequestError::TimedOut(String::new());
        pace.failed(&silence);
        assert_eq!(pace.patience(), 2 * PATIENCE);
        (0..100).for_each(|_| pace.failed(&silence));
        assert!(pace.patience() <= LONGEST);
    }
}
