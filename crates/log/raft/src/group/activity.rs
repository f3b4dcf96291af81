//! Connects a replica to the timers of its node, which send its heartbeats and let it stand for election.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_types::RaftGroupId;
use futures::FutureExt;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use super::Group;

/// The groups of a node that became active since its timers last looked.
#[derive(Default)]
pub(crate) struct Activated {
    groups: Mutex<Vec<RaftGroupId>>,
    added: Notify,
}

pub(crate) struct Activity {
    activated: Arc<Activated>,
    /// When the replica last accepted a message of a leader, or granted a vote.
    heard_at: Mutex<Instant>,
    is_ticking: AtomicBool,
}

impl Activated {
    pub(crate) fn take(&self) -> Vec<RaftGroupId> {
        std::mem::take(&mut self.groups.lock())
    }

    /// Returns when a group may have been added.
    pub(crate) async fn wait(&self) {
        self.added.notified().await;
    }
}

impl Activity {
    pub(crate) fn new(activated: Arc<Activated>) -> Self {
        Self {
            activated,
            heard_at: Mutex::new(Instant::now()),
            is_ticking: AtomicBool::new(false),
        }
    }

    pub(crate) fn note_heard(&self) {
        *self.heard_at.lock() = Instant::now();
    }

    pub(crate) fn heard_at(&self) -> Instant {
        *self.heard_at.lock()
    }
}

impl Group {
    /// Makes the timers of the node serve this replica until it is idle. The metadata group has its own timer.
    pub(crate) fn start_timers(&self) {
        if self.id != RaftGroupId::METADATA {
            self.activity.activated.groups.lock().push(self.id);
            self.activity.activated.added.notify_one();
        }
    }

    /// Starts or stops the timer of openraft. Only while it runs can an election timeout start an election.
    pub(crate) fn set_ticking(&self, is_ticking: bool) {
        if self.activity.is_ticking.swap(is_ticking, Ordering::SeqCst) != is_ticking {
            self.raft.runtime_config().tick(is_ticking);
        }
    }

    /// Sends a heartbeat to the followers that have not just responded. Does nothing if the queue of the group is full.
    pub(crate) fn send_heartbeat(&self) {
        // Otherwise tokio would suspend the call after many others of the same task.
        let _ = unconstrained(self.raft.trigger().heartbeat()).now_or_never();
    }
}
