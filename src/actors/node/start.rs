//! Starting and stopping a node, in order.

use super::address;
use super::admin::{Admin, serve_routed};
use super::birth::Birthplace;
use super::certificates::{Renewal, acceptor};
use super::elastic;
use super::host::Host;
use super::inbound::{NodeInbound, watch_gone};
use super::join::join;
use super::memory::memory_limit;
use super::meter::Meter;
use super::readiness;
use super::scheduling;
use super::settings::{LogFilter, NodeSettings};
use super::stop;
use super::storage::Storage;
use super::systemd::Systemd;
use super::web::Web;
use crate::actors::apply::{Applier, ApplyCommand, ApplyInboxes, ApplyThread};
use crate::actors::gc::{GcSeed, GcWorker};
use crate::actors::liveness::{Warden, WardenSeed};
use crate::actors::metrics;
use crate::actors::old_disk;
use crate::actors::poller::{Poller, PollerSeed};
use crate::actors::process::Descriptors;
use crate::actors::redis::{Port, PortKind, PortSettings, Registry, bind};
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::actors::supervision::guarded;
use crate::actors::threads::{LogHandle, NodeLogEvents, NodeSink, NodeStateEvents};
use crate::age::Ages;
use crate::budgets::{Budgets, MEMORY_MIN};
use crate::ids::BootId;
use crate::limits;
use crate::net::http::Readiness;
use crate::net::message::Answer;
use crate::net::quic::{Endpoint, Node, NodeSecret, Options};
use crate::net::tls::{Identity, Role};
use crate::rows::RowGeneration;
use crate::shard::NodeInfo;
use crate::store::home::Home;
use crate::store::state::{Overlay, OverlayRoom, StateThread};
use crate::store::wal::LogThread;
use actix_rt::{Arbiter, System};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{broadcast, mpsc, watch};

/// Questions of admins that wait for a router.
const QUESTIONS_MAX: usize = 1024;
/// How long a stopping node waits for its peers to hear of it.
const FAREWELL: Duration = Duration::from_millis(500);
/// So many threads apply entries of data groups, also where there are few processors: a long script of one
/// group then does not hold up all others.
const APPLY_THREADS_MIN: u16 = 2;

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
    if let Err(error) = scheduling::in_batches() {
        tracing::info!("the threads are scheduled as any other: {error}");
    }
    let descriptors = Descriptors::take();
    let budgets = budgets(settings.memory);
    let page = metrics::install().map_err(trouble)?;
    metrics::program(settings.node);
    let home = Home::open(&settings.data_dir, settings.node).map_err(trouble)?;
    let identity =
        Identity::load(&settings.certs_dir, Role::Node(settings.node)).map_err(trouble)?;
    let storage = Storage::open(&home, &settings, descriptors, &budgets).map_err(StartError)?;
    let serving =
        serve(settings, home, identity, storage, (page, log_filter), descriptors, budgets);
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
    } else {
        tracing::info!("up to {} MiB of memory", memory / MIB);
    }
    Budgets::of(memory)
}

#[expect(clippy::too_many_lines, reason = "one step after the other, each once")]
async fn serve(
    settings: NodeSettings,
    home: Home,
    identity: Identity,
    storage: Storage,
    (page, log_filter): (metrics::Page, Box<dyn LogFilter>),
    descriptors: Descriptors,
    budgets: Budgets,
) -> Result<(), StartError> {
    // From here on it does not end the node.
    let quic_hangup = signal(SignalKind::hangup()).map_err(trouble)?;
    let node = settings.node;
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(trouble)?;
    let number = u128::from_le_bytes(random);
    let boot = BootId(u64::try_from(number >> 64).expect("sixty-four bits"));
    let client = u64::try_from(number & u128::from(u64::MAX)).expect("sixty-four bits");

    match (home.promises_leases(), settings.lease_reads) {
        (false, true) => home.set_promises_leases(true).map_err(trouble)?,
        (true, false) => {
            // Leaders may rely on what replicas here promised just before. From here on nobody does.
            tokio::time::sleep(limits::TICK * limits::ELECTION_TICKS).await;
            home.set_promises_leases(false).map_err(trouble)?;
        }
        (true, true) | (false, false) => {}
    }

    // Threads.
    let mut shared = Shared::new(node);
    shared.budgets = budgets;
    shared.disk.packs = storage.packs;
    let shared = Arc::new(shared);
    shared.requests.on_leases.store(settings.lease_reads, Relaxed);
    shared.disk.unsure.store(storage.unsure, Relaxed);
    let mut boots = home.boots();
    boots.begins(boot, storage.found);
    home.remember_boots(&boots).map_err(trouble)?;
    let own = (node, home.identity().incarnation);
    *shared.ages() = Ages::new(own, boots, storage.log.synced(), home.ages());
    shared.transfers.set_rate(settings.snapshot_bytes_per_second);
    let (fatal, mut fatalities) = mpsc::unbounded_channel();
    let (tables, newest_table) = watch::channel(None);
    let apply = ApplyInboxes::new(settings.workers.max(APPLY_THREADS_MIN));
    let state_events = NodeStateEvents::new(apply.clone(), fatal.clone());
    let state_thread =
        StateThread::spawn(storage.state.clone(), Box::new(state_events)).map_err(trouble)?;
    let room = Arc::new(OverlayRoom::new(budgets.overlay, budgets.row_cache));
    let mut apply_threads = Vec::new();
    for (id, inbox) in apply.all() {
        let (state, tables) = (state_thread.handle(), tables.clone());
        let sink = NodeSink::new(shared.clone(), state, tables, fatal.clone());
        let overlay = Overlay::one_of(id, storage.state.clone(), room.clone());
        let applier = Applier::new(overlay, storage.live.clone(), sink);
        apply_threads.push(ApplyThread::spawn(applier, inbox.clone()).map_err(trouble)?);
    }
    let dead = storage.dead;
    for group in dead.iter().copied() {
        // The rows of what died here go, also if the process ended before they did.
        let (newest_rows, reply) = (RowGeneration(0), Box::new(drop));
        apply.of(group).push(ApplyCommand::Reset { group, newest_rows, reply });
    }
    let log_events = NodeLogEvents::new(shared.clone(), fatal.clone());
    let log_thread = LogThread::spawn(storage.log, Box::new(log_events)).map_err(trouble)?;
    let log = LogHandle::new(log_thread.handle());

    // Ports. All are bound before anything is promised.
    let (shutdown, mut stopping) = watch::channel(false);
    let tls = settings.redis_tls.clone().map(|files| acceptor("the Redis ports", files));
    let tls = tls.transpose().map_err(trouble)?;
    let port_settings =
        PortSettings { password: settings.password.clone(), tls, shutdown: shutdown.clone() };
    let [quic_address, plain_address, cluster_address, _] = settings.listen;
    let registry = Arc::new(Registry::new(descriptors.clients.min(budgets.clients), &budgets));
    let cannot = |what: &str, address, error| {
        StartError(format!("cannot listen for {what} on {address}: {error}"))
    };
    let plain = bind(plain_address, PortKind::Plain, port_settings.clone(), registry.clone())
        .map_err(|error| cannot("Redis", plain_address, error))?;
    let bind_cluster = |address| {
        bind(address, PortKind::Cluster, port_settings.clone(), registry.clone())
            .map_err(|error| cannot("Redis (cluster port)", address, error))
    };
    let mut ports = vec![plain, bind_cluster(cluster_address)?];
    if let Some(published) = settings.published.clone() {
        let port = bind_cluster(published.listen)?;
        ports.push(port.published_at(published.addresses.into()));
    }
    let readiness = readiness(shared.clone(), &home, &settings);

    // The node among nodes.
    let [quic, redis, cluster_port, http_announced] = settings.announce.clone();
    let info = NodeInfo {
        incarnation: home.identity().incarnation,
        quic,
        redis,
        cluster_port,
        http: http_announced,
        zone: settings.zone.clone(),
    };
    let (plan, table) = (home.plan().cloned(), home.table().cloned().map(Arc::new));
    let of_cluster = home.cluster();
    let secret = NodeSecret(home.identity().secret);
    let dir = home.dir().to_owned();
    let home = Arc::new(Mutex::new(home));
    let birthplace = Arc::new(Birthplace {
        shared: shared.clone(),
        home: home.clone(),
        info: info.clone(),
        founders: settings.cluster.keys().copied().collect(),
        log: log.clone(),
        host: OnceLock::new(),
        poller: OnceLock::new(),
        heard: Mutex::new(BTreeMap::new()),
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
        poller: OnceLock::new(),
        gone: gone.clone(),
        served: metrics::served(),
    });
    let this = Node { cluster: of_cluster, incarnation: info.incarnation, boot, secret };
    let options = Options {
        connection_window: u32::try_from(budgets.window).unwrap_or(u32::MAX),
        send_window: budgets.window as u64,
        ..Options::default()
    };
    let endpoint = Endpoint::bind(quic_address, &identity.borrow(), this, options, inbound.clone())
        .map_err(trouble)?;

    // Workers: this thread is the first.
    let others: Vec<Arbiter> =
        (1..settings.workers).map(|_| Arbiter::with_tokio_rt(scheduling::runtime)).collect();
    let mut arbiters = vec![Arbiter::current()];
    arbiters.extend(others.iter().map(Arbiter::handle));
    let mut inboxes = Vec::new();
    let mut waiting = Vec::new();
    for _ in &arbiters {
        let (inbox, answers) = mpsc::unbounded_channel();
        inboxes.push(inbox);
        waiting.push(answers);
    }
    shared.set_workers(inboxes);
    let host = Arc::new(Host {
        shared: shared.clone(),
        endpoint: Arc::new(Mutex::new(Some(endpoint))),
        given: settings.cluster.clone(),
        log,
        apply: apply.clone(),
        arbiters: arbiters.clone(),
        incarnation: info.incarnation,
        home: home.clone(),
        began: Mutex::new(Arc::new(storage.living.union(&dead).copied().collect())),
        living: Mutex::new(storage.living),
    });
    for (peer, address) in &settings.cluster {
        host.reach(*peer, address);
    }
    let _ = birthplace.host.set(host.clone());
    let (certs, renewed) = (settings.certs_dir.clone(), host.clone());
    let renewal = Renewal {
        whose: "the QUIC port",
        current: identity.borrow().clone(),
        load: move || Identity::load(&certs, Role::Node(node)).map_err(|error| error.to_string()),
        serve: move |new: &Identity| {
            let renewed = renewed.renew(new).map_err(|error| error.to_string());
            renewed.map(|()| drop(identities.send_replace(new.clone())))
        },
    };
    actix_rt::spawn(renewal.follow(quic_hangup));

    let mut waiting = waiting.into_iter();
    let router = Router::new(shared.clone(), 0, client);
    worker(router.clone(), waiting.next().expect("one for each worker"), &gone);
    for (index, arbiter) in (1..).zip(&arbiters[1..]) {
        let answers = waiting.next().expect("one for each worker");
        let (shared, gone) = (shared.clone(), gone.clone());
        let ports: Vec<_> = ports.iter().map(Port::share).collect();
        arbiter.spawn_fn(move || {
            let router = Router::new(shared, index, client.wrapping_add(index.into()));
            worker(router.clone(), answers, &gone);
            for port in ports.into_iter().flatten() {
                actix_rt::spawn(port.serve(router.clone()));
            }
        });
    }
    actix_rt::spawn(old_disk::remember(shared.clone(), home.clone()));
    let seed = PollerSeed {
        shared: shared.clone(),
        host: host.clone(),
        tables: newest_table,
        plan,
        table,
        info,
    };
    Warden::start_here(WardenSeed { shared: shared.clone(), log: host.log.clone(), boot });
    let poller = Poller::start_here(seed, router.clone());
    let _ = birthplace.poller.set(poller.clone());
    let _ = inbound.poller.set(poller);
    let peers = settings.cluster.iter().filter(|(peer, _)| **peer != node);
    let given = peers.map(|(_, address)| address.clone()).collect();
    actix_rt::spawn(address::tell(birthplace.clone(), identity.clone(), given));
    if !settings.join.is_empty() {
        actix_rt::spawn(join(birthplace.clone(), identity, settings.join, fatal));
    }
    GcWorker::start_here(GcSeed {
        shared: shared.clone(),
        apply,
        state: state_thread.handle(),
        live: storage.live,
        home,
        dir,
    });
    let (questions, asked) = mpsc::channel(QUESTIONS_MAX);
    let _ = admin.routed.set(questions);
    actix_rt::spawn(serve_routed(asked, router.clone(), shared.clone()));
    for port in ports {
        actix_rt::spawn(port.serve(router.clone()));
    }
    let help = || actix_rt::spawn(elastic::help(admin, router.clone(), web.board.clone()));
    let helping = settings.helper.then(help);
    web.serve(&shutdown);
    let [quic, redis, cluster, http] = &settings.announce;
    tracing::info!(%node, quic, redis, cluster, http, dir = %settings.data_dir.display(), "node is up");

    // Until somebody says stop.
    let mut terminate = signal(SignalKind::terminate()).map_err(trouble)?;
    let systemd = Systemd::find().map_err(|error| trouble(format!("NOTIFY_SOCKET: {error}")))?;
    if let Some(systemd) = systemd.clone() {
        actix_rt::spawn(systemd.report(readiness));
    }
    let ended = tokio::select! {
        _ = terminate.recv() => Ok("SIGTERM"),
        _ = tokio::signal::ctrl_c() => Ok("SIGINT"),
        _ = stopping.wait_for(|stop| *stop) => Ok("SHUTDOWN"),
        fatality = fatalities.recv() => Err(fatality.unwrap_or_default()),
    };
    let is_notice = ended == Ok("SIGTERM");
    match ended {
        Ok(why) => tracing::info!("stopping: {why}"),
        Err(fatality) => {
            // The disk cannot be trusted any more: nothing is flushed, nothing more is promised.
            tracing::error!("{fatality}; the node stops. Its peers go on without it");
            return Err(StartError(fatality));
        }
    }
    if let Some(systemd) = systemd {
        systemd.stopping();
    }
    if let Some(helping) = helping {
        helping.abort();
    }
    if let (Some(notice), true) = (settings.notice, is_notice) {
        elastic::leave(&shared, &router, notice).await;
    }
    stop::stop(&shared).await;
    shutdown.send_replace(true);
    let endpoint = host.endpoint.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take();
    if let Some(endpoint) = endpoint {
        endpoint.close(FAREWELL).await;
    }
    // From here on no actor runs: this thread is theirs.
    for arbiter in others {
        arbiter.stop();
    }
    apply_threads.into_iter().for_each(ApplyThread::stop);
    log_thread.stop();
    state_thread.stop();
    tracing::info!("stopped");
    Ok(())
}

/// What runs on every worker thread besides its actors and connections.
fn worker(
    router: Router,
    mut answers: mpsc::UnboundedReceiver<Vec<Answer>>,
    gone: &broadcast::Sender<crate::ids::NodeId>,
) {
    actix_rt::spawn(watch_gone(gone.subscribe(), router.clone()));
    actix_rt::spawn(async move {
        while let Some(batch) = answers.recv().await {
            // A panic over one answer must not keep all later ones from their askers.
            if let Err(panicked) = guarded(|| router.answered(batch)) {
                tracing::error!("answers were lost in a panic: {}", panicked.0);
            }
        }
    });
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
