//! What a node knows about a stop after which the cluster has no majority. None of it is stored, so a restart ends it.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use flotilla_types::NodeId;
use parking_lot::RwLock;
use tokio::sync::Notify;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct LastStop {
    /// Whether this node was asked to stop.
    pub(crate) is_stopping: AtomicBool,
    /// Notified when any node has saved the last point.
    pub(crate) saved: Notify,
    /// The stopping nodes for which this one accepts no records, and since when.
    closed_by: RwLock<BTreeMap<NodeId, Instant>>,
}

impl LastStop {
    /// Appends that have begun are acknowledged for this long after the closure.
    pub(crate) const GRACE: Duration = Duration::from_millis(200);

    /// Returns false if that node has closed this one before.
    pub(crate) fn close_for(&self, node: NodeId) -> bool {
        let mut closed_by = self.closed_by.write();
        let is_new = !closed_by.contains_key(&node);
        closed_by.entry(node).or_insert_with(Instant::now);
        is_new
    }

    pub(crate) fn reopen_for(&self, node: NodeId) {
        self.closed_by.write().remove(&node);
    }

    pub(crate) fn accepts_records(&self) -> bool {
        self.closed_by.read().is_empty()
    }

    pub(crate) fn acknowledges_records(&self) -> bool {
        self.closed_by
            .read()
            .values()
            .all(|since| since.elapsed() < Self::GRACE)
    }
}
