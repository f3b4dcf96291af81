//! The encoding of metadata commands in a log entry: a format byte, followed by CBOR. The numbers of variants and fields
//! must never change.

use flotilla_types::{
    FoundingId, Incarnation, Lineage, NodeAddresses, NodeId, RaftGroupId, Timestamp, TopicName,
};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::access_image::{KeyImage, read_key_name, read_rules, rule_texts};
use super::command::{FORMAT, WHAT};
use super::image::DutyImage;
use super::kafka_admin::KafkaAdminBody;
use super::quotas::{OnBehalfBody, QuotaUpdateBody};
use super::replicas::ReplicaCommandBody;
use super::staging::PartImage;
use super::work::WorkCommandBody;
use super::{
    ArchiveInfoCommand, FormatLevel, MetadataCommand, NodeDuty, RestoreCommand, SubjectCommand,
};
use crate::{DecodeError, wire};

#[derive(Encode, Decode)]
pub(super) enum CommandBody {
    #[n(0)]
    RegisterNode {
        #[n(0)]
        id: u64,
        #[n(1)]
        starts: Vec<u64>,
        #[n(2)]
        client_address: String,
        #[n(3)]
        peer_address: String,
        /// `None` means active.
        #[n(4)]
        duty_if_new: Option<DutyImage>,
        /// `None` means level 0, as before format levels existed.
        #[n(5)]
        format_level: Option<u32>,
    },
    #[n(1)]
    CreateTopic {
        #[n(0)]
        name: String,
        #[n(1)]
        partitions: u32,
        #[n(2)]
        replication_factor: u32,
        #[n(3)]
        config: Vec<(String, String)>,
        /// None is false, as before there were internal topics.
        #[n(4)]
        is_internal: Option<bool>,
    },
    #[n(2)]
    AlterTopic {
        #[n(0)]
        name: String,
        #[n(1)]
        set: Vec<(String, String)>,
        #[n(2)]
        unset: Vec<String>,
    },
    #[n(3)]
    AddPartitions {
        #[n(0)]
        name: String,
        #[n(1)]
        total: u32,
    },
    #[n(4)]
    DeleteTopic {
        #[n(0)]
        name: String,
    },
    #[n(5)]
    AllocateProducerIds {
        #[n(0)]
        count: u32,
    },
    #[n(6)]
    CreateCoordinators {
        #[n(0)]
        replication_factor: u32,
    },
    #[n(7)]
    RegisterSchema {
        #[n(0)]
        name: String,
        #[n(1)]
        latest_version: u32,
        #[n(2)]
        schema: String,
        #[n(3)]
        now_ms: i64,
    },
    #[n(8)]
    Together {
        #[n(0)]
        topics_version: u64,
        /// Each command is encoded separately. Commands can therefore not be nested, regardless of the input.
        #[n(1)]
        commands: Vec<ByteVec>,
    },
    #[n(9)]
    ChangePlacement {
        #[n(0)]
        placement_version: u64,
        #[n(1)]
        duties: Vec<(u64, DutyImage)>,
        #[n(2)]
        moves: Vec<(u32, Vec<u64>)>,
    },
    #[n(10)]
    FinishMove {
        #[n(0)]
        raft_group: u32,
        #[n(1)]
        replicas: Vec<u64>,
    },
    #[n(11)]
    ChangeAccess {
        #[n(0)]
        grant: Vec<String>,
        #[n(1)]
        revoke: Vec<String>,
    },
    #[n(12)]
    AddKey {
        #[n(0)]
        key: KeyImage,
    },
    #[n(13)]
    RemoveKey {
        #[n(0)]
        name: String,
    },
    #[n(14)]
    RaiseFormatLevel {
        #[n(0)]
        level: u32,
        #[n(1)]
        founding: u64,
    },
    #[n(15)]
    Work(#[n(0)] WorkCommandBody),
    #[n(16)]
    SetKafkaAddress {
        #[n(0)]
        id: u64,
        #[n(1)]
        address: Option<String>,
        #[n(2)]
        external: Option<String>,
    },
    #[n(18)]
    Part(#[n(0)] PartImage),
    #[n(19)]
    Replicas(#[n(0)] ReplicaCommandBody),
    #[n(24)]
    Quotas(#[n(0)] Vec<QuotaUpdateBody>),
    #[n(25)]
    OnBehalf(#[n(0)] OnBehalfBody),
    #[n(30)]
    KafkaAdmin(#[n(0)] KafkaAdminBody),
    #[n(31)]
    Restore(#[n(0)] RestoreCommand),
    #[n(32)]
    ArchiveInfo(#[n(0)] ArchiveInfoCommand),
    #[n(33)]
    Subjects(#[n(0)] SubjectCommand),
    #[n(35)]
    AlterTopicDefaults(#[n(0)] Vec<(String, String)>, #[n(1)] Vec<String>),
    #[n(36)]
    ReplaceKey(#[n(0)] Box<KeyImage>, #[n(1)] Box<KeyImage>),
}

impl CommandBody {
    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub(super) fn from_command(command: MetadataCommand) -> Self {
        let text = |name: TopicName| name.as_str().to_owned();
        match command {
            MetadataCommand::RegisterNode {
                id,
                lineage,
                addresses,
                duty_if_new,
                format_level,
            } => Self::RegisterNode {
                id: id.get(),
                starts: lineage.starts().iter().map(|start| start.get()).collect(),
                client_address: addresses.client,
                peer_address: addresses.peer,
                duty_if_new: DutyImage::unless_active(duty_if_new),
                format_level: Some(format_level.get()).filter(|level| *level > 0),
            },
            MetadataCommand::CreateTopic {
                name,
                partitions,
                replication_factor,
                config,
                is_internal,
            } => Self::CreateTopic {
                name: text(name),
                partitions,
                replication_factor,
                config,
                is_internal: is_internal.then_some(true),
            },
            MetadataCommand::AlterTopic { name, set, unset } => Self::AlterTopic {
                name: text(name),
                set,
                unset,
            },
            MetadataCommand::AddPartitions { name, total } => Self::AddPartitions {
                name: text(name),
                total,
            },
            MetadataCommand::DeleteTopic { name } => Self::DeleteTopic { name: text(name) },
            MetadataCommand::AllocateProducerIds { count } => Self::AllocateProducerIds { count },
            MetadataCommand::CreateCoordinators { replication_factor } => {
                Self::CreateCoordinators { replication_factor }
            }
            MetadataCommand::RegisterSchema {
                name,
                latest_version,
                schema,
                now,
            } => Self::RegisterSchema {
                name: text(name),
                latest_version,
                schema: schema.to_string(),
                now_ms: now.as_millis(),
            },
            MetadataCommand::Together {
                topics_version,
                commands,
            } => Self::Together {
                topics_version,
                commands: commands.iter().map(|one| one.encode().into()).collect(),
            },
            MetadataCommand::Part(part) => Self::Part(PartImage::of(&part)),
            MetadataCommand::Quotas(updates) => {
                Self::Quotas(updates.iter().map(QuotaUpdateBody::of).collect())
            }
            MetadataCommand::OnBehalf(command) => Self::OnBehalf(OnBehalfBody::of(&command)),
            MetadataCommand::ChangePlacement {
                placement_version,
                duties,
                moves,
            } => Self::ChangePlacement {
                placement_version,
                duties: numbered(duties, NodeId::get, DutyImage::from),
                moves: numbered(moves, RaftGroupId::get, node_numbers),
            },
            MetadataCommand::Replicas(command) => {
                Self::Replicas(ReplicaCommandBody::from_command(command))
            }
            MetadataCommand::FinishMove {
                raft_group,
                replicas,
            } => Self::FinishMove {
                raft_group: raft_group.get(),
                replicas: node_numbers(replicas),
            },
            MetadataCommand::ChangeAccess { grant, revoke } => Self::ChangeAccess {
                grant: rule_texts(&grant),
                revoke: rule_texts(&revoke),
            },
            MetadataCommand::KafkaAdmin(command) => Self::KafkaAdmin(KafkaAdminBody::of(command)),
            MetadataCommand::Restore(command) => Self::Restore(command),
            MetadataCommand::ArchiveInfo(command) => Self::ArchiveInfo(command),
            MetadataCommand::Subjects(command) => Self::Subjects(command),
            MetadataCommand::AlterTopicDefaults { set, unset } => {
                Self::AlterTopicDefaults(set, unset)
            }
            MetadataCommand::AddKey { key } => Self::AddKey {
                key: KeyImage::of(&key),
            },
            MetadataCommand::ReplaceKey { before, after } => Self::ReplaceKey(
                Box::new(KeyImage::of(&before)),
                Box::new(KeyImage::of(&after)),
            ),
            MetadataCommand::RemoveKey { name } => Self::RemoveKey {
                name: name.as_str().to_owned(),
            },
            MetadataCommand::RaiseFormatLevel { level, founding } => Self::RaiseFormatLevel {
                level: level.get(),
                founding: founding.get(),
            },
            MetadataCommand::Work(command) => Self::Work(WorkCommandBody::from_command(command)),
            MetadataCommand::SetKafkaAddress {
                id,
                address,
                external,
            } => Self::SetKafkaAddress {
                id: id.get(),
                address,
                external,
            },
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub(super) fn into_command(self) -> Result<MetadataCommand, DecodeError> {
        Ok(match self {
            Self::RegisterNode {
                id,
                starts,
                client_address,
                peer_address,
                duty_if_new,
                format_level,
            } => MetadataCommand::RegisterNode {
                id: NodeId::new(id),
                lineage: decode_lineage(&starts)?,
                addresses: NodeAddresses {
                    client: client_address,
                    peer: peer_address,
                },
                duty_if_new: DutyImage::or_active(duty_if_new),
                format_level: FormatLevel::new(format_level.unwrap_or_default()),
            },
            Self::CreateTopic {
                name,
                partitions,
                replication_factor,
                config,
                is_internal,
            } => MetadataCommand::CreateTopic {
                name: parse_name(&name)?,
                partitions,
                replication_factor,
                config,
                is_internal: is_internal.unwrap_or_default(),
            },
            Self::AlterTopic { name, set, unset } => MetadataCommand::AlterTopic {
                name: parse_name(&name)?,
                set,
                unset,
            },
            Self::AddPartitions { name, total } => MetadataCommand::AddPartitions {
                name: parse_name(&name)?,
                total,
            },
            Self::DeleteTopic { name } => MetadataCommand::DeleteTopic {
                name: parse_name(&name)?,
            },
            Self::AllocateProducerIds { count } => MetadataCommand::AllocateProducerIds { count },
            Self::CreateCoordinators { replication_factor } => {
                MetadataCommand::CreateCoordinators { replication_factor }
            }
            Self::RegisterSchema {
                name,
                latest_version,
                schema,
                now_ms,
            } => MetadataCommand::RegisterSchema {
                name: parse_name(&name)?,
                latest_version,
                schema: schema.into(),
                now: Timestamp::from_millis(now_ms),
            },
            Self::Together {
                topics_version,
                commands,
            } => MetadataCommand::Together {
                topics_version,
                commands: read_together(&commands)?,
            },
            Self::Part(part) => MetadataCommand::Part(part.restore()?),
            Self::Quotas(updates) => MetadataCommand::Quotas(QuotaUpdateBody::read_all(updates)?),
            Self::OnBehalf(body) => MetadataCommand::OnBehalf(Box::new(body.read()?)),
            Self::ChangePlacement {
                placement_version,
                duties,
                moves,
            } => MetadataCommand::ChangePlacement {
                placement_version,
                duties: numbered(duties, NodeId::new, NodeDuty::from),
                moves: numbered(moves, RaftGroupId::new, node_ids),
            },
            Self::Replicas(command) => MetadataCommand::Replicas(command.into_command(WHAT)?),
            Self::FinishMove {
                raft_group,
                replicas,
            } => MetadataCommand::FinishMove {
                raft_group: RaftGroupId::new(raft_group),
                replicas: node_ids(replicas),
            },
            Self::ChangeAccess { grant, revoke } => MetadataCommand::ChangeAccess {
                grant: read_rules(WHAT, &grant)?,
                revoke: read_rules(WHAT, &revoke)?,
            },
            Self::KafkaAdmin(body) => MetadataCommand::KafkaAdmin(body.read(WHAT)?),
            Self::Restore(command) => MetadataCommand::Restore(command),
            Self::ArchiveInfo(command) => MetadataCommand::ArchiveInfo(command),
            Self::Subjects(command) => MetadataCommand::Subjects(command),
            Self::AlterTopicDefaults(set, unset) => {
                MetadataCommand::AlterTopicDefaults { set, unset }
            }
            Self::AddKey { key } => MetadataCommand::AddKey {
                key: key.read(WHAT)?,
            },
            Self::ReplaceKey(before, after) => MetadataCommand::ReplaceKey {
                before: Box::new(before.read(WHAT)?),
                after: Box::new(after.read(WHAT)?),
            },
            Self::RemoveKey { name } => MetadataCommand::RemoveKey {
                name: read_key_name(WHAT, &name)?,
            },
            Self::RaiseFormatLevel { level, founding } => MetadataCommand::RaiseFormatLevel {
                level: FormatLevel::new(level),
                founding: FoundingId::new(founding),
            },
            Self::Work(command) => MetadataCommand::Work(command.into_command(WHAT)?),
            Self::SetKafkaAddress {
                id,
                address,
                external,
            } => MetadataCommand::SetKafkaAddress {
                id: NodeId::new(id),
                address,
                external,
            },
        })
    }
}

pub(super) fn numbered<A, B, C, D>(
    pairs: Vec<(A, B)>,
    left: impl Fn(A) -> C,
    right: impl Fn(B) -> D,
) -> Vec<(C, D)> {
    let pairs = pairs.into_iter();
    pairs.map(|(a, b)| (left(a), right(b))).collect()
}

pub(super) fn node_numbers(nodes: Vec<NodeId>) -> Vec<u64> {
    nodes.into_iter().map(NodeId::get).collect()
}

pub(super) fn node_ids(numbers: Vec<u64>) -> Vec<NodeId> {
    numbers.into_iter().map(NodeId::new).collect()
}

pub(super) fn read_together(commands: &[ByteVec]) -> Result<Vec<MetadataCommand>, DecodeError> {
    let read = |bytes: &ByteVec| {
        let body: CommandBody = wire::decode(WHAT, FORMAT, bytes)?;
        if matches!(
            body,
            CommandBody::Together { .. } | CommandBody::Part(_) | CommandBody::OnBehalf(_)
        ) {
            return Err(DecodeError::Contradiction {
                what: WHAT,
                contradiction: "combined commands are nested",
            });
        }
        body.into_command()
    };
    commands.iter().map(read).collect()
}

fn decode_lineage(starts: &[u64]) -> Result<Lineage, DecodeError> {
    let starts = starts.iter().map(|start| Incarnation::new(*start));
    Lineage::from_starts(starts.collect()).ok_or(DecodeError::Contradiction {
        what: WHAT,
        contradiction: "the starts of a node are out of order",
    })
}

/// Names were validated before they were proposed, so an invalid name means damage.
pub(super) fn parse_name(text: &str) -> Result<TopicName, DecodeError> {
    TopicName::parse(text).map_err(|_| DecodeError::Contradiction {
        what: WHAT,
        contradiction: "invalid topic name",
    })
}
