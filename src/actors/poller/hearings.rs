//! Whether a node's groups do without its old disk, which may only not be mounted: to take the new one bars it.
//!
//! The table is only a wish, so the groups are asked for a read. That might succeed because the old disk has come back
//! meanwhile. So it counts only if the new one speaks once more, soon after.

use crate::actors::router::{Mode, Router, Target};
use crate::ids::{GroupId, Incarnation, NodeId};
use crate::kv::Command;
use crate::net::message::{Ask, Outcome, Work};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// A new disk speaks every second.
const SOON: Duration = Duration::from_secs(3);

/// See the module's first lines.
#[derive(Default)]
pub(super) struct Hearings(Rc<RefCell<BTreeMap<NodeId, Hearing>>>);

enum Hearing {
    Asking,
    Passed(Incarnation, Instant),
}

impl Hearings {
    /// A node speaks with a new disk. If that cannot be taken yet, its groups are asked.
    pub(super) fn allow(&self, router: &Router, node: NodeId, disk: Incarnation) -> bool {
        let last = self.0.borrow_mut().insert(node, Hearing::Asking);
        match last {
            Some(Hearing::Asking) => return false,
            Some(Hearing::Passed(passed, at)) if passed == disk && at.elapsed() < SOON => {
                self.0.borrow_mut().remove(&node);
                return true;
            }
            _ => {}
        }
        let (hearings, router) = (self.0.clone(), router.clone());
        actix_rt::spawn(async move {
            let Some(group) = silent_group(&router, node).await else {
                hearings.borrow_mut().insert(node, Hearing::Passed(disk, Instant::now()));
                return;
            };
            hearings.borrow_mut().remove(&node);
            tracing::warn!(
                %node, %group,
                "the node has a new disk, which is not taken: the group does not answer without the old one. Start \
                 the node with that; if it is lost, see docs/recovery.md"
            );
        });
        false
    }
}

/// One of the node's data groups that does not answer in time.
async fn silent_group(router: &Router, node: NodeId) -> Option<GroupId> {
    let routing = router.routing()?;
    let its = routing.table().groups.iter().filter(|(_, info)| info.replicas.contains(&node));
    let groups = Vec::from_iter(its.map(|(group, _)| *group).filter(|it| *it != GroupId::CONFIG));
    if groups.is_empty() {
        return None;
    }
    let read = Work::Keys(vec![Ask { command: Command::DbSize, session: None }]);
    let units = groups.iter().map(|group| (Target::Group(*group), read.clone()));
    let settled = router.submit(units, Mode::Anywhere).await;
    let silent = settled.iter().position(|one| !matches!(one.outcome, Outcome::Done(_)))?;
    Some(groups[silent])
}
