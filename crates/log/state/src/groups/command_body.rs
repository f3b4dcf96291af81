//! The encoding of the commands of a coordinator in a log entry: a format byte, followed by CBOR. The numbers
//! of variants and fields must never change.

use flotilla_types::{Generation, GroupId, MemberId, Offset, PartitionId, Timestamp, TopicId};
use minicbor::{Decode, Encode};

use super::bodies::{
    HoldingBody, InterestBody, PartitionBody, SubscriptionBody, group_id, member_id, partition_id,
    service_type,
};
use super::jobs::JobCommandBody;
use super::kafka::KafkaCommand;
use super::services::ServiceCommand;
use super::transactions::{ParticipantCommand, TransactionCommand};
use super::{CoordinatorCommand, CoordinatorRestore, OffsetCommit, Settlement};
use crate::{DecodeError, wire};

const FORMAT: u8 = 1;
const WHAT: &str = "coordinator command";

#[derive(Encode, Decode)]
enum CommandBody {
    #[n(0)]
    Join {
        #[n(0)]
        group: String,
        #[n(1)]
        member: String,
        #[n(2)]
        client_name: String,
        #[n(3)]
        session_timeout_ms: u32,
        #[n(4)]
        subscription: SubscriptionBody,
        #[n(5)]
        now_ms: i64,
    },
    #[n(1)]
    Assign {
        #[n(0)]
        group: String,
        #[n(1)]
        based_on: u64,
        #[n(2)]
        targets: Vec<TargetBody>,
        #[n(3)]
        now_ms: i64,
    },
    #[n(2)]
    Release {
        #[n(0)]
        group: String,
        #[n(1)]
        member: String,
        #[n(2)]
        partitions: Vec<HoldingBody>,
        #[n(3)]
        now_ms: i64,
    },
    #[n(3)]
    Leave {
        #[n(0)]
        group: String,
        #[n(1)]
        member: String,
        #[n(2)]
        now_ms: i64,
    },
    #[n(4)]
    Expire {
        #[n(0)]
        group: String,
        #[n(1)]
        member: String,
        #[n(2)]
        joined: u64,
        #[n(3)]
        now_ms: i64,
    },
    #[n(5)]
    CommitOffsets {
        #[n(0)]
        group: String,
        #[n(1)]
        member: Option<String>,
        #[n(2)]
        commits: Vec<CommitBody>,
        #[n(3)]
        now_ms: i64,
    },
    #[n(6)]
    DeleteGroup {
        #[n(0)]
        group: String,
    },
    #[n(7)]
    ForgetTopics {
        #[n(0)]
        topics: Vec<u64>,
    },
    #[n(8)]
    ExpireGroups {
        #[n(0)]
        now_ms: i64,
        #[n(1)]
        idle_ms: u64,
        /// `None` means an empty list.
        #[n(2)]
        kept: Option<Vec<String>>,
    },
    #[n(9)]
    Job(#[n(0)] JobCommandBody),
    #[n(10)]
    Settle {
        #[n(0)]
        group: String,
        #[n(1)]
        offsets: Vec<(u64, u32, u64)>,
        #[n(2)]
        topics: Vec<(u64, u32)>,
        #[n(3)]
        interests: Vec<InterestBody>,
        #[n(4)]
        now_ms: i64,
    },
    #[n(11)]
    Kafka {
        #[n(0)]
        group: String,
        #[n(1)]
        command: KafkaCommand,
        #[n(2)]
        now_ms: i64,
    },
    #[n(12)]
    Service(#[n(0)] String, #[n(1)] ServiceCommand, #[n(2)] i64),
    #[n(13)]
    Transaction(#[n(0)] TransactionCommand, #[n(1)] i64),
    #[n(14)]
    Participant(#[n(0)] ParticipantCommand, #[n(1)] i64),
    #[n(15)]
    Restore(#[n(0)] CoordinatorRestore),
    #[n(16)]
    DeleteIdleGroups(#[n(0)] Vec<String>, #[n(1)] i64),
}

#[derive(Encode, Decode)]
struct TargetBody {
    #[n(0)]
    member: String,
    #[n(1)]
    partitions: Vec<PartitionBody>,
}

#[derive(Encode, Decode)]
struct CommitBody {
    #[n(0)]
    topic: u64,
    #[n(1)]
    index: u32,
    #[n(2)]
    generation: u64,
    #[n(3)]
    offset: u64,
    #[n(4)]
    metadata: String,
    #[n(5)]
    sequence: Option<u64>,
}

impl CoordinatorCommand {
    pub fn encode(&self) -> Vec<u8> {
        wire::encode(FORMAT, &CommandBody::from_command(self.clone()))
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        wire::decode::<CommandBody>(WHAT, FORMAT, bytes)?.into_command()
    }
}

impl CommandBody {
    #[expect(clippy::too_many_lines, reason = "each command is one arm")]
    fn from_command(command: CoordinatorCommand) -> Self {
        match command {
            CoordinatorCommand::Join {
                group,
                member,
                client_name,
                session_timeout_ms,
                subscription,
                now,
            } => Self::Join {
                group: group.to_string(),
                member: member.to_string(),
                client_name,
                session_timeout_ms,
                subscription: SubscriptionBody::new(&subscription),
                now_ms: now.as_millis(),
            },
            CoordinatorCommand::Assign {
                group,
                based_on,
                targets,
                now,
            } => Self::Assign {
                group: group.to_string(),
                based_on,
                targets: targets
                    .iter()
                    .map(|(member, partitions)| TargetBody::new(member, partitions))
                    .collect(),
                now_ms: now.as_millis(),
            },
            CoordinatorCommand::Release {
                group,
                member,
                partitions,
                now,
            } => Self::Release {
                group: group.to_string(),
                member: member.to_string(),
                partitions: partitions
                    .into_iter()
                    .map(|(partition, since)| HoldingBody::new(partition, since))
                    .collect(),
                now_ms: now.as_millis(),
            },
            CoordinatorCommand::Leave { group, member, now } => Self::Leave {
                group: group.to_string(),
                member: member.to_string(),
                now_ms: now.as_millis(),
            },
            CoordinatorCommand::Expire {
                group,
                member,
                joined,
                now,
            } => Self::Expire {
                group: group.to_string(),
                member: member.to_string(),
                joined,
                now_ms: now.as_millis(),
            },
            CoordinatorCommand::CommitOffsets {
                group,
                member,
                commits,
                now,
            } => Self::CommitOffsets {
                group: group.to_string(),
                member: member.map(|member| member.to_string()),
                commits: commits.into_iter().map(CommitBody::new).collect(),
                now_ms: now.as_millis(),
            },
            CoordinatorCommand::DeleteGroup { group } => Self::DeleteGroup {
                group: group.to_string(),
            },
            CoordinatorCommand::ForgetTopics { topics } => Self::ForgetTopics {
                topics: topics.into_iter().map(TopicId::get).collect(),
            },
            CoordinatorCommand::DeleteIdleGroups { groups, idle_since } => {
                Self::DeleteIdleGroups(group_names(&groups), idle_since.as_millis())
            }
            CoordinatorCommand::ExpireGroups { now, idle_ms, kept } => Self::ExpireGroups {
                now_ms: now.as_millis(),
                idle_ms,
                kept: (!kept.is_empty()).then(|| group_names(&kept)),
            },
            CoordinatorCommand::Kafka {
                group,
                command,
                now,
            } => Self::Kafka {
                group: group.to_string(),
                command,
                now_ms: now.as_millis(),
            },
            CoordinatorCommand::Service {
                service,
                command,
                now,
            } => Self::Service(service.to_string(), command, now.as_millis()),
            CoordinatorCommand::Restore(restore) => Self::Restore(restore),
            CoordinatorCommand::Transaction(command, now) => {
                Self::Transaction(command, now.as_millis())
            }
            CoordinatorCommand::Participant(command, now) => {
                Self::Participant(command, now.as_millis())
            }
            CoordinatorCommand::Job(command) => Self::Job(JobCommandBody::from_command(command)),
            CoordinatorCommand::Settle {
                group,
                settlement,
                now,
            } => Self::Settle {
                group: group.to_string(),
                offsets: settlement
                    .offsets
                    .iter()
                    .map(|&(partition, offset)| settled_numbers(partition, offset))
                    .collect(),
                topics: numbered(settlement.topics, TopicId::get),
                interests: settlement
                    .interests
                    .iter()
                    .map(|(interest, next)| InterestBody::new(interest, *next))
                    .collect(),
                now_ms: now.as_millis(),
            },
        }
    }

    #[expect(clippy::too_many_lines, reason = "each command is one arm")]
    fn into_command(self) -> Result<CoordinatorCommand, DecodeError> {
        Ok(match self {
            Self::Join {
                group,
                member,
                client_name,
                session_timeout_ms,
                subscription,
                now_ms,
            } => CoordinatorCommand::Join {
                group: group_id(WHAT, &group)?,
                member: member_id(WHAT, &member)?,
                client_name,
                session_timeout_ms,
                subscription: subscription.read(WHAT)?,
                now: Timestamp::from_millis(now_ms),
            },
            Self::Assign {
                group,
                based_on,
                targets,
                now_ms,
            } => CoordinatorCommand::Assign {
                group: group_id(WHAT, &group)?,
                based_on,
                targets: targets
                    .iter()
                    .map(TargetBody::read)
                    .collect::<Result<_, _>>()?,
                now: Timestamp::from_millis(now_ms),
            },
            Self::Release {
                group,
                member,
                partitions,
                now_ms,
            } => CoordinatorCommand::Release {
                group: group_id(WHAT, &group)?,
                member: member_id(WHAT, &member)?,
                partitions: partitions.iter().map(HoldingBody::read).collect(),
                now: Timestamp::from_millis(now_ms),
            },
            Self::Leave {
                group,
                member,
                now_ms,
            } => CoordinatorCommand::Leave {
                group: group_id(WHAT, &group)?,
                member: member_id(WHAT, &member)?,
                now: Timestamp::from_millis(now_ms),
            },
            Self::Expire {
                group,
                member,
                joined,
                now_ms,
            } => CoordinatorCommand::Expire {
                group: group_id(WHAT, &group)?,
                member: member_id(WHAT, &member)?,
                joined,
                now: Timestamp::from_millis(now_ms),
            },
            Self::CommitOffsets {
                group,
                member,
                commits,
                now_ms,
            } => CoordinatorCommand::CommitOffsets {
                group: group_id(WHAT, &group)?,
                member: member.map(|member| member_id(WHAT, &member)).transpose()?,
                commits: commits.into_iter().map(CommitBody::read).collect(),
                now: Timestamp::from_millis(now_ms),
            },
            Self::DeleteGroup { group } => CoordinatorCommand::DeleteGroup {
                group: group_id(WHAT, &group)?,
            },
            Self::ForgetTopics { topics } => CoordinatorCommand::ForgetTopics {
                topics: topics.into_iter().map(TopicId::new).collect(),
            },
            Self::ExpireGroups {
                now_ms,
                idle_ms,
                kept,
            } => CoordinatorCommand::ExpireGroups {
                now: Timestamp::from_millis(now_ms),
                idle_ms,
                kept: group_ids(&kept.unwrap_or_default())?,
            },
            Self::DeleteIdleGroups(groups, since_ms) => CoordinatorCommand::DeleteIdleGroups {
                groups: group_ids(&groups)?,
                idle_since: Timestamp::from_millis(since_ms),
            },
            Self::Kafka {
                group,
                command,
                now_ms,
            } => CoordinatorCommand::Kafka {
                group: group_id(WHAT, &group)?,
                command,
                now: Timestamp::from_millis(now_ms),
            },
            Self::Service(service, command, now_ms) => CoordinatorCommand::Service {
                service: service_type(WHAT, &service)?,
                command,
                now: Timestamp::from_millis(now_ms),
            },
            Self::Restore(restore) => CoordinatorCommand::Restore(restore),
            Self::Transaction(command, now_ms) => {
                CoordinatorCommand::Transaction(command, Timestamp::from_millis(now_ms))
            }
            Self::Participant(command, now_ms) => {
                CoordinatorCommand::Participant(command, Timestamp::from_millis(now_ms))
            }
            Self::Job(command) => CoordinatorCommand::Job(command.into_command(WHAT)?),
            Self::Settle {
                group,
                offsets,
                topics,
                interests,
                now_ms,
            } => CoordinatorCommand::Settle {
                group: group_id(WHAT, &group)?,
                settlement: Settlement {
                    offsets: offsets
                        .iter()
                        .map(|&(topic, index, offset)| read_settled(topic, index, offset))
                        .collect(),
                    topics: numbered(topics, TopicId::new),
                    interests: interests
                        .into_iter()
                        .map(|interest| interest.read(WHAT))
                        .collect::<Result<_, _>>()?,
                },
                now: Timestamp::from_millis(now_ms),
            },
        })
    }
}

fn settled_numbers(partition: PartitionId, offset: Offset) -> (u64, u32, u64) {
    (partition.topic.get(), partition.index.get(), offset.get())
}

fn read_settled(topic: u64, index: u32, offset: u64) -> (PartitionId, Offset) {
    (partition_id(topic, index), Offset::new(offset))
}

/// Converts the topic of each count with `topic`.
fn numbered<A, B>(counts: Vec<(A, u32)>, topic: impl Fn(A) -> B) -> Vec<(B, u32)> {
    let counts = counts.into_iter();
    counts.map(|(of, count)| (topic(of), count)).collect()
}

impl TargetBody {
    fn new(member: &MemberId, partitions: &[PartitionId]) -> Self {
        let partitions = partitions.iter().copied().map(PartitionBody::new);
        Self {
            member: member.to_string(),
            partitions: partitions.collect(),
        }
    }

    fn read(&self) -> Result<(MemberId, Vec<PartitionId>), DecodeError> {
        let partitions = self.partitions.iter().map(PartitionBody::read);
        Ok((member_id(WHAT, &self.member)?, partitions.collect()))
    }
}

impl CommitBody {
    fn new(commit: OffsetCommit) -> Self {
        Self {
            topic: commit.partition.topic.get(),
            index: commit.partition.index.get(),
            generation: commit.generation.get(),
            offset: commit.offset.get(),
            metadata: commit.metadata,
            sequence: commit.sequence,
        }
    }

    fn read(self) -> OffsetCommit {
        OffsetCommit {
            partition: partition_id(self.topic, self.index),
            generation: Generation::new(self.generation),
            offset: Offset::new(self.offset),
            metadata: self.metadata,
            sequence: self.sequence,
        }
    }
}

fn group_names(groups: &[GroupId]) -> Vec<String> {
    groups.iter().map(GroupId::to_string).collect()
}

fn group_ids(names: &[String]) -> Result<Vec<GroupId>, DecodeError> {
    names.iter().map(|name| group_id(WHAT, name)).collect()
}
