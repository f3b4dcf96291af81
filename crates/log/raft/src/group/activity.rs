//! Connects a replica to the timers of its node, which send its heartbeats and let it stand for election.

use std::sync::atomic::{AtomicUsize, Ordering};

use flotilla_types::RaftGroupId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Group;

/// The groups of a node that its timers must check in their next round.
#[derive(Default)]
pub(crate) struct Activated {
    groups: Mutex<Vec<RaftGroupId>>,
    urgent: Notify,
    /// The number of groups that the timers serve.
    count: AtomicUsize,
}

impl Activated {
    pub(crate) fn take(&self) -> Vec<RaftGroupId> {
        std::mem::take(&mut self.groups.lock())
    }

    pub(crate) fn set_count(&self, count: usize) {
        self.count.store(count, Ordering::Relaxed);
    }

    /// Whether the last round of the timers has served only the metadata group, which is never idle.
    pub(crate) fn are_all_idle(&self) -> bool {
        self.count.load(Ordering::Relaxed) <= 1
    }

    /// Returns when a group may need an election before the next round.
    pub(crate) async fn wait_urgent(&self) {
        self.urgent.notified().await;
    }
}

impl Group {
    /// Makes the timers of the node serve this replica until it is idle.
    pub(crate) fn start_timers(&self) {
        self.activated.groups.lock().push(self.id);
    }

    /// Makes the replica active, and the timers check it at once.
    pub(crate) fn check_timers_now(&self) {
        self.wake();
        self.start_timers();
        self.activated.urgent.notify_one();
    }
}
