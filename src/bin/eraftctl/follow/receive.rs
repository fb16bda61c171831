//! Takes what a Redis sends its replicas, as fast as it comes: a replica that keeps it waiting is thrown out.

use super::address::Address;
use super::spool::{Spool, nameless};
use super::upstream::Upstream;
use crate::answer::{Trouble, say};
use crate::progress::{self, Progress};
use bytes::BytesMut;
use eraft::rdb::{DumpFile, RdbError};
use eraft::report::table::bytes;
use memchr::memmem;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How often Redis is told how far we are.
const WORD: Duration = Duration::from_secs(1);
/// How long to wait for more before it is looked whether anybody wants it.
const WAIT: Duration = Duration::from_millis(200);
/// With `REPLCONF GETACK` it asks for a word at once, since a client is in WAIT. A value with these bytes costs one more.
const ASKING: &[u8] = b"GETACK";

/// What has come since the dump.
pub(super) struct Received {
    pub(super) spool: Spool,
    pub(super) bytes: AtomicU64,
    /// The history and the offset at which the dump was taken, by Redis' count.
    pub(super) start: OnceLock<(String, u64)>,
    /// Nobody wants any more.
    pub(super) is_over: AtomicBool,
}

impl Received {
    /// The history that is followed, and from where on.
    pub(super) fn began(&self) -> &(String, u64) {
        self.start.get().expect("it comes before the dump")
    }
}

pub(super) fn local(error: io::Error) -> Trouble {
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
    // Without the word `eof` it writes the dump to its own `dump.rdb`, whatever its settings say. One that is
    // meant to keep nothing would load that at its next start.
    upstream.ask(&[b"REPLCONF", b"capa", b"eof", b"capa", b"psync2"])?;
    // Valkey sends fields that expire only to who is as new as they are, and else nothing. Redis answers an error.
    upstream.send(&[b"REPLCONF", b"version", b"9.0.0"])?;
    upstream.receive()?;
    upstream.send(&[b"PSYNC", b"?", b"-1"])?;
    say("it is asked for a dump, which it may take some seconds to begin");
    // Empty lines may come first, while it waits for other replicas or for another dump to end.
    let answer = upstream.line()?;
    let start = answer.strip_prefix("+FULLRESYNC ").and_then(|rest| {
        let mut words = rest.split(' ');
        Some((words.next()?.to_owned(), words.next()?.parse().ok()?))
    });
    let Some(start) = start else {
        return Err(upstream.trouble(format_args!("it answers PSYNC with {answer}")));
    };
    let (_, start) = *received.start.get_or_init(|| start);
    let file = take_dump(&mut upstream)?;
    let database = stream_database(&file);
    let database = database.map_err(|why| upstream.trouble(format_args!("its dump: {why}")))?;
    // Whoever wanted it may have given up.
    let _ = dump.send((file, database));
    // Behind a dump with a mark it sends nothing before the first word.
    let (mut told, mut latest) = (None::<Instant>, Vec::new());
    while !received.is_over.load(Relaxed) {
        if told.is_none_or(|told| told.elapsed() >= WORD) {
            told = Some(Instant::now());
            // One byte short, or at 0 beyond. FAILOVER hands over to any replica that has said all, and would leave no master
            // (`updateFailoverStatus` in its `replication.c`). For WAIT it is enough: the asking comes behind the write.
            let offset = (start + received.bytes.load(Relaxed)).abs_diff(1);
            upstream.send(&[b"REPLCONF", b"ACK", offset.to_string().as_bytes()])?;
        }
        if let Some(chunk) = upstream.soon(WAIT)? {
            received.spool.put(&chunk).map_err(local)?;
            received.bytes.fetch_add(chunk.len() as u64, Relaxed);
            latest.drain(..latest.len().saturating_sub(ASKING.len() - 1));
            latest.extend_from_slice(&chunk);
            if memmem::find(&latest, ASKING).is_some() {
                told = None;
            }
        }
    }
    Ok(())
}

/// It comes from a file, behind its length; or as it is made, between two equal marks.
fn take_dump(upstream: &mut Upstream) -> Result<File, Trouble> {
    let (line, mut file) = (upstream.line()?, nameless().map_err(local)?);
    if let Some(mark) = line.strip_prefix("$EOF:").filter(|mark| !mark.is_empty()) {
        take_until(upstream, mark.as_bytes(), &mut file)?;
    } else if let Some(length) = line.strip_prefix('$').and_then(|length| length.parse().ok()) {
        take_bytes(upstream, length, &mut file)?;
    } else {
        return Err(upstream.trouble(format_args!("instead of its dump it sends {line}")));
    }
    file.rewind().map_err(local)?;
    Ok(file)
}

fn take_bytes(upstream: &mut Upstream, length: u64, file: &mut File) -> Result<(), Trouble> {
    say(&format!("its dump has {}", bytes(length)));
    let (mut done, mut progress) = (0, Progress::new(length));
    while done < length {
        let chunk = upstream.some(length - done)?;
        file.write_all(&chunk).map_err(local)?;
        done += chunk.len() as u64;
        progress.tell(done, "the dump is coming");
    }
    Ok(())
}

fn take_until(upstream: &mut Upstream, mark: &[u8], file: &mut File) -> Result<(), Trouble> {
    let (mut last, mut done, mut told) = (BytesMut::new(), 0, Instant::now());
    while last != mark {
        last.extend_from_slice(&upstream.some(u64::MAX)?);
        let chunk = last.split_to(last.len().saturating_sub(mark.len()));
        file.write_all(&chunk).map_err(local)?;
        done += chunk.len() as u64;
        if told.elapsed() >= progress::WORD {
            told = Instant::now();
            say(&format!("{} of the dump have come", bytes(done)));
        }
    }
    say(&format!("its dump has {}", bytes(done)));
    Ok(())
}

fn stream_database(mut dump: &File) -> Result<i32, RdbError> {
    let mut file = DumpFile::new(dump)?;
    file.next_record()?;
    dump.rewind()?;
    Ok(file.stream_database())
}
