//! A user: passwords and rights, and the rules of ACL SETUSER that make them.

use super::rights::Rights;
use super::selector::{SYNTAX, Selector};
use crate::kv::{Reply, ReplyError};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Who a connection is until it names another user.
pub const DEFAULT_USER: &str = "default";
/// The most that a user takes, and the rules of one change: rights go along with each of the user's scripts.
const USER_BYTES_MAX: usize = 32 * 1024;
const NAME_BYTES_MAX: usize = 256;
/// Digits of a SHA-256.
const HASH_DIGITS: usize = 64;

/// See the module's first line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    rights: Rights,
    is_on: bool,
    /// SHA-256 of each, in hexadecimal digits, as Redis shows and takes them. `None`: any will do.
    passwords: Option<Vec<String>>,
    /// No rule has spoken of passwords yet: at each node that of its `--requirepass` counts.
    follows_node: bool,
    /// Kept to be shown. What RESTORE is given is checked in any case.
    skips_sanitizing: bool,
}

impl User {
    /// One who is off and may do nothing.
    ///
    /// # Errors
    /// When this cannot be a name.
    pub fn new(name: &[u8]) -> Result<Self, ReplyError> {
        match std::str::from_utf8(name) {
            Ok(name) if name.contains(|sign: char| sign.is_whitespace() || sign.is_control()) => {
                Err(ReplyError::err("Usernames can't contain spaces or null characters"))
            }
            Ok(name) if name.len() <= NAME_BYTES_MAX => Ok(Self::named(name)),
            _ => Err(ReplyError::err(format!(
                "Usernames are UTF-8, of up to {NAME_BYTES_MAX} bytes"
            ))),
        }
    }

    fn named(name: &str) -> Self {
        Self {
            rights: Rights { user: name.into(), root: Selector::default(), others: Vec::new() },
            is_on: false,
            passwords: Some(Vec::new()),
            follows_node: false,
            skips_sanitizing: false,
        }
    }

    /// The default user of a new cluster, who may do everything.
    #[must_use]
    pub fn first() -> Self {
        let mut user = Self { is_on: true, follows_node: true, ..Self::named(DEFAULT_USER) };
        for rule in ["~*", "&*", "+@all"] {
            user.rights.root.apply(rule).expect("it is a rule");
        }
        user
    }

    /// The user as a node with this `--requirepass` has it.
    #[must_use]
    pub fn at_node(mut self, password: Option<&str>) -> Self {
        if self.follows_node {
            self.passwords = password.map(|password| vec![hash(password.as_bytes())]);
        }
        self
    }

    /// What the user may do.
    #[must_use]
    pub fn rights(&self) -> &Rights {
        &self.rights
    }

    /// Whether anybody may be this user.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.is_on && self.passwords.is_none()
    }

    /// Whether this password lets in. Hashes are compared, so the time that it takes tells nothing of passwords.
    #[must_use]
    pub fn admits(&self, password: &[u8]) -> bool {
        let given = hash(password);
        self.passwords.as_ref().is_none_or(|known| known.contains(&given)) && self.is_on
    }

    /// The user after these rules.
    ///
    /// # Errors
    /// When one of them is wrong.
    pub fn after(mut self, rules: &[Bytes]) -> Result<Self, ReplyError> {
        fitting(rules.iter().map(|rule| rule.len() + 4).sum())?;
        let mut rest = rules;
        while let Some(first) = rest.first() {
            // A selector may come in several words.
            let is_last = |word: &Bytes| !first.starts_with(b"(") || word.ends_with(b")");
            let Some(last) = rest.iter().position(is_last) else {
                let first = String::from_utf8_lossy(first);
                let text = format!("Unmatched parenthesis in acl selector starting at '{first}'.");
                return Err(ReplyError::err(text));
            };
            let rule = rest[..=last].join(&b' ');
            self.apply(&rule).map_err(|why| {
                let rule = String::from_utf8_lossy(&rule);
                ReplyError::err(format!("Error in ACL SETUSER modifier '{rule}': {why}"))
            })?;
            rest = &rest[last + 1..];
        }
        fitting(self.rights.bytes() + self.hashes().count() * HASH_DIGITS)?;
        Ok(self)
    }

    fn apply(&mut self, rule: &[u8]) -> Result<(), &'static str> {
        let text = |bytes| std::str::from_utf8(bytes).map_err(|_| SYNTAX);
        match (rule.to_ascii_lowercase().as_slice(), rule) {
            (b"", _) => {}
            (b"on", _) => self.is_on = true,
            (b"off", _) => self.is_on = false,
            (b"sanitize-payload", _) => self.skips_sanitizing = false,
            (b"skip-sanitize-payload", _) => self.skips_sanitizing = true,
            (b"nopass", _) => (self.passwords, self.follows_node) = (None, false),
            (b"resetpass", _) => self.own_passwords().clear(),
            (b"clearselectors", _) => self.rights.others.clear(),
            (b"reset", _) => *self = Self::named(&self.rights.user),
            (_, [b'>', password @ ..]) => self.add(hash(password)),
            (_, [b'#', digits @ ..]) => self.add(given_hash(digits)?),
            (_, [b'<', password @ ..]) => self.remove(&hash(password))?,
            (_, [b'!', digits @ ..]) => self.remove(&given_hash(digits)?)?,
            (_, [b'(', rules @ .., b')']) => {
                let mut selector = Selector::default();
                text(rules)?.split_whitespace().try_for_each(|rule| selector.apply(rule))?;
                self.rights.others.push(selector);
            }
            _ => self.rights.root.apply(text(rule)?)?,
        }
        Ok(())
    }

    fn own_passwords(&mut self) -> &mut Vec<String> {
        self.follows_node = false;
        self.passwords.get_or_insert_default()
    }

    fn add(&mut self, hash: String) {
        let passwords = self.own_passwords();
        if !passwords.contains(&hash) {
            passwords.push(hash);
        }
    }

    fn remove(&mut self, hash: &str) -> Result<(), &'static str> {
        let place = self.hashes().position(|known| known == hash);
        let place =
            place.ok_or("The password you are trying to remove from the user does not exist")?;
        self.own_passwords().remove(place);
        Ok(())
    }

    fn hashes(&self) -> impl Iterator<Item = &String> {
        self.passwords.iter().flatten()
    }

    fn flags(&self) -> Vec<&'static str> {
        let mut flags = vec![if self.is_on { "on" } else { "off" }];
        flags.extend(self.passwords.is_none().then_some("nopass"));
        flags.push(if self.skips_sanitizing {
            "skip-sanitize-payload"
        } else {
            "sanitize-payload"
        });
        flags
    }

    /// The line of ACL LIST.
    #[must_use]
    pub fn line(&self) -> String {
        let mut words = vec![format!("user {} {}", self.rights.user, self.flags().join(" "))];
        words.extend(self.hashes().map(|hash| format!("#{hash}")));
        words.push(self.rights.root.line());
        words.extend(self.rights.others.iter().map(|selector| format!("({})", selector.line())));
        words.join(" ")
    }

    /// The reply to ACL GETUSER.
    #[must_use]
    pub fn described(&self) -> Reply {
        let fields = |selector: &Selector| {
            let names = ["commands", "keys", "channels"].map(Reply::text);
            names.into_iter().zip(selector.rules().map(Reply::text))
        };
        let mut all = vec![
            (Reply::text("flags"), Reply::Set(self.flags().into_iter().map(Reply::text).collect())),
            (Reply::text("passwords"), Reply::Array(self.hashes().map(Reply::text).collect())),
        ];
        all.extend(fields(&self.rights.root));
        let others =
            self.rights.others.iter().map(|selector| Reply::Map(fields(selector).collect()));
        all.push((Reply::text("selectors"), Reply::Array(others.collect())));
        Reply::Map(all)
    }
}

fn fitting(bytes: usize) -> Result<(), ReplyError> {
    if bytes <= USER_BYTES_MAX {
        return Ok(());
    }
    Err(ReplyError::err(format!(
        "the rules of a user take {USER_BYTES_MAX} bytes at most: use fewer patterns"
    )))
}

fn hash(password: &[u8]) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, password);
    digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn given_hash(digits: &[u8]) -> Result<String, &'static str> {
    if digits.len() == HASH_DIGITS
        && digits.iter().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
    {
        return Ok(String::from_utf8_lossy(digits).into_owned());
    }
    Err(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters",
    )
}
