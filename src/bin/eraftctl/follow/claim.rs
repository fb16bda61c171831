//! A key by which an import says that it follows a Redis into this cluster. A second one would carry out every write
//! again; and if the key goes, the cluster was flushed.

use crate::answer::{Trouble, say};
use bytes::Bytes;
use eraft::client::{Client, ClientError};
use eraft::kv::{Command, Condition, Deadline, Expiry, Reply};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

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

    async fn get(&self) -> Result<Reply, Trouble> {
        self.client.execute(Command::Get { key: self.name.clone() }).await.map_err(unanswered)
    }

    fn is_own(&self, value: &Reply) -> bool {
        matches!(value, Reply::Bulk(value) if value.starts_with(self.owner.as_bytes()))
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
            if key.get().await? != other {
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
                if own
                    .set(beat, Condition::IfPresent)
                    .await
                    .is_ok_and(|before| !own.is_own(&before))
                {
                    break;
                }
            }
        });
        Ok(Self { key, beating })
    }

    /// Does this, unless the claim is lost before its end.
    pub(super) async fn during<T>(
        &self,
        work: impl Future<Output = Result<T, Trouble>>,
    ) -> Result<T, Trouble> {
        let lost = async {
            while !self.beating.is_finished() {
                sleep(BEAT / 4).await;
            }
            lost()
        };
        tokio::select! {
            done = work => done,
            trouble = lost => Err(trouble),
        }
    }

    /// Removes the key. What was done has failed unless that was this import's all the time.
    pub(super) async fn end_after<T>(self, done: Result<T, Trouble>) -> Result<T, Trouble> {
        let is_lost = self.beating.is_finished();
        self.beating.abort();
        let is_own =
            async { Ok::<_, Trouble>(!is_lost && self.key.is_own(&self.key.get().await?)) };
        // After a failure the cluster may be gone.
        let is_own = match &done {
            Ok(_) => is_own.await?,
            Err(_) => matches!(timeout(STILL, is_own).await, Ok(Ok(true))),
        };
        if is_own {
            let removal = self.key.client.execute(Command::Del { keys: vec![self.key.name] });
            let _ = timeout(STILL, removal).await;
        }
        done.and_then(|done| if is_own { Ok(done) } else { Err(lost()) })
    }
}

fn lost() -> Trouble {
    Trouble::new(
        "this cluster was flushed meanwhile, or another import of the same Redis has begun",
    )
}

fn unanswered(error: ClientError) -> Trouble {
    Trouble::new(format!("cannot claim the import: {error}"))
}
