//! The commands of the metadata group.

use std::sync::Arc;

use flotilla_types::{
    FoundingId, KeyName, Lineage, NodeAddresses, NodeId, RaftGroupId, Timestamp, TopicName,
};

use super::command_body::CommandBody;
use super::kafka_admin::KafkaAdminCommand;
use super::quotas::{OnBehalf, QuotaUpdate};
use super::replicas::ReplicaCommand;
use super::work::WorkCommand;
use super::{
    ArchiveInfoCommand, FormatLevel, NodeDuty, RestoreCommand, SubjectCommand, TransactionPart,
};
use crate::access::{AccessKey, AccessRule};
use crate::{DecodeError, wire};

pub(super) const FORMAT: u8 = 1;
pub(super) const WHAT: &str = "metadata command";

/// A command that every node of the cluster applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataCommand {
    /// Registers the start of a node with its current addresses.
    RegisterNode {
        id: NodeId,
        /// The node is refused unless its lineage contains the registered start.
        lineage: Lineage,
        addresses: NodeAddresses,
        /// The duty of a new node. An existing node keeps its duty.
        duty_if_new: NodeDuty,
        /// The format level that the node supports. The node is refused if the cluster uses a greater one.
        format_level: FormatLevel,
    },
    CreateTopic {
        name: TopicName,
        partitions: u32,
        replication_factor: u32,
        /// Keys and values of `TopicConfig`. Missing keys have their default value.
        config: Vec<(String, String)>,
        /// Only nodes make such topics, for themselves.
        is_internal: bool,
    },
    /// Changes all of these keys, or none.
    AlterTopic {
        name: TopicName,
        set: Vec<(String, String)>,
        /// Keys to reset to their default value.
        unset: Vec<String>,
    },
    /// Increases the number of partitions of a topic to `total`.
    AddPartitions {
        name: TopicName,
        total: u32,
    },
    DeleteTopic {
        name: TopicName,
    },
    /// Reserves `count` producer IDs that were never used.
    AllocateProducerIds {
        count: u32,
    },
    /// Creates and places the coordinators, unless they exist.
    CreateCoordinators {
        replication_factor: u32,
    },
    /// Adds the next schema version of a topic. It was compared with `latest_version`. If there is a later version,
    /// the command has no effect.
    RegisterSchema {
        name: TopicName,
        latest_version: u32,
        schema: Arc<str>,
        now: Timestamp,
    },
    /// Executes all of these commands, or none. They were computed for `topics_version`. If the topics have changed
    /// since then, the command has no effect.
    Together {
        topics_version: u64,
        commands: Vec<MetadataCommand>,
    },
    /// A part of a [`Self::Together`] that is too large for one log entry. From format level 2 on.
    Part(TransactionPart),
    /// Changes the duties of nodes and the replicas of partitions, completely or not at all. The changes were
    /// computed for `placement_version`. If the placement has changed since then, the command has no effect.
    ChangePlacement {
        placement_version: u64,
        duties: Vec<(NodeId, NodeDuty)>,
        /// The target replicas of each group. The first one is the preferred leader.
        moves: Vec<(RaftGroupId, Vec<NodeId>)>,
    },
    /// From format level 2 on.
    Replicas(ReplicaCommand),
    /// Reports that `replicas` are the members of a group. If these are the target of its move, the move is
    /// complete.
    FinishMove {
        raft_group: RaftGroupId,
        replicas: Vec<NodeId>,
    },
    /// Revokes and grants rules, completely or not at all. A rule in both lists exists afterwards.
    ChangeAccess {
        grant: Vec<AccessRule>,
        revoke: Vec<AccessRule>,
    },
    /// Adds a newly created key.
    AddKey {
        key: AccessKey,
    },
    /// Changes the secrets of a key, if it is still as `before`. Its name and its ID stay. From format level 4 on.
    ReplaceKey {
        before: Box<AccessKey>,
        after: Box<AccessKey>,
    },
    RemoveKey {
        name: KeyName,
    },
    /// Sets the address at which a node serves Kafka's clients. From format level 1 on.
    SetKafkaAddress {
        id: NodeId,
        address: Option<String>,
        external: Option<String>,
    },
    /// Raises the format level of the cluster, because every node supports it. This also sets the founding ID of
    /// the cluster if it has none.
    RaiseFormatLevel {
        level: FormatLevel,
        founding: FoundingId,
    },
    Work(WorkCommand),
    /// Sets and removes limits, completely or not at all. From format level 2 on.
    Quotas(Vec<QuotaUpdate>),
    /// From format level 2 on.
    OnBehalf(Box<OnBehalf>),
    /// From format level 2 on.
    KafkaAdmin(KafkaAdminCommand),
    /// From format level 2 on.
    Restore(RestoreCommand),
    /// From format level 3 on.
    ArchiveInfo(ArchiveInfoCommand),
    /// From format level 3 on.
    Subjects(SubjectCommand),
    /// Changes the defaults of the cluster, and with them each topic that has no value of its own. From format level 4 on.
    AlterTopicDefaults {
        set: Vec<(String, String)>,
        unset: Vec<String>,
    },
}

impl MetadataCommand {
    pub fn encode(&self) -> Vec<u8> {
        wire::encode(FORMAT, &CommandBody::from_command(self.clone()))
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        wire::decode::<CommandBody>(WHAT, FORMAT, bytes)?.into_command()
    }
}
