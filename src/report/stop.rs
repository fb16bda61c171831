//! Whether a node may be stopped.

use super::health::Problem;
use crate::ids::NodeId;
use serde::Serialize;

/// The answer; `--json` prints it as it is.
#[derive(Debug, Serialize)]
pub struct Document {
    node: u32,
    can_stop: bool,
    /// What would be wrong if it stopped now.
    obstacles: Vec<Problem>,
}

/// It may, if nothing stands in the way.
pub fn document(node: NodeId, obstacles: Vec<Problem>) -> Document {
    Document { node: node.0, can_stop: obstacles.is_empty(), obstacles }
}

/// For people.
pub fn text(document: &Document) -> String {
    let node = document.node;
    if document.can_stop {
        return format!("node {node} may be stopped: every group keeps a majority without it");
    }
    let obstacles = document.obstacles.iter().map(|obstacle| format!("\n  {}", obstacle.text()));
    format!("node {node} must not be stopped now:{}", obstacles.collect::<String>())
}
