//! The processes that have QUIC connections to a server.
//!
//! The kernel keeps the TCP connections of a frozen process open, and its uploads would keep their space. Its QUIC
//! connections end after a few seconds of silence, so the server closes the TCP connections with the last of them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use cairn_model::NodeId;
use cairn_world::lock;
use tokio::sync::watch;

type Connected = watch::Sender<()>;

/// The processes with at least one QUIC connection.
#[derive(Debug, Default)]
pub(crate) struct Callers(Mutex<BTreeMap<NodeId, Weak<Connected>>>);

impl Callers {
    fn all(&self) -> MutexGuard<'_, BTreeMap<NodeId, Weak<Connected>>> {
        lock(&self.0)
    }

    /// Counts a QUIC connection of `node` until the result is dropped.
    pub(crate) fn add(&self, node: NodeId) -> Arc<Connected> {
        let mut all = self.all();
        all.retain(|_, connected| connected.strong_count() > 0);
        let connected = all.get(&node).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(node, Arc::downgrade(&connected));
        connected
    }

    /// Whether `node` has a QUIC connection.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        let all = self.all();
        all.get(&node).is_some_and(|one| one.strong_count() > 0)
    }

    /// Completes when `node` has no QUIC connection.
    pub(super) async fn gone(&self, node: NodeId) {
        let connected = self.all().get(&node).and_then(Weak::upgrade);
        if let Some(mut end) = connected.map(|connected| connected.subscribe()) {
            // Nothing is ever sent, so this returns when the sender is dropped.
            let _ = end.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_caller_is_gone_with_its_last_connection() {
        let callers = Callers::default();
        let [first, second, _other] = [1, 1, 2].map(|node| callers.add(NodeId(node)));
        let mut gone = pin!(callers.gone(NodeId(1)));
        drop(first);
        assert_eq!(gone.as_mut().now_or_never(), None);
        drop(second);
        assert_eq!(gone.now_or_never(), Some(()));
        assert_eq!(callers.gone(NodeId(3)).now_or_never(), Some(()));
    }
}
