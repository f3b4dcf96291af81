//! The replica of the metadata group on this node.

use std::sync::Arc;
use std::time::Duration;

use flotilla_state::metadata::{MetadataCommand, MetadataOutcome, MetadataState};
use flotilla_types::NodeId;
use tokio::sync::watch;

use crate::group::{Group, Leadership, ProposeError};
use crate::machine::MetadataCell;
use crate::opaque::Opaque;
use crate::type_config::Reply;

/// A replica of the metadata. Clones refer to the same replica.
#[derive(Clone)]
pub struct Metadata {
    group: Group,
    cell: Opaque<MetadataCell>,
}

impl Metadata {
    pub(crate) fn new(group: Group, cell: Arc<MetadataCell>) -> Self {
        Self {
            group,
            cell: cell.into(),
        }
    }

    /// The metadata as applied on this node, and every change of it.
    pub fn watch(&self) -> watch::Receiver<Arc<MetadataState>> {
        self.cell.watch()
    }

    pub fn leadership(&self) -> Leadership {
        self.group.leadership()
    }

    /// Waits for a leadership that `accept` accepts. Returns `None` if the group stops.
    pub async fn wait_leadership(
        &self,
        accept: impl Fn(&Leadership) -> bool,
    ) -> Option<Leadership> {
        self.group.wait_leadership(accept).await
    }

    /// Waits until this node, if it leads, has applied everything that earlier leaders committed. Before that, its
    /// metadata may be as old as its last image.
    pub async fn wait_settled(&self) -> Result<(), ProposeError> {
        self.group
            .wait_settled(self.cell.watch_applied_term())
            .await
    }

    /// Waits until a majority confirms that this node leads. A leader that is disconnected considers itself the
    /// leader for a while.
    pub async fn confirm_leading(&self) -> Result<(), ProposeError> {
        self.group.confirm_leading().await
    }

    /// Proposes a command on the leader and waits until this node has applied it.
    pub async fn propose(
        &self,
        command: &MetadataCommand,
    ) -> Result<MetadataOutcome, ProposeError> {
        match self.group.propose_and_wait(command.encode().into()).await? {
            Reply::Metadata(outcome) => Ok(*outcome),
            Reply::Partition(_) | Reply::Coordinator(_) | Reply::None => {
                unreachable!("invariant: a metadata command is answered by the metadata")
            }
        }
    }

    /// Transfers leadership to another replica. Returns false if the transfer did not complete in time.
    pub async fn transfer_leader(&self, to: NodeId, timeout: Duration) -> bool {
        self.group.transfer_leader(to, timeout).await
    }

    pub fn voters(&self) -> Vec<NodeId> {
        self.group.voters()
    }

    /// The nodes that are voters after a membership change in progress is complete.
    pub fn lasting_voters(&self) -> Vec<NodeId> {
        let membership = self.group.effective_membership();
        let last = membership.get_joint_config().last();
        let voters = last.into_iter().flatten();
        voters.map(|id| NodeId::new(*id)).collect()
    }

    /// Whether the node is a voter or learner. `None` while the log is empty.
    pub(crate) fn has_member(&self, node: NodeId) -> Option<bool> {
        let members = self.group.effective_membership();
        let mut nodes = members.nodes().map(|(id, _)| NodeId::new(*id)).peekable();
        nodes.peek()?;
        Some(nodes.any(|member| member == node))
    }

    pub(crate) fn group(&self) -> &Group {
        &self.group
    }

    pub(crate) fn cell(&self) -> &MetadataCell {
        &self.cell
    }
}
