//! The outcomes of metadata commands, and the changes that the caller must execute.

use std::ops::Range;

use flotilla_config::TopicConfigError;
use flotilla_types::limits::{REPLICATION_FACTOR_MAX, TOPIC_PARTITIONS_MAX};
use flotilla_types::{
    ErrorCode, Incarnation, KeyName, NodeId, Principal, ProducerId, RaftGroupId, TopicId, TopicName,
};

use super::{FormatLevel, SubjectRejection, WorkId, WorkKind};
use crate::access::KeyId;
use crate::limits::{
    ACCESS_RULES_MAX, CLUSTER_SCHEMA_BYTES_MAX, GROUPS_WITH_SETTINGS_MAX, KEYS_MAX, QUOTAS_MAX,
    SCHEMA_VERSIONS_MAX, TOPIC_SCHEMA_BYTES_MAX, WORK_CONFIG_BYTES_MAX, WORK_MAX,
    WORK_REQUESTS_MAX,
};

/// The result of one command.
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    pub outcome: MetadataOutcome,
    /// The change of the state, or `None` if the command had no effect.
    pub change: Option<MetadataChange>,
}

/// The result for the proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataOutcome {
    NodeRegistered,
    TopicCreated {
        id: TopicId,
    },
    TopicAltered {
        id: TopicId,
    },
    /// The topic now has `total` partitions.
    PartitionsAdded {
        id: TopicId,
        total: u32,
    },
    TopicDeleted {
        id: TopicId,
    },
    /// These IDs are reserved for the proposer and are never assigned again.
    ProducerIdsAllocated {
        ids: Range<ProducerId>,
    },
    /// The coordinators exist. They may have existed before.
    CoordinatorsCreated,
    SchemaRegistered {
        id: TopicId,
        version: u32,
    },
    /// All commands were executed.
    DoneTogether,
    PlacementChanged,
    /// The partition has reached the target of its move.
    MoveFinished,
    /// The group is not moving to these replicas, or it was deleted.
    NotMoving,
    /// The number of rules that were added and removed.
    AccessChanged {
        granted: u32,
        revoked: u32,
    },
    /// The key exists. It may have existed before.
    KeyAdded,
    KeyRemoved,
    /// The cluster uses this format level or a newer one.
    FormatLevelRaised,
    /// Of the work that was changed, or the number of the request.
    WorkChanged {
        version: u64,
    },
    Rejected(MetadataRejection),
}

/// Why a command was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataRejection {
    #[error("invalid topic configuration")]
    ConfigInvalid(#[from] TopicConfigError),
    #[error(transparent)]
    Subjects(#[from] SubjectRejection),
    #[error("all IDs of this kind are used in this cluster")]
    IdsExhausted,
    #[error("{}", partition_count_message(*current, *requested))]
    InvalidPartitionCount {
        /// `None` if the topic does not exist yet.
        current: Option<u32>,
        requested: u32,
    },
    #[error("at least one producer ID must be requested")]
    InvalidProducerIdCount,
    #[error("raft group {raft_group} cannot move: {reason}")]
    InvalidMove {
        raft_group: RaftGroupId,
        reason: InvalidMove,
    },
    #[error(
        "invalid replication factor {requested}: it must be between 1 and {REPLICATION_FACTOR_MAX}"
    )]
    InvalidReplicationFactor { requested: u32 },
    #[error("key {name} already exists")]
    KeyExists { name: KeyName },
    #[error("a key with the ID {id} already exists")]
    KeyIdTaken { id: KeyId },
    #[error("another request has changed the key {name}")]
    KeyChanged { name: KeyName },
    #[error(
        "node {node} was permanently removed from this cluster, and its ID cannot be used again"
    )]
    NodeRemoved { node: NodeId },
    #[error(
        "the release of node {node} supports format level {found}, but this cluster has used level {needed} since \
         all of its nodes were upgraded"
    )]
    ReleaseTooOld {
        node: NodeId,
        found: FormatLevel,
        needed: FormatLevel,
    },
    #[error("{want} replicas need {want} active nodes, but the cluster has {have}")]
    NotEnoughNodes { have: u32, want: u32 },
    #[error("node {node} would have {replicas} replicas; the maximum is {replicas_max}")]
    NodeFull {
        node: NodeId,
        replicas: u64,
        replicas_max: u32,
    },
    #[error(
        "the last registered start of node {node} is {registered}, but its data directory, with {shown}, \
         does not contain this start"
    )]
    OtherPast {
        node: NodeId,
        registered: Incarnation,
        shown: Incarnation,
    },
    #[error("the placement has changed in the meantime: its version is {current}, not {expected}")]
    PlacementChanged { expected: u64, current: u64 },
    #[error(
        "all schemas of this cluster would have {bytes} bytes; the maximum is {CLUSTER_SCHEMA_BYTES_MAX}"
    )]
    SchemasTooLarge { bytes: usize },
    #[error("the cluster would have {rules} access rules; the maximum is {ACCESS_RULES_MAX}")]
    TooManyAccessRules { rules: usize },
    #[error("this cluster already has the maximum of {KEYS_MAX} keys")]
    TooManyKeys,
    #[error(
        "this cluster already has the maximum of {GROUPS_WITH_SETTINGS_MAX} groups with settings"
    )]
    TooManyGroupSettings,
    #[error("the cluster would have {quotas} quotas; the maximum is {QUOTAS_MAX}")]
    TooManyQuotas { quotas: usize },
    #[error(
        "the topics of {principal} would have {partitions} partitions, but its quota is {limit}"
    )]
    PartitionQuota {
        principal: Principal,
        partitions: u64,
        limit: u64,
    },
    #[error(
        "topic {name} has {versions} schema versions, and no room for another; the maximum is {SCHEMA_VERSIONS_MAX} versions \
         with {TOPIC_SCHEMA_BYTES_MAX} bytes in all, or 100 versions below format level 4"
    )]
    TooManySchemas { name: TopicName, versions: u32 },
    #[error("topic {name} is protected")]
    TopicProtected { name: TopicName },
    #[error("topics have changed in the meantime: their version is {current}, not {expected}")]
    TopicsChanged { expected: u64, current: u64 },
    #[error("another large change has interrupted this one, and nothing was changed")]
    TransactionInterrupted,
    #[error("the latest schema of topic {name} has version {current}, not {expected}")]
    SchemaChanged {
        name: TopicName,
        expected: u32,
        current: u32,
    },
    #[error("{} {} exists", id.kind, id.name)]
    WorkExists { id: WorkId },
    #[error("there is no {} {}", id.kind, id.name)]
    UnknownWork { id: WorkId },
    #[error("{} {} has changed since it was read", id.kind, id.name)]
    WorkChanged { id: WorkId },
    #[error("the configuration has {bytes} bytes, and {WORK_CONFIG_BYTES_MAX} is the most")]
    WorkConfigTooLarge { bytes: usize },
    #[error("{} {} has {WORK_REQUESTS_MAX} requests waiting, and that is the most", id.kind, id.name)]
    TooManyWorkRequests { id: WorkId },
    #[error("this cluster has {WORK_MAX} subscriptions and connectors, and that is the most")]
    TooMuchWork,
    #[error("the cluster is not new and empty: {reason}")]
    NotEmpty { reason: String },
    #[error("{reason}")]
    RestoreInvalid { reason: &'static str },
    #[error("topic {name} cannot be created during this restore")]
    Restoring { name: TopicName },
    #[error("topic {name} exists")]
    TopicExists { name: TopicName },
    #[error("there is no key {name}")]
    UnknownKey { name: KeyName },
    #[error("there is no node {node}")]
    UnknownNode { node: NodeId },
    #[error("there is no topic {name}")]
    UnknownTopic { name: TopicName },
}

/// Why a move is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidMove {
    #[error("there is no such group")]
    UnknownGroup,
    #[error("the request moves it twice")]
    Twice,
    #[error(
        "it would have {replicas} replicas; the number must be between 1 and {REPLICATION_FACTOR_MAX}"
    )]
    ReplicaCount { replicas: usize },
    #[error("it would have two replicas on node {node}")]
    TwoReplicas { node: NodeId },
    #[error("node {node} is not active")]
    NotActive { node: NodeId },
}

fn partition_count_message(current: Option<u32>, requested: u32) -> String {
    match current {
        None => format!(
            "invalid number of partitions {requested}: it must be between 1 and {TOPIC_PARTITIONS_MAX}"
        ),
        Some(current) => format!(
            "cannot change the number of partitions from {current} to {requested}: it can only \
             increase, up to {TOPIC_PARTITIONS_MAX}"
        ),
    }
}

impl MetadataRejection {
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::ConfigInvalid(_) => ErrorCode::ConfigInvalid,
            Self::Subjects(rejection) => rejection.code(),
            Self::IdsExhausted => ErrorCode::Internal,
            Self::InvalidPartitionCount { .. }
            | Self::InvalidMove { .. }
            | Self::InvalidProducerIdCount
            | Self::RestoreInvalid { .. }
            | Self::InvalidReplicationFactor { .. }
            | Self::NodeRemoved { .. }
            | Self::ReleaseTooOld { .. }
            | Self::SchemasTooLarge { .. }
            | Self::TooManyAccessRules { .. }
            | Self::TooManyKeys
            | Self::TooManyGroupSettings
            | Self::TooManyQuotas { .. }
            | Self::PartitionQuota { .. }
            | Self::TooMuchWork
            | Self::WorkConfigTooLarge { .. }
            | Self::TooManySchemas { .. } => ErrorCode::InvalidArgument,
            Self::KeyExists { .. } | Self::KeyIdTaken { .. } => ErrorCode::KeyExists,
            Self::NodeFull { .. } | Self::NotEnoughNodes { .. } => ErrorCode::NotEnoughNodes,
            Self::OtherPast { .. } => ErrorCode::StaleToken,
            Self::PlacementChanged { .. }
            | Self::KeyChanged { .. }
            | Self::WorkChanged { .. }
            | Self::SchemaChanged { .. }
            | Self::TransactionInterrupted
            | Self::NotEmpty { .. }
            | Self::TopicsChanged { .. } => ErrorCode::VersionConflict,
            Self::TopicExists { .. } => ErrorCode::TopicExists,
            Self::TopicProtected { .. } => ErrorCode::TopicProtected,
            Self::UnknownKey { .. } => ErrorCode::UnknownKey,
            Self::UnknownNode { .. } => ErrorCode::UnknownNode,
            Self::Restoring { .. } | Self::TooManyWorkRequests { .. } => ErrorCode::Overloaded,
            Self::WorkExists { id } => match id.kind {
                WorkKind::Connector => ErrorCode::ConnectorExists,
                WorkKind::Subscription => ErrorCode::SubscriptionExists,
            },
            Self::UnknownWork { id } => match id.kind {
                WorkKind::Connector => ErrorCode::UnknownConnector,
                WorkKind::Subscription => ErrorCode::UnknownSubscription,
            },
            Self::UnknownTopic { .. } => ErrorCode::UnknownTopic,
        }
    }
}

impl MetadataChange {
    /// Whether it changes topics: their existence, partitions, configuration or schemas.
    pub(super) fn concerns_topics(&self) -> bool {
        match self {
            Self::GroupsAdded { .. }
            | Self::TopicConfig { .. }
            | Self::TopicDefaults
            | Self::Schema { .. }
            | Self::Restore
            | Self::GroupsRemoved { .. } => true,
            Self::Several(changes) => changes.iter().any(Self::concerns_topics),
            Self::NodeJoined { .. }
            | Self::Node { .. }
            | Self::Zones
            | Self::ProducerIds
            | Self::Coordinators { .. }
            | Self::Placement { .. }
            | Self::MoveFinished { .. }
            | Self::FormatLevel
            | Self::GroupSettings
            | Self::ArchiveInfo
            | Self::Subjects
            | Self::Work
            | Self::Access => false,
        }
    }

    /// Whether it changes access rules, keys or quotas.
    pub(super) fn concerns_access(&self) -> bool {
        match self {
            Self::Access | Self::Restore => true,
            Self::Several(changes) => changes.iter().any(Self::concerns_access),
            Self::NodeJoined { .. }
            | Self::Node { .. }
            | Self::GroupsAdded { .. }
            | Self::TopicConfig { .. }
            | Self::TopicDefaults
            | Self::Schema { .. }
            | Self::GroupsRemoved { .. }
            | Self::Zones
            | Self::ProducerIds
            | Self::Coordinators { .. }
            | Self::Placement { .. }
            | Self::FormatLevel
            | Self::GroupSettings
            | Self::ArchiveInfo
            | Self::Subjects
            | Self::Work
            | Self::MoveFinished { .. } => false,
        }
    }

    /// Whether it changes the input of the planner: the existing nodes, their duties, and the target replicas of
    /// each group. The completion of a move does not.
    pub(super) fn concerns_placement(&self) -> bool {
        match self {
            Self::NodeJoined { .. }
            | Self::GroupsAdded { .. }
            | Self::GroupsRemoved { .. }
            | Self::Coordinators { .. }
            | Self::Restore
            | Self::Placement { .. } => true,
            Self::Several(changes) => changes.iter().any(Self::concerns_placement),
            Self::Node { .. }
            | Self::TopicConfig { .. }
            | Self::TopicDefaults
            | Self::Schema { .. }
            | Self::Zones
            | Self::ProducerIds
            | Self::MoveFinished { .. }
            | Self::FormatLevel
            | Self::GroupSettings
            | Self::ArchiveInfo
            | Self::Subjects
            | Self::Work
            | Self::Access => false,
        }
    }
}

/// The change of the state by a command. The caller starts and stops replicas and updates data that is derived from
/// the old state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataChange {
    /// A new node has joined.
    NodeJoined { id: NodeId },
    /// An existing node has started again. Its addresses may have changed.
    Node { id: NodeId },
    /// The cluster knows more about its zones or its absent nodes, but no node has another zone than before.
    Zones,
    /// A topic was created or has more partitions. These groups are new.
    GroupsAdded {
        topic: TopicId,
        raft_groups: Range<RaftGroupId>,
    },
    /// The configuration of a topic has changed.
    TopicConfig { topic: TopicId },
    /// The schema of a topic has changed.
    Schema { topic: TopicId },
    /// Several changes, in this order.
    Several(Vec<MetadataChange>),
    /// A topic was deleted, with its groups and their data.
    GroupsRemoved {
        topic: TopicId,
        raft_groups: Vec<RaftGroupId>,
    },
    /// Producer IDs were reserved. The caller has nothing to do.
    ProducerIds,
    /// The coordinators were created. These groups are new.
    Coordinators { raft_groups: Range<RaftGroupId> },
    /// The duties or zones of nodes, or the target replicas of these groups have changed.
    Placement { raft_groups: Vec<RaftGroupId> },
    /// A group has reached the target of its move. Other nodes can delete their replicas.
    MoveFinished { raft_group: RaftGroupId },
    /// Newer commands and fields may be used from now on.
    FormatLevel,
    /// Access rules, keys or quotas have changed. Cached decisions are no longer valid.
    Access,
    /// A step of a restore. Anything but the nodes may have changed.
    Restore,
    /// The settings of a group have changed.
    GroupSettings,
    /// The defaults of the cluster have changed, and with them the configuration of any number of topics.
    TopicDefaults,
    /// The cluster knows something else about its archive.
    ArchiveInfo,
    /// The schema registry has changed.
    Subjects,
    /// Subscriptions or connectors are different.
    Work,
}
