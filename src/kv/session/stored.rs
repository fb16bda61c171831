//! The rows of sessions: one for each, named by its client, and behind it one for each large reply, named by client and
//! number.

use super::{Kept, Session, Sessions};
use crate::codec;
use bytes::Bytes;

impl Sessions {
    /// Gives the name and the content of each row that has changed since the last call; `None` of one that is gone.
    pub(in crate::kv) fn flush(&mut self, mut write: impl FnMut(&[u8], Option<Bytes>)) {
        for client in std::mem::take(&mut self.dirty) {
            write(
                &client.to_be_bytes(),
                self.sessions.get(&client).map(|it| codec::encode(it).into()),
            );
        }
        for (client, sequence) in std::mem::take(&mut self.dirty_replies) {
            let kept = self.sessions.get(&client).and_then(|it| it.replies.get(sequence));
            let row = kept.filter(|kept| kept.has_row).map(|kept| codec::encode(kept).into());
            write([client, sequence].map(u64::to_be_bytes).as_flattened(), row);
        }
    }

    /// Puts back a row; they have to come in the order of their names. `None` if it is damaged.
    pub(in crate::kv) fn restore(&mut self, name: &[u8], row: &[u8]) -> Option<()> {
        let (client, sequence) = name.split_first_chunk()?;
        let client = u64::from_be_bytes(*client);
        if sequence.is_empty() {
            let session: Session = codec::decode(row).ok()?;
            self.bytes += session.replies.bytes();
            self.by_expiry.insert((session.expires, client));
            self.sessions.insert(client, session);
        } else {
            let sequence = u64::from_be_bytes(sequence.try_into().ok()?);
            let kept = Kept { has_row: true, ..codec::decode(row).ok()? };
            self.bytes += kept.bytes();
            self.sessions.get_mut(&client)?.replies.insert(sequence, kept);
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;
    use crate::kv::session::kept::{LARGE_BYTES, LARGE_LEVEL};
    use crate::kv::{Reply, SessionRef};
    use crate::time::UnixMillis;
    use std::collections::BTreeMap;

    type Rows = BTreeMap<Vec<u8>, Bytes>;

    /// Bytes that were written.
    fn flush(sessions: &mut Sessions, rows: &mut Rows) -> usize {
        let mut written = 0;
        sessions.flush(|name, row| {
            written += row.as_ref().map_or(0, Bytes::len);
            rows.remove(name);
            rows.extend(row.map(|row| (name.to_vec(), row)));
        });
        written
    }

    fn request(client: u64, sequence: u64, lowest_unanswered: u64, expires: u64) -> SessionRef {
        SessionRef { client, sequence, lowest_unanswered, expires: UnixMillis(expires) }
    }

    #[test]
    fn a_large_reply_is_written_once() {
        for (level, times) in [(LARGE_LEVEL - 1, 10), (LARGE_LEVEL, 1)] {
            let (mut sessions, mut rows, mut written) = (Sessions::default(), Rows::new(), 0);
            for sequence in 1..=10 {
                let reply = Reply::text("r".repeat(if sequence == 1 { LARGE_BYTES } else { 1 }));
                sessions.record(request(1, sequence, 1, 100), None, &reply, level);
                written += flush(&mut sessions, &mut rows);
            }
            assert_eq!(written / LARGE_BYTES, times);
        }
    }

    #[test]
    fn the_rows_hold_all_and_are_the_same_however_often_they_were_written() {
        let replies = [Reply::Ok, Reply::text("r".repeat(LARGE_BYTES))];
        for seed in 0..200 {
            let mut chance = Chance::seeded(seed);
            let (mut often, mut once) = (Sessions::default(), Sessions::default());
            let (mut rows, mut other_rows) = (Rows::new(), Rows::new());
            for time in 1..30 {
                let [client, ahead, life, size, older] =
                    [3, 4, 9, 2, 2].map(|end| chance.below(end));
                let request = request(client, time / 4 + ahead, time / 4, time + life);
                for sessions in [&mut often, &mut once] {
                    sessions.expire(UnixMillis(time));
                    let level = LARGE_LEVEL - u32::from(older == 0);
                    sessions.record(request, None, &replies[usize::from(size == 0)], level);
                }
                flush(&mut often, &mut rows);
                often = Sessions::default();
                rows.iter().for_each(|(name, row)| often.restore(name, row).unwrap());
            }
            flush(&mut once, &mut other_rows);
            assert!(rows == other_rows && often.sessions == once.sessions, "seed {seed}");
            assert_eq!((often.bytes, often.by_expiry), (once.bytes, once.by_expiry));
        }
    }
}
