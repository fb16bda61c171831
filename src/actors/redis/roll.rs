//! One call of the roll for all who wait for it. Each of RQ's workers sends CLIENT LIST as it starts, and the lists of
//! other nodes come by the lanes that commands take.
//!
//! Must hold: one is under way at a time, and nobody gets one that began before he asked.

use crate::kv::parse::ClientType;
use crate::lock::locked;
use std::sync::{Arc, Mutex};
use tokio::sync::OnceCell;

/// A connection of another node.
#[derive(Debug)]
pub(super) struct Listed {
    pub id: u64,
    pub kind: ClientType,
    pub line: String,
}

type Lines = Arc<[Listed]>;

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Roll {
    next: Mutex<Arc<OnceCell<Lines>>>,
    under_way: tokio::sync::Mutex<()>,
}

impl Roll {
    /// What `lines` gives, or that of another who waits.
    pub(super) async fn call(&self, lines: impl Future<Output = Vec<Listed>>) -> Lines {
        let next = locked(&self.next).clone();
        let call = async {
            let _alone = self.under_way.lock().await;
            *locked(&self.next) = Arc::default();
            lines.await.into()
        };
        next.get_or_init(|| call).await.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn those_who_come_during_a_call_share_the_next() {
        let roll = Roll::default();
        let call = async |id| {
            let lines = async {
                tokio::task::yield_now().await;
                vec![Listed { id, kind: ClientType::Normal, line: String::new() }]
            };
            roll.call(lines).await[0].id
        };
        let together = tokio::join!(biased; call(1), call(2), call(3));
        assert_eq!(together, (1, 2, 2));
        assert_eq!(call(4).await, 4);
    }
}
