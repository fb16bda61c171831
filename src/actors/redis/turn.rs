//! One turn of a connection: all commands that have arrived, sent off together, answered together.
//!
//! Commands on keys are gathered into one unit per group, in order; so a pipeline is one message to
//! each group and its commands on one bucket apply in the order sent. Replies go back in the order of
//! the commands.
//!
//! A unit becomes one entry, so its bytes are bounded, and so are the values that one turn asks for. What
//! does not fit waits for the next turn, which begins when this one is answered: two units on their way
//! to one group might overtake each other. A turn with a message or a WAIT keeps to one group, for the same reason.
//!
//! Here it is gathered; `answers` sends it off.

mod answers;
#[cfg(test)]
mod tests;

use super::sizes::Brought;
use super::texts::Lesson;
use super::values::{ValueSize, string_keys, values_of};
use crate::actors::router::{Recall, Router, Settled, Target};
use crate::ids::{Bucket, GroupId};
use crate::kv::parse::Split;
use crate::kv::{Command, POSTPONING_LEVEL, Reply};
use crate::limits;
use crate::net::message::{Ask, UnitId};
use answers::UnitReplies;
use smallvec::SmallVec;

/// Where a unit of several commands ends, bytes; a larger command goes alone.
const UNIT_BYTES_TARGET: usize = limits::ENTRY_BYTES_MAX / 2;
/// Replies known already that a turn may gather, bytes.
const READY_BYTES_MAX: usize = 1024 * 1024;

/// Something of each command or unit of a turn. Of a client without a pipeline that is one.
pub(super) type Few<T> = SmallVec<[T; 1]>;

/// Where a command's reply comes from: the next one of a unit, or of a unit for each part.
enum Origin {
    Ready(Reply),
    Unit { unit: usize, bucket: Bucket },
    Split { split: Box<Split>, units: Vec<usize> },
}

impl Origin {
    fn units(&self) -> &[usize] {
        match self {
            Self::Ready(_) => &[],
            Self::Unit { unit, .. } => std::slice::from_ref(unit),
            Self::Split { units, .. } => units,
        }
    }
}

struct Draft {
    target: Target,
    asks: Vec<Ask>,
    bytes: usize,
    has_write: bool,
    /// It is not sent: this is what became of a question to its group.
    refused: Option<Box<Settled>>,
}

/// See the module's first lines.
pub(super) struct Turn {
    units: Few<Draft>,
    /// Of the commands whose replies have not been given out.
    origins: Few<Origin>,
    /// The place of the first of those.
    first: usize,
    /// What is left of each unit's answer, while commands are postponed.
    left: Vec<UnitReplies>,
    /// For each unit: the commands before this place have a write of their group behind them.
    last_writes: Few<usize>,
    /// Once it is answered: the places for which [`Turn::may_repeat`] holds.
    repeatable: Vec<usize>,
    /// Once it is answered, on the cluster port: the groups that have taken their units.
    served_by: Few<GroupId>,
    /// Texts of scripts that go along, by the places of their commands.
    lessons: Vec<(usize, Lesson)>,
    ready_bytes: usize,
    /// Strings asked for: they may be large, while elements of collections rarely are.
    strings: usize,
    /// Values asked for, and how many may be.
    values: usize,
    values_max: usize,
    /// Nothing may be added, as when a group has two units.
    sealed: bool,
    /// It has reads that may turn out to be too large, and are repeated then.
    is_brief: bool,
    /// It has commands that go to the leader's node, though they have come by the cluster port.
    is_forwarded: bool,
    /// It has messages or a WAIT, so its commands have to keep their order whatever their keys.
    pub(super) is_ordered: bool,
    /// Its client is not to be sent to another node: see [`Mode::Onward`](crate::actors::router::Mode::Onward).
    pub(super) stays: bool,
    /// It has commands that are answered here though another node leads: writes beside them were sent away.
    pub(super) is_of_replica: bool,
    /// Its commands name no key, and have come by a cluster port that does not lead their bucket.
    pub(super) is_keyless: bool,
    /// That of the router before the first command was given its unit.
    outlook: (u64, usize),
    /// Of a command that waits: what keeps it from being sent again, and the name that the leader expects.
    recall: Option<Recall>,
    name: Option<UnitId>,
}

impl Turn {
    /// An empty turn of a connection with values of this size, for about so many commands.
    pub(super) fn new(size: &ValueSize, commands: usize) -> Self {
        Self {
            units: Few::new(),
            origins: Few::with_capacity(commands),
            first: 0,
            left: Vec::new(),
            last_writes: Few::new(),
            repeatable: Vec::new(),
            served_by: Few::new(),
            lessons: Vec::new(),
            ready_bytes: 0,
            strings: 0,
            values: 0,
            values_max: size.per_turn(),
            sealed: false,
            is_brief: false,
            is_forwarded: false,
            is_ordered: false,
            stays: false,
            is_of_replica: false,
            is_keyless: false,
            outlook: (0, 0),
            recall: None,
            name: None,
        }
    }

    /// Whether it holds so much that it should be answered before more is added.
    pub(super) fn is_full(&self) -> bool {
        self.ready_bytes > READY_BYTES_MAX
    }

    /// Whether any of it may bring a value.
    pub(super) fn asks_for_values(&self) -> bool {
        self.values > 0
    }

    /// Bytes of the strings that it may bring, by what its connection and its node have seen.
    pub(super) fn string_bytes(&self, size: &ValueSize, likely: Brought) -> usize {
        size.of(self.strings, likely)
    }

    /// Where units are still to be sent.
    pub(super) fn targets(&self) -> impl Iterator<Item = Target> {
        self.units.iter().filter(|unit| unit.refused.is_none()).map(|unit| unit.target)
    }

    /// A reply that is known already.
    pub(super) fn ready(&mut self, reply: Reply) {
        self.ready_bytes += reply.bytes();
        self.origins.push(Origin::Ready(reply));
    }

    /// It goes to the leaders wherever they are, as on the plain port.
    pub(super) fn forward(&mut self) {
        self.is_forwarded = true;
    }

    /// No more commands join it.
    pub(super) fn seal(&mut self) {
        self.sealed = true;
    }

    /// A command comes that is [keyless](Self::is_keyless), or not. The two kinds share no turn: the groups that are
    /// led here would not count as having served the client.
    pub(super) fn keep_apart(&mut self, is_keyless: bool) {
        self.sealed |= self.is_keyless != is_keyless && !self.units.is_empty();
    }

    /// It is an attempt of a command that waits, perhaps under a name that is expected. Returns what keeps it from
    /// being sent again.
    pub(super) fn attempt(&mut self, name: Option<UnitId>) -> Recall {
        self.name = name;
        self.recall.get_or_insert_default().clone()
    }

    /// A command for the group of its bucket.
    ///
    /// # Errors
    /// The command, when it has to wait for the next turn. An empty turn takes any.
    pub(super) fn data(
        &mut self,
        router: &Router,
        bucket: Bucket,
        command: Command,
    ) -> Result<(), Command> {
        let values = values_of(&command);
        if self.sealed || !self.has_room_for(values) {
            return Err(command);
        }
        let Some(target) = self.routed(router, || target_of(router, bucket)) else {
            return Err(command);
        };
        // A bucket of it may have been heard to move since it was checked. What follows would go there ahead of it.
        self.sealed = self.units.is_empty()
            && command.has_several_keys()
            && !router.are_together(&command.buckets());
        // It would not be repeated, and so might see less than a read before it that is.
        let lags = self.is_brief
            && matches!(command, Command::Together { .. })
            && !command.is_write()
            && !self.is_logged(router, target);
        let is_ordered = self.is_ordered || publishes(&command);
        if lags || is_ordered && !self.keeps_order(router, target) {
            return Err(command);
        }
        let bytes = Ask::bytes_of(&command);
        let unit = match self.last_unit(target) {
            Some(unit) if self.units[unit].bytes + bytes > UNIT_BYTES_TARGET => {
                return Err(command);
            }
            Some(unit) => unit,
            None => self.begin(target),
        };
        self.values += values;
        self.strings += string_keys(&command).len();
        self.is_ordered = is_ordered;
        self.is_brief |= matches!(command, Command::Within { .. });
        self.push(unit, command, bytes);
        self.origins.push(Origin::Unit { unit, bucket });
        Ok(())
    }

    /// A command in parts, each atomic on its own.
    ///
    /// # Errors
    /// The command, when it has to wait for the next turn. An empty turn takes any.
    pub(super) fn split(&mut self, router: &Router, mut split: Split) -> Result<(), Split> {
        let values = split.parts.iter().map(|part| values_of(&part.command)).sum();
        let bytes: usize = split.parts.iter().map(|part| Ask::bytes_of(&part.command)).sum();
        let held = self.units.iter().map(|unit| unit.bytes).max();
        let fits = held.is_none_or(|held| held + bytes <= UNIT_BYTES_TARGET);
        if self.sealed || !fits || !self.has_room_for(values) {
            return Err(split);
        }
        let targets = || Vec::from_iter(split.parts.iter().map(|it| target_of(router, it.bucket)));
        let Some(targets) = self.routed(router, targets) else { return Err(split) };
        if self.is_ordered && !targets.iter().all(|target| self.keeps_order(router, *target)) {
            return Err(split);
        }
        self.values += values;
        self.strings +=
            split.parts.iter().map(|part| string_keys(&part.command).len()).sum::<usize>();
        let mut units = Vec::with_capacity(split.parts.len());
        for (part, target) in split.parts.iter_mut().zip(targets) {
            // The part's command is not needed to join the replies.
            let command = std::mem::replace(&mut part.command, Command::DbSize);
            let bytes = Ask::bytes_of(&command);
            let unit = match self.last_unit(target) {
                Some(unit) if self.units[unit].bytes + bytes > UNIT_BYTES_TARGET => {
                    // The parts are on different buckets and may overtake each other; what follows
                    // them may not.
                    self.sealed = true;
                    self.begin(target)
                }
                Some(unit) => unit,
                None => self.begin(target),
            };
            self.push(unit, command, bytes);
            units.push(unit);
        }
        self.origins.push(Origin::Split { split: Box::new(split), units });
        Ok(())
    }

    /// What a look at the owners of buckets finds; `None` if they may have changed within this turn.
    /// A bucket would then be in two units, and the later one might be the faster.
    fn routed<T>(&mut self, router: &Router, look: impl FnOnce() -> T) -> Option<T> {
        if self.units.is_empty() {
            self.outlook = router.outlook();
            return Some(look());
        }
        Some(look()).filter(|_| router.outlook() == self.outlook)
    }

    /// The bucket of its last command on keys, if that is a write which is carried out behind all others.
    pub(super) fn closing_write(&self, router: &Router) -> Option<Bucket> {
        let [unit] = &self.units[..] else { return None };
        let write = unit.asks.last().filter(|ask| ask.command.is_write())?;
        write.command.bucket().filter(|_| self.keeps_order(router, unit.target))
    }

    /// Whether a command for this target is carried out behind all that are here, whatever their keys.
    fn keeps_order(&self, router: &Router, target: Target) -> bool {
        self.units.iter().all(|unit| unit.target == target && router.do_buckets_stay())
    }

    /// Whether all of it goes through this target's log, where what stands behind a reply that is too large is postponed.
    fn is_logged(&self, router: &Router, target: Target) -> bool {
        matches!(&self.units[..], [unit] if unit.has_write && unit.target == target)
            && router.level() >= POSTPONING_LEVEL
    }

    fn has_room_for(&self, values: usize) -> bool {
        self.values == 0 || self.values + values <= self.values_max
    }

    fn last_unit(&self, target: Target) -> Option<usize> {
        self.units.iter().rposition(|unit| unit.target == target)
    }

    fn begin(&mut self, target: Target) -> usize {
        // Mostly all commands go to one group.
        let expected = if self.units.is_empty() { self.origins.capacity() } else { 0 };
        let asks = Vec::with_capacity(expected);
        self.units.push(Draft { target, asks, bytes: 0, has_write: false, refused: None });
        self.last_writes.push(0);
        self.units.len() - 1
    }

    fn push(&mut self, unit: usize, command: Command, bytes: usize) {
        if command.is_write() {
            self.units[unit].has_write = true;
            let target = self.units[unit].target;
            let same =
                self.units.iter().zip(&mut self.last_writes).filter(|(it, _)| it.target == target);
            same.for_each(|(_, last)| *last = self.origins.len());
        }
        let unit = &mut self.units[unit];
        unit.bytes += bytes;
        unit.asks.push(Ask { command, session: None });
    }

    /// Whether the command at this place, whose reply is too large or stands behind one that is, may be carried
    /// out again: it has gone to a group, and would see no write that its client sent later.
    pub(super) fn may_repeat(&self, place: usize) -> bool {
        self.repeatable.binary_search(&place).is_ok()
    }

    /// The command that was added last has this with it.
    pub(super) fn teaches(&mut self, lesson: Lesson) {
        self.lessons.push((self.origins.len() - 1, lesson));
    }

    /// The place of the command whose reply is given out next.
    pub(super) fn next_place(&self) -> usize {
        self.first
    }

    pub(super) fn lessons(&self) -> &[(usize, Lesson)] {
        &self.lessons
    }

    pub(super) fn served_by(&self) -> &[GroupId] {
        &self.served_by
    }
}

fn publishes(command: &Command) -> bool {
    let Command::Together { commands, .. } = command else { return false };
    commands.iter().any(|command| matches!(command, Command::Publish(_)))
}

fn target_of(router: &Router, bucket: Bucket) -> Target {
    router.group_of(bucket).map_or(Target::Bucket(bucket), Target::Group)
}
