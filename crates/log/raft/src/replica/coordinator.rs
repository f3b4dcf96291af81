//! The replica of a coordinator. It stores consumer groups with their members and committed offsets, and jobs.

use std::sync::Arc;
use std::time::Duration;

use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome, CoordinatorState};
use flotilla_types::{NodeId, RaftGroupId};
use tokio::sync::watch;

use crate::group::{Group, Leadership, ProposeError, ReplicaProgress};
use crate::limits::GROUP_COMMAND_BYTES_MAX;
use crate::machine::CoordinatorCell;
use crate::opaque::Opaque;
use crate::type_config::Reply;

/// A replica of a coordinator. Clones refer to the same replica.
#[derive(Clone)]
pub struct Coordinator {
    group: Group,
    cell: Opaque<CoordinatorCell>,
}

impl Coordinator {
    pub(crate) fn new(group: Group, cell: Arc<CoordinatorCell>) -> Self {
        Self {
            group,
            cell: cell.into(),
        }
    }

    pub fn raft_group(&self) -> RaftGroupId {
        self.group.id
    }

    pub fn leadership(&self) -> Leadership {
        self.group.leadership()
    }

    pub fn is_leader(&self) -> bool {
        self.group.leading_term().is_some()
    }

    /// Waits for a leadership that `accept` accepts. Returns `None` if the group stops.
    pub async fn wait_leadership(
        &self,
        accept: impl Fn(&Leadership) -> bool,
    ) -> Option<Leadership> {
        self.group.wait_leadership(accept).await
    }

    /// Waits until this node, if it leads, has applied everything that earlier leaders committed.
    pub async fn wait_settled(&self) -> Result<(), ProposeError> {
        self.group
            .wait_settled(self.cell.watch_applied_term())
            .await
    }

    /// Waits until a majority confirms that this node leads, and until the node has applied everything that was
    /// committed before. Reads need this confirmation: a leader that is disconnected does not immediately detect
    /// that another one was elected.
    pub async fn confirm_leading(&self) -> Result<(), ProposeError> {
        self.group.confirm_leading().await
    }

    /// Proposes a command on the leader and waits until this node has applied it.
    pub async fn propose(
        &self,
        command: &CoordinatorCommand,
    ) -> Result<CoordinatorOutcome, ProposeError> {
        let command = command.encode();
        let bytes = command.len();
        if bytes > GROUP_COMMAND_BYTES_MAX {
            return Err(ProposeError::TooLarge { bytes });
        }
        match self.group.propose_and_wait(command.into()).await? {
            Reply::Coordinator(outcome) => Ok(*outcome),
            Reply::Partition(_) | Reply::Metadata(_) | Reply::None => {
                unreachable!("invariant: a coordinator's command is answered by the coordinator")
            }
        }
    }

    /// Calls `at` with the applied state. No entry is applied during the call, so it must be short.
    pub fn look<T>(&self, at: impl FnOnce(&CoordinatorState) -> T) -> T {
        self.cell.look(at)
    }

    pub fn progress(&self) -> Vec<ReplicaProgress> {
        self.group.progress()
    }

    /// Transfers leadership to another replica. Returns false if the transfer did not complete in time.
    pub async fn transfer_leader(&self, to: NodeId, timeout: Duration) -> bool {
        self.group.transfer_leader(to, timeout).await
    }

    /// Changes whenever commands have been applied.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.cell.watch_applied_index()
    }

    pub(crate) fn group(&self) -> &Group {
        &self.group
    }

    pub(crate) fn cell(&self) -> &CoordinatorCell {
        &self.cell
    }
}
