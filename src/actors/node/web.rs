//! The node's HTTP ports, and the thread of its dashboard.

use super::admin::Admin;
use super::certificates;
use super::settings::NodeSettings;
use crate::dashboard::{Dashboard, Door, Local};
use crate::ids::{GroupId, NodeId};
use crate::net::http::{HttpServer, Pages, Readiness};
use crate::net::message::{AdminRequest, AdminResponse};
use crate::net::quic::Client;
use crate::net::tls::Identity;
use crate::shard::{Author, Table};
use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;

/// Ports that are bound.
pub(super) struct Web {
    http: HttpServer,
    dashboard: Option<HttpServer>,
    thread: Handle,
    pub(super) board: Dashboard,
}

impl Web {
    pub(super) async fn bind(
        settings: &NodeSettings,
        admin: Arc<Admin>,
        identity: watch::Receiver<Identity>,
        readiness: Arc<dyn Fn() -> Readiness + Send + Sync>,
    ) -> Result<Self, Box<dyn Error>> {
        let (thread, meter) = (start_thread()?, admin.meter.clone());
        thread.spawn(meter.clone().run());
        let board = Dashboard::new(Arc::new(ThisNode { admin, identity }), thread.clone());
        let pages = Pages { metrics: Arc::new(move || meter.metrics()), readiness };
        let site = board.behind(Door::Loopback { changes: settings.http_changes });
        let http = HttpServer::bind(settings.listen[3], pages).await?.with_site(site);
        let mut dashboard = None;
        if let Some(given) = settings.dashboard.clone() {
            let tls = certificates::acceptor("the dashboard", given.tls)?;
            let site =
                board.behind(Door::Login { admin: given.password, viewer: given.viewer_password });
            let _there = thread.enter();
            dashboard = Some(HttpServer::bind_tls(given.listen, tls, site)?);
        }
        Ok(Self { http, dashboard, thread, board })
    }

    /// Serves until the node stops. Probes are answered on the calling thread, so they notice if it hangs.
    pub(super) fn serve(self, shutdown: &watch::Sender<bool>) {
        let stop = |mut stopping: watch::Receiver<bool>| async move {
            let _ = stopping.wait_for(|stop| *stop).await;
        };
        actix_rt::spawn(self.http.run(stop(shutdown.subscribe())));
        if let Some(dashboard) = self.dashboard {
            self.thread.spawn(dashboard.run(stop(shutdown.subscribe())));
        }
    }
}

/// It keeps nothing, and ends with the process.
fn start_thread() -> std::io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let run = move || runtime.block_on(std::future::pending::<()>());
    std::thread::Builder::new().name("dashboard".into()).spawn(run)?;
    Ok(handle)
}

struct ThisNode {
    admin: Arc<Admin>,
    identity: watch::Receiver<Identity>,
}

impl Local for ThisNode {
    fn id(&self) -> NodeId {
        self.admin.shared.node
    }

    fn table(&self) -> Option<Arc<Table>> {
        self.admin.shared.routing().map(|routing| routing.table().clone())
    }

    fn lost(&self) -> Vec<NodeId> {
        self.admin.lost()
    }

    fn leaders(&self) -> Vec<(GroupId, Option<NodeId>)> {
        self.admin.shared.boards().iter().map(|(group, board)| (*group, board.leader())).collect()
    }

    fn client(&self, node: NodeId, address: &str) -> Result<Client, String> {
        let cluster = self.table().map(|table| table.cluster);
        let client = Client::new(address, &self.identity.borrow(), Some(node), cluster);
        let (disk, boot) = (self.admin.birthplace.info.incarnation, self.admin.birthplace.boot);
        client.map(|client| client.of_process(disk, boot)).map_err(|error| error.to_string())
    }

    fn ask(
        &self,
        request: AdminRequest,
        by: Author,
    ) -> Pin<Box<dyn Future<Output = AdminResponse> + Send + '_>> {
        Box::pin(self.admin.respond(request, by))
    }
}
