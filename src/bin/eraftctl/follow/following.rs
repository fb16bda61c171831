//! Everything behind the dump: the commands of a Redis are carried over until the application switches.

use super::address::Address;
use super::carry::carry;
use super::compare::compare;
use super::functions::Brought;
use super::position::Position;
use super::receive::Received;
use super::stream::{Round, Stream};
use super::{copy, rewritten};
use crate::answer::{Trouble, say};
use crate::import::{Lapses, now};
use crate::progress::Progress;
use bytes::{Bytes, BytesMut};
use eraft::client::Client;
use eraft::database::split;
use eraft::kv::{Command, ReplyError};
use eraft::net::resp::{Decoder, Limits};
use eraft::report::table::bytes;
use eraft::text::{Lines, printable};
use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

const CHUNK_BYTES: usize = 256 * 1024;
/// Of one command that a Redis sends: what it takes from a client (`client-query-buffer-limit`).
const SENT_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// Between two looks whether more has come.
const PAUSE: Duration = Duration::from_millis(2);
/// How often it is said how far it is.
const WORD: Duration = Duration::from_secs(10);
/// Refusals that are told one by one.
const TOLD_MAX: u64 = 20;

/// See the module's first line.
pub(super) struct Following {
    client: Client,
    received: Arc<Received>,
    stream: Stream,
    lapses: Lapses,
    brought: Brought,
    decoder: Decoder,
    buffer: BytesMut,
    /// Bytes that left the spool.
    taken: u64,
    pub(super) commands: u64,
    /// Commands that nothing makes up for.
    pub(super) refused: u64,
    /// And those whose keys are copied anew.
    missed: u64,
    /// It was a replica without its master at the end.
    pub(super) is_cut_off: bool,
}

impl Following {
    pub(super) fn new(
        client: Client,
        received: Arc<Received>,
        stream: Stream,
        lapses: Lapses,
        brought: Brought,
    ) -> Self {
        let limits = Limits {
            bulk_bytes_max: SENT_BYTES_MAX,
            request_bytes_max: SENT_BYTES_MAX,
            ..Limits::default()
        };
        Self {
            client,
            received,
            stream,
            lapses,
            brought,
            decoder: Decoder::new(limits),
            buffer: BytesMut::new(),
            taken: 0,
            commands: 0,
            refused: 0,
            missed: 0,
            is_cut_off: false,
        }
    }

    /// Until SIGINT or SIGTERM has come and all is here that had been written there by then.
    pub(super) async fn follow(
        &mut self,
        address: &Address,
        receiving: &mut JoinHandle<Result<(), Trouble>>,
    ) -> Result<(), Trouble> {
        let heard = |kind| {
            signal(kind).map_err(|error| Trouble::new(format!("cannot hear signals: {error}")))
        };
        let mut interrupt = heard(SignalKind::interrupt())?;
        let mut terminate = heard(SignalKind::terminate())?;
        let (mut comparing, mut is_compared, mut until) = (None, false, None);
        let mut told = Instant::now();
        loop {
            let count = patiently(self.step()).await?;
            if until.is_some_and(|until| self.done() >= until) {
                return Ok(());
            }
            // A busy Redis has always written something during the step before.
            if count < CHUNK_BYTES && comparing.is_none() {
                comparing = Some(tokio::spawn(compare(self.client.clone(), address.clone())));
                say(
                    "up to date, and following. Keys are compared now. To switch, stop the application, then press \
                     Ctrl-C here (or send SIGTERM), and start it with this cluster once this has ended",
                );
            }
            if let Some(done) = comparing.as_mut().filter(|comparing| comparing.is_finished())
                && !std::mem::replace(&mut is_compared, true)
            {
                let done = done.await.map_err(|error| Trouble::new(error.to_string()))?;
                match done {
                    Ok((text, different)) => {
                        self.lapses.differ(different);
                        say(&text);
                    }
                    Err(why) => say(&format!("the keys could not be compared: {why}")),
                }
            }
            if told.elapsed() >= WORD {
                told = Instant::now();
                say(&self.standing());
            }
            let pause = if count == 0 { PAUSE } else { Duration::ZERO };
            // Redis may go once all is here.
            let is_needed = until.is_none_or(|end| self.received.bytes.load(Relaxed) < end);
            tokio::select! {
                biased;
                _ = interrupt.recv(), if until.is_none() => {}
                _ = terminate.recv(), if until.is_none() => {}
                end = ended(receiving), if is_needed => return self.save_rest(end).await,
                () = sleep(pause) => continue,
            }
            // That may take a minute, in which Redis may go for good.
            let last = tokio::select! {
                biased;
                last = self.end(address) => last,
                end = ended(receiving) => Err(end),
            };
            match last {
                Ok(last) => until = Some(last),
                Err(end) => return self.save_rest(end).await,
            }
        }
    }

    /// That Redis is gone. What has come from it may be the last copy, and was confirmed to clients that WAIT.
    async fn save_rest(&mut self, end: Trouble) -> Result<(), Trouble> {
        self.received.is_over.store(true, Relaxed);
        say(&format!("{end}; what has come from it is still carried over"));
        while patiently(self.step()).await? > 0 {}
        Err(Trouble::new(match self.lapses.count() {
            0 => end.to_string(),
            count => format!("{end}; {count} keys were still to be copied anew, and may differ"),
        }))
    }

    /// How far it is, and what is left for the time in which the application stands still.
    fn standing(&self) -> String {
        // What was just taken may not be counted there yet.
        let behind = bytes(self.received.bytes.load(Relaxed).saturating_sub(self.done()));
        let mut text = format!("{} commands carried over, {behind} to come", self.commands);
        if self.lapses.count() > 0 {
            text += &format!("; {} keys are to be copied anew at the end", self.lapses.count());
        }
        if self.refused > 0 {
            text += &format!("; {} were REFUSED, so keys differ", self.refused);
        }
        text
    }

    /// Bytes of commands that are carried out.
    fn done(&self) -> u64 {
        self.taken - self.buffer.len() as u64
    }

    /// Bytes of commands that that Redis has sent, or is about to.
    async fn end(&mut self, address: &Address) -> Result<u64, Trouble> {
        say("ending, once everything is here that was written there");
        let (history, start) = self.received.began();
        let last = Position::last(address).await?.within(history, address)?;
        self.is_cut_off = last.is_cut_off;
        Ok(last.offset.saturating_sub(*start))
    }

    /// Carries out what has come; how many bytes that were.
    async fn step(&mut self) -> Result<usize, Trouble> {
        let begin = self.buffer.len();
        self.buffer.resize(begin + CHUNK_BYTES, 0);
        let count = self.received.spool.take(&mut self.buffer[begin..]);
        let count =
            count.map_err(|error| Trouble::new(format!("cannot read what came: {error}")))?;
        self.buffer.truncate(begin + count);
        self.taken += count as u64;
        loop {
            match self.decoder.decode(&mut self.buffer) {
                Ok(None) => break,
                Ok(Some(request)) => {
                    self.commands += 1;
                    if let Err(error) = self.stream.take(&request.arguments) {
                        self.pass_over(&request.arguments, &error);
                    }
                }
                Err(error) => {
                    let why = format!("what it sends cannot be read: {}", error.to_line());
                    return Err(Trouble::new(why));
                }
            }
        }
        for round in self.stream.rounds() {
            let began = now();
            let carried = carry(&self.client, round).await?;
            let times = [began, now()];
            self.stream.has_one_group &= !carried.was_torn;
            for (command, error) in carried.fates {
                self.lapses.saw(&command, times);
                match error {
                    Some(error) => self.miss(&command, &error),
                    // It may come to another result here: by chance, the time, or the order of fields.
                    None if rewritten::has_their_script(&command) => self.lapses.missed(&command),
                    None => {}
                }
            }
        }
        for change in std::mem::take(&mut self.stream.functions) {
            if let Err(why) = self.brought.follow(&self.client, change).await {
                self.refuse("FUNCTION", &why);
            }
        }
        Ok(count)
    }

    /// Nothing is written there any more.
    pub(super) async fn copy_lapsed(&mut self, address: &Address) -> Result<(), Trouble> {
        let (keys, address) = (std::mem::take(&mut self.lapses).into_keys(), address.clone());
        if keys.is_empty() {
            return Ok(());
        }
        say(&format!("{} keys may differ, and are copied anew", keys.len()));
        let (mut done, mut progress) = (0, Progress::new(keys.len() as u64));
        let (sender, mut rounds) = mpsc::channel::<Round>(1);
        let take = move |round| sender.blocking_send(round).is_ok();
        let history = self.received.began().0.clone();
        let copying = spawn_blocking(move || copy::copy(&address, &history, &keys, take));
        while let Some(round) = rounds.recv().await {
            progress.tell(done, "keys are copied anew");
            done += round.len() as u64;
            for (command, error) in patiently(carry(&self.client, round)).await?.fates {
                if let Some(error) = error {
                    self.refuse(&named(&command), &error);
                }
            }
        }
        copying.await.map_err(|error| Trouble::new(error.to_string()))?
    }

    fn miss(&mut self, command: &Command, error: &ReplyError) {
        self.lapses.missed(command);
        // Before 7.0 Redis may send a script itself, and not what it did.
        if rewritten::has_their_script(command) {
            return self.refuse("a script, which may write keys that it does not name,", error);
        }
        self.make_up_for(&named(command), error);
    }

    /// These words are no command here.
    fn pass_over(&mut self, words: &[Bytes], error: &ReplyError) {
        let name = printable(&words[0], Lines::Joined);
        let Some(keys) = self.stream.written_by(words) else { return self.refuse(&name, error) };
        self.lapses.pin(keys);
        self.make_up_for(&name, error);
    }

    fn make_up_for(&mut self, what: &str, error: &ReplyError) {
        self.missed += 1;
        if self.missed <= TOLD_MAX {
            say(&format!("{what} is made up for at the end; it was refused: {error}"));
        }
    }

    fn refuse(&mut self, what: &str, error: &dyn Display) {
        self.refused += 1;
        if self.refused <= TOLD_MAX {
            say(&format!("{what} was refused: {error}"));
        }
    }
}

/// Says so while the cluster takes long. No signal ends that wait: it may be the one to switch, given twice.
async fn patiently<T>(work: impl Future<Output = T>) -> T {
    let (mut work, began) = (pin!(work), Instant::now());
    loop {
        match timeout(WORD, &mut work).await {
            Ok(done) => return done,
            Err(_) => say(&format!(
                "waiting for the cluster for {} s now: see `eraftctl status`. Ctrl-C ends the import only once \
                 everything is here; `kill -9 {}` gives it up",
                began.elapsed().as_secs(),
                std::process::id()
            )),
        }
    }
}

/// `a command on "a", "b"`.
fn named(command: &Command) -> String {
    let name = |key: &Bytes| match split(key) {
        (0, key) => format!("\"{}\"", printable(key, Lines::Joined)),
        (database, key) => format!("\"{}\" of database {database}", printable(key, Lines::Joined)),
    };
    format!("a command on {}", Vec::from_iter(command.stored_keys().iter().map(name)).join(", "))
}

/// Why the thread that receives has ended.
pub(super) async fn ended(receiving: &mut JoinHandle<Result<(), Trouble>>) -> Trouble {
    match receiving.await {
        Ok(Err(trouble)) => trouble,
        Ok(Ok(())) => Trouble::new("it has ended"),
        Err(error) => Trouble::new(error.to_string()),
    }
}
