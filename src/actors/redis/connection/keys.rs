//! Commands on keys: whether they can be carried out from here, and their way into a turn.
//!
//! They come from `commands`, leave by `turn` for the router, and are answered in `replies`. On the cluster port a
//! command must not be carried out behind one on its group that was sent away: so a client stays only for groups that
//! have served it, and for keys that it watches. That does not hold of a bucket that moves to a group led here.
//!
//! What names no key is taken at any node, as in Redis Cluster: redis-py follows no MOVED within a transaction.

use super::{Batch, Connection};
use crate::actors::redis::output::Output;
use crate::actors::redis::turn::{Few, Turn};
use crate::actors::redis::{cluster, keyspace, together};
use crate::ids::Bucket;
use crate::kv::{AUDIENCE_LEVEL, ClusterWide, Command, Reply, ReplyError};
use crate::shard::bucket_of;
use std::time::Instant;
use tokio::io::{AsyncRead, AsyncWrite};

impl Connection {
    pub(super) async fn data<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        command: Command,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<()> {
        let mut command = command.preferring_read(self.caller.router.level());
        if let Err(error) = self.check(&command).await {
            batch.turn.ready(error.into());
            return Ok(());
        }
        let Some(bucket) = command.bucket() else {
            batch.turn.ready(ReplyError::err("a command without a key").into());
            return Ok(());
        };
        command.draw(&mut || self.caller.port.random());
        let texts = &self.caller.port.registry.texts;
        let lessons = texts.see(&mut command, || self.caller.router.lasting_group_of(bucket));
        if command.has_script() && self.caller.router.level() >= AUDIENCE_LEVEL {
            command = self.shared.hub.with_audience(command);
        }
        if let Some(rights) = self.caller.login.limits() {
            command = command.limited(rights);
        }
        let is_for_replica = self.readonly && !command.is_write();
        // Only the leader rings for those who wait.
        let is_observed = is_for_replica && !command.waits() && self.caller.router.observes(bucket);
        let is_keyless = self.caller.is_on_cluster_port()
            && command.first_key().is_none()
            && !self.caller.router.leads(bucket);
        let is_forwarded =
            !is_observed && (is_keyless || is_for_replica && self.forwards_reads(bucket));
        let command = command.briefly(self.caller.router.level());
        let long = match &command {
            Command::Within { words, .. } => Some(words.clone()),
            _ => None,
        };
        // EXEC has taken the watches along.
        let has_watches = command.watched() > 0;
        let mut stays = has_watches || self.stays_here(bucket);
        if !is_observed
            && !is_forwarded
            && !stays
            && let Some(error) = cluster::elsewhere(&self.caller, bucket, &mut batch.waits).await
        {
            batch.turn.ready(error.into());
            return Ok(());
        }
        batch.turn.keep_apart(is_keyless);
        if let Err(command) = batch.turn.data(&self.caller.router, bucket, command) {
            Box::pin(self.flush(batch, output)).await?;
            // The turn before it may have been served just now.
            stays = has_watches || self.stays_here(bucket);
            let taken = batch.turn.data(&self.caller.router, bucket, command);
            assert!(taken.is_ok(), "an empty turn takes any command");
        }
        lessons.into_iter().for_each(|lesson| batch.turn.teaches(lesson));
        if is_forwarded {
            batch.turn.forward();
        }
        batch.turn.stays |= stays;
        batch.turn.is_keyless = is_keyless;
        batch.turn.is_of_replica |= is_observed || is_forwarded;
        batch.long.extend(long.map(|words| (batch.pending.len(), words)));
        Ok(())
    }

    /// Clients that read from replicas alone come back to one after every MOVED.
    pub(super) fn forwards_reads(&self, bucket: Bucket) -> bool {
        self.readonly && cluster::follows(&self.caller.router, bucket)
    }

    /// Whether a client of the cluster port has begun something here that it would lose or repeat if it followed
    /// MOVED, so that its node asks the leader for it. ioredis (`Pipeline.fillResult`) would send MULTI and EXEC where
    /// it watches nothing, redis-rs (`async_connection/request.rs`) all of a pipeline that is half done, and any
    /// client the `$` of its XREAD.
    pub(super) fn stays_here(&self, bucket: Bucket) -> bool {
        if !self.caller.is_on_cluster_port() {
            return false;
        }
        let has_served = |group| self.served_by.contains(&group);
        !self.served_by.is_empty() && self.caller.router.group_of(bucket).is_some_and(has_served)
            || self.transaction.watched_buckets().contains(&bucket)
    }

    /// Nothing is under way: all that is left of what it has begun are its watches.
    pub(super) fn keep_watched_groups(&mut self) {
        let router = &self.caller.router;
        self.served_by.retain(|group| {
            self.transaction.watched_buckets().iter().any(|it| router.group_of(*it) == Some(*group))
        });
    }

    pub(super) async fn split<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        split: crate::kv::parse::Split,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<()> {
        // Redis Cluster's clients split by slot themselves.
        if self.caller.is_on_cluster_port() {
            batch.turn.ready(ReplyError::cross_slot().into());
        } else if let Err(split) = batch.turn.split(&self.caller.router, split) {
            self.flush(batch, output).await?;
            let taken = batch.turn.split(&self.caller.router, split);
            assert!(taken.is_ok(), "an empty turn takes any command");
        }
        Ok(())
    }

    /// The reply to a command on all keys. KEYS may wait for others, so those of clients that give up must not pile up.
    pub(super) async fn ask_all_groups<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        command: ClusterWide,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<Reply> {
        let may_wait = matches!(command, ClusterWide::Keys { .. });
        let reply = tokio::select! {
            biased;
            reply = keyspace::run(&self.caller, command, &mut self.answers) => reply,
            () = output.given_up_later(), if may_wait => Reply::Nil,
        };
        output.end_if_given_up().await.map(|()| reply)
    }

    /// Refuses what this cluster cannot carry out yet, or not as one command.
    pub(super) async fn check(&self, command: &Command) -> Result<(), ReplyError> {
        let router = &self.caller.router;
        if !router.has(command).await {
            let text = "the cluster does not have this command yet: when all nodes run this release, \
                        `eraftctl upgrade` lets it use what is new";
            return Err(ReplyError::err(text));
        }
        if !command.has_several_keys() {
            return Ok(());
        }
        let buckets = command.buckets();
        if !self.caller.is_on_cluster_port() {
            together::used(&buckets);
        }
        // As in Redis Cluster, keys that are only watched may be of other slots.
        let (watched, own) = buckets.split_at(command.watched());
        if self.caller.is_on_cluster_port() {
            let is_of_one = own.iter().all(|bucket| *bucket == own[0]);
            if is_of_one && watched.is_empty() {
                return Ok(());
            }
            if !is_of_one && names_several_slots(command) {
                return Err(ReplyError::cross_slot());
            }
        }
        if router.are_together(&buckets) { Ok(()) } else { Err(ReplyError::torn()) }
    }

    /// The reply to a command of which the next ones depend.
    pub(super) async fn ask<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        command: Command,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<Reply> {
        self.flush(batch, output).await?;
        let reply = self.alone(batch.start, command, output).await?;
        output.end_if_given_up().await.map(|()| reply)
    }

    /// The reply to a command that goes alone. Its client may have [given up](Output::end_if_given_up) meanwhile.
    pub(super) async fn alone<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        start: Instant,
        command: Command,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<Reply> {
        let mut alone = Batch::new(start, &self.value_size, 1);
        self.data(&mut alone, command, output).await?;
        self.make_room(&mut alone.turn, 0, output).await?;
        let replies = self.finish(&mut alone.turn, output.given_up()).await;
        Ok(replies.into_iter().next().unwrap_or(Reply::Nil))
    }

    /// The [next replies](Turn::finish) of a turn.
    pub(super) async fn finish(
        &mut self,
        turn: &mut Turn,
        given_up: impl Future<Output = ()>,
    ) -> Few<Reply> {
        let first = turn.next_place();
        let replies = match self.answers.is_holding() {
            true => Box::pin(self.finish_in_room(turn, given_up)).await,
            false => turn.finish(&self.caller.router, self.caller.mode(), given_up).await,
        };
        for (place, lesson) in turn.lessons() {
            if let Some(reply) = place.checked_sub(first).and_then(|at| replies.get(at)) {
                self.caller.port.registry.texts.answered(*lesson, reply);
            }
        }
        for group in turn.served_by() {
            if !self.served_by.contains(group) {
                self.served_by.push(*group);
            }
        }
        replies
    }
}

/// Besides those that it watches. What has no key needs a bucket here, but has no slot in Redis Cluster.
fn names_several_slots(command: &Command) -> bool {
    let keys = command.stored_keys();
    keys[command.watched()..].windows(2).any(|two| bucket_of(&two[0]) != bucket_of(&two[1]))
}
