//! The command line.

use crate::global::Global;
use crate::log::Log;
use crate::words::{
    Cancel, Group, History, Join, Leave, Limit, Move, Node, Only, Rate, Rebalance, Upgrade, rate,
};
use clap::{Args, Parser, Subcommand, ValueEnum};
use eraft::ids::{GroupId, NodeId, TableVersion};
use eraft::report::number::{self, group, node};
use std::path::PathBuf;

/// Asks and operates an eraft cluster.
///
/// Of a dev cluster, say where its folder is (--dir, default ./eraft-data). Of any
/// other, say the QUIC address of at least one node (--endpoint) and where your
/// certificate is (--certs).
///
/// Exit code 0: fine, also when nothing had to change. 1: a negative answer (no such key).
/// 2: trouble, also when the time is over. Words that change the config table: 2 if the
/// change is refused (nothing was changed), 1 for trouble. A command line that cannot be
/// read: 2, whatever the word.
#[derive(Debug, Parser)]
#[command(name = "eraftctl", version, verbatim_doc_comment, max_term_width = 100)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Shows what is wrong, then nodes, groups, who leads, how far each replica is.
    Status(Status),
    /// Makes a cluster of nodes that run for the first time; harmless if that was done before.
    Init(Init),
    /// Prints the value of a key of database 0; exit code 1 if there is no such key.
    Get(Get),
    /// Sets a key of database 0.
    Put(Put),
    /// Appends to a key's value and prints the new length; applied once, however often it is retried.
    Append(Put),
    /// Removes keys of database 0 and prints how many were there; exit code 1 if none was.
    Del(Del),
    /// Prints the keys of database 0, one per line, in no order that means anything.
    Scan(Scan),
    /// Takes over the keys of a Redis: from its dump file, or from the Redis itself.
    ///
    /// Reads dump.rdb as Redis or Valkey write it upon BGSAVE. Keys that are there already stay
    /// as they are, unless --replace is given. Exit code 1: there were some. 2: something was
    /// not imported, and is named. --timeout is for each batch.
    ///
    /// With redis://HOST it becomes a replica of that Redis, compares the keys once they are
    /// here, and carries over what is written there until it gets SIGINT or SIGTERM. To switch:
    /// stop the application, press Ctrl-C, and start the application with this cluster when
    /// this program has ended. What is published there is not published here.
    #[command(verbatim_doc_comment)]
    Import(Import),
    /// Writes all keys, as they are at one moment, into a folder: a dump file that Redis reads too.
    ///
    /// Clients go on meanwhile. What one of them did after it had heard of something else is
    /// never there without that. The folder is a backup once it has a manifest.json; `restore`
    /// reads it. After Ctrl-C or a kill the same command goes on, within five minutes; later it
    /// begins anew. --timeout is for the first answers.
    #[command(verbatim_doc_comment)]
    Backup(Backup),
    /// Writes the keys of a backup into this cluster, of any size.
    ///
    /// Checks the backup first. Keys that are there already stay as they are, unless --replace
    /// is given; exit code 1: there were some. To have the keys of the backup alone, restore
    /// into a new cluster, or say FLUSHALL before. If it was ended early, say the same again;
    /// the keys that were written are then there already.
    #[command(verbatim_doc_comment)]
    Restore(Restore),
    /// Shows a version of the config table: which group owns which buckets, and where its servers are.
    Query(Query),
    /// Shows what changed in the config table, who asked for it, and when.
    History(History),
    /// Shows how far the moves of buckets are, and what is still to move.
    Moves,
    /// Shows the same, again and again, until every bucket is where it should be: bars on a terminal, else a
    /// document a second (one line each with --json).
    Watch,
    /// Lets groups take their share of the buckets; a group that is not there is made. Keys of one transaction must
    /// belong to one group: with several groups, give them a common {tag}.
    Join(Join),
    /// Lets groups give all their buckets to those that stay. They are kept, and may join again.
    Leave(Leave),
    /// Moves buckets to a group, just these. It counts as joined from then on.
    Move(Move),
    /// Evens the shares of the groups that have joined, with the fewest moves.
    Rebalance(Rebalance),
    /// Lets moves stand still, all or some; those that begin later too.
    Pause(Only),
    /// Lets moves go on.
    Resume(Only),
    /// Takes moves back: buckets that have not moved yet stay where they are.
    Cancel(Cancel),
    /// Limits how fast data moves, or shows the limit.
    Rate(Rate),
    /// Nodes that come and go.
    #[command(subcommand)]
    Node(Node),
    /// Data groups.
    #[command(subcommand)]
    Group(Group),
    /// Measures reads or writes of this cluster, each connection waiting for its answer.
    ///
    /// The keys that it writes stay in database 0: eraftctl-bench:0 and so on.
    Bench(Bench),
    /// Makes certificates: a cluster's authority, and what it signs.
    #[command(subcommand)]
    Cert(Cert),
    /// Moves the lead of a group.
    #[command(subcommand)]
    Leader(Leader),
    /// Nodes that hold a copy of a group for reading, without belonging to it.
    ///
    /// An observer serves linearizable reads of the group's keys on its own node: it asks
    /// the leader how far it must be (one small message for many reads) and answers from
    /// its copy. It has no vote and counts for nothing: writes never wait for it, and to
    /// lose it, or to remove it, costs nothing. Its copy is a snapshot at first, and then
    /// follows the log. Good for: more reads, or reads close to clients far away.
    #[command(subcommand, verbatim_doc_comment)]
    Observer(HelperChange),
    /// Nodes that pass a group's entries on, so that its leader sends each once.
    ///
    /// A leader with four followers sends every entry four times. With two secretaries it
    /// sends it twice, and they pass it on and report who has it on disk. A secretary keeps
    /// nothing on disk and has no vote; when it dies the leader serves its followers
    /// itself, within a fraction of a second, and nothing is lost. Each serves at least two
    /// followers (for one it would save nothing); those that are left over wait unused.
    #[command(subcommand, verbatim_doc_comment)]
    Secretary(HelperChange),
    /// Says on which nodes a group should have replicas; its leader sees to it.
    #[command(subcommand)]
    Replica(Replica),
    /// Compares the replicas of each group, as they are at one entry of its log.
    ///
    /// Each node reads its own replica, beside its other work and with half of a processor
    /// at most; --timeout is for each group. Exit code 1: some differ, and in which buckets
    /// is said. 2: not all could be compared.
    #[command(verbatim_doc_comment)]
    Verify {
        /// Only this group.
        #[arg(value_parser = |text: &str| group(text))]
        group: Option<GroupId>,
    },
    /// Lets one replica of a group go on alone that has lost its majority for good.
    ///
    /// Without --confirm it changes nothing: it shows what that replica has, what may
    /// be lost, and a token. With the token it is done. Stop the nodes of the other
    /// replicas first. If group 0 has lost its majority too, it comes first.
    ///
    /// A group of which no replica is left can begin anew if it owns no buckets: give it
    /// a replica on a living node (`eraftctl replica add GROUP N`), and recover that.
    #[command(verbatim_doc_comment)]
    Recover(Recover),
    /// Lets the cluster use what is new, once every node runs the newer program.
    ///
    /// Start the nodes with the newer program one by one first; until this is said each of
    /// them can go back to the older one. Afterwards none can, and nodes with the older
    /// program are refused. A new cluster needs it not.
    #[command(verbatim_doc_comment)]
    Upgrade(Upgrade),
    /// Lets you in again when the passwords of the Redis ports are lost.
    ///
    /// The user `default` becomes as in a new cluster: it may do everything, with each
    /// node's --requirepass or, where there is none, WITHOUT A PASSWORD. Other users stay.
    #[command(verbatim_doc_comment)]
    ResetDefaultUser,
    /// Shows what the nodes log, or changes it until their next start.
    Log(Log),
    /// Breaks things on purpose; the nodes must run with --debug-commands.
    #[command(subcommand, hide = true)]
    Debug(Debug),
}

/// `status`.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Status {
    /// Exit code 1 if anything is wrong; without it, only if there is no cluster yet.
    #[arg(long)]
    pub(crate) check: bool,
}

/// `init`.
#[derive(Args, Debug)]
pub(crate) struct Init {
    /// How many data groups the keys are spread over [default: one group has all keys, so that any go together in a
    /// transaction; a second one is there to take its share with `join`].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) groups: Option<u32>,
    /// How many replicas each group has [default: one on every node].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) replication: Option<u32>,
    /// Try again until all founders run (see --timeout).
    #[arg(long)]
    pub(crate) wait: bool,
}

/// `get`.
#[derive(Args, Debug)]
pub(crate) struct Get {
    /// The key.
    pub(crate) key: String,
}

/// `put` and `append`.
#[derive(Args, Debug)]
pub(crate) struct Put {
    /// The key.
    pub(crate) key: String,
    /// The value. In scripts put `--` before the key: else `-h` or `--json` is taken for a flag.
    #[arg(allow_hyphen_values = true)]
    pub(crate) value: String,
}

/// `del`.
#[derive(Args, Debug)]
pub(crate) struct Del {
    /// The keys.
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<String>,
}

/// `scan`.
#[derive(Args, Debug)]
pub(crate) struct Scan {
    /// Only keys that match this glob, as in Redis: `*`, `?`, `[a-z]`.
    #[arg(long = "match", value_name = "GLOB")]
    pub(crate) pattern: Option<String>,
    /// About how many keys each request looks at.
    #[arg(long, default_value_t = 1000, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) count: u32,
    /// End after this many keys.
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
}

/// `import`.
#[derive(Args, Debug)]
pub(crate) struct Import {
    /// The dump file, or `redis://HOST:PORT`, `redis://USER:PASSWORD@HOST:PORT`.
    #[arg(value_name = "FILE|redis://HOST")]
    pub(crate) file: PathBuf,
    /// Replace keys that are there already.
    #[arg(long)]
    pub(crate) replace: bool,
    /// Take the keys of a running Redis as they are now, and do not follow it.
    #[arg(long)]
    pub(crate) once: bool,
}

/// `backup`.
#[derive(Args, Debug)]
pub(crate) struct Backup {
    /// The folder; it is made if it is not there.
    #[arg(value_name = "DIR")]
    pub(crate) folder: PathBuf,
    /// Write only buckets that have changed since this backup, and name the others. To restore it, both are needed.
    #[arg(long, value_name = "DIR")]
    pub(crate) since: Option<PathBuf>,
    /// Write at most so many bytes per second, such as 20MB.
    #[arg(long, value_parser = |text: &str| rate(text))]
    pub(crate) rate: Option<Limit>,
}

/// `restore`.
#[derive(Args, Debug)]
pub(crate) struct Restore {
    /// The folder of the backup.
    #[arg(value_name = "DIR")]
    pub(crate) folder: PathBuf,
    /// Replace keys that are there already.
    #[arg(long)]
    pub(crate) replace: bool,
    /// Only look whether the backup is whole; asks no cluster.
    #[arg(long, conflicts_with = "replace")]
    pub(crate) check: bool,
}

/// `query`.
#[derive(Args, Debug)]
pub(crate) struct Query {
    /// The version; without it the newest.
    #[arg(value_parser = |text: &str| number::parse(text, 'v').map(TableVersion))]
    pub(crate) version: Option<TableVersion>,
}

/// What `bench` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Operation {
    /// Writes.
    Set,
    /// Linearizable reads.
    Get,
}

/// `bench`.
#[derive(Args, Debug)]
pub(crate) struct Bench {
    /// How many connections at the same time, spread over the nodes.
    #[arg(long, default_value_t = 32, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=512))]
    pub(crate) connections: u16,
    /// How long.
    #[arg(long, default_value_t = 5, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=86400))]
    pub(crate) seconds: u32,
    /// How large each value is.
    #[arg(long, default_value_t = 128, value_name = "BYTES")]
    pub(crate) value_bytes: usize,
    /// What is measured.
    #[arg(long, default_value = "set")]
    pub(crate) op: Operation,
    /// How many different keys (eraftctl-bench:0 and so on).
    #[arg(long, default_value_t = 100_000, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) keys: u64,
}

/// `cert`.
#[derive(Debug, Subcommand)]
pub(crate) enum Cert {
    /// Makes a cluster's authority, ca.pem and ca-key.pem. Keep the key where no node runs.
    Init {
        /// The folder (or say --certs).
        folder: Option<PathBuf>,
    },
    /// Signs a certificate with the authority.
    Issue(Issue),
    /// Says whether a certificate and its key can be read and belong together, and for how many
    /// days they are good. Exit code 1: no.
    Check(Check),
}

/// `cert check`.
#[derive(Args, Debug)]
pub(crate) struct Check {
    /// The file with the certificate, and those that lead from it to its authority.
    pub(crate) certificate: PathBuf,
    /// The file with its key; without it, the same.
    pub(crate) key: Option<PathBuf>,
    /// A file with authorities to trust.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
}

/// `cert issue`.
#[derive(Args, Debug)]
pub(crate) struct Issue {
    /// The folder with the authority (or say --certs).
    pub(crate) folder: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) role: IssueRole,
    /// Put the certificate, its key and a copy of ca.pem here; without it, beside the authority.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
}

/// For whom.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct IssueRole {
    /// For this node.
    #[arg(long, value_name = "N", value_parser = |text: &str| node(text))]
    pub(crate) node: Option<NodeId>,
    /// For an operator, who may ask everything.
    #[arg(long)]
    pub(crate) admin: bool,
    /// For a program, which may read and write keys.
    #[arg(long)]
    pub(crate) client: bool,
}

/// `leader`.
#[derive(Debug, Subcommand)]
pub(crate) enum Leader {
    /// Gives the lead of a group to a node, and waits until it has it.
    Transfer {
        /// The group; 0 is the config group.
        #[arg(value_parser = |text: &str| group(text))]
        group: GroupId,
        /// The node.
        #[arg(value_parser = |text: &str| node(text))]
        node: NodeId,
    },
}

/// `observer` and `secretary`.
#[derive(Debug, Subcommand)]
pub(crate) enum HelperChange {
    /// Names a node that holds no replica of the group; harmless if that was done before.
    Add {
        /// The group; `eraftctl query` lists them.
        #[arg(value_parser = |text: &str| group(text))]
        group: GroupId,
        /// The node.
        #[arg(value_parser = |text: &str| node(text))]
        node: NodeId,
    },
    /// Names it no more: the group goes on as if it had never been there.
    Remove {
        /// The group.
        #[arg(value_parser = |text: &str| group(text))]
        group: GroupId,
        /// The node.
        #[arg(value_parser = |text: &str| node(text))]
        node: NodeId,
    },
}

/// `replica`.
#[derive(Debug, Subcommand)]
pub(crate) enum Replica {
    /// A group gets a replica on a node: it learns everything, and then votes.
    Add(ReplicaOn),
    /// A group gives up its replica on a node: it loses its vote, and then its data.
    Remove(ReplicaOn),
}

/// `replica add` and `replica remove`.
#[derive(Args, Debug)]
pub(crate) struct ReplicaOn {
    /// The group; 0 is the config group.
    #[arg(value_parser = |text: &str| group(text))]
    pub(crate) group: GroupId,
    /// The node.
    #[arg(value_parser = |text: &str| node(text))]
    pub(crate) node: NodeId,
    /// Return when it is done (see --timeout).
    #[arg(long)]
    pub(crate) wait: bool,
}

/// `recover`.
#[derive(Args, Debug)]
pub(crate) struct Recover {
    /// The group; 0 is the config group.
    #[arg(value_parser = |text: &str| group(text))]
    pub(crate) group: GroupId,
    /// The node whose replica goes on.
    #[arg(long, value_name = "N", value_parser = |text: &str| node(text))]
    pub(crate) node: NodeId,
    /// The token that the same command without this had shown.
    #[arg(long, value_name = "TOKEN")]
    pub(crate) confirm: Option<String>,
}

/// `debug`.
#[derive(Debug, Subcommand)]
pub(crate) enum Debug {
    /// Lets a node believe that its wall clock is ahead, or behind; 0 sets it right.
    Clock {
        /// The node.
        #[arg(value_parser = |text: &str| node(text))]
        node: NodeId,
        /// So many seconds ahead; below 0: behind.
        #[arg(allow_negative_numbers = true)]
        seconds: i64,
    },
    /// Makes the actor of a group panic on a node, to see it come back.
    Panic {
        /// The group.
        #[arg(value_parser = |text: &str| group(text))]
        group: GroupId,
        /// The node.
        #[arg(value_parser = |text: &str| node(text))]
        node: NodeId,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_sound() {
        use clap::CommandFactory;
        Arguments::command().debug_assert();
    }

    #[test]
    fn globals_stand_on_either_side() {
        for line in ["eraftctl --json --timeout 3 status", "eraftctl status --json --timeout 3"] {
            let arguments = Arguments::parse_from(line.split(' '));
            assert!(arguments.global.json, "{line}");
            assert_eq!(arguments.global.timeout, Some(3.0), "{line}");
        }
        let minus = Arguments::parse_from(["eraftctl", "put", "k", "-1", "--json"]);
        assert!(matches!(minus.command, Command::Put(Put { value, .. }) if value == "-1"));
        assert!(Arguments::try_parse_from(["eraftctl", "cert", "issue", "d"]).is_err());
        assert!(Arguments::try_parse_from(["eraftctl", "leader", "transfer", "g1", "n0"]).is_err());
    }
}
