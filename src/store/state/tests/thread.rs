//! The state thread: what it says, and in which order.

use super::*;
use std::sync::mpsc::{Receiver, Sender, channel};

/// Everything the state thread says, as it says it.
#[derive(Debug, PartialEq)]
enum Said {
    Written(u64),
    /// Something of another overlay than the first is written.
    Other(OverlayId),
    Persisted(u64, Vec<(GroupId, Index)>),
    Fenced(u64),
    Fatal,
}

const ONLY: OverlayId = OverlayId(0);

struct Ear(Sender<Said>);

impl StateEvents for Ear {
    fn written(&mut self, overlay: OverlayId, up_to: BatchNumber) {
        let said = if overlay == ONLY { Said::Written(up_to.0) } else { Said::Other(overlay) };
        let _ = self.0.send(said);
    }

    fn persisted(&mut self, _: OverlayId, token: u64, applied: &[(GroupId, Index)]) {
        let _ = self.0.send(Said::Persisted(token, applied.to_vec()));
    }

    fn fenced(&mut self, token: u64) {
        let _ = self.0.send(Said::Fenced(token));
    }

    fn fatal(&mut self, _: StateError) {
        let _ = self.0.send(Said::Fatal);
    }
}

fn spawn(store: Arc<dyn StateStore>) -> (StateThread, Receiver<Said>) {
    let (sender, said) = channel();
    (StateThread::spawn(store, Box::new(Ear(sender))).expect("a thread"), said)
}

#[test]
fn the_thread_answers_in_order() {
    let store = ModelStore::default();
    let (thread, said) = spawn(Arc::new(store.clone()));
    let handle = thread.handle();
    let mut overlay = Overlay::new(Arc::new(store.clone()));
    let (views, view) = channel();
    let (acks, ack) = channel();
    for index in 1..=3u64 {
        overlay.put(b"applied".to_vec(), Bytes::copy_from_slice(&index.to_be_bytes()));
        overlay.set_applied(GroupId(9), Index(index));
        handle.submit(Command::Write(overlay.freeze().expect("rows"))).expect("room");
        let views = views.clone();
        let reply = Box::new(move |view: Box<dyn StateView>| views.send(view).expect("asked"));
        handle.submit(Command::View { reply }).expect("room");
    }
    let done = Box::new(move || acks.send(()).expect("asked"));
    let batch = Arc::new(one_row(b"bulk", Bytes::from_static(b"row")));
    handle.submit(Command::Bulk { batch, done }).expect("room");
    handle.submit(Command::Fence { token: 4 }).expect("room");
    handle.submit(Command::Persist { overlay: ONLY, token: 5 }).expect("room");
    handle.submit(Command::Persist { overlay: ONLY, token: 6 }).expect("room");
    for index in 1..=3u64 {
        let view = view.recv_timeout(PATIENCE).expect("a view");
        assert_eq!(view.get(b"applied"), Ok(Some(Bytes::copy_from_slice(&index.to_be_bytes()))));
        assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Written(index)));
        overlay.written(BatchNumber(index));
    }
    assert!(overlay.is_empty() && overlay.bytes() == 0);
    assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Fenced(4)));
    ack.try_recv().expect("acknowledged before the fence");
    let applied = vec![(GroupId(9), Index(3))];
    assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Persisted(5, applied)));
    assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Persisted(6, Vec::new())));
    handle
        .submit(Command::Write(FrozenBatch {
            overlay: ONLY,
            number: BatchNumber(4),
            batch: Arc::new(one_row(b"late", Bytes::new())),
        }))
        .expect("room");
    thread.stop();
    assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Written(4)));
    assert_eq!(store.unpersisted(), 0, "stopping syncs");
    assert!(matches!(handle.submit(Command::Reclaim), Err(SubmitError::Closed(_))));
}

#[test]
fn each_overlay_hears_of_its_own_batches() {
    let store: Arc<dyn StateStore> = Arc::new(ModelStore::default());
    let (thread, said) = spawn(store.clone());
    let room = Arc::new(OverlayRoom::new(1000, 1000));
    let mut overlays: Vec<_> =
        (0..2).map(|id| Overlay::one_of(OverlayId(id), store.clone(), room.clone())).collect();
    for overlay in &mut overlays {
        overlay.put(b"key".to_vec(), Bytes::from(vec![0; 600]));
        overlay.share_room(true);
    }
    overlays[0].share_room(true);
    assert!(overlays.iter().all(Overlay::is_full), "half of the room is too little for it");
    let batches = overlays.iter_mut().map(|overlay| overlay.freeze().expect("a row"));
    let handle = thread.handle();
    batches.for_each(|frozen| handle.submit(Command::Write(frozen)).expect("room"));
    assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Written(1)));
    assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Other(OverlayId(1))));
    overlays[0].written(BatchNumber(1));
    overlays[0].share_room(false);
    overlays[1].share_room(true);
    assert!(!overlays[1].is_full(), "it has all of it now");
}

#[test]
fn a_failing_store_ends_the_thread_once() {
    let store = ModelStore::default();
    store.fail_after(1);
    let (thread, said) = spawn(Arc::new(store));
    let handle = thread.handle();
    let write = |number| {
        let batch = Arc::new(one_row(b"key", Bytes::new()));
        Command::Write(FrozenBatch { overlay: ONLY, number: BatchNumber(number), batch })
    };
    handle.submit(write(1)).expect("room");
    assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Written(1)));
    handle.submit(write(2)).expect("room");
    assert_eq!(said.recv_timeout(PATIENCE), Ok(Said::Fatal));
    assert!(matches!(handle.submit(write(3)), Err(SubmitError::Closed(_))));
    drop(thread);
    assert!(said.recv().is_err(), "nothing after the last word");
}

/// The work-around for fjall's worker dead-lock holds: memtables of 1 MiB, writes as fast as they go.
#[test]
fn saturating_writes_do_not_stall() {
    const SECONDS: u64 = 4;
    let folder = tempfile::tempdir().expect("a folder");
    let store = Arc::new(FjallStore::open(folder.path(), &options()).expect("opens"));
    let (thread, said) = spawn(store.clone());
    let handle = thread.handle();
    let mut overlay = Overlay::new(store.clone());
    let (start, mut row, mut longest) = (Instant::now(), 0u64, Duration::ZERO);
    while start.elapsed() < Duration::from_secs(SECONDS) {
        for _ in 0..64 {
            row += 1;
            let key = (row.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40).to_be_bytes().to_vec();
            overlay.put(key, Bytes::from(vec![row as u8; 1000]));
        }
        overlay.put(b"applied".to_vec(), Bytes::copy_from_slice(&row.to_be_bytes()));
        overlay.set_applied(GroupId(1), Index(row));
        let waiting = Instant::now();
        loop {
            if let Some(frozen) = overlay.freeze() {
                handle.submit(Command::Write(frozen)).expect("few are on their way at any time");
            }
            let heard = match overlay.bytes() > 8 << 20 {
                true => said.recv_timeout(PATIENCE).map_err(|_| "the state thread hangs"),
                false => match said.try_recv() {
                    Ok(said) => Ok(said),
                    Err(_) => break,
                },
            };
            match heard.expect("an answer") {
                Said::Written(number) => overlay.written(BatchNumber(number)),
                other => panic!("{other:?}"),
            }
        }
        longest = longest.max(waiting.elapsed());
    }
    while overlay.has_active() {
        match overlay.freeze() {
            Some(frozen) => handle.submit(Command::Write(frozen)).expect("room"),
            None => match said.recv_timeout(PATIENCE).expect("an answer") {
                Said::Written(number) => overlay.written(BatchNumber(number)),
                other => panic!("{other:?}"),
            },
        }
    }
    handle.submit(Command::Persist { overlay: ONLY, token: 1 }).expect("room");
    while said.recv_timeout(PATIENCE).expect("an answer")
        != Said::Persisted(1, vec![(GroupId(1), Index(row))])
    {}
    let stats = store.stats();
    println!("{row} rows in {SECONDS} s, longest wait {longest:?}, {stats:?}");
    assert!(stats.journal_bytes < 512 << 20, "old journals are not given back: {stats:?}");
    assert!(stats.memtable_bytes < 64 << 20, "memtables pile up: {stats:?}");
    assert!(row > 20_000, "only {row} rows in {SECONDS} s");
}
