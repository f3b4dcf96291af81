//! Nodes that this client cannot reach, although other nodes may.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

/// Interval at which an unreachable node is tried again.
const PROBE_PERIOD: Duration = Duration::from_secs(2);
/// After this number of attempts the node is removed from the list, because it may be gone permanently. If it
/// is needed later, it is tried again.
const PROBES_MAX: usize = 150;

/// Addresses, each with the task that waits until the node can be reached again.
#[derive(Debug, Default)]
pub(crate) struct Unreachable(Arc<Mutex<HashMap<String, AbortOnDropHandle<()>>>>);

impl Unreachable {
    pub(crate) fn contains(&self, address: &str) -> bool {
        self.0.lock().contains_key(address)
    }

    /// Marks the node as unreachable until `probe` returns true.
    pub(crate) fn add<F, Fut>(&self, address: &str, probe: F)
    where
        F: Fn() -> Fut + Send + Sync + 'static,
        Fut: Future<Output = bool> + Send,
    {
        let mut nodes = self.0.lock();
        if nodes.contains_key(address) {
            return;
        }
        let (known, node) = (Arc::downgrade(&self.0), address.to_owned());
        let probing = tokio::spawn(async move {
            for _ in 0..PROBES_MAX {
                sleep(PROBE_PERIOD).await;
                if probe().await {
                    break;
                }
            }
            if let Some(nodes) = known.upgrade() {
                nodes.lock().remove(&node);
            }
        });
        nodes.insert(address.to_owned(), AbortOnDropHandle::new(probing));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    async fn pass(periods: u32) {
        // In no time: the clock stands still otherwise.
        sleep(periods * PROBE_PERIOD).await;
    }

    #[tokio::test(start_paused = true)]
    async fn node_is_unreachable_until_it_responds() {
        let unreachable = Unreachable::default();
        let is_back = Arc::new(AtomicBool::new(false));
        let probe = is_back.clone();
        unreachable.add("n1:7400", move || {
            let probe = probe.load(Ordering::Relaxed);
            async move { probe }
        });
        pass(10).await;
        assert!(unreachable.contains("n1:7400"));
        assert!(!unreachable.contains("n2:7400"));
        is_back.store(true, Ordering::Relaxed);
        pass(2).await;
        assert!(!unreachable.contains("n1:7400"));
    }

    #[tokio::test(start_paused = true)]
    async fn node_is_forgotten_after_the_last_probe() {
        let unreachable = Unreachable::default();
        unreachable.add("n1:7400", async || false);
        pass(PROBES_MAX as u32 + 1).await;
        assert!(!unreachable.contains("n1:7400"));
    }
}
