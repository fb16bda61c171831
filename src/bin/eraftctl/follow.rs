//! `import redis://HOST`: the keys of a running Redis, and what becomes of them until the application switches.
//!
//! ```text
//! a thread is a replica of that Redis ─► its dump ─► import
//!                                     └► its commands ─► a spool ─► stream: rounds ─► carry ─► this cluster
//! ```
//! This file begins and ends it; `following` is the loop behind the dump.

mod address;
mod carry;
mod claim;
mod compare;
mod copy;
mod following;
mod functions;
mod portions;
mod position;
mod receive;
mod rewritten;
mod spool;
mod stream;
mod upstream;

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::args::Import;
use crate::import::{Choice, Counts, Lapses, Opened, conclude, load_opened};
use crate::reach::{Reach, newest};
pub(crate) use address::Address;
use claim::Claim;
use eraft::limits::BUCKETS;
use eraft::shard::Bounds;
use following::{Following, ended};
use functions::Brought;
use position::Position;
use receive::{Received, local, receive};
use serde_json::json;
use spool::Spool;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use stream::Stream;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use upstream::Upstream;

/// How long nodes may take to say whether they have keys.
const STATUS: Duration = Duration::from_secs(2);

/// Imports all keys, and follows until it is told to end.
pub(crate) async fn run(
    reach: &Reach,
    address: Result<Address, String>,
    &Import { replace: replaces, once, .. }: &Import,
) -> Result<Answer, Trouble> {
    let address = &address.map_err(Trouble::new)?;
    let client = reach.client().await?;
    let table = newest(&client).await?;
    let has_one_group =
        table.owners.counts(Bounds::Actual).into_values().any(|count| count == u32::from(BUCKETS));
    if has_keys(reach).await {
        say(
            "the cluster has keys already. Those that this Redis does not have stay, also if it has deleted them \
             since an earlier import: after one that broke off, remove its keys first",
        );
    }
    // The end needs it, and by then the application stands still.
    if !once && Position::of(address).await?.is_replica {
        say(
            "this Redis is a replica: only what has reached it when the import is ended comes here. Before that, \
             compare `master_repl_offset` in its INFO with its master's. What clients write to the replica itself \
             does not come",
        );
    }
    let own = address.clone();
    if let Ok(Ok(true)) = spawn_blocking(move || Upstream::connect(&own)?.is_shard()).await {
        say(
            "this Redis is one shard of a Redis Cluster: only its keys come here. Import each of the others too, \
             and stop none before all imports have ended",
        );
    }
    let own = address.clone();
    if !once && let Ok(Err(why)) = spawn_blocking(move || copy::try_out(&own)).await {
        say(&format!(
            "{why}. Without SELECT, PTTL and DUMP the import fails at its end if a key has to be copied anew, as \
             those often are that expire"
        ));
    }
    let received = Arc::new(Received {
        spool: Spool::new().map_err(local)?,
        bytes: AtomicU64::new(0),
        start: OnceLock::new(),
        is_over: AtomicBool::new(false),
    });
    let (sender, dump) = oneshot::channel();
    let own = (address.clone(), received.clone());
    let mut receiving = spawn_blocking(move || receive(&own.0, &own.1, sender));
    let Ok((dump, database)) = dump.await else { return Err(ended(&mut receiving).await) };
    let dump = Opened { file: dump, name: address.to_string() };
    let mut counts = Counts::default();
    let lapses = Arc::<Mutex<Lapses>>::default();
    let choice = Choice { replaces, buckets: None, lapses: (!once).then(|| lapses.clone()) };
    let claim = Claim::take(&client, &received.began().0).await;
    let claim = claim.inspect_err(|_| received.is_over.store(true, Relaxed))?;
    let loaded = claim.during(load_opened(reach, dump, choice, &mut counts)).await;
    if loaded.is_err() || once {
        received.is_over.store(true, Relaxed);
        let loaded = claim.end_after(loaded).await;
        let loaded = if counts.written > 0 { loaded.map_err(broken_off) } else { loaded };
        return conclude(reach, &counts, &address.to_string(), loaded);
    }
    say(&counts.text(&address.to_string()));
    if counts.there > 0 {
        received.is_over.store(true, Relaxed);
        let mixed = Trouble::new(
            "these keys would go on as a mixture of both. If they are of an import that broke off, remove all its \
             keys first; else say --replace",
        );
        return claim.end_after(Err(mixed)).await;
    }
    let lapses = std::mem::take(&mut *lapses.lock().expect("who held it has ended well"));
    let brought = Brought(std::mem::take(&mut counts.libraries));
    let stream = Stream::new(has_one_group, database);
    let mut following = Following::new(client, received.clone(), stream, lapses, brought);
    let mut done = claim.during(following.follow(address, &mut receiving)).await;
    received.is_over.store(true, Relaxed);
    if done.is_ok() {
        done = following.copy_lapsed(address).await;
    }
    claim.end_after(done).await.map_err(broken_off)?;
    let Following { commands, refused, is_cut_off, .. } = following;
    if reach.json {
        let refused = refused + counts.refused;
        print_json(&json!({ "keys": counts.written, "commands": commands, "refused": refused }))?;
    } else if refused > 0 || is_cut_off || counts.answer().is_err() {
        print(format!("{commands} commands followed"))?;
    } else {
        print(format!(
            "{commands} commands carried over: everything that was written there is here"
        ))?;
    }
    if refused > 0 {
        return Err(Trouble::new(format!(
            "{refused} commands were refused: their keys may differ"
        )));
    }
    if is_cut_off {
        return Err(Trouble::new(format!(
            "{}; all that it has is here",
            Position::cut_off(address)
        )));
    }
    counts.answer()
}

/// As far as the nodes that answer know.
async fn has_keys(reach: &Reach) -> bool {
    let said = reach.statuses(reach.endpoints.clone(), Instant::now() + STATUS).await;
    let mut groups =
        said.into_iter().filter_map(|(_, said)| said.ok()).flat_map(|node| node.groups);
    groups.any(|group| group.keys > 0)
}

/// What the Redis deletes from now on would stay here, so `--replace` is not enough.
fn broken_off(trouble: Trouble) -> Trouble {
    Trouble::new(format!(
        "{trouble}. If that Redis still has its data, remove what was imported (FLUSHALL, if that is all) and \
         import again; if not, keep this: it may be the last copy"
    ))
}
