//! Plans for replication factors and chosen replicas, and the plan that a cluster makes without an operator.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::limits::REPLICATION_FACTOR_MAX;
use flotilla_types::{NodeId, PartitionId, PartitionIndex, TopicId, TopicName};

use super::balance::Balance;
use super::planner::{default_factor, refuse_dead_target};
use super::{Availability, Goal, Plan, PlanError, PlanWarning, PlannedMove};
use crate::limits::REPLICATION_FACTOR_DEFAULT;
use crate::metadata::{MetadataState, NewFactor, NodeDuty, ReplicaCommand, Topic};

/// Any goal of an operator. All but [`Self::Nodes`] need [`ReplicaCommand::LEVEL`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaGoal {
    Nodes(Goal),
    /// These topics get these replication factors.
    Factors(BTreeMap<TopicName, u32>),
    /// All topics get this replication factor, but internal topics at least the default.
    FactorOfAll(u32),
    /// If the partitions of a topic all have another number of replicas afterwards, that becomes its replication factor.
    Reassign(Vec<Assignment>),
}

/// The nodes that an operator has chosen for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub topic: TopicName,
    pub index: PartitionIndex,
    /// The preferred leader is the first one. `None` cancels the move of the partition.
    pub replicas: Option<Vec<NodeId>>,
}

impl MetadataState {
    /// Like [`plan`](Self::plan), for any goal.
    pub fn plan_replicas(
        &self,
        goal: &ReplicaGoal,
        nodes: &Availability,
    ) -> Result<Plan, PlanError> {
        match goal {
            ReplicaGoal::Nodes(goal) => self.plan(*goal, &nodes.live),
            ReplicaGoal::Factors(factors) => {
                let mut wanted = BTreeMap::new();
                for (name, factor) in factors {
                    let topic = self.topic_to_plan(name)?;
                    self.check_factor(*factor)?;
                    self.check_internal(topic, *factor as usize)?;
                    wanted.insert(topic.id, *factor);
                }
                self.plan_factors(&wanted, nodes)
            }
            ReplicaGoal::FactorOfAll(factor) => {
                self.check_factor(*factor)?;
                let internal = default_factor(self.active_nodes().count()).max(*factor);
                let wanted = self
                    .topics()
                    .map(|topic| (topic.id, if topic.is_internal { internal } else { *factor }));
                self.plan_factors(&wanted.collect(), nodes)
            }
            ReplicaGoal::Reassign(assignments) => self.plan_assignments(assignments, &nodes.live),
        }
    }

    /// Checks the nodes that were chosen for the partitions of a new topic.
    pub fn check_new_replicas(
        &self,
        partitions: &[Vec<NodeId>],
    ) -> Result<Vec<PlanWarning>, PlanError> {
        for replicas in partitions {
            self.check_chosen(replicas)?;
        }
        let mut pairs = partitions.windows(2);
        if pairs.any(|pair| pair[0].len() != pair[1].len()) {
            return Err(PlanError::UnequalReplicas);
        }
        Ok(self.warnings_for_new(partitions))
    }

    /// Whether [`plan_upkeep`](Self::plan_upkeep) has anything to do.
    pub fn needs_upkeep(&self) -> bool {
        let default = default_factor(self.active_nodes().count());
        let internal = || self.topics().filter(|topic| topic.is_internal);
        let mut groups = internal()
            .flat_map(|topic| &topic.partitions)
            .chain(self.coordinators());
        self.format_level() >= ReplicaCommand::LEVEL
            && self.active_nodes().all(|node| self.zones.knows(node))
            && (!self.zones.is_settled()
                || internal().any(|topic| topic.replication_factor < default)
                || groups.any(|placed| placed.wanted().len() < default as usize))
    }

    /// Gives internal topics and coordinators the default number of replicas. The first such plan also spreads the groups
    /// that were placed before the zones were known. That includes the topics of users only in a new cluster, because after
    /// an upgrade they may be large.
    ///
    /// `None` if there is nothing to do, or while an active node is down.
    pub fn plan_upkeep(&self, live: &BTreeSet<NodeId>) -> Option<Plan> {
        let active: BTreeSet<_> = self.active_nodes().collect();
        if !self.needs_upkeep() || !active.is_subset(live) {
            return None;
        }
        let default = default_factor(active.len());
        let is_own = |partition: Option<PartitionId>| {
            let topic = partition.and_then(|id| self.topic(id.topic));
            topic.is_none_or(|topic| topic.is_internal)
        };
        let settles_zones = !self.zones.is_settled();
        let is_new = self.nodes().any(|node| node.incarnation.start() == 1);
        let nodes = Availability::of(live);
        let mut balance = Balance::new(self, active, &nodes);
        balance.grow(|partition| is_own(partition).then_some(default));
        balance.spread(|partition, _| settles_zones && (is_new || is_own(partition)));
        let small = self
            .topics()
            .filter(|topic| topic.replication_factor < default);
        let factors = small
            .filter(|topic| topic.is_internal)
            .map(|topic| NewFactor {
                topic: topic.id,
                factor: default,
                is_chosen: false,
            });
        Some(Plan {
            factors: factors.collect(),
            settles_zones,
            ..Plan::of_moves(self, balance.into_moves())
        })
    }

    fn plan_factors(
        &self,
        wanted: &BTreeMap<TopicId, u32>,
        nodes: &Availability,
    ) -> Result<Plan, PlanError> {
        let count_of = |partition: Option<PartitionId>| wanted.get(&partition?.topic).copied();
        let mut balance = Balance::new(self, self.active_nodes().collect(), nodes);
        balance.shrink(count_of);
        balance.grow(count_of);
        balance.spread(|partition, _| count_of(partition).is_some());
        let mut plan = Plan::of_moves(self, balance.into_moves());
        refuse_dead_target(&plan.moves, &nodes.live)?;
        let factors = wanted.iter();
        plan.factors = factors
            .filter_map(|(topic, factor)| chosen_factor(self.topic(*topic)?, *factor))
            .collect();
        plan.warnings = self.warnings_for(&plan, |partition| count_of(partition).is_some());
        Ok(plan)
    }

    fn plan_assignments(
        &self,
        assignments: &[Assignment],
        live: &BTreeSet<NodeId>,
    ) -> Result<Plan, PlanError> {
        let mut moves = BTreeMap::new();
        for assignment in assignments {
            let planned = self.plan_assignment(assignment, live)?;
            if moves.insert(planned.raft_group, planned).is_some() {
                return Err(PlanError::PartitionTwice {
                    topic: assignment.topic.clone(),
                    index: assignment.index,
                });
            }
        }
        let resized = moves.values().filter(|one| one.from.len() != one.to.len());
        let resized: BTreeSet<_> = resized
            .filter_map(|one| Some(one.partition?.topic))
            .collect();
        let factors = resized.into_iter().filter_map(|id| {
            let topic = self.topic(id)?;
            let mut counts = topic.partitions.iter().map(|placed| {
                let planned = moves.get(&placed.raft_group);
                planned.map_or_else(|| placed.wanted().len(), |planned| planned.to.len())
            });
            let first = counts.next()?;
            chosen_factor(topic, first as u32).filter(|_| counts.all(|count| count == first))
        });
        let factors = factors.collect();
        let named: BTreeSet<_> = moves.values().map(|one| one.partition).collect();
        let moves = moves.into_values().filter(|one| one.from != one.to);
        let mut plan = Plan {
            factors,
            ..Plan::of_moves(self, moves.collect())
        };
        plan.warnings = self.warnings_for(&plan, |partition| named.contains(&partition));
        Ok(plan)
    }

    fn plan_assignment(
        &self,
        assignment: &Assignment,
        live: &BTreeSet<NodeId>,
    ) -> Result<PlannedMove, PlanError> {
        let (topic, index) = (self.topic_to_plan(&assignment.topic)?, assignment.index);
        let placed = topic
            .partition(index)
            .ok_or_else(|| PlanError::UnknownPartition {
                topic: topic.name.clone(),
                index,
            })?;
        let to = assignment.replicas.as_ref().unwrap_or(&placed.replicas);
        self.check_chosen(to)?;
        self.check_internal(topic, to.len())?;
        // A smaller group must not depend on a replica that is down.
        let is_needed =
            |node: NodeId| !placed.is_hosted_by(node) || to.len() < placed.replicas.len();
        if let Some(&node) = to
            .iter()
            .find(|node| !live.contains(node) && is_needed(**node))
        {
            return Err(PlanError::NodeIsDown { node });
        }
        Ok(PlannedMove {
            raft_group: placed.raft_group,
            partition: Some(PartitionId {
                topic: topic.id,
                index,
            }),
            from: placed.wanted().to_vec(),
            to: to.clone(),
        })
    }

    fn topic_to_plan(&self, name: &TopicName) -> Result<&Topic, PlanError> {
        let topic = self.topic_named(name);
        topic.ok_or_else(|| PlanError::UnknownTopic { name: name.clone() })
    }

    /// Checks that existing topics can get this replication factor.
    pub fn check_factor(&self, factor: u32) -> Result<(), PlanError> {
        if !(1..=REPLICATION_FACTOR_MAX).contains(&factor) {
            let count = factor as usize;
            return Err(PlanError::InvalidReplicaCount { count });
        }
        let active = self.active_nodes().count();
        if factor as usize > active {
            return Err(PlanError::FactorAboveNodes { factor, active });
        }
        Ok(())
    }

    fn check_internal(&self, topic: &Topic, count: usize) -> Result<(), PlanError> {
        let least = default_factor(self.active_nodes().count());
        if topic.is_internal && count < least as usize {
            let name = topic.name.clone();
            return Err(PlanError::InternalTopic { name, least });
        }
        Ok(())
    }

    fn check_chosen(&self, replicas: &[NodeId]) -> Result<(), PlanError> {
        let count = replicas.len();
        if !(1..=REPLICATION_FACTOR_MAX as usize).contains(&count) {
            return Err(PlanError::InvalidReplicaCount { count });
        }
        for (position, &node) in replicas.iter().enumerate() {
            if replicas[..position].contains(&node) {
                return Err(PlanError::NodeTwice { node });
            }
            match self.duty(node) {
                None => return Err(PlanError::UnknownNode { node }),
                Some(NodeDuty::Active) => {}
                Some(duty) => return Err(PlanError::NodeNotActive { node, duty }),
            }
        }
        Ok(())
    }
}

/// `None` if the topic has this factor, and would keep it in a larger cluster.
fn chosen_factor(topic: &Topic, factor: u32) -> Option<NewFactor> {
    let is_chosen = !topic.is_internal;
    let could_grow = is_chosen && !topic.is_factor_chosen && factor < REPLICATION_FACTOR_DEFAULT;
    (factor != topic.replication_factor || could_grow).then_some(NewFactor {
        topic: topic.id,
        factor,
        is_chosen,
    })
}
