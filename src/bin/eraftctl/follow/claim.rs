//! A key by which an import says that it follows a Redis into this cluster. A second one would carry out every write
//! again; and if the key goes, the cluster was flushed.

use crate::answer::{Trouble, say};
use bytes::Bytes;
use eraft::client::{Client, ClientError};
use eraft::kv::{Command, Condition, Deadline, Expiry, Reply};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// The key is changed so often.
const BEAT: Duration = Duration::from_secs(1);
/// One that has not changed for so long is of an import that was killed.
const STILL: Duration = Duration::from_secs(5);
/// That goes by itself after a day.
const LIFE_MILLIS: i64 = 86_400_000;

/// See the module's first lines.
pub(super) struct Claim {
    key: Key,
    /// Ends when it is lost.
    beating: JoinHandle<()>,
}

#[derive(Clone)]
struct Key {
    client: Client,
    name: Bytes,
    /// With which its values begin.
    owner: String,
}

impl Key {
    /// What it was before.
    async fn set(&self, beat: u64, condition: Condition) -> Result<Reply, ClientError> {
        let (key, value) = (self.name.clone(), format!("{}{beat}", self.owner).into());
        let expiry = Expiry::Set(Deadline::After(LIFE_MILLIS));
        self.client.execute(Command::Set { key, value, condition, expiry, get: true }).await
    }

    async fn is_still_own(&self, beat: u64) -> Result<bool, ClientError> {
        let before = self.set(beat, Condition::IfPresent).await?;
        Ok(matches!(before, Reply::Bulk(value) if value.starts_with(self.owner.as_bytes())))
    }
}

impl Claim {
    /// For the Redis with this history.
    pub(super) async fn take(client: &Client, history: &str) -> Result<Self, Trouble> {
        let owner = getrandom::u64().map_err(|error| Trouble::new(error.to_string()))?;
        let name = format!("eraft:import:{history}").into();
        let key = Key { client: client.clone(), name, owner: format!("{owner}:") };
        let other = key.set(0, Condition::IfAbsent).await.map_err(unanswered)?;
        if other != Reply::Nil {
            say("another import of this Redis has run here; looking whether it still does");
            sleep(STILL).await;
            let now = key.set(0, Condition::IfAbsent).await.map_err(unanswered)?;
            if now != other && now != Reply::Nil {
                return Err(Trouble::new(
                    "another import follows this Redis into this cluster, and both would carry out every write: end \
                     that one first",
                ));
            }
            key.set(0, Condition::Always).await.map_err(unanswered)?;
        }
        let own = key.clone();
        let beating = tokio::spawn(async move {
            for beat in 1.. {
                sleep(BEAT).await;
                if matches!(own.is_still_own(beat).await, Ok(false)) {
                    break;
                }
            }
        });
        Ok(Self { key, beating })
    }

    /// Fails if it is known to be lost.
    pub(super) fn check(&self) -> Result<(), Trouble> {
        if self.beating.is_finished() { Err(lost()) } else { Ok(()) }
    }

    /// Removes the key. What was done has failed unless that was this import's all the time.
    pub(super) async fn end_after<T>(self, done: Result<T, Trouble>) -> Result<T, Trouble> {
        let ended = self.end().await;
        done.and_then(|done| ended.map(|()| done))
    }

    async fn end(self) -> Result<(), Trouble> {
        self.check()?;
        self.beating.abort();
        if !self.key.is_still_own(0).await.map_err(unanswered)? {
            return Err(lost());
        }
        let removal = Command::Del { keys: vec![self.key.name] };
        self.key.client.execute(removal).await.map(drop).map_err(unanswered)
    }
}

fn lost() -> Trouble {
    Trouble::new(
        "this cluster was flushed meanwhile, or another import of the same Redis has begun",
    )
}

fn unanswered(error: ClientError) -> Trouble {
    Trouble::new(format!("cannot write to the cluster: {error}"))
}
