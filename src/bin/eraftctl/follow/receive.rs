//! Takes what a Redis sends its replicas, as fast as it comes: a replica that keeps it waiting is thrown out.

use super::address::Address;
use super::spool::{Spool, nameless};
use super::upstream::Upstream;
use crate::answer::{Trouble, say};
use crate::progress::Progress;
use eraft::rdb::{DumpFile, RdbError};
use eraft::report::table::bytes;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How often Redis is told how far we are.
const WORD: Duration = Duration::from_secs(1);
/// How long to wait for more before it is looked whether anybody wants it.
const WAIT: Duration = Duration::from_millis(200);

/// What has come since the dump.
pub(super) struct Received {
    pub(super) spool: Spool,
    pub(super) bytes: AtomicU64,
    /// The offset at which the dump was taken, by Redis' count.
    pub(super) start: AtomicU64,
    /// Nobody wants any more.
    pub(super) is_over: AtomicBool,
}

fn local(error: io::Error) -> Trouble {
    Trouble::new(format!("cannot keep what comes: {error}; TMPDIR names the place for it"))
}

/// Asks for everything, hands the dump over with the database in which commands begin, and goes on until nobody
/// wants any more.
pub(super) fn receive(
    address: &Address,
    received: &Arc<Received>,
    dump: oneshot::Sender<(File, i32)>,
) -> Result<(), Trouble> {
    let mut upstream = Upstream::connect(address)?;
    // Without the word `eof` the dump comes with its length.
    upstream.ask(&[b"REPLCONF", b"capa", b"psync2"])?;
    upstream.send(&[b"PSYNC", b"?", b"-1"])?;
    // Empty lines may come first, while it waits for another dump to end.
    let answer = upstream.line()?;
    let start = answer.strip_prefix("+FULLRESYNC ").and_then(|rest| rest.split(' ').nth(1));
    let Some(start) = start.and_then(|start| start.parse().ok()) else {
        return Err(upstream.trouble(format_args!("it answers PSYNC with {answer}")));
    };
    received.start.store(start, Relaxed);
    let line = upstream.line()?;
    let Some(length) = line.strip_prefix('$').and_then(|length| length.parse().ok()) else {
        return Err(upstream.trouble(format_args!("instead of its dump it sends {line}")));
    };
    let file = take_dump(&mut upstream, length)?;
    let database = stream_database(&file);
    let database = database.map_err(|why| upstream.trouble(format_args!("its dump: {why}")))?;
    // Whoever wanted it may have given up.
    let _ = dump.send((file, database));
    let mut told = Instant::now();
    while !received.is_over.load(Relaxed) {
        if let Some(chunk) = upstream.soon(WAIT)? {
            received.spool.put(&chunk).map_err(local)?;
            received.bytes.fetch_add(chunk.len() as u64, Relaxed);
        }
        if told.elapsed() >= WORD {
            told = Instant::now();
            let offset = start + received.bytes.load(Relaxed);
            upstream.send(&[b"REPLCONF", b"ACK", offset.to_string().as_bytes()])?;
        }
    }
    Ok(())
}

fn take_dump(upstream: &mut Upstream, length: u64) -> Result<File, Trouble> {
    say(&format!("its dump has {}", bytes(length)));
    let mut file = nameless().map_err(local)?;
    let (mut done, mut progress) = (0, Progress::new(length));
    while done < length {
        let chunk = upstream.some(length - done)?;
        file.write_all(&chunk).map_err(local)?;
        done += chunk.len() as u64;
        progress.tell(done, "the dump is coming");
    }
    file.rewind().map_err(local)?;
    Ok(file)
}

fn stream_database(mut dump: &File) -> Result<i32, RdbError> {
    let mut file = DumpFile::new(dump)?;
    file.next_record()?;
    dump.rewind()?;
    Ok(file.stream_database())
}
