//! The time of one call: how long each attempt may take, the pauses between them, and what is said
//! when it is over.

use crate::kv::BY_TIME;
use crate::net::message::DISMISSED;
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
    timeout: Duration,
    deadline: Instant,
    patience: Duration,
    pause: Duration,
    /// Why the attempts so far came to nothing.
    trouble: String,
}

impl Pace {
    /// Of a call that begins now.
    pub(super) fn new(timeout: Duration) -> Self {
        let deadline = Instant::now() + timeout.min(LONGEST);
        Self { timeout, deadline, patience: PATIENCE, pause: PAUSE.0, trouble: String::new() }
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

    /// Why an attempt came to nothing. One that is cut off by the end of the call may have had no
    /// time at all, so it does not replace what the one before it has learnt.
    pub(super) fn note(&mut self, trouble: String) {
        self.trouble = match self.left().is_zero() && !self.trouble.is_empty() {
            true if self.trouble != trouble => format!("{}; then {trouble}", self.trouble),
            _ => trouble,
        };
    }

    /// Why the time was not enough.
    pub(super) fn late(&self) -> String {
        let question = if self.trouble.contains(BY_TIME) {
            "does this machine's clock agree with those of the nodes"
        } else if self.trouble.contains(DISMISSED) {
            "is any node that was named still in the cluster"
        } else {
            // A node that is well says nothing either while a group has no leader.
            "is a majority of the nodes up"
        };
        format!("not within {} s: {}; {question}?", self.timeout.as_secs_f32(), self.trouble)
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

    #[test]
    fn an_attempt_that_is_cut_off_does_not_hide_the_reason_before_it() {
        let late = |troubles: &[&str], last: &str| {
            let mut pace = Pace::new(Duration::from_secs(2));
            troubles.iter().for_each(|trouble| pace.note((*trouble).into()));
            pace.deadline = Instant::now();
            pace.note(last.into());
            pace.late()
        };
        let silence = "not within 2 s: silence; is a majority of the nodes up?";
        assert_eq!(late(&[], "silence"), silence);
        assert_eq!(late(&["silence"], "silence"), silence);
        assert_eq!(
            late(&["busy", DISMISSED], "silence"),
            format!(
                "not within 2 s: {DISMISSED}; then silence; is any node that was named still in \
                 the cluster?"
            )
        );
    }
}
