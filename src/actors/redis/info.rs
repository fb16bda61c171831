//! INFO.

pub(super) mod replication;
mod sections;

use super::caller::Caller;
use super::census::Census;
use super::survey;
use crate::actors::tallies;
use crate::net::message::MoveProgress;
use sections::Lines;

/// Writes the lines of a section.
type Section = fn(&Caller, &mut Lines);

/// In Redis' order. `Keyspace` has to ask the groups, and is written apart.
const SECTIONS: [(&str, Section); 15] = [
    ("Server", sections::server),
    ("Clients", sections::clients),
    ("Memory", sections::memory),
    ("Persistence", sections::persistence),
    ("Stats", sections::stats),
    ("Replication", replication::section),
    ("CPU", sections::cpu),
    ("Modules", |_, _| {}),
    ("Commandstats", |_, out| tallies::lines(&mut out.0)),
    ("Errorstats", |_, out| tallies::error_lines(&mut out.0)),
    ("Latencystats", latencies),
    ("Cluster", cluster),
    ("Keyspace", |_, _| {}),
    ("Servers", servers),
    ("Debug", sections::debug),
];

/// Moves that are told one by one.
const MOVES_SHOWN: usize = 16;

/// The sections asked for; none means all.
pub(super) async fn text(caller: &Caller, sections: &[String]) -> String {
    let is_named = |names: &[&str]| sections.iter().any(|wanted| names.contains(&wanted.as_str()));
    let everything = is_named(&["all", "everything"]);
    let most = everything || sections.is_empty() || is_named(&["default"]);
    let mut out = Lines::default();
    for (title, write) in SECTIONS {
        let is_meant = match title {
            "Commandstats" | "Latencystats" => everything,
            "Debug" => false,
            _ => most,
        };
        if is_meant || is_named(&[&title.to_ascii_lowercase()]) {
            out.begin(title);
            write(caller, &mut out);
            if title == "Keyspace" {
                keyspace(caller, &mut out).await;
            }
        }
    }
    out.0
}

fn latencies(caller: &Caller, out: &mut Lines) {
    let tuning = &caller.login.policy.tuning;
    if tuning.tracks_latency {
        tallies::latency_lines(&mut out.0, &tuning.percentiles);
    }
}

fn cluster(caller: &Caller, out: &mut Lines) {
    let reports = &caller.router.shared().moving.reports;
    out.add("cluster_enabled", u8::from(caller.is_on_cluster_port()));
    // Of the moves that are driven from this node.
    let (moves, waiting, rate) = reports.sum();
    out.add("moves", moves);
    out.add("moves_buckets_waiting", waiting);
    out.add("moves_bytes_per_second", rate);
    for (place, one) in reports.told().iter().take(MOVES_SHOWN).enumerate() {
        out.add(&format!("move{place}"), move_fields(one));
    }
}

async fn keyspace(caller: &Caller, out: &mut Lines) {
    if !caller.tells_of_keys() {
        return;
    }
    for (database, Census { keys, expires, average_ttl }) in
        survey::newest(caller).await.iter().enumerate()
    {
        if *keys > 0 {
            out.add(
                &format!("db{database}"),
                format!("keys={keys},expires={expires},avg_ttl={average_ttl}"),
            );
        }
    }
}

fn servers(caller: &Caller, out: &mut Lines) {
    out.0.extend(caller.router.shared().view().map(|view| view.servers_text()));
}

/// A move as `eraftctl moves` tells it. -1 stands for what is not known; why it stands still, if it does,
/// comes last, since these are words.
fn move_fields(one: &MoveProgress) -> String {
    let known = |value: Option<u64>| value.map_or_else(|| "-1".to_owned(), |it| it.to_string());
    let buckets: u32 = one.ranges.iter().map(|range| range.count()).sum();
    let mut fields = format!(
        "from={},to={},number={},buckets={buckets},phase={},bytes_done={},bytes_total={},\
         bytes_per_second={},milliseconds_left={}",
        one.from.0,
        one.to.0,
        one.number,
        one.phase,
        one.bytes,
        known(one.total),
        one.bytes_per_second,
        known(one.millis_left)
    );
    if let Some(why) = &one.stands_still {
        fields.push_str(",stands_still=");
        fields.push_str(why);
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Bucket, GroupId};
    use crate::shard::BucketRange;

    #[test]
    fn a_move_is_one_line() {
        let mut one = MoveProgress {
            from: GroupId(1),
            number: 7,
            to: GroupId(2),
            ranges: vec![BucketRange { first: Bucket(3), last: Bucket(5) }],
            phase: "copying".into(),
            stands_still: None,
            bytes: 100,
            total: Some(400),
            bytes_per_second: 50,
            millis_left: Some(6_000),
        };
        assert_eq!(
            move_fields(&one),
            "from=1,to=2,number=7,buckets=3,phase=copying,bytes_done=100,bytes_total=400,\
             bytes_per_second=50,milliseconds_left=6000"
        );
        (one.total, one.millis_left) = (None, None);
        one.stands_still = Some("the source does not answer".into());
        assert!(move_fields(&one).ends_with(
            ",bytes_total=-1,bytes_per_second=50,milliseconds_left=-1,\
             stands_still=the source does not answer"
        ));
    }
}
