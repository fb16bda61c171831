//! The views from which long replies, backups and comparisons are read.

use super::*;
use crate::kv::Machine;
use crate::store::state::Viewed;

#[test]
fn a_view_has_what_was_applied_before_it_was_asked_for_or_is_refused() {
    let seen = |fails| {
        let mut bench = Bench::on(Arc::new(Flaky::default()));
        bench.open(ONE).unwrap();
        bench.settle();
        bench.work(ONE, vec![ApplyItem::Entries(vec![set(1, "a")])]);
        let wanted = Wanted { reply: 1, words: Words::of_line("LRANGE l 0 -1"), number: Some(0) };
        let piece = ConfirmedRead::new(ReplyTo::Worker(0), UnitId(2), Work::Piece(wanted));
        let reads = vec![piece, read(3, "uncached")];
        bench.store.broken.store(fails, Relaxed);
        bench.work(ONE, vec![ApplyItem::Reads { reads, clock: UnixMillis(1), until: None }]);
        bench.store.broken.store(false, Relaxed);
        bench.settle();
        let (source, view) = bench.ear.0.lock().unwrap().views.pop().expect("a view");
        let opened = Machine::open_to_read(ONE, source.rows, &Viewed::new(view));
        source.state(opened).map(|machine| machine.applied())
    };
    assert_eq!(seen(false), Ok(Index(1)));
    assert!(seen(true).is_err_and(|why| why.contains("has failed")));
}
