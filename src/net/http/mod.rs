//! HTTP: the port for probes and metrics, and the dashboard's.

mod listener;
mod server;
mod site;

pub use listener::{CONNECTION_TIMEOUT, HTTP_CONNECTIONS_MAX};
pub use server::{HttpError, HttpServer, Pages, ROUTES, Readiness, STOP_TIMEOUT};
pub use site::{Body, Site};
