//! Brings more elements into an order than fit into memory: all are offered again and again, and each time the
//! next ones are kept, as many as there is room for.

use std::collections::BinaryHeap;

/// See the module's first lines. No two elements are equal.
pub(super) struct Passes<T> {
    /// With the bytes of each.
    kept: BinaryHeap<(T, usize)>,
    bytes: usize,
    room: usize,
    /// The last one of the passes before.
    behind: Option<T>,
    /// The first one that found no room in this pass.
    beyond: Option<T>,
    /// How many are still to be left out, and how many are wanted with those.
    skipped: usize,
    wanted: usize,
}

impl<T: Ord + Clone> Passes<T> {
    /// For so many bytes at a time. So many elements are left out in front, and so many are taken.
    pub(super) fn new(room: usize, (skipped, most): (usize, usize)) -> Self {
        let wanted = if most == 0 { 0 } else { skipped.saturating_add(most) };
        let kept = BinaryHeap::new();
        Self { kept, bytes: 0, room, behind: None, beyond: None, skipped, wanted }
    }

    /// Whether another pass is needed.
    pub(super) fn goes_on(&self) -> bool {
        self.wanted > 0
    }

    /// One element, which holds so many bytes.
    pub(super) fn offer(&mut self, one: T, bytes: usize) {
        if self.behind.as_ref().is_some_and(|last| one <= *last)
            || self.beyond.as_ref().is_some_and(|first| one >= *first)
        {
            return;
        }
        let bytes = bytes + size_of::<(T, usize)>();
        self.bytes += bytes;
        self.kept.push((one, bytes));
        while (self.kept.len() > self.wanted || self.bytes > self.room && self.kept.len() > 1)
            && let Some((last, bytes)) = self.kept.pop()
        {
            self.bytes -= bytes;
            self.beyond = Some(last);
        }
    }

    /// Ends a pass: the next elements, in their order.
    pub(super) fn take(&mut self) -> impl Iterator<Item = T> + use<T> {
        let mut next = std::mem::take(&mut self.kept).into_vec();
        next.sort_unstable();
        let skipped = self.skipped.min(next.len());
        self.skipped -= skipped;
        self.wanted = if self.beyond.take().is_some() { self.wanted - next.len() } else { 0 };
        (self.bytes, self.behind) = (0, next.last().map(|(last, _)| last.clone()));
        next.into_iter().skip(skipped).map(|(one, _)| one)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn passes_give_what_sorting_gives(
            all in prop::collection::vec((0_u8..20, 0_usize..300), 0..60),
            room in 0_usize..2_000,
            skipped in 0_usize..70,
            most in prop_oneof![0_usize..70, Just(usize::MAX)],
        ) {
            let (mut passes, mut found) = (Passes::new(room, (skipped, most)), Vec::new());
            while passes.goes_on() {
                for (place, (value, bytes)) in all.iter().enumerate() {
                    passes.offer((*value, place), *bytes);
                    prop_assert!(passes.bytes <= room || passes.kept.len() == 1);
                }
                found.extend(passes.take());
            }
            let mut sorted = Vec::from_iter(all.iter().zip(0..).map(|((value, _), at)| (*value, at)));
            sorted.sort_unstable();
            prop_assert_eq!(found, Vec::from_iter(sorted.into_iter().skip(skipped).take(most)));
        }
    }
}
