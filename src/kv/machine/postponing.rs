//! A pipeline that has answered or written much ends for this entry, before a command meets a
//! [limit](super::budget) because of those before it. The rest of its unit is [postponed](Reply::Postponed), and its
//! connection sends that anew. So is all behind a reply that is too large, which can be read in pieces meanwhile.
//!
//! Part of the replicated state machine. Must always hold: no copy of a write that is postponed is ever carried out,
//! so sessions keep that reply; and the first command of a new unit is not postponed.

use super::budget::{REPLY_BYTES_MAX, ROW_BYTES_MAX};
use super::fault::Answer;
use super::state::Machine;
use crate::kv::command::Command;
use crate::kv::reply::{Reply, ReplyError};
use std::mem::{Discriminant, discriminant};

/// The first feature level at which the rest of a pipeline is postponed.
pub const POSTPONING_LEVEL: u32 = 30;

/// How far the present unit is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Open,
    /// It goes on for commands of this kind: they may be [parts](crate::kv::parse::Split) of one, between which nothing
    /// must come.
    Ending(Discriminant<Command>),
    Over,
}

impl Stage {
    pub(super) fn takes(self, command: &Command) -> bool {
        match self {
            Self::Open => true,
            Self::Ending(kind) => kind == discriminant(command),
            Self::Over => false,
        }
    }
}

impl Machine {
    /// A command of the present unit has got this reply.
    pub(super) fn advance_unit(&mut self, command: &Command, reply: &Reply) {
        self.budget.stage = self.stage_behind(command, reply);
        // The reads behind one that will be repeated must not see less than it.
        self.budget.full |= self.budget.stage != Stage::Open && reply.is_too_large();
    }

    /// Whether it is a read behind which nothing of its unit is done. It can be sent anew if its reply is lost, so
    /// that need not be kept.
    pub(super) fn is_last_read(&self, command: &Command, reply: &Reply) -> bool {
        !command.is_write() && self.stage_behind(command, reply) == Stage::Over
    }

    fn stage_behind(&self, command: &Command, reply: &Reply) -> Stage {
        use Command::{Del, Exists, MGet, MSet, Touch};
        let budget = &self.budget;
        let has_enough = budget.full
            || reply.is_too_large()
            || budget.room() < REPLY_BYTES_MAX / 4 * 3
            || budget.own_rows() >= ROW_BYTES_MAX / 4;
        match command {
            _ if budget.level() < POSTPONING_LEVEL => Stage::Open,
            _ if reply.is_postponed() || !budget.stage.takes(command) => Stage::Over,
            _ if !has_enough => Stage::Open,
            Del { .. } | Exists { .. } | MGet { .. } | MSet { .. } | Touch { .. } => {
                Stage::Ending(discriminant(command))
            }
            _ => Stage::Over,
        }
    }

    /// Only where its buckets are: the reply to an earlier copy of it would have moved with them.
    pub(super) fn postpone_command(&self, command: &Command) -> Answer {
        let homes = command.buckets().into_iter().map(|bucket| self.buckets.served(bucket));
        match homes.clone().find_map(Result::err) {
            None => Ok(Reply::Postponed { command: None }),
            // It could keep its order neither with those that are postponed, nor with those that are sent on.
            Some(_) if homes.clone().any(|home| home.is_ok()) => {
                Err(ReplyError::outcome_unknown("some of its keys are moving").into())
            }
            Some(redirect) => Err(redirect.into()),
        }
    }
}
