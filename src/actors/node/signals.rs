//! The signals that stop a node, also while it starts.
//!
//! The first process of a container gets no signal for which it has no handler (pid_namespaces(7)), and a start may
//! read its log for minutes.

use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// SIGTERM and SIGINT.
pub(super) struct Stops {
    terminate: Signal,
    interrupt: Signal,
}

impl Stops {
    /// Those from now on. A `Signal` outlives the runtime that has made it: any runtime's driver feeds it.
    fn new() -> io::Result<Self> {
        let terminate = signal(SignalKind::terminate())?;
        Ok(Self { terminate, interrupt: signal(SignalKind::interrupt())? })
    }

    /// The name of the next one.
    pub(super) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// While a node starts, they end the process at once: what a start does to the disk survives a crash.
pub(super) struct Starting {
    _is_over: oneshot::Sender<()>,
    later: Stops,
}

impl Starting {
    pub(super) fn begin() -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let (mut stops, later) = runtime.block_on(async {
            // It asks for new certificates, and must not end the process. Tokio never takes a handler back.
            drop(signal(SignalKind::hangup())?);
            io::Result::Ok((Stops::new()?, Stops::new()?))
        })?;
        let (is_over, over) = oneshot::channel();
        let watch = async move {
            tokio::select! {
                biased;
                _ = over => {}
                why = stops.next() => {
                    tracing::info!("stopped while it started: {why}");
                    std::process::exit(0);
                }
            }
        };
        std::thread::Builder::new()
            .name("starting".into())
            .spawn(move || runtime.block_on(watch))?;
        Ok(Self { _is_over: is_over, later })
    }

    /// The node sees to them itself from now on, also to one that has just come.
    pub(super) fn end(self) -> Stops {
        self.later
    }
}
