//! A dump file: keys of several databases one after the other, each with its value, and a checksum behind them.

use super::later::{self, VERSION_OF_VALKEY};
use super::payload::CHECKSUM;
use super::reader::skip_module;
use super::source::{array, byte, number, text};
use super::{Kind, LIBRARY, Part, RdbError, Source, VERSION_NEWEST};
use bytes::{Bytes, BytesMut};
use crc::{Digest, Table};
use std::io::{self, ErrorKind, Read};

/// So much is read at a time.
const CHUNK_BYTES: usize = 256 * 1024;
/// A checksum behind all keys.
const SUM_BYTES: usize = 8;
/// What Redis itself lets a string have.
const TEXT_BYTES_MAX: u64 = 512 * 1024 * 1024;
const AOF: &str =
    "it is an append-only file, not a dump: take the file that Redis writes upon BGSAVE";

/// See the module's first lines.
pub struct DumpFile<R> {
    reader: R,
    /// What is read and not taken yet.
    chunk: Bytes,
    checksum: Digest<'static, u64, Table<16>>,
    version: u16,
    taken: u64,
    /// What was taken since [`DumpFile::keep`], if it is not more than that allows.
    kept: Option<Vec<u8>>,
    kept_max: usize,
    database: u64,
    stream_database: i32,
}

/// What stands next in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// A key. Its value follows, and has to be [read](DumpFile::read).
    Key {
        /// The number of its database.
        database: u64,
        /// Its name.
        key: Bytes,
        /// When it expires, milliseconds since the epoch.
        deadline: Option<i64>,
        /// The type of its value.
        kind: u8,
    },
    /// The text of a library of functions.
    Functions(Bytes),
}

impl<R: Read> Source for DumpFile<R> {
    fn take(&mut self, count: u64) -> Result<Bytes, RdbError> {
        let wanted = usize::try_from(count).unwrap_or(usize::MAX);
        let taken = if wanted <= self.chunk.len() {
            self.chunk.split_to(wanted)
        } else {
            self.gather(wanted)?
        };
        self.checksum.update(&taken);
        self.taken += count;
        if let Some(kept) = &mut self.kept {
            if kept.len() + taken.len() <= self.kept_max {
                kept.extend_from_slice(&taken);
            } else {
                self.kept = None;
            }
        }
        Ok(taken)
    }

    fn text_bytes_max(&self) -> u64 {
        TEXT_BYTES_MAX
    }
}

impl<R: Read> DumpFile<R> {
    /// Begins to read one.
    ///
    /// # Errors
    /// When it is none.
    pub fn new(reader: R) -> Result<Self, RdbError> {
        let mut file = Self {
            reader,
            chunk: Bytes::new(),
            checksum: CHECKSUM.digest(),
            version: 0,
            taken: 0,
            kept: None,
            kept_max: 0,
            database: 0,
            stream_database: 0,
        };
        let head = match file.take(9) {
            Err(RdbError::Io(error)) if error.kind() == ErrorKind::UnexpectedEof => Bytes::new(),
            head => head?,
        };
        let digits = head.strip_prefix(b"REDIS").or_else(|| head.strip_prefix(b"VALKEY"));
        let version = digits.and_then(|digits| std::str::from_utf8(digits).ok());
        let text = match (version.and_then(|digits| digits.parse().ok()), head.first()) {
            (Some(version @ 1..), _) => {
                file.version = version;
                return Ok(file);
            }
            (None, Some(b'*')) => AOF,
            (None, Some(0x1f)) => "it is packed by gzip: unpack it first",
            _ => "it is no dump file of Redis",
        };
        Err(RdbError::Unsupported(text))
    }

    /// Takes more than there is ready.
    fn gather(&mut self, wanted: usize) -> Result<Bytes, RdbError> {
        let mut gathered = BytesMut::from(&self.chunk[..]);
        self.chunk = Bytes::new();
        while gathered.len() < wanted {
            // No more than is there, whatever the number says.
            let mut chunk = vec![0; CHUNK_BYTES];
            let count = match self.reader.read(&mut chunk) {
                Ok(0) => return Err(std::io::Error::from(ErrorKind::UnexpectedEof).into()),
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                count => count?,
            };
            chunk.truncate(count);
            let more = Bytes::from(chunk);
            let left = (wanted - gathered.len()).min(count);
            gathered.extend_from_slice(&more[..left]);
            self.chunk = more.slice(left..);
        }
        Ok(gathered.freeze())
    }

    /// Bytes that were read of it.
    pub fn position(&self) -> u64 {
        self.taken
    }

    /// The version of the format.
    pub fn version(&self) -> u16 {
        self.version
    }

    /// The database that is selected where the commands behind it begin; known with the first record. A Redis that
    /// is a replica itself passes on what its master sends, and so begins with no SELECT.
    pub fn stream_database(&self) -> i32 {
        self.stream_database
    }

    /// Reads a value of this type, as [`read_value`](super::read_value) does.
    ///
    /// # Errors
    /// The same.
    pub fn read<E: From<RdbError>>(
        &mut self,
        kind: u8,
        take: &mut dyn FnMut(Part) -> Result<(), E>,
    ) -> Result<Kind, E> {
        later::read(self.version, kind, self, take)
    }

    /// Passes over a value of this type.
    ///
    /// # Errors
    /// When the file is damaged or cannot be read.
    pub fn skip(&mut self, kind: u8) -> Result<(), RdbError> {
        match self.read(kind, &mut |_| Ok::<_, RdbError>(())) {
            Ok(_) | Err(RdbError::Unsupported(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Keeps a value of this type that is read from now on, if it is not more than this.
    pub fn keep(&mut self, most: usize, kind: u8) {
        (self.kept, self.kept_max) = (Some(vec![kind]), most);
    }

    /// The value and its type in front, unless it was more.
    pub fn kept(&mut self) -> Option<Vec<u8>> {
        self.kept.take()
    }

    /// What stands next; `None` at the end, whose checksum is right.
    ///
    /// # Errors
    /// When the file is damaged or cannot be read.
    pub fn next_record(&mut self) -> Result<Option<Record>, RdbError> {
        let mut deadline = None;
        loop {
            match byte(self)? {
                255 => return self.finish().map(|()| None),
                254 => self.database = number(self)?,
                253 => deadline = Some(i64::from(i32::from_le_bytes(array(self)?)) * 1_000),
                252 => deadline = Some(i64::from_le_bytes(array(self)?)),
                // Sizes of tables.
                251 => drop((number(self)?, number(self)?)),
                250 => self.take_fact()?,
                // How often, and when, the next key was used.
                249 => drop(byte(self)?),
                248 => drop(number(self)?),
                247 => skip_module(self)?,
                LIBRARY => return Ok(Some(Record::Functions(text(self)?))),
                // Sizes of slots.
                244 => drop((number(self)?, number(self)?, number(self)?)),
                243 if (13..VERSION_OF_VALKEY).contains(&self.version) => {
                    later::skip_attached(self)?
                }
                kind if later::is_type(self.version, kind) => {
                    let (database, key) = (self.database, text(self)?);
                    return Ok(Some(Record::Key { database, key, deadline, kind }));
                }
                _ if self.version > VERSION_NEWEST => return Err(later::UNKNOWN),
                _ => return Err(RdbError::Damaged("something of no known kind stands among keys")),
            }
        }
    }

    /// About the server that wrote it; the names are those of Redis' `rdbSaveInfoAuxFields`.
    fn take_fact(&mut self) -> Result<(), RdbError> {
        let (name, value) = (text(self)?, text(self)?);
        match (&name[..], str::from_utf8(&value).ok().and_then(|value| value.parse().ok())) {
            (b"repl-stream-db", Some(database @ 0..)) => self.stream_database = database,
            (b"aof-preamble" | b"aof-base", Some(1)) => return Err(RdbError::Unsupported(AOF)),
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), RdbError> {
        let wanted = self.checksum.clone().finalize();
        // 0 if Redis was told not to count.
        if self.version < 5
            || matches!(u64::from_le_bytes(array(self)?), sum if sum == wanted || sum == 0)
        {
            return Ok(());
        }
        Err(RdbError::Damaged("the checksum at its end is wrong"))
    }
}

/// The checksum that a dump file should end with, by all that stands before; `heard` is told how far it is.
///
/// # Errors
/// When it cannot be read.
pub fn checksum(mut reader: impl Read, heard: &mut dyn FnMut(u64)) -> io::Result<u64> {
    let (mut digest, mut done) = (CHECKSUM.digest(), 0);
    // The last bytes that were read may be those of the checksum.
    let mut chunk = vec![0; CHUNK_BYTES + SUM_BYTES];
    let mut kept = 0;
    loop {
        let count = match reader.read(&mut chunk[kept..]) {
            Ok(0) => return Ok(digest.finalize()),
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            count => count?,
        };
        let sure = (kept + count).saturating_sub(SUM_BYTES);
        digest.update(&chunk[..sure]);
        chunk.copy_within(sure..kept + count, 0);
        kept = kept + count - sure;
        done += sure as u64;
        heard(done);
    }
}
