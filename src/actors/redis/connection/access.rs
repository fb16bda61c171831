//! Whether a connection may do what it asks for.

use super::Connection;
use crate::actors::redis::denials::{Context, Denied};
use crate::actors::redis::{audit, standing};
use crate::kv::ReplyError;
use crate::kv::acl::{DEFAULT_USER, Denial};
use crate::kv::parse::{Resolved, resolve};
use crate::kv::spec::{Name, flag};
use crate::limits::REQUEST_TIMEOUT;
use crate::net::message::DISMISSED;
use bytes::Bytes;
use std::time::{Duration, Instant};

/// How long a command that does no harm waits for the node to know the users, and between two looks.
const SHORT_PATIENCE: Duration = Duration::from_millis(500);
const LOOK: Duration = Duration::from_millis(10);

impl Connection {
    /// Goes by the newest users and settings that the node has. Who has lost the right to be here is let go.
    pub(super) fn follow_policy(&mut self) {
        // Asked first: it speaks of what is read afterwards.
        let is_sure = self.caller.login.is_on_probation() && standing::is_up_to_date(&self.shared);
        let revision = self.shared.policies.revision();
        if self.revision.replace(revision) != Some(revision) {
            if !self.caller.login.renew(self.shared.policies.current())
                || !self.may_go_on_listening()
            {
                self.stop_listening();
                self.closing = true;
            }
            self.show_user();
        }
        if is_sure {
            self.caller.login.confirm();
        }
    }

    fn may_go_on_listening(&self) -> bool {
        let Some(rights) = self.caller.login.limits() else { return true };
        let monitor = [Bytes::from_static(b"monitor")];
        let may_monitor =
            || resolve(&monitor).is_ok_and(|found| rights.check(found, &monitor).is_ok());
        self.listening.is_within(rights) && (!self.is_monitor || may_monitor())
    }

    /// The user has changed, or the user's rights have.
    pub(super) fn show_user(&mut self) {
        self.caller.entry.change(|about| self.caller.login.name().clone_into(&mut about.user));
        self.enrol();
    }

    /// A node that does not know the users answers only what health checks and clients in search of a node ask, what
    /// begins or drops a transaction, and, by the users that it has stored, who looks after it.
    pub(super) async fn wait_for_users(
        &mut self,
        found: Resolved,
        began: Instant,
    ) -> Result<(), ReplyError> {
        let is_harmless = found.spec().is(flag::NO_AUTH)
            || matches!(
                found.command.id,
                Name::Ping | Name::Echo | Name::Info | Name::Command | Name::Sentinel
            )
            // Else what follows a refused MULTI could be carried out command by command.
            || matches!(found.command.id, Name::Multi | Name::Discard | Name::Unwatch)
            || matches!(found.spec().name, "setinfo" | "setname")
            || is_upkeep(found)
                && self.shared.routing().is_some_and(|own| !own.table().lacks_settings());
        let patience = match found.command.id {
            Name::Ping => Duration::ZERO,
            _ if is_harmless => SHORT_PATIENCE,
            _ => REQUEST_TIMEOUT,
        };
        let mut knows = standing::knows_users(&self.shared);
        while !knows && !self.shared.is_dismissed() && began.elapsed() < patience {
            tokio::time::sleep(LOOK).await;
            knows = standing::knows_users(&self.shared);
        }
        self.follow_policy();
        if knows || is_harmless { Ok(()) } else { Err(self.users_unknown()) }
    }

    fn users_unknown(&self) -> ReplyError {
        let why = match self.shared.routing() {
            _ if self.shared.is_dismissed() => DISMISSED,
            None => {
                "the cluster is not initialised, or this node is not yet part of it; see 'eraftctl status'"
            }
            Some(_) => {
                "this node has not heard from the others who may log in; see 'eraftctl status'"
            }
        };
        ReplyError::new("CLUSTERDOWN", format!("{why} (not done)"))
    }

    /// Refuses what the client may not do.
    pub(super) fn permit(&self, found: Resolved, words: &[Bytes]) -> Result<(), ReplyError> {
        if !self.caller.login.is_in() && !found.spec().is(flag::NO_AUTH) {
            return Err(ReplyError::new("NOAUTH", "Authentication required."));
        }
        let Some(rights) = self.caller.login.limits() else { return Ok(()) };
        rights.check(found, words).map_err(|denial| {
            if self.transaction.is_open() {
                self.log_denial(&denial, Context::Multi);
            } else {
                self.caller.entry.set_last(Some(found), self.caller.version);
                self.log_denial(&denial, Context::TopLevel);
            }
            denial.error(rights.user())
        })
    }

    pub(super) fn log_denial(&self, denial: &Denial, context: Context) {
        let (reason, object) = denial.logged();
        self.log(Denied::new(reason, context, &object, self.caller.login.name().as_bytes()));
    }

    fn log(&self, denied: Denied) {
        let kept = self.caller.login.policy.tuning.denials_kept;
        self.caller.port.registry.denials.add(
            denied,
            self.caller.entry.line(),
            self.shared.wall(),
            kept,
        );
    }

    /// AUTH.
    pub(super) fn authenticate(
        &mut self,
        user: Option<&[u8]>,
        password: &[u8],
    ) -> Result<(), ReplyError> {
        let name = user.unwrap_or(DEFAULT_USER.as_bytes());
        // Any will do, but who gives nothing else expects that it is needed.
        if user.is_none() && self.caller.login.user(name).is_some_and(|user| user.is_open()) {
            return Err(self.if_sure(ReplyError::err(
                "AUTH <password> called without any password configured for the default user. \
                 Are you sure your configuration is correct?",
            )));
        }
        if !self.caller.login.log_in(name, password) {
            self.log(Denied::new("auth", Context::TopLevel, b"AUTH", name));
            audit::failed_login(&self.caller, name);
            return Err(self.if_sure(ReplyError::new(
                "WRONGPASS",
                "invalid username-password pair or user is disabled.",
            )));
        }
        self.show_user();
        Ok(())
    }

    /// Clients give up when their password is refused, and try again when a node is down. Envoy reads no reply to
    /// AUTH, and tries again only on a new connection.
    fn if_sure(&mut self, refusal: ReplyError) -> ReplyError {
        if standing::knows_users(&self.shared) {
            return refusal;
        }
        self.send_away();
        self.users_unknown()
    }
}

/// Whether it is about this node alone, and no key.
fn is_upkeep(found: Resolved) -> bool {
    matches!(
        (found.command.name, found.spec().name),
        ("shutdown" | "role" | "time", _)
            | ("client", "list" | "id" | "info")
            | ("cluster", "info" | "nodes" | "slots" | "shards" | "myid")
    )
}
