//! A turn is sent off, and the answers of its groups become the replies to its commands.
//!
//! A group may [postpone](Reply::Postponed) the rest of a unit. Then the replies before that are given out first, and
//! the rest is sent when the client has them: so a read that was too large can be repeated before the writes behind it.

use super::{Few, Origin, Turn};
use crate::actors::redis::cluster;
use crate::actors::redis::values::string_keys;
use crate::actors::rounds::Round;
use crate::actors::router::{Mode, Router, Settled, Target, Ticket, trouble_reply};
use crate::codec;
use crate::ids::NodeId;
use crate::kv::{Command, Reply, ReplyError};
use crate::limits;
use crate::net::message::{Ask, Outcome, Refusal, UnitId, Work};
use bytes::Bytes;
use std::collections::BTreeSet;

impl Turn {
    /// Sends everything off; the replies, in order. No more commands join it. What is held up is not sent again
    /// once its client has given up.
    ///
    /// It is to be called until all commands have theirs. For a single command, that is once.
    pub(in crate::actors::redis) async fn finish(
        &mut self,
        router: &Router,
        mode: Mode,
        given_up: impl Future<Output = ()>,
    ) -> Few<Reply> {
        let mut answers = if self.left.is_empty() {
            self.send(router, mode, given_up).await
        } else {
            Box::pin(self.resume(router, given_up)).await
        };
        let mut replies = self.replies(&mut answers, router);
        if !self.origins.is_empty() {
            self.left = answers.into_vec();
        }
        let mut waits = cluster::Waits::default();
        for reply in &mut replies {
            if let Reply::Redirect(redirect) = *reply {
                *reply = Box::pin(cluster::moved(router, redirect, &mut waits)).await.into();
            }
        }
        replies
    }

    /// Waits until those of its groups that are silent have answered a small read. The units of those that do
    /// not are not done, for the same reason. Whether anything is left to be sent.
    pub(in crate::actors::redis) async fn await_silent(
        &mut self,
        router: &Router,
        mode: Mode,
    ) -> bool {
        let mode = self.mode(mode);
        let open = self.units.iter_mut().filter(|unit| unit.refused.is_none());
        let silent =
            Vec::from_iter(open.filter_map(|it| Some((router.silent_group(it.target)?, it))));
        if !silent.is_empty() {
            let read = Work::Keys(vec![Ask { command: Command::DbSize, session: None }]);
            let questions = silent.iter().map(|(group, _)| (Target::Group(*group), read.clone()));
            let answers = router.submit(questions, mode).await;
            for ((_, unit), settled) in silent.into_iter().zip(answers) {
                if matches!(settled.outcome, Outcome::NotDone(_)) {
                    unit.refused = Some(Box::new(settled));
                }
            }
        }
        !self.left.is_empty() || self.targets().next().is_some()
    }

    /// Asks its groups how many bytes the strings have that it is going to bring; `None` if one does not tell, if they
    /// are too many for one question, if it changes them first, or was sent already.
    pub(in crate::actors::redis) async fn measure(
        &self,
        router: &Router,
        mode: Mode,
    ) -> Option<usize> {
        if self.strings > limits::PIPELINE_COMMANDS_MAX
            || !self.left.is_empty()
            || self.units.iter().any(|unit| reads_what_it_writes(&unit.asks))
        {
            return None;
        }
        let length =
            |key: &Bytes| Ask { command: Command::Strlen { key: key.clone() }, session: None };
        let questions =
            self.units.iter().filter(|unit| unit.refused.is_none()).filter_map(|unit| {
                let keys = unit.asks.iter().flat_map(|ask| string_keys(&ask.command));
                let asks = Vec::from_iter(keys.map(length));
                (!asks.is_empty()).then_some((unit.target, Work::Keys(asks)))
            });
        let (questions, mut bytes) = (Vec::from_iter(questions), 0);
        if questions.is_empty() {
            return Some(0);
        }
        for settled in router.submit(questions, self.mode(mode)).await {
            let Outcome::Done(replies) = settled.outcome else { return None };
            for reply in replies {
                bytes += match reply {
                    Reply::Integer(length) => usize::try_from(length).ok()?,
                    Reply::Error(error) if error.code == "WRONGTYPE" => 0,
                    _ => return None,
                };
            }
        }
        Some(bytes)
    }

    /// Where commands are to be sent again.
    pub(in crate::actors::redis) fn postponed_targets(&self) -> impl Iterator<Item = Target> {
        self.left.iter().filter(|unit| unit.has_postponed()).map(|unit| unit.target)
    }

    /// How far its units may travel, if they have come by a port of this mode.
    fn mode(&self, port: Mode) -> Mode {
        match port {
            _ if self.is_forwarded => Mode::Anywhere,
            Mode::Here if self.stays => Mode::Onward,
            mode => mode,
        }
    }

    async fn send(
        &mut self,
        router: &Router,
        mode: Mode,
        given_up: impl Future<Output = ()>,
    ) -> Few<UnitReplies> {
        let all = Few::from_iter(self.units.iter_mut().map(|it| (it.target, it.refused.take())));
        let mut is_sent = all.iter().map(|(_, refused)| refused.is_none());
        self.units.retain(|_| is_sent.next() == Some(true));
        let is_for_leader = mode == Mode::Here && !self.is_of_replica;
        let mode = self.mode(mode);
        let sent = match self.submit(router, mode) {
            Some(ticket) => ticket.until(given_up).await,
            None => Few::new(),
        };
        let (mut sent, mut answers) = (sent.into_iter(), Few::new());
        for (target, refused) in all {
            let settled = refused.map(|it| *it).or_else(|| sent.next()).expect("one for each");
            if is_for_leader
                && let (Target::Group(group), Outcome::Done(_)) = (target, &settled.outcome)
            {
                self.served_by.push(group);
            }
            answers.push(UnitReplies::of(target, settled, mode));
        }
        answers
    }

    fn submit(&mut self, router: &Router, mode: Mode) -> Option<Ticket> {
        let units = self.units.drain(..).map(|unit| {
            let asks = if self.is_brief { in_order(unit.asks) } else { unit.asks };
            (unit.target, Work::Keys(asks))
        });
        let name = |new: UnitId| self.name.take().unwrap_or(new.yielding());
        let ticket = (units.len() > 0).then(|| router.submit_as(name, units, mode))?;
        if let Some(recall) = self.recall.take() {
            ticket.heed(recall);
        }
        Some(ticket)
    }

    /// Sends what is postponed of a unit that the next command waits for.
    async fn resume(
        &mut self,
        router: &Router,
        given_up: impl Future<Output = ()>,
    ) -> Few<UnitReplies> {
        let mut answers = Few::from_vec(std::mem::take(&mut self.left));
        if let Some((_, unit)) = self.first_postponed(&answers) {
            answers[unit].resume(router, given_up).await;
        }
        answers
    }

    /// How many commands stand before the first that is postponed, and in which unit that is.
    fn first_postponed(&self, answers: &[UnitReplies]) -> Option<(usize, usize)> {
        answers.iter().find(|it| it.has_postponed())?;
        let mut ahead = Vec::from_iter(answers.iter().map(|it| it.replies.as_slice().iter()));
        self.origins.iter().enumerate().find_map(|(before, origin)| {
            let is_postponed =
                |unit: &&usize| ahead[**unit].next().is_some_and(Reply::is_postponed);
            origin.units().iter().find(is_postponed).map(|unit| (before, *unit))
        })
    }

    /// Puts together what has become of its units, and sends on what scripts have published.
    fn replies(&mut self, answers: &mut [UnitReplies], router: &Router) -> Few<Reply> {
        let count = self.first_postponed(answers).map_or(self.origins.len(), |(before, _)| before);
        let (mut replies, mut news) = (Few::with_capacity(count), Vec::new());
        let mut is_any_too_large = false;
        for (place, origin) in (self.first..).zip(self.origins.drain(..count)) {
            let units = Few::from_slice(origin.units());
            let reply = match origin {
                Origin::Ready(reply) => reply,
                Origin::Unit { unit, bucket } => match answers[unit].leader {
                    Some(leader) => cluster::led_by(router, bucket, leader).into(),
                    None => answers[unit].next(),
                },
                Origin::Split { split, .. } => {
                    let replies = units.iter().map(|unit| match answers[*unit].next() {
                        Reply::Redirect(redirect) => redirect.to_error().into(),
                        reply => reply,
                    });
                    split.join(replies.collect())
                }
            };
            is_any_too_large |= reply.is_too_large();
            let is_written =
                |unit: &usize| place < self.last_writes[*unit] && !answers[*unit].has_ended();
            let is_final = match units[..] {
                // What was done behind it is of buckets that have moved to other groups.
                [unit] if reply.is_too_large() && answers[unit].has_postponed() => false,
                _ => is_any_too_large && units.iter().any(is_written),
            };
            if is_any_too_large && !is_final && !units.is_empty() {
                self.repeatable.push(place);
            }
            replies.push(match reply.without_news(&mut news) {
                reply if is_final && self.is_brief && reply.is_too_large() => {
                    ReplyError::too_large_before_writes().into()
                }
                Reply::Error(error) => error.in_redis_words().into(),
                reply => reply,
            });
        }
        self.first += count;
        if !news.is_empty() {
            Round::send(&router.shared(), news);
        }
        replies
    }
}

/// The replies of a unit, taken one by one.
pub(super) struct UnitReplies {
    target: Target,
    replies: std::vec::IntoIter<Reply>,
    /// So many of its last commands were not carried out: reads that were too large, and all behind them.
    undone: usize,
    /// What each command is told if the unit has no replies.
    trouble: Option<Reply>,
    /// On the cluster port: the node to which its client has to go.
    leader: Option<NodeId>,
}

impl UnitReplies {
    fn of(target: Target, Settled { outcome, hint, .. }: Settled, mode: Mode) -> Self {
        let leader = match outcome {
            Outcome::NotDone(Refusal::NotLeader(leader)) if mode == Mode::Here => leader,
            _ => None,
        };
        let (replies, trouble) = match outcome {
            Outcome::Done(replies) => (replies, None),
            trouble => (Vec::new(), Some(trouble_reply(&trouble, hint.as_deref()))),
        };
        Self { target, undone: undone(&replies), replies: replies.into_iter(), trouble, leader }
    }

    fn next(&mut self) -> Reply {
        let lost = || ReplyError::outcome_unknown("the reply was lost").into();
        self.replies.next().or_else(|| self.trouble.clone()).unwrap_or_else(lost)
    }

    fn has_postponed(&self) -> bool {
        self.replies.as_slice().iter().any(Reply::is_postponed)
    }

    /// Whether the reply that was taken last is among those that are undone.
    fn has_ended(&self) -> bool {
        self.replies.len() < self.undone
    }

    /// Sends the next commands in a row that are postponed. Their client is not sent elsewhere with half a pipeline.
    async fn resume(&mut self, router: &Router, given_up: impl Future<Output = ()>) {
        let replies = self.replies.as_mut_slice();
        let first = replies.iter().position(Reply::is_postponed).unwrap_or(0);
        let mut asks = Vec::from_iter(replies[first..].iter().map_while(|reply| {
            let Reply::Postponed { command } = reply else { return None };
            let command = command.as_ref().and_then(|it| codec::decode(it).ok());
            Some(Ask { command: command.expect("the router has given it back"), session: None })
        }));
        asks.truncate(going_together(&asks));
        let (count, unit) = (asks.len(), (self.target, Work::Keys(asks)));
        let ticket = router.submit_as(UnitId::yielding, [unit], Mode::Anywhere);
        let answered =
            ticket.until(given_up).await.into_iter().flat_map(|it| it.into_replies(count));
        replies[first..].iter_mut().zip(answered).for_each(|(reply, new)| *reply = new);
        self.undone = undone(replies);
    }
}

/// Whether a string is asked for behind a write that may have made it long.
fn reads_what_it_writes(asks: &[Ask]) -> bool {
    let (mut written, mut has_script) = (BTreeSet::new(), false);
    asks.iter().any(|Ask { command, .. }| {
        let is_read = string_keys(command).iter().any(|key| has_script || written.contains(key));
        if command.is_write() {
            written.extend(command.stored_keys());
            has_script |= command.has_script();
        }
        is_read
    })
}

/// How many of these may be one unit. Without a write nothing of it is postponed, and a transaction would not be
/// repeated with a range before it that is too large.
fn going_together(asks: &[Ask]) -> usize {
    let mut behind =
        asks.iter().enumerate().skip_while(|(_, it)| !matches!(it.command, Command::Words(_)));
    let lagging = behind.find(|(_, it)| matches!(it.command, Command::Together { .. }));
    lagging.filter(|_| !asks.iter().any(|it| it.command.is_write())).map_or(asks.len(), |it| it.0)
}

/// See [`UnitReplies::undone`]. Where none is postponed, such an error may be that of a script which has written.
fn undone(replies: &[Reply]) -> usize {
    let is_undone = |reply: &&Reply| match reply {
        Reply::Error(error) => reply.is_too_large() || matches!(&*error.code, "OOM" | "TRYAGAIN"),
        reply => reply.is_postponed(),
    };
    let last = replies.iter().rev().take_while(is_undone);
    if last.clone().any(Reply::is_postponed) { last.count() } else { 0 }
}

/// Beside writes a read is carried out at once if it can be: to repeat it they have to wait for another commit.
fn in_order(asks: Vec<Ask>) -> Vec<Ask> {
    if !asks.iter().any(|ask| ask.command.is_write()) {
        return asks;
    }
    asks.into_iter().map(|ask| Ask { command: ask.command.at_length(), ..ask }).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::{append, router, turn};
    use super::*;
    use crate::ids::Bucket;
    use crate::kv::Words;

    #[test]
    fn a_postponed_transaction_does_not_go_with_a_range_before_it_unless_through_the_log() {
        let range = || Command::Words(Words::of_line("HVALS large"));
        let exec = || Command::Together { watched: Vec::new(), commands: vec![range()] };
        let count = |commands: Vec<Command>| {
            let asks = commands.into_iter().map(|command| Ask { command, session: None });
            going_together(&Vec::from_iter(asks))
        };
        assert_eq!(count(vec![exec(), exec(), range(), exec(), range()]), 3);
        assert_eq!(count(vec![range(), exec(), append(1)]), 3);
    }

    #[test]
    fn the_length_of_a_string_tells_nothing_behind_a_write_of_it() {
        let get = |key: &'static str| Command::Get { key: key.into() };
        let write = || Command::Append { key: "k".into(), value: "v".into() };
        let is_changed = |commands: [Command; 2]| {
            reads_what_it_writes(&commands.map(|command| Ask { command, session: None }))
        };
        let pairs = [[write(), get("k")], [write(), get("other")], [get("k"), write()]];
        assert_eq!(pairs.map(is_changed), [true, false, false]);
    }

    #[test]
    fn a_read_is_repeated_before_a_postponed_write_whatever_became_of_later_ones() {
        let postponed = Reply::Postponed { command: None };
        for (behind, given, is_repeated) in [
            ([postponed.clone(), postponed.clone()], 1, true),
            ([postponed.clone(), ReplyError::no_room().into()], 1, true),
            ([Reply::Ok, postponed], 2, true),
            ([Reply::Ok, Reply::Ok], 3, false),
        ] {
            let (router, mut turn) = (router(), turn());
            for command in [Command::Get { key: "k".into() }, append(1), append(1)] {
                turn.data(&router, Bucket(1), command).unwrap();
            }
            let outcome =
                Outcome::Done([&[ReplyError::reply_too_large().into()], &behind[..]].concat());
            let answer = UnitReplies::of(Target::Bucket(Bucket(1)), outcome.into(), Mode::Anywhere);
            assert_eq!(turn.replies(&mut [answer], &router).len(), given);
            assert_eq!(turn.may_repeat(0), is_repeated, "{behind:?}");
        }
    }
}
