//! Applies metadata commands. Each command is first checked completely, and then executed completely.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use flotilla_config::{SchemaValidation, TopicConfig, TopicSubjects};
use flotilla_types::limits::{REPLICATION_FACTOR_MAX, TOPIC_PARTITIONS_MAX};
use flotilla_types::{
    FoundingId, Lineage, NodeAddresses, NodeId, ProducerId, RaftGroupId, Timestamp, TopicId,
    TopicName,
};

use super::placement::NodeLoad;
use super::state::partition_id;
use super::{
    Applied, FormatLevel, MetadataChange, MetadataCommand, MetadataOutcome, MetadataRejection,
    MetadataState, Node, NodeDuty, Partition, SchemaVersion, Topic,
};
use crate::limits::{CLUSTER_SCHEMA_BYTES_MAX, COORDINATORS, TOPIC_SCHEMA_BYTES_MAX};

/// Greater IDs are reserved for the owners of jobs.
const PRODUCER_ID_MAX: u64 = ProducerId::OWNED - 1;

/// Up to this format level, all clusters count their topics and producers from the same number.
const LAST_LEVEL_WITH_COMMON_IDS: FormatLevel = FormatLevel::new(1);
/// From this format level on, the state says which release has formed the cluster. The level of the cluster does not, because
/// it stays low until all founding nodes have appeared.
const FIRST_FOUNDER_LEVEL: FormatLevel = FormatLevel::new(3);

pub(super) type Effect = Result<(MetadataOutcome, Option<MetadataChange>), MetadataRejection>;

impl MetadataState {
    pub fn apply(&mut self, command: &MetadataCommand) -> Applied {
        let effect = match command {
            MetadataCommand::RegisterNode {
                id,
                lineage,
                addresses,
                duty_if_new,
                format_level,
            } => self.refuse_old_release(*id, *format_level).and_then(|()| {
                let is_founder = self.nodes.is_empty() && self.founding.is_some();
                let registered = self.register_node(*id, lineage, addresses, *duty_if_new)?;
                if is_founder && *format_level >= FIRST_FOUNDER_LEVEL {
                    self.founder_level = Some(*format_level);
                }
                Ok(registered)
            }),
            MetadataCommand::CreateTopic {
                name,
                partitions,
                replication_factor,
                config,
                is_internal,
            } => self.create_topic(name, *is_internal, *partitions, *replication_factor, config),
            MetadataCommand::AlterTopic { name, set, unset } => self.alter_topic(name, set, unset),
            MetadataCommand::AlterTopicDefaults { set, unset } => {
                self.alter_topic_defaults(set, unset)
            }
            MetadataCommand::AddPartitions { name, total } => self.add_partitions(name, *total),
            MetadataCommand::DeleteTopic { name } => self.delete_topic(name),
            MetadataCommand::AllocateProducerIds { count } => self.allocate_producer_ids(*count),
            MetadataCommand::CreateCoordinators { replication_factor } => {
                self.create_coordinators(*replication_factor)
            }
            MetadataCommand::RegisterSchema {
                name,
                latest_version,
                schema,
                now,
            } => self.register_schema(name, *latest_version, schema, *now),
            MetadataCommand::Together {
                topics_version,
                commands,
            } => self.apply_transaction(*topics_version, commands),
            MetadataCommand::Part(part) => self.apply_part(part),
            MetadataCommand::Quotas(updates) => self.change_quotas(updates),
            MetadataCommand::OnBehalf(command) => return self.apply_on_behalf(command),
            MetadataCommand::ChangePlacement {
                placement_version,
                duties,
                moves,
            } => self.change_placement(*placement_version, duties, moves),
            MetadataCommand::Replicas(command) => self.apply_replica_command(command),
            MetadataCommand::FinishMove {
                raft_group,
                replicas,
            } => Ok(self.finish_move(*raft_group, replicas)),
            MetadataCommand::ChangeAccess { grant, revoke } => self.change_access(grant, revoke),
            MetadataCommand::KafkaAdmin(command) => self.apply_kafka_admin(command),
            MetadataCommand::Restore(command) => self.apply_restore(command),
            MetadataCommand::ArchiveInfo(command) => Ok(self.apply_archive_info(command)),
            MetadataCommand::Subjects(command) => self.apply_subject_command(command),
            MetadataCommand::AddKey { key } => self.add_key(key),
            MetadataCommand::ReplaceKey { before, after } => self.replace_key(before, after),
            MetadataCommand::RemoveKey { name } => self.remove_key(name),
            MetadataCommand::RaiseFormatLevel { level, founding } => {
                Ok(self.raise_format_level(*level, *founding))
            }
            MetadataCommand::SetKafkaAddress {
                id,
                address,
                external,
            } => Ok(self.set_kafka_address(*id, address.as_ref(), external.as_ref())),
            MetadataCommand::Work(command) => Arc::make_mut(&mut self.work).apply(command),
        };
        let (outcome, change) =
            effect.unwrap_or_else(|rejection| (MetadataOutcome::Rejected(rejection), None));
        if let Some(change) = &change {
            self.count_change(change);
        }
        Applied { outcome, change }
    }

    fn count_change(&mut self, change: &MetadataChange) {
        self.version = self.version.saturating_add(1);
        let step = u64::from(change.concerns_topics());
        self.topics_version = self.topics_version.saturating_add(step);
        if change.concerns_topics() {
            self.staged.clear();
        }
        let step = u64::from(change.concerns_placement());
        self.placement_version = self.placement_version.saturating_add(step);
        let step = u64::from(change.concerns_access());
        self.access_version = self.access_version.saturating_add(step);
    }

    /// Refuses a node whose release does not support the format level of the cluster.
    fn refuse_old_release(&self, id: NodeId, found: FormatLevel) -> Result<(), MetadataRejection> {
        if found < self.format_level {
            return Err(MetadataRejection::ReleaseTooOld {
                node: id,
                found,
                needed: self.format_level,
            });
        }
        Ok(())
    }

    /// The level never decreases.
    fn raise_format_level(
        &mut self,
        level: FormatLevel,
        founding: FoundingId,
    ) -> (MetadataOutcome, Option<MetadataChange>) {
        let is_news = level > self.format_level;
        if is_news {
            let founding = *self.founding.get_or_insert(founding);
            if (self.format_level..level).contains(&LAST_LEVEL_WITH_COMMON_IDS) {
                self.move_to_own_ids(founding);
            }
            self.format_level = level;
        }
        let change = is_news.then_some(MetadataChange::FormatLevel);
        (MetadataOutcome::FormatLevelRaised, change)
    }

    /// Gives later topics and producers IDs that no other cluster is likely to have. A client may outlive its cluster
    /// and meet another one at the same addresses, which must not mistake its topics or its producer for its own.
    fn move_to_own_ids(&mut self, founding: FoundingId) {
        // Below 2^53, so that JavaScript reads the IDs exactly.
        let first = (founding.get() >> 32) << 20;
        self.next_topic = self.next_topic.max(TopicId::new(first));
        self.next_producer = self.next_producer.max(ProducerId::new(first));
    }

    fn register_node(
        &mut self,
        id: NodeId,
        lineage: &Lineage,
        addresses: &NodeAddresses,
        duty_if_new: NodeDuty,
    ) -> Effect {
        let known = self.nodes.get(&id);
        if known.is_some_and(|known| known.duty == NodeDuty::Removed) {
            return Err(MetadataRejection::NodeRemoved { node: id });
        }
        if let Some(known) = known.filter(|known| !lineage.remembers(known.incarnation)) {
            return Err(MetadataRejection::OtherPast {
                node: id,
                registered: known.incarnation,
                shown: lineage.current(),
            });
        }
        let node = Node {
            id,
            incarnation: lineage.current(),
            addresses: addresses.clone(),
            duty: known.map_or(duty_if_new, |known| known.duty),
            kafka_address: known.and_then(|known| known.kafka_address.clone()),
            kafka_external_address: known.and_then(|known| known.kafka_external_address.clone()),
        };
        let change = match known {
            None => Some(MetadataChange::NodeJoined { id }),
            Some(known) => (*known != node).then_some(MetadataChange::Node { id }),
        };
        self.nodes.insert(id, node);
        Ok((MetadataOutcome::NodeRegistered, change))
    }

    /// Does nothing if the node has been removed.
    fn set_kafka_address(
        &mut self,
        id: NodeId,
        address: Option<&String>,
        external: Option<&String>,
    ) -> (MetadataOutcome, Option<MetadataChange>) {
        let known = self.nodes.get_mut(&id);
        let changed = known.filter(|known| {
            known.kafka_address.as_ref() != address
                || known.kafka_external_address.as_ref() != external
        });
        let change = changed.map(|node| {
            node.kafka_address = address.cloned();
            node.kafka_external_address = external.cloned();
            MetadataChange::Node { id }
        });
        (MetadataOutcome::NodeRegistered, change)
    }

    pub(super) fn create_topic(
        &mut self,
        name: &TopicName,
        is_internal: bool,
        partitions: u32,
        replication_factor: u32,
        config: &[(String, String)],
    ) -> Effect {
        if self.topic_by_name.contains_key(name) {
            return Err(MetadataRejection::TopicExists { name: name.clone() });
        }
        self.refuse_while_restored(name)?;
        if !(1..=TOPIC_PARTITIONS_MAX).contains(&partitions) {
            return Err(MetadataRejection::InvalidPartitionCount {
                current: None,
                requested: partitions,
            });
        }
        if !(1..=REPLICATION_FACTOR_MAX).contains(&replication_factor) {
            return Err(MetadataRejection::InvalidReplicationFactor {
                requested: replication_factor,
            });
        }
        let id = self.next_topic;
        let mut topic = Topic {
            id,
            name: name.clone(),
            config: TopicConfig::default(),
            explicit_defaults: BTreeSet::new(),
            kafka_settings: BTreeMap::new(),
            replication_factor,
            partitions: Vec::new(),
            is_factor_chosen: false,
            creator: None,
            predecessors: Vec::new(),
            partitions_added_at: Vec::new(),
            schemas: Vec::new(),
            validation: SchemaValidation::default(),
            subjects: TopicSubjects::default(),
            is_internal,
        };
        topic.config = topic.default_config(&self.topic_defaults);
        topic.configure(config, &[], &self.topic_defaults, self.format_level)?;
        let after = id.get().checked_add(1);
        let next_topic = TopicId::new(after.ok_or(MetadataRejection::IdsExhausted)?);
        let change = self.grow(topic, partitions)?;
        self.next_topic = next_topic;
        Ok((MetadataOutcome::TopicCreated { id }, Some(change)))
    }

    fn alter_topic(
        &mut self,
        name: &TopicName,
        set: &[(String, String)],
        unset: &[String],
    ) -> Effect {
        let id = self.require_topic(name)?.id;
        let topic = self
            .topics
            .get_mut(&id)
            .expect("invariant: a required topic exists");
        let is_changed = topic.configure(set, unset, &self.topic_defaults, self.format_level)?;
        let change = is_changed.then_some(MetadataChange::TopicConfig { topic: id });
        Ok((MetadataOutcome::TopicAltered { id }, change))
    }

    /// Requesting the current number of partitions is not an error, so that a request without a response can be
    /// repeated.
    pub(super) fn add_partitions(&mut self, name: &TopicName, total: u32) -> Effect {
        let topic = self.require_topic(name)?;
        let (id, current) = (topic.id, topic.partition_count());
        if total < current || total > TOPIC_PARTITIONS_MAX {
            return Err(MetadataRejection::InvalidPartitionCount {
                current: Some(current),
                requested: total,
            });
        }
        let added = total - current;
        let change = match added {
            0 => None,
            _ => Some(self.grow(topic.clone(), added)?),
        };
        Ok((MetadataOutcome::PartitionsAdded { id, total }, change))
    }

    fn delete_topic(&mut self, name: &TopicName) -> Effect {
        let topic = self.require_topic(name)?;
        if topic.config.is_protected {
            return Err(MetadataRejection::TopicProtected { name: name.clone() });
        }
        let id = topic.id;
        let topic = self.take_topic(id);
        let raft_groups: Vec<_> = topic.iter().flat_map(Topic::raft_groups).collect();
        let change = MetadataChange::GroupsRemoved {
            topic: id,
            raft_groups,
        };
        Ok((MetadataOutcome::TopicDeleted { id }, Some(change)))
    }

    fn allocate_producer_ids(&mut self, count: u32) -> Effect {
        if count == 0 {
            return Err(MetadataRejection::InvalidProducerIdCount);
        }
        let start = self.next_producer;
        let end = start
            .get()
            .checked_add(u64::from(count))
            .filter(|end| *end <= PRODUCER_ID_MAX)
            .ok_or(MetadataRejection::IdsExhausted)?;
        self.next_producer = ProducerId::new(end);
        let outcome = MetadataOutcome::ProducerIdsAllocated {
            ids: start..self.next_producer,
        };
        Ok((outcome, Some(MetadataChange::ProducerIds)))
    }

    fn create_coordinators(&mut self, replication_factor: u32) -> Effect {
        if !self.coordinators.is_empty() {
            return Ok((MetadataOutcome::CoordinatorsCreated, None));
        }
        if !(1..=REPLICATION_FACTOR_MAX).contains(&replication_factor) {
            return Err(MetadataRejection::InvalidReplicationFactor {
                requested: replication_factor,
            });
        }
        let (raft_groups, coordinators) = self.place_groups(COORDINATORS, replication_factor)?;
        self.next_raft_group = raft_groups.end;
        self.coordinators = coordinators;
        Ok((
            MetadataOutcome::CoordinatorsCreated,
            Some(MetadataChange::Coordinators { raft_groups }),
        ))
    }

    fn register_schema(
        &mut self,
        name: &TopicName,
        latest_version: u32,
        schema: &Arc<str>,
        now: Timestamp,
    ) -> Effect {
        let topic = self.require_topic(name)?;
        let (id, current) = (topic.id, topic.schema_version());
        if current != latest_version {
            return Err(MetadataRejection::SchemaChanged {
                name: name.clone(),
                expected: latest_version,
                current,
            });
        }
        let too_many = || MetadataRejection::TooManySchemas {
            name: name.clone(),
            versions: current,
        };
        if topic.schemas.len() >= Topic::schema_versions_max(self.format_level) {
            return Err(too_many());
        }
        Topic::refuse_two_schemas(topic.validation, true)?;
        let bytes = self.schema_bytes() + schema.len();
        if bytes > CLUSTER_SCHEMA_BYTES_MAX {
            return Err(MetadataRejection::SchemasTooLarge { bytes });
        }
        // The 100 versions of earlier format levels are always smaller.
        if topic.schema_bytes() + schema.len() > TOPIC_SCHEMA_BYTES_MAX {
            return Err(too_many());
        }
        let topic = self
            .topics
            .get_mut(&id)
            .expect("invariant: a required topic exists");
        topic.schemas.push(SchemaVersion {
            text: schema.clone(),
            created_at: now,
        });
        let version = topic.schema_version();
        Ok((
            MetadataOutcome::SchemaRegistered { id, version },
            Some(MetadataChange::Schema { topic: id }),
        ))
    }

    /// Applies the commands to a copy of the state. The copy replaces the state if no command is rejected.
    pub(super) fn apply_transaction<'a>(
        &mut self,
        topics_version: u64,
        commands: impl IntoIterator<Item = &'a MetadataCommand>,
    ) -> Effect {
        self.require_topics_version(topics_version)?;
        let mut after = self.clone();
        let mut changes = Vec::new();
        for command in commands {
            let Applied { outcome, change } = after.apply(command);
            if let MetadataOutcome::Rejected(rejection) = outcome {
                return Err(rejection);
            }
            changes.extend(change);
        }
        // The combined command counts as one change.
        after.version = self.version;
        after.topics_version = self.topics_version;
        after.placement_version = self.placement_version;
        after.access_version = self.access_version;
        *self = after;
        let change = (!changes.is_empty()).then_some(MetadataChange::Several(changes));
        Ok((MetadataOutcome::DoneTogether, change))
    }

    pub(super) fn require_topics_version(&self, expected: u64) -> Result<(), MetadataRejection> {
        let current = self.topics_version;
        if expected != current {
            return Err(MetadataRejection::TopicsChanged { expected, current });
        }
        Ok(())
    }

    pub(super) fn require_topic(&self, name: &TopicName) -> Result<&Topic, MetadataRejection> {
        self.topic_named(name)
            .ok_or_else(|| MetadataRejection::UnknownTopic { name: name.clone() })
    }

    /// Adds `added` partitions to `topic` and stores the topic.
    fn grow(&mut self, mut topic: Topic, added: u32) -> Result<MetadataChange, MetadataRejection> {
        let (raft_groups, placed) = self.place_groups(added, topic.replication_factor)?;
        for (index, partition) in (topic.partition_count()..).zip(placed) {
            self.partition_of_group
                .insert(partition.raft_group, partition_id(topic.id, index));
            topic.partitions.push(partition);
        }
        self.next_raft_group = raft_groups.end;
        let change = MetadataChange::GroupsAdded {
            topic: topic.id,
            raft_groups,
        };
        self.topic_by_name.insert(topic.name.clone(), topic.id);
        self.topics.insert(topic.id, topic);
        Ok(change)
    }

    /// Replicas for new partitions with as few nodes as possible that are `away`. `None` if each partition has a majority with
    /// the usual placement, or if the zones allow no other one.
    pub fn place_without(
        &self,
        away: &BTreeSet<NodeId>,
        count: u32,
        replication_factor: u32,
    ) -> Option<Vec<Vec<NodeId>>> {
        if away.is_empty() || count > TOPIC_PARTITIONS_MAX {
            return None;
        }
        let mut loads = self.node_loads();
        let usual = self.place(loads.clone(), count, replication_factor)?;
        let has_majority = |replicas: &Vec<NodeId>| {
            2 * replicas.iter().filter(|id| away.contains(id)).count() < replicas.len()
        };
        if usual.iter().all(has_majority) {
            return None;
        }
        let running = loads
            .iter()
            .filter(|load| !away.contains(&load.node))
            .count();
        loads.sort_by_key(|load| away.contains(&load.node));
        loads.truncate(running.max(replication_factor as usize));
        self.place(loads, count, replication_factor)
    }

    /// The IDs of the next Raft groups, and their placement.
    fn place_groups(
        &self,
        count: u32,
        replication_factor: u32,
    ) -> Result<(Range<RaftGroupId>, Vec<Partition>), MetadataRejection> {
        let first = self.next_raft_group;
        let end = first.get().checked_add(count);
        let end = RaftGroupId::new(end.ok_or(MetadataRejection::IdsExhausted)?);
        let loads = self.node_loads();
        let placed = self
            .place_without(&self.absent_nodes, count, replication_factor)
            .or_else(|| self.place(loads.clone(), count, replication_factor));
        let placed = placed.ok_or_else(|| MetadataRejection::NotEnoughNodes {
            have: u32::try_from(loads.len()).unwrap_or(u32::MAX),
            want: replication_factor,
        })?;
        refuse_full_node(&loads, &placed, self.format_level.node_replicas_max())?;
        let groups = (first.get()..)
            .zip(placed)
            .map(|(group, replicas)| Partition::new(RaftGroupId::new(group), replicas));
        Ok((first..end, groups.collect()))
    }

    /// The loads of the active nodes. Replicas that are moving count for their target, so that the final
    /// distribution is even.
    fn node_loads(&self) -> Vec<NodeLoad> {
        let totals = self.totals();
        let loads = self.active_nodes().map(|id| NodeLoad {
            replicas: totals.replicas.get(&id).copied().unwrap_or_default(),
            preferred_leaders: totals
                .preferred_leaders
                .get(&id)
                .copied()
                .unwrap_or_default(),
            ..NodeLoad::idle(id)
        });
        loads.collect()
    }
}

fn refuse_full_node(
    loads: &[NodeLoad],
    placed: &[Vec<NodeId>],
    replicas_max: u32,
) -> Result<(), MetadataRejection> {
    for load in loads {
        let added = placed.iter().flatten().filter(|node| **node == load.node);
        let replicas = load.replicas + added.count() as u64;
        if replicas > u64::from(replicas_max) {
            let node = load.node;
            return Err(MetadataRejection::NodeFull {
                node,
                replicas,
                replicas_max,
            });
        }
    }
    Ok(())
}
