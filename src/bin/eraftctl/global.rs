//! What every word understands.

use crate::answer::say;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use std::path::PathBuf;

/// What may stand before or behind the command.
#[derive(Args, Debug)]
pub(crate) struct Global {
    /// The folder of a dev cluster: its nodes and its certificates.
    #[arg(
        long,
        env = "ERAFT_DIR",
        default_value = "./eraft-data",
        global = true,
        value_name = "DIR"
    )]
    pub(crate) dir: PathBuf,
    /// Nodes to ask, by their QUIC addresses; goes before --dir.
    #[arg(
        long,
        env = "ERAFT_ENDPOINT",
        global = true,
        value_delimiter = ',',
        value_name = "HOST:PORT,…"
    )]
    pub(crate) endpoint: Vec<String>,
    /// The folder with ca.pem and admin.pem (or client.pem, which may only read and write keys).
    #[arg(long, env = "ERAFT_CERTS", global = true, value_name = "DIR")]
    pub(crate) certs: Option<PathBuf>,
    /// Print one JSON document.
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// How long the command may take (scan, watch …: each request). 10, node remove 20, with --wait 600.
    #[arg(long, global = true, value_name = "SECONDS")]
    pub(crate) timeout: Option<f64>,
}

/// Who types `--dir` means that cluster, and may have forgotten what the shell has set.
pub(crate) fn warn_of_unused_dir(matches: &ArgMatches) {
    let sources = ["dir", "endpoint"].map(|name| matches.value_source(name));
    if sources == [Some(ValueSource::CommandLine), Some(ValueSource::EnvVariable)] {
        say("--dir is not used, since ERAFT_ENDPOINT names a cluster; unset that for the folder");
    }
}
