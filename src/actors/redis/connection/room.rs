//! A turn takes [room](crate::actors::redis::held) for its answers before it asks for them.
//!
//! How large strings are is a guess. Who has to wait because of it asks for their lengths: else a few slow clients
//! of large values would hold up the small reads of all new connections.
//!
//! None is kept for a group that is [silent](crate::actors::router::Router::silent_group): a few clients of one that has
//! lost its majority would have all of it for their ten seconds, again and again, and the other groups nothing.

use super::Connection;
use crate::actors::redis::held::FREE_BYTES;
use crate::actors::redis::output::Output;
use crate::actors::redis::turn::{Few, Turn};
use crate::actors::redis::values::value_bytes;
use crate::kv::Reply;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

/// Between two looks at whether a group has fallen silent.
const LOOK: Duration = Duration::from_millis(100);
/// A wait for room that is shorter is not worth a question.
const DOUBT: Duration = Duration::from_millis(5);

impl Connection {
    /// Waits for room for the next replies of a turn: for `known` bytes at least.
    ///
    /// # Errors
    /// When the client has given up meanwhile. Nothing is sent then: it may have gone on by another connection.
    pub(super) async fn make_room<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        turn: &mut Turn,
        known: usize,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<()> {
        if !turn.asks_for_values() {
            return Ok(());
        }
        let likely = self.caller.port.registry.sizes.likely();
        let bytes = turn.string_bytes(&self.value_size, likely).max(known);
        if bytes <= FREE_BYTES {
            return Ok(());
        }
        Box::pin(async {
            tokio::select! {
                biased;
                () = self.take_room(turn, bytes, known) => {}
                () = output.given_up_later() => {}
            }
            output.holds_answers = self.answers.is_holding();
            output.end_if_given_up().await
        })
        .await
    }

    async fn take_room(&mut self, turn: &mut Turn, bytes: usize, known: usize) {
        let (router, mode) = (&self.caller.router, self.caller.mode());
        while turn.await_silent(router, mode).await {
            let fewer = async {
                tokio::time::sleep(DOUBT).await;
                turn.measure(router, mode).await.map(|it| it.max(known)).filter(|it| *it < bytes)
            };
            tokio::select! {
                biased;
                () = self.answers.hold(bytes) => {}
                Some(fewer) = fewer, if known < bytes => self.answers.hold(fewer).await,
            }
            if turn.targets().all(|target| router.silent_group(target).is_none()) {
                return;
            }
            self.answers.answered();
        }
    }

    /// The next replies of a turn that has room. It gives the room back when one of its groups falls silent.
    pub(super) async fn finish_in_room(
        &mut self,
        turn: &mut Turn,
        given_up: impl Future<Output = ()>,
    ) -> Few<Reply> {
        let router = &self.caller.router;
        let targets = Few::from_iter(turn.targets().chain(turn.postponed_targets()));
        let mut replies = std::pin::pin!(turn.finish(router, self.caller.mode(), given_up));
        while targets.iter().all(|target| router.silent_group(*target).is_none()) {
            if let Ok(replies) = tokio::time::timeout(LOOK, &mut replies).await {
                return replies;
            }
        }
        self.answers.answered();
        let replies = replies.await;
        // They are in memory by now: to wait for room would save none.
        self.answers.try_hold(replies.iter().map(|reply| value_bytes(reply, false)).sum());
        replies
    }
}
