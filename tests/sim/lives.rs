//! How the process of a node begins and ends.

use super::cluster::{Death, Failure};
use super::coverage::Kind;
use super::properties::{Held, Violation};
use super::swarm::ALL;
use super::world::{Happening, World};
use eraft::ids::NodeId;

impl World {
    /// Starts a node's process, unless it runs or never will.
    pub(crate) fn start(&mut self, id: NodeId) -> Held {
        let (now, seed, shape) = (self.now, self.seed, self.swarm.shape.clone());
        let node = self.node_mut(id);
        if node.process.is_some() || node.is_lost {
            return Ok(());
        }
        let started = node.start(seed, &shape, now);
        let life = node.life;
        let damage = node.process.as_ref().map(|process| process.machinery.damage.clone());
        let story = || format!("{id} starts, life {life}: {started:?}, {damage:?}");
        self.note(story, &[id.0 as u8, 1]);
        match started {
            Ok(()) => self.started(id),
            Err(_) if self.node(id).bitrot.is_done() => {
                // Not even the log, or not the state that goes with it: nothing but a new disk helps.
                self.coverage.count(Kind::SilentReplicas);
                self.node_mut(id).is_lost = true;
                for group in ALL {
                    self.properties.silent((id, group));
                }
                Ok(())
            }
            Err(Failure::Disk(why)) if self.node(id).is_doomed => {
                self.goes_down(id, &why);
                Ok(())
            }
            Err(Failure::Disk(why) | Failure::DoesNotOpen(why) | Failure::Broken(why)) => {
                Err(Violation::new("every disk opens", format!("{id}: {why}")))
            }
        }
    }

    fn started(&mut self, id: NodeId) -> Held {
        let node = &self.nodes[id.0 as usize - 1];
        let life = node.life;
        let machinery = &node.process.as_ref().expect("just started").machinery;
        if machinery.torn {
            self.coverage.count(Kind::TornTails);
        }
        if life > 1 {
            self.coverage.count(Kind::Restarts);
        }
        for group in ALL {
            let Some(disk) = machinery.identities.get(&group) else {
                self.properties.wiped((id, group));
                continue;
            };
            if let Some(remembered) = machinery.remembered.get(&group) {
                self.properties.started((id, group), *disk, remembered)?;
            } else if !node.bitrot.is_done() {
                let story = format!("{id}: {:?} at {}", machinery.damage, machinery.places);
                return Err(Violation::new("no damage without a cause", story));
            } else {
                self.coverage.count(Kind::SilentReplicas);
                self.properties.silent((id, group));
            }
        }
        let first_tick = 1 + self.chance.below(50_000);
        self.plan(first_tick, Happening::Tick(id, life));
        self.send_table(id);
        self.name_helpers_anew(id);
        self.plan_turns(id);
        Ok(())
    }

    /// A node goes down by itself, and comes back after a while.
    pub(crate) fn goes_down(&mut self, id: NodeId, why: &str) {
        let causes = [
            ("the power is off", Kind::CutsInWrites),
            ("the sync failed", Kind::SyncFailures),
            ("no storage space", Kind::DisksFull),
        ];
        if let Some((_, kind)) = causes.into_iter().find(|(words, _)| why.contains(words)) {
            self.coverage.count(kind);
        }
        let death = self.choose_death(why);
        self.note(|| format!("{id} goes down: {why}; {death:?}"), &[id.0 as u8, 2]);
        self.dies(id, death);
        let after = self.faults.between(1_000, 1_500_000);
        self.plan(after, Happening::Start(id));
    }

    /// A node dies.
    pub(crate) fn dies(&mut self, id: NodeId, death: Death) {
        let mut chance = self.faults.clone();
        self.faults.next();
        let node = &mut self.nodes[id.0 as usize - 1];
        match death {
            Death::Process => self.coverage.count(Kind::Kills),
            Death::Power(_) => {
                self.coverage.count(Kind::PowerLosses);
                if node.disks.log.unsynced_pages() > 0 {
                    self.coverage.count(Kind::LogUnsynced);
                }
                if node.disks.state.unpersisted() > 0 {
                    self.coverage.count(Kind::StateUnsynced);
                }
            }
        }
        if let Some(process) = &node.process {
            self.coverage.add(Kind::Fetches, process.fetches);
            self.coverage.add(Kind::Compactions, process.compactions);
            self.coverage.add(Kind::SnapshotsResumed, process.resumed);
            self.coverage.add(Kind::SecretariesLost, process.secretaries.count());
        }
        let life = node.life;
        node.die(death, &mut chance);
        self.prospects.died(id, life);
        self.tasks.drop_of(id);
        let node = &mut self.nodes[id.0 as usize - 1];
        node.disks.log.set_free(None);
        for at in self.clients.lost(id, &mut self.coverage) {
            let after = self.chance.between(1_000, 60_000);
            self.plan_wake(at, after);
        }
    }
}
