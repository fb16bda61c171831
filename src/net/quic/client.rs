//! The asking side of connections for requests: admins, native clients, and nodes that ask as such.
//!
//! One connection, made when first needed and again when lost. Errors keep "certainly not done" and
//! "outcome unknown" apart: a request is acted upon only once its whole frame has arrived.

use super::dial::{first, resolve};
use super::handshake::{GreetError, Me, close, describe, greet};
use super::options::{Allows, HANDSHAKE_TIMEOUT, Options};
use super::patience::Patience;
use super::socket;
use super::stream::{FrameStream, ReadFault};
use crate::ids::{BootId, ClusterId, Incarnation, NodeId};
use crate::limits::FRAME_BYTES_MAX;
use crate::net::tls::{self, Identity, Role};
use crate::net::wire::{CloseCode, CloseReason, FrameError, Kind, Purpose, header};
use bytes::Bytes;
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{ClientConfig, Connection, EndpointConfig, SendStream, TokioRuntime, VarInt};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{sleep_until, timeout, timeout_at};

/// The name asked for when it is not known which node will answer; no certificate is held against it.
const ANY_NODE: &str = "node.eraft";
/// Larger requests are written one after the other, bytes. Of the others as many as may be open fill half of a
/// node's smallest window.
const SMALL_BYTES_MAX: usize = 32 * 1024;
/// A name server is not blamed for a look-up that has had less time.
const LOOKUP_SLOW: Duration = Duration::from_millis(250);

/// Why there is no client.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No UDP socket could be had.
    #[error("cannot open a UDP socket: {0}")]
    Socket(#[from] io::Error),
    /// The certificates cannot be used.
    #[error("cannot use the certificates: {0}")]
    Tls(String),
}

/// Why a request has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The node could not be reached. The request was not sent.
    #[error("cannot reach {address}: {reason}")]
    Unreachable {
        /// The node's address.
        address: String,
        /// Why.
        reason: String,
    },
    /// The node refused the connection, or is not who it should be. The request was not sent.
    #[error("{address} refused: {refusal}")]
    Refused {
        /// The node's address.
        address: String,
        /// Why.
        refusal: CloseReason,
    },
    /// The request is larger than any node would take. It was not sent.
    #[error("a request of {0} bytes is larger than {FRAME_BYTES_MAX}")]
    TooLong(usize),
    /// The time was over before the request was sent.
    #[error("no connection to {0} in time")]
    TimedOutUnsent(String),
    /// The time was over before the answer came. Whether the request was done is unknown.
    #[error("no answer from {0} in time")]
    TimedOut(String),
    /// The connection was lost before the answer came. Whether the request was done is unknown.
    #[error("the connection to {address} was lost: {reason}")]
    Lost {
        /// The node's address.
        address: String,
        /// Why.
        reason: String,
    },
    /// What came is no answer. Whether the request was done is unknown.
    #[error("{address} sent a broken answer: {reason}")]
    Broken {
        /// The node's address.
        address: String,
        /// What was wrong with it.
        reason: String,
    },
}

impl RequestError {
    /// Whether the request may have been done all the same.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        match self {
            Self::Unreachable { .. }
            | Self::Refused { .. }
            | Self::TooLong(_)
            | Self::TimedOutUnsent(_) => false,
            Self::TimedOut(_) | Self::Lost { .. } | Self::Broken { .. } => true,
        }
    }
}

#[derive(Clone)]
struct Connected {
    connection: Connection,
    node: NodeId,
}

/// Asks one node. Must be made and used on a tokio runtime.
pub struct Client {
    address: String,
    expect: Option<NodeId>,
    me: Me,
    dialing: ClientConfig,
    /// One per address family, made when needed.
    quinn: [Mutex<Option<quinn::Endpoint>>; 2],
    standing: Mutex<Option<Connected>>,
    /// The last look-up of its name was slow, and has not ended.
    is_unresolved: AtomicBool,
    /// A node reads only so many bytes of requests at a time. Those that wait there fill the connection's window,
    /// so that the rest of those that it has begun to read would never come.
    writing: Mutex<()>,
}

impl Client {
    /// A client of the node at `address` (`host:port`), which has to be `expect` if that is given, and
    /// a node of the same authority in any case. Nothing is sent before the first request.
    ///
    /// # Errors
    /// When the certificates cannot be used.
    pub fn new(
        address: impl Into<String>,
        identity: &Identity,
        expect: Option<NodeId>,
        cluster: Option<ClusterId>,
    ) -> Result<Self, ClientError> {
        let tls_error = |error: &dyn std::fmt::Display| ClientError::Tls(error.to_string());
        let config = tls::client_config(identity).map_err(|error| tls_error(&error))?;
        let config = QuicClientConfig::try_from(config).map_err(|error| tls_error(&error))?;
        let mut dialing = ClientConfig::new(Arc::new(config));
        dialing.transport_config(Options::default().transport(Allows::Nothing));
        Ok(Self {
            address: address.into(),
            expect,
            me: Me::new(identity.role(), Incarnation(0), BootId(0), cluster),
            dialing,
            quinn: [Mutex::new(None), Mutex::new(None)],
            standing: Mutex::new(None),
            is_unresolved: AtomicBool::new(false),
            writing: Mutex::new(()),
        })
    }

    /// The same, of a node that tells which disk it has, and which process it is.
    #[must_use]
    pub fn of_process(mut self, disk: Incarnation, boot: BootId) -> Self {
        (self.me.incarnation, self.me.boot) = (disk, boot);
        self
    }

    /// Where it asks.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Connects, if that is not done yet, and says which node answered.
    ///
    /// # Errors
    /// When the node cannot be reached or is refused.
    pub async fn connect(&self, within: Duration) -> Result<NodeId, RequestError> {
        let standing = timeout(within, self.stand());
        match standing.await {
            Ok(standing) => standing.map(|standing| standing.node),
            Err(_) => Err(self.late()),
        }
    }

    /// Why there is no connection when the time is over.
    pub(crate) fn late(&self) -> RequestError {
        let address = self.address.clone();
        if self.is_unresolved.load(Relaxed) {
            let reason = "its name was not resolved in time; check this machine's name servers";
            return RequestError::Unreachable { address, reason: reason.into() };
        }
        RequestError::TimedOutUnsent(address)
    }

    /// Sends a request and waits for its answer of one frame.
    ///
    /// # Errors
    /// See [`RequestError`]; [`RequestError::outcome_unknown`] says whether it may have been done.
    pub async fn request(
        &self,
        frame: impl Into<Bytes>,
        within: Duration,
    ) -> Result<Bytes, RequestError> {
        self.request_with(frame.into(), within, within).await
    }

    /// The same, given up early when nothing has got on for the time of `patience`. What is still on its way is waited
    /// for: it would only have to go again.
    pub(crate) async fn request_with(
        &self,
        frame: Bytes,
        within: Duration,
        patience: Duration,
    ) -> Result<Bytes, RequestError> {
        let mut answers = self.ask_with(frame, within, patience).await?;
        match answers.next().await? {
            Some(answer) => Ok(answer),
            None => Err(answers.broken("it has no frame")),
        }
    }

    /// Sends a request whose answer may be many frames. `within` is the time for all of it.
    ///
    /// # Errors
    /// When the request was not sent.
    pub async fn ask(
        &self,
        frame: impl Into<Bytes>,
        within: Duration,
    ) -> Result<Answers, RequestError> {
        self.ask_with(frame.into(), within, within).await
    }

    /// The same with a patience, as in [`Self::request_with`].
    pub(super) async fn ask_with(
        &self,
        frame: Bytes,
        within: Duration,
        patience: Duration,
    ) -> Result<Answers, RequestError> {
        if frame.len() > FRAME_BYTES_MAX {
            return Err(RequestError::TooLong(frame.len()));
        }
        let (is_large, address) = (frame.len() > SMALL_BYTES_MAX, self.address.clone());
        let sent_bytes = || if is_large { self.sent_bytes() } else { 0 };
        let mut patience = Patience::new(within, patience, sent_bytes());
        let mut sending = pin!(self.send(frame));
        loop {
            if let Ok(sent) = timeout_at(patience.next_look(), &mut sending).await {
                let (request, stream, connection) = sent?;
                patience.got_on();
                let request = is_large.then_some(request);
                return Ok(Answers { stream, connection, request, patience, address });
            }
            if !patience.goes_on_by(sent_bytes()) {
                return Err(self.late());
            }
        }
    }

    /// What the present connection has sent, for whichever request.
    fn sent_bytes(&self) -> u64 {
        let standing = self.standing.try_lock().ok().and_then(|standing| standing.clone());
        standing.map_or(0, |standing| standing.connection.stats().udp_tx.bytes)
    }

    /// Closes the connection and waits, `bound` at most, until the node has been told.
    pub async fn close(self, bound: Duration) {
        for quinn in self.quinn {
            if let Some(quinn) = quinn.into_inner() {
                quinn.close(VarInt::from_u32(CloseCode::Closing.number()), b"done");
                let _ = timeout(bound, quinn.wait_idle()).await;
            }
        }
    }

    /// Ends when it has heard that its connection is closed.
    #[cfg(test)]
    pub(super) async fn closed(&self) {
        let standing = self.standing.lock().await.clone();
        standing.expect("it was connected").connection.closed().await;
    }

    /// Sends a whole request. Whatever error this gives, or if it is dropped: the node did not get all
    /// of it.
    async fn send(
        &self,
        frame: Bytes,
    ) -> Result<(SendStream, FrameStream, Connection), RequestError> {
        let _turn =
            if frame.len() > SMALL_BYTES_MAX { Some(self.writing.lock().await) } else { None };
        let mut last = None;
        // A connection that stood may turn out to be dead; a second one is fresh.
        for _ in 0..2 {
            let connection = self.stand().await?.connection;
            let sent = async {
                let (mut send, receive) =
                    connection.open_bi().await.map_err(|error| describe(&error))?;
                let mut chunks =
                    [Bytes::copy_from_slice(&header(Kind::Data, frame.len())), frame.clone()];
                send.write_all_chunks(&mut chunks).await.map_err(|error| error.to_string())?;
                let _ = send.finish();
                Ok::<_, String>((send, FrameStream::new(receive, FRAME_BYTES_MAX)))
            };
            match sent.await {
                Ok((send, receive)) => return Ok((send, receive, connection)),
                Err(reason) => last = Some(reason),
            }
        }
        let address = self.address.clone();
        Err(RequestError::Unreachable { address, reason: last.unwrap_or_default() })
    }

    async fn stand(&self) -> Result<Connected, RequestError> {
        let mut standing = self.standing.lock().await;
        if let Some(standing) = &*standing
            && standing.connection.close_reason().is_none()
        {
            return Ok(standing.clone());
        }
        let address = self.address.clone();
        let found = self.look_up().await;
        let dial = async { self.dial(found.map_err(GreetError::Lost)?).await };
        match timeout(HANDSHAKE_TIMEOUT, dial).await {
            Ok(Ok(fresh)) => Ok(standing.insert(fresh).clone()),
            Ok(Err(GreetError::Refused(refusal) | GreetError::RefusedByPeer(refusal))) => {
                Err(RequestError::Refused { address, refusal })
            }
            Ok(Err(GreetError::Lost(reason))) => Err(RequestError::Unreachable { address, reason }),
            Err(_) => Err(RequestError::Unreachable { address, reason: "no answer".to_owned() }),
        }
    }

    /// It has the caller's time, not the handshake's: a name server that is down takes 5 s (resolv.conf(5)).
    async fn look_up(&self) -> Result<Vec<SocketAddr>, String> {
        let mut lookup = pin!(resolve(&self.address, false));
        let found = match timeout(LOOKUP_SLOW, &mut lookup).await {
            Ok(found) => found,
            Err(_) => {
                self.is_unresolved.store(true, Relaxed);
                lookup.await
            }
        };
        self.is_unresolved.store(false, Relaxed);
        found
    }

    async fn dial(&self, addresses: Vec<SocketAddr>) -> Result<Connected, GreetError> {
        let lost = |error: &dyn std::fmt::Display| GreetError::Lost(error.to_string());
        let (mut ways, mut trouble) = (Vec::new(), None);
        for address in addresses {
            match self.endpoint(address).await {
                Ok(quinn) => ways.push((quinn, address)),
                // A machine without IPv6.
                Err(error) => trouble = Some(lost(&error)),
            }
        }
        if let (true, Some(trouble)) = (ways.is_empty(), trouble) {
            return Err(trouble);
        }
        let dial = |(quinn, address): &(quinn::Endpoint, SocketAddr)| {
            quinn.connect_with(self.dialing.clone(), *address, ANY_NODE)
        };
        let connection = first(ways.iter().map(dial)).await?;
        let told = connection.clone();
        match greet(connection, &self.me, self.expect, Purpose::Requests, None).await {
            Ok(greeted) => {
                let Role::Node(node) = greeted.hello.from else {
                    unreachable!("checked with the hello")
                };
                Ok(Connected { connection: greeted.connection, node })
            }
            Err(error) => {
                if let GreetError::Refused(refusal) = &error {
                    close(&told, refusal);
                }
                Err(error)
            }
        }
    }

    async fn endpoint(&self, to: SocketAddr) -> io::Result<quinn::Endpoint> {
        let mut place = self.quinn[usize::from(to.is_ipv6())].lock().await;
        if let Some(quinn) = &*place {
            return Ok(quinn.clone());
        }
        let any: SocketAddr = match to {
            SocketAddr::V4(_) => ([0, 0, 0, 0], 0).into(),
            SocketAddr::V6(_) => ([0u16; 8], 0).into(),
        };
        let socket = socket::bind(any)?;
        let quinn =
            quinn::Endpoint::new(EndpointConfig::default(), None, socket, Arc::new(TokioRuntime))?;
        Ok(place.insert(quinn).clone())
    }
}

/// The frames of an answer, as they come.
pub struct Answers {
    stream: FrameStream,
    connection: Connection,
    /// A large request that has not arrived whole yet: QUIC takes megabytes at once, and sends them later.
    request: Option<SendStream>,
    patience: Patience,
    address: String,
}

impl Answers {
    /// The next frame, `None` after the last.
    ///
    /// # Errors
    /// When the time is over, the connection is lost, or the answer is malformed.
    pub async fn next(&mut self) -> Result<Option<Bytes>, RequestError> {
        loop {
            match self.stream.next_frame() {
                Ok(Some((Kind::Data, payload))) => return Ok(Some(payload)),
                Ok(Some((kind, _))) => return Err(self.broken(&format!("a {kind:?} frame"))),
                Ok(None) => {}
                Err(error) => return Err(self.frame_error(error)),
            }
            match self.fill().await? {
                Ok(true) => self.patience.received(self.stream.received_bytes()),
                Ok(false) if self.stream.is_between_frames() => return Ok(None),
                Ok(false) => return Err(self.broken("it ends within a frame")),
                Err(ReadFault::Frame(error)) => return Err(self.frame_error(error)),
                Err(ReadFault::Lost) => {
                    let reason = match self.connection.close_reason() {
                        Some(error) => describe(&error),
                        None => "the request was given up".to_owned(),
                    };
                    return Err(RequestError::Lost { address: self.address.clone(), reason });
                }
            }
        }
    }

    /// [`FrameStream::fill`], for as long as it is worth waiting.
    async fn fill(&mut self) -> Result<Result<bool, ReadFault>, RequestError> {
        while let Some(request) = &mut self.request {
            tokio::select! {
                biased;
                filled = self.stream.fill() => return Ok(filled),
                // All of it is acknowledged (`SendStream::stopped`), or never will be.
                _ = request.stopped() => {
                    self.request = None;
                    self.patience.got_on();
                }
                () = sleep_until(self.patience.next_look()) => {
                    if !self.patience.goes_on_by(self.connection.stats().udp_tx.bytes) {
                        // The rest must not be in the way of its retry.
                        let _ = request.reset(VarInt::from_u32(CloseCode::Closing.number()));
                        return Err(RequestError::TimedOut(self.address.clone()));
                    }
                }
            }
        }
        let filled = timeout_at(self.patience.until(), self.stream.fill()).await;
        filled.map_err(|_| RequestError::TimedOut(self.address.clone()))
    }

    fn broken(&self, reason: &str) -> RequestError {
        RequestError::Broken { address: self.address.clone(), reason: reason.to_owned() }
    }

    fn frame_error(&self, error: FrameError) -> RequestError {
        self.broken(&error.to_string())
    }
}
