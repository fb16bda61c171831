//! Units that rest where they were sent until there is something to take ([`Work::Await`]). There may be
//! thousands of them, and nothing is to be done for most: they lie apart from the flights, which are looked
//! through all the time.

use super::{Destination, Flight, Inner, Place, Router, Target, timeout_millis};
use crate::actors::beat;
use crate::actors::router::Mode;
use crate::actors::router::gather::Sink;
use crate::actors::router::ticket::{Settled, Ticket, ticket};
use crate::kv::{Command, Reply};
use crate::net::message::{Await, Outcome, UnitId, Work};
use crate::time::{MonoMillis, UnixMillis};
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// How often it is looked whether they are where their group is led.
const LOOK: Duration = Duration::from_secs(1);
/// They are sent anew after this long, milliseconds: should they be forgotten where they rest, or their node
/// not hear that a client is gone.
const REST_MILLIS: u64 = 60_000;

/// Resolves when a client should try its command: there may be something, or the time is up. Dropped, the
/// client does not wait any more.
pub struct Rest {
    router: Router,
    sequel: UnitId,
    ticket: Ticket,
}

impl Router {
    /// Waits until a command may find something to take, for so long at most; `since` says since when its
    /// client has waited.
    pub fn wait_for(&self, command: Command, since: UnixMillis, millis: u64, mode: Mode) -> Rest {
        let target = command.bucket().map_or(Target::Bucket(crate::ids::Bucket(0)), Target::Bucket);
        let work = Work::Await(Await { command, since, millis: millis.min(REST_MILLIS) });
        let (ticket, mut promises) = ticket(1);
        let promise = promises.next().expect("one for one");
        let sequel = {
            let mut inner = self.0.borrow_mut();
            inner.refresh();
            let (sequel, now) = (inner.name(), inner.shared.mono());
            inner.admit(sequel.prelude(), target, work, mode, Sink::Asker(promise), now);
            sequel
        };
        self.schedule_flush();
        self.schedule_looks();
        Rest { router: self.clone(), sequel, ticket }
    }

    fn schedule_looks(&self) {
        if std::mem::replace(&mut self.0.borrow_mut().is_looking, true) {
            return;
        }
        let router = self.clone();
        tokio::task::spawn_local(async move {
            let mut looks = beat::every(LOOK);
            loop {
                looks.tick().await;
                router
                    .guarded("those that rest", |inner| inner.look_at_resting(inner.shared.mono()));
                router.schedule_sweep();
                if !router.0.borrow().has_waiting() {
                    break;
                }
            }
            router.0.borrow_mut().is_looking = false;
        });
    }

    fn forget(&self, id: UnitId) {
        let target = {
            let mut inner = self.0.borrow_mut();
            inner.rouse_one(id);
            let Some(flight) = inner.flights.get(&id) else { return };
            let target = flight.target;
            inner.settle(id, Outcome::Unknown);
            target
        };
        // Nobody waits for the answer.
        drop(self.submit([(target, Work::Forget(vec![id]))], Mode::Anywhere));
    }
}

impl Rest {
    /// The name under which the command is to be sent then, once: by it the leader keeps its place.
    pub fn sequel(&self) -> UnitId {
        self.sequel
    }
}

impl Future for Rest {
    type Output = Settled;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Settled> {
        let settled = std::task::ready!(Pin::new(&mut self.ticket).poll(context));
        let lost = || Settled::from(Outcome::Done(vec![Reply::Nil]));
        Poll::Ready(settled.into_iter().next().unwrap_or_else(lost))
    }
}

impl Drop for Rest {
    fn drop(&mut self) {
        self.router.forget(self.sequel.prelude());
    }
}

impl Flight {
    /// Whether it has rested for long enough. The node that a detour leads through forgets it sooner.
    fn is_overdue(&self, now: MonoMillis) -> bool {
        match self.place {
            Place::Sent(Destination::Through(_), at) if now.since(at) > timeout_millis() => true,
            _ => now >= self.deadline,
        }
    }
}

impl Inner {
    /// Those of these units that will be answered when there is something.
    pub(super) fn rest(&mut self, sent: &[UnitId]) {
        for id in sent {
            if self.flights.get(id).is_some_and(|flight| matches!(flight.work, Work::Await(_)))
                && let Some(flight) = self.flights.remove(id)
            {
                self.resting.insert(*id, flight);
            }
        }
    }

    /// Whether any rests, or will when it has been sent again.
    fn has_waiting(&self) -> bool {
        !self.resting.is_empty()
            || self.flights.values().any(|it| matches!(it.work, Work::Await(_)))
    }

    /// Something has happened to this one.
    pub(super) fn rouse_one(&mut self, id: UnitId) {
        if let Some(flight) = self.resting.remove(&id) {
            self.flights.insert(id, flight);
        }
    }

    pub(super) fn rouse(&mut self, is_meant: impl Fn(&Flight) -> bool) {
        let meant = self.resting.extract_if(.., |_, flight| is_meant(flight));
        self.flights.extend(meant);
    }

    pub(super) fn look_at_resting(&mut self, now: MonoMillis) {
        self.refresh();
        let misplaced =
            self.resting.iter().filter(|(_, it)| it.is_overdue(now) || self.has_other_answerer(it));
        for id in misplaced.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.rouse_one(id);
            if let Some(flight) = self.flights.get_mut(&id) {
                flight.place = Place::Waiting(now);
            }
        }
    }
}
