//! The commands that a connection has taken at one time: each is admitted, understood, and put on its way.

use super::{Batch, Connection, Inlet, Pending};
use crate::actors::redis::cluster::Waits;
use crate::actors::redis::output::Output;
use crate::actors::redis::transaction::failing;
use crate::actors::redis::turn::Few;
use crate::actors::redis::{keyspace, sentinel, server};
use crate::actors::rounds::{self, Round};
use crate::actors::{busy_poll, cycles};
use crate::kv::parse::{
    ClientCommand, ConnectionCommand, Parsed, Resolved, ServerCommand, parse_at_port, put_in_order,
    resolve,
};
use crate::kv::spec::{Name, why_missing};
use crate::kv::{Command, News, Reply, ReplyError};
use crate::net::resp::Request;
use crate::net::turnstile;
use bytes::Bytes;
use std::time::Instant;
use tokio::io::{AsyncRead, AsyncWrite};

/// A larger message is not worth its room in the log.
const LOGGED_BYTES_MAX: usize = 32 * 1024;

impl Connection {
    pub(super) async fn run<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        requests: Few<Request>,
        inlet: &mut Inlet,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<()> {
        cycles::took(requests.len());
        busy_poll::worked();
        let mut batch = Batch::new(Instant::now(), &self.value_size, requests.len());
        let mut last = None;
        for mut request in requests {
            if batch.turn.is_full() {
                self.flush(&mut batch, output).await?;
            }
            let resolved = resolve(&request.arguments);
            if let Ok(found) = resolved {
                put_in_order(found, &mut request.arguments);
            }
            let words = &request.arguments;
            let found = resolved.as_ref().ok().copied().or_else(|| Resolved::named_by(words));
            last = found;
            let admitted = match resolved {
                Ok(found) => self.admit(found, words, &mut batch, output).await?.map(|()| found),
                Err(error) => Err(explained(error, words)),
            };
            let is_rejected = admitted.is_err();
            let database = self.database();
            let admitted = admitted.map_err(|error| match found.map(|found| found.command.id) {
                Some(Name::Exec) => self.transaction.abort(&error),
                _ => error,
            });
            let parsed =
                admitted.and_then(|found| self.place(parse_at_port(found, words)?, database));
            let parsed = match parsed {
                Ok(Parsed::Publish(news)) => {
                    Ok(self.with_write(&news, &batch).map_or(Parsed::Publish(news), Parsed::Data))
                }
                Err(error) if found.is_some_and(|found| found.command.id == Name::Watch) => {
                    self.transaction.refuse_watch(database, &words[1..], &error);
                    Err(error)
                }
                parsed => parsed,
            };
            let is_message =
                matches!(parsed, Ok(Parsed::Publish(_))) && !self.transaction.is_open();
            // Messages and other commands do not overtake each other.
            if is_message != (batch.rounds.len() == batch.pending.len()) {
                self.flush(&mut batch, output).await?;
            }
            let is_queued = self.transaction.is_open()
                && (is_rejected || !found.is_some_and(ends_or_stands_in_a_queue));
            let has_reply = if is_queued {
                let rights = self.caller.login.limits();
                let parsed = if is_rejected { parsed } else { parsed.or_else(failing) }
                    .and_then(|parsed| self.transaction.remember(found, words, parsed, rights));
                batch.turn.ready(self.queue(parsed));
                true
            } else {
                self.carry_out(parsed, (found, words), &mut batch, inlet, output).await?
            };
            let is_tracked = self.notes_reads();
            self.end_exception(found);
            let (version, is_shown) = (self.caller.version, self.silence.answers() && has_reply);
            batch.pending.push(Pending {
                found,
                version,
                database,
                is_shown,
                is_rejected,
                is_queued,
                is_tracked,
                within: std::mem::take(&mut self.transaction.executed),
                request,
            });
            if self.shared.closing.doors.are_shut() && !self.transaction.is_open() {
                self.send_away();
            }
            if self.closing || self.caller.entry.is_killed() {
                break;
            }
        }
        self.caller.entry.change(|about| {
            (about.last_command, about.version) = (last, self.caller.version);
            about.queued = self.transaction.is_open().then(|| self.transaction.queued().len());
        });
        self.flush(&mut batch, output).await
    }

    /// The transaction as which a message shares the commit of the write before it, and follows that if its bucket
    /// moves. Else it waits for that write, and the next write for it. On the cluster port it would be sent to another
    /// node with the write.
    fn with_write(&self, news: &News, batch: &Batch) -> Option<Command> {
        let at = Command::At(batch.turn.closing_write(&self.caller.router)?);
        let goes = news.bytes() <= LOGGED_BYTES_MAX
            && at.is_known(self.caller.router.level())
            && !self.transaction.is_open()
            && !self.caller.is_on_cluster_port()
            && self.shared.health().have_all_room();
        let commands = goes.then(|| vec![at, Command::Publish(news.clone())])?;
        Some(Command::Together { watched: Vec::new(), commands })
    }

    /// Sends a message on its way, behind those of these rounds.
    pub(super) async fn publish(&self, news: News, rounds: &mut Vec<Round>) {
        rounds.push(Round::publish(&self.shared, news).await);
        // Also after a few: there may be many publishers.
        let is_due = rounds.len().is_multiple_of(turnstile::MESSAGES_MAX) || turnstile::has_line();
        if is_due && self.shared.hub.untaken_bytes() > turnstile::BEHIND_BYTES {
            turnstile::pass().await;
        }
    }

    /// Gives a command its place in the batch; whether its client is to get what stands there.
    async fn carry_out<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        parsed: Result<Parsed, ReplyError>,
        (found, asked): (Option<Resolved>, &[Bytes]),
        batch: &mut Batch,
        inlet: &mut Inlet,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<bool> {
        let is_traced =
            matches!(&parsed, Ok(Parsed::Data(command)) if self.wants_trace(command, batch));
        if let Some(found) = found.filter(|_| parsed.is_ok() && !is_traced) {
            self.track(found, asked);
            self.audit(found);
        }
        let is_ping = found.is_some_and(|found| found.command.id == Name::Ping);
        // Clients send it to know that they have heard all messages. A monitor hears of its PING behind the reply.
        if is_ping
            && !self.is_monitor
            && (batch.turn.is_ordered || self.caller.entry.ear.waiting() != Some(0))
        {
            self.flush(batch, output).await?;
            Box::pin(self.bring_news(output)).await?;
        }
        match parsed {
            Ok(Parsed::Data(Command::Words(words))) if words.patience().is_some() => {
                self.caller.entry.set_last(found, self.caller.version);
                let reply = Box::pin(self.wait(batch, words, asked, inlet, output)).await?;
                // To wait is not to be slow.
                batch.start = Instant::now();
                batch.waits = Waits::default();
                batch.turn.ready(reply);
            }
            Ok(Parsed::Data(script)) if is_traced => {
                let reply = Box::pin(self.trace(batch, script, output)).await?;
                batch.turn.ready(reply);
            }
            Ok(Parsed::Data(command)) => self.data(batch, command, output).await?,
            Ok(Parsed::Split(split)) => self.split(batch, split, output).await?,
            Ok(Parsed::Answer(reply)) if is_ping && self.is_deaf_to_commands() => {
                let text = if let Reply::Bulk(text) = reply { text } else { Bytes::new() };
                batch.turn.ready(Reply::Array(vec![Reply::text("pong"), Reply::Bulk(text)]));
            }
            Ok(Parsed::Answer(reply)) => batch.turn.ready(reply),
            Ok(Parsed::Across(..)) => unreachable!("it has been placed"),
            Err(error) => batch.turn.ready(error.into()),
            Ok(Parsed::Publish(news)) => Box::pin(self.publish(news, &mut batch.rounds)).await,
            Ok(Parsed::Connection(ConnectionCommand::Listen(topic, names))) => {
                self.flush(batch, output).await?;
                Box::pin(rounds::await_peers(&self.shared)).await;
                let confirmations = self.listen(topic, names);
                self.confirm(confirmations, output).await?;
                return Ok(unanswered(batch));
            }
            Ok(Parsed::Connection(ConnectionCommand::Leave(topic, names))) => {
                self.flush(batch, output).await?;
                let confirmations = self.leave(topic, names);
                // No message comes behind its confirmation.
                self.bring_news(output).await?;
                self.confirm(confirmations, output).await?;
                return Ok(unanswered(batch));
            }
            Ok(Parsed::Connection(ConnectionCommand::Exec)) => {
                self.caller.entry.set_last(found, self.caller.version);
                self.exec(batch, output).await?;
            }
            Ok(Parsed::Connection(ConnectionCommand::Watch(keys))) => {
                Box::pin(self.watch(batch, keys, output)).await?;
            }
            Ok(Parsed::Connection(command)) => {
                if may_take_long(&command) {
                    self.flush(batch, output).await?;
                } else if command == ConnectionCommand::Reset {
                    // What was counted as heard comes before it.
                    self.flush(batch, output).await?;
                    self.bring_news(output).await?;
                }
                // CLIENT LIST shows itself.
                self.caller.entry.set_last(found, self.caller.version);
                let Some(reply) = self.connection(command).await else {
                    return Ok(unanswered(batch));
                };
                batch.turn.ready(reply);
            }
            // What concerns more than its own keys waits for what came before it.
            Ok(Parsed::Cluster(command)) => {
                self.flush(batch, output).await?;
                let reply = Box::pin(self.ask_all_groups(command, output)).await?;
                batch.turn.ready(reply);
            }
            Ok(Parsed::Script(command)) => {
                self.flush(batch, output).await?;
                let known = self.check(&Command::Script(command.clone())).await;
                batch.turn.ready(match known {
                    Ok(()) => Box::pin(keyspace::script(&self.caller, command)).await,
                    Err(error) => error.into(),
                });
            }
            Ok(Parsed::Server(ServerCommand::Shutdown { abort: false })) => {
                self.flush(batch, output).await?;
                self.caller.port.shutdown();
                // As in Redis, the client is told nothing and sees the connection close.
                self.closing = true;
                return Ok(unanswered(batch));
            }
            Ok(Parsed::Server(ServerCommand::Sentinel(command)))
                if sentinel::hangs_up(&self.caller, &command) =>
            {
                self.closing = true;
                return Ok(unanswered(batch));
            }
            // Its reply leaves behind that of the write, which is on a majority by then.
            Ok(Parsed::Server(command @ (ServerCommand::Wait { .. } | ServerCommand::WaitAof)))
                if batch.turn.closing_write(&self.caller.router).is_some() =>
            {
                batch.turn.is_ordered = true;
                let run = server::run(&self.caller, command, &mut self.answers);
                batch.turn.ready(Box::pin(run).await);
            }
            Ok(Parsed::Server(command)) => {
                self.flush(batch, output).await?;
                let run = server::run(&self.caller, command, &mut self.answers);
                batch.turn.ready(Box::pin(run).await);
                self.follow_policy();
            }
        }
        Ok(true)
    }
}

/// Tells why a command of Redis is unknown here. Redis' own words stay in front: clients go by them.
fn explained(error: ReplyError, words: &[Bytes]) -> ReplyError {
    let Some(why) = why_missing(words) else { return error };
    ReplyError::err(format!("{} (Not served by eraft. {why})", error.text.trim_end()))
}

/// Whether it may ask other nodes, and answer much: what came before it does not wait for that.
fn may_take_long(command: &ConnectionCommand) -> bool {
    use ClientCommand::{Kill, List, Unblock};
    matches!(
        command,
        ConnectionCommand::Sync | ConnectionCommand::Client(List(_) | Kill(_) | Unblock { .. })
    )
}

/// A command without a reply takes a place all the same, to be counted.
fn unanswered(batch: &mut Batch) -> bool {
    batch.turn.ready(Reply::Ok);
    false
}

/// Whether a command is carried out at once although others are being queued.
fn ends_or_stands_in_a_queue(found: Resolved) -> bool {
    use Name::{Discard, Exec, Multi, Quit, Reset, Watch};
    matches!(found.command.id, Discard | Exec | Multi | Quit | Reset | Watch)
}
