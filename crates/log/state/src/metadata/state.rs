//! The replicated state of the metadata group, with functions to read it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_config::TopicDefaults;
use flotilla_types::{
    FoundingId, GroupId, NodeId, PartitionId, PartitionIndex, ProducerId, RaftGroupId, SubjectName,
    TopicId, TopicName, partition_of_key,
};

use super::staging::Staged;
use super::totals::Totals;
use super::{
    ArchiveInfo, FormatLevel, GroupSettings, Node, NodeDuty, Partition, QuotaTable, Restore,
    SubjectTable, Topic, WorkTable, Zones,
};
use crate::access::{AccessKeys, AccessRules, ResourceKind};
use crate::limits::COORDINATORS;
use crate::recovery::Recovery;
use crate::shared_map::SharedMap;

/// The metadata of the cluster. All nodes have the same state after the same entries. Initially it is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataState {
    pub(super) version: u64,
    pub(super) topics_version: u64,
    pub(super) placement_version: u64,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    pub(super) zones: Arc<Zones>,
    pub(super) absent_nodes: BTreeSet<NodeId>,
    pub(super) topics: SharedMap<TopicId, Topic, Totals>,
    pub(super) topic_defaults: Arc<TopicDefaults>,
    pub(super) next_topic: TopicId,
    pub(super) next_raft_group: RaftGroupId,
    pub(super) next_producer: ProducerId,
    /// Either empty, or exactly [`COORDINATORS`](crate::limits::COORDINATORS) elements.
    pub(super) coordinators: Vec<Partition>,
    pub(super) staged: Staged,
    pub(super) format_level: FormatLevel,
    /// Set before the first node registers. A cluster of an earlier release gets it with format level 1.
    pub(super) founding: Option<FoundingId>,
    /// The format level that the first node supported when it registered. `None` if that was below 3.
    pub(super) founder_level: Option<FormatLevel>,
    pub(super) access_version: u64,
    /// Shared, because the whole state is copied for readers.
    pub(super) access_rules: Arc<AccessRules>,
    pub(super) access_keys: Arc<AccessKeys>,
    pub(super) quotas: Arc<QuotaTable>,
    pub(super) group_settings: Arc<BTreeMap<GroupId, GroupSettings>>,
    pub(super) work: Arc<WorkTable>,
    pub(super) recoveries: Vec<Arc<Recovery>>,
    /// The founding ID before the first recovery, if there was one.
    pub(super) first_founding: Option<FoundingId>,
    pub(super) restore: Option<Arc<Restore>>,
    pub(super) archive_info: Arc<ArchiveInfo>,
    pub(super) subjects: Arc<SubjectTable>,
    /// Derived from `topics`, as is `partition_of_group`.
    pub(super) topic_by_name: SharedMap<TopicName, TopicId>,
    pub(super) partition_of_group: SharedMap<RaftGroupId, PartitionId>,
}

impl Default for MetadataState {
    fn default() -> Self {
        Self::new()
    }
}

impl MetadataState {
    pub fn new() -> Self {
        Self {
            version: 0,
            topics_version: 0,
            placement_version: 0,
            nodes: BTreeMap::new(),
            zones: Arc::default(),
            absent_nodes: BTreeSet::new(),
            topics: SharedMap::new(),
            topic_defaults: Arc::default(),
            next_topic: TopicId::new(1),
            next_raft_group: RaftGroupId::new(RaftGroupId::METADATA.get() + 1),
            next_producer: ProducerId::new(0),
            coordinators: Vec::new(),
            staged: Staged::default(),
            format_level: FormatLevel::default(),
            founding: None,
            founder_level: None,
            access_version: 0,
            access_rules: Arc::default(),
            access_keys: Arc::default(),
            quotas: Arc::default(),
            group_settings: Arc::default(),
            work: Arc::default(),
            recoveries: Vec::new(),
            first_founding: None,
            restore: None,
            archive_info: Arc::default(),
            subjects: Arc::default(),
            topic_by_name: SharedMap::new(),
            partition_of_group: SharedMap::new(),
        }
    }

    /// Increases with every command that has an effect. Equal versions mean equal states.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Increases with every change of a topic, its configuration or its schema.
    pub fn topics_version(&self) -> u64 {
        self.topics_version
    }

    /// Increases with every change of the input of the planner: the existing nodes, their duties and zones, and the
    /// target replicas of each group.
    pub fn placement_version(&self) -> u64 {
        self.placement_version
    }

    /// Increases with every change of access rules, keys or quotas. Cached decisions are valid for one version.
    pub fn access_version(&self) -> u64 {
        self.access_version
    }

    /// The nodes that were down when groups were last placed.
    pub fn absent_nodes(&self) -> &BTreeSet<NodeId> {
        &self.absent_nodes
    }

    /// The format level that every node supports. Commands and messages up to this level may be used.
    pub fn format_level(&self) -> FormatLevel {
        self.format_level
    }

    /// Whether a release with format level 3 or a later one has formed this cluster. Older clusters keep some defaults of
    /// their releases.
    pub fn has_defaults_of_level_3(&self) -> bool {
        self.founder_level.is_some()
    }

    /// Distinguishes this cluster from others with the same name. `None` if it is not set yet.
    pub fn founding(&self) -> Option<FoundingId> {
        self.founding
    }

    /// Like [`Self::founding`], but a recovery from a lost majority keeps it. It says whose backups an archive has.
    pub fn origin(&self) -> u64 {
        self.first_founding
            .or(self.founding)
            .map_or(0, FoundingId::get)
    }

    pub fn access_rules(&self) -> &Arc<AccessRules> {
        &self.access_rules
    }

    pub fn access_keys(&self) -> &Arc<AccessKeys> {
        &self.access_keys
    }

    /// The subscriptions.
    pub fn work(&self) -> &Arc<WorkTable> {
        &self.work
    }

    /// The schema registry.
    pub fn subjects(&self) -> &Arc<SubjectTable> {
        &self.subjects
    }

    /// Whether anything would be lost in a cluster without the schema registry.
    pub fn uses_subjects(&self) -> bool {
        let mut rules = self.access_rules.iter();
        self.subjects.revision() > 0
            || self.topics().any(|topic| topic.validation.is_on())
            || rules.any(|rule| rule.resource_kind() == Some(ResourceKind::Subject))
    }

    /// Whether it has ACLs of Kafka or names of users that need format level 4.
    pub fn uses_kafka_security(&self) -> bool {
        self.access_rules.iter().any(|rule| rule.acl().is_some())
            || self
                .access_keys
                .iter()
                .any(|key| key.name.is_only_for_users())
    }

    /// Whether it has something of the registry that needs format level 4.
    pub fn uses_later_subjects(&self) -> bool {
        self.subjects.has_metadata() || self.topics().any(|topic| !topic.subjects.is_empty())
    }

    /// The topic to which this subject belongs, if it checks its keys or its values with it.
    pub fn topic_validating_with(&self, subject: &SubjectName) -> Option<&Topic> {
        let topic = self.topic_named(&subject.owning_topic()?)?;
        topic.validates_with(subject).then_some(topic)
    }

    /// The topic whose access rules apply to this subject. A subject `TOPIC-RECORD` has one only while that topic lists `TOPIC-*`.
    pub fn topic_governing(&self, subject: &SubjectName) -> Option<TopicName> {
        if let Some(name) = subject.topic() {
            return Some(name);
        }
        let name = subject.topic_of_record()?;
        let has_pattern = self.topic_named(&name)?.subjects.pattern().is_some();
        has_pattern.then_some(name)
    }

    /// The topics that have this subject by name in `key_subjects` or `value_subjects`.
    pub fn topics_listing<'a>(
        &'a self,
        subject: &'a SubjectName,
    ) -> impl Iterator<Item = &'a Topic> {
        let ids = self
            .topics
            .summaries()
            .filter_map(|part| part.listing.get(subject));
        ids.flatten().filter_map(|id| self.topic(*id))
    }

    /// By id. Those that were removed are among them.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = &Node> {
        self.nodes.values()
    }

    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id)
    }

    pub fn zones(&self) -> &Zones {
        &self.zones
    }

    /// The nodes that have replicas, by ID.
    pub fn active_nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        let nodes = self.nodes.values();
        let active = nodes.filter(|node| node.duty == NodeDuty::Active);
        active.map(|node| node.id)
    }

    /// Whether the node is draining and has no replicas left.
    pub fn is_drained(&self, id: NodeId) -> bool {
        self.duty(id) == Some(NodeDuty::Draining)
            && !self.placements().any(|placed| placed.is_hosted_by(id))
    }

    pub fn duty(&self, id: NodeId) -> Option<NodeDuty> {
        self.nodes.get(&id).map(|node| node.duty)
    }

    /// By name.
    pub fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.topic_by_name
            .values()
            .filter_map(|id| self.topics.get(id))
    }

    /// By name, without those in which the nodes keep their own records.
    pub fn public_topics(&self) -> impl Iterator<Item = &Topic> {
        self.topics().filter(|topic| !topic.is_internal)
    }

    pub fn topic(&self, id: TopicId) -> Option<&Topic> {
        self.topics.get(&id)
    }

    /// The ID of the next topic to be created. Later topics have greater IDs.
    pub fn next_topic(&self) -> TopicId {
        self.next_topic
    }

    /// Whether the topic existed and was deleted. Returns false for a topic that is newer than this state, or that a restore may
    /// bring back.
    pub fn was_deleted(&self, id: TopicId) -> bool {
        id < self.next_topic && !self.topics.contains_key(&id) && !self.is_restoring_cluster()
    }

    pub fn topic_named(&self, name: &TopicName) -> Option<&Topic> {
        self.topics.get(self.topic_by_name.get(name)?)
    }

    pub fn partition(&self, id: PartitionId) -> Option<&Partition> {
        self.topics.get(&id.topic)?.partition(id.index)
    }

    /// The partition of a Raft group, unless it was deleted.
    pub fn partition_of_group(&self, raft_group: RaftGroupId) -> Option<PartitionId> {
        self.partition_of_group.get(&raft_group).copied()
    }

    /// Whether the group existed and was deleted. IDs are never reused. A replica of a removed group may therefore
    /// delete its data. A replica of a group that is not known yet must keep it.
    pub fn is_removed(&self, raft_group: RaftGroupId) -> bool {
        raft_group != RaftGroupId::METADATA
            && raft_group < self.next_raft_group
            && !self.partition_of_group.contains_key(&raft_group)
            && !self.is_coordinator(raft_group)
    }

    /// The placements of the coordinators. Empty until the first one is needed.
    pub fn coordinators(&self) -> &[Partition] {
        &self.coordinators
    }

    /// The coordinators that have a replica on `node` or are moving to it.
    pub fn coordinators_on(&self, node: NodeId) -> impl Iterator<Item = &Partition> {
        let coordinators = self.coordinators.iter();
        coordinators.filter(move |coordinator| coordinator.is_hosted_by(node))
    }

    /// The coordinator of the consumer group, job or service with this name. It never changes.
    pub fn coordinator_of(&self, name: &str) -> Option<&Partition> {
        let number = partition_of_key(name.as_bytes(), COORDINATORS);
        self.coordinators.get(number.get() as usize)
    }

    pub fn is_coordinator(&self, raft_group: RaftGroupId) -> bool {
        self.coordinator_with(raft_group).is_some()
    }

    /// Every partition, by topic id and index.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, &Partition)> {
        self.topics.values().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .zip(0..)
                .map(|(partition, index)| (partition_id(topic.id, index), partition))
        })
    }

    /// The partitions that have a replica on `node` or are moving to it.
    pub fn partitions_on(&self, node: NodeId) -> impl Iterator<Item = (PartitionId, &Partition)> {
        self.partitions()
            .filter(move |(_, partition)| partition.is_hosted_by(node))
    }

    /// The placements of all groups except the metadata group: partitions and coordinators.
    pub fn placements(&self) -> impl Iterator<Item = &Partition> {
        let partitions = self.partitions().map(|(_, partition)| partition);
        partitions.chain(&self.coordinators)
    }

    /// The placements that may be new or different since `earlier`, and those of the coordinators. If this state has
    /// developed from `earlier`, the time depends on the changes, not on the number of topics.
    pub fn placements_changed_since<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = &'a Partition> {
        let topics = self.topics.changed_since(&earlier.topics);
        topics
            .flat_map(|topic| &topic.partitions)
            .chain(&self.coordinators)
    }

    /// The number of groups for which [`Self::is_removed`] is true.
    pub fn removed_group_count(&self) -> usize {
        let present = 1 + self.partition_of_group.len() + self.coordinators.len();
        (self.next_raft_group.get() as usize).saturating_sub(present)
    }

    pub(super) fn take_topic(&mut self, id: TopicId) -> Option<Topic> {
        let topic = self.topics.remove(&id)?;
        self.topic_by_name.remove(&topic.name);
        for raft_group in topic.raft_groups() {
            self.partition_of_group.remove(&raft_group);
        }
        Some(topic)
    }

    pub(super) fn totals(&self) -> Totals {
        Totals::of(self.topics.summaries(), &self.coordinators)
    }

    /// The placement of a partition or a coordinator.
    pub fn placement(&self, raft_group: RaftGroupId) -> Option<&Partition> {
        match self.partition_of_group(raft_group) {
            Some(id) => self.partition(id),
            None => self.coordinator_with(raft_group),
        }
    }

    fn coordinator_with(&self, raft_group: RaftGroupId) -> Option<&Partition> {
        let mut coordinators = self.coordinators.iter();
        coordinators.find(|coordinator| coordinator.raft_group == raft_group)
    }
}

pub(super) fn partition_id(topic: TopicId, index: u32) -> PartitionId {
    PartitionId {
        topic,
        index: PartitionIndex::new(index),
    }
}
