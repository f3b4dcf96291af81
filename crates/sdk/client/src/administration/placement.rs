//! Placement of replicas: add, drain and replace nodes, and rebalance.

use flotilla_protocol::v1::change_placement_request::Goal;
use flotilla_protocol::v1::placement_move::Subject;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{NodeDuty, NodeId, PartitionIndex, RaftGroupId, TopicName};

use super::Admin;
use super::cluster::read_nodes;
use crate::ClientError;
use crate::core::Repeat;

/// The goal of a placement change. A goal that is already reached or in progress changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlacementGoal {
    /// Add a spare node: it gets an equal share of the replicas.
    AddNode(NodeId),
    /// Move all replicas off the node, so that it can be stopped.
    DrainNode(NodeId),
    /// Cancel the draining of a node: it gets an equal share of the replicas again.
    CancelDrain(NodeId),
    /// Permanently replace a node that was lost. Other nodes get its replicas, and its id is never reused.
    ReplaceNode {
        node: NodeId,
        /// The replacement. `None`: the replicas are distributed among the nodes that hold the fewest.
        with: Option<NodeId>,
        /// Replace the node even if it is up.
        force: bool,
    },
    /// Distribute replicas and preferred leaders equally among all active nodes.
    Rebalance,
}

/// Options for a placement change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlacementOptions {
    /// Return the changes without applying them.
    pub dry_run: bool,
    /// Fail unless the placement has this version, which a dry run returns.
    pub if_placement_version: Option<u64>,
}

/// The changes that were decided or, in a dry run, would be made. The replicas move afterwards, in the
/// background.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementChange {
    /// Version of the placement after the change. For a dry run, the version that was examined.
    pub placement_version: u64,
    /// Nodes whose duty does not change are absent.
    pub duties: Vec<DutyChange>,
    /// Sorted by raft group. Partitions and coordinators that do not move are absent.
    pub moves: Vec<PlacementMove>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DutyChange {
    pub node: NodeId,
    pub before: NodeDuty,
    pub after: NodeDuty,
}

/// The current and the target nodes of a partition or coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementMove {
    /// As used in logs and metrics of the nodes.
    pub raft_group: RaftGroupId,
    pub subject: MoveSubject,
    /// The current nodes, preferred leader first.
    pub from: Vec<NodeId>,
    /// The target nodes, preferred leader first. If these are the same nodes in a different order, only the
    /// preferred leader changes.
    pub to: Vec<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveSubject {
    Partition(TopicName, PartitionIndex),
    /// The coordinator of consumer groups and jobs with this number.
    Coordinator(u32),
}

impl PlacementMove {
    /// The nodes that get a new replica.
    pub fn added(&self) -> impl Iterator<Item = NodeId> + '_ {
        let to = self.to.iter().copied();
        to.filter(|node| !self.from.contains(node))
    }
}

impl Admin {
    /// Changes the placement of replicas to reach a goal. Returns when the new placement is decided.
    /// [`describe_cluster`](Self::describe_cluster) shows the progress of the moves.
    /// [`change_replicas`](Self::change_replicas) also returns warnings, and the replication factors that change.
    pub async fn change_placement(
        &self,
        goal: PlacementGoal,
        options: PlacementOptions,
    ) -> Result<PlacementChange, ClientError> {
        read_change(self.request_placement(goal, options).await?)
    }

    pub(super) async fn request_placement(
        &self,
        goal: PlacementGoal,
        options: PlacementOptions,
    ) -> Result<v1::ChangePlacementResponse, ClientError> {
        let request = v1::ChangePlacementRequest {
            goal: Some(write_goal(goal)),
            dry_run: options.dry_run,
            if_placement_version: options.if_placement_version,
        };
        self.core.call(repeat_of(options), request).await
    }
}

pub(super) const fn repeat_of(options: PlacementOptions) -> Repeat {
    if options.dry_run {
        Repeat::Always
    } else {
        Repeat::IfDefinite
    }
}

pub(super) fn read_change(
    response: v1::ChangePlacementResponse,
) -> Result<PlacementChange, ClientError> {
    let duties = response.duties.into_iter().map(read_duty_change);
    let moves = response.moves.into_iter().map(read_move);
    Ok(PlacementChange {
        placement_version: response.placement_version,
        duties: duties.collect::<Result<_, _>>()?,
        moves: moves.collect::<Result<_, _>>()?,
    })
}

fn write_goal(goal: PlacementGoal) -> Goal {
    let drain = |node: NodeId, cancel| {
        let node_id = node.get();
        Goal::DrainNode(v1::DrainNode { node_id, cancel })
    };
    match goal {
        PlacementGoal::AddNode(node) => Goal::AddNode(v1::AddNode {
            node_id: node.get(),
        }),
        PlacementGoal::DrainNode(node) => drain(node, false),
        PlacementGoal::CancelDrain(node) => drain(node, true),
        PlacementGoal::ReplaceNode { node, with, force } => Goal::ReplaceNode(v1::ReplaceNode {
            node_id: node.get(),
            with_node_id: with.map(NodeId::get),
            force,
        }),
        PlacementGoal::Rebalance => Goal::Rebalance(v1::Rebalance {}),
    }
}

fn read_duty_change(change: v1::DutyChange) -> Result<DutyChange, ClientError> {
    Ok(DutyChange {
        node: NodeId::new(change.node_id),
        before: read_duty(change.before())?,
        after: read_duty(change.after())?,
    })
}

pub(super) fn read_duty(duty: v1::NodeDuty) -> Result<NodeDuty, ClientError> {
    match duty {
        v1::NodeDuty::Unspecified => Err(ClientError::missing("the duty of a node")),
        v1::NodeDuty::Active => Ok(NodeDuty::Active),
        v1::NodeDuty::Spare => Ok(NodeDuty::Spare),
        v1::NodeDuty::Draining => Ok(NodeDuty::Draining),
        v1::NodeDuty::Removed => Ok(NodeDuty::Removed),
    }
}

pub(super) fn read_move(one: v1::PlacementMove) -> Result<PlacementMove, ClientError> {
    let subject = match one.subject {
        Some(Subject::Partition(partition)) => {
            let topic = TopicName::parse(&partition.topic).map_err(ApiError::from)?;
            MoveSubject::Partition(topic, PartitionIndex::new(partition.index))
        }
        Some(Subject::Coordinator(number)) => MoveSubject::Coordinator(number),
        None => return Err(ClientError::missing("what moves")),
    };
    Ok(PlacementMove {
        raft_group: RaftGroupId::new(one.raft_group),
        subject,
        from: read_nodes(&one.from),
        to: read_nodes(&one.to),
    })
}
