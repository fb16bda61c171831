//! Reads that have not waited for the expiry of what is due.

use super::*;
use crate::kv::parse::{Parsed, parse, resolve};

fn command(line: &str) -> Keys {
    let words = Vec::from_iter(line.split(' ').map(|word| Bytes::from(word.to_owned())));
    let Ok(Parsed::Data(command)) = parse(resolve(&words).unwrap(), &words) else {
        panic!("{line}")
    };
    command
}

#[test]
fn a_read_is_handed_back_if_one_of_its_keys_or_their_fields_was_due() {
    let mut bench = Bench::on(Arc::new(Flaky::default()));
    bench.open(ONE).unwrap();
    let writes = [
        "SET due v PXAT 100",
        "SET later v PXAT 101",
        "SET ever v",
        "HSET hash a 1 b 2",
        "HPEXPIREAT hash 50 FIELDS 1 a",
    ];
    bench.work(ONE, vec![ApplyItem::Entries(vec![entry(1, &writes.map(command))])]);
    bench.outcomes();
    let long = format!("{}GET due", "GET ever; ".repeat(200));
    let units = ["GET later; GET ever; GET none", "TTL due", "HLEN hash", &long];
    let read = |(unit, lines): (u64, &str)| {
        let asks = lines.split("; ").map(|line| Ask { command: command(line), session: None });
        let read = ConfirmedRead::new(ReplyTo::Worker(0), UnitId(unit), Work::Keys(asks.collect()));
        ConfirmedRead { unless_due: Some(UnixMillis(100)), ..read }
    };
    let reads = (0..).zip(units).map(read).collect();
    bench.work(ONE, vec![ApplyItem::Reads { reads, clock: UnixMillis(200), until: None }]);
    let replies = vec![Reply::text("v"), Reply::text("v"), Reply::Nil];
    assert_eq!(bench.outcomes(), [(0, Outcome::Done(replies))]);
    assert_eq!(bench.ear.0.lock().unwrap().overdue, [1, 2, 3]);
}
