//! What clients ask for, and how the answers read: in the words of the product and in those of the checker
//! of linearizability.

use super::cluster::{Chance, hash_tag};
use super::linearizability::collections::{self, pair};
use super::linearizability::redis::{Action, Reply as Told, Request};
use super::outfit::Outfit;
use bytes::Bytes;
use eraft::ids::GroupId;
use eraft::kv::{Command, Deadline, Expiry, Reply};

/// The keys of a group: texts, numbers, and one that expires. [`Outfit`] says of which type each is.
const TEXTS: [&str; 3] = ["song", "tale", "queue"];
const NUMBERS: [&str; 4] = ["hits", "debt", "purse", "score"];
const FLEETING: &str = "dew";
/// And one for large values.
const LARGE: &str = "rock";
/// A list, a hash, a sorted set and a stream, as the checker knows them, too.
const HELD: [&str; 4] = ["shelf", "album", "race", "river"];

/// One command, and what it is to the checker.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) command: Command,
    pub(crate) request: Request,
    /// The key may vanish at any time after this.
    pub(crate) expires: bool,
}

impl Operation {
    /// Any one; `token` is in no other. Large values have up to so many bytes of padding.
    pub(crate) fn choose(group: GroupId, token: &str, padding: u64, chance: &mut Chance) -> Self {
        match chance.below(20) {
            0..=5 if padding > 0 => {
                let padding = "x".repeat(chance.below(padding) as usize);
                Self::new(group, LARGE, Action::Set(format!("{token}{padding}")))
            }
            0..=12 => Self::on_text(group, chance.pick(&TEXTS), token, chance),
            13..=17 => Self::on_number(group, chance.pick(&NUMBERS), chance),
            _ => Self::on_fleeting(group, token, chance),
        }
    }

    /// A read of a text or a number.
    pub(crate) fn read(group: GroupId, chance: &mut Chance) -> Self {
        let name = match chance.below(3) {
            0 => chance.pick(&NUMBERS),
            _ => chance.pick(&TEXTS),
        };
        Self::new(group, name, Action::Get)
    }

    /// Reads of all keys.
    pub(crate) fn audit(group: GroupId) -> Vec<Self> {
        let names = TEXTS.into_iter().chain(NUMBERS).chain([FLEETING, LARGE]);
        let plain = names.map(|name| Self::new(group, name, Action::Get));
        let all = Action::Of(collections::Action::All);
        plain.chain(HELD.map(|name| Self::new(group, name, all.clone()))).collect()
    }

    /// A write that always succeeds.
    pub(crate) fn last(group: GroupId, token: &str) -> Self {
        Self::new(group, TEXTS[0], Action::Set(token.to_owned()))
    }

    /// What is done with a collection follows from the token.
    fn on_held(group: GroupId, token: &str) -> Self {
        use collections::Action as Held;
        let sum = token.bytes().fold(7_u64, |sum, byte| sum.wrapping_mul(31) + u64::from(byte));
        let (first, value) = (sum % 2 == 0, token.to_owned());
        let one_of_three = format!("{}", sum / 64 % 3);
        if sum / 1024 % 4 == 0 {
            let action = match sum / 4 % 8 {
                0..=3 => Held::Send { message: value },
                4 | 5 => Held::Receive,
                6 => Held::Settle,
                _ => Held::All,
            };
            return Self::new(group, "river", Action::Of(action));
        }
        let (name, action) = match sum / 4 % 16 {
            0..=2 => ("shelf", Held::Push { first, element: value }),
            3 | 4 => ("shelf", Held::Pop { first }),
            5 => ("shelf", Held::All),
            6..=8 => ("album", Held::SetField { field: one_of_three, value }),
            9 => ("album", Held::RemoveField { field: one_of_three }),
            10 => ("album", Held::All),
            11..=13 => {
                ("race", Held::Raise { member: one_of_three, by: 1 + (sum / 256 % 5) as i64 })
            }
            14 => ("race", Held::PopLeast),
            _ => ("race", Held::All),
        };
        Self::new(group, name, Action::Of(action))
    }

    fn on_text(group: GroupId, name: &str, token: &str, chance: &mut Chance) -> Self {
        let text = token.to_owned();
        let action = match chance.below(12) {
            0 if name == "queue" => Action::Take,
            0..=3 => Action::Get,
            4 | 5 => Action::Set(text),
            6 => Action::SetIfAbsent(text),
            7..=10 => Action::Append(text),
            _ => Action::Delete,
        };
        if name == "tale" && action != Action::Get {
            return Self::on_held(group, token);
        }
        Self::new(group, name, action)
    }

    fn on_number(group: GroupId, name: &str, chance: &mut Chance) -> Self {
        let action = match chance.below(12) {
            0..=2 => Action::Get,
            11 => Action::Delete,
            _ => Action::IncrementBy(chance.pick(&[1, 1, 1, 7, -3])),
        };
        Self::new(group, name, action)
    }

    fn on_fleeting(group: GroupId, token: &str, chance: &mut Chance) -> Self {
        if chance.below(2) == 0 {
            return Self::new(group, FLEETING, Action::Get);
        }
        let mut set = Self::new(group, FLEETING, Action::Set(token.to_owned()));
        if let Command::Set { expiry, .. } = &mut set.command {
            *expiry = Expiry::Set(Deadline::After(chance.between(1, 800) as i64));
        }
        set.expires = true;
        set
    }

    fn new(group: GroupId, name: &str, action: Action) -> Self {
        let text = format!("{}{name}", hash_tag(group));
        let command = Outfit::of(name).command(Bytes::from(text.clone()), &action);
        Self { command, request: Request::new(text, action), expires: false }
    }

    /// What the key's vanishing is to the checker.
    pub(crate) fn expiry(&self) -> Request {
        Request::new(self.request.key.clone(), Action::Delete)
    }

    /// What a reply tells.
    pub(crate) fn told(&self, reply: &Reply) -> Answered {
        let action = &self.request.action;
        if let Action::Of(action) = action
            && let Some(told) = told_of(action, reply)
        {
            return Answered::Told(told);
        }
        let is_flag = matches!(action, Action::SetIfAbsent(_) | Action::Delete);
        Answered::Told(match reply {
            Reply::Ok => Told::Done,
            Reply::Nil | Reply::NilArray => Told::Text(None),
            Reply::Bulk(bytes) => Told::Text(Some(String::from_utf8_lossy(bytes).into_owned())),
            Reply::Double(number) => Told::Text(Some(number.to_string())),
            // Of a transaction.
            Reply::Array(_) if matches!(action, Action::Set(_)) => Told::Done,
            Reply::Array(items) if items.is_empty() => Told::Text(None),
            // A list is the text of its elements.
            Reply::Array(items) => Told::Text(Some(items.iter().map(shown).collect())),
            Reply::Integer(number) if is_flag => Told::Flag(*number != 0),
            Reply::Integer(number) => Told::Number(*number),
            Reply::Error(error) if error.code == "UNKNOWN" => return Answered::Unknown,
            Reply::Error(error) if ["TRYAGAIN", "OOM", "EXECABORT"].contains(&&*error.code) => {
                return Answered::NotDone;
            }
            Reply::Error(_) => Told::Refused,
            other => return Answered::Strange(format!("{other:?}")),
        })
    }
}

/// What a reply tells of a collection.
fn told_of(action: &collections::Action, reply: &Reply) -> Option<Told> {
    use collections::Action as Held;
    let pairs = |pairs: &[(Reply, Reply)]| {
        let pairs = pairs.iter().map(|(name, value)| pair(&shown(name), shown(value)));
        Told::Texts(pairs.collect())
    };
    Some(match (action, reply) {
        (Held::All, Reply::Array(items)) => Told::Texts(items.iter().map(shown_in_list).collect()),
        (Held::All, Reply::Pairs(members)) => pairs(members),
        (Held::All, Reply::Map(fields)) => {
            let mut fields = fields.clone();
            fields.sort_by_key(|(field, _)| shown(field));
            pairs(&fields)
        }
        (Held::SetField { .. } | Held::RemoveField { .. }, Reply::Integer(number)) => {
            Told::Flag(*number != 0)
        }
        (Held::Raise { .. }, Reply::Double(score)) => Told::Number(*score as i64),
        (Held::PopLeast, Reply::Array(items)) => Told::Text(match &items[..] {
            [member, score] => Some(pair(&shown(member), shown(score))),
            _ => None,
        }),
        _ => return None,
    })
}

/// An element of a list, or the only value of a message of a stream.
fn shown_in_list(element: &Reply) -> String {
    match element {
        Reply::Array(message) => match message.last() {
            Some(Reply::Array(fields)) => fields.last().map_or_else(String::new, shown),
            _ => shown(element),
        },
        _ => shown(element),
    }
}

fn shown(element: &Reply) -> String {
    match element {
        Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Reply::Double(number) => number.to_string(),
        other => format!("{other:?}"),
    }
}

/// What a client learns.
#[derive(Clone, Debug)]
pub(crate) enum Answered {
    Told(Told),
    Unknown,
    NotDone,
    Strange(String),
}
