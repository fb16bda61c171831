//! The client itself: a command's way through its attempts, until it is settled or the time is over.

use super::attempt::{Verdict, judge};
use super::error::ClientError;
use super::nodes::Nodes;
use super::numbers::Numbers;
use super::open::{Open, Results, frame_of, portion, receipts};
use super::options::ClientOptions;
use super::pace::Pace;
use super::window::Window;
use crate::codec;
use crate::ids::TableVersion;
use crate::kv::{Command, Reply, ReplyError};
use crate::net::message::{AdminRequest, AdminResponse, TableAnswer};
use crate::net::tls::{Identity, Role};
use crate::time::UnixMillis;
use bytes::Bytes;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

/// A client of a cluster; see the [module](super). Cloning gives another handle on the same sessions.
#[derive(Clone)]
pub struct Client(Arc<Inner>);

struct Inner {
    role: Role,
    nodes: Nodes,
    numbers: Numbers,
    options: ClientOptions,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("options", &self.0.options).finish_non_exhaustive()
    }
}

impl Client {
    /// A client of the cluster whose nodes are at these QUIC addresses (`host:port`; one is enough, more are
    /// for the case that it is down). Connects to the first that answers.
    ///
    /// # Errors
    /// When the certificates cannot be used, or no node answers within the time of one call.
    pub async fn connect(
        endpoints: impl IntoIterator<Item = impl Into<String>>,
        identity: &Identity,
        options: ClientOptions,
    ) -> Result<Self, ClientError> {
        let endpoints: Vec<String> = endpoints.into_iter().map(Into::into).collect();
        if endpoints.is_empty() {
            return Err(ClientError::Setup("no endpoint was given".into()));
        }
        let random = getrandom::u64().map_err(|error| ClientError::Setup(error.to_string()))?;
        let client = Self(Arc::new(Inner {
            role: identity.role(),
            nodes: Nodes::new(endpoints, identity, options.first)?,
            numbers: Numbers::new(random),
            options,
        }));
        match client.0.nodes.choose(None, client.pace().left()).await {
            Ok(_) => Ok(client),
            Err(unreached) => Err(ClientError::Setup(unreached.reason)),
        }
    }

    /// Carries out any command that names a key. An error that the command itself gives is
    /// [`ClientError::Rejected`].
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn execute(&self, command: Command) -> Result<Reply, ClientError> {
        let mut replies = self.execute_all(vec![command]).await;
        replies.pop().expect("one for each command")
    }

    /// Carries out commands that are sent together: what became of each. They may be carried out in another order
    /// if some have to be sent again.
    ///
    /// More than 1,024, or than 64 MiB, go in portions, each with the time of one call. Behind one for which that
    /// was not enough, the rest is not done.
    pub async fn execute_all(&self, commands: Vec<Command>) -> Vec<Result<Reply, ClientError>> {
        let mut results = vec![None; commands.len()];
        let mut asks = Vec::with_capacity(commands.len());
        for (place, command) in commands.into_iter().enumerate() {
            // FUNCTION names a bucket in place of a key.
            let is_function = matches!(command, Command::Script(_)) && command.bucket().is_some();
            if command.first_key().is_none() && !is_function {
                let refusal = ReplyError::err("a command without a key");
                results[place] = Some(Err(ClientError::Rejected(refusal)));
            } else if matches!(self.0.role, Role::Node(_)) {
                let why = "a node's certificate reads and writes no keys; use a client's";
                results[place] = Some(Err(ClientError::NotDone(why.into())));
            } else {
                asks.push(Open::new(place, command));
            }
        }
        let mut rest = asks.into_iter();
        while rest.len() > 0 {
            let count = portion(rest.as_slice());
            let mut open = Vec::from_iter(rest.by_ref().take(count));
            let written = Vec::from_iter(open.iter().filter_map(Open::written));
            if let Err(reason) = self.attempts(&mut open, &mut results, self.pace()).await {
                open.into_iter()
                    .chain(&mut rest)
                    .for_each(|one| one.give_up(&reason, &mut results));
            }
            let mut receipts = receipts(written, &results);
            if !receipts.is_empty() {
                let mut unwanted = vec![None; receipts.len()];
                // Without them the replies are forgotten later.
                let _ = self.attempts(&mut receipts, &mut unwanted, Pace::brief()).await;
            }
        }
        results.into_iter().map(|result| result.expect("all are settled")).collect()
    }

    /// Sends commands until all are settled, or says why those that are left cannot be.
    async fn attempts<'a>(
        &'a self,
        open: &mut Vec<Open<'a>>,
        results: &mut Results,
        mut pace: Pace,
    ) -> Result<(), String> {
        let nodes = &self.0.nodes;
        let life = UnixMillis(wall_millis().saturating_add(self.0.options.life_millis()));
        for one in open.iter_mut().filter(|one| one.command.is_write()) {
            one.number = Some(self.0.numbers.take(life));
        }
        let (mut avoid, mut window) = (None, Window::ALL);
        while !pace.left().is_zero() {
            match nodes.choose(avoid, pace.left()).await {
                Err(unreached) if unreached.is_final => return Err(unreached.reason),
                Err(unreached) => pace.note(unreached.reason),
                Ok(node) => {
                    let sent = window.of(open.len());
                    let answer = nodes.request(node, frame_of(&open[..sent]), &pace).await;
                    let bytes = answer.as_ref().map_or(0, Bytes::len);
                    let verdicts = judge(answer.inspect_err(|it| pace.failed(it)), sent);
                    let verdicts = verdicts.unwrap_or_else(|all| vec![all; sent]);
                    let (before, mut verdicts) = (open.len(), verdicts.into_iter());
                    let mut trouble = String::new();
                    avoid = None;
                    open.retain_mut(|one| {
                        let Some(verdict) = verdicts.next() else { return true };
                        if let Verdict::Again { elsewhere, reason, .. } = &verdict {
                            avoid = avoid.or(elsewhere.then_some(node));
                            trouble.clone_from(reason);
                        }
                        one.stays_open(verdict, results)
                    });
                    if open.is_empty() {
                        return Ok(());
                    }
                    if !trouble.is_empty() {
                        pace.note(trouble);
                    }
                    window.note(before - open.len(), bytes);
                    if open.len() < before {
                        pace.got_on();
                    }
                }
            }
            pace.pause().await;
        }
        Err(pace.late())
    }

    /// Of a call that begins now.
    pub(super) fn pace(&self) -> Pace {
        Pace::new(self.0.options.timeout)
    }

    /// What the certificate allows.
    pub(super) fn role(&self) -> Role {
        self.0.role
    }

    /// A version of the config table, the newest for `None`.
    ///
    /// # Errors
    /// [`ClientError::Unanswered`] when no node can tell.
    pub async fn table(&self, version: Option<TableVersion>) -> Result<TableAnswer, ClientError> {
        match self.ask(&AdminRequest::Table(version)).await? {
            AdminResponse::Table(answer) => Ok(answer),
            _ => Err(ClientError::Unanswered("an answer that does not fit the question".into())),
        }
    }

    /// Asks any node a question that changes nothing, or may be asked twice without harm.
    ///
    /// # Errors
    /// [`ClientError::Unanswered`] when no node can answer: each was asked at least once, or the time of one
    /// call is over.
    pub async fn ask(&self, request: &AdminRequest) -> Result<AdminResponse, ClientError> {
        let nodes = &self.0.nodes;
        let frame = Bytes::from(codec::encode(request));
        let (mut pace, mut avoid, mut refusals) = (self.pace(), None, 0);
        loop {
            let trouble = match nodes.choose(avoid, pace.left()).await {
                Err(unreached) if unreached.is_final => {
                    return Err(ClientError::Unanswered(unreached.reason));
                }
                Err(unreached) => unreached.reason,
                Ok(node) => {
                    avoid = Some(node);
                    let answer = nodes.request(node, frame.clone(), &pace).await;
                    match answer.inspect_err(|it| pace.failed(it)) {
                        Err(error) => error.to_string(),
                        Ok(frame) => match codec::decode(&frame) {
                            Ok(AdminResponse::Failed(reason)) if refusals + 1 < nodes.len() => {
                                refusals += 1;
                                reason
                            }
                            Ok(AdminResponse::Failed(reason)) => {
                                return Err(ClientError::Unanswered(reason));
                            }
                            Ok(response) => return Ok(response),
                            Err(error) => format!("an answer that cannot be read: {error}"),
                        },
                    }
                }
            };
            pace.note(trouble);
            pace.pause().await;
            if pace.left().is_zero() {
                return Err(ClientError::Unanswered(pace.late()));
            }
        }
    }
}

fn wall_millis() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
