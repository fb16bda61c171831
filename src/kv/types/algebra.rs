//! What several sets have together, found one by one: a node of each is in memory, however large they are.

use super::walk::{
    Asked, MERGING_LEVEL, WALKED_MAX, WALKED_TIMES, Walk, check_combined, is_walked,
};
use crate::kv::answer::{Fault, check_time};
use crate::kv::keys::{Keys, Kind};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// Members that are found before something is done with them, and their bytes.
const SOME: usize = 256;
const SOME_BYTES: usize = 64 * 1024;

/// How sets are combined.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Combine {
    Union,
    Inter,
    Diff,
}

/// The members that are asked for, as they stand in their trees: by their hashes.
pub(super) struct Combined<'a> {
    how: Combine,
    /// The feature level: to open a key for it would count as effort.
    pub(super) level: u32,
    /// Those that are gone through: all of a union; of an intersection the smallest, and others that are not much
    /// larger; of a difference the first, and others for which that [pays](is_walked).
    walks: Vec<Walk<'a>>,
    /// The others, which are asked for each member.
    asked: Vec<Asked<'a>>,
    /// The next members of a union, or of all but the first, and whose they are.
    next: BTreeMap<Bytes, Vec<usize>>,
}

impl<'a> Combined<'a> {
    pub(super) fn new(
        keys: &mut dyn Keys,
        names: &'a [Bytes],
        how: Combine,
    ) -> Result<Self, Fault> {
        let mut sizes = Vec::with_capacity(names.len());
        let (mut seen, mut level) = (BTreeSet::new(), 0);
        for (at, name) in names.iter().enumerate() {
            let (entry, ground) = keys.open(name)?;
            let size = entry.find(Kind::Set)?.map_or((0, 0), |set| (set.len(), set.bytes()));
            // To name a set again changes nothing, unless it is taken from itself.
            let is_new = how == Combine::Diff && at == 0 || seen.insert(name);
            level = ground.level();
            if is_new || level < MERGING_LEVEL {
                sizes.push((size, name));
            }
        }
        if how == Combine::Inter {
            sizes.sort_by_key(|((length, _), _)| *length);
        }
        let mut combined =
            Self { how, level, walks: Vec::new(), asked: Vec::new(), next: BTreeMap::new() };
        if how == Combine::Union {
            combined.walks.extend(sizes.iter().map(|(_, name)| Walk::new(name)));
        } else if let [((_, first_bytes), first), others @ ..] = &sizes[..] {
            let ground = keys.open(first)?.1;
            check_combined(ground, *first_bytes)?;
            combined.walks.push(Walk::new(first));
            for ((_, bytes), name) in others {
                let is_walked = match how {
                    Combine::Diff => is_walked(ground, *bytes, *first_bytes),
                    _ => {
                        ground.level() >= MERGING_LEVEL
                            && *bytes <= first_bytes * WALKED_TIMES
                            && combined.walks.len() < WALKED_MAX
                    }
                };
                if is_walked {
                    combined.walks.push(Walk::new(name));
                } else {
                    combined.asked.push(Asked::new(name));
                }
            }
        }
        for at in usize::from(how != Combine::Union)..combined.walks.len() {
            combined.turn_to(at, keys)?;
        }
        Ok(combined)
    }

    fn next_of(&mut self, at: usize, keys: &mut dyn Keys) -> Result<Option<Bytes>, Fault> {
        let Some(walk) = self.walks.get_mut(at) else { return Ok(None) };
        walk.next(keys, |element| element.key_from(0))
    }

    /// The next member of one set waits for its turn.
    fn turn_to(&mut self, at: usize, keys: &mut dyn Keys) -> Result<(), Fault> {
        if let Some(member) = self.next_of(at, keys)? {
            self.next.entry(member).or_default().push(at);
        }
        Ok(())
    }

    /// Takes the first of the members that wait.
    fn pop(&mut self, keys: &mut dyn Keys) -> Result<Option<Bytes>, Fault> {
        let Some((member, owners)) = self.next.pop_first() else { return Ok(None) };
        for at in owners {
            self.turn_to(at, keys)?;
        }
        Ok(Some(member))
    }

    /// Passes over those that wait before this one; in how many sets it is the next then.
    fn meets(&mut self, member: &Bytes, keys: &mut dyn Keys) -> Result<usize, Fault> {
        while self.next.first_key_value().is_some_and(|(next, _)| next < member) {
            self.pop(keys)?;
        }
        let next = self.next.first_key_value().filter(|(next, _)| *next == member);
        Ok(next.map_or(0, |(_, owners)| owners.len()))
    }

    pub(super) fn next(&mut self, keys: &mut dyn Keys) -> Result<Option<Bytes>, Fault> {
        if self.how == Combine::Union {
            return self.pop(keys);
        }
        let wants = self.how == Combine::Inter;
        'members: while let Some(member) = self.next_of(0, keys)? {
            if self.meets(&member, keys)? != if wants { self.walks.len() - 1 } else { 0 } {
                continue;
            }
            for asked in &mut self.asked {
                let (entry, ground) = keys.open(asked.name)?;
                check_time(ground.effort())?;
                let has = match entry.find(Kind::Set)? {
                    Some(set) => {
                        asked.foresee(set, ground, self.walks[0].coming());
                        set.reader(ground).rank(&member)?.1
                    }
                    None => false,
                };
                if has != wants {
                    continue 'members;
                }
            }
            return Ok(Some(member));
        }
        Ok(None)
    }

    /// The next members; none at the end.
    pub(super) fn some(&mut self, keys: &mut dyn Keys) -> Result<Vec<Bytes>, Fault> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        while found.len() < SOME && bytes < SOME_BYTES {
            let Some(member) = self.next(keys)? else { break };
            bytes += member.len();
            found.push(member);
        }
        Ok(found)
    }
}
