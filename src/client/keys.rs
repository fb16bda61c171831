//! The calls that most people need: get, put, append, delete.

use super::error::ClientError;
use super::handle::Client;
use crate::ids::Bucket;
use crate::kv::{Command, Condition, Expiry, Reply};
use crate::shard::bucket_of;
use bytes::Bytes;
use std::collections::BTreeMap;

impl Client {
    /// The value of a key, if it is there.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, ClientError> {
        match self.execute(Command::Get { key: copy(key) }).await? {
            Reply::Bulk(value) => Ok(Some(value)),
            Reply::Nil => Ok(None),
            other => Err(unexpected(&other)),
        }
    }

    /// Sets a key; it does not expire.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn put(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<(), ClientError> {
        let (condition, expiry) = (Condition::Always, Expiry::Clear);
        let set =
            Command::Set { key: copy(key), value: copy(value), condition, expiry, get: false };
        match self.execute(set).await? {
            Reply::Ok => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    /// Appends to a key's value, which is empty if it is not there; gives the new length in bytes.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn append(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<u64, ClientError> {
        count(self.execute(Command::Append { key: copy(key), value: copy(value) }).await?)
    }

    /// Removes keys; gives how many were there. Keys of one bucket go together, buckets on their own.
    ///
    /// # Errors
    /// See [`ClientError`]. If only some could be removed, the outcome counts as unknown.
    pub async fn del(
        &self,
        keys: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<u64, ClientError> {
        let mut buckets: BTreeMap<Bucket, Vec<Bytes>> = BTreeMap::new();
        for key in keys {
            buckets.entry(bucket_of(key.as_ref())).or_default().push(copy(key));
        }
        let deletes = buckets.into_values().map(|keys| Command::Del { keys });
        removed(self.execute_all(deletes.collect()).await)
    }
}

/// What the deletes of one call come to.
fn removed(results: Vec<Result<Reply, ClientError>>) -> Result<u64, ClientError> {
    let (mut removed, mut refusal) = (0, None);
    for result in results {
        match result.and_then(count) {
            Ok(keys) => removed += keys,
            Err(unknown @ ClientError::OutcomeUnknown(_)) => return Err(unknown),
            Err(error) => refusal = refusal.or(Some(error)),
        }
    }
    match refusal {
        None => Ok(removed),
        Some(error) if removed > 0 => {
            Err(ClientError::OutcomeUnknown(format!("{removed} were removed; of others: {error}")))
        }
        Some(error) => Err(error),
    }
}

fn copy(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}

fn count(reply: Reply) -> Result<u64, ClientError> {
    match reply {
        Reply::Integer(number) => u64::try_from(number).map_err(|_| unexpected(&reply)),
        other => Err(unexpected(&other)),
    }
}

/// The command was carried out, by a node that answers differently from what this program knows.
fn unexpected(reply: &Reply) -> ClientError {
    let text: String = format!("{reply:?}").chars().take(80).collect();
    ClientError::OutcomeUnknown(format!("an answer that does not fit the command: {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletes_are_not_done_only_if_none_of_them_may_have_removed_a_key() {
        let keys = |count| Ok(Reply::Integer(count));
        let (not_done, unknown) = (ClientError::NotDone, ClientError::OutcomeUnknown);
        let refused = || Err(not_done("busy".into()));
        assert_eq!(removed(vec![keys(2), keys(0), keys(1)]), Ok(3));
        assert_eq!(removed(vec![keys(0), refused()]), Err(not_done("busy".into())));
        let partly = unknown("2 were removed; of others: not done: busy".into());
        assert_eq!(removed(vec![refused(), keys(2)]), Err(partly));
        let lost = unknown("lost".into());
        assert_eq!(removed(vec![refused(), Err(lost.clone())]), Err(lost));
    }
}
