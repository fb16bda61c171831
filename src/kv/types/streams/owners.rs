//! Which consumers have pending entries, and what they are called.
//!
//! Programs that draw a name at each start leave thousands of consumers behind. From feature level 28 on those are
//! read only for the name of a consumer that was made below it.

use super::groups::Group;
use super::held::Stream;
use crate::kv::answer::Fault;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The names of a group's consumers by their numbers, as far as they were read.
#[derive(Default)]
pub(super) struct Names(pub(super) BTreeMap<u32, Bytes>);

impl Names {
    /// Of all consumers.
    pub(super) fn all(stream: &Stream<'_>, group: Group) -> Result<Self, Fault> {
        let consumers = stream.consumers(group)?.into_iter();
        Ok(Self(consumers.map(|(name, consumer)| (consumer.number, name)).collect()))
    }

    pub(super) fn of(
        &mut self,
        stream: &Stream<'_>,
        group: Group,
        number: u32,
    ) -> Result<Bytes, Fault> {
        if let Some(name) = self.0.get(&number) {
            return Ok(name.clone());
        }
        match stream.name(group, number)? {
            Some(name) => drop(self.0.insert(number, name)),
            None => *self = Self::all(stream, group)?,
        }
        Ok(self.0.get(&number).cloned().unwrap_or_default())
    }
}

/// Those who have any, by name, and how many.
pub(super) fn owners(stream: &Stream<'_>, group: Group) -> Result<Vec<(Bytes, u64)>, Fault> {
    let mut owners = Vec::new();
    if !stream.keeps_names() {
        for (name, consumer) in stream.consumers(group)? {
            let has = stream.count_pending(group, Some(consumer.number))?;
            owners.extend((has > 0).then_some((name, has)));
        }
        return Ok(owners);
    }
    let mut names = Names::default();
    for (number, has) in stream.count_owned(group)? {
        owners.push((names.of(stream, group, number)?, has));
    }
    owners.sort_unstable();
    Ok(owners)
}
