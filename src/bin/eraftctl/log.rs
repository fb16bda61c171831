//! `log`: what nodes write to their logs, shown or changed while they run.

use crate::answer::{Answer, Trouble, print, print_json};
use crate::look::{id, look};
use crate::reach::{Reach, Said};
use eraft::ids::NodeId;
use eraft::net::message::{AdminRequest, AdminResponse};
use eraft::report::number;
use serde_json::json;

/// Its arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct Log {
    /// As for `eraftd --log`: `debug`, `info,eraft::raft=debug`. Without it the filters are shown.
    filter: Option<String>,
    /// Only this node [default: all].
    #[arg(long, value_parser = |text: &str| number::node(text))]
    node: Option<NodeId>,
}

/// Asks each node, and prints; the answer is no if one of them did not do it.
pub(crate) async fn run(reach: &Reach, log: &Log) -> Result<Answer, Trouble> {
    let mut said = look(reach, reach.timeout / 2).await?.said;
    said.retain(|one| log.node.is_none() || id(one) == log.node);
    said.sort_by_key(id);
    if said.is_empty() {
        return Err(Trouble::new(
            "the cluster has no such node; `eraftctl status` lists its nodes",
        ));
    }
    let (mut nodes, mut all_did) = (Vec::new(), true);
    for one in &said {
        let filter = ask(reach, one, log.filter.clone()).await;
        all_did &= filter.is_ok();
        let filter = filter.as_ref();
        nodes.push(json!({ "id": id(one), "filter": filter.ok(), "error": filter.err() }));
        if !reach.json {
            let name = id(one).map_or(one.0.address.clone(), |node| format!("node {}", node.0));
            print(format!("{name}: {}", filter.unwrap_or_else(|why| why)))?;
        }
    }
    if reach.json {
        print_json(&json!({ "nodes": nodes }))?;
    }
    Ok(Answer::of(all_did))
}

async fn ask(
    reach: &Reach,
    (endpoint, status): &Said,
    filter: Option<String>,
) -> Result<String, String> {
    status.as_ref().map_err(|why| format!("does not answer: {why}"))?;
    match reach.ask(&endpoint.address, &AdminRequest::Log(filter)).await {
        Ok(AdminResponse::Log(filter)) => Ok(filter),
        Ok(AdminResponse::Failed(why)) => Err(why),
        Ok(_) => Err("an answer that does not fit the question".into()),
        Err(trouble) => Err(trouble.to_string()),
    }
}
