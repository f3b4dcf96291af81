//! The commands about zones and replication factors, and their encoding. The numbers of variants and fields must never
//! change.

use flotilla_types::{NodeId, RaftGroupId, Timestamp, TopicId, TopicName};
use minicbor::{Decode, Encode};

use super::Zone;
use crate::DecodeError;
use crate::metadata::command_body::{node_ids, node_numbers, numbered, parse_name};
use crate::metadata::image::DutyImage;
use crate::metadata::{FormatLevel, NodeDuty};

/// A command that must not be proposed below [`ReplicaCommand::LEVEL`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaCommand {
    /// Registers the zone of a node, or that it has none. No replica moves.
    SetZone { node: NodeId, zone: Option<Zone> },
    /// Names the nodes on which the majority of a new group must not depend. From [`ReplicaCommand::ABSENCE_LEVEL`] on.
    SetAbsent(Vec<NodeId>),
    /// Creates a topic whose replication factor stays the same when the cluster grows.
    CreateTopic {
        name: TopicName,
        replicas: ChosenReplicas,
        config: Vec<(String, String)>,
    },
    /// Adds a partition for each list of nodes. The topic must then have `total` partitions.
    AddPartitions {
        name: TopicName,
        total: u32,
        replicas: Vec<Vec<NodeId>>,
    },
    /// Records that these topics are about to get more partitions. From [`ReplicaCommand::ANNOUNCEMENT_LEVEL`] on.
    AnnouncePartitions {
        topics: Vec<TopicId>,
        now: Timestamp,
    },
    /// Like [`ChangePlacement`](crate::metadata::MetadataCommand::ChangePlacement), together with replication factors.
    Change {
        placement_version: u64,
        duties: Vec<(NodeId, NodeDuty)>,
        moves: Vec<(RaftGroupId, Vec<NodeId>)>,
        factors: Vec<NewFactor>,
        /// See [`Zones::is_settled`](super::Zones::is_settled).
        settles_zones: bool,
    },
}

/// What the creator of a topic has chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChosenReplicas {
    /// The cluster chooses the nodes.
    Counts {
        partitions: u32,
        replication_factor: u32,
    },
    /// The same number of nodes for each partition, preferred leader first.
    Nodes(Vec<Vec<NodeId>>),
}

/// The replication factor that a topic gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewFactor {
    pub topic: TopicId,
    pub factor: u32,
    /// See [`Topic::is_factor_chosen`](crate::metadata::Topic::is_factor_chosen).
    pub is_chosen: bool,
}

impl ReplicaCommand {
    pub const LEVEL: FormatLevel = FormatLevel::new(2);
    pub const ANNOUNCEMENT_LEVEL: FormatLevel = FormatLevel::new(4);
    pub const ABSENCE_LEVEL: FormatLevel = FormatLevel::new(4);
}

#[derive(Encode, Decode)]
pub(in crate::metadata) enum ReplicaCommandBody {
    #[n(0)]
    SetZone {
        #[n(0)]
        node: u64,
        #[n(1)]
        zone: Option<String>,
    },
    #[n(1)]
    CreateTopic {
        #[n(0)]
        name: String,
        #[n(1)]
        replicas: ChosenReplicasBody,
        #[n(2)]
        config: Vec<(String, String)>,
    },
    #[n(2)]
    Change {
        #[n(0)]
        placement_version: u64,
        #[n(1)]
        duties: Vec<(u64, DutyImage)>,
        #[n(2)]
        moves: Vec<(u32, Vec<u64>)>,
        /// Topic, factor, and whether it is chosen.
        #[n(3)]
        factors: Vec<(u64, u32, bool)>,
        #[n(4)]
        settles_zones: bool,
    },
    #[n(3)]
    AddPartitions {
        #[n(0)]
        name: String,
        #[n(1)]
        total: u32,
        #[n(2)]
        replicas: Vec<Vec<u64>>,
    },
    #[n(4)]
    SetAbsent(#[n(0)] Vec<u64>),
    #[n(5)]
    AnnouncePartitions {
        #[n(0)]
        topics: Vec<u64>,
        #[n(1)]
        now_ms: i64,
    },
}

#[derive(Encode, Decode)]
pub(in crate::metadata) enum ChosenReplicasBody {
    #[n(0)]
    Counts {
        #[n(0)]
        partitions: u32,
        #[n(1)]
        replication_factor: u32,
    },
    #[n(1)]
    Nodes(#[n(0)] Vec<Vec<u64>>),
}

impl ReplicaCommandBody {
    pub(in crate::metadata) fn from_command(command: ReplicaCommand) -> Self {
        match command {
            ReplicaCommand::SetAbsent(nodes) => Self::SetAbsent(node_numbers(nodes)),
            ReplicaCommand::SetZone { node, zone } => Self::SetZone {
                node: node.get(),
                zone: zone.as_ref().map(Zone::to_string),
            },
            ReplicaCommand::CreateTopic {
                name,
                replicas,
                config,
            } => Self::CreateTopic {
                name: name.to_string(),
                replicas: replicas.into(),
                config,
            },
            ReplicaCommand::AddPartitions {
                name,
                total,
                replicas,
            } => Self::AddPartitions {
                name: name.to_string(),
                total,
                replicas: replicas.into_iter().map(node_numbers).collect(),
            },
            ReplicaCommand::AnnouncePartitions { topics, now } => Self::AnnouncePartitions {
                topics: topics.into_iter().map(TopicId::get).collect(),
                now_ms: now.as_millis(),
            },
            ReplicaCommand::Change {
                placement_version,
                duties,
                moves,
                factors,
                settles_zones,
            } => Self::Change {
                placement_version,
                duties: numbered(duties, NodeId::get, DutyImage::from),
                moves: numbered(moves, RaftGroupId::get, node_numbers),
                factors: factors
                    .iter()
                    .map(|new| (new.topic.get(), new.factor, new.is_chosen))
                    .collect(),
                settles_zones,
            },
        }
    }

    pub(in crate::metadata) fn into_command(
        self,
        what: &'static str,
    ) -> Result<ReplicaCommand, DecodeError> {
        Ok(match self {
            Self::SetAbsent(nodes) => ReplicaCommand::SetAbsent(node_ids(nodes)),
            Self::SetZone { node, zone } => ReplicaCommand::SetZone {
                node: NodeId::new(node),
                zone: Zone::decode(what, zone.as_deref())?,
            },
            Self::CreateTopic {
                name,
                replicas,
                config,
            } => ReplicaCommand::CreateTopic {
                name: parse_name(&name)?,
                replicas: replicas.into(),
                config,
            },
            Self::AddPartitions {
                name,
                total,
                replicas,
            } => ReplicaCommand::AddPartitions {
                name: parse_name(&name)?,
                total,
                replicas: replicas.into_iter().map(node_ids).collect(),
            },
            Self::AnnouncePartitions { topics, now_ms } => ReplicaCommand::AnnouncePartitions {
                topics: topics.into_iter().map(TopicId::new).collect(),
                now: Timestamp::from_millis(now_ms),
            },
            Self::Change {
                placement_version,
                duties,
                moves,
                factors,
                settles_zones,
            } => ReplicaCommand::Change {
                placement_version,
                duties: numbered(duties, NodeId::new, NodeDuty::from),
                moves: numbered(moves, RaftGroupId::new, node_ids),
                factors: factors
                    .into_iter()
                    .map(|(topic, factor, is_chosen)| NewFactor {
                        topic: TopicId::new(topic),
                        factor,
                        is_chosen,
                    })
                    .collect(),
                settles_zones,
            },
        })
    }
}

impl From<ChosenReplicas> for ChosenReplicasBody {
    fn from(chosen: ChosenReplicas) -> Self {
        match chosen {
            ChosenReplicas::Counts {
                partitions,
                replication_factor,
            } => Self::Counts {
                partitions,
                replication_factor,
            },
            ChosenReplicas::Nodes(nodes) => {
                Self::Nodes(nodes.into_iter().map(node_numbers).collect())
            }
        }
    }
}

impl From<ChosenReplicasBody> for ChosenReplicas {
    fn from(body: ChosenReplicasBody) -> Self {
        match body {
            ChosenReplicasBody::Counts {
                partitions,
                replication_factor,
            } => Self::Counts {
                partitions,
                replication_factor,
            },
            ChosenReplicasBody::Nodes(nodes) => {
                Self::Nodes(nodes.into_iter().map(node_ids).collect())
            }
        }
    }
}
