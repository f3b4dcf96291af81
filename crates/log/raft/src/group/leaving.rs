//! The replicas that ask the leader to remove them from its group, and the progress of their requests.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_types::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::type_config::{RaftLogId, StoredMembership};

/// A replica that wants to leave repeats its request within this time.
const LEAVING_TIMEOUT: Duration = Duration::from_secs(2);

/// The replicas that have recently asked to be removed. While they are listed here, they are not added by a move.
/// Otherwise they could never delete their data.
#[derive(Default)]
pub(crate) struct Leaving {
    asked: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Leaving {
    pub(crate) fn note(&self, replica: NodeId) {
        self.asked.lock().insert(replica, Instant::now());
    }

    pub(crate) fn contains(&self, replica: NodeId) -> bool {
        let mut asked = self.asked.lock();
        asked.retain(|_, at| at.elapsed() < LEAVING_TIMEOUT);
        asked.contains_key(&replica)
    }
}

/// Progress of removing a replica or adding it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovalProgress {
    /// The request is fulfilled by the committed membership with this log ID.
    Settled(RaftLogId),
    /// The change is in progress. The replica must ask again.
    Moving,
    /// This node does not lead the group, or a majority has not confirmed it.
    NotLeader,
    /// There are too few other replicas to continue without this one.
    Needed,
}

impl RemovalProgress {
    pub(crate) fn settled(membership: &StoredMembership) -> Self {
        match membership.log_id() {
            Some(id) => Self::Settled(*id),
            None => Self::Moving,
        }
    }
}
