//! Starting and stopping a node, in order.

use super::address;
use super::admin::{Admin, serve_routed};
use super::birth::Birthplace;
use super::certificates::Renewal;
use super::elastic;
use super::host::Host;
use super::inbound::NodeInbound;
use super::join::join;
use super::memory::memory_limit;
use super::meter::Meter;
use super::ports;
use super::readiness;
use super::scheduling;
use super::settings::{LogFilter, NodeSettings};
use super::signals::Starting;
use super::stop;
use super::storage::Storage;
use super::systemd::Systemd;
use super::threads::Threads;
use super::web::Web;
use super::workers::Workers;
use crate::actors::batching;
use crate::actors::busy_poll;
use crate::actors::gc::{GcSeed, GcWorker};
use crate::actors::hub::Hub;
use crate::actors::liveness::{Warden, WardenSeed};
use crate::actors::metrics;
use crate::actors::old_disk;
use crate::actors::poller::{Poller, PollerSeed};
use crate::actors::porch::Porch;
use crate::actors::process::Descriptors;
use crate::actors::redis::Registry;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::age::Ages;
use crate::budgets::{Budgets, MEMORY_MIN};
use crate::ids::BootId;
use crate::limits;
use crate::lock::locked;
use crate::net::http::Readiness;
use crate::net::quic::{Endpoint, Node, NodeSecret, Options};
use crate::net::tls::{Identity, Role};
use crate::shard::NodeInfo;
use crate::store::home::Home;
use actix_rt::System;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;

/// Questions of admins that wait for a router.
const QUESTIONS_MAX: usize = 1024;
/// How long a stopping node waits for its peers to hear of it.
const FAREWELL: Duration = Duration::from_millis(500);

/// Why a node does not run (any more).
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StartError(String);

fn trouble(error: impl std::fmt::Display) -> StartError {
    StartError(error.to_string())
}

/// Runs a node until SIGTERM, SIGINT or SHUTDOWN. Blocks.
///
/// # Errors
/// When it cannot start, or its disk fails; in words for the person in front of it.
pub fn run(settings: NodeSettings, log_filter: Box<dyn LogFilter>) -> Result<(), StartError> {
    let starting = Starting::begin().map_err(trouble)?;
    if let Err(error) = batching::begin() {
        tracing::info!("the threads are scheduled as any other: {error}");
    }
    let descriptors = Descriptors::take();
    let budgets = budgets(settings.memory);
    let page = metrics::install().map_err(trouble)?;
    metrics::program(settings.node);
    busy_poll::set_micros(settings.busy_poll_micros);
    let home = Home::open(&settings.data_dir, settings.node).map_err(trouble)?;
    let identity =
        Identity::load(&settings.certs_dir, Role::Node(settings.node)).map_err(trouble)?;
    let storage = Storage::open(&home, &settings, descriptors, &budgets).map_err(StartError)?;
    let found = Found { home, identity, storage, descriptors, budgets };
    let serving = async { start(settings, found, page, log_filter).await?.serve(starting).await };
    // As a task: what `block_on` is given is polled whenever any task is (tokio's `LocalSet::run_until`).
    let served = System::with_tokio_rt(scheduling::runtime)
        .block_on(async { actix_rt::spawn(serving).await });
    served.unwrap_or_else(|ended| std::panic::resume_unwind(ended.into_panic()))
}

/// Shares out the memory that this node was given, or that there is.
fn budgets(given: Option<u64>) -> Budgets {
    const MIB: u64 = 1024 * 1024;
    let memory = given.unwrap_or_else(memory_limit);
    if memory < MEMORY_MIN {
        tracing::warn!(
            "{} MiB of memory are less than the {} MiB that a node needs: it may be killed under load. Give its \
             container more, or correct --memory",
            memory / MIB,
            MEMORY_MIN / MIB
        );
    }
    let budgets = if given.is_some() { Budgets::of(memory) } else { Budgets::of_shared(memory) };
    let advice =
        if budgets == Budgets::of(memory) { "" } else { "; with --memory more are cached" };
    tracing::info!(
        "up to {} MiB of memory, {} of them for rows{advice}",
        memory / MIB,
        budgets.row_cache as u64 / MIB
    );
    budgets
}

/// What a node has before anything runs.
struct Found {
    home: Home,
    identity: Identity,
    storage: Storage,
    descriptors: Descriptors,
    budgets: Budgets,
}

/// A node that is up.
struct Running {
    host: Arc<Host>,
    router: Router,
    workers: Workers,
    threads: Threads,
    readiness: Arc<dyn Fn() -> Readiness + Send + Sync>,
    /// Of a helper node: what chooses its work.
    helping: Option<JoinHandle<()>>,
    /// [`NodeSettings::notice`].
    notice: Option<Duration>,
    shutdown: watch::Sender<bool>,
    fatalities: mpsc::UnboundedReceiver<String>,
}

#[expect(clippy::too_many_lines, reason = "one step after the other, each once")]
async fn start(
    settings: NodeSettings,
    Found { home, identity, mut storage, descriptors, budgets }: Found,
    page: metrics::Page,
    log_filter: Box<dyn LogFilter>,
) -> Result<Running, StartError> {
    let hangup = signal(SignalKind::hangup()).map_err(trouble)?;
    let node = settings.node;
    let boot = BootId(getrandom::u64().map_err(trouble)?);
    settle_leases(&home, settings.lease_reads).await?;
    let shared = share(&settings, &home, &storage, budgets, boot)?;
    let began = storage.living.union(&storage.dead).copied().collect();
    let living = std::mem::take(&mut storage.living);
    let (fatal, fatalities) = mpsc::unbounded_channel();
    let threads = Threads::start(&shared, storage, settings.workers, &fatal).map_err(trouble)?;

    // Ports. All are bound before anything is promised.
    let (shutdown, _) = watch::channel(false);
    let registry = Registry::new(descriptors.clients.min(budgets.clients), &budgets).of_node(node);
    let registry = Arc::new(registry);
    let ports = ports::bind_all(&settings, &registry, &shutdown).map_err(StartError)?;
    let readiness = readiness(shared.clone(), &home, &settings);

    // The node among nodes.
    let (incarnation, secret) = (home.identity().incarnation, NodeSecret(home.identity().secret));
    let this = Node { cluster: home.cluster(), incarnation, boot, secret };
    let ([quic, redis, cluster_port, http], zone) =
        (settings.announce.clone(), settings.zone.clone());
    let info = NodeInfo { incarnation, quic, redis, cluster_port, http, zone };
    let (plan, table) = (home.plan().cloned(), home.table());
    let dir = home.dir().to_owned();
    let home = Arc::new(home);
    let birthplace = Arc::new(Birthplace {
        shared: shared.clone(),
        home: home.clone(),
        info: info.clone(),
        boot,
        fatal,
        founders: settings.cluster.keys().copied().collect(),
        log: threads.log.clone(),
        host: OnceLock::new(),
        poller: OnceLock::new(),
        heard: watch::Sender::default(),
        founding: tokio::sync::Mutex::default(),
    });
    let admin = Arc::new(Admin {
        shared: shared.clone(),
        birthplace: birthplace.clone(),
        dir: dir.clone(),
        addresses: settings.announce.clone(),
        debug_commands: settings.debug_commands,
        routed: OnceLock::new(),
        meter: Arc::new(Meter::new(shared.clone(), page, dir.clone())),
        log_filter,
    });
    let (identities, identity) = watch::channel(identity);
    let web = Web::bind(&settings, admin.clone(), identity.clone(), readiness.clone());
    let web = web.await.map_err(trouble)?;
    let (gone, _) = broadcast::channel(64);
    let inbound = Arc::new(NodeInbound {
        shared: shared.clone(),
        birthplace: birthplace.clone(),
        admin: admin.clone(),
        registry,
        poller: OnceLock::new(),
        gone: gone.clone(),
        served: metrics::served(),
    });
    let options = Options {
        connection_window: u32::try_from(budgets.window).unwrap_or(u32::MAX),
        send_window: budgets.window as u64,
        ..Options::default()
    };
    let endpoint =
        Endpoint::bind(settings.listen[0], &identity.borrow(), this, options, inbound.clone());
    let endpoint = endpoint.map_err(trouble)?;
    let mut workers = Workers::new(&shared, settings.workers);
    let host = Arc::new(Host {
        shared: shared.clone(),
        endpoint: Arc::new(Mutex::new(Some(endpoint))),
        given: settings.cluster.clone(),
        log: threads.log.clone(),
        apply: threads.apply.clone(),
        arbiters: workers.arbiters(),
        incarnation,
        home: home.clone(),
        began: Mutex::new(Arc::new(began)),
        living: Mutex::new(living),
    });
    for (peer, address) in &settings.cluster {
        host.reach(*peer, address);
    }
    let _ = birthplace.host.set(host.clone());
    keep_renewed(&settings, host.clone(), identities, hangup);

    // Actors.
    let router = workers.route(&shared, getrandom::u64().map_err(trouble)?, &ports, &gone);
    actix_rt::spawn(old_disk::remember(shared.clone(), home.clone()));
    Warden::start_here(WardenSeed { shared: shared.clone(), log: threads.log.clone(), boot });
    let tables = threads.tables.clone();
    let seed = PollerSeed { shared: shared.clone(), host: host.clone(), tables, plan, table, info };
    let poller = Poller::start_here(seed, router.clone());
    let _ = birthplace.poller.set(poller.clone());
    let _ = inbound.poller.set(poller);
    let peers = settings.cluster.iter().filter(|(peer, _)| **peer != node);
    let given = peers.map(|(_, address)| address.clone()).collect();
    actix_rt::spawn(address::tell(birthplace.clone(), identity.clone(), given));
    actix_rt::spawn(join(birthplace, identity, settings.join));
    GcWorker::start_here(GcSeed {
        shared: shared.clone(),
        apply: threads.apply.clone(),
        state: threads.state.handle(),
        live: threads.live.clone(),
        room: threads.room.clone(),
        home,
        dir,
    });
    let (questions, asked) = mpsc::channel(QUESTIONS_MAX);
    let _ = admin.routed.set(questions);
    actix_rt::spawn(serve_routed(asked, router.clone(), shared));
    for port in ports {
        actix_rt::spawn(port.serve(router.clone()));
    }
    let help = || actix_rt::spawn(elastic::help(admin, router.clone(), web.board.clone()));
    let (helping, notice) = (settings.helper.then(help), settings.notice);
    web.serve(&shutdown);
    let [quic, redis, cluster, http] = &settings.announce;
    tracing::info!(%node, quic, redis, cluster, http, dir = %settings.data_dir.display(), "node is up");
    Ok(Running { host, router, workers, threads, readiness, helping, notice, shutdown, fatalities })
}

impl Running {
    /// Until somebody says stop.
    async fn serve(mut self, starting: Starting) -> Result<(), StartError> {
        let mut stops = starting.end();
        let systemd =
            Systemd::find().map_err(|error| trouble(format!("NOTIFY_SOCKET: {error}")))?;
        if let Some(systemd) = systemd.clone() {
            actix_rt::spawn(systemd.report(self.readiness.clone()));
        }
        let mut stopping = self.shutdown.subscribe();
        let why = tokio::select! {
            why = stops.next() => why,
            _ = stopping.wait_for(|stop| *stop) => "SHUTDOWN",
            fatality = self.fatalities.recv() => {
                // The disk cannot be trusted any more: nothing is flushed, nothing more is promised.
                let fatality = fatality.unwrap_or_default();
                tracing::error!("{fatality}; the node stops. Its peers go on without it");
                return Err(StartError(fatality));
            }
        };
        tracing::info!("stopping: {why}");
        if let Some(systemd) = systemd {
            systemd.stopping();
        }
        self.stop(why == "SIGTERM").await;
        tracing::info!("stopped");
        Ok(())
    }

    async fn stop(self, is_notice: bool) {
        if let Some(helping) = self.helping {
            helping.abort();
        }
        if let Some(notice) = self.notice.filter(|_| is_notice) {
            elastic::leave(&self.host.shared, &self.router, notice).await;
        }
        stop::stop(&self.host.shared).await;
        self.shutdown.send_replace(true);
        let endpoint = locked(&self.host.endpoint).take();
        if let Some(endpoint) = endpoint {
            endpoint.close(FAREWELL).await;
        }
        // From here on no actor runs: this thread is theirs.
        self.workers.stop();
        self.threads.stop();
    }
}

/// Notes on the disk whether replicas here promise leases.
async fn settle_leases(home: &Home, are_on: bool) -> Result<(), StartError> {
    if home.promises_leases() == are_on {
        return Ok(());
    }
    if !are_on {
        // Leaders may rely on what replicas here promised just before. From here on nobody does.
        tokio::time::sleep(limits::TICK * limits::ELECTION_TICKS).await;
    }
    home.set_promises_leases(are_on).map_err(trouble)
}

/// What all threads know, with this start among those that the disk remembers.
fn share(
    settings: &NodeSettings,
    home: &Home,
    storage: &Storage,
    budgets: Budgets,
    boot: BootId,
) -> Result<Arc<Shared>, StartError> {
    let mut shared = Shared::new(settings.node);
    shared.budgets = budgets;
    shared.hub = Hub::new(budgets.seldom);
    shared.porch = Porch::new(budgets.seldom);
    shared.disk.packs = storage.packs.clone();
    shared.disk.unreadable = storage.unreadable.clone();
    shared.disk.unsure.store(storage.unsure, Relaxed);
    shared.requests.on_leases.store(settings.lease_reads, Relaxed);
    shared.requests.thrift_millis.store(settings.thrift_millis, Relaxed);
    shared.transfers.set_rate(settings.snapshot_bytes_per_second);
    let mut boots = home.boots();
    boots.begins(boot, storage.found);
    home.remember_boots(&boots).map_err(trouble)?;
    let own = (settings.node, home.identity().incarnation);
    *shared.ages() = Ages::new(own, boots, storage.log.synced(), home.ages());
    Ok(Arc::new(shared))
}

/// Takes the node's certificates into use whenever there are new ones.
fn keep_renewed(
    settings: &NodeSettings,
    host: Arc<Host>,
    identities: watch::Sender<Identity>,
    hangup: Signal,
) {
    let (certs, role) = (settings.certs_dir.clone(), Role::Node(settings.node));
    let current = identities.borrow().clone();
    let renewal = Renewal {
        whose: "the QUIC port",
        current,
        load: move || Identity::load(&certs, role).map_err(|error| error.to_string()),
        serve: move |new: &Identity| {
            // Connections that stand would hide it until they are lost.
            new.check_authority().map_err(|error| error.to_string())?;
            let renewed = host.renew(new).map_err(|error| error.to_string());
            renewed.map(|()| drop(identities.send_replace(new.clone())))
        },
    };
    actix_rt::spawn(renewal.follow(hangup));
}

fn readiness(
    shared: Arc<Shared>,
    home: &Home,
    settings: &NodeSettings,
) -> Arc<dyn Fn() -> Readiness + Send + Sync> {
    let (disk, founds) = (home.identity().incarnation, !settings.cluster.is_empty());
    let judge = readiness::judge(shared.clone(), disk, founds);
    Arc::new(move || {
        let mut readiness = judge();
        if shared.closing.stopping.load(Relaxed) {
            readiness.reasons.push("stopping".into());
        }
        readiness
    })
}
