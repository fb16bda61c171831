//! Several batches seen as one: where they disagree, the newest is right.
//!
//! The overlay reads through it, and the store writes several batches as one through it. It yields
//! removals too, because the reader below needs them to hide older rows.

use super::batch::{Batch, Value};

/// The rows of some batches from this key on, in key order, each key once.
pub(super) fn merged<'a, I: Iterator<Item = &'a Batch>>(
    newest_first: I,
    from: &[u8],
) -> impl Iterator<Item = (&'a [u8], Value<'a>)> + use<'a, I> {
    // There are few (see `FROZEN_BATCHES_MAX`), so the smallest head is found by looking.
    let mut layers: Vec<_> = newest_first.map(|batch| batch.from(from).peekable()).collect();
    std::iter::from_fn(move || {
        if let [only] = layers.as_mut_slice() {
            return only.next();
        }
        let key = layers.iter_mut().filter_map(|layer| Some(layer.peek()?.0)).min()?;
        let rows = layers.iter_mut().map(|layer| layer.next_if(|(other, _)| *other == key));
        rows.fold(None, Option::or)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(rows: &[(&str, Option<&'static str>)]) -> Batch {
        let mut batch = Batch::new();
        for (key, value) in rows {
            let value = value.map_or(Value::Removed, |value| Value::Small(value.as_bytes()));
            batch.push(key.as_bytes(), value);
        }
        batch
    }

    #[test]
    fn the_newest_word_on_a_key_counts() {
        let old = batch(&[("a", Some("old")), ("b", Some("old")), ("d", None)]);
        let new = batch(&[("b", None), ("c", Some("new")), ("d", Some("new"))]);
        let seen: Vec<_> = merged([&new, &old].into_iter(), b"")
            .map(|(key, value)| (key.to_vec(), value.bytes().map(<[u8]>::to_vec)))
            .collect();
        let want = [("a", Some("old")), ("b", None), ("c", Some("new")), ("d", Some("new"))].map(
            |(key, value)| (key.as_bytes().to_vec(), value.map(|v: &str| v.as_bytes().to_vec())),
        );
        assert_eq!(seen, want);
        assert_eq!(merged([&new, &old].into_iter(), b"c").count(), 2);
    }
}
