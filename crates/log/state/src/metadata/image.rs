//! Encodes the metadata state. The result is the Raft snapshot of the metadata group, and the state from which a
//! node starts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_config::{SchemaValidation, TopicConfig, TopicSubjects};
use flotilla_types::limits::TOPIC_PARTITIONS_MAX;
use flotilla_types::{
    FoundingId, Incarnation, NodeAddresses, NodeId, ProducerId, RaftGroupId, Timestamp, TopicId,
    TopicName,
};
use minicbor::{Decode, Encode};

use super::access_image::{AccessImage, contradiction};
use super::kafka_admin::{GroupSettings, read_group_id};
use super::quotas::{QuotasImage, read_principal};
use super::replicas::ZonesImage;
use super::staging::{PartImage, Staged};
use super::state::partition_id;
use super::subjects::SubjectsImage;
use super::topic::is_same_set;
use super::work::WorkImage;
use super::{
    ArchiveInfo, FormatLevel, MetadataState, Node, NodeDuty, Partition, Predecessor, Restore,
    SchemaVersion, Topic,
};
use crate::limits::{COORDINATORS, SCHEMA_VERSIONS_MAX};
use crate::recovery::RecoveryImage;
use crate::{DecodeError, wire};

const FORMAT: u8 = 1;
pub(super) const WHAT: &str = "metadata image";

#[derive(Encode, Decode)]
struct StateImage {
    #[n(0)]
    version: u64,
    #[n(1)]
    nodes: Vec<NodeImage>,
    #[n(2)]
    topics: Vec<TopicImage>,
    #[n(3)]
    next_topic: u64,
    #[n(4)]
    next_raft_group: u32,
    #[n(5)]
    next_producer: u64,
    #[n(6)]
    coordinators: Vec<PartitionImage>,
    #[n(7)]
    topics_version: u64,
    #[n(8)]
    #[cbor(default)]
    placement_version: u64,
    /// `None` if there have never been access rules or keys.
    #[n(9)]
    access: Option<AccessImage>,
    /// `None` means level 0, as before format levels existed.
    #[n(10)]
    format_level: Option<u32>,
    #[n(11)]
    founding: Option<u64>,
    #[n(12)]
    work: Option<WorkImage>,
    /// `None` if there are none. From format level 2 on.
    #[n(13)]
    recoveries: Option<Vec<RecoveryImage>>,
    #[n(14)]
    staged: Option<Vec<PartImage>>,
    #[n(15)]
    zones: Option<ZonesImage>,
    #[n(20)]
    quotas: Option<QuotasImage>,
    #[n(21)]
    group_settings: Option<Vec<(String, GroupSettings)>>,
    #[n(22)]
    first_founding: Option<u64>,
    #[n(23)]
    restore: Option<Restore>,
    /// `None` if it is empty. From format level 3 on.
    #[n(24)]
    archive_info: Option<ArchiveInfo>,
    /// Only selects defaults. Earlier releases skip it.
    #[n(25)]
    founder_level: Option<u32>,
    /// `None` if the schema registry was never used. From format level 3 on.
    #[n(26)]
    subjects: Option<SubjectsImage>,
    /// `None` if there are none. From format level 4 on.
    #[n(27)]
    absent_nodes: Option<Vec<u64>>,
    /// `None` if there are none. From format level 4 on.
    #[n(28)]
    topic_defaults: Option<Vec<(String, String)>>,
}

#[derive(Encode, Decode)]
struct NodeImage {
    #[n(0)]
    id: u64,
    #[n(1)]
    incarnation: u64,
    #[n(2)]
    client_address: String,
    #[n(3)]
    peer_address: String,
    /// `None` means active.
    #[n(4)]
    duty: Option<DutyImage>,
    #[n(5)]
    kafka_address: Option<String>,
    #[n(6)]
    kafka_external_address: Option<String>,
}

#[derive(Clone, Copy, Encode, Decode)]
#[cbor(index_only)]
pub(super) enum DutyImage {
    #[n(0)]
    Active,
    #[n(1)]
    Spare,
    #[n(2)]
    Draining,
    #[n(3)]
    Removed,
}

#[derive(Encode, Decode)]
struct TopicImage {
    #[n(0)]
    id: u64,
    #[n(1)]
    name: String,
    /// Contains every key with its value, so that a changed default does not affect existing topics.
    #[n(2)]
    config: Vec<(String, String)>,
    #[n(3)]
    replication_factor: u32,
    #[n(4)]
    partitions: Vec<PartitionImage>,
    #[n(5)]
    schemas: Vec<SchemaImage>,
    /// None is false, as before there were internal topics.
    #[n(6)]
    is_internal: Option<bool>,
    /// `None` if there are none.
    #[n(7)]
    explicit_defaults: Option<BTreeSet<String>>,
    /// `None` is false.
    #[n(8)]
    is_factor_chosen: Option<bool>,
    #[n(12)]
    creator: Option<String>,
    /// `None` if there are none.
    #[n(13)]
    kafka_settings: Option<BTreeMap<String, String>>,
    /// `None` if there are none.
    #[n(14)]
    predecessors: Option<Vec<Predecessor>>,
    /// `None` if it is off. From format level 3 on.
    #[n(15)]
    validation: Option<Vec<(String, String)>>,
    /// `None` if there are none. From format level 4 on.
    #[n(16)]
    partitions_added_at_ms: Option<Vec<i64>>,
    /// `None` if there are none. From format level 4 on.
    #[n(17)]
    subjects: Option<Vec<(String, String)>>,
}

#[derive(Encode, Decode)]
struct SchemaImage {
    #[n(0)]
    text: String,
    #[n(1)]
    created_at_ms: i64,
}

#[derive(Encode, Decode)]
struct PartitionImage {
    #[n(0)]
    raft_group: u32,
    #[n(1)]
    replicas: Vec<u64>,
    #[n(2)]
    moving_to: Option<Vec<u64>>,
}

impl MetadataState {
    /// Equal states have equal encodings.
    pub fn encode(&self) -> Vec<u8> {
        let recoveries = self.recoveries.iter().map(|one| RecoveryImage::new(one));
        let absent_nodes = self.absent_nodes.iter().map(|id| id.get());
        let image = StateImage {
            version: self.version,
            nodes: self.nodes.values().map(node_image).collect(),
            topics: self.topics.values().map(topic_image).collect(),
            next_topic: self.next_topic.get(),
            next_raft_group: self.next_raft_group.get(),
            next_producer: self.next_producer.get(),
            coordinators: self.coordinators.iter().map(partition_image).collect(),
            topics_version: self.topics_version,
            staged: self.staged.to_image(),
            placement_version: self.placement_version,
            zones: ZonesImage::unless_untouched(&self.zones),
            quotas: QuotasImage::unless_untouched(&self.quotas),
            group_settings: self.group_settings_image(),
            access: AccessImage::unless_untouched(self),
            format_level: Some(self.format_level.get()).filter(|level| *level > 0),
            founding: self.founding.map(FoundingId::get),
            founder_level: self.founder_level.map(FormatLevel::get),
            first_founding: self.first_founding.map(FoundingId::get),
            restore: self.restore.as_deref().cloned(),
            archive_info: Some(self.archive_info().clone())
                .filter(|info| *info != ArchiveInfo::default()),
            subjects: SubjectsImage::unless_untouched(&self.subjects),
            absent_nodes: (!self.absent_nodes.is_empty()).then(|| absent_nodes.collect()),
            topic_defaults: Some(Vec::from_iter(self.topic_defaults.values().clone()))
                .filter(|values| !values.is_empty()),
            work: WorkImage::unless_untouched(&self.work),
            recoveries: (!self.recoveries.is_empty()).then(|| recoveries.collect()),
        };
        wire::encode(FORMAT, &image)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let image: StateImage = wire::decode(WHAT, FORMAT, bytes)?;
        let mut state = Self {
            version: image.version,
            topics_version: image.topics_version,
            staged: Staged::restore(image.staged)?,
            placement_version: image.placement_version,
            next_topic: TopicId::new(image.next_topic),
            next_raft_group: RaftGroupId::new(image.next_raft_group),
            next_producer: ProducerId::new(image.next_producer),
            format_level: FormatLevel::new(image.format_level.unwrap_or_default()),
            founding: image.founding.map(FoundingId::new),
            founder_level: image.founder_level.map(FormatLevel::new),
            first_founding: image.first_founding.map(FoundingId::new),
            restore: image.restore.map(Arc::new),
            archive_info: image.archive_info.unwrap_or_default().into(),
            ..Self::new()
        };
        for node in image.nodes {
            let node = restore_node(node);
            ensure(
                state.nodes.insert(node.id, node).is_none(),
                "a node occurs twice",
            )?;
        }
        let absent_nodes = image.absent_nodes.into_iter().flatten();
        state.absent_nodes = absent_nodes.map(NodeId::new).collect();
        if let Some(zones) = image.zones {
            state.zones = zones.restore(WHAT)?.into();
        }
        if let Some(quotas) = image.quotas {
            state.quotas = quotas.restore(WHAT)?.into();
        }
        for (group, settings) in image.group_settings.into_iter().flatten() {
            Arc::make_mut(&mut state.group_settings).insert(read_group_id(WHAT, &group)?, settings);
        }
        let defaults = state
            .topic_defaults
            .changed(&image.topic_defaults.unwrap_or_default(), &[]);
        let defaults = defaults.map_err(|_| contradiction(WHAT, "invalid defaults of topics"))?;
        state.topic_defaults = defaults.into();
        for topic in image.topics {
            state.restore_topic(topic)?;
        }
        state.restore_coordinators(&image.coordinators)?;
        if let Some(access) = image.access {
            access.restore(&mut state)?;
        }
        if let Some(work) = image.work {
            state.work = work.restore()?.into();
        }
        if let Some(subjects) = image.subjects {
            state.subjects = subjects.restore()?.into();
        }
        for recovery in image.recoveries.into_iter().flatten() {
            let recovery = recovery.read();
            ensure(recovery.is_some(), "a recovery names an invalid group")?;
            state.recoveries.extend(recovery.map(Into::into));
        }
        Ok(state)
    }

    fn restore_coordinators(&mut self, images: &[PartitionImage]) -> Result<(), DecodeError> {
        let coordinators = images.iter().map(decode_partition);
        let coordinators: Vec<_> = coordinators.collect::<Result<_, _>>()?;
        ensure(
            coordinators.is_empty() || coordinators.len() == COORDINATORS as usize,
            "some coordinators are missing",
        )?;
        let groups: BTreeSet<_> = coordinators.iter().map(|one| one.raft_group).collect();
        let given_out = RaftGroupId::new(1)..self.next_raft_group;
        ensure(
            groups.iter().all(|group| {
                given_out.contains(group) && !self.partition_of_group.contains_key(group)
            }),
            "the raft group of a coordinator is invalid",
        )?;
        ensure(
            groups.len() == coordinators.len(),
            "two coordinators share a group",
        )?;
        self.coordinators = coordinators;
        Ok(())
    }

    fn restore_topic(&mut self, image: TopicImage) -> Result<(), DecodeError> {
        let topic = decode_topic(image)?;
        ensure(
            topic.id < self.next_topic,
            "the ID of a topic was not assigned yet",
        )?;
        for (raft_group, index) in topic.raft_groups().zip(0..) {
            ensure(
                raft_group < self.next_raft_group && raft_group != RaftGroupId::METADATA,
                "the raft group of a partition was not assigned yet",
            )?;
            let partition = partition_id(topic.id, index);
            ensure(
                self.partition_of_group
                    .insert(raft_group, partition)
                    .is_none(),
                "two partitions share a group",
            )?;
        }
        ensure(
            self.topic_by_name
                .insert(topic.name.clone(), topic.id)
                .is_none(),
            "a topic name occurs twice",
        )?;
        ensure(
            self.topics.insert(topic.id, topic).is_none(),
            "a topic id occurs twice",
        )
    }
}

pub(super) fn ensure(holds: bool, contradiction: &'static str) -> Result<(), DecodeError> {
    wire::ensure(WHAT, holds, contradiction)
}

fn node_image(node: &Node) -> NodeImage {
    NodeImage {
        id: node.id.get(),
        incarnation: node.incarnation.get(),
        client_address: node.addresses.client.clone(),
        peer_address: node.addresses.peer.clone(),
        duty: DutyImage::unless_active(node.duty),
        kafka_address: node.kafka_address.clone(),
        kafka_external_address: node.kafka_external_address.clone(),
    }
}

fn restore_node(image: NodeImage) -> Node {
    Node {
        id: NodeId::new(image.id),
        incarnation: Incarnation::new(image.incarnation),
        addresses: NodeAddresses {
            client: image.client_address,
            peer: image.peer_address,
        },
        duty: DutyImage::or_active(image.duty),
        kafka_address: image.kafka_address,
        kafka_external_address: image.kafka_external_address,
    }
}

impl DutyImage {
    /// Active nodes are encoded as `None`, as before duties existed.
    pub(super) fn unless_active(duty: NodeDuty) -> Option<Self> {
        (duty != NodeDuty::Active).then_some(duty.into())
    }

    pub(super) fn or_active(image: Option<Self>) -> NodeDuty {
        image.map_or(NodeDuty::Active, NodeDuty::from)
    }
}

impl From<NodeDuty> for DutyImage {
    fn from(duty: NodeDuty) -> Self {
        match duty {
            NodeDuty::Active => Self::Active,
            NodeDuty::Spare => Self::Spare,
            NodeDuty::Draining => Self::Draining,
            NodeDuty::Removed => Self::Removed,
        }
    }
}

impl From<DutyImage> for NodeDuty {
    fn from(image: DutyImage) -> Self {
        match image {
            DutyImage::Active => Self::Active,
            DutyImage::Spare => Self::Spare,
            DutyImage::Draining => Self::Draining,
            DutyImage::Removed => Self::Removed,
        }
    }
}

fn topic_image(topic: &Topic) -> TopicImage {
    let config = topic.config.kept_entries();
    let partitions = topic.partitions.iter().map(partition_image);
    TopicImage {
        id: topic.id.get(),
        name: topic.name.as_str().to_owned(),
        config: config.map(|(key, value)| (key.to_owned(), value)).collect(),
        replication_factor: topic.replication_factor,
        is_factor_chosen: topic.is_factor_chosen.then_some(true),
        creator: topic.creator.as_ref().map(ToString::to_string),
        partitions: partitions.collect(),
        schemas: topic.schemas.iter().map(schema_image).collect(),
        is_internal: topic.is_internal.then_some(true),
        explicit_defaults: Some(topic.explicit_defaults.clone()).filter(|keys| !keys.is_empty()),
        kafka_settings: Some(topic.kafka_settings.clone()).filter(|all| !all.is_empty()),
        validation: (topic.validation.is_on()).then(|| Vec::from_iter(topic.validation.entries())),
        subjects: (!topic.subjects.is_empty()).then(|| Vec::from_iter(topic.subjects.entries())),
        partitions_added_at_ms: (!topic.partitions_added_at.is_empty()).then(|| {
            let times = topic.partitions_added_at.iter();
            times.map(|at| at.as_millis()).collect()
        }),
        predecessors: Some(topic.predecessors.clone()).filter(|all| !all.is_empty()),
    }
}

fn schema_image(schema: &SchemaVersion) -> SchemaImage {
    SchemaImage {
        text: schema.text.to_string(),
        created_at_ms: schema.created_at.as_millis(),
    }
}

fn partition_image(partition: &Partition) -> PartitionImage {
    let numbers = |nodes: &Vec<NodeId>| nodes.iter().map(|node| node.get()).collect();
    PartitionImage {
        raft_group: partition.raft_group.get(),
        replicas: numbers(&partition.replicas),
        moving_to: partition.moving_to.as_ref().map(numbers),
    }
}

fn decode_topic(image: TopicImage) -> Result<Topic, DecodeError> {
    let contradiction = |contradiction| DecodeError::Contradiction {
        what: WHAT,
        contradiction,
    };
    let name = TopicName::parse(&image.name).map_err(|_| contradiction("invalid topic name"))?;
    let mut config = TopicConfig::default();
    for (key, value) in &image.config {
        config
            .set(key, value)
            .map_err(|_| contradiction("invalid topic configuration"))?;
    }
    ensure(
        image.partitions.len() <= TOPIC_PARTITIONS_MAX as usize,
        "a topic has too many partitions",
    )?;
    ensure(
        image.schemas.len() <= SCHEMA_VERSIONS_MAX,
        "a topic has too many schemas",
    )?;
    let schemas = image.schemas.into_iter().map(|schema| SchemaVersion {
        text: schema.text.into(),
        created_at: Timestamp::from_millis(schema.created_at_ms),
    });
    let partitions = image.partitions.iter().map(decode_partition);
    let creator = image.creator.map(|text| read_principal(WHAT, &text));
    let validation = SchemaValidation::default()
        .changed(&image.validation.unwrap_or_default(), &[])
        .map_err(|_| contradiction("invalid validation of a topic"))?;
    let subjects = TopicSubjects::default()
        .changed(&image.subjects.unwrap_or_default(), &[])
        .map_err(|_| contradiction("invalid subjects of a topic"))?;
    Ok(Topic {
        validation,
        subjects,
        id: TopicId::new(image.id),
        name,
        config,
        explicit_defaults: image.explicit_defaults.unwrap_or_default(),
        kafka_settings: image.kafka_settings.unwrap_or_default(),
        replication_factor: image.replication_factor,
        is_factor_chosen: image.is_factor_chosen.unwrap_or_default(),
        creator: creator.transpose()?,
        partitions_added_at: image
            .partitions_added_at_ms
            .into_iter()
            .flatten()
            .map(Timestamp::from_millis)
            .collect(),
        predecessors: image.predecessors.unwrap_or_default(),
        partitions: partitions.collect::<Result<_, _>>()?,
        schemas: schemas.collect(),
        is_internal: image.is_internal.unwrap_or_default(),
    })
}

fn decode_partition(image: &PartitionImage) -> Result<Partition, DecodeError> {
    let replicas = decode_replicas(&image.replicas)?;
    let moving_to = image
        .moving_to
        .as_deref()
        .map(decode_replicas)
        .transpose()?;
    ensure(
        moving_to
            .as_ref()
            .is_none_or(|to| !is_same_set(to, &replicas)),
        "the target of a move equals the current replicas",
    )?;
    Ok(Partition {
        raft_group: RaftGroupId::new(image.raft_group),
        replicas,
        moving_to,
    })
}

fn decode_replicas(numbers: &[u64]) -> Result<Vec<NodeId>, DecodeError> {
    let replicas: Vec<_> = numbers.iter().copied().map(NodeId::new).collect();
    let distinct: BTreeSet<_> = replicas.iter().collect();
    ensure(!replicas.is_empty(), "a partition has no replica")?;
    ensure(
        distinct.len() == replicas.len(),
        "a partition has two replicas on one node",
    )?;
    Ok(replicas)
}
