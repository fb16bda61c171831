//! What answers requests beyond probes and metrics, and the bodies that go in and out.

use bytes::Bytes;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use hyper::{Request, Response, StatusCode};
use std::convert::Infallible;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// The largest body of a request: room for a list of all buckets, one by one.
const BODY_BYTES_MAX: usize = 128 * 1024;

/// Takes a whole request and its sender, and answers in a task of its own.
pub type Site = Arc<dyn Fn(Request<Bytes>, IpAddr) -> JoinHandle<Response<Body>> + Send + Sync>;

/// The body of an answer.
#[derive(Debug)]
pub enum Body {
    /// All of it; empty once it is sent.
    Whole(Bytes),
    /// Pieces for as long as they come, and are read.
    Stream(mpsc::Receiver<Bytes>),
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let piece = match self.get_mut() {
            Self::Whole(all) => Poll::Ready((!all.is_empty()).then(|| std::mem::take(all))),
            Self::Stream(pieces) => pieces.poll_recv(context),
        };
        piece.map(|piece| piece.map(|piece| Ok(Frame::data(piece))))
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(all) => SizeHint::with_exact(all.len() as u64),
            Self::Stream(_) => SizeHint::default(),
        }
    }
}

/// Reads the request to its end, and has the site answer it.
pub(super) async fn visit(
    site: &Site,
    request: Request<Incoming>,
    from: IpAddr,
) -> Result<Response<Body>, StatusCode> {
    let (head, mut incoming) = request.into_parts();
    let mut body = Vec::new();
    while let Some(frame) = poll_fn(|context| Pin::new(&mut incoming).poll_frame(context)).await {
        let piece = frame.map_err(|_| StatusCode::BAD_REQUEST)?.into_data().unwrap_or_default();
        if body.len() + piece.len() > BODY_BYTES_MAX {
            return Err(StatusCode::PAYLOAD_TOO_LARGE);
        }
        body.extend_from_slice(&piece);
    }
    let mut task = Answering(site(Request::from_parts(head, body.into()), from));
    (&mut task.0).await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
}

/// A task that ends with its connection, so that there are never more of them than of those.
struct Answering(JoinHandle<Response<Body>>);

impl Drop for Answering {
    fn drop(&mut self) {
        self.0.abort();
    }
}
