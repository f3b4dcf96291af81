//! Applies the commands about zones and replication factors. Each is first checked completely, and then executed
//! completely.

use std::sync::Arc;

use flotilla_types::limits::REPLICATION_FACTOR_MAX;
use flotilla_types::{NodeId, RaftGroupId, Timestamp, TopicId, TopicName};

use super::{ChosenReplicas, NewFactor, ReplicaCommand, Zone};
use crate::limits::TOPIC_ADDITIONS_MAX;
use crate::metadata::apply::Effect;
use crate::metadata::moves::refuse_fuller_node;
use crate::metadata::{MetadataChange, MetadataOutcome, MetadataRejection, MetadataState};

impl MetadataState {
    pub(in crate::metadata) fn apply_replica_command(
        &mut self,
        command: &ReplicaCommand,
    ) -> Effect {
        match command {
            ReplicaCommand::SetZone { node, zone } => self.set_zone(*node, zone.as_ref()),
            ReplicaCommand::SetAbsent(nodes) => {
                self.absent_nodes = nodes.iter().copied().collect();
                Ok((MetadataOutcome::DoneTogether, Some(MetadataChange::Zones)))
            }
            ReplicaCommand::CreateTopic {
                name,
                replicas,
                config,
            } => self.create_chosen_topic(name, replicas, config),
            ReplicaCommand::AddPartitions {
                name,
                total,
                replicas,
            } => self.add_chosen_partitions(name, *total, replicas),
            ReplicaCommand::AnnouncePartitions { topics, now } => {
                self.announce_partitions(topics, *now)
            }
            ReplicaCommand::Change {
                placement_version,
                duties,
                moves,
                factors,
                settles_zones,
            } => {
                factors.iter().try_for_each(refuse_invalid_factor)?;
                let (outcome, moved) = self.change_placement(*placement_version, duties, moves)?;
                let mut changes = self.set_factors(factors);
                let unmoved = (!changes.is_empty()).then(|| MetadataChange::Placement {
                    raft_groups: Vec::new(),
                });
                changes.extend(moved.or(unmoved));
                if *settles_zones && !self.zones.is_settled {
                    Arc::make_mut(&mut self.zones).is_settled = true;
                    changes.push(MetadataChange::Zones);
                }
                let change = (!changes.is_empty()).then_some(MetadataChange::Several(changes));
                Ok((outcome, change))
            }
        }
    }

    /// This counts as a change of the subscriptions. A change of the topics would invalidate the plan that adds the partitions.
    fn announce_partitions(&mut self, topics: &[TopicId], now: Timestamp) -> Effect {
        for id in topics {
            let Some(topic) = self.topics.get_mut(id) else {
                continue;
            };
            let times = &mut topic.partitions_added_at;
            if times.len() >= TOPIC_ADDITIONS_MAX {
                times.remove(0);
            }
            times.push(now);
            times.sort_unstable();
        }
        let version = self.work.version.saturating_add(1);
        Arc::make_mut(&mut self.work).version = version;
        Ok((
            MetadataOutcome::WorkChanged { version },
            Some(MetadataChange::Work),
        ))
    }

    fn set_zone(&mut self, node: NodeId, zone: Option<&Zone>) -> Effect {
        if self.node(node).is_none() {
            return Err(MetadataRejection::UnknownNode { node });
        }
        let change = if self.zones.of(node) == zone {
            (!self.zones.knows(node)).then_some(MetadataChange::Zones)
        } else {
            // Plans that were computed with the former zone are outdated.
            Some(MetadataChange::Placement {
                raft_groups: Vec::new(),
            })
        };
        let zones = Arc::make_mut(&mut self.zones);
        zones.of_node.insert(node, zone.cloned());
        Ok((MetadataOutcome::NodeRegistered, change))
    }

    fn set_factors(&mut self, factors: &[NewFactor]) -> Vec<MetadataChange> {
        let mut changes = Vec::new();
        for new in factors {
            let Some(topic) = self.topics.get_mut(&new.topic) else {
                continue;
            };
            if (topic.replication_factor, topic.is_factor_chosen) != (new.factor, new.is_chosen) {
                (topic.replication_factor, topic.is_factor_chosen) = (new.factor, new.is_chosen);
                changes.push(MetadataChange::TopicConfig { topic: new.topic });
            }
        }
        changes
    }

    fn create_chosen_topic(
        &mut self,
        name: &TopicName,
        chosen: &ChosenReplicas,
        config: &[(String, String)],
    ) -> Effect {
        let count = |length: usize| u32::try_from(length).unwrap_or(u32::MAX);
        let (partitions, factor, nodes) = match chosen {
            ChosenReplicas::Counts {
                partitions,
                replication_factor,
            } => (*partitions, *replication_factor, &[][..]),
            ChosenReplicas::Nodes(nodes) => {
                self.check_chosen_nodes(nodes)?;
                let factor = nodes.first().map_or(0, Vec::len);
                (count(nodes.len()), count(factor), &nodes[..])
            }
        };
        let id = self.next_topic;
        let created = self.create_topic(name, false, partitions, factor, config)?;
        let topic = self.topics.get_mut(&id);
        let topic = topic.expect("invariant: the topic was just created");
        topic.is_factor_chosen = true;
        for (partition, nodes) in topic.partitions.iter_mut().zip(nodes) {
            partition.replicas.clone_from(nodes);
        }
        Ok(created)
    }

    fn add_chosen_partitions(
        &mut self,
        name: &TopicName,
        total: u32,
        replicas: &[Vec<NodeId>],
    ) -> Effect {
        let topic = self.require_topic(name)?;
        let (id, current) = (topic.id, topic.partitions.len());
        if current + replicas.len() != total as usize {
            return Err(MetadataRejection::InvalidPartitionCount {
                current: Some(topic.partition_count()),
                requested: total,
            });
        }
        let factor = topic.replication_factor as usize;
        if let Some(other) = replicas.iter().find(|nodes| nodes.len() != factor) {
            let requested = u32::try_from(other.len()).unwrap_or(u32::MAX);
            return Err(MetadataRejection::InvalidReplicationFactor { requested });
        }
        self.check_chosen_nodes(replicas)?;
        let added = self.add_partitions(name, total)?;
        let topic = self.topics.get_mut(&id);
        let topic = topic.expect("invariant: a required topic exists");
        for (partition, nodes) in topic.partitions.iter_mut().skip(current).zip(replicas) {
            partition.replicas.clone_from(nodes);
        }
        Ok(added)
    }

    fn check_chosen_nodes(&self, partitions: &[Vec<NodeId>]) -> Result<(), MetadataRejection> {
        let before = self.wanted_counts();
        let mut after = before.clone();
        for (replicas, index) in partitions.iter().zip(0..) {
            let raft_group = RaftGroupId::new(self.next_raft_group.get().saturating_add(index));
            self.check_replicas(replicas)
                .map_err(|reason| MetadataRejection::InvalidMove { raft_group, reason })?;
            for node in replicas {
                *after.entry(*node).or_default() += 1;
            }
        }
        refuse_fuller_node(&before, &after, self.format_level.node_replicas_max())
    }
}

fn refuse_invalid_factor(new: &NewFactor) -> Result<(), MetadataRejection> {
    if (1..=REPLICATION_FACTOR_MAX).contains(&new.factor) {
        return Ok(());
    }
    Err(MetadataRejection::InvalidReplicationFactor {
        requested: new.factor,
    })
}
