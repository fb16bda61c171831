//! What nodes hear of each other: rules of the packet filter in a container's own network.

use crate::nodes::{NODES, Nodes};
use crate::shell::must;

/// What becomes of packets that come from another node.
#[derive(Clone, Copy)]
pub(crate) enum Fate {
    /// None arrives.
    Cut,
    /// Some of a hundred do not arrive.
    Lost(u32),
}

/// Does this to all that a node hears of these others. It lasts until [`heal`], or until its container ends.
pub(crate) fn disturb(nodes: &Nodes, node: u16, others: &[u16], fate: Fate) {
    let which = match fate {
        Fate::Cut => String::new(),
        Fate::Lost(percent) => format!("numgen random mod 100 < {percent} "),
    };
    let mut rules = String::from(
        "add table inet chaos; add chain inet chaos heard { type filter hook input priority 0; }",
    );
    for other in others.iter().filter(|other| **other != node) {
        rules += &format!("; add rule inet chaos heard ip saddr {} {which}drop", nodes.ip(*other));
    }
    within(nodes, node, &rules);
}

/// All packets arrive again.
pub(crate) fn heal(nodes: &Nodes, node: u16) {
    within(nodes, node, "add table inet chaos; delete table inet chaos");
}

fn within(nodes: &Nodes, node: u16, rules: &str) {
    must("nsenter", &["-t", &nodes.process(node), "-n", "nft", rules]);
}

/// All nodes.
pub(crate) fn everybody() -> Vec<u16> {
    (1..=NODES).collect()
}
