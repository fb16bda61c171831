//! `eraftctl`: asks and operates a cluster, over QUIC with mutual TLS.
//!
//! ```text
//! args ─► reach (which nodes, which certificate, how long) ─► one command ─► answer (text or JSON, exit code)
//! ```
//!
//! Results go to stdout, trouble goes once to stderr. Exit code 0: fine. 1: a negative answer (no such key, no
//! such version, no cluster yet). 2: trouble, also when the time is over. Words that change the config table:
//! 2 if the change is refused, and 1 for trouble. A command line that cannot be read: 2, whatever the word.

mod answer;
mod args;
mod backup;
mod bench;
mod can_stop;
mod cert;
mod change;
mod default_user;
mod follow;
mod global;
mod helper;
mod history;
mod import;
mod init;
mod keys;
mod leader;
mod log;
mod look;
mod moves;
mod progress;
mod query;
mod reach;
mod recover;
mod remove;
mod replica;
mod restore;
mod status;
mod upgrade;
mod verify;
mod wait;
mod words;

use answer::{Answer, Trouble};
use args::{Arguments, Command, Debug, Leader, Replica};
use clap::{CommandFactory, FromArgMatches};
use eraft::client::ClientError;
use eraft::report::replica::Wished;
use eraft::shard::Helper;
use follow::Address;
use reach::Reach;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::timeout_at;
use words::{Group, Node};

/// How long a command may take, unless it is told.
const USUAL: Duration = Duration::from_secs(10);
/// The same for `node remove`, which waits for a node's clients as its stop does.
const REMOVING: Duration = Duration::from_secs(20);
/// The same for one that waits until data has moved.
const WAITING: Duration = Duration::from_secs(600);
/// How much longer than its own deadlines a command may take before it is cut off: they give the better message.
/// Those of a call count from when it has found a node, which takes four round trips.
const GRACE: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    let matches = Arguments::command().get_matches();
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    global::warn_of_unused_dir(&matches);
    let trouble_code = if changes_table(&arguments.command) { 1 } else { 2 };
    match run(arguments) {
        Ok(Answer::Yes) => ExitCode::SUCCESS,
        Ok(Answer::No) => ExitCode::from(1),
        Ok(Answer::Refused) => ExitCode::from(2),
        Err(trouble) => {
            answer::say(&trouble.to_string());
            ExitCode::from(trouble_code)
        }
    }
}

fn run(arguments: Arguments) -> Result<Answer, Trouble> {
    if let Command::Cert(cert) = &arguments.command {
        return cert::run(cert, arguments.global.certs.as_deref(), arguments.global.json);
    }
    if let Command::Restore(asked) = &arguments.command
        && asked.check
    {
        return restore::only_check(asked, arguments.global.json);
    }
    let reach = Reach::new(&arguments.global, limit(&arguments.command))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Trouble::new(format!("cannot start: {error}")))?;
    let limit = reach.deadline + GRACE;
    let done = runtime.block_on(async {
        match &arguments.command {
            // These last as long as they are asked to; each of their steps has the deadline.
            Command::Scan(scan) => return keys::scan(&reach, scan).await,
            Command::Bench(bench) => return bench::run(&reach, bench).await,
            Command::Import(import) => {
                return match import.file.to_str().and_then(Address::parse) {
                    Some(redis) => follow::run(&reach, redis, import).await,
                    None => import::run(&reach, import).await,
                };
            }
            Command::Backup(backup) => return backup::run(&reach, backup).await,
            Command::Restore(restore) => return restore::run(&reach, restore).await,
            Command::Watch => return moves::watch(&reach).await,
            Command::Verify { group } => return verify::run(&reach, *group).await,
            _ => {}
        }
        let command = &arguments.command;
        let writes = matches!(command, Command::Put(_) | Command::Append(_) | Command::Del(_));
        let late = |_| match reach.late() {
            late if writes => Err(ClientError::OutcomeUnknown(late.to_string()).into()),
            late => Err(late),
        };
        timeout_at(limit, one(&reach, command)).await.unwrap_or_else(late)
    });
    // Name look-ups may still run on a thread of their own; nobody waits for them.
    runtime.shutdown_background();
    done
}

/// Whether it is a word that changes the config table.
fn changes_table(command: &Command) -> bool {
    match command {
        Command::Node(Node::CanStop(_)) => false,
        Command::Join(_)
        | Command::Leave(_)
        | Command::Move(_)
        | Command::Rebalance(_)
        | Command::Pause(_)
        | Command::Resume(_)
        | Command::Cancel(_)
        | Command::Rate(_)
        | Command::Node(_)
        | Command::Group(_)
        | Command::Observer(_)
        | Command::Secretary(_)
        | Command::Replica(_)
        | Command::ResetDefaultUser
        | Command::Upgrade(_) => true,
        Command::Status(_)
        | Command::Init(_)
        | Command::Get(_)
        | Command::Put(_)
        | Command::Append(_)
        | Command::Del(_)
        | Command::Query(_)
        | Command::History(_)
        | Command::Moves
        | Command::Log(_)
        | Command::Watch
        | Command::Leader(_)
        | Command::Recover(_)
        | Command::Verify { .. }
        | Command::Debug(_)
        | Command::Scan(_)
        | Command::Import(_)
        | Command::Backup(_)
        | Command::Restore(_)
        | Command::Bench(_)
        | Command::Cert(_) => false,
    }
}

/// How long it may take, unless it is told.
fn limit(command: &Command) -> Duration {
    match command {
        Command::Node(Node::Remove { .. }) => REMOVING,
        _ if waits(command) => WAITING,
        _ => USUAL,
    }
}

/// Whether it returns only when data has moved.
fn waits(command: &Command) -> bool {
    match command {
        Command::Verify { .. } | Command::Import(_) | Command::Restore(_) => true,
        Command::Init(init) => init.wait,
        Command::Join(join) => join.how.wait,
        Command::Leave(leave) => leave.how.wait,
        Command::Move(shift) => shift.how.wait,
        Command::Rebalance(rebalance) => rebalance.how.wait,
        Command::Node(Node::Drain(drain)) => drain.how.wait,
        Command::Node(Node::CanStop(asked)) => asked.wait,
        Command::Group(Group::Create { how, .. }) => how.wait,
        Command::Replica(Replica::Add(on) | Replica::Remove(on)) => on.wait,
        _ => false,
    }
}

/// A command with one deadline.
async fn one(reach: &Reach, command: &Command) -> Result<Answer, Trouble> {
    match command {
        Command::Status(asked) => status::run(reach, asked.check).await,
        Command::Init(init) => init::run(reach, init).await,
        Command::Get(get) => keys::get(reach, get).await,
        Command::Put(put) => keys::put(reach, put).await,
        Command::Append(append) => keys::append(reach, append).await,
        Command::Del(del) => keys::del(reach, &del.keys).await,
        Command::Query(query) => query::run(reach, query.version).await,
        Command::History(history) => history::run(reach, history).await,
        Command::Log(asked) => log::run(reach, asked).await,
        Command::Moves => moves::moves(reach).await,
        Command::Join(join) => change::join(reach, join).await,
        Command::Leave(leave) => change::leave(reach, leave).await,
        Command::Move(shift) => change::shift(reach, shift).await,
        Command::Rebalance(rebalance) => change::rebalance(reach, rebalance.how).await,
        Command::Pause(only) => change::pause(reach, only.pair()).await,
        Command::Resume(only) => change::resume(reach, only.pair()).await,
        Command::Cancel(cancel) => change::cancel(reach, cancel).await,
        Command::Rate(rate) => change::rate(reach, rate).await,
        Command::Node(Node::Add { address, dry_run }) => {
            change::add(reach, address, *dry_run).await
        }
        Command::Node(Node::Drain(drain)) => change::drain(reach, drain).await,
        Command::Node(Node::Remove { node, plan }) => remove::run(reach, *node, *plan).await,
        Command::Node(Node::CanStop(asked)) => can_stop::run(reach, asked).await,
        Command::Group(group) => change::group(reach, group).await,
        Command::ResetDefaultUser => default_user::reset(reach).await,
        Command::Upgrade(upgrade) => upgrade::run(reach, *upgrade).await,
        Command::Leader(Leader::Transfer { group, node }) => {
            leader::transfer(reach, *group, *node).await
        }
        Command::Observer(change) => helper::run(reach, Helper::Observer, change).await,
        Command::Secretary(change) => helper::run(reach, Helper::Secretary, change).await,
        Command::Replica(Replica::Add(on)) => {
            let (group, node, wait) = (on.group, on.node, on.wait);
            replica::run(reach, Wished { group, node, wanted: true, wait }).await
        }
        Command::Replica(Replica::Remove(on)) => {
            let (group, node, wait) = (on.group, on.node, on.wait);
            replica::run(reach, Wished { group, node, wanted: false, wait }).await
        }
        Command::Recover(asked) => recover::run(reach, asked).await,
        Command::Debug(Debug::Clock { node, seconds }) => {
            leader::shift(reach, *node, *seconds).await
        }
        Command::Debug(Debug::Panic { group, node }) => leader::panic(reach, *group, *node).await,
        Command::Scan(_)
        | Command::Bench(_)
        | Command::Import(_)
        | Command::Backup(_)
        | Command::Restore(_)
        | Command::Watch
        | Command::Verify { .. }
        | Command::Cert(_) => {
            unreachable!("these have no single deadline")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    /// A line for each word that has `--wait`.
    const WAITING_WORDS: [&str; 10] = [
        "init",
        "join 3",
        "leave 3",
        "move 0-5 3",
        "rebalance",
        "node can-stop 3",
        "node drain 3",
        "group create 3",
        "replica add 1 3",
        "replica remove 1 3",
    ];

    /// The words below these that have `--wait`.
    fn with_wait(command: &clap::Command, words: &str, found: &mut Vec<String>) {
        if command.get_arguments().any(|one| one.get_long() == Some("wait")) {
            found.push(words.to_owned());
        }
        for word in command.get_subcommands() {
            with_wait(word, format!("{words} {}", word.get_name()).trim_start(), found);
        }
    }

    #[test]
    fn who_waits_for_data_has_ten_minutes() {
        let mut command = Arguments::command();
        command.build();
        let mut found = Vec::new();
        with_wait(&command, "", &mut found);
        for words in &found {
            assert!(WAITING_WORDS.iter().any(|line| line.starts_with(words.as_str())), "{words}");
        }
        assert_eq!(found.len(), WAITING_WORDS.len(), "{found:?}");

        let limit_of = |line: String| {
            let arguments = Arguments::try_parse_from(line.split(' '));
            limit(&arguments.expect("a good line").command)
        };
        for line in WAITING_WORDS {
            assert_eq!(limit_of(format!("eraftctl {line} --wait")), WAITING, "{line}");
            assert_eq!(limit_of(format!("eraftctl {line}")), USUAL, "{line}");
        }
        assert_eq!(limit_of("eraftctl status".into()), USUAL);
    }
}
