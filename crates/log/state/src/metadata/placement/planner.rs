//! Converts a goal of an operator into one change of the placement.
//!
//! A plan is computed only from the metadata and the set of running nodes. It starts from the target placement, not
//! from the current one. A plan may therefore follow another one that is still in progress, and repeating a goal
//! produces an empty plan.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::limits::REPLICATION_FACTOR_MAX;
use flotilla_types::{ErrorCode, NodeId, PartitionId, PartitionIndex, RaftGroupId, TopicName};

use super::PlanWarning;
use super::balance::Balance;
use crate::limits::REPLICATION_FACTOR_DEFAULT;
use crate::metadata::{MetadataCommand, MetadataState, NewFactor, NodeDuty, ReplicaCommand};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The node gets an equal share of the replicas. Topics with the default replication factor get that of the larger
    /// cluster.
    AddNode(NodeId),
    /// All replicas are moved away from the node.
    Drain(NodeId),
    /// The node gets an equal share of the replicas again.
    CancelDrain(NodeId),
    /// The node is permanently lost. Other nodes get its replicas. Nothing else moves.
    Replace {
        dead: NodeId,
        /// The node that gets as many of the replicas as possible. Without it, the nodes with the fewest replicas
        /// get them.
        with: Option<NodeId>,
        /// Replace the node even if it is running.
        force: bool,
    },
    /// All groups get the replicas that they lack, spread over the zones. All active nodes get the same number of
    /// replicas and of preferred leaders, as far as the zones allow.
    Rebalance,
}

/// The changes of the placement. Empty if the goal is already reached or in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The version of the placement for which the plan was computed.
    pub placement_version: u64,
    pub duties: Vec<(NodeId, NodeDuty)>,
    pub moves: Vec<PlannedMove>,
    pub factors: Vec<NewFactor>,
    /// See [`Zones::is_settled`](crate::metadata::Zones::is_settled).
    pub settles_zones: bool,
    /// About the placement after the plan, even if the plan is empty.
    pub warnings: Vec<PlanWarning>,
}

/// The input of a plan that is not in the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Availability {
    /// The running nodes.
    pub live: BTreeSet<NodeId>,
    /// The replicas that are not current. A group that shrinks gives them up first.
    pub behind: BTreeSet<(RaftGroupId, NodeId)>,
}

/// A group that gets other replicas or another preferred leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    pub raft_group: RaftGroupId,
    /// `None` for a coordinator.
    pub partition: Option<PartitionId>,
    /// The target replicas without this plan, preferred leader first.
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
}

/// Why a goal cannot be reached, with advice.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    #[error("node {node} is running: stop it first, drain it instead, or force its replacement")]
    NodeIsUp { node: NodeId },
    #[error("node {node} would get replicas, but it is down: start it, or replace it first")]
    NodeIsDown { node: NodeId },
    #[error(
        "node {node} was permanently removed: start the machine with an empty data directory and a node ID \
         that was never used"
    )]
    NodeRemoved { node: NodeId },
    #[error("{}", not_enough_message(*have, *want, spare))]
    NotEnoughNodes {
        /// Number of active nodes that would remain.
        have: usize,
        /// Number of replicas of a partition.
        want: usize,
        spare: Vec<NodeId>,
    },
    #[error("node {node} is not draining: use `cluster add-node` to give replicas to a spare node")]
    NotDraining { node: NodeId },
    #[error("a node cannot replace itself: name another node, or none")]
    OwnSubstitute,
    #[error("node {node} is draining: cancel the draining first, or choose another node")]
    SubstituteDrains { node: NodeId },
    #[error("there is no node {node}: `cluster status` lists the nodes")]
    UnknownNode { node: NodeId },
    #[error("node {node} is {}, and gets no replicas: choose an active node", duty.as_str())]
    NodeNotActive { node: NodeId, duty: NodeDuty },
    #[error(
        "node {node} is named twice for one partition: choose a different node for each replica"
    )]
    NodeTwice { node: NodeId },
    #[error("a partition cannot have {count} replicas: choose 1 to {REPLICATION_FACTOR_MAX}")]
    InvalidReplicaCount { count: usize },
    #[error(
        "the partitions have different numbers of replicas: choose the same number of nodes for each"
    )]
    UnequalReplicas,
    #[error(
        "replication factor {factor} needs {factor} active nodes, but the cluster has {active}: add nodes with \
         `flotilla cluster add-node`, or choose a smaller factor"
    )]
    FactorAboveNodes { factor: u32, active: usize },
    #[error(
        "topic {name} belongs to the cluster, and needs {least} replicas: choose at least {least}"
    )]
    InternalTopic { name: TopicName, least: u32 },
    #[error("partition {index} of topic {topic} is named twice: remove one of them")]
    PartitionTwice {
        topic: TopicName,
        index: PartitionIndex,
    },
    #[error("there is no topic {name}: `topic list` lists the topics")]
    UnknownTopic { name: TopicName },
    #[error("topic {topic} has no partition {index}: `topic describe` lists its partitions")]
    UnknownPartition {
        topic: TopicName,
        index: PartitionIndex,
    },
}

impl MetadataState {
    /// Computes the changes that are necessary for `goal`. Only nodes in `live` get additional replicas.
    pub fn plan(&self, goal: Goal, live: &BTreeSet<NodeId>) -> Result<Plan, PlanError> {
        let duties = self.planned_duties(goal, live)?;
        let active = self.nodes_with(NodeDuty::Active, &duties);
        let (have, default) = (active.len(), default_factor(active.len()));
        let factors = self.planned_factors(goal, have);
        let changed: BTreeMap<_, _> = factors.iter().map(|new| (new.topic, new.factor)).collect();
        let nodes = Availability::of(live);
        let mut balance = Balance::new(self, active, &nodes);
        if self.leaves_one_node(goal, have) {
            balance.shrink(|partition| match partition {
                Some(id) => changed.get(&id.topic).copied(),
                None => Some(default),
            });
        }
        if let Some(want) = balance.largest_group().filter(|want| *want > have) {
            let spare = self.nodes_with(NodeDuty::Spare, &duties);
            let spare = spare.into_iter().collect();
            return Err(PlanError::NotEnoughNodes { have, want, spare });
        }
        match goal {
            Goal::Replace { with, .. } => {
                balance.leave_inactive(with);
                balance.spread(|_, has_changed| has_changed);
            }
            Goal::Drain(_) => {
                balance.leave_inactive(None);
                balance.spread(|_, _| true);
                balance.even_out();
            }
            Goal::AddNode(_) | Goal::CancelDrain(_) | Goal::Rebalance => {
                balance.leave_inactive(None);
                balance.grow(
                    |partition| match partition.and_then(|id| self.topic(id.topic)) {
                        Some(topic) => {
                            Some(*changed.get(&topic.id).unwrap_or(&topic.replication_factor))
                        }
                        None => Some(default),
                    },
                );
                balance.spread(|_, _| true);
                balance.even_out();
            }
        }
        let mut plan = Plan {
            duties,
            factors,
            ..Plan::of_moves(self, balance.into_moves())
        };
        refuse_dead_target(&plan.moves, live)?;
        plan.warnings = self.warnings_for(&plan, |_| true);
        Ok(plan)
    }

    /// The nodes that have this duty after the changes.
    pub(super) fn nodes_with(
        &self,
        duty: NodeDuty,
        changes: &[(NodeId, NodeDuty)],
    ) -> BTreeSet<NodeId> {
        let nodes = self.nodes().filter(|node| {
            let changed = changes.iter().find(|(changed, _)| *changed == node.id);
            changed.map_or(node.duty, |(_, duty)| *duty) == duty
        });
        nodes.map(|node| node.id).collect()
    }

    /// The replication factors that follow the number of active nodes.
    ///
    /// The topic of a user does if nobody has chosen its factor and it has the default of the smaller cluster. The second
    /// condition matters for topics of earlier releases, which did not record the first.
    fn planned_factors(&self, goal: Goal, active: usize) -> Vec<NewFactor> {
        let before = default_factor(self.active_nodes().count());
        let after = default_factor(active);
        let grows = matches!(
            goal,
            Goal::AddNode(_) | Goal::CancelDrain(_) | Goal::Rebalance
        ) && self.format_level() >= ReplicaCommand::LEVEL;
        let shrinks = self.leaves_one_node(goal, active);
        let following = self.topics().filter(|topic| {
            let factor = topic.replication_factor;
            let follows = topic.is_internal || (!topic.is_factor_chosen && factor == before);
            (grows && follows && factor < after) || (shrinks && topic.is_internal && factor > after)
        });
        let factors = following.map(|topic| NewFactor {
            topic: topic.id,
            factor: after,
            is_chosen: false,
        });
        factors.collect()
    }

    /// A single node moves to another machine through a cluster of two. Internal topics and coordinators have grown
    /// without being asked, so they must not prevent the second step.
    fn leaves_one_node(&self, goal: Goal, active: usize) -> bool {
        matches!(goal, Goal::Drain(_))
            && active == 1
            && self.format_level() >= ReplicaCommand::LEVEL
    }

    /// The duties that the goal changes.
    fn planned_duties(
        &self,
        goal: Goal,
        live: &BTreeSet<NodeId>,
    ) -> Result<Vec<(NodeId, NodeDuty)>, PlanError> {
        let wanted = match goal {
            Goal::Rebalance => Vec::new(),
            Goal::AddNode(node) => {
                self.require_member(node)?;
                vec![(node, NodeDuty::Active)]
            }
            Goal::CancelDrain(node) => {
                if self.require_member(node)? == NodeDuty::Spare {
                    return Err(PlanError::NotDraining { node });
                }
                vec![(node, NodeDuty::Active)]
            }
            Goal::Drain(node) => {
                self.require_member(node)?;
                vec![(node, NodeDuty::Draining)]
            }
            Goal::Replace { dead, with, force } => {
                let known = self.duty(dead);
                known.ok_or(PlanError::UnknownNode { node: dead })?;
                if live.contains(&dead) && !force && known != Some(NodeDuty::Removed) {
                    return Err(PlanError::NodeIsUp { node: dead });
                }
                let mut wanted = vec![(dead, NodeDuty::Removed)];
                if let Some(node) = with {
                    self.require_substitute(node, dead)?;
                    wanted.push((node, NodeDuty::Active));
                }
                wanted
            }
        };
        let wanted = wanted.into_iter();
        Ok(wanted
            .filter(|(node, duty)| self.duty(*node) != Some(*duty))
            .collect())
    }

    fn require_member(&self, node: NodeId) -> Result<NodeDuty, PlanError> {
        match self.duty(node) {
            None => Err(PlanError::UnknownNode { node }),
            Some(NodeDuty::Removed) => Err(PlanError::NodeRemoved { node }),
            Some(duty) => Ok(duty),
        }
    }

    fn require_substitute(&self, node: NodeId, dead: NodeId) -> Result<(), PlanError> {
        if node == dead {
            return Err(PlanError::OwnSubstitute);
        }
        match self.require_member(node)? {
            NodeDuty::Draining => Err(PlanError::SubstituteDrains { node }),
            _ => Ok(()),
        }
    }
}

impl Availability {
    /// All replicas on these nodes are current.
    pub fn of(live: &BTreeSet<NodeId>) -> Self {
        Self {
            live: live.clone(),
            behind: BTreeSet::new(),
        }
    }
}

impl Plan {
    pub fn is_empty(&self) -> bool {
        self.duties.is_empty() && self.moves.is_empty() && !self.needs_later_format()
    }

    pub fn command(&self) -> MetadataCommand {
        let (placement_version, duties) = (self.placement_version, self.duties.clone());
        let moves = self.moves.iter();
        let moves = moves.map(|planned| (planned.raft_group, planned.to.clone()));
        if self.needs_later_format() {
            return MetadataCommand::Replicas(ReplicaCommand::Change {
                placement_version,
                duties,
                moves: moves.collect(),
                factors: self.factors.clone(),
                settles_zones: self.settles_zones,
            });
        }
        MetadataCommand::ChangePlacement {
            placement_version,
            duties,
            moves: moves.collect(),
        }
    }

    pub(super) fn of_moves(state: &MetadataState, moves: Vec<PlannedMove>) -> Self {
        Self {
            placement_version: state.placement_version,
            duties: Vec::new(),
            moves,
            factors: Vec::new(),
            settles_zones: false,
            warnings: Vec::new(),
        }
    }

    fn needs_later_format(&self) -> bool {
        !self.factors.is_empty() || self.settles_zones
    }
}

impl PlannedMove {
    /// The nodes that get a new replica.
    pub fn added(&self) -> impl Iterator<Item = NodeId> + '_ {
        let to = self.to.iter().copied();
        to.filter(|node| !self.from.contains(node))
    }
}

impl PlanError {
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NodeIsUp { .. }
            | Self::NotDraining { .. }
            | Self::OwnSubstitute
            | Self::NodeNotActive { .. }
            | Self::NodeTwice { .. }
            | Self::InvalidReplicaCount { .. }
            | Self::UnequalReplicas
            | Self::InternalTopic { .. }
            | Self::PartitionTwice { .. }
            | Self::SubstituteDrains { .. } => ErrorCode::InvalidArgument,
            Self::NodeIsDown { .. }
            | Self::NotEnoughNodes { .. }
            | Self::FactorAboveNodes { .. } => ErrorCode::NotEnoughNodes,
            Self::UnknownTopic { .. } => ErrorCode::UnknownTopic,
            Self::UnknownPartition { .. } => ErrorCode::UnknownPartition,
            Self::NodeRemoved { .. } | Self::UnknownNode { .. } => ErrorCode::UnknownNode,
        }
    }
}

/// The default replication factor of a cluster with so many active nodes.
pub(super) fn default_factor(active: usize) -> u32 {
    active.clamp(1, REPLICATION_FACTOR_DEFAULT as usize) as u32
}

pub(super) fn refuse_dead_target(
    moves: &[PlannedMove],
    live: &BTreeSet<NodeId>,
) -> Result<(), PlanError> {
    let mut targets = moves.iter().flat_map(PlannedMove::added);
    match targets.find(|node| !live.contains(node)) {
        Some(node) => Err(PlanError::NodeIsDown { node }),
        None => Ok(()),
    }
}

fn not_enough_message(have: usize, want: usize, spare: &[NodeId]) -> String {
    let advice = match spare.first() {
        Some(spare) => format!("add a spare one first, such as node {spare}"),
        None => "start another one with --join, and add it first".to_owned(),
    };
    format!("{want} replicas need {want} active nodes, but only {have} would remain: {advice}")
}
