//! A replica's time: its ticks, its alarm while it sleeps, and what its voters take for now.

use super::GroupActor;
use crate::actors::group::event::{Event, Now};
use crate::actors::supervision::guarded;
use crate::limits;
use crate::time::{MonoMillis, UnixMillis};
use actix::{AsyncContext, Context};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The median of the voters' clocks is taken anew after this, milliseconds; until then it goes on by itself.
const MEDIAN_MILLIS: u64 = 5;

impl GroupActor {
    /// The clock runs exactly while the replica is awake: what sleeps has no timer, and costs nothing.
    pub(super) fn keep_time(&mut self, context: &mut Context<Self>) {
        let Some(core) = &self.core else { return };
        let shared = &self.seed.shared;
        match (core.driver.is_asleep(), self.ticking) {
            (false, None) => {
                self.ticking = Some(context.run_interval(limits::TICK, Self::tick));
                shared.life.awake.fetch_add(1, Relaxed);
                shared.life.alarms.set(self.seed.group, None);
            }
            (true, Some(_)) if !core.driver.knows(&shared.health()) => {
                // It was not told, because its mailbox was full.
                let health = shared.health();
                self.run(Event::Health { health, spread_ticks: 1 }, context);
            }
            (true, Some(_)) => {
                self.stop_time(context);
                if std::mem::take(&mut self.apply_unhurried) {
                    self.seed.apply.hurry();
                }
                self.publish_metrics();
                self.set_alarm();
            }
            // It was only looked at.
            (true, None) => self.set_alarm(),
            (false, Some(_)) => {}
        }
    }

    /// What the driver keeps back goes with a timer of its own. One that has become needless is left to run out.
    pub(super) fn set_thrift_alarm(&mut self, now: MonoMillis, context: &mut Context<Self>) {
        let Some(at) = self.core.as_ref().and_then(|core| core.driver.held_until()) else { return };
        if self.thrift_alarm.is_some_and(|planned| planned <= at) {
            return;
        }
        self.thrift_alarm = Some(at);
        context.run_later(Duration::from_millis(at.since(now)), move |actor, context| {
            actor.thrift_alarm.take_if(|planned| *planned == at);
            actor.run(Event::Alarm, context);
        });
    }

    pub(in crate::actors::group) fn stop_time(&mut self, context: &mut Context<Self>) {
        if let Some(ticking) = self.ticking.take() {
            context.cancel_future(ticking);
            self.seed.shared.life.awake.fetch_sub(1, Relaxed);
        }
    }

    fn set_alarm(&mut self) {
        let now = self.now();
        let Some(core) = &self.core else { return };
        self.seed.shared.life.alarms.set(self.seed.group, core.driver.wants_waking(now));
    }

    pub(super) fn now(&mut self) -> Now {
        let mono = self.seed.shared.mono();
        let Some(core) = &self.core else { return Now { mono, median: None } };
        let median = match self.median {
            Some((at, median)) if mono.since(at) < MEDIAN_MILLIS => {
                median.map(|median| UnixMillis(median.0 + mono.since(at)))
            }
            _ => {
                let shared = &self.seed.shared;
                let (wall, past) = (shared.wall(), core.driver.stamped());
                let median =
                    shared.peers.clocks.median(shared.node, &core.voters, wall, mono, past);
                self.median = Some((mono, median));
                median
            }
        };
        Now { mono, median }
    }

    fn tick(&mut self, context: &mut Context<Self>) {
        let now = self.seed.shared.mono();
        // After a stall all the ticks that were missed come at once: it is one.
        let half = limits::TICK / 2;
        let early =
            self.last_tick.is_some_and(|last| Duration::from_millis(now.since(last)) < half);
        if early {
            return;
        }
        self.last_tick = Some(now);
        if std::mem::take(&mut self.apply_unhurried) {
            self.seed.apply.hurry();
        }
        if self.core.is_some() {
            self.run(Event::Tick, context);
        }
        if self.core.as_ref().is_some_and(|core| core.driver.wants_measure()) {
            self.run(Event::Measure, context);
        }
        self.metrics_in = self.metrics_in.saturating_sub(1);
        if self.metrics_in == 0 {
            self.metrics_in = limits::METRICS_TICKS;
            if let Err(panicked) = guarded(|| self.publish_metrics()) {
                self.died(&format!("it panicked: {}", panicked.0), context);
            }
        }
    }
}
