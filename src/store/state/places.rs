//! Numbered places for millions of things. They lie in chunks, so none ever moves. The first chunks are filled first,
//! and an empty one takes no memory.

use std::collections::BTreeSet;
use std::ops::{Index, IndexMut};

const CHUNK: usize = 1024;

/// See the module's first lines. A free place holds the default, if its chunk is there.
#[derive(Default)]
pub(super) struct Places<T> {
    chunks: Vec<Box<[T]>>,
    /// The free places of each chunk that is there.
    free: Vec<Vec<u16>>,
    /// The chunks that are not full.
    roomy: BTreeSet<usize>,
}

impl<T: Default> Places<T> {
    #[inline]
    pub(super) fn get(&self, place: u32) -> Option<&T> {
        self.chunks.get(place as usize / CHUNK)?.get(place as usize % CHUNK)
    }

    /// The first from this one on whose chunk is there.
    pub(super) fn first_from(&self, place: u32) -> Option<u32> {
        let mut chunks = place as usize / CHUNK..self.chunks.len();
        let chunk = chunks.find(|chunk| !self.chunks[*chunk].is_empty())?;
        Some(place.max((chunk * CHUNK) as u32))
    }

    pub(super) fn add(&mut self, thing: T) -> u32 {
        let chunk = self.roomy.first().copied().unwrap_or_else(|| {
            self.roomy.insert(self.chunks.len());
            self.chunks.push(Box::default());
            self.free.push(Vec::new());
            self.chunks.len() - 1
        });
        let (things, free) = (&mut self.chunks[chunk], &mut self.free[chunk]);
        if things.is_empty() {
            *things = std::iter::repeat_with(T::default).take(CHUNK).collect();
            free.extend((0..CHUNK as u16).rev());
        }
        let place = usize::from(free.pop().expect("it is not full"));
        if free.is_empty() {
            self.roomy.remove(&chunk);
        }
        things[place] = thing;
        (chunk * CHUNK + place) as u32
    }

    pub(super) fn remove(&mut self, place: u32) -> T {
        let (thing, chunk) = (std::mem::take(&mut self[place]), place as usize / CHUNK);
        self.free[chunk].push((place as usize % CHUNK) as u16);
        match self.free[chunk].len() {
            1 => _ = self.roomy.insert(chunk),
            CHUNK => (self.chunks[chunk], self.free[chunk]) = Default::default(),
            _ => {}
        }
        thing
    }
}

impl<T> Index<u32> for Places<T> {
    type Output = T;

    #[inline]
    fn index(&self, place: u32) -> &T {
        &self.chunks[place as usize / CHUNK][place as usize % CHUNK]
    }
}

impl<T> IndexMut<u32> for Places<T> {
    #[inline]
    fn index_mut(&mut self, place: u32) -> &mut T {
        &mut self.chunks[place as usize / CHUNK][place as usize % CHUNK]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;
    use std::collections::BTreeMap;

    #[test]
    fn no_place_is_given_twice_while_they_become_more_and_fewer() {
        let (mut places, mut model) = (Places::default(), BTreeMap::new());
        let (mut chance, mut most) = (Chance::seeded(1), 0_usize);
        for thing in 0..100 * CHUNK {
            let adds = if (thing / (5 * CHUNK)).is_multiple_of(2) { 8 } else { 1 };
            let from = chance.below(most as u64 + 1) as u32;
            if chance.below(10) < adds {
                assert_eq!(model.insert(places.add(thing), thing), None);
            } else if let Some((&place, _)) = model.range(from..).chain(&model).next() {
                assert_eq!(model.remove(&place), Some(places.remove(place)));
            }
            let start = |place: u32| place - place % CHUNK as u32;
            let next = model.range(start(from)..).next().map(|(place, _)| start(*place).max(from));
            assert_eq!(places.first_from(from), next);
            most = most.max(model.len());
        }
        assert_eq!(places.chunks.len(), most.div_ceil(CHUNK));
    }
}
