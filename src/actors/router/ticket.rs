//! What a connection holds while its units are on their way: a future of all their outcomes.

use super::target::Target;
use crate::kv::{Reply, ReplyError};
use crate::limits::UNIT_BYTES_MAX;
use crate::net::message::{Outcome, Refusal};
use smallvec::SmallVec;
use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// How a unit ended, for the connection that sent it.
#[derive(Debug)]
pub struct Settled {
    /// What became of it.
    pub outcome: Outcome,
    /// For "not done" at the deadline: what the user should know.
    pub hint: Option<String>,
    /// For a piece of a long reply: where the others are, if that is known.
    pub keeper: Option<Target>,
}

impl From<Outcome> for Settled {
    fn from(outcome: Outcome) -> Self {
        Self { outcome, hint: None, keeper: None }
    }
}

impl Settled {
    /// The replies to its `count` commands, whatever became of them.
    #[must_use]
    pub fn into_replies(self, count: usize) -> Vec<Reply> {
        match self.outcome {
            Outcome::Done(replies) => replies,
            trouble => vec![trouble_reply(&trouble, self.hint.as_deref()); count],
        }
    }
}

/// What a client is told of a unit that was not, or perhaps not, carried out.
#[must_use]
pub fn trouble_reply(outcome: &Outcome, hint: Option<&str>) -> Reply {
    let hint = hint.unwrap_or("the cluster");
    match outcome {
        Outcome::NotDone(Refusal::DiskLow) => ReplyError::no_room(),
        Outcome::NotDone(Refusal::TooLarge) => ReplyError::err(format!(
            "the commands sent together to one group are larger than {UNIT_BYTES_MAX} bytes (not done)"
        )),
        Outcome::NotDone(Refusal::Busy) => {
            ReplyError::not_done(format!("{hint} has too many requests waiting; slow down"))
        }
        Outcome::NotDone(Refusal::Stopping) => ReplyError::not_done("this node is stopping"),
        Outcome::NotDone(Refusal::Moving) => ReplyError::not_done(format!(
            "the bucket is on its way to another group; see 'eraftctl moves' ({hint})"
        )),
        // Also said of a leader that is at a long script.
        Outcome::NotDone(Refusal::NotLeader(None)) => ReplyError::new(
            "CLUSTERDOWN",
            format!("{hint} did not answer in time; see 'eraftctl status' (not done)"),
        ),
        Outcome::NotDone(refusal) => ReplyError::new(
            "CLUSTERDOWN",
            format!("{hint} did not answer in time: {refusal}; see 'eraftctl status' (not done)"),
        ),
        _ => ReplyError::outcome_unknown(format!("{hint} did not answer in time")),
    }
    .into()
}

#[derive(Debug)]
struct State {
    settled: SmallVec<[Option<Settled>; 1]>,
    missing: usize,
    waker: Option<Waker>,
    recall: Option<Recall>,
    is_held_up: bool,
}

/// Keeps the units of a ticket from being sent any more. What has left may still be carried out.
#[derive(Clone, Debug, Default)]
pub struct Recall(Rc<Cell<bool>>);

impl Recall {
    /// From now on.
    pub fn pull(&self) {
        self.0.set(true);
    }
}

/// Resolves to the outcomes of some units, in the order in which they were given.
#[derive(Debug)]
pub struct Ticket(Rc<RefCell<State>>);

/// The router's end of a [`Ticket`], for one unit.
#[derive(Debug)]
pub(super) struct Promise {
    state: Rc<RefCell<State>>,
    position: usize,
}

/// A ticket for `units` units and a promise for each.
pub(super) fn ticket(units: usize) -> (Ticket, impl Iterator<Item = Promise>) {
    let settled = std::iter::repeat_with(|| None).take(units).collect();
    let state = Rc::new(RefCell::new(State {
        settled,
        missing: units,
        waker: None,
        recall: None,
        is_held_up: false,
    }));
    let ticket = Ticket(state.clone());
    (ticket, (0..units).map(move |position| Promise { state: state.clone(), position }))
}

impl Ticket {
    /// Lets its units be recalled by this.
    pub fn heed(&self, recall: Recall) {
        self.0.borrow_mut().recall = Some(recall);
    }

    /// The outcomes; when `given_up` resolves the units are recalled. That is looked at only once they are held up,
    /// so it costs nothing else.
    pub async fn until(mut self, given_up: impl Future<Output = ()>) -> SmallVec<[Settled; 1]> {
        let mut given_up = std::pin::pin!(given_up);
        let mut is_watched = true;
        poll_fn(|context| {
            let settled = Pin::new(&mut self).poll(context);
            let watches = is_watched && settled.is_pending() && self.0.borrow().is_held_up;
            if watches && given_up.as_mut().poll(context).is_ready() {
                is_watched = false;
                self.0.borrow_mut().recall.get_or_insert_default().pull();
            }
            settled
        })
        .await
    }

    /// Ends the wait if any unit is settled so by now. Those that are not settled are recalled, and what becomes of
    /// them is unknown.
    pub fn so_far(&self, counts: impl Fn(&Outcome) -> bool) -> Option<SmallVec<[Settled; 1]>> {
        let state = &mut *self.0.borrow_mut();
        state.settled.iter().flatten().find(|one| counts(&one.outcome))?;
        state.recall.insert(Recall::default()).pull();
        let known = |one: &mut Option<_>| one.take().unwrap_or_else(|| Outcome::Unknown.into());
        Some(state.settled.iter_mut().map(known).collect())
    }
}

impl Promise {
    pub(super) fn is_recalled(&self) -> bool {
        self.state.borrow().recall.as_ref().is_some_and(|recall| recall.0.get())
    }

    /// Its unit takes longer than units do.
    pub(super) fn hold_up(&self) {
        let mut state = self.state.borrow_mut();
        if !std::mem::replace(&mut state.is_held_up, true) {
            state.waker.iter().for_each(Waker::wake_by_ref);
        }
    }

    /// Puts the outcome in.
    pub(super) fn settle(self, settled: Settled) {
        let mut state = self.state.borrow_mut();
        if state.settled[self.position].replace(settled).is_none() {
            state.missing -= 1;
        }
        if state.missing == 0
            && let Some(waker) = state.waker.take()
        {
            waker.wake();
        }
    }
}

impl Future for Ticket {
    type Output = SmallVec<[Settled; 1]>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut state = self.0.borrow_mut();
        if state.missing == 0 {
            let settled = std::mem::take(&mut state.settled);
            return Poll::Ready(settled.into_iter().flatten().collect());
        }
        state.waker = Some(context.waker().clone());
        Poll::Pending
    }
}
