//! The dashboard in a real browser, and its API, while buckets move and leaders die.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::resp::slot;
use crate::web::{Browser, curl, post, until};
use crate::{gate, metrics, outside, port};

const MARKUP: &str = "<script>document.title=1</script><img/src=x>";

fn api(cluster: &Cluster, path: &str) -> String {
    format!("http://{}/api/{path}", cluster.http(1))
}

#[track_caller]
fn get(cluster: &Cluster, path: &str) -> Value {
    until(|| curl(&api(cluster, path), &[]), |(status, _)| *status == 200).1
}

fn ctl(cluster: &Cluster, words: &[&str]) -> Value {
    serde_json::from_slice(&cluster.ctl(&[words, &["--json"]].concat()).stdout).unwrap_or_default()
}

/// Starts node 1 again with a dashboard for others, and gives its address.
fn with_login(cluster: &mut Cluster) -> String {
    let address = format!("127.0.0.1:{}", port::one());
    cluster.kill(1);
    let settings = [
        ("ERAFT_DASHBOARD", &*address),
        ("ERAFT_DASHBOARD_PASSWORD", "all-may-change"),
        ("ERAFT_DASHBOARD_VIEWER_PASSWORD", "only-for-looking"),
    ];
    cluster.revive_with(1, &settings);
    get(cluster, "v1/query");
    address
}

#[test]
fn a_browser_follows_a_cluster_through_a_bad_night() {
    let mut cluster = Cluster::start();
    let Some(browser) = Browser::start() else { return };
    let address = with_login(&mut cluster);
    browser.open(&format!("https://admin:all-may-change@{address}/"));
    browser.shows("Every group has a leader and survives 1 more failure");
    let sizes = "performance.getEntries().reduce((sum, one) => sum + (one.transferSize ?? 0), 0)";
    assert!((10_000..300_000).contains(&browser.evaluate(sizes).as_u64().expect("bytes")));
    until(|| cluster.client(2).command(&["SET", MARKUP, "v"]), |reply| reply.is_ok());
    assert!(cluster.client(3).command(&["LPUSH", MARKUP, "v"]).is_error());
    browser.shows("WRONGTYPE");

    a_bucket_is_moved_by_keyboard(&browser);
    a_lead_is_handed_over(&browser, &cluster);
    every_page_fits(&browser);

    browser.choose("Overview");
    cluster.kill(3);
    browser.shows("1 node down");
    browser.shows("All keys are served, but one more failure can stop 3 groups");
    browser.choose("node 2");
    browser.shows("It must not be stopped now");
    browser.choose("Overview");
    cluster.kill(2);
    browser.shows("3 groups without a leader");
    browser.shows("100 % of the key space (1 key or more) cannot be read or written");
    cluster.kill(1);
    browser.shows("No connection to node 1");
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

fn a_bucket_is_moved_by_keyboard(browser: &Browser) {
    let bucket = slot(MARKUP);
    let to = if bucket < 8192 { 2 } else { 1 };
    browser.choose("Buckets");
    browser.press("//input[@name='key']", &format!("{MARKUP}\n"));
    browser.shows(&format!("{MARKUP} belongs to bucket {bucket}"));
    browser.press("//input[@name='buckets']", &format!("{bucket}\t{to}\n"));
    browser.shows(&format!("→ group {to}, 1 keys"));
    browser.choose("Carry out");
    browser.shows("Decided");
    browser.choose("Close");
    browser.shows(&format!("\ngroup {to}\t1\t"));
    // WebDriver's name for the arrow to the right.
    browser.press("//canvas", "\u{e014}");
    browser.shows(&format!("Bucket {}", bucket + 1));
    browser.choose("History");
    browser.shows("dashboard@127.0.0.1");
}

/// To node 3, which is killed later.
fn a_lead_is_handed_over(browser: &Browser, cluster: &Cluster) {
    let table = get(cluster, "v1/query");
    let group = if table["groups"][1]["preferred_leader"] == 3 { 2 } else { 1 };
    browser.choose("Topology");
    browser.choose(&format!("group {group}"));
    browser.press("//tr[td/a[.='node 3']]//button", "\n");
    browser.shows("to be led by node 3");
    browser.choose("Carry out");
    browser.shows("Decided");
    browser.choose("Close");
    browser.shows("Leader\nnode 3");
}

fn every_page_fits(browser: &Browser) {
    let pages = [
        ("overview", "Commands / s"),
        ("topology", "follower"),
        ("buckets", "hash slots"),
        ("history", "dashboard@"),
        ("group/1", "Replicas"),
        ("node/2", "node-2.pem"),
    ];
    for width in [390, 1280] {
        browser.set_width(width);
        for (page, text) in pages {
            browser.evaluate(&format!("location.hash = '/{page}'"));
            browser.shows(text);
            let fits = browser.evaluate("document.documentElement.scrollWidth <= innerWidth");
            assert_eq!(fits, true, "{page} at {width}");
        }
    }
    let background = || browser.evaluate("getComputedStyle(document.body).backgroundColor");
    let before = background();
    browser.choose("◐");
    assert_ne!(background(), before);
}

#[test]
fn the_api_says_what_eraftctl_says_and_proposes_nothing() {
    let Some(_) = outside::find("curl") else { return };
    let cluster = Cluster::start();
    let proposals = || -> f64 {
        let all = (1..=3).flat_map(|node| metrics::samples(&cluster, node));
        all.filter(|(name, _)| name.starts_with("eraft_raft_proposals")).map(|one| one.1).sum()
    };
    let ask_all = || {
        let before = proposals();
        for path in ["dashboard", "v1/series", "v1/history", "v1/query", "v1/nodes/1/can-stop"] {
            get(&cluster, path);
        }
        proposals() - before
    };
    // A cluster that has just begun proposes things of its own.
    until(ask_all, |more| *more == 0.0);
    for (path, words) in [
        ("query", "query"),
        ("history", "history"),
        ("moves", "moves"),
        ("nodes/2/can-stop", "node can-stop 2"),
    ] {
        let words: Vec<_> = words.split(' ').collect();
        until(|| (get(&cluster, &format!("v1/{path}")), ctl(&cluster, &words)), |(a, b)| a == b);
    }
    let both = || (get(&cluster, "v1/status"), ctl(&cluster, &["status"]));
    until(both, |(a, b)| a["groups"] == b["groups"] && a["nodes"][2]["pid"] == cluster.process(3));

    assert!(cluster.client(1).command(&["SET", "b", "value"]).is_ok());
    until(|| get(&cluster, "metrics"), |all| all["totalKeys"] == 1 && all["healthyNodes"] == 3);
    let bucket = usize::from(slot("b"));
    until(|| get(&cluster, "v1/buckets")["keys"][bucket].take(), |keys| *keys == 1);
    for (key, bucket) in [("%FF", 7_920), ("a+%7Bb%7D", bucket)] {
        assert_eq!(get(&cluster, &format!("v1/locate?key={key}"))["bucket"], bucket, "{key}");
    }
    let topology = get(&cluster, "topology");
    let group = &topology["shardGroups"][0];
    assert_eq!([&topology["shardMap"]["16383"], &group["shards"][bucket]["keys"]], [2, 1]);
    assert_eq!(topology["configCluster"]["nodes"][2]["address"], cluster.plain(3));
    until(|| get(&cluster, "v1/series"), |series| series["nodes"]["3"][0][5].as_u64() > Some(0));
    for (path, status) in [
        ("groups/9", 404),
        ("groups/x", 400),
        ("query?version=99", 404),
        ("history?count=-1", 400),
        ("change", 405),
    ] {
        assert_eq!(curl(&api(&cluster, &format!("v1/{path}")), &[]).0, status, "{path}");
    }
}

#[test]
fn a_change_needs_our_own_origin_and_a_plan_that_still_fits() {
    let Some(_) = outside::find("curl") else { return };
    let cluster = Cluster::start_with(gate::half(), &["--http-changes"]);
    let (plan, change) = (api(&cluster, "v1/plan"), api(&cluster, "v1/change"));
    let mut wish = json!({ "action": "move", "buckets": "0-9", "group": 2 });
    assert_eq!(post(&change, &wish, &[]).0, 400, "without a plan");
    wish["planned_on"] = post(&plan, &wish, &[]).1["planned_on"].take();
    assert_eq!(post(&change, &wish, &["-H", "Origin: http://other.example"]).0, 403);
    assert_eq!(post(&change, &wish, &["-H", "Host: rebound.example"]).0, 403);
    assert_eq!(curl(&change, &["-d", &wish.to_string()]).0, 415, "as a form would send it");
    assert_eq!(get(&cluster, "v1/query")["groups"][2]["desired_count"], 8192);
    assert_eq!(post(&change, &wish, &[]).1["moved_buckets"], 10);
    assert_eq!(post(&change, &wish, &[]).0, 409, "the table has changed since");
    let cancel = json!({ "action": "cancel", "planned_on": wish["planned_on"] });
    assert_eq!(post(&change, &cancel, &[]).0, 409, "its plan knew nothing of that move");
    assert_eq!(post(&plan, &json!({ "action": "rebalance" }), &[]).1["changes"], true);
    for (wish, status) in [
        (json!({ "action": "drain", "node": 9 }), 409),
        (json!({ "action": "drain", "node": 1, "udno": true }), 400),
        (json!({ "action": "move", "buckets": "9-1", "group": 2 }), 409),
        (json!({ "action": "move", "buckets": "16384", "group": 2 }), 400),
        (json!([]), 400),
    ] {
        assert_eq!(post(&plan, &wish, &[]).0, status, "{wish}");
    }
    let half = "x".repeat(66_000);
    assert_eq!(curl(&plan, &["-d", &half, "-d", &half]).0, 413);
    let probe = format!("http://{}/healthz", cluster.http(1));
    assert_eq!(curl(&probe, &["-H", "Host: db1.example"]).0, 200, "probes stay open");
    [2, 3].into_iter().for_each(|node| cluster.kill(node));
    let (status, refusal) = post(&plan, &json!({ "action": "rebalance" }), &[]);
    assert!(
        status == 503 && refusal["error"].is_string(),
        "without a majority: {status} {refusal}"
    );
}

#[test]
fn only_an_admin_changes_anything() {
    let Some(_) = outside::find("curl") else { return };
    let mut cluster = Cluster::start();
    let address = with_login(&mut cluster);
    let wish = json!({ "action": "pause", "planned_on": 1 });
    assert_eq!(post(&api(&cluster, "v1/change"), &wish, &[]).0, 403);
    assert_eq!(curl(&format!("http://{address}/"), &[]).0, 0, "nothing without TLS");
    for (login, looks, changes) in [
        ("admin:only-for-looking", 401, 401),
        ("viewer:only-for-looking", 200, 403),
        ("admin:all-may-change", 200, 200),
    ] {
        let more = ["--insecure", "--user", login];
        assert_eq!(curl(&format!("https://{address}/api/v1/status"), &more).0, looks, "{login}");
        assert_eq!(
            post(&format!("https://{address}/api/v1/change"), &wish, &more).0,
            changes,
            "{login}"
        );
    }
}
