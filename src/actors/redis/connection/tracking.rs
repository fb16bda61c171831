//! CLIENT TRACKING of one connection: its mode, and which keys of its commands are noted.

use super::{Batch, Connection};
use crate::actors::redis::output::Output;
use crate::actors::redis::{chores, settings};
use crate::actors::trackers::Tracker;
use crate::kv::parse::{Resolved, TrackingOptions};
use crate::kv::spec::{Name, flag};
use crate::kv::{Command, Reply, ReplyError, Trace, surely_changes};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use tokio::io::{AsyncRead, AsyncWrite};

/// Prefixes of one connection: each change of a key is held against all.
const PREFIXES_MAX: usize = 256;

/// See the module's first line.
pub(super) struct Tracking {
    options: TrackingOptions,
    /// CLIENT CACHING was given for the next command or transaction.
    is_exception: bool,
}

impl Tracking {
    /// Whether the keys that the next command reads are noted.
    fn notes_reads(&self) -> bool {
        self.options.prefixes.is_empty()
            && self.options.caching.is_none_or(|yes| yes == self.is_exception)
    }
}

impl Connection {
    /// Whether its own writes are not to come back to it.
    pub(super) fn has_no_loop(&self) -> bool {
        self.tracking.as_ref().is_some_and(|tracking| tracking.options.no_loop)
    }

    /// CLIENT TRACKING ON.
    pub(super) async fn start_tracking(
        &mut self,
        mut options: TrackingOptions,
    ) -> Result<(), ReplyError> {
        let registry = &self.caller.port.registry;
        if options.redirect.is_some_and(|id| registry.entry(id).is_none()) {
            return Err(ReplyError::err("The client ID you want redirect to does not exist"));
        }
        let before = self.tracking.as_ref().map(|tracking| &tracking.options);
        before.map_or(Ok(()), |before| check_switch(before, &options))?;
        options.prefixes =
            joined(before.map_or(&[], |before| &before.prefixes), &options.prefixes)?;
        settings::check_level(&self.caller).await?;
        if !self.shared.trackers.is_any() {
            registry.following.renew(&self.shared).await;
        }
        self.caller.entry.change(|about| about.tracking = Some(options.clone()));
        let is_exception = self.tracking.as_ref().is_some_and(|before| before.is_exception);
        self.tracking = Some(Tracking { options, is_exception });
        self.enrol();
        Ok(())
    }

    /// Tells the node's table how this connection tracks, if it does.
    pub(super) fn enrol(&self) {
        let Some(Tracking { options, .. }) = &self.tracking else { return };
        let ear_of = |id| {
            self.caller.port.registry.entry(id).map_or_else(Weak::new, |it| Arc::downgrade(&it.ear))
        };
        let tracker = Tracker {
            ear: self.caller.entry.ear.clone(),
            redirect: options.redirect.map(|id| (id, ear_of(id))),
            prefixes: options.prefixes.clone(),
            limits: self.caller.login.limits().cloned(),
            own: BTreeMap::new(),
        };
        self.shared.trackers.begin(self.caller.entry.id, tracker);
    }

    pub(super) fn stop_tracking(&mut self) {
        if self.tracking.take().is_some() {
            self.shared.trackers.end(self.caller.entry.id);
            self.caller.entry.change(|about| about.tracking = None);
        }
    }

    /// CLIENT CACHING.
    pub(super) fn caching(&mut self, yes: bool) -> Reply {
        let why = match &mut self.tracking {
            Some(tracking) if tracking.options.caching == Some(yes) => {
                tracking.is_exception = true;
                return Reply::Ok;
            }
            Some(_) if yes => "YES is only valid when tracking is enabled in OPTIN mode.",
            Some(_) => "NO is only valid when tracking is enabled in OPTOUT mode.",
            None => {
                "can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
            }
        };
        ReplyError::err(format!("CLIENT CACHING {why}")).into()
    }

    /// CLIENT TRACKINGINFO.
    pub(super) fn tracking_info(&self) -> Reply {
        let about = self.caller.entry.about();
        let options = about.tracking.clone().unwrap_or_default();
        let given =
            options.caching.filter(|_| self.tracking.as_ref().is_some_and(|it| it.is_exception));
        let flags = [
            ("on", self.tracking.is_some()),
            ("off", self.tracking.is_none()),
            ("bcast", !options.prefixes.is_empty()),
            ("optin", options.caching == Some(true)),
            ("optout", options.caching == Some(false)),
            ("caching-yes", given == Some(true)),
            ("caching-no", given == Some(false)),
            ("noloop", options.no_loop),
            (
                "broken_redirect",
                options.redirect.is_some_and(|id| self.caller.port.registry.entry(id).is_none()),
            ),
        ];
        let flags =
            flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| Reply::text(flag));
        Reply::Map(vec![
            (Reply::text("flags"), Reply::Set(flags.collect())),
            (Reply::text("redirect"), Reply::Integer(about.redirect())),
            (
                Reply::text("prefixes"),
                Reply::Array(options.prefixes.into_iter().map(Reply::Bulk).collect()),
            ),
        ])
    }

    /// A command is about to be carried out.
    pub(super) fn track(&mut self, found: Resolved, words: &[Bytes]) {
        let Some(tracking) = &self.tracking else { return };
        let (trackers, id) = (&self.shared.trackers, self.caller.entry.id);
        if tracking.options.no_loop && surely_changes(found, words) {
            trackers.writes(id, found.spec().keys_of(words));
        }
        let queued = if found.command.id == Name::Exec { self.transaction.queued() } else { &[] };
        // A CLIENT CACHING among them is carried out too late for that.
        let opts_in = tracking.options.caching == Some(true)
            && queued.iter().any(|it| it.found.spec().name == "caching");
        if tracking.notes_reads() || opts_in {
            let all = queued.iter().map(|it| (it.found, &it.words[..])).chain([(found, words)]);
            // Of a script without a trace all keys that it declares are noted.
            let reads = all.filter(|(found, _)| {
                found.spec().flags & (flag::READONLY | flag::NO_MANDATORY_KEYS) != 0
            });
            trackers.reads(id, reads.flat_map(|(found, words)| found.spec().keys_of(words)));
            chores::trim_tracked(&self.shared, &self.caller.login.policy);
        }
    }

    /// Whether the keys that the present command reads are noted.
    pub(super) fn notes_reads(&self) -> bool {
        self.tracking.as_ref().is_some_and(Tracking::notes_reads)
    }

    /// So many commands are about to be answered. A change that a read has seen already may have been heard of
    /// meanwhile, and taken its note; in Redis that would have been told before the read.
    pub(super) fn track_again(&self, batch: &Batch, count: usize) {
        let turn = &batch.pending[..count];
        if self.tracking.is_none() || !turn.iter().any(|it| it.is_tracked) {
            return;
        }
        let mut read = BTreeSet::new();
        for pending in turn.iter().filter(|it| !it.is_rejected && !it.is_queued) {
            let queued = pending.within.queued.iter().map(|it| (it.found, &it.words[..]));
            let own = pending.found.map(|found| (found, &pending.request.arguments[..]));
            for (spec, words) in queued.chain(own).map(|(found, words)| (found.spec(), words)) {
                // A trace has said which of its keys a script has read.
                let is_script = spec.is(flag::NO_MANDATORY_KEYS);
                if spec.is(flag::WRITE) || is_script && self.traces(batch) {
                    spec.keys_of(words).for_each(|key| _ = read.remove(key));
                } else if (is_script || spec.is(flag::READONLY)) && pending.is_tracked {
                    read.extend(spec.keys_of(words));
                }
            }
        }
        if !read.is_empty() {
            self.shared.trackers.reads(self.caller.entry.id, read.into_iter());
            chores::trim_tracked(&self.shared, &self.caller.login.policy);
        }
    }

    /// A command has had its turn, even if it was refused. As in Redis, CLIENT CACHING outlives CLIENT, and holds
    /// for all of a transaction.
    pub(super) fn end_exception(&mut self, found: Option<Resolved>) {
        if let Some(tracking) = &mut self.tracking {
            let is_client = found.is_some_and(|found| found.command.id == Name::Client);
            tracking.is_exception &= is_client || self.transaction.is_open();
        }
    }

    /// A trace takes a commit of its own, which in a pipeline costs more than some invalidations too many.
    fn traces(&self, batch: &Batch) -> bool {
        !batch.is_pipeline || self.has_no_loop()
    }

    /// Whether it is a script of which it matters what it does with its keys, and the cluster can tell.
    pub(super) fn wants_trace(&self, command: &Command, batch: &Batch) -> bool {
        (self.notes_reads() || self.has_no_loop())
            && self.traces(batch)
            && command.is_traceable(self.caller.router.level())
    }

    /// Carries out such a script. Its keys are noted as if it read and changed all; what it did not is taken back.
    pub(super) async fn trace<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        script: Command,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<Reply> {
        self.flush(batch, output).await?;
        let (id, keys) = (self.caller.entry.id, script.shown_keys());
        let (mut noted, mut spared) = (BTreeSet::new(), BTreeSet::new());
        if let Some(tracking) = &self.tracking {
            if tracking.notes_reads() {
                noted = self.shared.trackers.may_read(id, &keys);
            }
            if tracking.options.no_loop {
                spared = self.shared.trackers.writes(id, keys.iter());
            }
        }
        let traced = Command::Traced(Box::new(script));
        let (reply, trace) = Trace::split(self.alone(batch.start, traced, output).await?);
        output.end_if_given_up().await?;
        let trace = trace.unwrap_or(Trace { unread: BTreeSet::new(), unchanged: keys });
        self.shared.trackers.has_not_written(id, spared.intersection(&trace.unchanged));
        self.shared.trackers.has_not_read(id, noted.intersection(&trace.unread));
        chores::trim_tracked(&self.shared, &self.caller.login.policy);
        Ok(reply)
    }

    /// A command was answered with an error.
    pub(super) fn track_failure(&self, found: Resolved, words: &[Bytes]) {
        if self.tracking.as_ref().is_some_and(|it| it.options.no_loop)
            && surely_changes(found, words)
        {
            self.shared
                .trackers
                .write_failed(self.caller.entry.id, found.spec().keys_of(words).cloned().collect());
        }
    }
}

fn check_switch(before: &TrackingOptions, after: &TrackingOptions) -> Result<(), ReplyError> {
    let what = match before.caching.zip(after.caching) {
        _ if before.prefixes.is_empty() != after.prefixes.is_empty() => "BCAST mode on/off",
        Some((before, after)) if before != after => "OPTIN/OPTOUT mode",
        _ => return Ok(()),
    };
    Err(ReplyError::err(format!(
        "You can't switch {what} before disabling tracking for this client, and then re-enabling it with a \
         different mode."
    )))
}

/// Prefixes that it has and new ones, in order.
fn joined(known: &[Bytes], new: &[Bytes]) -> Result<Vec<Bytes>, ReplyError> {
    if known.len() + new.len() > PREFIXES_MAX {
        return Err(ReplyError::err(format!(
            "a client tracks {PREFIXES_MAX} prefixes at most: use shorter ones"
        )));
    }
    // BCAST without a prefix takes in all others.
    if new == [Bytes::new()] {
        return Ok(new.to_vec());
    }
    for (place, prefix) in new.iter().enumerate() {
        for (others, which) in [(known, "an existing"), (&new[place + 1..], "another provided")] {
            if let Some(other) =
                others.iter().find(|it| it.starts_with(prefix) || prefix.starts_with(it))
            {
                let [prefix, other] = [prefix, other].map(|it| String::from_utf8_lossy(it));
                return Err(ReplyError::err(format!(
                    "Prefix '{prefix}' overlaps with {which} prefix '{other}'. Prefixes for a single client must \
                     not overlap."
                )));
            }
        }
    }
    let mut all = [known, new].concat();
    all.sort();
    Ok(all)
}
