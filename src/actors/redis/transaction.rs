//! What a connection queues between MULTI and EXEC.

use crate::database::stored;
use crate::ids::Bucket;
use crate::kv::acl::Rights;
use crate::kv::parse::{ConnectionCommand, Parsed, Resolved, ServerCommand, Split};
use crate::kv::{Command, News, Reply, ReplyError, SAID_LEVEL, exceeded};
use crate::limits;
use crate::shard::bucket_of;
use bytes::Bytes;
use indexmap::IndexMap;
use std::collections::BTreeSet;

/// What the words of a transaction may take in memory: as much as those of one command.
const KEPT_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Rights are many short patterns, each in a buffer of its own.
const MEMORY_PER_BYTE_OF_RIGHTS: usize = 8;

/// A transaction and what it watches.
#[derive(Default)]
pub(super) struct Transaction {
    /// Between MULTI and EXEC.
    queue: Option<Queue>,
    /// Keys, and from which moment on their changes count.
    watched: IndexMap<Bytes, u64>,
    /// Those of the watched keys.
    buckets: BTreeSet<Bucket>,
    /// Keys whose WATCH has failed.
    missed: BTreeSet<Bytes>,
    /// From EXEC until it is taken along with that command.
    pub(super) executed: Executed,
}

/// What is needed of a transaction when its reply has come.
#[derive(Default)]
pub(super) struct Executed {
    /// What was queued, to be counted.
    pub(super) queued: Vec<Queued>,
    /// If it has joined a turn.
    pub(super) form: Form,
}

/// A command between MULTI and EXEC.
pub(super) struct Queued {
    pub(super) found: Resolved,
    /// The one in which it is carried out.
    pub(super) database: u8,
    pub(super) words: Vec<Bytes>,
    /// It is [`failing`].
    pub(super) fails: bool,
}

#[derive(Default)]
struct Queue {
    /// The database in which the next command is carried out.
    database: u8,
    commands: Vec<Command>,
    shapes: Vec<Shape>,
    queued: Vec<Queued>,
    /// What they take in memory, with the rights that EXEC will add.
    kept_bytes: usize,
    bytes: usize,
    /// A command was refused: EXEC does nothing.
    has_failed: bool,
}

/// How a queued command is answered.
enum Shape {
    /// By the reply to the next command.
    One,
    /// By those to the parts of one.
    Split(Split),
    /// With what is known already.
    Ready(Reply),
    /// With what comes of it when the rest is done.
    Later(Later),
}

impl Shape {
    fn later(&self) -> Option<&Later> {
        if let Self::Later(later) = self { Some(later) } else { None }
    }
}

/// What is no matter of keys: it follows when those are done.
#[derive(Clone)]
pub(super) enum Later {
    /// It is sent on its way.
    News(News),
    Server(ServerCommand),
    Connection(ConnectionCommand),
}

/// What EXEC does.
pub(super) struct Exec {
    pub(super) command: Command,
    pub(super) form: Form,
}

/// How the group's reply to a transaction becomes the client's.
#[derive(Default)]
pub(super) struct Form {
    /// None if it is that already.
    shapes: Option<Box<[Shape]>>,
    /// Its client must not get an error at which it sends the transaction again: its watches are used up.
    is_once: bool,
}

impl Transaction {
    /// Whether commands are queued.
    pub(super) fn is_open(&self) -> bool {
        self.queue.is_some()
    }

    /// MULTI.
    pub(super) fn begin(&mut self, database: u8) -> Reply {
        if self.queue.is_some() {
            return ReplyError::err("MULTI calls can not be nested").into();
        }
        self.queue = Some(Queue { database, ..Queue::default() });
        Reply::Ok
    }

    /// The database in which the next command is carried out, if commands are queued.
    pub(super) fn database(&self) -> Option<u8> {
        self.queue.as_ref().map(|queue| queue.database)
    }

    /// SELECT, between MULTI and EXEC.
    pub(super) fn select(&mut self, database: u8) {
        if let Some(queue) = &mut self.queue {
            queue.database = database;
        }
    }

    /// Changes of these keys count from this moment on.
    pub(super) fn watch(&mut self, keys: Vec<Bytes>, since: u64) {
        for key in keys {
            self.missed.remove(&key);
            self.buckets.insert(bucket_of(&key));
            // Watched again, it still counts from the first time on.
            self.watched.entry(key).or_insert(since);
        }
    }

    /// WATCH has failed in a way in which it does not in Redis, so its client may not look at the reply.
    pub(super) fn miss_watch(&mut self, keys: Vec<Bytes>) {
        self.missed.extend(keys.into_iter().filter(|key| !self.watched.contains_key(key)));
    }

    /// WATCH of these words was not sent to any group.
    pub(super) fn refuse_watch(&mut self, database: u8, keys: &[Bytes], why: &ReplyError) {
        if why.code == "CLUSTERDOWN" || exceeded::is_of_words(&why.text) {
            self.miss_watch(keys.iter().map(|key| stored(database, key)).collect());
        }
    }

    pub(super) fn watched_buckets(&self) -> &BTreeSet<Bucket> {
        &self.buckets
    }

    pub(super) fn unwatch(&mut self) {
        (self.watched, self.buckets, self.missed) = Default::default();
    }

    /// DISCARD.
    pub(super) fn discard(&mut self) -> Reply {
        match self.queue.take() {
            Some(_) => {
                self.unwatch();
                Reply::Ok
            }
            None => ReplyError::err("DISCARD without MULTI").into(),
        }
    }

    /// An EXEC that is refused ends the transaction all the same.
    pub(super) fn abort(&mut self, why: &ReplyError) -> ReplyError {
        self.queue = None;
        self.unwatch();
        why.discarding()
    }

    /// Queues a command, as far as it has been understood.
    pub(super) fn queue(&mut self, parsed: Result<Parsed, ReplyError>) -> Reply {
        let Some(queue) = &mut self.queue else { return Reply::Nil };
        if queue.has_failed && parsed.is_ok() {
            // It will not be carried out.
            return Reply::Status("QUEUED".to_owned());
        }
        match parsed.and_then(|parsed| queue.push(parsed)) {
            Ok(()) => Reply::Status("QUEUED".to_owned()),
            Err(error) => {
                *queue = Queue { database: queue.database, has_failed: true, ..Queue::default() };
                error.into()
            }
        }
    }

    /// Keeps the words of what is to be queued: rights are judged again at EXEC, and keys are tracked then.
    pub(super) fn remember(
        &mut self,
        found: Option<Resolved>,
        words: &[Bytes],
        parsed: Parsed,
        rights: Option<&Rights>,
    ) -> Result<Parsed, ReplyError> {
        let Some(queue) = self.queue.as_mut().filter(|queue| !queue.has_failed) else {
            return Ok(parsed);
        };
        queue.kept_bytes += words.iter().map(|word| word.len() + size_of::<Bytes>()).sum::<usize>();
        // See `Command::limited`.
        if matches!(
            parsed,
            Parsed::Data(Command::Eval(_) | Command::Call { .. } | Command::Whole { .. })
                | Parsed::Cluster(_)
        ) {
            queue.kept_bytes += rights.map_or(0, Rights::bytes) * MEMORY_PER_BYTE_OF_RIGHTS;
        }
        if queue.kept_bytes > KEPT_BYTES_MAX {
            return Err(too_large());
        }
        let (database, fails) = (queue.database, matches!(parsed, Parsed::Answer(Reply::Error(_))));
        queue.queued.extend(found.map(|found| Queued {
            found,
            database,
            words: words.to_vec(),
            fails,
        }));
        Ok(parsed)
    }

    /// While it is open: bytes that it takes in memory, about, as words and as commands.
    pub(super) fn bytes(&self) -> Option<usize> {
        self.queue.as_ref().map(|queue| queue.kept_bytes + queue.bytes)
    }

    /// What is queued.
    pub(super) fn queued(&self) -> &[Queued] {
        self.queue.as_ref().map_or(&[], |queue| &queue.queued)
    }

    /// EXEC: what is to be carried out, or the answer.
    pub(super) fn exec(&mut self, level: u32, is_on_cluster_port: bool) -> Result<Exec, Reply> {
        let Some(mut queue) = self.queue.take() else {
            return Err(ReplyError::err("EXEC without MULTI").into());
        };
        let watched = Vec::from_iter(std::mem::take(&mut self.watched));
        let has_missed = !self.missed.is_empty();
        self.unwatch();
        if queue.has_failed {
            let text = "Transaction discarded because of previous errors.";
            return Err(ReplyError::new("EXECABORT", text).into());
        }
        if has_missed {
            // Not nil: the connection may have gone to somebody who watches nothing, and looks for no nil.
            let text = "Transaction discarded because a WATCH before it has failed.";
            return Err(ReplyError::new("EXECABORT", text).into());
        }
        if level >= SAID_LEVEL {
            queue.take_news_along();
        }
        let Queue { commands, shapes, queued, .. } = queue;
        self.executed.queued = queued;
        let is_told = |shape: &Shape| matches!(shape, Shape::Ready(_));
        if commands.is_empty() && watched.is_empty() && shapes.iter().all(is_told) {
            return Err(assembled(shapes, Vec::new(), Vec::new()));
        }
        let is_plain = shapes.iter().all(|shape| matches!(shape, Shape::One));
        let is_once = is_on_cluster_port && !watched.is_empty();
        let form = Form { shapes: (!is_plain).then(|| shapes.into()), is_once };
        Ok(Exec { command: Command::Together { watched, commands }, form })
    }
}

/// What is queued for a command whose arguments are refused. Redis looks at them only in EXEC, where the command fails
/// alone. But one that Redis would carry out discards its transaction: those behind it may count on it.
pub(super) fn failing(error: ReplyError) -> Result<Parsed, ReplyError> {
    if exceeded::is_of_words(&error.text) { Err(error) } else { Ok(Parsed::Answer(error.into())) }
}

fn too_large() -> ReplyError {
    ReplyError::err("the transaction is too large: send it in parts")
}

impl Queue {
    fn push(&mut self, parsed: Parsed) -> Result<(), ReplyError> {
        match &parsed {
            Parsed::Answer(reply) => self.weigh(reply.bytes())?,
            Parsed::Publish(news) => self.weigh(news.bytes())?,
            Parsed::Connection(_) | Parsed::Server(_) => self.weigh(0)?,
            // They are weighed as they are added.
            _ => {}
        }
        let shape = match parsed {
            Parsed::Data(command) => {
                self.add(command)?;
                Shape::One
            }
            Parsed::Split(split) => {
                for part in &split.parts {
                    self.add(part.command.clone())?;
                }
                Shape::Split(split)
            }
            Parsed::Cluster(what) => {
                self.add(Command::Whole { what, database: self.database, random: 0 })?;
                Shape::One
            }
            Parsed::Script(command) => {
                self.add(Command::Script(command))?;
                Shape::One
            }
            Parsed::Answer(reply) => Shape::Ready(reply),
            Parsed::Publish(news) => Shape::Later(Later::News(news)),
            Parsed::Connection(
                command @ (ConnectionCommand::Client(_)
                | ConnectionCommand::Auth { .. }
                | ConnectionCommand::Hello(_)
                | ConnectionCommand::ReadOnly(_)
                | ConnectionCommand::Asking
                | ConnectionCommand::Unwatch
                | ConnectionCommand::Listen(..)
                | ConnectionCommand::Leave(..)),
            ) => Shape::Later(Later::Connection(command)),
            Parsed::Server(ServerCommand::Shutdown { .. })
            | Parsed::Across(..)
            | Parsed::Connection(_) => {
                return Err(ReplyError::err("Command not allowed inside a transaction"));
            }
            Parsed::Server(command) => Shape::Later(Later::Server(command)),
        };
        self.shapes.push(shape);
        Ok(())
    }

    /// Messages that tell of writes become part of them, to be heard in their order. Not if something else follows the
    /// keys: it may be the SUBSCRIBE that is to hear them.
    fn take_news_along(&mut self) {
        let mut later = self.shapes.iter().filter_map(Shape::later).peekable();
        let is_only_news = later.peek().is_some() && later.all(|it| matches!(it, Later::News(_)));
        if !is_only_news || !self.commands.iter().any(Command::is_write) {
            return;
        }
        let mut others = std::mem::take(&mut self.commands).into_iter();
        for shape in &mut self.shapes {
            match shape {
                Shape::One => self.commands.extend(others.next()),
                Shape::Split(split) => {
                    self.commands.extend(others.by_ref().take(split.parts.len()))
                }
                Shape::Later(Later::News(news)) => {
                    self.commands.push(Command::Publish(news.clone()));
                    *shape = Shape::One;
                }
                Shape::Ready(_) | Shape::Later(_) => {}
            }
        }
    }

    fn weigh(&mut self, bytes: usize) -> Result<(), ReplyError> {
        self.bytes += bytes + 64;
        if self.bytes > limits::ENTRY_BYTES_MAX / 2 {
            return Err(too_large());
        }
        Ok(())
    }

    fn add(&mut self, command: Command) -> Result<(), ReplyError> {
        self.weigh(command.bytes())?;
        self.commands.push(command);
        Ok(())
    }
}

impl Exec {
    /// Whether its client's next command has to wait for it.
    pub(super) fn goes_alone(&self) -> bool {
        self.form.later().next().is_some()
    }

    /// Whether a group has anything to do with it: PUBLISH alone works at any node.
    pub(super) fn needs_group(&self) -> bool {
        !matches!(&self.command, Command::Together { watched, commands }
            if watched.is_empty() && commands.is_empty())
    }
}

impl Form {
    /// What follows when it is done.
    pub(super) fn later(&self) -> impl Iterator<Item = &Later> {
        self.shapes.iter().flatten().filter_map(Shape::later)
    }

    /// The client's reply, with the replies to what followed.
    pub(super) fn answer(self, reply: Reply, later: Vec<Reply>) -> Reply {
        let is_retried = |code: &str| matches!(code, "MOVED" | "ASK" | "TRYAGAIN" | "CLUSTERDOWN");
        match (self.shapes, reply) {
            (_, Reply::Error(why)) if self.is_once && is_retried(&why.code) => {
                why.discarding().into()
            }
            (Some(shapes), Reply::Array(replies)) => assembled(shapes.into(), replies, later),
            (_, reply) => reply,
        }
    }
}

fn assembled(shapes: Vec<Shape>, replies: Vec<Reply>, later: Vec<Reply>) -> Reply {
    let (mut replies, mut later) = (replies.into_iter(), later.into_iter());
    let shown = shapes.into_iter().map(|shape| match shape {
        Shape::One => replies.next().unwrap_or(Reply::Nil),
        Shape::Split(split) => {
            let parts = replies.by_ref().take(split.parts.len()).collect();
            split.join(parts)
        }
        Shape::Ready(reply) => reply,
        Shape::Later(_) => later.next().unwrap_or(Reply::Nil),
    });
    Reply::Array(shown.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::stored;
    use crate::kv::SCRIPT_BYTES_MAX;
    use crate::kv::parse::{parse, resolve};

    #[test]
    fn behind_a_watch_that_failed_one_transaction_does_nothing_unless_it_was_repeated() {
        let (mut transaction, keys) = (Transaction::default(), || vec![Bytes::from("k")]);
        let is_refused = |transaction: &mut Transaction| {
            transaction.begin(0);
            matches!(transaction.exec(SAID_LEVEL, false), Err(Reply::Error(_)))
        };
        transaction.miss_watch(keys());
        assert!(is_refused(&mut transaction) && !is_refused(&mut transaction));
        transaction.miss_watch(keys());
        transaction.watch(keys(), 1);
        assert!(!is_refused(&mut transaction));
    }

    #[test]
    fn only_what_is_certainly_not_done_is_called_discarded() {
        let code = |is_once, error: ReplyError| match (Form { shapes: None, is_once })
            .answer(error.into(), Vec::new())
        {
            Reply::Error(error) => error.code,
            reply => panic!("{reply:?}"),
        };
        assert_eq!(code(true, ReplyError::not_done("busy")), "EXECABORT");
        assert_eq!(code(true, ReplyError::outcome_unknown("late")), "UNKNOWN");
        assert_eq!(code(false, ReplyError::not_done("busy")), "TRYAGAIN");
    }

    #[test]
    fn a_wrong_argument_fails_alone_and_a_limit_of_ours_discards_all() {
        let is_queued = |line: &str| {
            let words = Vec::from_iter(line.split(' ').map(|word| Bytes::from(word.to_owned())));
            failing(parse(resolve(&words).unwrap(), &words).unwrap_err()).is_ok()
        };
        assert!(
            ["SETEX k 0 v", "ZADD k nan m", "COPY k k", "MSET a 1 b"].into_iter().all(is_queued)
        );
        let long = |bytes| "x".repeat(bytes);
        for line in [
            format!("GET {}", long(limits::KEY_BYTES_MAX + 1)),
            format!("SADD k {}", long(17 << 20)),
            format!("SCRIPT LOAD {}", long(SCRIPT_BYTES_MAX + 1)),
            format!("RPUSH k {}", long(limits::ENTRY_BYTES_MAX)),
            format!("PFMERGE k{}", " k".repeat(10_000)),
        ] {
            assert!(!is_queued(&line), "{line:.20}");
        }
        let marked = [Bytes::from("GET"), stored(1, &Bytes::from("k"))];
        assert!(failing(parse(resolve(&marked).unwrap(), &marked).unwrap_err()).is_err());
    }

    #[test]
    fn a_quarter_of_a_million_deletes_fit() {
        let mut transaction = Transaction::default();
        transaction.begin(0);
        let del = Command::Del { keys: vec![Bytes::from(vec![b'k'; 40])] };
        let mut fits =
            || !matches!(transaction.queue(Ok(Parsed::Data(del.clone()))), Reply::Error(_));
        let queued = (0..1_000_000).take_while(|_| fits()).count();
        assert!((250_000..350_000).contains(&queued), "{queued}");
    }
}
