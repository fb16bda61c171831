//! HyperLogLog: about how many different elements there were, in a string of 12 KiB at most.

mod estimate;
mod sketch;

use super::arguments::count;
use crate::kv::answer::{Answer, Fault};
use crate::kv::events::Class;
use crate::kv::exceeded::MERGED;
use crate::kv::keys::{Keys, Run};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use bytes::Bytes;
use estimate::{REGISTERS, estimate, histogram, observed};
use flag::{DENYOOM, FAST, READONLY, WRITE};
use sketch::Sketch;

/// Keys of one PFCOUNT or PFMERGE, for which all others of their group wait: more than the hours of a year.
const MERGED_MAX: usize = 10_000;
/// Steps of a script for which a register is raised, and for which all are gone through.
const RAISE_STEPS: u64 = 100;
const MERGE_STEPS: u64 = 2_000;

const fn counter(name: &'static str, flags: u32, run: Run) -> Spec {
    Spec::typed(name, -2, flags, run).of("hyperloglog", category::HYPERLOGLOG).of_level(7)
}

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    counter("pfadd", WRITE | DENYOOM | FAST, pfadd).keys(&[KeySpec::new(1, 0, 1, &["RW", "insert"])])
        .since("2.8.9", "Adds elements to those that are counted.").costs("O(N) for N elements"),
    counter("pfcount", READONLY, pfcount).keys(&[KeySpec::new(1, -1, 1, &["RO", "access"])])
        .since("2.8.9", "About how many different elements were added to any of the keys.")
        .costs("O(N) for N keys"),
    counter("pfmerge", WRITE | DENYOOM, pfmerge)
        .keys(&[KeySpec::new(1, 0, 1, &["RW", "access", "insert"]), KeySpec::new(2, -1, 1, &["RO", "access"])])
        .since("2.8.9", "Adds all that other keys have counted.").costs("O(N) for N keys"),
];

/// The sketch of a key, on which so many steps are going to be spent.
fn find(keys: &mut dyn Keys, key: &Bytes, steps: u64) -> Result<Option<Sketch>, Fault> {
    let (entry, ground) = keys.open(key)?;
    ground.works(steps);
    if entry.value().is_none() {
        return Ok(None);
    }
    Ok(Some(Sketch::read(&entry.text(ground)?.whole()?)?))
}

fn keep(keys: &mut dyn Keys, key: &Bytes, sketch: Sketch) -> Result<(), Fault> {
    let (entry, ground) = keys.open(key)?;
    entry.set_text(ground, sketch.into_changed())?;
    ground.notify(Class::String, "pfadd");
    Ok(())
}

fn pfadd(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let found = find(keys, &words[1], words.len() as u64 * RAISE_STEPS)?;
    let mut is_changed = found.is_none();
    let mut sketch = found.unwrap_or_default();
    for element in &words[2..] {
        let (register, value) = observed(element);
        is_changed |= sketch.raise(register, value)?;
    }
    if is_changed {
        keep(keys, &words[1], sketch)?;
    }
    Ok(Reply::flag(is_changed))
}

/// The greatest value of each register, and whether any of the sketches is dense.
fn union(keys: &mut dyn Keys, names: &[Bytes]) -> Result<(Vec<u8>, bool), Fault> {
    if names.len() > MERGED_MAX {
        let text = format!("{MERGED}{MERGED_MAX} keys: merge them in several steps with PFMERGE");
        return Err(ReplyError::err(text).into());
    }
    let (mut registers, mut is_dense) = (vec![0; REGISTERS], false);
    for name in names {
        if let Some(sketch) = find(keys, name, MERGE_STEPS)? {
            sketch.merge_into(&mut registers)?;
            is_dense |= sketch.is_dense();
        }
    }
    Ok((registers, is_dense))
}

/// Redis caches the count in the string. Here that would turn a read into a write.
fn pfcount(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let counts = match &words[1..] {
        [name] => find(keys, name, MERGE_STEPS)?.unwrap_or_default().histogram()?,
        names => histogram(&union(keys, names)?.0),
    };
    Ok(count(estimate(&counts)))
}

fn pfmerge(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let (registers, is_dense) = union(keys, &words[1..])?;
    let raised = || registers.iter().enumerate().filter(|(_, value)| **value > 0);
    let steps = if is_dense { MERGE_STEPS } else { raised().count() as u64 * RAISE_STEPS };
    let mut sketch = find(keys, &words[1], steps)?.unwrap_or_default();
    if is_dense {
        sketch.make_dense()?;
    }
    for (register, value) in raised() {
        sketch.raise(register, *value)?;
    }
    keep(keys, &words[1], sketch).map(|()| Reply::Ok)
}
