//! The rows of the comparison.

use anyhow::{Result, ensure};

use crate::requests::{GET, Op, SET};
use crate::system::Kind;

/// One row.
pub struct Workload {
    /// What is done, connections, and the pipeline if there is one: `set-64x16`.
    pub name: String,
    /// What each request does.
    pub op: Op,
    /// Connections.
    pub connections: usize,
    /// Requests sent together.
    pub pipeline: usize,
}

/// What applications do. A collection gets as many elements as there are keys.
const OF_APPLICATIONS: &[(&str, &[&str])] = &[
    ("mixed", &[SET, GET, GET, GET, GET, GET, GET, GET, GET, GET, GET]),
    (
        "mget",
        &["MGET key:# key:# key:# key:# key:# key:# key:# key:# key:# key:# \
                     key:# key:# key:# key:# key:# key:# key:# key:# key:# key:#"],
    ),
    ("session", &["SET session:# $ EX 3600"]),
    ("incr", &["INCR counter:#"]),
    ("hset", &["HSET hash field:# $"]),
    ("queue", &["LPUSH list $", "RPOP list"]),
    ("sadd", &["SADD set member:#"]),
    ("zadd", &["ZADD sorted # member:#"]),
    ("xadd", &["XADD stream MAXLEN ~ 100000 * field $"]),
    ("exec", &["MULTI; SET key:# $; INCR counter:#; GET key:#; EXEC"]),
    (
        "script",
        &["EVAL redis.call('set',KEYS[1],ARGV[1])_redis.call('incr',KEYS[2])_\
                  return_redis.call('get',KEYS[3]) 3 key:# counter:# key:# $"],
    ),
];

impl Workload {
    /// All of them, in the order of the table.
    fn all() -> Vec<Workload> {
        let sets = [(1, 1), (32, 1), (256, 1), (64, 16)].map(|by| Self::new("set", Op::Set, by));
        let gets = [(1, 1), (256, 1), (64, 16)].map(|by| Self::new("get", Op::Get, by));
        let others = OF_APPLICATIONS.iter().flat_map(|(name, requests)| {
            [(256, 1), (64, 16)].map(|by| Self::new(name, Op::Words(requests), by))
        });
        sets.into_iter().chain(gets).chain(others).collect()
    }

    /// Those whose name contains one of these, in which `^` stands for its start; without any, all.
    pub fn named(parts: &[String]) -> Result<Vec<Workload>> {
        let mut chosen = Self::all();
        let names: Vec<String> = chosen.iter().map(|one| one.name.clone()).collect();
        let is_named = |name: &str| parts.iter().any(|part| format!("^{name}").contains(part));
        chosen.retain(|workload| parts.is_empty() || is_named(&workload.name));
        ensure!(!chosen.is_empty(), "no workload has that name; there are {}", names.join(", "));
        Ok(chosen)
    }

    /// Named by what is done, and by how many.
    pub fn new(name: &str, op: Op, (connections, pipeline): (usize, usize)) -> Workload {
        let name = match pipeline {
            1 => format!("{name}-{connections}"),
            _ => format!("{name}-{connections}x{pipeline}"),
        };
        Workload { name, op, connections, pipeline }
    }

    /// Whether a system can do it: etcd has neither pipelines nor collections.
    pub fn suits(&self, kind: Kind) -> bool {
        kind != Kind::Etcd || self.pipeline == 1 && !matches!(self.op, Op::Words(_))
    }
}
