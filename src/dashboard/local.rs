//! What the dashboard needs of the node that it runs in.

use crate::ids::{GroupId, NodeId};
use crate::net::message::{AdminRequest, AdminResponse};
use crate::net::quic::Client;
use crate::shard::{Author, Table};
use std::pin::Pin;
use std::sync::Arc;

/// See the module's first line.
pub trait Local: Send + Sync {
    /// Which node it is.
    fn id(&self) -> NodeId;
    /// The newest config table that it knows.
    fn table(&self) -> Option<Arc<Table>>;
    /// The peers that it takes for dead.
    fn lost(&self) -> Vec<NodeId>;
    /// Whom its replicas take for their leaders.
    fn leaders(&self) -> Vec<(GroupId, Option<NodeId>)>;
    /// A client of another node, which shows this node's certificate.
    ///
    /// # Errors
    /// When that cannot be used.
    fn client(&self, node: NodeId, address: &str) -> Result<Client, String>;
    /// What it would answer an admin.
    fn ask(
        &self,
        request: AdminRequest,
        by: Author,
    ) -> Pin<Box<dyn Future<Output = AdminResponse> + Send + '_>>;
}
