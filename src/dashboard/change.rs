//! Changes of the config table: planned by the code that the config group judges by, and carried out only on the
//! version whose plan was seen.

use super::answer::{Answer, Refusal, document};
use super::survey::Survey;
use crate::ids::{GroupId, NodeId, TableVersion};
use crate::net::message::{AdminRequest, AdminResponse, TableAnswer};
use crate::report::goal::Goal;
use crate::report::{absence, number, plan};
use crate::shard::{
    Author, ConfigCommand, ConfigRefusal, ConfigReply, Pair, Placement, Table, stillborn,
};
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Deserialize)]
struct Wish {
    planned_on: Option<TableVersion>,
    #[serde(flatten)]
    action: Action,
}

#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "lowercase", deny_unknown_fields)]
enum Action {
    Drain {
        node: NodeId,
        #[serde(default)]
        undo: bool,
    },
    Transfer {
        group: GroupId,
        node: NodeId,
    },
    Move {
        buckets: String,
        group: GroupId,
    },
    Join {
        group: GroupId,
    },
    Leave {
        group: GroupId,
    },
    Rebalance {},
    Pause {
        from: Option<GroupId>,
        to: Option<GroupId>,
    },
    Resume {
        from: Option<GroupId>,
        to: Option<GroupId>,
    },
    Cancel {
        from: Option<GroupId>,
        to: Option<GroupId>,
    },
}

impl Action {
    fn command(self, planned_on: TableVersion) -> Result<ConfigCommand, Refusal> {
        Ok(match self {
            Self::Drain { node, undo } => ConfigCommand::DrainNode { node, undo, planned_on },
            // By the table, so that it is in the history; the leader hands over when that node is fit.
            Self::Transfer { group, node } => ConfigCommand::PreferLeader { group, node },
            Self::Move { buckets, group } => {
                let ranges = number::ranges(&buckets).map_err(Refusal::bad)?;
                ConfigCommand::Move { ranges, to: group, planned_on }
            }
            Self::Join { group } => {
                ConfigCommand::Join { groups: vec![group], replicas: Placement::Usual, planned_on }
            }
            Self::Leave { group } => ConfigCommand::Leave { groups: vec![group], planned_on },
            Self::Rebalance {} => ConfigCommand::Rebalance { planned_on },
            Self::Pause { from, to } => ConfigCommand::PauseMoves(Pair { from, to }),
            Self::Resume { from, to } => ConfigCommand::ResumeMoves(Pair { from, to }),
            Self::Cancel { from, to } => ConfigCommand::CancelMoves(Pair { from, to }),
        })
    }
}

#[derive(Serialize)]
struct Shown {
    text: String,
    #[serde(flatten)]
    plan: plan::Document,
}

/// What would happen.
pub(super) async fn plan(survey: &Arc<Survey>, body: &[u8]) -> Answer {
    let (command, before, after) = prepare(survey, read(body)?).await?;
    let mut plan = plan::Document::new(&before, &after, true);
    let look = survey.look().await;
    plan.weigh(&survey.count(&look, plan.leaving()).await, &look.said);
    let mut lines = vec![plan.text()];
    lines.extend(plan::warnings(&before, &after, &look.said));
    let movers = Goal::new(&command, &before, &after).movers(&after);
    lines.extend(absence::stalled(&movers, &after, &look.said));
    Ok(document(&Shown { text: lines.join("\n"), plan }))
}

/// Lets it happen.
pub(super) async fn carry_out(survey: &Arc<Survey>, body: &[u8], by: Author) -> Answer {
    let wish = read(body)?;
    if wish.planned_on.is_none() {
        return Err(Refusal::bad("planned_on is missing; /api/v1/plan tells it"));
    }
    let (command, before, after) = prepare(survey, wish).await?;
    let mut plan = plan::Document::new(&before, &after, false);
    plan.version = match survey.local.ask(AdminRequest::Change(command), by).await {
        AdminResponse::Config(ConfigReply::Changed(now) | ConfigReply::Unchanged(now)) => now.0,
        AdminResponse::Config(ConfigReply::Refused(why)) => return Err(conflict(why)),
        other => return Err(Refusal::unanswered(other)),
    };
    Ok(document(&Shown { text: plan.text(), plan }))
}

/// A version of the table, or the newest, from the config group.
pub(super) async fn table(
    survey: &Survey,
    version: Option<TableVersion>,
) -> Result<Table, Refusal> {
    match survey.ask(AdminRequest::Table(version)).await {
        AdminResponse::Table(TableAnswer::Found(table)) => Ok(*table),
        AdminResponse::Table(TableAnswer::NoSuchVersion { oldest, newest }) => {
            Err(Refusal::missing(format!("versions {} to {} are kept", oldest.0, newest.0)))
        }
        other => Err(Refusal::unanswered(other)),
    }
}

fn read(body: &[u8]) -> Result<Wish, Refusal> {
    serde_json::from_slice(body).map_err(Refusal::bad)
}

/// The command, and the table before and after it.
async fn prepare(
    survey: &Arc<Survey>,
    wish: Wish,
) -> Result<(ConfigCommand, Table, Table), Refusal> {
    let before = table(survey, None).await?;
    let planned_on = wish.planned_on.unwrap_or(before.version);
    // The command names no version, and would end moves that its plan has not shown.
    if matches!(wish.action, Action::Cancel { .. }) {
        before.still_fits(planned_on).map_err(conflict)?;
    }
    let mut command = wish.action.command(planned_on)?;
    if matches!(command, ConfigCommand::DrainNode { undo: false, .. }) {
        let look = survey.look().await;
        command = command.around(&before, |node| absence::is_away(node, &look.said));
    }
    let after = before.after(&command).map_err(conflict)?;
    if after.groups.len() > before.groups.len() {
        let look = survey.look().await;
        let is_away = |node| absence::is_away(node, &look.said);
        if let Some(why) = stillborn(&command, (&before, &after), is_away) {
            return Err(Refusal::new(StatusCode::CONFLICT, why));
        }
    }
    Ok((command, before, after))
}

fn conflict(why: ConfigRefusal) -> Refusal {
    Refusal::new(StatusCode::CONFLICT, why)
}
