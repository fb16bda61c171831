//! The payload of one entry of a data group: the leader's time, and the commands of many clients.
//!
//! ```text
//! version u8: by the feature level, plus 128 if it is revertible │ time u64 LE │ record …
//! record: 0 │ length u32 LE │ command                          a command
//!         1 │ session 32 bytes │ length u32 LE │ command       a command under a session
//!         2                                                    nothing but the time (a tick)
//!         3 │ length u32 LE │ move record                      a step in the life of a move
//!         4                                                    the leader's disk is nearly full
//!         5                                                    another client's commands follow
//!         6 │ bytes u32 LE                                     the largest value, for this entry
//! ```

use super::command::Command;
use super::migration::MoveRecord;
use super::session::SessionRef;
use crate::codec::{self, DecodeError};
use crate::time::UnixMillis;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The version of the entries of a feature level, and of later ones up to the next line. All replicas know that level,
/// and carry commands out as it says.
const VERSIONS: [(u8, u32); 35] = [
    (2, 1),
    (3, 4),
    (4, 5),
    (5, 7),
    (6, 8),
    (7, 9),
    (8, 10),
    (9, 11),
    (10, 12),
    (11, 13),
    (12, 14),
    (13, 15),
    (14, 16),
    (15, 17),
    (16, 19),
    (17, 20),
    (18, 21),
    (19, 22),
    (20, 23),
    (21, 24),
    (22, 25),
    (23, 26),
    (24, 28),
    (25, 30),
    (26, 31),
    (27, 32),
    (28, 33),
    (29, 34),
    (30, 36),
    (31, 37),
    (32, 38),
    (33, 39),
    (34, 40),
    (35, 41),
    (36, 42),
];
const NEWEST: u8 = VERSIONS[VERSIONS.len() - 1].0;
/// In the version of an entry with scripts that may write, from that feature level on.
const REVERTIBLE: u8 = 0x80;
pub(super) const REVERTIBLE_LEVEL: u32 = 35;
/// From this one on also in that of one with transactions that write.
pub(super) const DISCARDING_LEVEL: u32 = 41;
const COMMAND: u8 = 0;
const SESSION_COMMAND: u8 = 1;
const TICK: u8 = 2;
const MOVE: u8 = 3;
const NO_ROOM: u8 = 4;
const UNIT: u8 = 5;
const VALUE_LIMIT: u8 = 6;
/// The first feature level with [`Record::NoRoom`].
pub const NO_ROOM_LEVEL: u32 = 18;
/// The first with [`Record::Unit`].
pub(super) const UNIT_LEVEL: u32 = 20;
/// The first with [`Record::ValueLimit`].
pub const VALUE_LIMIT_LEVEL: u32 = 26;

/// Builds a payload.
#[derive(Debug)]
pub struct EntryBuilder {
    bytes: Vec<u8>,
    records: usize,
    level: u32,
}

impl EntryBuilder {
    /// An empty payload stamped with this time.
    #[must_use]
    pub fn new(time: UnixMillis) -> Self {
        let mut bytes = Vec::with_capacity(256);
        bytes.push(VERSIONS[0].0);
        bytes.extend_from_slice(&time.0.to_le_bytes());
        Self { bytes, records: 0, level: 1 }
    }

    /// All replicas know this feature level, and carry the commands out as it says.
    #[must_use]
    pub fn of_level(mut self, level: u32) -> Self {
        let known = VERSIONS.iter().rfind(|(_, first)| *first <= level);
        self.bytes[0] = known.unwrap_or(&VERSIONS[0]).0;
        self.level = level;
        self
    }

    /// Begins with [`Record::NoRoom`], which is not counted.
    #[must_use]
    pub fn without_room(mut self) -> Self {
        self.bytes.push(NO_ROOM);
        self
    }

    /// Whether a finished payload begins so.
    #[must_use]
    pub fn has_no_room(payload: &[u8]) -> bool {
        payload.get(size_of::<u8>() + size_of::<UnixMillis>()) == Some(&NO_ROOM)
    }

    /// Goes on with [`Record::ValueLimit`], which is not counted.
    #[must_use]
    pub fn with_value_limit(mut self, bytes: u32) -> Self {
        self.bytes.push(VALUE_LIMIT);
        self.bytes.extend_from_slice(&bytes.to_le_bytes());
        self
    }

    /// The commands that follow were sent together. [`Record::Unit`] is not counted.
    pub fn begin_unit(&mut self) {
        if self.level >= UNIT_LEVEL && !self.is_empty() {
            self.bytes.push(UNIT);
        }
    }

    /// Adds a command.
    pub fn push(&mut self, command: &Command, session: Option<SessionRef>) {
        // A pipeline's PUBLISH goes as a transaction of `At` and itself, which has nothing to take back.
        let may_fail_halfway = self.level >= REVERTIBLE_LEVEL && command.has_script()
            || self.level >= DISCARDING_LEVEL
                && matches!(command, Command::Together { commands, .. }
                    if !matches!(commands[..], [Command::At(_), _]));
        if may_fail_halfway && command.is_write() {
            self.bytes[0] |= REVERTIBLE;
        }
        match session {
            None => self.bytes.push(COMMAND),
            Some(session) => {
                self.bytes.push(SESSION_COMMAND);
                self.bytes.extend_from_slice(&session.to_bytes());
            }
        }
        self.push_encoded(command);
    }

    /// Adds a step in the life of a move.
    pub fn push_move(&mut self, record: &MoveRecord) {
        self.bytes.push(MOVE);
        self.push_encoded(record);
    }

    fn push_encoded(&mut self, body: &impl Serialize) {
        let length_at = self.bytes.len();
        self.bytes.extend_from_slice(&[0; 4]);
        codec::encode_into(body, &mut self.bytes);
        let length = self.bytes.len() - length_at - 4;
        let length = u32::try_from(length).expect("a record is bounded by limits::ENTRY_BYTES_MAX");
        self.bytes[length_at..length_at + 4].copy_from_slice(&length.to_le_bytes());
        self.records += 1;
    }

    /// Adds a tick: time moves on, keys that are due go.
    pub fn push_tick(&mut self) {
        self.bytes.push(TICK);
        self.records += 1;
    }

    /// Records so far.
    #[must_use]
    pub fn len(&self) -> usize {
        self.records
    }

    /// Whether there is no record yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// Bytes so far.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The payload.
    #[must_use]
    pub fn finish(self) -> Bytes {
        Bytes::from(self.bytes)
    }
}

/// Why a payload cannot be applied. A replica that meets one must stop: others may have applied it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// Written by a newer program.
    #[error("payload version {0}, this program knows {NEWEST}")]
    Version(u8),
    /// A record of a kind that this program does not know.
    #[error("unknown record kind {0}")]
    Kind(u8),
    /// It ends too early.
    #[error("the payload is cut off")]
    Short,
    /// A command or a step of a move that this program cannot read.
    #[error("a record cannot be read: {0}")]
    Command(#[from] DecodeError),
}

/// One record.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// A command, perhaps under a session.
    Command(Command, Option<SessionRef>),
    /// Time moves on.
    Tick,
    /// A step in the life of a move.
    Move(Box<MoveRecord>),
    /// No script behind it in this entry may begin to add data.
    NoRoom,
    /// The commands behind it were not sent together with those before it.
    Unit,
    /// The commands behind it in this entry may make strings of so many bytes, whatever the group began with.
    ValueLimit(u32),
}

impl Record {
    pub(super) fn command(&self) -> Option<&Command> {
        if let Self::Command(command, _) = self { Some(command) } else { None }
    }
}

/// Reads a payload.
#[derive(Clone, Debug)]
pub struct EntryReader<'a> {
    time: UnixMillis,
    level: u32,
    is_revertible: bool,
    rest: &'a [u8],
}

impl<'a> EntryReader<'a> {
    /// Begins to read.
    ///
    /// # Errors
    /// When it is no payload of this version.
    pub fn new(payload: &'a [u8]) -> Result<Self, PayloadError> {
        let (version, rest) = payload.split_first().ok_or(PayloadError::Short)?;
        let is_revertible = version & REVERTIBLE != 0;
        let known = VERSIONS.iter().find(|(known, _)| *known == version & !REVERTIBLE);
        let (_, level) = *known.ok_or(PayloadError::Version(*version))?;
        let (time, rest) = rest.split_first_chunk().ok_or(PayloadError::Short)?;
        Ok(Self { time: UnixMillis(u64::from_le_bytes(*time)), level, is_revertible, rest })
    }

    /// The leader's stamp.
    #[must_use]
    pub fn time(&self) -> UnixMillis {
        self.time
    }

    /// The feature level by which its commands are carried out, or a later one that says the same of them.
    #[must_use]
    pub fn level(&self) -> u32 {
        self.level
    }

    /// Whether it says that it has scripts or transactions that may write: then those that fail at a limit are taken back.
    #[must_use]
    pub fn is_revertible(&self) -> bool {
        self.is_revertible
    }

    fn body<T: DeserializeOwned>(&mut self) -> Result<T, PayloadError> {
        let (length, rest) = self.rest.split_first_chunk().ok_or(PayloadError::Short)?;
        let length = u32::from_le_bytes(*length) as usize;
        let (bytes, rest) = rest.split_at_checked(length).ok_or(PayloadError::Short)?;
        self.rest = rest;
        Ok(codec::decode_logged(bytes)?)
    }

    fn record(&mut self, kind: u8) -> Result<Record, PayloadError> {
        match kind {
            COMMAND => Ok(Record::Command(self.body()?, None)),
            SESSION_COMMAND => {
                let (session, rest) = self.rest.split_first_chunk().ok_or(PayloadError::Short)?;
                self.rest = rest;
                let session = SessionRef::from_bytes(session);
                Ok(Record::Command(self.body()?, Some(session)))
            }
            TICK => Ok(Record::Tick),
            NO_ROOM => Ok(Record::NoRoom),
            UNIT => Ok(Record::Unit),
            VALUE_LIMIT => {
                let (bytes, rest) = self.rest.split_first_chunk().ok_or(PayloadError::Short)?;
                self.rest = rest;
                Ok(Record::ValueLimit(u32::from_le_bytes(*bytes)))
            }
            MOVE => Ok(Record::Move(Box::new(self.body()?))),
            other => Err(PayloadError::Kind(other)),
        }
    }
}

impl Iterator for EntryReader<'_> {
    type Item = Result<Record, PayloadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (kind, rest) = self.rest.split_first()?;
        self.rest = rest;
        let record = self.record(*kind);
        if record.is_err() {
            self.rest = &[];
        }
        Some(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::GroupId;
    use crate::kv::migration::MoveId;

    fn sample() -> (Vec<Record>, Bytes) {
        let get = Command::Get { key: Bytes::from_static(b"k") };
        let del = Command::Del { keys: vec![Bytes::from_static(b"a")] };
        let session = SessionRef {
            client: 1,
            sequence: 2,
            lowest_unanswered: 2,
            expires: UnixMillis(u64::MAX),
        };
        let builder = EntryBuilder::new(UnixMillis(77)).of_level(VALUE_LIMIT_LEVEL);
        let mut builder = builder.without_room().with_value_limit(9);
        builder.begin_unit();
        builder.push(&get, None);
        builder.begin_unit();
        builder.push(&del, Some(session));
        builder.push_tick();
        let cancel = MoveRecord::Cancel { id: MoveId { source: GroupId(1), number: 300 } };
        builder.push_move(&cancel);
        let records = vec![
            Record::NoRoom,
            Record::ValueLimit(9),
            Record::Command(get, None),
            Record::Unit,
            Record::Command(del, Some(session)),
            Record::Tick,
            Record::Move(Box::new(cancel)),
        ];
        (records, builder.finish())
    }

    #[test]
    fn a_payload_reads_as_it_was_built() {
        let (records, payload) = sample();
        let reader = EntryReader::new(&payload).unwrap();
        assert_eq!(reader.time(), UnixMillis(77));
        assert_eq!(reader.collect::<Result<Vec<_>, _>>().unwrap(), records);
    }

    #[test]
    fn a_command_is_read_that_no_node_would_take_any_more() {
        let wrap = |inner, _| Command::Traced(Box::new(inner));
        let deep = (0..=codec::NESTED_MAX).fold(Command::DbSize, wrap);
        let mut builder = EntryBuilder::new(UnixMillis(77));
        builder.push(&deep, None);
        let read = EntryReader::new(&builder.finish()).unwrap().next();
        assert!(codec::decode::<Command>(&codec::encode(&deep)).is_err());
        assert_eq!(read.unwrap().unwrap(), Record::Command(deep, None));
    }

    #[test]
    fn every_cut_is_an_error_or_a_whole_number_of_records() {
        let (records, payload) = sample();
        for cut in 0..payload.len() {
            let Ok(reader) = EntryReader::new(&payload[..cut]) else { continue };
            if let Ok(read) = reader.collect::<Result<Vec<_>, _>>() {
                assert_eq!(read, records[..read.len()]);
            }
        }
    }
}
