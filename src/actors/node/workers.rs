//! The threads on which actors and clients' connections run. Each has a router of its own.

use super::inbound::watch_gone;
use super::scheduling;
use crate::actors::redis::Port;
use crate::actors::router::Router;
use crate::actors::shared::Shared;
use crate::actors::supervision::guarded;
use crate::ids::NodeId;
use crate::net::message::Answer;
use actix_rt::{Arbiter, ArbiterHandle};
use std::sync::Arc;
use tokio::sync::{broadcast, mpsc};

type Answers = mpsc::UnboundedReceiver<Vec<Answer>>;

/// See the module's first line. The thread that makes them is the first.
pub(super) struct Workers {
    others: Vec<Arbiter>,
    /// Of each, until it has a router.
    answers: Vec<Answers>,
}

impl Workers {
    pub(super) fn new(shared: &Shared, count: u16) -> Self {
        let others =
            Vec::from_iter((1..count).map(|_| Arbiter::with_tokio_rt(scheduling::runtime)));
        let (inboxes, answers) = (0..=others.len()).map(|_| mpsc::unbounded_channel()).unzip();
        shared.set_workers(inboxes);
        Self { others, answers }
    }

    pub(super) fn arbiters(&self) -> Vec<ArbiterHandle> {
        std::iter::once(Arbiter::current()).chain(self.others.iter().map(Arbiter::handle)).collect()
    }

    /// Gives each its router, and lets the others serve the ports. Answers this thread's router. Their sessions are
    /// named from `client` on.
    pub(super) fn route(
        &mut self,
        shared: &Arc<Shared>,
        client: u64,
        ports: &[Port],
        gone: &broadcast::Sender<NodeId>,
    ) -> Router {
        let mut answers = self.answers.drain(..);
        let router = Router::new(shared.clone(), 0, client);
        feed(router.clone(), answers.next().expect("one for each worker"), gone);
        for ((index, arbiter), answers) in (1..).zip(&self.others).zip(answers) {
            let (shared, gone) = (shared.clone(), gone.clone());
            let ports: Vec<_> = ports.iter().map(Port::share).collect();
            arbiter.spawn_fn(move || {
                let router = Router::new(shared, index, client.wrapping_add(index.into()));
                feed(router.clone(), answers, &gone);
                for port in ports.into_iter().flatten() {
                    actix_rt::spawn(port.serve(router.clone()));
                }
            });
        }
        router
    }

    /// Ends all but this thread.
    pub(super) fn stop(self) {
        for arbiter in self.others {
            arbiter.stop();
        }
    }
}

/// Brings a router its answers, and tells it of nodes that are gone.
fn feed(router: Router, mut answers: Answers, gone: &broadcast::Sender<NodeId>) {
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
