//! `eraftd`: a node, or a whole cluster of them on this machine.
//!
//! ```text
//! flags, environment, file ─► config ─► settings (checked) ─► run ─► eraft::actors::node
//! dev ─► plan (ports, folders) ─► certs ─► child × N (each `eraftd run …`) ─► ready
//! salvage ─► eraft::actors::salvage ─► a dump file
//! ```
//!
//! Results go to stdout, trouble goes once to stderr as `eraftd: …`, with exit code 2.

mod certs;
mod child;
mod config;
mod dev;
mod host_port;
mod lock;
mod log;
mod parent;
mod pid;
mod plan;
mod ports;
mod ready;
mod run;
mod salvage;
mod settings;
mod size;
mod trouble;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use std::process::ExitCode;

// `Cargo.toml` says what this saves.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A sharded, linearizable key-value store that speaks the Redis protocol.
///
/// To try it out:  eraftd dev         (three nodes on this machine)
///                 redis-cli -p 6379
/// For real:       eraftd run --help  (one node of several)
#[derive(Debug, Parser)]
#[command(name = "eraftd", version, verbatim_doc_comment, max_term_width = 110)]
struct Arguments {
    /// What is logged to stderr: error, warn, info, debug or trace, also by module
    /// (`info,eraft::raft=debug`) [default: info].
    #[arg(long, env = "ERAFT_LOG", global = true, value_name = "FILTER")]
    log: Option<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Dev(dev::DevArguments),
    Run(Box<run::RunArguments>),
    Salvage(salvage::SalvageArguments),
}

fn main() -> ExitCode {
    let command = Arguments::command().mut_args(config::pass_over_if_empty);
    let command = command.mut_subcommands(|it| it.mut_args(config::pass_over_if_empty));
    let arguments = Arguments::from_arg_matches(&command.get_matches());
    let arguments = arguments.unwrap_or_else(|error| error.exit());
    let filter = arguments.log.as_deref().unwrap_or(log::DEFAULT);
    let done = match arguments.command {
        Command::Dev(dev) => dev::run(dev, filter).map(|()| ExitCode::SUCCESS),
        Command::Run(run) => run::run(*run, arguments.log).map(|()| ExitCode::SUCCESS),
        Command::Salvage(salvage) => salvage::run(&salvage, filter),
    };
    done.unwrap_or_else(|trouble| {
        trouble::say(&trouble.to_string());
        ExitCode::from(2)
    })
}
