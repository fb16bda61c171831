//! The turns of the threads beside the actors: log, apply and state.

use super::super::sink::{Mail, Told};
use super::super::turn::{Failure, Output};
use super::{Acknowledge, Inbound, Process};
use eraft::actors::apply::ApplyCommand;
use eraft::actors::group::event::Event;
use eraft::actors::group::intake::Intake;
use eraft::ids::{GroupId, Index, ReadyNumber};
use eraft::limits;
use eraft::store::disk::SECTOR;
use eraft::store::state::{Command, StateStore};
use eraft::store::wal::{LogOp, LogWrite};
use eraft::time::MonoMillis;

impl Process {
    /// A turn of the log thread: one write and one sync for all that came meanwhile, or tidying up after
    /// it. The completions are on their way while it tidies up. Answers what is synced.
    pub(crate) fn write(&mut self) -> Result<Vec<LogWrite>, Failure> {
        if std::mem::take(&mut self.written) {
            self.machinery.log.maintain()?;
            return Ok(Vec::new());
        }
        if std::mem::take(&mut self.probes) && self.writes.is_empty() {
            self.machinery.log.probe()?;
            return Ok(Vec::new());
        }
        let batch = self.take_batch();
        self.machinery.log.write(&batch)?;
        self.written = true;
        for write in batch.iter().filter(|write| matches!(write.op, Some(LogOp::Dead))) {
            let newest_rows = self.machinery.intakes.get(&write.group).map(Intake::newest_rows);
            self.reset(write.group, newest_rows.unwrap_or_default(), Mail::Forgotten);
        }
        if self.acknowledge != Acknowledge::BeforeWrite {
            for write in batch.iter().filter(|write| write.number != ReadyNumber(0)) {
                let done = Event::Persisted(write.generation, write.number);
                self.inbox.push_back(Inbound::Event(write.group, done));
            }
        }
        Ok(batch)
    }

    /// Whether the next write is larger than what a disk writes whole.
    pub(crate) fn next_write_may_tear(&self) -> bool {
        !self.written && self.writes.iter().map(LogWrite::cost).sum::<usize>() > SECTOR
    }

    fn take_batch(&mut self) -> Vec<LogWrite> {
        let mut bytes = 0;
        let fits = self.writes.iter().take_while(|write| {
            bytes += write.cost();
            bytes <= limits::WAL_BATCH_BYTES_MAX
        });
        let count = fits.count().max(1).min(self.writes.len());
        let mut batch: Vec<_> = self.writes.drain(..count).collect();
        for write in &mut batch {
            write.must_sync &= self.acknowledge != Acknowledge::WithoutSync;
        }
        batch
    }

    /// The log thread is in the middle of a write when the power goes off. Nobody hears of it.
    pub(crate) fn write_into_the_dark(&mut self) {
        if !self.writes.is_empty() {
            let batch = self.take_batch();
            // It fails, or it was through just before.
            let _ = self.machinery.log.write(&batch);
        }
    }

    /// A turn of the apply thread.
    pub(crate) fn apply(&mut self, now: MonoMillis) -> Result<Output, Failure> {
        self.wants_apply = false;
        let work = std::mem::take(&mut self.work);
        self.machinery.sink.set_clock(now);
        self.machinery.applier.turn(work, now);
        self.hear()
    }

    /// What the applier and the store have told.
    pub(super) fn hear(&mut self) -> Result<Output, Failure> {
        let Told { answers, events, has_applied, commands, mail, holdings, failed, .. } =
            self.machinery.sink.take();
        if let Some(why) = failed {
            return Err(Failure::Broken(why));
        }
        self.has_applied |= has_applied;
        self.inbox.extend(events.into_iter().map(|(group, event)| Inbound::Event(group, event)));
        self.inbox.extend(mail.into_iter().map(Inbound::Mail));
        for command in commands {
            match command {
                Command::Bulk { .. } => self.bulk.push_back(command),
                command => self.commands.push_back(command),
            }
        }
        let groups = holdings.iter().map(|(group, _)| *group).collect();
        self.holdings.extend(holdings);
        Ok(Output { answers, holdings: groups, ..Output::default() })
    }

    /// A turn of the state thread: one command. The two lanes take turns. Answers up to where the groups
    /// are applied in what was written.
    pub(crate) fn store(&mut self) -> Result<Vec<(GroupId, Index)>, Failure> {
        let store = &self.machinery.disks.state;
        let failed = |error: eraft::store::state::StateError| Failure::Disk(error.to_string());
        self.bulk_next = !self.bulk_next;
        let (first, second) = match self.bulk_next {
            true => (&mut self.bulk, &mut self.commands),
            false => (&mut self.commands, &mut self.bulk),
        };
        let command = first.pop_front().or_else(|| second.pop_front());
        let mut written = Vec::new();
        match command {
            Some(Command::Write(frozen)) => {
                store.write(std::slice::from_ref(&frozen.batch)).map_err(failed)?;
                written
                    .extend(frozen.batch.applied().iter().map(|(group, index)| (*group, *index)));
                self.unpersisted.extend(frozen.batch.applied());
                self.work.push(ApplyCommand::Written(frozen.number));
            }
            Some(Command::Bulk { batch, done }) => {
                store.write(std::slice::from_ref(&batch)).map_err(failed)?;
                self.unpersisted.extend(batch.applied());
                done();
            }
            Some(Command::Persist { token, .. }) => {
                store.persist().map_err(failed)?;
                let applied: Vec<_> = std::mem::take(&mut self.unpersisted).into_iter().collect();
                self.persisted.extend(applied.iter().copied());
                self.work.push(ApplyCommand::Persisted(token, applied));
            }
            Some(Command::View { reply }) => reply(store.view()),
            other => unreachable!("{other:?} is never asked for here"),
        }
        self.hear()?;
        Ok(written)
    }
}
