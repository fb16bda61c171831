//! The types of keys. Some are texts and numbers to the checker, and to the product lists, hashes and sorted sets
//! that transactions and scripts change; others are the same to both.

use super::linearizability::collections;
use super::linearizability::redis::Action;
use bytes::Bytes;
use eraft::kv::{Command, Condition, Digest, Eval, Expiry, Words};

/// Of which type a key is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outfit {
    Text,
    /// Its text is that of its elements.
    List,
    /// Its number stands in a field, among others, so that there are several nodes.
    Hash,
    /// Its number is the score of a member.
    SortedSet,
    Stream,
}

/// Fields or members beside the one that counts.
const FILLING: &str = "if redis.call('exists', KEYS[1]) == 0 then \
                       for i = 1, 120 do redis.call(ARGV[2], KEYS[1], i, 'filling' .. string.rep('x', 40) .. i) end end ";

fn text(word: &str) -> Bytes {
    Bytes::copy_from_slice(word.as_bytes())
}

fn words(name: &str, key: &Bytes, rest: &[&str]) -> Command {
    let words = [text(name), key.clone()].into_iter().chain(rest.iter().map(|word| text(word)));
    Command::Words(Words::new(words.collect()).expect("it is a command"))
}

fn script(key: &Bytes, lines: &str, arguments: &[&str]) -> Command {
    Command::Eval(Box::new(Eval {
        name: Digest::of(lines.as_bytes()),
        text: Some(text(lines)),
        keys: vec![key.clone()],
        arguments: arguments.iter().map(|word| text(word)).collect(),
        is_read_only: false,
        random: 0,
        database: 0,
    }))
}

impl Outfit {
    pub(crate) fn of(name: &str) -> Self {
        match name {
            "queue" | "shelf" => Self::List,
            "purse" | "album" => Self::Hash,
            "score" | "race" => Self::SortedSet,
            "river" => Self::Stream,
            _ => Self::Text,
        }
    }

    /// The command for this.
    pub(crate) fn command(self, key: Bytes, action: &Action) -> Command {
        match (self, action) {
            (_, Action::Delete) => Command::Del { keys: vec![key] },
            (outfit, Action::Of(action)) => outfit.held(&key, action),
            (Self::Text, action) => plain(key, action),
            (Self::List, Action::Get) => words("LRANGE", &key, &["0", "-1"]),
            (Self::List, Action::Take) => words("LPOP", &key, &["1000000"]),
            (Self::List, Action::Set(text)) => {
                let mut commands = vec![
                    // What is kept of it has to be the same on all replicas.
                    Command::Watch { keys: vec![key.clone()] },
                    Command::Del { keys: vec![key.clone()] },
                    words("RPUSH", &key, &[text]),
                ];
                // It is ended for its memory, and the whole entry is applied again without its transaction.
                let lines = match text.bytes().fold(0, u8::wrapping_add) % 5 {
                    0 => Some("redis.call('rpush', KEYS[1], 'never') return ('x'):rep(2^27)"),
                    1 => Some("return ('x'):rep(2^27)"),
                    _ => None,
                };
                commands.extend(lines.map(|lines| script(&key, lines, &[])));
                Command::Together { watched: Vec::new(), commands }
            }
            (Self::List, Action::SetIfAbsent(text)) => {
                let lines = "if redis.call('exists', KEYS[1]) == 1 then return 0 end \
                             return redis.call('rpush', KEYS[1], ARGV[1])";
                script(&key, lines, &[text])
            }
            (Self::List, Action::Append(text)) => {
                let lines = "redis.call('rpush', KEYS[1], ARGV[1]) local length = 0 \
                             for _, part in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do \
                             length = length + #part end return length";
                script(&key, lines, &[text])
            }
            (Self::Hash, Action::Get) => words("HGET", &key, &["sum"]),
            (Self::Hash, Action::IncrementBy(by)) => {
                let lines =
                    format!("{FILLING} return redis.call('hincrby', KEYS[1], 'sum', ARGV[1])");
                script(&key, &lines, &[&by.to_string(), "hset"])
            }
            (Self::SortedSet, Action::Get) => words("ZSCORE", &key, &["sum"]),
            (Self::SortedSet, Action::IncrementBy(by)) => {
                let lines = format!(
                    "{FILLING} return tonumber(redis.call('zincrby', KEYS[1], ARGV[1], 'sum'))"
                );
                script(&key, &lines, &[&by.to_string(), "zadd"])
            }
            (outfit, action) => unreachable!("{outfit:?} knows no {action:?}"),
        }
    }
}

impl Outfit {
    /// A command on a collection that the checker knows as one.
    fn held(self, key: &Bytes, action: &collections::Action) -> Command {
        use collections::Action as Held;
        match (self, action) {
            (Self::Hash, Held::All) => words("HGETALL", key, &[]),
            (Self::Stream, Held::All) => words("XRANGE", key, &["-", "+"]),
            (Self::SortedSet, Held::All) => words("ZRANGE", key, &["0", "-1", "WITHSCORES"]),
            (_, Held::All) => words("LRANGE", key, &["0", "-1"]),
            (_, Held::Push { first: true, element }) => words("LPUSH", key, &[element]),
            (_, Held::Push { element, .. }) => words("RPUSH", key, &[element]),
            (_, Held::Pop { first: true }) => words("LPOP", key, &[]),
            (_, Held::Pop { .. }) => words("RPOP", key, &[]),
            (_, Held::SetField { field, value }) => words("HSET", key, &[field, value]),
            (_, Held::RemoveField { field }) => words("HDEL", key, &[field]),
            (_, Held::Raise { member, by }) => words("ZINCRBY", key, &[&by.to_string(), member]),
            (_, Held::PopLeast) => words("ZPOPMIN", key, &[]),
            (_, Held::Send { message }) => {
                let lines = "if redis.call('exists', KEYS[1]) == 0 then \
                             redis.call('xgroup', 'create', KEYS[1], 'readers', 0, 'mkstream') end \
                             redis.call('xadd', KEYS[1], '*', 'message', ARGV[1]) \
                             return redis.call('xlen', KEYS[1])";
                script(key, lines, &[message])
            }
            (_, Held::Receive) => {
                let lines = "if redis.call('exists', KEYS[1]) == 0 then return false end \
                             local found = redis.call('xreadgroup', 'group', 'readers', 'one', \
                             'count', 1, 'streams', KEYS[1], '>') \
                             return found and found[1][2][1][2][2]";
                script(key, lines, &[])
            }
            (_, Held::Settle) => {
                let lines = "if redis.call('exists', KEYS[1]) == 0 then return false end \
                             local oldest = redis.call('xpending', KEYS[1], 'readers', '-', '+', 1)[1] \
                             if not oldest then return false end \
                             local found = redis.call('xrange', KEYS[1], oldest[1], oldest[1])[1] \
                             redis.call('xack', KEYS[1], 'readers', oldest[1]) \
                             redis.call('xdel', KEYS[1], oldest[1]) return found[2][2]";
                script(key, lines, &[])
            }
        }
    }
}

fn plain(key: Bytes, action: &Action) -> Command {
    match action {
        Action::Get => Command::Get { key },
        Action::Set(value) => Command::Set {
            key,
            value: text(value),
            condition: Condition::Always,
            expiry: Expiry::Clear,
            get: false,
        },
        Action::SetIfAbsent(value) => Command::SetNx { key, value: text(value) },
        Action::Append(value) => Command::Append { key, value: text(value) },
        Action::IncrementBy(by) => Command::IncrBy { key, by: *by },
        Action::Delete => Command::Del { keys: vec![key] },
        Action::Take => Command::GetDel { key },
        Action::CompareAndSet { .. } | Action::Of(_) => unreachable!("no text has such a command"),
    }
}
