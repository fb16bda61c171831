//! Counters, raised by libraries: the native client, which never does anything twice, and a Redis Cluster client.

use std::time::Duration;

use eraft::client::{Client, ClientError, ClientOptions};
use eraft::kv::Command;
use eraft::net::tls::{Identity, Role};
use redis::cluster::ClusterClient;

use crate::nodes::{NODES, Nodes};
use crate::resp;
use crate::stop::Stop;

const KEYS: u64 = 10;

/// Which library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Native,
    Cluster,
}

/// See the module's first lines.
pub(crate) struct Counters {
    kind: Kind,
    nodes: Nodes,
    done: u64,
    /// Nobody knows whether these were.
    perhaps: u64,
}

impl Counters {
    pub(crate) fn new(kind: Kind, nodes: &Nodes) -> Self {
        Self { kind, nodes: nodes.clone(), done: 0, perhaps: 0 }
    }

    fn key(&self, count: u64) -> String {
        format!("{:?}:{}", self.kind, count % KEYS)
    }

    pub(crate) fn work(&mut self, stop: &Stop) {
        match self.kind {
            Kind::Native => self.work_natively(stop),
            Kind::Cluster => self.work_as_cluster_client(stop),
        }
    }

    fn work_natively(&mut self, stop: &Stop) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime starts").block_on(async {
            let identity = Identity::load(&self.nodes.certs.join("client"), Role::Client);
            let identity = identity.expect("it was made");
            let options = ClientOptions { timeout: Duration::from_secs(30), ..Default::default() };
            // The first fault may be faster.
            let client = loop {
                let is_well = stop.told();
                match Client::connect(self.nodes.endpoints(), &identity, options.clone()).await {
                    Ok(client) => break client,
                    Err(trouble) => assert!(!is_well, "{trouble}"),
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            };
            for count in 0.. {
                if stop.told() {
                    return;
                }
                let command = Command::IncrBy { key: self.key(count).into(), by: 1 };
                match client.execute(command).await {
                    Ok(_) => self.done += 1,
                    Err(ClientError::NotDone(_)) => {}
                    Err(_) => self.perhaps += 1,
                }
                tokio::time::sleep(stop.until_beat()).await;
            }
        });
    }

    fn work_as_cluster_client(&mut self, stop: &Stop) {
        let addresses = (1..=NODES).map(|node| format!("redis://{}", self.nodes.cluster(node)));
        let client = ClusterClient::builder(addresses)
            // It would send again what may have been done.
            .retries(0)
            .connection_timeout(Duration::from_secs(2))
            .response_timeout(Duration::from_secs(5))
            .build()
            .expect("good addresses");
        let mut connection = None;
        for count in 0.. {
            if stop.told() {
                return;
            }
            std::thread::sleep(stop.until_beat());
            let Some(open) = connection.as_mut() else {
                connection = client.get_connection().ok();
                continue;
            };
            match redis::cmd("INCR").arg(self.key(count)).query::<u64>(open) {
                Ok(_) => self.done += 1,
                Err(_) => {
                    self.perhaps += 1;
                    connection = None;
                }
            }
        }
    }

    pub(crate) fn judge(&mut self, nodes: &Nodes) {
        let mut client = resp::Client::connect(&nodes.plain(3)).expect("all is well");
        let number = |key: String| client.command(&["INCRBY", &key, "0"]).integer() as u64;
        let sum: u64 = (0..KEYS).map(|count| self.key(count)).map(number).sum();
        let (kind, most) = (self.kind, self.done + self.perhaps);
        assert!(
            (self.done..=most).contains(&sum),
            "violation: {kind:?}: {} to {most} are {sum}",
            self.done
        );
    }

    pub(crate) fn told(&self) -> String {
        format!("{} by the {:?} client", self.done, self.kind)
    }
}
