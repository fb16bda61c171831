//! `eraftd salvage`: what a data directory has comes into another cluster, also without a log and past damage.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use eraft::kv::migration::Ranges;
use eraft::shard::bucket_of;
use serde_json::Value;

use crate::cluster::{Cluster, PROGRAM};
use crate::dumps::{fill, send};
use crate::gate;
use crate::newcomer::ran;
use crate::outside::{self, text};
use crate::reply::Reply;
use crate::saved::assert_all_same;
use crate::talk::says;

const LIMIT: Duration = Duration::from_secs(60);

fn salvage(data: &Path, file: &Path, flags: &[&str], code: i32) -> Output {
    let mut command = Command::new(PROGRAM);
    let output = outside::run(command.arg("salvage").args([data, file]).args(flags), LIMIT);
    assert_eq!(output.status.code(), Some(code), "{}", text(&output));
    output
}

fn document(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).expect("one document")
}

fn import(cluster: &Cluster, file: &Path) {
    let imported = cluster.ctl(&["import", file.to_str().expect("a plain name")]);
    assert!(imported.status.success(), "{}", text(&imported));
}

#[test]
fn all_keys_and_functions_come_into_another_cluster_without_a_log() {
    let mut cluster = Cluster::start();
    let mut ours = cluster.client(1);
    fill(&mut ours, 6);
    let library = "#!lua name=l\nredis.register_function('seven', function() return 7 end)";
    assert!(!ours.command(&["FUNCTION", "LOAD", library]).is_error());
    // The group that has applied something last has no functions. And each replica has come to all this.
    ran(&cluster, &["--timeout", "60", "group", "create", "3", "--wait"]);
    ran(&cluster, &["--timeout", "60", "verify"]);
    let folder = tempfile::tempdir().expect("a temporary folder");
    let [all, part] = ["all", "part"].map(|name| folder.path().join(name));
    let data = cluster.folder.join("node-1/data");
    assert!(text(&salvage(&data, &all, &[], 2)).contains("a node runs in"));
    assert!(text(&salvage(&cluster.folder, &all, &[], 2)).contains("name a node's data directory"));

    cluster.stop();
    let (log, away) = (data.join("log"), data.with_file_name("away"));
    fs::rename(&log, &away).expect("it can be moved");
    let whole = document(&salvage(&data, &all, &["--json"], 0));
    let half = document(&salvage(&data, &part, &["--json", "--group", "2"], 0));
    assert!(whole["doubts"][0].to_string().contains("there is no log"), "{whole}");
    assert_eq!(half["groups"].as_object().map(|groups| groups.len()), Some(1));
    assert_eq!(
        (&half["groups"]["2"], &half["groups"]["2"]["buckets"]),
        (&whole["groups"]["2"], &8192.into())
    );
    assert!(text(&salvage(&data, &all, &[], 2)).contains("exists"));
    assert!(text(&salvage(&data, &all, &["--group", "9"], 2)).contains("no keys of g9"));
    fs::rename(&away, &log).expect("it can be put back");
    cluster.start_again();

    let other = Cluster::start_plain(None);
    import(&other, &all);
    let mut theirs = other.client(1);
    assert_all_same(&mut cluster.client(1), &mut theirs);
    assert_eq!(theirs.line("FCALL seven 0"), Reply::Integer(7));
}

#[test]
fn what_the_state_lacks_comes_from_the_log_as_far_as_that_is_whole() {
    let mut cluster = Cluster::start_wide(gate::little(), 1, 1);
    says(&mut cluster.client(1), "SET stored written-first", "OK");
    cluster.stop();
    let data = cluster.folder.join("node-1/data");
    let (state, earlier) = (data.join("state"), cluster.folder.join("earlier"));
    let copied = outside::run(Command::new("cp").arg("-a").args([&state, &earlier]), LIMIT);
    assert!(copied.status.success(), "{}", text(&copied));
    cluster.start_again();
    let mut client = cluster.client(1);
    says(&mut client, "RPUSH list a b", ":2");
    says(&mut client, "SET second written-between", "OK");
    says(&mut client, "EVAL return(redis.call('lpop',KEYS[1])) 1 list", "a");
    says(&mut client, "SET last acknowledged", "OK");
    cluster.kill_all();
    // So it is certain to lag.
    fs::remove_dir_all(&state).and_then(|()| fs::rename(&earlier, &state)).expect("it is replaced");

    let salvaged = |name: &str, flags: &[&str], code| {
        let flags = [&["--json"], flags].concat();
        let told = document(&salvage(&data, &cluster.folder.join(name), &flags, code));
        (told["groups"]["1"]["keys"].as_u64(), told["doubts"] != Value::Array(Vec::new()))
    };
    assert_eq!(salvaged("whole", &[], 0), (Some(4), false));
    assert_eq!(salvaged("state", &["--state-only"], 0), (Some(1), false), "nothing was stored");
    damage(&data.join("log"), b"written-first");
    assert_eq!(salvaged("behind", &[], 0), (Some(4), true));
    damage(&data.join("log"), b"written-between");
    assert_eq!(salvaged("before", &[], 1).0, Some(2));

    let other = Cluster::start_plain(None);
    import(&other, &cluster.folder.join("behind"));
    let mut client = other.client(1);
    says(&mut client, "LRANGE list 0 -1", r#"["b"]"#);
    says(&mut client, "GET last", "acknowledged");
}

/// Spoils these bytes wherever a log has them.
fn damage(log: &Path, bytes: &[u8]) {
    for path in fs::read_dir(log).expect("a log").flatten().map(|file| file.path()) {
        let file = fs::OpenOptions::new().write(true).open(&path).expect("it opens");
        for at in memchr::memmem::find_iter(&fs::read(&path).expect("it reads"), bytes) {
            file.write_all_at(b"?", at as u64).expect("it can be written");
        }
    }
}

#[test]
fn damage_in_a_table_costs_the_buckets_that_are_named_and_no_others() {
    // More than a memtable takes.
    let keys = Vec::from_iter((0..40_000).map(|n| format!("key:{n}")));
    let mut cluster = Cluster::start_wide(gate::little(), 1, 1);
    let set = |key: &String| vec!["SET".to_owned(), key.clone(), key.repeat(100)];
    send(&mut cluster.client(1), &Vec::from_iter(keys.iter().map(set)));
    cluster.stop();
    let data = cluster.folder.join("node-1/data");
    let (length, table) = largest_table(&data.join("state")).expect("there is a table");
    let table = fs::OpenOptions::new().write(true).open(table).expect("it opens");
    table.write_all_at(&[0xa5; 64], length / 3).expect("it can be written");

    let file = cluster.folder.join("saved.rdb");
    let told = document(&salvage(&data, &file, &["--json"], 1));
    let lost: Ranges = serde_json::from_value(told["unreadable"].clone()).expect("buckets");
    assert!(lost.count() < 100, "{lost}");
    let other = Cluster::start_plain(None);
    import(&other, &file);
    let kept = Vec::from_iter(keys.iter().filter(|key| !lost.contains(bucket_of(key.as_bytes()))));
    assert!(kept.len() < keys.len() && told["groups"]["1"]["keys"] == kept.len(), "{told}");
    let mut client = other.client(1);
    assert_eq!(client.line("DBSIZE").integer(), kept.len() as i64);
    for some in kept.chunks(1_000) {
        let words = Vec::from_iter(["MGET"].into_iter().chain(some.iter().map(|key| key.as_str())));
        let values = some.iter().map(|key| Reply::Bulk(key.repeat(100).into())).collect();
        assert!(client.command(&words) == Reply::Array(values));
    }
}

/// Its length and path.
fn largest_table(state: &Path) -> Option<(u64, PathBuf)> {
    let entries = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten();
    let tables = entries(state.join("keyspaces")).flat_map(|it| entries(it.path().join("tables")));
    tables.filter_map(|table| Some((table.metadata().ok()?.len(), table.path()))).max()
}
