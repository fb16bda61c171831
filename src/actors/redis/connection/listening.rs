//! A connection that listens to channels: what it listens to, and what it is brought between its commands.

use super::Connection;
use crate::actors::ear::Heard;
use crate::actors::redis::entry::Entry;
use crate::actors::redis::output::Output;
use crate::actors::shared::Shared;
use crate::kv::acl::Rights;
use crate::kv::parse::Resolved;
use crate::kv::spec::Name;
use crate::kv::{News, Reply, ReplyError, Topic};
use crate::net::resp::RespVersion;
use crate::shard::bucket_of;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};

/// Behind so many messages others have a turn. Far more than a publisher gives out in one of its own.
const BROUGHT_MAX: usize = 1_024;

/// See the module's first lines.
pub(super) struct Listening {
    shared: Arc<Shared>,
    entry: Arc<Entry>,
    topics: BTreeSet<(Topic, Bytes)>,
    /// How many of each kind.
    counts: [usize; 3],
}

impl Listening {
    pub(super) fn new(shared: Arc<Shared>, entry: Arc<Entry>) -> Self {
        Self { shared, entry, topics: BTreeSet::new(), counts: [0; 3] }
    }

    /// Whether these rights allow all that it listens to.
    pub(super) fn is_within(&self, rights: &Rights) -> bool {
        self.topics.iter().all(|(topic, name)| rights.may_listen(*topic, name))
    }

    /// Whether it listens to anything.
    pub(super) fn is_on(&self) -> bool {
        !self.topics.is_empty()
    }

    /// Resolves when there may be a message.
    pub(super) async fn stirred(&self) {
        self.entry.ear.stirred().await;
    }

    fn listen(&mut self, topic: Topic, name: &Bytes) {
        if self.topics.insert((topic, name.clone())) {
            self.shared.hub.listen(&self.entry.ear, topic, name);
            self.counts[topic as usize] += 1;
            self.show();
        }
    }

    fn leave(&mut self, topic: Topic, name: &Bytes) {
        if self.topics.remove(&(topic, name.clone())) {
            self.shared.hub.leave(&self.entry.ear, topic, name);
            self.counts[topic as usize] -= 1;
            self.show();
        }
    }

    /// No further message comes for it.
    fn leave_hub(&self) {
        for (topic, name) in &self.topics {
            self.shared.hub.leave(&self.entry.ear, *topic, name);
        }
    }

    fn leave_all(&mut self) {
        self.leave_hub();
        self.topics.clear();
        self.counts = [0; 3];
        self.show();
        while self.entry.ear.next().is_some() {}
    }

    /// For CLIENT LIST.
    fn show(&self) {
        self.entry.change(|about| about.topics = self.counts);
    }

    /// What a client is told of the number of its topics: channels of SSUBSCRIBE count apart.
    fn count(&self, topic: Topic) -> Reply {
        let sharded = self.counts[Topic::Sharded as usize];
        let like = if topic == Topic::Sharded { sharded } else { self.topics.len() - sharded };
        Reply::Integer(i64::try_from(like).unwrap_or(i64::MAX))
    }
}

impl Connection {
    /// From now on it gets only replies.
    pub(super) fn stop_listening(&mut self) {
        self.stop_tracking();
        self.set_monitor(false);
        self.listening.leave_all();
    }

    pub(super) fn set_monitor(&mut self, is_on: bool) {
        if std::mem::replace(&mut self.is_monitor, is_on) != is_on {
            let entry = &self.caller.entry;
            self.shared.monitors.set(entry.id, is_on.then(|| entry.ear.clone()));
            entry.change(|about| about.is_monitor = is_on);
        }
    }

    /// Refuses what a client that listens may not ask for: in RESP2 it could not tell a reply from a message.
    pub(super) fn may_ask(&self, found: Resolved) -> Result<(), ReplyError> {
        use Name::{
            PSubscribe, PUnsubscribe, Ping, Quit, Reset, SSubscribe, SUnsubscribe, Subscribe,
            Unsubscribe,
        };
        let always = [
            PSubscribe,
            PUnsubscribe,
            Ping,
            Quit,
            Reset,
            SSubscribe,
            SUnsubscribe,
            Subscribe,
            Unsubscribe,
        ];
        if !self.is_deaf_to_commands() || always.contains(&found.command.id) {
            return Ok(());
        }
        let name = found.full_name();
        let text = format!(
            "Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are \
             allowed in this context"
        );
        Err(ReplyError::err(text))
    }

    /// Whether all that it gets are messages.
    pub(super) fn is_deaf_to_commands(&self) -> bool {
        self.listening.is_on() && self.caller.version == RespVersion::Resp2
    }

    /// SUBSCRIBE and its kin: a confirmation for each name, or one error.
    pub(super) fn listen(&mut self, topic: Topic, names: Vec<Bytes>) -> Vec<Reply> {
        let buckets: BTreeSet<_> = names.iter().map(|name| bucket_of(name)).collect();
        if topic == Topic::Sharded && self.caller.is_on_cluster_port() && buckets.len() > 1 {
            return vec![ReplyError::cross_slot().into()];
        }
        let word = match topic {
            Topic::Channel => "subscribe",
            Topic::Pattern => "psubscribe",
            Topic::Sharded => "ssubscribe",
        };
        let listen = |name| {
            self.listening.listen(topic, &name);
            self.confirmation(word, Reply::Bulk(name), topic)
        };
        names.into_iter().map(listen).collect()
    }

    /// UNSUBSCRIBE and its kin: a confirmation for each name.
    pub(super) fn leave(&mut self, topic: Topic, mut names: Vec<Bytes>) -> Vec<Reply> {
        let word = match topic {
            Topic::Channel => "unsubscribe",
            Topic::Pattern => "punsubscribe",
            Topic::Sharded => "sunsubscribe",
        };
        if names.is_empty() {
            let like = self
                .listening
                .topics
                .range((topic, Bytes::new())..)
                .take_while(|(other, _)| *other == topic);
            names = like.map(|(_, name)| name.clone()).collect();
        }
        if names.is_empty() {
            return vec![self.confirmation(word, Reply::Nil, topic)];
        }
        let leave = |name| {
            self.listening.leave(topic, &name);
            self.confirmation(word, Reply::Bulk(name), topic)
        };
        names.into_iter().map(leave).collect()
    }

    /// The same within a transaction. A message behind its reply would be taken for the next reply.
    pub(super) fn leave_within(&mut self, topic: Topic, names: Vec<Bytes>) -> Option<Reply> {
        let was_deaf = self.is_deaf_to_commands();
        let confirmation = self.leave(topic, names).pop();
        if was_deaf && !self.listening.is_on() {
            self.listening.leave_all();
        }
        confirmation
    }

    fn confirmation(&self, word: &str, name: Reply, topic: Topic) -> Reply {
        Reply::Array(vec![Reply::text(word), name, self.listening.count(topic)])
    }

    /// Confirmations are messages, which Redis 7.2 sends whatever CLIENT REPLY says.
    pub(super) async fn confirm<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        confirmations: Vec<Reply>,
        output: &mut Output<'_, S>,
    ) -> io::Result<()> {
        for confirmation in confirmations {
            match confirmation {
                Reply::Array(items) => output.push(&items, self.caller.version).await?,
                error => output.reply(error, self.caller.version).await?,
            }
        }
        Ok(())
    }

    /// Brings the client the messages that have come for it. Those that come meanwhile stir it again:
    /// a client that never catches up is still heard in between.
    pub(super) async fn bring_news<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        output: &mut Output<'_, S>,
    ) -> io::Result<()> {
        let ear = &self.caller.entry.ear;
        match ear.waiting() {
            Some(0) => return Ok(()),
            Some(waiting) => tokio::select! {
                biased;
                brought = self.bring(waiting, output) => return brought,
                () = ear.sent_off() => {}
            },
            None => {}
        }
        tracing::info!(
            client = %self.caller.entry.address,
            "a client that listens is let go: it does not take its messages, or has missed one"
        );
        Err(io::ErrorKind::ConnectionAborted.into())
    }

    /// Before it is let go: it gets all messages whose publishers were told that it has heard them.
    pub(super) async fn bring_last_news<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        output: &mut Output<'_, S>,
    ) -> io::Result<()> {
        self.listening.leave_hub();
        self.bring_news(output).await?;
        output.write().await
    }

    async fn bring<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        messages: usize,
        output: &mut Output<'_, S>,
    ) -> io::Result<()> {
        let ear = &self.caller.entry.ear;
        for taken in 1..=messages {
            if taken.is_multiple_of(BROUGHT_MAX) {
                tokio::task::yield_now().await;
            }
            let Some(heard) = ear.next() else { break };
            if let Heard::Command(line) = heard {
                output.reply(Reply::Status(line.to_string()), self.caller.version).await?;
            } else if let Some(items) = self.message(heard) {
                output.push(&items, self.caller.version).await?;
            }
        }
        ear.taken();
        Ok(())
    }

    /// `None` if the client may not know of it, or could not tell it from a reply.
    fn message(&self, heard: Heard) -> Option<Vec<Reply>> {
        let is_resp3 = self.caller.version == RespVersion::Resp3;
        let list = |keys: Option<Vec<_>>| {
            keys.map_or(Reply::Nil, |keys| {
                Reply::Array(keys.into_iter().map(Reply::Bulk).collect())
            })
        };
        let may_hear = |news: &News| {
            self.caller
                .login
                .limits()
                .is_none_or(|rights| rights.may_hear(&news.channel, &news.payload))
        };
        Some(match heard {
            Heard::News { topic, name, kept } if may_hear(&kept.news) => {
                let News { channel, payload, .. } = kept.news.clone();
                let [channel, payload] = [channel, payload].map(Reply::Bulk);
                match topic {
                    Topic::Channel => vec![Reply::text("message"), channel, payload],
                    Topic::Sharded => vec![Reply::text("smessage"), channel, payload],
                    Topic::Pattern => {
                        vec![Reply::text("pmessage"), Reply::Bulk(name), channel, payload]
                    }
                }
            }
            Heard::Invalid { keys, .. } if is_resp3 => vec![Reply::text("invalidate"), list(keys)],
            Heard::Invalid { keys, is_redirected: true } if self.listening.is_on() => {
                vec![Reply::text("message"), Reply::text("__redis__:invalidate"), list(keys)]
            }
            Heard::RedirectBroken(id) if is_resp3 => {
                vec![Reply::text("tracking-redir-broken"), Reply::Integer(id.cast_signed())]
            }
            _ => return None,
        })
    }
}
