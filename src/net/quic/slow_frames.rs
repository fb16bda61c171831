//! For how long a lane has been held up by frames that take long to come. What was sent behind them is late, not lost.

use std::time::{Duration, Instant};

/// A frame that takes longer is slow.
const SLOW: Duration = Duration::from_millis(500);
/// A byte accounts for so much time at most (2 Mbit/s): a link that brings less is as good as broken.
const BYTE: Duration = Duration::from_micros(4);

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct SlowFrames(Option<Frame>);

/// One that has begun to come.
#[derive(Debug)]
struct Frame {
    began: Instant,
    /// What the lane had brought by then.
    bytes_before: u64,
    counted: Duration,
}

impl SlowFrames {
    /// The lane has brought so many bytes by now, and with the last ones perhaps the end of a frame, and the beginning
    /// of another. Answers how much time is to be counted besides what was.
    pub(super) fn came(
        &mut self,
        bytes: u64,
        has_ended: bool,
        is_within: bool,
        now: impl Fn() -> Instant,
    ) -> Duration {
        let more = self.0.as_mut().map_or(Duration::ZERO, |frame| {
            let brought = u32::try_from(bytes - frame.bytes_before).unwrap_or(u32::MAX);
            let took = (now() - frame.began).min(BYTE * brought);
            if took < SLOW {
                Duration::ZERO
            } else {
                took - std::mem::replace(&mut frame.counted, took)
            }
        });
        if has_ended || self.0.is_none() {
            let begin = || Frame { began: now(), bytes_before: bytes, counted: Duration::ZERO };
            self.0 = is_within.then(begin);
        }
        more
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Milliseconds that count of three frames, each of which comes in ten pieces.
    fn counted(piece_bytes: u64, piece_millis: u64) -> u128 {
        let (mut frames, start) = (SlowFrames::default(), Instant::now());
        let came = |piece: u64| {
            let now = || start + Duration::from_millis(piece * piece_millis);
            frames.came(piece * piece_bytes, piece.is_multiple_of(10), piece < 30, now)
        };
        (0..=30).map(came).sum::<Duration>().as_millis()
    }

    #[test]
    fn only_the_time_of_slow_frames_counts_and_only_as_far_as_they_get_on() {
        assert_eq!(counted(1 << 20, 300), 9_000);
        assert_eq!(counted(1 << 20, 30), 0);
        assert_eq!(counted(25_000, 300), 3_000);
        assert_eq!(counted(1_000, 300), 0);
    }
}
