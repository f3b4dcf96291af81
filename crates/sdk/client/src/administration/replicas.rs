//! Replication factors, chosen replicas, and the moves that they cause.

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, NodeId, TopicName};
use tonic::{Code, Status};

use super::Admin;
use super::placement::{
    PlacementChange, PlacementGoal, PlacementMove, PlacementOptions, read_change, read_move,
    repeat_of,
};
use super::topics::{NewTopic, TopicDescription, read_topic};
use crate::core::{Call, Repeat};
use crate::{ClientError, PartitionName};

/// The goal of [`Admin::change_replicas`]. A goal that is already reached or in progress changes nothing, and a new goal
/// replaces an unfinished one.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReplicaGoal {
    /// Add, drain or replace a node, or rebalance.
    Nodes(PlacementGoal),
    /// These topics get this replication factor. The caller must be allowed to alter each of them. All other goals need
    /// the right to alter the cluster.
    ReplicationFactor(Vec<TopicName>, u32),
    /// All topics get this replication factor. Internal topics keep at least the default.
    ReplicationFactorOfAll(u32),
    /// Move partitions to chosen nodes. If the partitions of a topic all have another number of replicas afterwards,
    /// that becomes its replication factor.
    Reassign(Vec<Reassignment>),
}

/// The target of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reassignment {
    pub partition: PartitionName,
    /// Preferred leader first. `None` cancels the move of the partition.
    pub replicas: Option<Vec<NodeId>>,
}

/// The changes that were decided or, in a dry run, would be made.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaChange {
    pub placement: PlacementChange,
    /// Topics whose replication factor changes, or no longer grows with the cluster.
    pub factors: Vec<FactorChange>,
    /// Risks of the resulting placement, for people to read.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FactorChange {
    pub topic: TopicName,
    pub before: u32,
    pub after: u32,
}

/// A topic that was created on chosen nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AssignedTopic {
    pub topic: TopicDescription,
    /// Risks of the chosen nodes, for people to read.
    pub warnings: Vec<String>,
}

/// A move in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MoveStatus {
    pub placement: PlacementMove,
    /// The number of log entries that the new replicas lack together. `None` until all of them are being copied, and for
    /// coordinators.
    pub lag_entries: Option<u64>,
    /// The size of the partition on its leader, if known.
    pub stored_bytes: Option<u64>,
}

impl Reassignment {
    pub fn to(partition: PartitionName, replicas: Vec<NodeId>) -> Self {
        let replicas = Some(replicas);
        Self {
            partition,
            replicas,
        }
    }

    pub fn cancel(partition: PartitionName) -> Self {
        Self {
            partition,
            replicas: None,
        }
    }
}

impl ReplicaChange {
    pub fn is_empty(&self) -> bool {
        let PlacementChange { duties, moves, .. } = &self.placement;
        duties.is_empty() && moves.is_empty() && self.factors.is_empty()
    }
}

impl From<PlacementChange> for ReplicaChange {
    fn from(placement: PlacementChange) -> Self {
        Self {
            placement,
            factors: Vec::new(),
            warnings: Vec::new(),
        }
    }
}

impl Admin {
    /// Changes the number of replicas or their nodes, while clients continue to write and read. Returns when the new
    /// placement is decided. [`list_moves`](Self::list_moves) shows the progress.
    pub async fn change_replicas(
        &self,
        goal: &ReplicaGoal,
        options: PlacementOptions,
    ) -> Result<ReplicaChange, ClientError> {
        let response = match goal {
            ReplicaGoal::Nodes(goal) => Some(self.request_placement(*goal, options).await?),
            ReplicaGoal::ReplicationFactor(topics, factor) => {
                self.request_factor(Some(topics), *factor, options).await?
            }
            ReplicaGoal::ReplicationFactorOfAll(factor) => {
                self.request_factor(None, *factor, options).await?
            }
            ReplicaGoal::Reassign(all) => self.request_reassignments(all, options).await?,
        };
        let mut response = response.ok_or_else(|| ClientError::missing("the change"))?;
        let factors = response.factors.iter().map(|change| {
            Ok(FactorChange {
                topic: TopicName::parse(&change.topic)?,
                before: change.before,
                after: change.after,
            })
        });
        Ok(ReplicaChange {
            factors: factors.collect::<Result<_, ApiError>>()?,
            warnings: std::mem::take(&mut response.warnings),
            placement: read_change(response)?,
        })
    }

    /// Creates a topic whose partitions are on these nodes, preferred leader first. The caller must also be allowed to
    /// alter the cluster.
    pub async fn create_assigned_topic(
        &self,
        topic: NewTopic,
        replicas: &[Vec<NodeId>],
    ) -> Result<AssignedTopic, ClientError> {
        let response = self.send_assigned_topic(topic, replicas, false).await?;
        Ok(AssignedTopic {
            topic: read_topic(response.topic)?,
            warnings: response.warnings,
        })
    }

    /// Fails as [`Self::create_assigned_topic`] would, and creates nothing.
    pub async fn validate_assigned_topic(
        &self,
        topic: NewTopic,
        replicas: &[Vec<NodeId>],
    ) -> Result<(), ClientError> {
        self.send_assigned_topic(topic, replicas, true)
            .await
            .map(drop)
    }

    /// Raises the number of partitions of a topic to `partitions`, with the nodes of each new one. The caller must also be
    /// allowed to alter the cluster.
    pub async fn add_assigned_partitions(
        &self,
        name: &TopicName,
        partitions: u32,
        replicas: &[Vec<NodeId>],
    ) -> Result<TopicDescription, ClientError> {
        let response = self
            .send_assigned_partitions(name, partitions, replicas, false)
            .await?;
        read_topic(response.topic)
    }

    /// Fails as [`Self::add_assigned_partitions`] would, and adds nothing.
    pub async fn validate_assigned_partitions(
        &self,
        name: &TopicName,
        partitions: u32,
        replicas: &[Vec<NodeId>],
    ) -> Result<(), ClientError> {
        self.send_assigned_partitions(name, partitions, replicas, true)
            .await
            .map(drop)
    }

    async fn send_assigned_partitions(
        &self,
        name: &TopicName,
        partitions: u32,
        replicas: &[Vec<NodeId>],
        dry_run: bool,
    ) -> Result<v1::AddAssignedPartitionsResponse, ClientError> {
        let request = v1::AddAssignedPartitionsRequest {
            name: name.to_string(),
            partitions,
            replicas: replicas.iter().map(|nodes| write_nodes(nodes)).collect(),
            dry_run,
        };
        let call = Call::new(&request).map_error(explain_unsupported);
        self.core.call(Repeat::IfDefinite, call).await
    }

    async fn send_assigned_topic(
        &self,
        topic: NewTopic,
        replicas: &[Vec<NodeId>],
        dry_run: bool,
    ) -> Result<v1::CreateAssignedTopicResponse, ClientError> {
        let differs =
            |given: Option<u32>, count| given.is_some_and(|given| given as usize != count);
        if differs(topic.partitions, replicas.len())
            || replicas
                .iter()
                .any(|nodes| differs(topic.replication_factor, nodes.len()))
        {
            return Err(ClientError::invalid(
                "the chosen replicas contradict the number of partitions or the replication factor: leave these out",
            ));
        }
        let request = v1::CreateAssignedTopicRequest {
            name: topic.name.to_string(),
            partitions: replicas.iter().map(|nodes| write_nodes(nodes)).collect(),
            config: topic.config,
            dry_run,
        };
        let call = Call::new(&request).map_error(explain_unsupported);
        self.core.call(Repeat::IfDefinite, call).await
    }

    /// The moves of these topics. Without names, all moves that the caller may see.
    pub async fn list_moves(&self, topics: &[TopicName]) -> Result<Vec<MoveStatus>, ClientError> {
        let request = v1::ListMovesRequest {
            topics: topics.iter().map(TopicName::to_string).collect(),
        };
        let call = Call::new(&request).map_error(explain_unsupported);
        let response = self.core.call(Repeat::ReadOnly, call).await?;
        let moves = response.moves.into_iter().map(|status| {
            let placement = status
                .placement
                .ok_or_else(|| ClientError::missing("a move"))?;
            Ok(MoveStatus {
                placement: read_move(placement)?,
                lag_entries: status.lag_entries,
                stored_bytes: status.stored_bytes,
            })
        });
        moves.collect()
    }

    /// `None` stands for all topics.
    async fn request_factor(
        &self,
        topics: Option<&[TopicName]>,
        replication_factor: u32,
        options: PlacementOptions,
    ) -> Result<Option<v1::ChangePlacementResponse>, ClientError> {
        let request = v1::SetReplicationFactorRequest {
            topics: topics
                .into_iter()
                .flatten()
                .map(TopicName::to_string)
                .collect(),
            all_topics: topics.is_none(),
            replication_factor,
            dry_run: options.dry_run,
            if_placement_version: options.if_placement_version,
        };
        let call = Call::new(&request).map_error(explain_unsupported);
        Ok(self.core.call(repeat_of(options), call).await?.change)
    }

    async fn request_reassignments(
        &self,
        reassignments: &[Reassignment],
        options: PlacementOptions,
    ) -> Result<Option<v1::ChangePlacementResponse>, ClientError> {
        let reassignments = reassignments.iter().map(|one| v1::Reassignment {
            partition: Some(write_partition(&one.partition)),
            replicas: one.replicas.as_deref().map(write_nodes),
        });
        let request = v1::ReassignPartitionsRequest {
            reassignments: reassignments.collect(),
            dry_run: options.dry_run,
            if_placement_version: options.if_placement_version,
        };
        let call = Call::new(&request).map_error(explain_unsupported);
        Ok(self.core.call(repeat_of(options), call).await?.change)
    }
}

pub(crate) fn write_partition(name: &PartitionName) -> v1::TopicPartition {
    v1::TopicPartition {
        topic: name.topic.to_string(),
        index: name.partition.get(),
    }
}

fn write_nodes(nodes: &[NodeId]) -> v1::ReplicaSet {
    let node_ids = nodes.iter().map(|node| node.get()).collect();
    v1::ReplicaSet { node_ids }
}

/// A node of an earlier release refuses these calls without a message.
pub(super) fn explain_unsupported(status: Status) -> Status {
    if status.code() != Code::Unimplemented {
        return status;
    }
    let message =
        "the node runs an earlier release, which does not support this: upgrade all nodes";
    ApiError::new(ErrorCode::InvalidArgument, message).into()
}
