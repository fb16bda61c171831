//! An apply thread's thinking: commands in, effects through the sink. No thread, no clock.

mod lives;
mod notices;
mod opening;
mod publishing;
mod reads;
mod reports;
mod storing;
mod throttle;
mod waits;

use super::command::{ApplyCommand, ApplySink, Birth, Failure, OnView, Reply, Source};
use super::live::{GroupLife, Live};
use super::machine::{Control, Machine, set_control};
use super::publication::Publication;
use super::waiting::Waiting;
use crate::actors::group::event::{Applied, ApplyItem, ReplyTo, Route};
use crate::actors::snapshots::View;
use crate::actors::supervision::guarded;
use crate::controls;
use crate::ids::{Epoch, Generation, GroupId, Index, Term};
use crate::kv::Moment;
use crate::net::message::{Answer, Outcome, Refusal};
use crate::raft::{Entry, EntryKind, Membership, MembershipChange, SnapshotMeta};
use crate::rows::{RowGeneration, generation_prefix};
use crate::shard::BucketRange;
use crate::store::state::{Batch, Command, Overlay};
use crate::time::{MonoMillis, UnixMillis};
use bytes::Bytes;
use publishing::Untold;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use throttle::Throttle;

/// Between two tries of what the state thread had no room for, or the throttle held back, milliseconds.
const PUMP_MILLIS: u64 = 5;
/// Rows wait this long for others, milliseconds, before they are written to the store: they are in the
/// log already, and rows written again meanwhile are written once.
const FREEZE_MILLIS: u64 = 500;
/// The same while many are written. Longer than between the GC worker's persists, which freeze too: else every
/// other batch would be small.
const FREEZE_BUSY_MILLIS: u64 = 5_000;
/// So many bytes of a freeze are done at a time: commands wait meanwhile.
const FREEZE_STEP_BYTES: usize = 512 * 1024;
/// Between two such steps, unless the batch is full.
const FREEZE_STEP_MILLIS: u64 = 8;
/// Answers kept back until the sink gets them all together.
const ANSWERS_MAX: usize = 512;

/// See the module's first lines.
pub struct Applier<S> {
    overlay: Overlay,
    groups: BTreeMap<GroupId, Hosted>,
    /// Those that may have news: nothing that is done each turn looks at all of them.
    with_news: BTreeSet<GroupId>,
    /// Those that may be dirty.
    touched: BTreeSet<GroupId>,
    /// Some group had keys when rows were written last.
    has_keys: bool,
    live: Arc<Live>,
    sink: S,
    /// Work that waits for room in the overlay.
    backlog: VecDeque<ApplyCommand>,
    throttle: Throttle,
    /// What needs a freeze of its own before it can go to the state thread.
    after_freeze: Vec<AfterFreeze>,
    /// Lives of rows captured when a persist was asked for, published when it is done.
    lives: VecDeque<(u64, Vec<(GroupId, GroupLife)>)>,
    last_token: u64,
    /// Installations that wait for the persist with this token.
    installing: Vec<(u64, Installing)>,
    /// Groups that are forgotten once the persist with this token is done.
    resetting: Vec<(u64, Reply<Result<(), String>>)>,
    /// When the last freeze was, or the last step of one that is under way.
    frozen_at: MonoMillis,
    /// What was applied is wanted as it is: nothing more is, until it is frozen.
    holds: bool,
    /// When the present turn began.
    now: MonoMillis,
    /// When the sink was last told what is done in it, or else its beginning.
    reported_at: MonoMillis,
    answers: Vec<(ReplyTo, Answer)>,
    publications: BTreeMap<GroupId, Publication>,
    untold: Untold,
    entries: u64,
    commands: u64,
}

struct Hosted {
    generation: Generation,
    birth: Birth,
    rows: RowGeneration,
    installed: Option<SnapshotMeta>,
    membership: Membership,
    /// `None` after a failure, until it is opened again.
    machine: Option<Machine>,
    /// It has applied something since its meta rows were written.
    dirty: bool,
    /// It has applied something since the sink was told.
    news: bool,
    /// The revision of its holdings that the sink was told.
    holdings: Option<u64>,
    /// The buckets that it served when its holdings were looked at last.
    served: Vec<(BucketRange, Epoch)>,
    waiting: Waiting,
    /// The last term in which this replica led.
    led: Option<Term>,
    /// It still does.
    leads: bool,
}

impl Hosted {
    fn source(&self, group: GroupId, now: UnixMillis) -> Source {
        let ahead = self.machine.as_ref().map_or(0, Machine::ahead);
        // No view will do for a state that has failed.
        let applied = self.machine.as_ref().map_or(Index(u64::MAX), Machine::index);
        Source { group, rows: self.rows, now, ahead, applied }
    }

    fn control(&self) -> Control {
        Control {
            generation: self.rows.0,
            installed: self.installed.clone(),
            membership: self.membership.clone(),
        }
    }
}

enum AfterFreeze {
    View(GroupId, Reply<Result<View, String>>),
    Persist(Option<Installing>),
    Reset(GroupId, RowGeneration, Reply<Result<(), String>>),
    Read(OnView),
}

struct Installing {
    group: GroupId,
    generation: Generation,
    meta: SnapshotMeta,
    reply: Reply<Result<(SnapshotMeta, Applied), String>>,
}

impl<S: ApplySink> Applier<S> {
    /// An applier without groups.
    #[must_use]
    pub fn new(overlay: Overlay, live: Arc<Live>, sink: S) -> Self {
        Self {
            overlay,
            groups: BTreeMap::new(),
            with_news: BTreeSet::new(),
            touched: BTreeSet::new(),
            has_keys: false,
            live,
            sink,
            backlog: VecDeque::new(),
            throttle: Throttle::default(),
            after_freeze: Vec::new(),
            lives: VecDeque::new(),
            last_token: 0,
            installing: Vec::new(),
            resetting: Vec::new(),
            frozen_at: MonoMillis(0),
            holds: false,
            now: MonoMillis(0),
            reported_at: MonoMillis(0),
            answers: Vec::new(),
            publications: BTreeMap::new(),
            untold: Untold::default(),
            entries: 0,
            commands: 0,
        }
    }

    /// Takes commands in, works off what there is room for, and tells the sink.
    pub fn turn(&mut self, commands: Vec<ApplyCommand>, now: MonoMillis) {
        self.sink.pump();
        (self.now, self.reported_at) = (now, now);
        self.overlay.share_room(self.has_keys);
        for command in commands {
            match command {
                ApplyCommand::Written(batch) => self.overlay.written(batch),
                ApplyCommand::Persisted(token, groups) => self.persisted(token, groups),
                other => self.backlog.push_back(other),
            }
        }
        while self.make_room(now) {
            let Some(command) = self.backlog.pop_front() else { break };
            self.handle(command, now);
        }
        self.look_after_waiting();
        self.report();
        self.freeze_if_due(now);
        self.overlay.tidy(|key| self.live.forgotten(key));
    }

    /// The time, by the clock that its sink has.
    pub(super) fn clock(&mut self) -> MonoMillis {
        self.sink.clock()
    }

    /// When to be called again even if nothing comes in, milliseconds.
    #[must_use]
    pub fn wait_millis(&self, now: MonoMillis) -> Option<u64> {
        let due = self.overlay.has_active() || !self.after_freeze.is_empty();
        // Without room, the state thread's next word is what is waited for.
        let freeze = (due && self.overlay.has_room())
            .then(|| self.freeze_millis().saturating_sub(now.since(self.frozen_at)).max(1));
        let looks = self.groups.values().filter_map(|hosted| hosted.waiting.next_look());
        let look = looks.min().map(|at| at.0.saturating_sub(now.0).max(1));
        // The room may be taken by another apply thread, of whose work this one never hears.
        let pump = (self.sink.keeps_any() || self.throttle.is_shut()).then_some(PUMP_MILLIS);
        [freeze, look, pump, self.overlay.is_untidy().then_some(1)].into_iter().flatten().min()
    }

    /// The thread has failed, and the applier must not be used any more.
    pub(super) fn give_up(&mut self, why: String) {
        self.sink.fatal(why);
    }

    /// Hands over what is worth a batch of its own. `false` if there is no room for more rows until the
    /// state thread has written some, which it then says; or none yet by the throttle.
    fn make_room(&mut self, now: MonoMillis) -> bool {
        if self.overlay.has_much() || self.holds {
            self.freeze_if_due(now);
        }
        if let Some(millis) = self.throttle.shut_for(now) {
            self.sink.slowed(millis);
        }
        self.throttle.admits(self.overlay.made_bytes(), self.overlay.rate(), now)
            && !self.overlay.is_full()
            && !self.holds
    }

    /// Writes what is left; the caller then stops the state thread, which syncs.
    pub fn finish(&mut self) {
        self.freeze();
    }

    fn handle(&mut self, command: ApplyCommand, now: MonoMillis) {
        match command {
            ApplyCommand::Open { group, generation, birth, founders, reply } => {
                reply(self.open(group, generation, birth, founders));
            }
            ApplyCommand::Work { group, generation, items } => {
                self.work(group, generation, items, now);
            }
            ApplyCommand::View { group, reply } => {
                self.after_freeze.push(AfterFreeze::View(group, reply));
            }
            ApplyCommand::Ingest { group, row_generation, rows, done } => {
                let prefix = generation_prefix(group, row_generation);
                let mut batch = Batch::new();
                for (suffix, value) in rows {
                    if controls::active(controls::Control::ForgetSessionsInSnapshot)
                        && suffix[1..].starts_with(b"session")
                    {
                        continue;
                    }
                    let mut key = prefix.clone();
                    key.extend_from_slice(&suffix);
                    batch.put(key, value);
                }
                self.sink.submit(Command::Bulk { batch: Arc::new(batch), done });
            }
            ApplyCommand::Abandon { group, through } => {
                if let Some(hosted) = self.groups.get(&group) {
                    self.live.abandon(group, hosted.rows, through);
                }
            }
            ApplyCommand::Install { group, generation, row_generation, meta, reply } => {
                self.install(group, row_generation, Installing { group, generation, meta, reply });
            }
            ApplyCommand::Reset { group, newest_rows, reply } => {
                self.reset(group, newest_rows, reply);
            }
            ApplyCommand::Persist => self.after_freeze.push(AfterFreeze::Persist(None)),
            // The thread ends the applier itself.
            ApplyCommand::Stop => {}
            ApplyCommand::Written(_) | ApplyCommand::Persisted(..) => {
                unreachable!("taken in by `turn`")
            }
        }
    }

    fn work(
        &mut self,
        group: GroupId,
        generation: Generation,
        items: Vec<ApplyItem>,
        now: MonoMillis,
    ) {
        let mut items = VecDeque::from(items);
        while let Some(item) = items.pop_front() {
            // What an earlier life of the driver handed over was opened over: the new one hands the
            // entries over again, but knows nothing of the units.
            let current = self
                .groups
                .get(&group)
                .is_some_and(|hosted| hosted.generation == generation && hosted.machine.is_some());
            match item {
                item if !current => item.give_up(&mut self.answers),
                ApplyItem::Entries(entries) => {
                    let mut entries = VecDeque::from(entries);
                    while let Some((entry, routes)) = entries.pop_front() {
                        if !self.apply(group, generation, &entry, &routes) {
                            break;
                        }
                        if !self.make_room(now) || self.is_late() {
                            break;
                        }
                    }
                    if !entries.is_empty() {
                        items.push_front(ApplyItem::Entries(entries.into()));
                    }
                }
                ApplyItem::Reads { mut reads, clock, until } => {
                    self.hold_back(group, &mut reads, clock, until);
                    self.read(group, reads, clock, until);
                }
                ApplyItem::LeadBegan(term) => {
                    self.groups
                        .entry(group)
                        .and_modify(|it| (it.led, it.leads) = (Some(term), true));
                    self.tell_untold(group);
                }
                ApplyItem::Arrived(to, unit) => {
                    self.groups.entry(group).and_modify(|it| it.waiting.arrived((to, unit)));
                }
                ApplyItem::LeadEnded => {
                    self.groups.entry(group).and_modify(|hosted| hosted.leads = false);
                    self.send_away(group, Refusal::NotLeader(None));
                }
                ApplyItem::Ahead(millis) => {
                    let hosted = self.groups.get_mut(&group);
                    if let Some(machine) = hosted.and_then(|hosted| hosted.machine.as_mut()) {
                        tell_of_time(group, machine.ahead(), millis);
                        machine.set_ahead(millis);
                    }
                }
            }
            if self.answers.len() >= ANSWERS_MAX || self.is_late() {
                self.reported_at = self.sink.clock();
                self.report();
            }
            if !items.is_empty() && !self.make_room(now) {
                let items = items.into();
                self.backlog.push_front(ApplyCommand::Work { group, generation, items });
                return;
            }
        }
    }

    fn touch(&mut self, group: GroupId) {
        self.with_news.insert(group);
        self.touched.insert(group);
    }

    /// Applies one entry; `false` if the machine failed.
    fn apply(
        &mut self,
        group: GroupId,
        generation: Generation,
        entry: &Entry,
        routes: &[Route],
    ) -> bool {
        let is_own = self.groups[&group].led == Some(entry.term);
        self.begin_notices(group, is_own);
        let hosted = self.groups.get_mut(&group).expect("checked by `work`");
        let machine = hosted.machine.as_mut().expect("checked by `work`");
        if entry.index <= machine.index() {
            // A snapshot that was installed meanwhile covers it. The driver must hear that it is done.
            hosted.news = true;
            self.touch(group);
            self.answers.extend(routes.iter().map(Route::unknown));
            return true;
        }
        let overlay = &mut self.overlay;
        let nothing = Bytes::new();
        // A membership change says nothing to the state machine but its index.
        let payload = if entry.kind == EntryKind::Normal { &entry.data } else { &nothing };
        // One that cannot be made changes nothing, here as in every core.
        let changed = (entry.kind == EntryKind::Membership)
            .then(|| MembershipChange::decode(&entry.data)?.apply(&hosted.membership))
            .and_then(Result::ok);
        let applied = guarded(|| machine.apply(overlay, entry.index, payload));
        let moment = machine.take_moment();
        // Whatever has come of the entry: the overlay is also that of other groups.
        let failure = match (overlay.take_error(), applied) {
            (Some(error), _) => Failure::Other(error.to_string()),
            (None, Ok(Ok(replies))) => {
                if let Some(changed) = changed {
                    hosted.membership = changed.membership;
                    set_control(group, &hosted.control(), overlay);
                }
                overlay.set_applied(group, entry.index);
                hosted.dirty = true;
                hosted.news = true;
                hosted.waiting.came(routes);
                self.touch(group);
                self.entries += 1;
                self.commands += replies.len() as u64;
                self.end_notices(group, is_own);
                self.route(replies, routes);
                self.note_said(group, is_own, routes);
                if let Some(moment) = moment {
                    self.view_for(group, entry.index, moment);
                }
                return true;
            }
            (None, Ok(Err(failure))) => failure,
            (None, Err(panicked)) => Failure::Other(panicked.0),
        };
        self.answers.extend(routes.iter().map(Route::unknown));
        self.fail(group, generation, failure.at(entry.index));
        false
    }

    /// A view of what was applied up to here goes to who wants it.
    fn view_for(&mut self, group: GroupId, index: Index, moment: Moment) {
        let hosted = &self.groups[&group];
        let Some(machine) = &hosted.machine else { return };
        let now = machine.applied(hosted.generation).time;
        let begins = self.sink.moment(hosted.source(group, now), index, moment);
        if let Some(begins) = begins {
            self.after_freeze.push(AfterFreeze::Read(begins));
            self.holds = true;
        }
    }

    /// Takes a machine out of service. What it wrote since its meta rows were written goes with it, so
    /// that they agree when it is opened again.
    fn fail(&mut self, group: GroupId, generation: Generation, why: Failure) {
        self.overlay.discard(&generation_prefix(group, RowGeneration(0))[..4], group);
        if let Some(hosted) = self.groups.get_mut(&group) {
            hosted.machine = None;
            hosted.dirty = false;
        }
        self.send_away(group, Refusal::NoReplica);
        self.sink.failed(group, generation, why);
    }

    fn route(&mut self, replies: Vec<crate::kv::Reply>, routes: &[Route]) {
        let mut replies = replies.into_iter();
        for route in routes {
            let own: Vec<_> = replies.by_ref().take(route.replies).collect();
            // A unit gets as many replies as it has commands, or it is not known what became of it.
            let outcome =
                if own.len() == route.replies { Outcome::Done(own) } else { Outcome::Unknown };
            self.answers.push((route.to, Answer { unit: route.unit, outcome }));
        }
    }
}

/// Logs when a group's time parts from the nodes' clocks, and when they meet again.
fn tell_of_time(group: GroupId, before: i64, ahead_ms: i64) {
    if before == 0 && ahead_ms != 0 {
        tracing::warn!(
            %group, ahead_ms,
            "the group's time differs from the nodes' clocks, which were set: move no buckets until they agree"
        );
    } else if before != 0 && ahead_ms == 0 {
        tracing::info!(%group, "the group's time agrees with the nodes' clocks again");
    }
}
