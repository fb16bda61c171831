//! What scripts that go wrong do to a cluster. What each command answers stands in
//! `redis_scripts.txt`.

use crate::cluster::Cluster;
use crate::gate;
use crate::resp::request;

#[test]
fn a_script_runs_once_whatever_its_error_says() {
    let cluster = Cluster::start_with(gate::half(), &[]);
    let errors = [
        "TRYAGAIN later",
        "TRYAGAIN too many client sessions (not done)",
        "UNKNOWN the request is too old by the group's time, 7ms",
    ];
    // Two of the three forward it.
    for node in 1..=3 {
        let (mut client, key) = (cluster.client(node), format!("runs:{node}"));
        for (runs, error) in (1..).zip(errors) {
            let text = "redis.call('incr', KEYS[1]) return redis.error_reply(ARGV[1])";
            let reply = client.command(&["EVAL", text, "1", &key, error]);
            assert_eq!(reply.to_string(), format!("-{error}"));
            assert_eq!(client.command(&["GET", &key]).text(), u32::to_string(&runs));
        }
    }
}

#[test]
fn a_pipeline_of_scripts_without_an_end_is_over_after_a_few() {
    const SENT: usize = 500;
    let cluster = Cluster::start_with(gate::half(), &[]);
    for node in 1..=3 {
        let (mut client, key) = (cluster.client(node), format!("begun:{node}"));
        let text = b"redis.call('incr', KEYS[1]) while true do end";
        let script = request(&[b"EVAL", text, b"1", key.as_bytes()]);
        client.send(&script.repeat(SENT)).expect("it listens");
        let replies =
            Vec::from_iter((0..SENT).map(|_| client.read().expect("a reply").to_string()));
        let count = |part: &str| replies.iter().filter(|reply| reply.contains(part)).count();
        let (ended, refused) = (count("ran for too long"), count("ended (not done)"));
        assert_eq!(ended + refused, SENT, "{replies:?}");
        // The pipeline may arrive in pieces.
        assert!(ended < SENT / 10, "{ended}");
        assert_eq!(client.command(&["GET", &key]).text(), ended.to_string());
        assert_eq!(client.command(&["EVAL", "return 1", "1", &key]).integer(), 1);
    }
}
