//! A value, written piece by piece, in types that every version of Redis reads; for streams and
//! functions it takes Redis 7.0, for fields that expire 7.4.

use super::streams::{Node, NodeSizes};
use super::{Consumer, Delivery, Group, History, Kind, LIBRARY};
use bytes::Bytes;

/// The version of the format that has all types that are written, but streams …
pub(super) const VERSION: u16 = 9;
/// … and with them.
const VERSION_OF_STREAMS: u16 = 10;
/// The version with fields that expire.
const VERSION_OF_EXPIRING_FIELDS: u16 = 12;

/// See the module's first lines. Whoever uses it says how many pieces will come before they come.
#[derive(Debug, Default)]
pub struct Writer {
    /// What is written and not taken away yet.
    pub bytes: Vec<u8>,
    /// Of a stream.
    node: Node,
    sizes: NodeSizes,
}

/// The byte by which a type is known.
#[must_use]
pub fn byte_of(kind: Kind) -> u8 {
    match kind {
        Kind::Text => 0,
        Kind::List => 1,
        Kind::Set => 2,
        Kind::Hash => 4,
        Kind::SortedSet => 5,
        Kind::Stream => 19,
        Kind::ExpiringHash => 24,
    }
}

/// The version that has a type.
#[must_use]
pub fn version_of(kind: Kind) -> u16 {
    match kind {
        Kind::Stream => VERSION_OF_STREAMS,
        Kind::ExpiringHash => VERSION_OF_EXPIRING_FIELDS,
        _ => VERSION,
    }
}

impl Writer {
    /// The keys that follow in a dump file are of this database.
    pub fn database(&mut self, database: u8) {
        self.bytes.extend_from_slice(&[0xfe, database]);
    }

    /// A key of a dump file, when it expires (milliseconds since the epoch), and the type of its value, which follows.
    pub fn key(&mut self, key: &[u8], deadline: Option<u64>, kind: Kind) {
        if let Some(deadline) = deadline {
            self.bytes.push(0xfc);
            self.bytes.extend_from_slice(&deadline.to_le_bytes());
        }
        self.bytes.push(byte_of(kind));
        self.text(key);
    }

    /// A library of functions.
    pub fn library(&mut self, text: &[u8]) {
        self.bytes.push(LIBRARY);
        self.text(text);
    }

    /// A number, such as how many pieces follow.
    pub fn number(&mut self, number: u64) {
        match number {
            0..=0x3f => self.bytes.push(number as u8),
            0x40..=0x3fff => self.bytes.extend_from_slice(&(0x4000 | number as u16).to_be_bytes()),
            _ => {
                if let Ok(number) = u32::try_from(number) {
                    self.bytes.push(0x80);
                    self.bytes.extend_from_slice(&number.to_be_bytes());
                } else {
                    self.bytes.push(0x81);
                    self.bytes.extend_from_slice(&number.to_be_bytes());
                }
            }
        }
    }

    /// A text, an element, a field or its value.
    pub fn text(&mut self, text: &[u8]) {
        self.number(text.len() as u64);
        self.bytes.extend_from_slice(text);
    }

    /// When the first field of a hash expires. The number of fields follows.
    pub fn first_expiry(&mut self, deadline: u64) {
        self.bytes.extend_from_slice(&deadline.to_le_bytes());
    }

    /// How many milliseconds later the next field of that hash expires, if it does.
    pub fn field_expiry(&mut self, later: Option<u64>) {
        self.number(later.map_or(0, |later| later + 1));
    }

    /// The score that follows a member.
    pub fn score(&mut self, score: f64) {
        self.bytes.extend_from_slice(&score.to_le_bytes());
    }

    fn id_in_halves(&mut self, id: u128) {
        self.number((id >> 64) as u64);
        self.number(id as u64);
    }

    /// An entry of a stream, whose nodes were counted before: fields and values in turns.
    pub fn entry(&mut self, id: u128, pairs: &[Bytes]) {
        if self.sizes.begins_with(pairs.iter().map(Bytes::len).sum()) {
            self.finish_node();
        }
        self.node.add(id, pairs);
    }

    fn finish_node(&mut self) {
        if !self.node.is_empty() {
            let (id, node) = std::mem::take(&mut self.node).finish();
            self.text(&id);
            self.text(&node);
        }
    }

    /// What follows the entries of a stream: how many there are, the first one's id, and what it remembers.
    pub fn history(&mut self, entries: u64, first: u128, history: &History) {
        self.finish_node();
        self.sizes = NodeSizes::default();
        self.number(entries);
        self.id_in_halves(history.last);
        self.id_in_halves(first);
        self.id_in_halves(history.deleted);
        self.number(history.added.unwrap_or(entries));
    }

    /// A consumer group. The number of its pending entries follows, these, and the number of its consumers.
    pub fn group(&mut self, name: &[u8], group: Group) {
        self.text(name);
        self.id_in_halves(group.last);
        // Unknown is -1.
        self.number(group.read.unwrap_or(u64::MAX));
    }

    /// An entry that is pending in a group.
    pub fn pending(&mut self, id: u128, delivery: Delivery) {
        self.owned(id);
        self.bytes.extend_from_slice(&delivery.time.to_le_bytes());
        self.number(delivery.count);
    }

    /// A consumer. The number of entries that it has follows, and these.
    pub fn consumer(&mut self, name: &[u8], consumer: Consumer) {
        self.text(name);
        self.bytes.extend_from_slice(&consumer.seen.to_le_bytes());
    }

    /// An entry that a consumer has.
    pub fn owned(&mut self, id: u128) {
        self.bytes.extend_from_slice(&id.to_be_bytes());
    }
}
