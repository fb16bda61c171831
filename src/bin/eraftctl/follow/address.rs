//! Where a Redis is, as `redis://[[USER:]PASSWORD@]HOST[:PORT]`: so `redis-cli -u` reads it.

use std::fmt;

const PORT: u16 = 6379;

/// See the module's first lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Address {
    pub(super) user: Vec<u8>,
    pub(super) password: Vec<u8>,
    pub(super) host: String,
    pub(super) port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "redis://{}:{}", self.host, self.port)
    }
}

impl Address {
    /// Reads one; `None` if it is no address, but the name of a file.
    pub(crate) fn parse(text: &str) -> Option<Result<Self, String>> {
        let (scheme, rest) = text.split_once("://")?;
        // No error repeats the text: it may have a password.
        let wrong = "no address such as redis://HOST:PORT or redis://USER:PASSWORD@HOST:PORT";
        let address = match &*scheme.to_ascii_lowercase() {
            "redis" | "valkey" => Self::of(rest).ok_or(wrong),
            "rediss" | "valkeys" => Err(
                "a Redis that speaks TLS cannot be followed directly: open a tunnel to it, such as `stunnel`, and name that",
            ),
            _ => Err(wrong),
        };
        Some(address.map_err(str::to_owned))
    }

    fn of(rest: &str) -> Option<Self> {
        let (secret, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = secret.split_once(':').unwrap_or(("", secret));
        // All databases come: a number behind the slash means nothing.
        let place = place.split(['/', '?']).next()?;
        let (host, port) = match place.strip_prefix('[') {
            Some(six) => {
                let (host, port) = six.split_once(']')?;
                (host, port.strip_prefix(':'))
            }
            None => place.split_once(':').map_or((place, None), |(host, port)| (host, Some(port))),
        };
        let port = port.map_or(Some(PORT), |port| port.parse().ok())?;
        let host = if host.is_empty() { "127.0.0.1" } else { host }.to_owned();
        Some(Self { user: decoded(user)?, password: decoded(password)?, host, port })
    }
}

/// Without `%40` and the like.
fn decoded(text: &str) -> Option<Vec<u8>> {
    let (mut bytes, mut rest) = (Vec::new(), text.as_bytes());
    while let [first, more @ ..] = rest {
        rest = more;
        bytes.push(match first {
            b'%' => {
                let (digits, more) = more.split_at_checked(2)?;
                rest = more;
                u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?
            }
            byte => *byte,
        });
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        let address = |user: &str, password: &str, host: &str, port| Address {
            user: user.into(),
            password: password.into(),
            host: host.into(),
            port,
        };
        for (text, wanted) in [
            ("redis://db", address("", "", "db", 6379)),
            ("redis://db:7000/0", address("", "", "db", 7000)),
            ("redis://[::1]:7000", address("", "", "::1", 7000)),
            ("redis://:p%40ss@db/2?x=1", address("", "p@ss", "db", 6379)),
            ("redis://me:a:b@db:1", address("me", "a:b", "db", 1)),
            ("valkey://secret@db", address("", "secret", "db", 6379)),
            ("REDIS://me:@db", address("me", "", "db", 6379)),
            ("redis://", address("", "", "127.0.0.1", 6379)),
        ] {
            assert_eq!(Address::parse(text), Some(Ok(wanted)), "{text}");
        }
        assert_eq!(Address::parse("dump.rdb"), None);
        for text in ["redis://db:port", "redis://:%4@db", "rediss://db", "unix://:secret@/db"] {
            assert!(Address::parse(text).is_some_and(|address| address.is_err()), "{text}");
        }
    }
}
