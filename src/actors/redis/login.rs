//! Who a connection is, by the users that are in force. A plain struct.
//!
//! As in Redis, who is in stays in when the password changes. But a node that may have missed a change lets in on
//! probation: what the client has shown is judged again by what the node learns.

use crate::actors::policy::Policy;
use crate::kv::acl::{DEFAULT_USER, Rights, User};
use bytes::Bytes;
use std::sync::Arc;

/// See the module's first lines.
pub(super) struct Login {
    pub(super) policy: Arc<Policy>,
    /// This node's `--requirepass`.
    node_password: Option<String>,
    /// Of the user, once the client is in. They outlast the user: what was admitted before is still being done.
    rights: Option<Rights>,
    is_in: bool,
    is_limited: bool,
    /// What the client has shown, as long as it is on probation.
    shown: Option<Shown>,
}

enum Shown {
    Nothing,
    Password(Bytes),
}

impl Shown {
    fn opens(&self, user: &User) -> bool {
        match self {
            Self::Nothing => user.is_open(),
            Self::Password(password) => user.admits(password),
        }
    }
}

impl Login {
    /// That of a new connection.
    pub(super) fn new(policy: Arc<Policy>, node_password: Option<String>) -> Self {
        let mut login = Self {
            policy,
            node_password,
            rights: None,
            is_in: false,
            is_limited: false,
            shown: None,
        };
        login.reset();
        login
    }

    /// The client is in only if the default user needs no password.
    pub(super) fn reset(&mut self) {
        (self.rights, self.is_in, self.shown) = (None, false, None);
        self.enter(DEFAULT_USER.as_bytes(), Shown::Nothing);
    }

    /// Whether the password is right. If not, all stays as it is.
    pub(super) fn log_in(&mut self, name: &[u8], password: &[u8]) -> bool {
        self.enter(name, Shown::Password(Bytes::copy_from_slice(password)))
    }

    fn enter(&mut self, name: &[u8], shown: Shown) -> bool {
        let Some(user) = self.user(name).filter(|user| shown.opens(user)) else { return false };
        self.take_rights(&user);
        (self.is_in, self.shown) = (true, Some(shown));
        true
    }

    fn take_rights(&mut self, user: &User) {
        (self.rights, self.is_limited) =
            (Some(user.rights().clone()), !user.rights().is_unlimited());
    }

    /// Others are in force now. `false`: the client was in, and is no more.
    pub(super) fn renew(&mut self, policy: Arc<Policy>) -> bool {
        let before = std::mem::replace(&mut self.policy, policy);
        let Some(rights) = &self.rights else {
            self.reset();
            return true;
        };
        let is_same = before.came.get(rights.user()) == self.policy.came.get(rights.user());
        let user = self.user(rights.user().as_bytes()).filter(|_| is_same && self.is_in);
        let user = user.filter(|user| self.shown.as_ref().is_none_or(|shown| shown.opens(user)));
        self.is_in = user.inspect(|user| self.take_rights(user)).is_some();
        self.is_in
    }

    pub(super) fn is_on_probation(&self) -> bool {
        self.shown.is_some()
    }

    /// The users by which it was judged are the newest.
    pub(super) fn confirm(&mut self) {
        self.shown = None;
    }

    /// A user, as this node has it.
    pub(super) fn user(&self, name: &[u8]) -> Option<User> {
        self.policy.user(name, self.node_password.as_deref())
    }

    pub(super) fn is_in(&self) -> bool {
        self.is_in
    }

    pub(super) fn name(&self) -> &str {
        self.rights.as_ref().map_or(DEFAULT_USER, Rights::user)
    }

    /// The user's rights, if they deny anything.
    pub(super) fn limits(&self) -> Option<&Rights> {
        self.rights.as_ref().filter(|_| self.is_limited)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actors::policy::Policies;
    use crate::shard::{Settings, Table, local_plan};

    fn policy(password: &str) -> Arc<Policy> {
        let user = User::first().after(&[format!(">{password}").into()]).unwrap();
        Arc::new(Policy { users: [(DEFAULT_USER.into(), user)].into(), ..Policy::default() })
    }

    #[test]
    fn who_has_not_seen_its_user_go_and_come_again_is_out() {
        let (policies, mut table) = (Policies::default(), Table::found(&local_plan(3, 1)).unwrap());
        let mut set = |user: Option<User>| {
            let (name, value) = Policy::setting("app", user);
            let values = value.map(|value| (name, value)).into_iter().collect();
            table.settings = Some(Arc::new(Settings { values, ..Settings::default() }));
            table.version.0 += 1;
            policies.adopt(&table);
            policies.current()
        };
        let user = |password: &'static str| {
            User::new(b"app").ok()?.after(&["on".into(), password.into()]).ok()
        };
        let mut login = Login::new(set(user(">old")), None);
        assert!(login.log_in(b"app", b"old"));
        login.confirm();
        assert!(login.renew(set(user(">other"))));
        set(None);
        assert!(!login.renew(set(user(">new"))));
        assert!(!login.renew(set(user(">newer"))) && !login.is_in());
        assert!(login.limits().is_some(), "who is out is not unlimited");
    }

    #[test]
    fn who_came_in_by_an_old_password_is_out_when_the_node_learns_the_new_one() {
        for is_confirmed in [false, true] {
            let mut login = Login::new(policy("old"), None);
            assert!(!login.is_in() && !login.log_in(b"default", b"new"));
            assert!(login.log_in(b"default", b"old") && login.renew(policy("old")));
            if is_confirmed {
                login.confirm();
            }
            assert_eq!([login.renew(policy("new")), login.is_in()], [is_confirmed; 2]);
        }
        let mut without = Login::new(Arc::default(), None);
        assert!(without.is_in() && !without.renew(policy("new")));
    }
}
