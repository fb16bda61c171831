//! The order in which the fields of a small hash came. Redis answers in it for as long as it holds a hash as a
//! listpack, and though it promises none, programs count on it.

use crate::kv::hash::HASH_BITS;

/// From this feature level on a new hash has one, and small sets of integers are told in theirs.
pub(in crate::kv) const ORDER_LEVEL: u32 = 19;
/// Redis' own `hash-max-listpack-entries` and `hash-max-listpack-value`.
const FIELDS_MAX: usize = 512;
const TEXT_BYTES_MAX: usize = 64;

/// For each field, the oldest first, its place in the tree.
#[derive(Clone, Debug, Default)]
pub(super) struct Order(Vec<u16>);

impl Order {
    /// That of so many fields, as it was written by [`Order::write`].
    pub(super) fn read(row: &[u8], at: &mut usize, fields: u64) -> Option<Self> {
        let (places, _) = row.get(*at..)?.as_chunks();
        let places = places.get(..usize::try_from(fields).ok()?)?;
        *at += size_of_val(places);
        Some(Self(places.iter().copied().map(u16::from_le_bytes).collect()))
    }

    pub(super) fn write(&self, row: &mut Vec<u8>) {
        row.extend(self.0.iter().flat_map(|place| place.to_le_bytes()));
    }

    /// Bytes that it takes in the key's row.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(self.places())
    }

    pub(super) fn places(&self) -> &[u16] {
        &self.0
    }

    /// Whether a hash stays small that has so many fields, one of them with this key and value.
    pub(super) fn holds(fields: u64, key: &[u8], value: &[u8]) -> bool {
        fields <= FIELDS_MAX as u64
            && key.len() <= HASH_BITS as usize / 8 + TEXT_BYTES_MAX
            && value.len() <= TEXT_BYTES_MAX
    }

    /// A field was put at this place of the tree.
    pub(super) fn came(&mut self, place: u16) {
        self.0.iter_mut().for_each(|other| *other += u16::from(*other >= place));
        self.0.push(place);
    }

    /// The field at this place was taken out.
    pub(super) fn went(&mut self, place: u16) {
        self.0.retain(|other| *other != place);
        self.0.iter_mut().for_each(|other| *other -= u16::from(*other > place));
    }
}
