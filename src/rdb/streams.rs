//! Streams: entries in packed nodes, each of which begins with the fields that its first entry has, and then the groups
//! of consumers.
//!
//! ```text
//! node: entries │ deleted │ number of fields │ field … │ 0
//! entry: flags │ milliseconds and number since the node's id │ (number of fields) │ (field) value … │ elements
//! ```

use super::packed::{Form, Packed, put_element};
use super::pairs::{Pairs, Run};
use super::source::{array, number, text};
use super::{Consumer, Delivery, Group, History, Part, RdbError, Source};
use bytes::Bytes;
use std::collections::BTreeMap;

/// What is known of a stream besides its entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Version {
    First,
    /// Redis 7.0: how many entries there ever were, and how many groups have read.
    Second,
    /// Redis 7.2: when consumers got something last.
    Third,
    /// Redis 8.6: what producers have sent, so that they may repeat it.
    Fourth,
    /// Redis 8.8: entries that consumers have given back.
    Fifth,
}

/// The entry was deleted.
const DELETED: i64 = 1;
/// Its fields are those of the node.
const SAME_FIELDS: i64 = 2;

/// An id of its two halves.
pub(super) fn id(millis: u64, number: u64) -> u128 {
    u128::from(millis) << 64 | u128::from(number)
}

fn id_in_halves(source: &mut dyn Source) -> Result<u128, RdbError> {
    Ok(id(number(source)?, number(source)?))
}

fn whole_id(source: &mut dyn Source) -> Result<u128, RdbError> {
    array(source).map(u128::from_be_bytes)
}

fn time(source: &mut dyn Source) -> Result<u64, RdbError> {
    array(source).map(u64::from_le_bytes)
}

pub(super) fn read<E: From<RdbError>>(
    version: Version,
    source: &mut dyn Source,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<(), E> {
    for _ in 0..number(source)? {
        let first = whole_id(&mut text(source)?)?;
        read_node(first, Packed::read(Form::ListPack, source)?, take)?;
    }
    let _entries = number(source)?;
    let mut history = History { last: id_in_halves(source)?, ..History::default() };
    if version >= Version::Second {
        let _first = id_in_halves(source)?;
        history.deleted = id_in_halves(source)?;
        history.added = Some(number(source)?);
    }
    take(Part::History(history))?;
    for _ in 0..number(source)? {
        read_group(version, source, take)?;
    }
    if version >= Version::Fourth {
        skip_producers(source)?;
    }
    Ok(())
}

/// There is no XADD with IDMP here.
fn skip_producers(source: &mut dyn Source) -> Result<(), RdbError> {
    let _limits = (number(source)?, number(source)?);
    for _ in 0..number(source)? {
        let _producer = text(source)?;
        for _ in 0..number(source)? {
            let _sent = (text(source)?, id_in_halves(source)?);
        }
    }
    let _counts = (number(source)?, number(source)?);
    Ok(())
}

fn read_node<E: From<RdbError>>(
    first: u128,
    mut node: Packed,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<(), E> {
    let (here, deleted) = (node.expect_number()?, node.expect_number()?);
    let count = node.expect_number()?;
    let fields = Run::take(&mut node, count)?;
    node.expect()?;
    for _ in 0..here.saturating_add(deleted) {
        let flags = node.expect_number()?;
        let (millis, place) = (node.expect_number()?, node.expect_number()?);
        let entry = id(
            ((first >> 64) as u64).wrapping_add(millis.cast_unsigned()),
            (first as u64).wrapping_add(place.cast_unsigned()),
        );
        let pairs = if flags & SAME_FIELDS > 0 {
            Pairs::with(&fields, &mut node)?
        } else {
            let count = node.expect_number()?;
            Pairs::of(Run::take(&mut node, count.saturating_mul(2))?)
        };
        node.expect()?;
        if flags & DELETED == 0 {
            take(Part::Entry(entry, pairs))?;
        }
    }
    match node.next()? {
        None => Ok(()),
        Some(_) => Err(RdbError::Damaged("a node of a stream has more than it says").into()),
    }
}

fn read_group<E: From<RdbError>>(
    version: Version,
    source: &mut dyn Source,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<(), E> {
    let (name, last) = (text(source)?, id_in_halves(source)?);
    // Unknown is -1.
    let read = if version >= Version::Second { number(source)? } else { u64::MAX };
    take(Part::Group(name, Group { last, read: (read < u64::MAX).then_some(read) }))?;
    let mut pending = BTreeMap::new();
    for _ in 0..number(source)? {
        let id = whole_id(source)?;
        pending.insert(id, Delivery { time: time(source)?, count: number(source)? });
    }
    for _ in 0..number(source)? {
        let (name, seen) = (text(source)?, time(source)?);
        // Never is -1.
        let active = if version >= Version::Third { time(source)? } else { seen };
        take(Part::Consumer(
            name,
            Consumer { seen, active: (active < u64::MAX).then_some(active) },
        ))?;
        let count = number(source)?;
        read_owned(count, &mut pending, source, take)?;
    }
    // What XNACK gave back goes to a consumer without a name, as XPENDING shows it there. Anybody can claim it at once.
    if version >= Version::Fifth
        && let count @ 1.. = number(source)?
    {
        take(Part::Consumer(Bytes::new(), Consumer { seen: 0, active: None }))?;
        read_owned(count, &mut pending, source, take)?;
    }
    if pending.is_empty() {
        return Ok(());
    }
    Err(RdbError::Damaged("an entry is pending without a consumer").into())
}

fn read_owned<E: From<RdbError>>(
    count: u64,
    pending: &mut BTreeMap<u128, Delivery>,
    source: &mut dyn Source,
    take: &mut dyn FnMut(Part) -> Result<(), E>,
) -> Result<(), E> {
    for _ in 0..count {
        let id = whole_id(source)?;
        let unknown = RdbError::Damaged("a consumer has an entry that is not pending");
        take(Part::Pending(id, pending.remove(&id).ok_or(unknown)?))?;
    }
    Ok(())
}

/// How the entries of a stream are put into nodes: as many as Redis puts there by default.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeSizes {
    nodes: u64,
    entries: usize,
    bytes: usize,
}

const NODE_ENTRIES_MAX: usize = 100;
const NODE_BYTES_MAX: usize = 4096;

impl NodeSizes {
    /// The next entry has so many bytes: whether a node begins with it.
    pub fn begins_with(&mut self, bytes: usize) -> bool {
        let has_room =
            self.entries < NODE_ENTRIES_MAX && self.bytes.saturating_add(bytes) < NODE_BYTES_MAX;
        let begins = self.nodes == 0 || !has_room;
        if begins {
            *self = Self { nodes: self.nodes + 1, entries: 0, bytes: 0 };
        }
        (self.entries, self.bytes) = (self.entries + 1, self.bytes.saturating_add(bytes));
        begins
    }

    /// Nodes until now.
    #[must_use]
    pub fn nodes(&self) -> u64 {
        self.nodes
    }
}

/// A node that is being written.
#[derive(Debug, Default)]
pub(super) struct Node {
    first: u128,
    fields: Vec<Bytes>,
    entries: i64,
    /// The entries, as a list pack has them, and how many elements these are.
    packed: Vec<u8>,
    elements: usize,
}

impl Node {
    pub(super) fn is_empty(&self) -> bool {
        self.entries == 0
    }

    fn push_number(&mut self, number: i64) {
        self.push(number.to_string().as_bytes());
    }

    fn push(&mut self, element: &[u8]) {
        put_element(&mut self.packed, element);
        self.elements += 1;
    }

    /// Adds an entry: fields and values in turns.
    pub(super) fn add(&mut self, id: u128, pairs: &[Bytes]) {
        let fields = || pairs.iter().step_by(2);
        if self.is_empty() {
            (self.first, self.fields) = (id, fields().cloned().collect());
        }
        let is_same = fields().eq(&self.fields);
        self.push_number(if is_same { SAME_FIELDS } else { 0 });
        let first = self.first;
        self.push_number(((id >> 64) as u64).wrapping_sub((first >> 64) as u64).cast_signed());
        self.push_number((id as u64).wrapping_sub(first as u64).cast_signed());
        let mut elements = 3 + pairs.len() / 2;
        if is_same {
            pairs.iter().skip(1).step_by(2).for_each(|value| self.push(value));
        } else {
            elements += 1 + pairs.len() / 2;
            self.push_number(pairs.len() as i64 / 2);
            pairs.iter().for_each(|part| self.push(part));
        }
        self.push_number(elements as i64);
        self.entries += 1;
    }

    /// Its id and all that it has.
    pub(super) fn finish(self) -> ([u8; 16], Vec<u8>) {
        let mut head = Self::default();
        head.push_number(self.entries);
        head.push_number(0);
        head.push_number(self.fields.len() as i64);
        self.fields.iter().for_each(|field| head.push(field));
        head.push_number(0);
        let elements = u16::try_from(head.elements + self.elements).unwrap_or(u16::MAX);
        let bytes = head.packed.len() + self.packed.len() + 7;
        let mut whole = Vec::with_capacity(bytes);
        whole.extend_from_slice(&u32::try_from(bytes).unwrap_or(u32::MAX).to_le_bytes());
        whole.extend_from_slice(&elements.to_le_bytes());
        whole.extend_from_slice(&head.packed);
        whole.extend_from_slice(&self.packed);
        whole.push(0xff);
        (self.first.to_be_bytes(), whole)
    }
}
