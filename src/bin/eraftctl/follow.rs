//! `import redis://HOST`: the keys of a running Redis, and what becomes of them until the application switches.
//!
//! ```text
//! a thread is a replica of that Redis ─► its dump ─► import
//!                                     └► its commands ─► a spool ─► stream: rounds ─► carry ─► this cluster
//! ```

mod address;
mod carry;
mod claim;
mod compare;
mod copy;
mod functions;
mod portions;
mod position;
mod receive;
mod rewritten;
mod spool;
mod stream;
mod upstream;

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::args::Import;
use crate::import::{Choice, Counts, Lapses, Opened, conclude, load_opened, now};
use crate::progress::Progress;
use crate::reach::{Reach, newest};
pub(crate) use address::Address;
use bytes::{Bytes, BytesMut};
use carry::carry;
use claim::Claim;
use compare::compare;
use eraft::client::Client;
use eraft::database::split;
use eraft::kv::{Command, ReplyError};
use eraft::limits::BUCKETS;
use eraft::net::resp::{Decoder, Limits};
use eraft::report::table::bytes;
use eraft::shard::Bounds;
use eraft::text::{Lines, printable};
use functions::Brought;
use position::Position;
use receive::{Received, receive};
use serde_json::json;
use spool::Spool;
use std::fmt::Display;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use stream::{Round, Stream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};
use upstream::Upstream;

const CHUNK_BYTES: usize = 256 * 1024;
/// Of one command that a Redis sends: what it takes from a client (`client-query-buffer-limit`).
const SENT_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// Between two looks whether more has come.
const PAUSE: Duration = Duration::from_millis(2);
/// How often it is said how far it is.
const WORD: Duration = Duration::from_secs(10);
/// How long nodes may take to say whether they have keys.
const STATUS: Duration = Duration::from_secs(2);
/// Refusals that are told one by one.
const TOLD_MAX: u64 = 20;

/// Imports all keys, and follows until it is told to end.
pub(crate) async fn run(
    reach: &Reach,
    address: Result<Address, String>,
    &Import { replace: replaces, once, .. }: &Import,
) -> Result<Answer, Trouble> {
    let address = &address.map_err(Trouble::new)?;
    let client = reach.client().await?;
    let table = newest(&client).await?;
    let has_one_group =
        table.owners.counts(Bounds::Actual).into_values().any(|count| count == u32::from(BUCKETS));
    if has_keys(reach).await {
        say(
            "the cluster has keys already. Those that this Redis does not have stay, also if it has deleted them \
             since an earlier import: after one that broke off, remove its keys first",
        );
    }
    // The end needs it, and by then the application stands still.
    if !once && Position::of(address).await?.is_replica {
        say(
            "this Redis is a replica: only what has reached it when the import is ended comes here. Before that, \
             compare `master_repl_offset` in its INFO with its master's",
        );
    }
    let own = address.clone();
    if let Ok(Ok(true)) = spawn_blocking(move || Upstream::connect(&own)?.is_shard()).await {
        say(
            "this Redis is one shard of a Redis Cluster: only its keys come here. Import each of the others too",
        );
    }
    let received = Arc::new(Received {
        spool: Spool::new()
            .map_err(|error| Trouble::new(format!("cannot make a file: {error}")))?,
        bytes: AtomicU64::new(0),
        start: OnceLock::new(),
        is_over: AtomicBool::new(false),
    });
    let (sender, dump) = oneshot::channel();
    let own = (address.clone(), received.clone());
    let mut receiving = spawn_blocking(move || receive(&own.0, &own.1, sender));
    let Ok((dump, database)) = dump.await else { return Err(ended(&mut receiving).await) };
    let dump = Opened { file: dump, name: address.to_string() };
    let mut counts = Counts::default();
    let lapses = Arc::<Mutex<Lapses>>::default();
    let choice = Choice { replaces, buckets: None, lapses: (!once).then(|| lapses.clone()) };
    let claim = Claim::take(&client, &received.began().0).await;
    let claim = claim.inspect_err(|_| received.is_over.store(true, Relaxed))?;
    let loaded = claim.during(load_opened(reach, dump, choice, &mut counts)).await;
    if loaded.is_err() || once {
        received.is_over.store(true, Relaxed);
        let loaded = claim.end_after(loaded).await;
        let loaded = if counts.written > 0 { loaded.map_err(broken_off) } else { loaded };
        return conclude(reach, &counts, &address.to_string(), loaded);
    }
    say(&counts.text(&address.to_string()));
    if counts.there > 0 {
        received.is_over.store(true, Relaxed);
        let mixed = Trouble::new(
            "these keys would go on as a mixture of both: say --replace, or begin with an empty cluster",
        );
        return claim.end_after(Err(mixed)).await;
    }
    let mut following = Following {
        client,
        received: received.clone(),
        stream: Stream::new(has_one_group, database),
        lapses: std::mem::take(&mut lapses.lock().expect("who held it has ended well")),
        brought: Brought(std::mem::take(&mut counts.libraries)),
        decoder: Decoder::new(Limits {
            bulk_bytes_max: SENT_BYTES_MAX,
            request_bytes_max: SENT_BYTES_MAX,
            ..Limits::default()
        }),
        buffer: BytesMut::new(),
        taken: 0,
        commands: 0,
        refused: 0,
        missed: 0,
        is_cut_off: false,
    };
    let mut done = claim.during(following.follow(address, &mut receiving)).await;
    received.is_over.store(true, Relaxed);
    if done.is_ok() {
        done = following.copy_lapsed(address).await;
    }
    claim.end_after(done).await.map_err(broken_off)?;
    let Following { commands, refused, is_cut_off, .. } = following;
    if reach.json {
        let refused = refused + counts.refused;
        print_json(&json!({ "keys": counts.written, "commands": commands, "refused": refused }))?;
    } else if refused > 0 || is_cut_off || counts.answer().is_err() {
        print(format!("{commands} commands followed"))?;
    } else {
        print(format!(
            "{commands} commands carried over: everything that was written there is here"
        ))?;
    }
    if refused > 0 {
        return Err(Trouble::new(format!(
            "{refused} commands were refused: their keys may differ"
        )));
    }
    if is_cut_off {
        return Err(Trouble::new(format!(
            "{}; all that it has is here",
            Position::cut_off(address)
        )));
    }
    counts.answer()
}

/// As far as the nodes that answer know.
async fn has_keys(reach: &Reach) -> bool {
    let said = reach.statuses(reach.endpoints.clone(), Instant::now() + STATUS).await;
    let mut groups =
        said.into_iter().filter_map(|(_, said)| said.ok()).flat_map(|node| node.groups);
    groups.any(|group| group.keys > 0)
}

/// What the Redis deletes from now on would stay here, so `--replace` is not enough.
fn broken_off(trouble: Trouble) -> Trouble {
    Trouble::new(format!(
        "{trouble}. If that Redis still has its data, remove what was imported (FLUSHALL, if that is all) and \
         import again; if not, keep this: it may be the last copy"
    ))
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
async fn ended(receiving: &mut JoinHandle<Result<(), Trouble>>) -> Trouble {
    match receiving.await {
        Ok(Err(trouble)) => trouble,
        Ok(Ok(())) => Trouble::new("it has ended"),
        Err(error) => Trouble::new(error.to_string()),
    }
}

/// Everything behind the dump.
struct Following {
    client: Client,
    received: Arc<Received>,
    stream: Stream,
    lapses: Lapses,
    brought: Brought,
    decoder: Decoder,
    buffer: BytesMut,
    /// Bytes that left the spool.
    taken: u64,
    commands: u64,
    /// Commands that nothing makes up for.
    refused: u64,
    /// And those whose keys are copied anew.
    missed: u64,
    /// It was a replica without its master at the end.
    is_cut_off: bool,
}

impl Following {
    /// Until SIGINT or SIGTERM has come and all is here that had been written there by then.
    async fn follow(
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
                end = ended(receiving), if is_needed => return Err(end),
                () = sleep(pause) => continue,
            }
            // That may take a minute, in which Redis may go for good.
            tokio::select! {
                biased;
                last = self.end(address) => until = Some(last?),
                end = ended(receiving) => return Err(end),
            }
        }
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
                        self.refuse(&printable(&request.arguments[0], Lines::Joined), &error);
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
                if let Some(error) = error {
                    self.miss(&command, &error);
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
    async fn copy_lapsed(&mut self, address: &Address) -> Result<(), Trouble> {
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
        self.missed += 1;
        if self.missed <= TOLD_MAX {
            say(&format!("{} is made up for at the end; it was refused: {error}", named(command)));
        }
    }

    fn refuse(&mut self, what: &str, error: &dyn Display) {
        self.refused += 1;
        if self.refused <= TOLD_MAX {
            say(&format!("{what} was refused: {error}"));
        }
    }
}
