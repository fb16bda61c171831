//! Who asks: what commands need to know of the connection that they came by.

use super::context::PortContext;
use super::entry::Entry;
use super::login::Login;
use super::standing;
use crate::actors::router::{Mode, Router};
use crate::kv::acl::{DEFAULT_USER, Rights};
use crate::net::resp::RespVersion;
use crate::net::socket::End;
use crate::shard::Author;
use std::sync::Arc;

/// See the module's first lines.
pub(super) struct Caller {
    /// The port that it came to.
    pub(super) port: Arc<PortContext>,
    /// The way to the keys.
    pub(super) router: Router,
    /// The connection, as others see it.
    pub(super) entry: Arc<Entry>,
    /// Who it is.
    pub(super) login: Login,
    /// The database that it has selected.
    pub(super) database: u8,
    /// In which protocol it is answered.
    pub(super) version: RespVersion,
}

impl Caller {
    /// What the table's history calls it.
    pub(super) fn author(&self) -> Author {
        let from = match self.entry.address {
            End::Tcp(address) => address.ip().to_string(),
            End::Unix(_) => "socket".to_owned(),
        };
        match self.login.name() {
            DEFAULT_USER => Author::person("redis", from),
            name => Author::person(format_args!("redis:{name}"), from),
        }
    }

    /// Whether it may learn how many keys there are, and how large.
    pub(super) fn tells_of_keys(&self) -> bool {
        let is_known =
            !self.login.is_on_probation() || standing::knows_users(&self.router.shared());
        is_known && self.login.is_in() && self.login.limits().is_none_or(Rights::sees_all)
    }

    pub(super) fn is_on_cluster_port(&self) -> bool {
        self.port.kind.is_cluster()
    }

    pub(super) fn is_on_sentinel_port(&self) -> bool {
        self.port.settings.sentinel.is_some_and(|address| self.entry.local == address.into())
    }

    /// What HELLO and INFO call the server that it has reached.
    pub(super) fn server_mode(&self) -> &'static str {
        if self.is_on_cluster_port() {
            "cluster"
        } else if self.is_on_sentinel_port() {
            "sentinel"
        } else {
            "standalone"
        }
    }

    /// How far its commands travel.
    pub(super) fn mode(&self) -> Mode {
        self.port.kind.mode()
    }
}
