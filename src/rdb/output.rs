//! Puts a dump file together from keys that are [written](super::Writer) already.

use super::payload::CHECKSUM;
use super::writer::VERSION;
use crc::{Digest, Table};
use std::io::{self, Write};

/// See the module's first lines.
pub struct DumpOutput<W> {
    out: W,
    checksum: Digest<'static, u64, Table<16>>,
    bytes: u64,
}

impl<W: Write> DumpOutput<W> {
    /// Begins a file. Streams have a type that only Redis from 7.0 on reads, whatever version the file names.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn new(out: W) -> io::Result<Self> {
        let mut output = Self { out, checksum: CHECKSUM.digest(), bytes: 0 };
        output.add(format!("REDIS{VERSION:04}").as_bytes())?;
        Ok(output)
    }

    /// Goes on with a file of which so much is [written](Self::written).
    pub fn behind(out: W, (bytes, checksum): (u64, u64)) -> Self {
        // Redis' checksum is a reflected one: `crc` turns the first value round, and not the last.
        Self { out, checksum: CHECKSUM.digest_with_initial(checksum.reverse_bits()), bytes }
    }

    /// Adds keys, or a piece of one.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn add(&mut self, keys: &[u8]) -> io::Result<()> {
        self.checksum.update(keys);
        self.bytes += keys.len() as u64;
        self.out.write_all(keys)
    }

    /// Bytes so far, and their checksum.
    pub fn written(&self) -> (u64, u64) {
        (self.bytes, self.checksum.clone().finalize())
    }

    /// Ends the file; its checksum, which stands there too.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn finish(mut self) -> io::Result<(W, u64)> {
        self.add(&[0xff])?;
        let checksum = self.checksum.clone().finalize();
        self.out.write_all(&checksum.to_le_bytes())?;
        Ok((self.out, checksum))
    }
}
