//! The HTTP port: `/metrics` for Prometheus, `/healthz` (the process lives) and `/readyz` (it can serve). Other
//! paths are left to a [`Site`].
//!
//! Stands apart from the rest of the network: it gets closures and knows nothing of groups or stores. Its
//! clients are trusted little: each connection answers one request, lives `CONNECTION_TIMEOUT` at most,
//! and there are never more than `HTTP_CONNECTIONS_MAX`: a new one takes the place of the oldest that has
//! asked nothing, so that silent ones never keep a probe waiting.

use super::listener::{Bounded, Mortal};
use super::site::{Body, Site, visit};
use crate::ids::GroupId;
use crate::net::tls::RedisAcceptor;
use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderName};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// What can be asked for.
pub const ROUTES: [&str; 3] = ["/metrics", "/healthz", "/readyz"];
/// How long a stop waits for answers under way.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(1);

const TEXT: &str = "text/plain; charset=utf-8";

/// Why the port does not serve.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The address cannot be had: in use, not ours, or not allowed.
    #[error("cannot listen for HTTP on {address}: {source}")]
    Bind {
        /// What was asked for.
        address: SocketAddr,
        /// What the system said.
        source: io::Error,
    },
}

/// Whether the node can serve, and if not, what is missing.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
pub struct Readiness {
    /// Groups with a replica here of which this node knows no leader. That is no reason by itself.
    pub groups_without_leader: Vec<GroupId>,
    /// What this node has to do first, in words.
    pub reasons: Vec<String>,
    /// What it waits for that others have to do; it is ready all the same.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl Readiness {
    /// Nothing is missing.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.reasons.is_empty()
    }
}

/// What the port tells. The closures are called on the runtime's thread and must not block.
#[derive(Clone)]
pub struct Pages {
    /// The metrics, in Prometheus's text format.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// Whether the node can serve.
    pub readiness: Arc<dyn Fn() -> Readiness + Send + Sync>,
}

/// A bound HTTP port.
pub struct HttpServer {
    listener: Bounded,
    served: Served,
}

#[derive(Clone)]
struct Served {
    pages: Option<Pages>,
    site: Option<Site>,
    tls: Option<RedisAcceptor>,
}

impl HttpServer {
    /// Binds `address`; port 0 takes a free one.
    ///
    /// # Errors
    /// When the address cannot be had.
    pub async fn bind(address: SocketAddr, pages: Pages) -> Result<Self, HttpError> {
        Self::open(address, Served { pages: Some(pages), site: None, tls: None })
    }

    /// Binds `address` for a site alone, with TLS. Must be called within a runtime.
    ///
    /// # Errors
    /// When the address cannot be had.
    pub fn bind_tls(
        address: SocketAddr,
        tls: RedisAcceptor,
        site: Site,
    ) -> Result<Self, HttpError> {
        Self::open(address, Served { pages: None, site: Some(site), tls: Some(tls) })
    }

    fn open(address: SocketAddr, served: Served) -> Result<Self, HttpError> {
        let listener =
            Bounded::bind(address).map_err(|source| HttpError::Bind { address, source })?;
        Ok(Self { listener, served })
    }

    /// Leaves all other paths to `site`.
    #[must_use]
    pub fn with_site(mut self, site: Site) -> Self {
        self.served.site = Some(site);
        self
    }

    /// The address that was bound.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.listener.address
    }

    /// Serves until `stop` completes, and then [`STOP_TIMEOUT`] longer at most.
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        let (mut answering, mut stop) = (JoinSet::new(), std::pin::pin!(stop));
        loop {
            tokio::select! {
                () = &mut stop => break,
                stream = self.listener.accept() => {
                    answering.spawn(serve(stream, self.served.clone()));
                }
                Some(_) = answering.join_next() => {}
            }
        }
        drop(self.listener);
        let rest = async { while answering.join_next().await.is_some() {} };
        let _ = timeout(STOP_TIMEOUT, rest).await;
    }
}

/// Each connection answers once; a scraper opens a new one every few seconds, which costs nothing.
async fn serve(stream: Mortal, served: Served) {
    let (from, streams, served) = (stream.from, &stream.streams.clone(), &served);
    let answer = service_fn(|request| async move {
        let response = answer(request, from, served).await;
        streams.store(matches!(response.body(), Body::Stream(_)), Relaxed);
        Ok::<_, Infallible>(response)
    });
    let mut http = http1::Builder::new();
    http.keep_alive(false);
    let ended = match &served.tls {
        None => http.serve_connection(TokioIo::new(stream), answer).await,
        Some(tls) => match tls.accept(stream).await {
            Ok(stream) => http.serve_connection(TokioIo::new(stream), answer).await,
            Err(error) => return tracing::debug!(%error, "an HTTPS handshake failed"),
        },
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "an HTTP connection ended early");
    }
}

async fn answer(request: Request<Incoming>, from: IpAddr, served: &Served) -> Response<Body> {
    let page = served.pages.as_ref().and_then(|pages| page(&request, pages));
    let answered = match (page, &served.site) {
        (Some(page), _) => Ok(page),
        (None, Some(site)) => visit(site, request, from).await,
        (None, None) => Err(StatusCode::NOT_FOUND),
    };
    answered.unwrap_or_else(|status| response(status, (CONTENT_TYPE, TEXT), String::new()))
}

fn page(request: &Request<Incoming>, pages: &Pages) -> Option<Response<Body>> {
    Some(match ROUTES.iter().position(|route| *route == request.uri().path())? {
        _ if !matches!(*request.method(), Method::GET | Method::HEAD) => {
            response(StatusCode::METHOD_NOT_ALLOWED, (ALLOW, "GET,HEAD"), String::new())
        }
        0 => {
            let kind = (CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8");
            response(StatusCode::OK, kind, (pages.metrics)())
        }
        1 => response(StatusCode::OK, (CONTENT_TYPE, TEXT), "ok\n".to_owned()),
        _ => readyz((pages.readiness)()),
    })
}

fn response(status: StatusCode, header: (HeaderName, &str), body: String) -> Response<Body> {
    let response = Response::builder().status(status).header(header.0, header.1);
    response.body(Body::Whole(body.into())).expect("names and values that HTTP has")
}

fn readyz(readiness: Readiness) -> Response<Body> {
    #[derive(serde::Serialize)]
    struct Told {
        ready: bool,
        #[serde(flatten)]
        readiness: Readiness,
    }
    let ready = readiness.is_ready();
    let status = if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let body = serde_json::to_string(&Told { ready, readiness })
        .expect("a struct of numbers and strings is JSON");
    response(status, (CONTENT_TYPE, "application/json"), body + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::http::{CONNECTION_TIMEOUT, HTTP_CONNECTIONS_MAX};
    use std::sync::atomic::{AtomicBool, Ordering};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;
    use tokio::sync::oneshot;

    async fn ask(address: SocketAddr, request: &str) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    async fn get(address: SocketAddr, path: &str) -> String {
        ask(address, &format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n")).await
    }

    fn on_one_thread(test: impl Future<Output = ()>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        tokio::task::LocalSet::new().block_on(&runtime, test);
    }

    #[test]
    fn pages_tell_what_the_closures_say_and_a_stop_frees_the_port() {
        on_one_thread(async {
            let ready = Arc::new(AtomicBool::new(false));
            let seen = ready.clone();
            let pages = Pages {
                metrics: Arc::new(|| "up 1\n".to_owned()),
                readiness: Arc::new(move || match seen.load(Ordering::Relaxed) {
                    true => Readiness::default(),
                    false => Readiness {
                        groups_without_leader: vec![GroupId(2)],
                        reasons: vec!["busy".into()],
                        notes: Vec::new(),
                    },
                }),
            };
            let port = crate::net::test_port::reserved();
            let server = HttpServer::bind(port, pages.clone()).await.unwrap();
            let address = server.address();
            let (stop, stopped) = oneshot::channel::<()>();
            let running = tokio::task::spawn_local(server.run(async {
                stopped.await.unwrap();
            }));

            let taken = HttpServer::bind(address, pages.clone()).await.err().unwrap().to_string();
            assert!(taken.contains(&address.to_string()) && taken.contains("in use"), "{taken}");

            assert!(get(address, "/metrics").await.ends_with("\r\n\r\nup 1\n"));
            assert!(get(address, "/healthz").await.starts_with("HTTP/1.1 200"));
            let unready = get(address, "/readyz").await;
            assert!(unready.starts_with("HTTP/1.1 503"), "{unready}");
            assert!(
                unready
                    .contains(r#"{"ready":false,"groups_without_leader":[2],"reasons":["busy"]}"#),
                "{unready}"
            );
            ready.store(true, Ordering::Relaxed);
            assert!(get(address, "/readyz").await.starts_with("HTTP/1.1 200"));
            assert!(get(address, "/nothing").await.starts_with("HTTP/1.1 404"));
            let posted = ask(address, "POST /metrics HTTP/1.1\r\nHost: x\r\n\r\n").await;
            assert!(posted.starts_with("HTTP/1.1 405"));

            // A silent connection does not keep the server from stopping.
            let silent = TcpStream::connect(address).await.unwrap();
            stop.send(()).unwrap();
            running.await.unwrap();
            drop(silent);
            HttpServer::bind(address, pages).await.unwrap();
        });
    }

    #[test]
    fn silent_connections_keep_no_probe_waiting() {
        on_one_thread(async {
            let pages = Pages {
                // More than the system takes for somebody who does not read.
                metrics: Arc::new(|| "x".repeat(16 * 1024 * 1024)),
                readiness: Arc::new(Readiness::default),
            };
            let any = SocketAddr::from(([127, 0, 0, 1], 0));
            let mut server = HttpServer::bind(any, pages).await.unwrap();
            server.listener.life = Duration::from_secs(2);
            let address = server.address();
            tokio::task::spawn_local(server.run(std::future::pending()));
            let mut asking = TcpStream::connect(address).await.unwrap();
            asking.write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
            asking.readable().await.unwrap();
            let mut silent = Vec::new();
            for number in 0..HTTP_CONNECTIONS_MAX * 3 {
                let mut stream = TcpStream::connect(address).await.unwrap();
                if number % 2 == 0 {
                    stream.write_all(b"GET /healthz HTTP/1.1\r\nHost:").await.unwrap();
                }
                silent.push(stream);
            }
            let probe = tokio::time::timeout(Duration::from_secs(1), get(address, "/healthz"));
            assert!(probe.await.unwrap().starts_with("HTTP/1.1 200"));
            // The first ones are gone; who was being answered is not.
            let mut rest = Vec::new();
            assert_eq!(silent[0].read_to_end(&mut rest).await.unwrap_or(0), 0);
            assert!(asking.read_to_end(&mut rest).await.unwrap() > 16 * 1024 * 1024);

            // The last ones end by themselves.
            let last = silent.last_mut().unwrap().read_to_end(&mut rest);
            let ended = tokio::time::timeout(CONNECTION_TIMEOUT, last).await;
            assert!(ended.is_ok(), "it was not let go");
        });
    }
}
