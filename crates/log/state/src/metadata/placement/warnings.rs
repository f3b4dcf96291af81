//! What an operator must know about the result of a plan that is allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use flotilla_types::{NodeId, PartitionId, TopicName};

use super::Plan;
use super::zone_rule::ZoneRule;
use crate::metadata::{MetadataState, NodeDuty, Zone};

/// Maximum number of topics that a warning names.
const NAMES_MAX: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanWarning {
    EvenFactor {
        factor: u32,
    },
    /// Partitions of these topics have one replica, although there are several nodes.
    SingleReplica {
        topics: Vec<TopicName>,
    },
    /// Partitions of these topics have more or fewer replicas than their replication factor.
    OtherReplicaCount {
        topics: Vec<TopicName>,
    },
    /// So many groups have no majority without the zone.
    CriticalZone {
        zone: Zone,
        groups: usize,
    },
    /// Other active nodes have a zone.
    NodeWithoutZone {
        node: NodeId,
    },
}

impl MetadataState {
    /// The warnings about the groups that are meant, as they are after the plan. `None` stands for a coordinator.
    pub(super) fn warnings_for(
        &self,
        plan: &Plan,
        is_meant: impl Fn(Option<PartitionId>) -> bool,
    ) -> Vec<PlanWarning> {
        let active = self.nodes_with(NodeDuty::Active, &plan.duties);
        let moves = plan.moves.iter();
        let moved: BTreeMap<_, _> = moves.map(|one| (one.raft_group, &one.to[..])).collect();
        let factors = plan.factors.iter();
        let factors: BTreeMap<_, _> = factors.map(|new| (new.topic, new.factor)).collect();
        let partitions = self.partitions().map(|(id, placed)| (Some(id), placed));
        let coordinators = self.coordinators().iter().map(|placed| (None, placed));
        let (mut single, mut other, mut groups) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for (id, placed) in partitions
            .chain(coordinators)
            .filter(|(id, _)| is_meant(*id))
        {
            let planned = moved.get(&placed.raft_group).copied();
            let replicas = planned.unwrap_or_else(|| placed.wanted());
            groups.push(replicas);
            let Some(topic) = id.and_then(|id| self.topic(id.topic)) else {
                continue;
            };
            let factor = factors.get(&topic.id).unwrap_or(&topic.replication_factor);
            if replicas.len() != *factor as usize {
                other.insert(topic.name.clone());
            }
            if replicas.len() == 1 && active.len() > 1 {
                single.insert(topic.name.clone());
            }
        }
        let mut warnings = even_factors(factors.into_values());
        if !single.is_empty() {
            let topics = single.into_iter().collect();
            warnings.push(PlanWarning::SingleReplica { topics });
        }
        if !other.is_empty() {
            let topics = other.into_iter().collect();
            warnings.push(PlanWarning::OtherReplicaCount { topics });
        }
        warnings.extend(self.zone_warnings(&active, groups));
        warnings
    }

    /// The warnings about the chosen replicas of a new topic.
    pub(super) fn warnings_for_new(&self, partitions: &[Vec<NodeId>]) -> Vec<PlanWarning> {
        let mut warnings = even_factors(partitions.iter().map(|nodes| nodes.len() as u32));
        let groups = partitions.iter().map(Vec::as_slice).collect();
        warnings.extend(self.zone_warnings(&self.active_nodes().collect(), groups));
        warnings
    }

    fn zone_warnings(&self, active: &BTreeSet<NodeId>, groups: Vec<&[NodeId]>) -> Vec<PlanWarning> {
        let rule = ZoneRule::new(self, active.iter().copied());
        let mut critical: BTreeMap<Zone, usize> = BTreeMap::new();
        for zone in groups.into_iter().flat_map(|one| rule.critical_zones(one)) {
            *critical.entry(zone).or_default() += 1;
        }
        let critical = critical.into_iter();
        let mut warnings: Vec<_> = critical
            .map(|(zone, groups)| PlanWarning::CriticalZone { zone, groups })
            .collect();
        if active.iter().any(|node| self.zones.of(*node).is_some()) {
            let without = active.iter().filter(|node| self.zones.of(**node).is_none());
            warnings.extend(without.map(|&node| PlanWarning::NodeWithoutZone { node }));
        }
        warnings
    }
}

impl fmt::Display for PlanWarning {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EvenFactor { factor } => write!(
                formatter,
                "replication factor {factor} is even: writes need {} of the {factor} replicas, so they continue \
                 through no more failures than with {}",
                factor / 2 + 1,
                factor - 1
            ),
            Self::SingleReplica { topics } => write!(
                formatter,
                "partitions of {} have one replica, and the loss of its disk loses their records: \
                 `flotilla cluster set-replication-factor` adds replicas",
                names(topics)
            ),
            Self::OtherReplicaCount { topics } => write!(
                formatter,
                "partitions of {} have more or fewer replicas than the replication factor of their topic",
                names(topics)
            ),
            Self::CriticalZone { zone, groups } => write!(
                formatter,
                "the loss of zone {zone} stops writes to {groups} of these partitions and coordinators, because it \
                 holds at least half of their replicas"
            ),
            Self::NodeWithoutZone { node } => write!(
                formatter,
                "node {node} has no zone, and counts as a zone of its own: set node.zone"
            ),
        }
    }
}

fn even_factors(factors: impl Iterator<Item = u32>) -> Vec<PlanWarning> {
    let even: BTreeSet<_> = factors.filter(|factor| factor.is_multiple_of(2)).collect();
    let even = even.into_iter();
    even.map(|factor| PlanWarning::EvenFactor { factor })
        .collect()
}

fn names(topics: &[TopicName]) -> String {
    let first = topics.iter().take(NAMES_MAX).map(TopicName::as_str);
    let first = first.collect::<Vec<_>>().join(", ");
    match topics.len().saturating_sub(NAMES_MAX) {
        0 => first,
        more => format!("{first} and {more} more topics"),
    }
}
