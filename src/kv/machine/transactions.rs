//! EXEC: nothing comes between its commands. As in Redis an error of one undoes nothing. But one that meets a limit
//! which Redis does not have discards them all: no client reckons with that, and each counts on the others.

use super::attempts::Tried;
use super::fault::{Answer, Fault};
use super::foresight::FORESEEN_COMMANDS;
use super::state::Machine;
use crate::controls::{Control, active};
use crate::kv::ScriptCommand;
use crate::kv::command::Command;
use crate::kv::entry::DISCARDING_LEVEL;
use crate::kv::exceeded;
use crate::kv::reply::{Reply, ReplyError};
use crate::rows::Rows;
use bytes::Bytes;

/// From this feature level on a transaction that needs all keys and cannot have them does nothing.
const WHOLE_LEVEL: u32 = 12;
/// From this one on, and below [`DISCARDING_LEVEL`], it writes nothing behind a command that has met a limit.
const STOPPING_LEVEL: u32 = 23;

impl Machine {
    pub(super) fn run_together(
        &mut self,
        rows: &mut impl Rows,
        watched: &[(Bytes, u64)],
        commands: &[Command],
    ) -> Answer {
        let mut buckets = Vec::with_capacity(commands.len());
        commands.iter().for_each(|command| command.add_buckets(&mut buckets));
        for bucket in buckets {
            self.buckets.served(bucket)?;
        }
        // Nobody would tell other groups of a change of functions.
        let is_whole = |command| self.budget.level() >= WHOLE_LEVEL && is_of_all_keys(command);
        if commands.iter().any(|command| changes_functions(command) || is_whole(command)) {
            self.check_whole()?;
        }
        if !self.are_unchanged(rows, watched)? {
            return Ok(Reply::NilArray);
        }
        let left_out = usize::from(active(Control::HalfTransaction) && commands.len() > 1);
        let commands = &commands[..commands.len() - left_out];
        let can_go_back = self.budget.level() >= DISCARDING_LEVEL && self.attempts.is_some();
        if can_go_back && commands.iter().any(Command::is_write) {
            self.attempt(rows, |machine, rows| machine.run_all_or_none(rows, commands))
        } else {
            self.run_until_limit(rows, commands)
        }
    }

    fn run_all_or_none(&mut self, rows: &mut impl Rows, commands: &[Command]) -> Tried {
        let mut replies = Vec::with_capacity(commands.len());
        for (at, command) in commands.iter().enumerate() {
            self.foresee_queued(rows, commands, at);
            self.runaways.script_met_limit.set(false);
            let answer = self.run_admitted(rows, command);
            // The error of a script that has run may be of its own making.
            let has_run = answer.is_ok() && command.has_script();
            let reply = shown(answer)?;
            let met_limit = if has_run {
                self.runaways.script_met_limit.get()
            } else {
                reply.is_of_limit(DISCARDING_LEVEL)
            };
            if met_limit || self.is_void() {
                let has_written = commands[..at].iter().any(Command::is_write)
                    && !active(Control::DiscardedStays);
                return Ok((reason(reply).discarding().into(), has_written));
            }
            if command.is_write() {
                self.budget.replied(&reply);
            }
            replies.push(reply);
        }
        Ok((Reply::Array(replies), false))
    }

    /// For one that only reads, or is of an earlier feature level.
    fn run_until_limit(&mut self, rows: &mut impl Rows, commands: &[Command]) -> Answer {
        let (mut replies, level) = (Vec::with_capacity(commands.len()), self.budget.level());
        let mut is_stopped = false;
        for (at, command) in commands.iter().enumerate() {
            if !is_stopped {
                self.foresee_queued(rows, commands, at);
            } else if command.is_write() {
                let why = "a command before it in the transaction has met a limit";
                replies.push(ReplyError::not_done(why).into());
                continue;
            }
            let reply = shown(self.run_admitted(rows, command))?;
            is_stopped |= level >= STOPPING_LEVEL && reply.is_of_limit(level);
            if command.is_write() {
                self.budget.replied(&reply);
            }
            replies.push(reply);
        }
        Ok(Reply::Array(replies))
    }

    fn foresee_queued(&mut self, rows: &mut impl Rows, commands: &[Command], at: usize) {
        // A short one is left to what its entry foresees.
        if commands.len() > FORESEEN_COMMANDS && at.is_multiple_of(FORESEEN_COMMANDS) {
            self.foresee(rows, commands[at..].iter().take(FORESEEN_COMMANDS));
        }
    }
}

/// Why a transaction is discarded, by the reply of its command.
fn reason(reply: Reply) -> ReplyError {
    match reply {
        // To try the same again would get no further.
        Reply::Error(why) if exceeded::is_of_batch(&why.text) => {
            ReplyError::err(why.text.trim_end_matches(" (not done)"))
        }
        Reply::Error(why) => why,
        // A native client may wrap a script, and so its error.
        _ => ReplyError::err("a script has met a limit"),
    }
}

/// A refusal is one of the replies.
fn shown(answer: Answer) -> Answer {
    match answer {
        Err(Fault::Refused(error)) => Ok(error.into()),
        answer => answer,
    }
}

fn changes_functions(command: &Command) -> bool {
    matches!(command, Command::Script(ScriptCommand::Function(asked)) if asked.is_change())
}

fn is_of_all_keys(command: &Command) -> bool {
    match command {
        Command::Limited { command, .. } => is_of_all_keys(command),
        command => matches!(command, Command::Whole { .. }),
    }
}
