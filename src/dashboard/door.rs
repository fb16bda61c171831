//! Who may look, and who may change things.
//!
//! A browser sends the requests of any page from the user's machine, and with the user's login. So loopback counts
//! only under a name that nobody else can point there (DNS rebinding), and a change has to come as JSON from our
//! own origin: other pages could send that only after a preflight, which is never granted (CSRF).

use super::answer::Refusal;
use super::attempts::Attempts;
use crate::shard::Author;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderName, ORIGIN};
use hyper::http::uri::Authority;
use hyper::{HeaderMap, StatusCode};
use std::net::IpAddr;
use std::time::Instant;
use subtle::ConstantTimeEq;

/// How a port lets people in.
#[derive(Clone)]
pub enum Door {
    /// Whoever is on this machine.
    Loopback {
        /// They may change the cluster.
        changes: bool,
    },
    /// Whoever has a password.
    Login {
        /// That of the user `admin`, who may change the cluster.
        admin: Option<String>,
        /// That of the user `viewer`.
        viewer: Option<String>,
    },
}

/// Somebody who was let in.
pub(super) struct Visitor {
    author: Author,
    /// Why they may change nothing.
    pub(super) read_only: Option<&'static str>,
}

impl Door {
    pub(super) fn admit(
        &self,
        headers: &HeaderMap,
        from: IpAddr,
        attempts: &Attempts,
    ) -> Result<Visitor, Refusal> {
        let read_only = match self {
            Self::Loopback { .. } if !is_local(headers, from) => {
                return Err(Refusal::forbidden(
                    "on this port the dashboard is for the node's own machine, as localhost or 127.0.0.1: \
                     use a tunnel (ssh -L, kubectl port-forward), or start the node with --dashboard",
                ));
            }
            Self::Loopback { changes: true } => None,
            Self::Loopback { changes: false } => {
                Some("this port changes nothing unless the node is started with --http-changes")
            }
            // The right password too, or the answer would tell it from the wrong ones.
            Self::Login { .. } if attempts.are_spent(from, Instant::now()) => {
                let why = "too many wrong passwords from this address; try again in some seconds";
                return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, why));
            }
            Self::Login { admin, .. } if logs_in(headers, "admin", admin.as_deref()) => None,
            Self::Login { viewer, .. } if logs_in(headers, "viewer", viewer.as_deref()) => {
                Some("a viewer changes nothing; log in as admin")
            }
            Self::Login { .. } => {
                // A browser first asks without any.
                if headers.contains_key(AUTHORIZATION) {
                    attempts.fail(from, Instant::now());
                }
                return Err(Refusal::new(StatusCode::UNAUTHORIZED, "log in as admin or viewer"));
            }
        };
        Ok(Visitor { author: Author::person("dashboard", from), read_only })
    }
}

impl Visitor {
    /// In whose name they change the cluster, if they may.
    pub(super) fn author(self) -> Result<Author, Refusal> {
        self.read_only.map_or(Ok(self.author), |why| Err(Refusal::forbidden(why)))
    }
}

/// Refuses a POST that a page of somebody else may have sent.
pub(super) fn check_origin(headers: &HeaderMap) -> Result<(), Refusal> {
    let origin = text(headers, &ORIGIN).split_once("://").map(|(_, host)| host);
    if headers.contains_key(ORIGIN) && origin != Some(text(headers, &HOST)) {
        return Err(Refusal::forbidden(
            "this comes from another site; a proxy has to pass Host on",
        ));
    }
    let kind = text(headers, &CONTENT_TYPE).split(';').next().unwrap_or_default();
    if !kind.trim().eq_ignore_ascii_case("application/json") {
        let why = "send it with Content-Type: application/json";
        return Err(Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, why));
    }
    Ok(())
}

fn is_local(headers: &HeaderMap, from: IpAddr) -> bool {
    let Ok(authority) = text(headers, &HOST).parse::<Authority>() else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    let is_named = host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    // A proxy on this machine, put there for the metrics, speaks for others.
    let is_passed_on =
        ["forwarded", "x-forwarded-for"].iter().any(|one| headers.contains_key(*one));
    from.is_loopback() && is_named && !is_passed_on
}

/// HTTP's Basic scheme (RFC 7617), which browsers and `curl -u` speak.
fn logs_in(headers: &HeaderMap, user: &str, password: Option<&str>) -> bool {
    let given = text(headers, &AUTHORIZATION).split_once(' ');
    let (Some(password), Some((scheme, given))) = (password, given) else { return false };
    let wanted = BASE64_STANDARD.encode(format!("{user}:{password}"));
    scheme.eq_ignore_ascii_case("basic") && given.trim().as_bytes().ct_eq(wanted.as_bytes()).into()
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &[(&str, &str)]) -> HeaderMap {
        lines.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn loopback_counts_under_its_own_names_alone() {
        let local = |from: &str, lines: &[_]| is_local(&headers(lines), from.parse().unwrap());
        for host in ["localhost", "LOCALHOST:9", "127.0.0.1:8080", "[::1]:8080"] {
            assert!(local("::1", &[("host", host)]), "{host}");
            assert!(!local("192.0.2.1", &[("host", host)]), "{host}");
            assert!(!local("::1", &[("host", host), ("x-forwarded-for", "192.0.2.1")]), "{host}");
        }
        for host in ["", "a.example", "localhost.example", "127.0.0.1.example", "0.0.0.0"] {
            assert!(!local("::1", &[("host", host)]), "{host}");
        }
    }

    #[test]
    fn a_password_is_good_for_its_own_user_and_not_after_many_wrong_ones() {
        let door = Door::Login { admin: None, viewer: Some("pass:word".into()) };
        let (from, attempts) = ([127, 0, 0, 1].into(), Attempts::default());
        let admit = |login: &str| {
            let value = format!("Basic {}", BASE64_STANDARD.encode(login));
            door.admit(&headers(&[("authorization", &value)]), from, &attempts)
        };
        assert!((0..100).all(|_| door.admit(&headers(&[]), from, &attempts).is_err()));
        assert!(admit("viewer:pass:word").unwrap().author().is_err());
        for login in ["admin:", "admin:pass:word", "viewer:pass", ""] {
            assert!(admit(login).is_err(), "{login}");
        }
        assert!((0..100).all(|_| admit("viewer:guess").is_err()));
        assert_eq!(admit("viewer:pass:word").err().unwrap().0, StatusCode::TOO_MANY_REQUESTS);
    }
}
