//! What an earlier release stored, opened whole; a cluster of it that runs, upgraded node by node under writes.
//!
//! `RELEASED=DIR` names a folder with the released builds: a folder for each, and the checks `opens` and `upgrade`,
//! which say what they need at their top.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::cluster::{self, Cluster};
use crate::talk::{LIMIT, eventually};
use crate::{gate, outside, port};

/// The folder with the checks, and one folder for each release.
fn released() -> Option<(PathBuf, Vec<PathBuf>)> {
    let Some(folder) = std::env::var_os("RELEASED").map(PathBuf::from) else {
        outside::skipped("released build (RELEASED=DIR)");
        return None;
    };
    outside::find("zstd")?;
    outside::find("python3")?;
    let entries = std::fs::read_dir(&folder).expect("RELEASED is a folder");
    let entries = entries.map(|entry| entry.expect("an entry").path());
    let releases: Vec<_> = entries.filter(|path| path.join("keys.tsv").is_file()).collect();
    assert!(!releases.is_empty(), "no release below {}", folder.display());
    Some((folder, releases))
}

/// Runs one of the checks for every release; it must end well.
fn check(name: &str, limit: Duration) {
    let Some((folder, releases)) = released() else { return };
    let _permit = gate::little();
    let programs = Path::new(cluster::PROGRAM).parent().expect("programs are in a folder");
    for release in releases {
        let mut command = Command::new(folder.join(name));
        command.arg(programs).arg(&release).arg(port::with_more_100_above().to_string());
        let output = outside::run(&mut command, limit);
        outside::say(&format!("{name}: {}", String::from_utf8_lossy(&output.stdout).trim()));
        assert!(output.status.success(), "{}", outside::text(&output));
    }
}

#[test]
fn what_a_release_stored_opens_whole() {
    check("opens", Duration::from_secs(180));
}

#[test]
fn a_cluster_of_a_release_is_upgraded_node_by_node_under_writes() {
    check("upgrade", Duration::from_secs(300));
}

#[test]
fn a_release_does_not_start_on_what_was_upgraded() {
    let Some((_, releases)) = released() else { return };
    let cluster = Cluster::start_wide(gate::little(), 1, 1);
    let data = cluster.folder.join("node-1/data");
    eventually("the level is on the disk", || {
        std::fs::read_to_string(data.join("identity")).is_ok_and(|it| it.contains("feature_level"))
    });
    cluster.kill(1);
    for release in releases {
        let mut command = Command::new(release.join("eraftd"));
        let own = cluster.plain(1);
        command.args(["run", "--node-id", "1", "--cluster", &format!("1={own}"), "--redis", &own]);
        command.args(["--http", &cluster.http(1), "--data-dir"]).arg(&data);
        let output = outside::run(command.arg("--certs").arg(cluster.folder.join("certs")), LIMIT);
        let said = outside::text(&output);
        assert!(!output.status.success() && said.contains("start the newer"), "{said}");
    }
}
