//! What each command goes through before it is carried out.

use super::{Batch, Connection};
use crate::actors::redis::lateness::Timing;
use crate::actors::redis::output::Output;
use crate::actors::redis::{audit, redacted, standing};
use crate::kv::ReplyError;
use crate::kv::parse::Resolved;
use crate::kv::spec::{Name, flag};
use crate::net::seldom::Seldom;
use crate::net::socket::End;
use bytes::Bytes;
use std::io;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};

impl Connection {
    /// Waits until a command may go on, or says why it may not.
    pub(super) async fn admit<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        found: Resolved,
        words: &[Bytes],
        batch: &mut Batch,
        output: &mut Output<'_, S>,
    ) -> io::Result<Result<(), ReplyError>> {
        if self.caller.port.registry.pause.may_hold() && self.pause_left(found).is_some() {
            Box::pin(self.sit_out(found, batch, output)).await?;
        }
        if self.lateness.timing != Timing::InTime
            && self.writes(found)
            && Box::pin(self.is_abandoned(output)).await
        {
            let why = "the connection was closed while this node may have been frozen or cut off";
            return Ok(Err(ReplyError::not_done(why)));
        }
        self.wait_for_databases(found.command.name).await;
        self.follow_policy();
        let login = &self.caller.login;
        if (login.is_on_probation() || !login.is_in() && found.spec().is(flag::NO_AUTH))
            && let Err(error) = Box::pin(self.await_users(found, batch.start, output)).await?
        {
            return Box::pin(self.turn_away(found, error, batch, output)).await.map(Err);
        }
        let debugging = self.refuse_debugging(found, words);
        Ok(self
            .permit(found, words)
            .and_then(|()| self.may_ask(found))
            .and(debugging)
            .map(|()| self.show(found, words)))
    }

    /// Whether the client of commands that [may be late](crate::actors::redis::lateness) has gone. A node that leads
    /// without any peer is out of touch for good, and nobody can have taken its place.
    async fn is_abandoned<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        output: &mut Output<'_, S>,
    ) -> bool {
        if self.lateness.timing == Timing::Doubted {
            let has_gone = !standing::leads_alone(&self.shared) && {
                // tokio reads a socket that was just accepted unasked (`TcpStream::new_accepted`), and hears of its end
                // only when it next asks the kernel.
                tokio::task::yield_now().await;
                output.has_gone().await
            };
            static LATE: Seldom = Seldom::new();
            if has_gone && let Some(more) = LATE.again() {
                tracing::warn!(
                    more,
                    "writes are refused: their client has closed while this node heard no other"
                );
            }
            self.lateness.timing = if has_gone { Timing::Abandoned } else { Timing::InTime };
        }
        self.lateness.timing == Timing::Abandoned
    }

    /// Not for a client that gives up meanwhile: it may send the same to another node.
    async fn await_users<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        found: Resolved,
        began: Instant,
        output: &mut Output<'_, S>,
    ) -> io::Result<Result<(), ReplyError>> {
        tokio::select! {
            biased;
            known = self.wait_for_users(found, began) => Ok(known),
            () = output.given_up_later() => Err(io::ErrorKind::ConnectionAborted.into()),
        }
    }

    /// The node cannot tell yet who may do what. Clients set a connection up once, and do it again only on a new one:
    /// ioredis would go on in database 0; Lettuce and go-redis would hear nothing, and ioredis ends at such an error.
    async fn turn_away<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        found: Resolved,
        error: ReplyError,
        batch: &mut Batch,
        output: &mut Output<'_, S>,
    ) -> io::Result<ReplyError> {
        match found.command.id {
            _ if self.transaction.is_open() => {}
            Name::Select | Name::ReadOnly => self.send_away(),
            Name::Subscribe | Name::PSubscribe | Name::SSubscribe => {
                self.flush(batch, output).await?;
                return Err(self.hang_up(&error, output).await);
            }
            _ => {}
        }
        Ok(error)
    }

    /// `redis-cli --ldb` overlooks that SCRIPT DEBUG is refused, and sends a script of which its user expects that
    /// it changes nothing.
    fn refuse_debugging(&mut self, found: Resolved, words: &[Bytes]) -> Result<(), ReplyError> {
        let asks = found.command.id == Name::Script
            && found.spec().name == "debug"
            && words.last().is_some_and(|mode| !mode.eq_ignore_ascii_case(b"NO"));
        if std::mem::replace(&mut self.wants_debugger, asks) && found.command.id == Name::Eval {
            return Err(ReplyError::err("there is no debugger for scripts: this one was not run"));
        }
        Ok(())
    }

    fn writes(&self, found: Resolved) -> bool {
        match found.command.id {
            Name::Exec => self.transaction.queued().iter().any(|it| may_write(it.found)),
            _ => may_write(found),
        }
    }

    fn pause_left(&self, found: Resolved) -> Option<Duration> {
        let is_write = self.writes(found);
        // Unlike in Redis a pause of all commands can be ended, also by who has to log in first.
        let is_spared = found.spec().name == "unpause" || found.spec().is(flag::NO_AUTH);
        self.caller.port.registry.pause.left(is_write, self.shared.mono()).filter(|_| !is_spared)
    }

    async fn sit_out<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        found: Resolved,
        batch: &mut Batch,
        output: &mut Output<'_, S>,
    ) -> io::Result<()> {
        self.flush(batch, output).await?;
        while let Some(left) = self.pause_left(found) {
            self.follow_policy();
            if self.closing || self.shared.closing.doors.are_shut() {
                return Err(self.break_off(output).await);
            }
            self.bring_news(output).await?;
            output.write().await?;
            let mut guest = self.shared.closing.doors.enter();
            tokio::select! {
                biased;
                // As in Redis, nothing is done for a client that has given up: it may send the same again.
                () = output.gone() => return Err(io::ErrorKind::ConnectionAborted.into()),
                () = tokio::time::sleep(left) => {}
                () = self.shared.closing.doors.show_out(&mut guest, true) => {}
                // By a message, other rights, or CLIENT UNPAUSE.
                () = self.caller.entry.ear.stirred() => {}
            }
        }
        // A message may have come with the last stir.
        self.caller.entry.ear.stir();
        batch.start = Instant::now();
        Ok(())
    }

    /// To monitors; as in Redis, not what administrators do.
    fn show(&self, found: Resolved, words: &[Bytes]) {
        let monitors = &self.shared.monitors;
        // A monitor that ends would take the line for its reply.
        let ends = self.is_monitor && matches!(found.command.id, Name::Reset | Name::Quit);
        if monitors.is_any() && !found.spec().is(flag::ADMIN) && !ends {
            let client = match &self.caller.entry.address {
                End::Tcp(address) => address.to_string(),
                End::Unix(path) => format!("unix:{}", path.display()),
            };
            monitors.show(self.database(), client, redacted::words(found, words));
        }
    }

    /// A command is about to be carried out.
    pub(super) fn audit(&self, found: Resolved) {
        if matches!(
            found.command.id,
            Name::FlushAll | Name::FlushDb | Name::SwapDb | Name::Shutdown | Name::Monitor
        ) {
            audit::record(&self.caller, &found.command.name.to_ascii_uppercase());
        }
    }
}

fn may_write(found: Resolved) -> bool {
    let spec = found.spec();
    let is_script = spec.is(flag::NO_MANDATORY_KEYS) && !spec.is(flag::READONLY);
    spec.is(flag::WRITE) || is_script || matches!(spec.id, Name::Publish | Name::SPublish)
}
