//! One page of SCAN. Most buckets have a few keys, and to search the store for a row costs as much as to read dozens
//! behind it: so buckets that lie close together are read after one search.

use super::fault::{Answer, DamagedRow, Fault};
use super::layout::{PREFIX_BYTES, data_home, type_name};
use super::state::Machine;
use super::whole::OTHERS_PER_LOOK;
use crate::database;
use crate::effort::Cost;
use crate::ids::{Bucket, Epoch};
use crate::kv::answer::check_time;
use crate::kv::command::ScanPage;
use crate::kv::glob;
use crate::kv::reply::Reply;
use crate::kv::scan::{Form, PAGE_BYTES_MAX, PAGE_KEYS_MAX, cursor, split};
use crate::limits::BUCKETS;
use crate::rows::Rows;
use bytes::Bytes;

/// From this feature level on a page passes over buckets that have keys of other databases only.
const PASSING_LEVEL: u32 = 11;
/// From this one on such keys [count less](OTHERS_PER_LOOK).
const OTHERS_LEVEL: u32 = 31;
/// One search serves so many buckets at most …
const REACH_BUCKETS: u16 = 64;
/// … and so many empty ones in a row: the store goes through the marks of all keys that were removed there.
const GAP_BUCKETS: u16 = 4;

/// Why a page ends.
enum End {
    /// The next one begins at this cursor; 0 if there is none.
    At(u64),
    Fault(Fault),
}

impl<T: Into<Fault>> From<T> for End {
    fn from(fault: T) -> Self {
        Self::Fault(fault.into())
    }
}

/// A page while it fills.
struct Scan<'a> {
    machine: &'a Machine,
    page: &'a ScanPage,
    database: u8,
    glob: Option<&'a [u8]>,
    /// The bucket that is being read, and the hash of the key that was looked at last in it.
    home: (Bucket, Epoch),
    last_hash: Option<u64>,
    /// A key of another database takes one look, one of its own so many.
    looks_per_key: usize,
    looks_left: usize,
    keys: Vec<Reply>,
    bytes: usize,
}

impl Machine {
    pub(super) fn scan(&self, rows: &impl Rows, page: &ScanPage) -> Answer {
        let (next, keys) = self.page_of_keys(rows, page)?;
        let next = i64::try_from(next).expect("a bucket has 14 bits and a hash 48");
        Ok(Reply::Array(vec![Reply::Integer(next), Reply::Array(keys)]))
    }

    /// Where to go on, and the keys.
    pub(super) fn page_of_keys(
        &self,
        rows: &impl Rows,
        page: &ScanPage,
    ) -> Result<(u64, Vec<Reply>), Fault> {
        let mut scan = Scan::new(self, page);
        let mut step = scan.enter(split(page.cursor).0);
        loop {
            match step {
                Ok(()) => step = scan.read_on(rows),
                Err(End::At(next)) => return Ok((next, scan.keys)),
                Err(End::Fault(fault)) => return Err(fault),
            }
        }
    }
}

impl<'a> Scan<'a> {
    fn new(machine: &'a Machine, page: &'a ScanPage) -> Self {
        // A pattern names the database as keys do.
        let (database, glob) = page.pattern.as_deref().map(database::split).unzip();
        let count = usize::try_from(page.count).unwrap_or(PAGE_KEYS_MAX).clamp(1, PAGE_KEYS_MAX);
        let looks_per_key = match machine.budget.level() {
            ..OTHERS_LEVEL => 1,
            _ => OTHERS_PER_LOOK.min(PAGE_KEYS_MAX / count),
        };
        Self {
            machine,
            page,
            database: database.unwrap_or(0),
            glob,
            home: (Bucket(0), Epoch(0)),
            last_hash: None,
            looks_per_key,
            looks_left: count * looks_per_key,
            keys: Vec::new(),
            bytes: 0,
        }
    }

    fn is_full(&self) -> bool {
        self.looks_left == 0 || self.bytes >= PAGE_BYTES_MAX
    }

    /// Goes to the first bucket from this one on that has keys to look at.
    fn enter(&mut self, mut from: Bucket) -> Result<(), End> {
        let machine = self.machine;
        loop {
            let found = machine.buckets.next_filled(from, self.page.until);
            let next = found.and_then(Result::ok).map_or(BUCKETS, |(bucket, _)| bucket.0);
            // Those that are empty are passed over quickly.
            machine.effort.spend(Cost::Buckets(usize::from(next.saturating_sub(from.0)) / 8));
            let (bucket, state) = match found.ok_or(End::At(0))? {
                Ok(found) => found,
                Err(away) if away.bucket() == split(self.page.cursor).0 => return Err(away.into()),
                // The page ends before a bucket of another group, and the next one is asked of that.
                Err(away) => return Err(End::At(cursor(away.bucket(), 0))),
            };
            if machine.budget.level() < PASSING_LEVEL || machine.keys_of(bucket, self.database) > 0
            {
                (self.home, self.last_hash) = ((bucket, state.epoch), None);
                return if self.is_full() { Err(End::At(cursor(bucket, 0))) } else { Ok(()) };
            }
            machine.effort.spend(Cost::Buckets(2));
            from = Bucket(bucket.0 + 1);
        }
    }

    fn enter_next(&mut self) -> Result<(), End> {
        check_time(&self.machine.effort)?;
        self.enter(Bucket(self.home.0.0 + 1))
    }

    /// Reads the present bucket, and as many more as the same search serves.
    fn read_on(&mut self, rows: &impl Rows) -> Result<(), End> {
        let (layout, (bucket, epoch), last) = (self.machine.layout, self.home, self.reach());
        let (_, hash) = split(self.page.cursor.max(cursor(bucket, 0)));
        let (from, to) = (layout.place(bucket, epoch, hash), layout.bucket_end(last.0, last.1));
        let mut taken = Ok(true);
        rows.range(&from, &to, &mut |row, value| {
            taken = self.take(row, value);
            matches!(taken, Ok(true))
        });
        if taken? { self.enter_next() } else { Ok(()) }
    }

    /// The last bucket that a search for the present one serves: none that the page does not need.
    fn reach(&self) -> (Bucket, Epoch) {
        let keys_of = |bucket| self.machine.keys_of(bucket, self.database);
        let (mut last, until) = (self.home, self.page.until.min(self.home.0.0 + REACH_BUCKETS));
        let mut keys = keys_of(last.0);
        while keys < (self.looks_left / self.looks_per_key) as u64 {
            let from = last.0.0 + 1;
            let near = until.min(from + GAP_BUCKETS + 1);
            let next = self.machine.buckets.next_filled(Bucket(from), near).and_then(Result::ok);
            let Some((bucket, state)) = next.filter(|it| keys_of(it.0) > 0) else { break };
            (last, keys) = ((bucket, state.epoch), keys + keys_of(bucket));
        }
        last
    }

    /// `false` for a row that is forgotten. There may be millions, and on some replicas only: it does not count, and
    /// the next bucket is searched for.
    fn take(&mut self, row: &[u8], value: &[u8]) -> Result<bool, End> {
        let home = row.get(PREFIX_BYTES..).and_then(data_home).ok_or(DamagedRow("keys"))?;
        if home != self.home {
            self.enter_next()?;
            if home != self.home {
                return Ok(false);
            }
        }
        self.machine.show(row, value, |hash, key, live| self.look(hash, key, live))??;
        Ok(true)
    }

    fn look(&mut self, hash: u64, key: &[u8], live: Option<&[u8]>) -> Result<(), End> {
        let (effort, before) = (&self.machine.effort, self.last_hash.replace(hash));
        if self.is_full() && Form::of_pages(self.machine.budget.level()).tells_apart(before, hash) {
            check_time(effort)?;
            return Err(End::At(cursor(self.home.0, hash)));
        }
        let (database, key) = database::split(key);
        let looks = if database == self.database { self.looks_per_key } else { 1 };
        self.looks_left = self.looks_left.saturating_sub(looks);
        let is_wanted = |value| {
            let kind = self.page.kind.as_ref();
            kind.is_none_or(|kind| kind.eq_ignore_ascii_case(type_name(value).as_bytes()))
                && self.glob.is_none_or(|glob| glob::matches_with(glob, key, effort))
        };
        if database == self.database && live.is_some_and(is_wanted) {
            self.bytes += key.len();
            self.keys.push(Reply::Bulk(Bytes::copy_from_slice(key)));
        }
        Ok(())
    }
}
