//! What the sink is told of a turn, and in which order: holdings, who is called, messages, answers, progress.

use super::Applier;
use crate::actors::apply::ApplySink;

/// Answers are kept back for so long while there is more to do, milliseconds.
const ANSWERS_MILLIS: u64 = 10;

impl<S: ApplySink> Applier<S> {
    /// Before the answers: who hears what an entry did may look at what it left.
    fn report_holdings(&mut self) {
        let mut changed = Vec::new();
        for group in &self.with_news {
            let Some(hosted) = self.groups.get_mut(group) else { continue };
            let Some(machine) = &hosted.machine else { continue };
            let revision = machine.holdings_revision();
            if revision == hosted.holdings {
                continue;
            }
            let holdings = machine.holdings();
            // Each page of a move is a revision, too.
            if let Some(holdings) = holdings.as_ref().filter(|it| it.owned != hosted.served) {
                hosted.served.clone_from(&holdings.owned);
                changed.push(*group);
            }
            if holdings.is_none_or(|holdings| self.sink.holdings(*group, holdings)) {
                hosted.holdings = revision;
            }
        }
        changed.into_iter().for_each(|group| self.stir_all(group));
    }

    /// What is done does not wait for all the long scripts behind it.
    pub(super) fn is_late(&mut self) -> bool {
        self.sink.clock().since(self.reported_at) >= ANSWERS_MILLIS
    }

    pub(super) fn report(&mut self) {
        self.report_holdings();
        self.call_waiting();
        self.publish();
        if !self.answers.is_empty() {
            self.sink.answers(std::mem::take(&mut self.answers));
        }
        for group in std::mem::take(&mut self.with_news) {
            let Some(hosted) = self.groups.get_mut(&group) else { continue };
            if !std::mem::take(&mut hosted.news) {
                continue;
            }
            let Some(machine) = &hosted.machine else { continue };
            if let Some(table) = machine.table() {
                self.sink.table(table);
            }
            self.sink.applied(group, machine.applied(hosted.generation), machine.stats());
        }
        if self.entries > 0 || self.commands > 0 {
            self.sink.worked(self.entries, self.commands, self.overlay.bytes());
            (self.entries, self.commands) = (0, 0);
        }
    }
}
