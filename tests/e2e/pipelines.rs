//! The commands of one connection's pipeline share their commits.

use crate::cluster::Cluster;
use crate::gate;
use crate::reply::Reply;
use crate::resp::request;

/// So many entries the group of all keys commits meanwhile.
fn entries_of(cluster: &Cluster, work: impl FnOnce()) -> u64 {
    let before = cluster.wait_until_settled().group(1).commit();
    work();
    cluster.status().group(1).commit() - before
}

#[test]
fn values_that_take_many_reads_go_together_though_the_last_is_not_whole() {
    const VALUES: i64 = 120;
    let cluster = Cluster::start_plain(gate::half());
    let mut client = cluster.client(2);
    // With a turn for each read they take over 70 entries, and one each.
    for (bytes, entries_max) in [(10_000, 50), (33_000, 100)] {
        let value = |number| format!("{number:04}").repeat(bytes / 4);
        let push = |number| request(&[b"RPUSH", b"list", value(number).as_bytes()]);
        let pipeline = Vec::from_iter((1..=VALUES).flat_map(push));
        let (most, rest) = pipeline.split_at(pipeline.len() - 100);
        let entries = entries_of(&cluster, || {
            client.send(most).expect("it is taken");
            (1..VALUES)
                .for_each(|length| assert_eq!(client.read().ok(), Some(Reply::Integer(length))));
        });
        assert!(entries < entries_max, "{entries} entries for values of {bytes} bytes");
        client.send(rest).expect("it is taken");
        assert_eq!(client.read().ok(), Some(Reply::Integer(VALUES)));
        let list = client.line("LPOP list 1000");
        assert!(list.items().iter().map(Reply::text).eq((1..=VALUES).map(value)));
    }
    let (info, calls) = (client.line("INFO commandstats").text(), 2 * VALUES);
    assert!(info.contains(&format!("cmdstat_rpush:calls={calls},")), "{info}");
}
