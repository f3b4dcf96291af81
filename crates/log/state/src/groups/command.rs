//! The commands of a coordinator.

use flotilla_types::{
    Generation, GroupId, MemberId, Offset, PartitionId, ServiceType, Timestamp, TopicId,
};

use super::jobs::JobCommand;
use super::kafka::KafkaCommand;
use super::services::ServiceCommand;
use super::transactions::{ParticipantCommand, TransactionCommand};
use super::{CoordinatorRestore, Settlement, Subscription};

/// A command that every replica of a coordinator applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CoordinatorCommand {
    /// Adds a member, or changes the information about an existing one. The first member creates the group.
    Join {
        group: GroupId,
        member: MemberId,
        client_name: String,
        session_timeout_ms: u32,
        subscription: Subscription,
        now: Timestamp,
    },
    /// Assigns partitions to the members. Members that are not listed get no partitions.
    Assign {
        group: GroupId,
        /// The membership version for which the assignment was computed. If it is not the current one, the command
        /// has no effect.
        based_on: u64,
        targets: Vec<(MemberId, Vec<PartitionId>)>,
        now: Timestamp,
    },
    /// The member has released these partitions. The generation of each grant is included.
    Release {
        group: GroupId,
        member: MemberId,
        partitions: Vec<(PartitionId, Generation)>,
        now: Timestamp,
    },
    Leave {
        group: GroupId,
        member: MemberId,
        now: Timestamp,
    },
    /// The session of a member has expired.
    Expire {
        group: GroupId,
        member: MemberId,
        /// The number of the member's last join at that time. If the member has joined again since then, the
        /// command has no effect.
        joined: u64,
        now: Timestamp,
    },
    CommitOffsets {
        group: GroupId,
        /// Without a member, the group must have no members, and the generations are ignored.
        member: Option<MemberId>,
        commits: Vec<OffsetCommit>,
        now: Timestamp,
    },
    /// Deletes a group without members, with its offsets.
    DeleteGroup {
        group: GroupId,
    },
    /// From format level 2 on.
    Restore(CoordinatorRestore),
    /// Removes these topics, which were deleted.
    ForgetTopics {
        topics: Vec<TopicId>,
    },
    /// Deletes groups without members that were not used for `idle_ms`.
    ExpireGroups {
        now: Timestamp,
        idle_ms: u64,
        /// Groups that must be kept, because their records are retained longer. From format level 1 on.
        kept: Vec<GroupId>,
    },
    /// Deletes those of `groups` that have been idle since that time. From format level 4 on.
    DeleteIdleGroups {
        groups: Vec<GroupId>,
        idle_since: Timestamp,
    },
    Job(JobCommand),
    /// Stores the initial offsets of a group. From format level 1 on.
    Settle {
        group: GroupId,
        settlement: Settlement,
        now: Timestamp,
    },
    /// From format level 1 on.
    Kafka {
        group: GroupId,
        command: KafkaCommand,
        now: Timestamp,
    },
    /// From format level 1 on.
    Service {
        service: ServiceType,
        command: ServiceCommand,
        now: Timestamp,
    },
    /// From format level 2 on.
    Transaction(TransactionCommand, Timestamp),
    /// From format level 2 on.
    Participant(ParticipantCommand, Timestamp),
}

/// An offset to be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetCommit {
    pub partition: PartitionId,
    /// The generation in which the member received the partition.
    pub generation: Generation,
    pub offset: Offset,
    pub metadata: String,
    /// Increases with each commit of the member. From format level 3 on.
    pub sequence: Option<u64>,
}

impl CoordinatorCommand {
    /// The consumer group, if the command is about exactly one.
    pub(super) fn group(&self) -> Option<&GroupId> {
        match self {
            Self::Join { group, .. }
            | Self::Assign { group, .. }
            | Self::Release { group, .. }
            | Self::Leave { group, .. }
            | Self::Expire { group, .. }
            | Self::CommitOffsets { group, .. }
            | Self::DeleteGroup { group }
            | Self::Settle { group, .. }
            | Self::Kafka { group, .. } => Some(group),
            Self::Participant(command, _) => Some(&command.group),
            Self::Restore(_)
            | Self::ForgetTopics { .. }
            | Self::ExpireGroups { .. }
            | Self::DeleteIdleGroups { .. }
            | Self::Job(_)
            | Self::Service { .. }
            | Self::Transaction(..) => None,
        }
    }
}
