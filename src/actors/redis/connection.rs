//! One client connection: bytes in, a turn, bytes out, until it ends.

mod access;
mod admission;
mod commands;
mod databases;
mod itself;
mod keys;
mod listening;
mod long;
mod repeats;
mod replies;
mod room;
mod taking;
mod touching;
mod tracking;
mod transactions;
mod waits;

use super::caller::Caller;
use super::cluster::Waits;
use super::held::Held;
use super::lateness::Lateness;
use super::output::Output;
use super::registry::Registry;
use super::silence::Silence;
use super::transaction::{Executed, Transaction};
use super::turn::{Few, Turn};
use super::values::ValueSize;
use crate::actors::doors::Guest;
use crate::actors::rounds::Round;
use crate::actors::shared::Shared;
use crate::actors::uses::Touched;
use crate::ids::GroupId;
use crate::kv::parse::Resolved;
use crate::kv::spec::{Name, flag};
use crate::kv::{ReplyError, Words};
use crate::net::resp::{Decoder, ProtocolError, Request, RespVersion};
use crate::net::socket::Past;
use bytes::{Bytes, BytesMut};
use listening::Listening;
use std::sync::Arc;
use std::time::{Duration, Instant};
use taking::{Stride, Taken};
use tokio::io::{AsyncRead, AsyncWrite};
use tracking::Tracking;

/// What was taken from the client at one time and is being carried out.
struct Batch {
    /// When it was read from the client, which may have been paused since.
    arrived: Instant,
    /// From when on its time counts.
    start: Instant,
    /// Several commands have come together.
    is_pipeline: bool,
    /// It has reads of another batch that are sent a second time, and borrows its room.
    is_repeated: bool,
    turn: Turn,
    /// Messages that are on their way: then there is nothing else in the batch.
    rounds: Vec<Round>,
    /// How each command of the turn is answered.
    pending: Few<Pending>,
    /// Those whose replies may be of any size, by their places.
    long: Vec<(usize, Words)>,
    waits: Waits,
}

impl Batch {
    /// An empty one, for about so many commands.
    fn new(start: Instant, size: &ValueSize, commands: usize) -> Self {
        let (turn, pending) = (Turn::new(size, commands), Few::with_capacity(commands));
        let (rounds, long) = (Vec::new(), Vec::new());
        Self {
            arrived: start,
            start,
            is_pipeline: commands > 1,
            is_repeated: false,
            turn,
            rounds,
            pending,
            long,
            waits: Waits::default(),
        }
    }
}

/// A command that is to be answered.
struct Pending {
    found: Option<Resolved>,
    version: RespVersion,
    /// The one that was selected when it came.
    database: u8,
    /// Its client wants the answer.
    is_shown: bool,
    /// It was not understood, or not allowed.
    is_rejected: bool,
    /// It came between MULTI and EXEC.
    is_queued: bool,
    /// Its client keeps copies of what it reads.
    is_tracked: bool,
    /// Of EXEC: its transaction.
    within: Executed,
    request: Request,
}

impl Pending {
    fn is(&self, name: Name) -> bool {
        self.found.is_some_and(|found| found.command.id == name)
    }

    /// Whether it is this command, or a transaction with it.
    fn has(&self, name: Name) -> bool {
        self.is(name) || self.within.queued.iter().any(|it| it.found.command.id == name)
    }

    /// Whether its user lost the right to it while it waited.
    fn was_denied(&self, error: &ReplyError) -> bool {
        error.code == "NOPERM" && self.found.is_some_and(|found| found.spec().is(flag::BLOCKING))
    }

    /// The words by which the size of its reply is remembered.
    fn words(&self) -> &[Bytes] {
        self.within.queued.first().map_or(&self.request.arguments[..], |it| &it.words)
    }

    /// Whether it certainly changes nothing.
    fn only_reads(&self) -> bool {
        self.found.is_some_and(|found| found.spec().is(flag::READONLY))
    }
}

/// Where a client's words come from.
struct Inlet {
    buffer: BytesMut,
    /// The room that large ones take.
    held: Held,
    /// That which an open transaction takes, and its bytes when it last asked for some.
    queued: Held,
    transaction: Option<usize>,
    /// That of commands that have taken several reads.
    pipeline: Held,
    stride: Stride,
    guest: Guest,
}

impl Inlet {
    fn new(registry: &Registry, guest: Guest) -> Self {
        Self {
            buffer: BytesMut::new(),
            held: Held::new(registry.room.clone()),
            queued: Held::new(registry.queued.clone()),
            transaction: None,
            pipeline: Held::new(registry.pipelines.clone()),
            stride: Stride::default(),
            guest,
        }
    }

    /// Gives back the room of all requests that were whole.
    fn answered<S>(&mut self, output: &mut Output<'_, S>) {
        self.held.answered();
        output.holds_requests = false;
    }

    /// Waits until a request of so many bytes may be read on, behind an open transaction of so many if there is one.
    /// It takes one room or the other, so nobody has one and waits for the other.
    async fn hold(&mut self, transaction: Option<usize>, request: usize) {
        // It is another one than before.
        if transaction < std::mem::replace(&mut self.transaction, transaction) {
            self.queued.answered();
        }
        match transaction {
            Some(bytes) => self.queued.hold(bytes.saturating_add(request.saturating_mul(2))).await,
            None => self.held.hold(request).await,
        }
        // Until now it has covered what is left of the pipeline. Nobody ever waits for this room.
        self.pipeline.answered();
    }
}

/// A connection's own state.
pub(super) struct Connection {
    caller: Caller,
    shared: Arc<Shared>,
    /// Of the users and settings that it goes by.
    revision: Option<u64>,
    tracking: Option<Tracking>,
    is_monitor: bool,
    closing: bool,
    /// It ends while its client may still be sending.
    lingers: bool,
    silence: Silence,
    lateness: Lateness,
    /// READONLY was sent: reads are answered for all groups that have a replica here.
    readonly: bool,
    /// On the cluster port: the groups that have served it since it last had nothing under way, or whose keys
    /// it watches.
    served_by: Few<GroupId>,
    /// CLIENT NO-TOUCH.
    no_touch: bool,
    /// The keys of the turn that is being answered.
    touched: Touched,
    /// REPLCONF has asked that SYNC brings no keys.
    wants_functions: bool,
    /// The command before asked for the debugger of scripts.
    wants_debugger: bool,
    transaction: Transaction,
    listening: Listening,
    value_size: ValueSize,
    /// In its last turn.
    had_large_reply: bool,
    /// The room that the answers of the present turn may take.
    answers: Held,
}

impl Connection {
    pub(super) fn new(caller: Caller, past: Option<Past>) -> Self {
        let shared = caller.router.shared();
        let value_size = ValueSize::unknown(caller.router.value_bytes_max());
        let listening = Listening::new(shared.clone(), caller.entry.clone());
        let answers = Held::new(caller.port.registry.answers.clone());
        let lateness = Lateness::new(shared.mono(), past);
        Self {
            caller,
            shared,
            revision: None,
            tracking: None,
            is_monitor: false,
            closing: false,
            lingers: false,
            silence: Silence::default(),
            lateness,
            readonly: false,
            served_by: Few::new(),
            no_touch: false,
            touched: Touched::default(),
            wants_functions: false,
            wants_debugger: false,
            transaction: Transaction::default(),
            listening,
            value_size,
            had_large_reply: false,
            answers,
        }
    }

    /// Serves the connection until either side closes it.
    pub(super) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
    ) -> std::io::Result<()> {
        let mut decoder = Decoder::new(self.limits());
        let mut output =
            Output::new(stream, self.caller.entry.clone(), self.caller.port.registry.clone());
        let mut inlet = Inlet::new(&self.caller.port.registry, self.shared.closing.doors.enter());
        loop {
            self.caller.entry.holds(decoder.held_bytes().saturating_add(inlet.buffer.len()));
            let Taken { requests, trouble, starved, .. } =
                self.take(&mut decoder, &mut inlet, &mut output).await;
            if !requests.is_empty() {
                let now = self.shared.mono();
                self.lateness.feed(self.shared.policies.out_of_touch_at(now), now);
                // Before, too: its first command may wait for long.
                self.make_known();
                output.holds_requests = inlet.held.is_holding();
                self.run(requests, &mut inlet, &mut output).await?;
                self.make_known();
                decoder.set_limits(self.limits());
                inlet.answered(&mut output);
            }
            self.caller.entry.holds(decoder.held_bytes().saturating_add(inlet.buffer.len()));
            if let Some(trouble) = &trouble {
                self.caller.port.metrics.protocol_errors.increment(1);
                if *trouble != ProtocolError::Http && self.silence.answers() {
                    output.line(trouble.to_line().as_bytes());
                }
            }
            self.follow_policy();
            self.bring_news(&mut output).await?;
            output.write().await?;
            if trouble.is_some() || self.closing || self.caller.entry.is_killed() {
                if self.lingers {
                    self.bring_last_news(&mut output).await?;
                }
                self.stop_listening();
                return output.finish(trouble.is_some() || self.lingers).await;
            }
            if starved || inlet.pipeline.is_holding() {
                let wanted = decoder.wanted_bytes().max(inlet.buffer.len());
                tokio::select! {
                    biased;
                    () = inlet.hold(self.transaction.bytes(), wanted) => {}
                    () = self.caller.entry.killed() => return Ok(()),
                }
            }
            if starved {
                let is_between = inlet.buffer.is_empty() && decoder.held_bytes() == 0;
                if is_between {
                    self.keep_watched_groups();
                }
                match self.next(&mut output, &mut inlet, is_between).await? {
                    Next::Read(0) => return Ok(()),
                    _ if self.caller.entry.is_killed() => return Ok(()),
                    Next::Read(_) | Next::News => {}
                    Next::MustGo => return self.take_leave(&mut output).await,
                    Next::Outstayed => {
                        let why =
                            "the rest of this request did not come, and others wait for its room";
                        output.reply(ReplyError::not_done(why).into(), self.caller.version).await?;
                        output.write().await?;
                        return output.finish(true).await;
                    }
                }
            }
        }
    }

    /// Ends the connection of a client that may still be sending.
    async fn take_leave<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<()> {
        self.bring_last_news(output).await?;
        output.finish(true).await
    }

    /// Waits for what the client sends.
    async fn next<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        output: &mut Output<'_, S>,
        inlet: &mut Inlet,
        is_between: bool,
    ) -> std::io::Result<Next> {
        let (doors, idle_time_left) = (&self.shared.closing.doors, self.idle_time_left());
        let has_more = !is_between || self.transaction.is_open();
        tokio::select! {
            // What has arrived is still answered: a client would send all of a pipeline again that is half done.
            biased;
            read = output.read(&mut inlet.buffer) => read.map(Next::Read),
            () = doors.show_out(&mut inlet.guest, has_more) => Ok(Next::MustGo),
            () = inlet.held.outstayed() => Ok(Next::Outstayed),
            () = inlet.queued.outstayed() => Ok(Next::Outstayed),
            () = self.listening.stirred() => Ok(Next::News),
            () = async { tokio::time::sleep(idle_time_left.unwrap_or_default()).await },
                if idle_time_left.is_some() => Ok(Next::MustGo),
        }
    }

    /// Who is logged in and has sent a command is no stranger.
    fn make_known(&self) {
        if self.caller.login.is_in() {
            self.caller.port.registry.knows(&self.caller.entry);
        }
    }

    /// Until `timeout` ends the connection. Who listens is never idle.
    fn idle_time_left(&self) -> Option<Duration> {
        let seconds = self.caller.login.policy.tuning.idle_seconds;
        let counts = seconds > 0 && !self.listening.is_on() && !self.is_monitor;
        counts.then(|| Duration::from_secs(seconds).saturating_sub(self.caller.entry.idle()))
    }

    fn limits(&self) -> crate::net::resp::Limits {
        crate::net::resp::Limits {
            bulk_bytes_max: self.caller.router.value_bytes_max(),
            authenticated: self.caller.login.is_in(),
            ..crate::net::resp::Limits::default()
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.settle_uses();
        self.stop_listening();
    }
}

/// What became of waiting for a client.
enum Next {
    /// So many bytes came; 0: none will come any more.
    Read(usize),
    /// There may be a message for it, or it was killed.
    News,
    /// The node stops, and the client has nothing under way; or it has been idle for too long.
    MustGo,
    /// It has kept others waiting for too long.
    Outstayed,
}
