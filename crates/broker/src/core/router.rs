//! Routes requests from a topic and partition to the node that can process them.
//!
//! Leaders change, so a route is valid for a single attempt. While a partition has no leader, or is being
//! opened on this node, a request for a route waits until the caller's deadline.

use std::pin::pin;
use std::sync::Arc;

use flotilla_config::TopicConfig;
use flotilla_protocol::ApiError;
use flotilla_raft::{Leadership, Partition};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{
    ErrorCode, LeaderEpoch, NodeId, PartitionIndex, RaftGroupId, TopicId, TopicName,
};
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, majority};

/// An existing partition.
#[derive(Clone, Debug)]
pub(crate) struct Located {
    pub(crate) topic: TopicId,
    pub(crate) name: TopicName,
    pub(crate) config: TopicConfig,
    pub(crate) index: PartitionIndex,
    pub(crate) group: RaftGroupId,
    /// The first one is the preferred leader.
    pub(crate) replicas: Vec<NodeId>,
}

/// The location of the leader.
pub(crate) enum LeaderLocation {
    Here(Partition),
    At(NodeId),
}

/// Whether a request that this node cannot handle may be forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Forwarding {
    /// Forward it.
    Allowed,
    /// The client has disabled forwarding.
    Refused,
    /// The request was already forwarded the maximum number of times.
    Exhausted,
}

impl Forwarding {
    pub(crate) fn of(origin: &Origin, no_forward: bool) -> Self {
        if no_forward {
            Self::Refused
        } else if origin.may_forward() {
            Self::Allowed
        } else {
            Self::Exhausted
        }
    }
}

/// What a node with a replica does with a request that only the leader can handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Lead,
    GoTo(NodeId),
    NameLeader,
    Wait,
}

fn next_step(leadership: Leadership, leads: bool, me: NodeId, forwarding: Forwarding) -> Step {
    match leadership.leader {
        _ if leads => Step::Lead,
        // This node is about to become leader, or has just lost the leadership.
        Some(leader) if leader == me => Step::Wait,
        Some(leader) if forwarding == Forwarding::Allowed => Step::GoTo(leader),
        Some(_) => Step::NameLeader,
        None => Step::Wait,
    }
}

/// The node to ask if there is no replica on this node: the leader if it is known, otherwise a reachable
/// replica, preferably the preferred leader.
pub(crate) fn choose_replica(
    replicas: &[NodeId],
    connected: &[NodeId],
    leader: Option<NodeId>,
) -> Option<NodeId> {
    let reachable = |node: &NodeId| connected.contains(node);
    leader
        .filter(reachable)
        .or_else(|| replicas.iter().copied().find(reachable))
}

impl Node {
    /// Finds a partition. Before reporting that it does not exist, the node gets the latest metadata.
    pub(crate) async fn locate(
        &self,
        name: &TopicName,
        index: PartitionIndex,
    ) -> Result<Located, ApiError> {
        let unknown = match locate_in(&self.state(), name, index) {
            Ok(located) => return Ok(located),
            Err(unknown) => unknown,
        };
        let caught_up = self.catch_up().await;
        caught_up.map_err(|error| majority::unconfirmed(&unknown, error))?;
        locate_in(&self.state(), name, index).map_err(|error| self.explain_unknown(error))
    }

    /// The number of partitions of a topic.
    pub(crate) async fn partition_count(&self, name: &TopicName) -> Result<u32, ApiError> {
        let first = PartitionIndex::new(0);
        self.locate(name, first).await?;
        let state = self.state();
        let topic = state.topic_named(name);
        topic
            .map(|topic| topic.partition_count())
            .ok_or_else(|| errors::unknown_topic(name))
    }

    /// Returns the route to the partition's leader. Waits until `deadline` for a leader, unless the majority is lost.
    pub(crate) fn route_to_leader<'a>(
        &'a self,
        located: &'a Located,
        forwarding: Forwarding,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<LeaderLocation, ApiError>> {
        Box::pin(async move {
            // Pinned, because each wrapper would copy the large future.
            let route = pin!(self.find_leader(located, forwarding));
            let route = pin!(majority::unless_lost(self, located.group, route));
            match timeout_at(deadline, route).await {
                Ok(route) => route,
                Err(_) => Err(errors::no_leader(&located.name, located.index)),
            }
        })
    }

    async fn find_leader(
        &self,
        located: &Located,
        forwarding: Forwarding,
    ) -> Result<LeaderLocation, ApiError> {
        loop {
            // The partition may be moved while the request waits.
            self.require_existing(located)?;
            let leads = |partition: &Partition| partition.is_leader();
            if let Some(partition) = self.raft.partition(located.group).filter(leads) {
                return Ok(LeaderLocation::Here(partition));
            }
            let located = &self.located_now(located);
            if !self.has_replica(located) {
                let replica = self.route_to_replica(located, forwarding).await;
                return replica.map(LeaderLocation::At);
            }
            let Some(partition) = self.wait_replica(located).await? else {
                continue;
            };
            let leadership = partition.leadership();
            let step = next_step(leadership, partition.is_leader(), self.id, forwarding);
            match step {
                Step::Lead => return Ok(LeaderLocation::Here(partition)),
                Step::GoTo(leader) => return Ok(LeaderLocation::At(leader)),
                Step::NameLeader => return Err(self.not_leader(located, leadership)),
                Step::Wait => {
                    let changed = |now: &Leadership| *now != leadership || partition.is_leader();
                    if partition.wait_leadership(changed).await.is_none() {
                        // The raft group has stopped on this node, because the topic is being deleted or the
                        // replica is being closed.
                        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
                    }
                }
            }
        }
    }

    /// Waits until a peer has been silent for a while, and another node leads the group. A node that hangs or has lost power
    /// does not close its connections, so requests that were forwarded to it would wait until their deadline.
    pub(crate) fn until_replaced(&self, peer: NodeId, group: RaftGroupId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            loop {
                self.raft.until_silent(peer).await;
                let leadership = match self.raft.partition(group) {
                    Some(partition) => Some(partition.leadership()),
                    None => self.leaders_elsewhere().await.get(&group).copied(),
                };
                if leadership
                    .and_then(|now| now.leader)
                    .is_some_and(|leader| leader != peer)
                {
                    return self.peers.forget(peer);
                }
            }
        })
    }

    /// The partition with its current replicas.
    fn located_now(&self, located: &Located) -> Located {
        let state = self.state();
        let placed = state.placement(located.group);
        Located {
            replicas: placed.map_or_else(Vec::new, |placed| placed.replicas.clone()),
            ..located.clone()
        }
    }

    /// Whether this node has a usable replica, or will have one soon. A replica that is still being moved here
    /// does not count, because most of its data may be missing.
    pub(crate) fn has_replica(&self, located: &Located) -> bool {
        located.replicas.contains(&self.id) && !self.raft.is_parked(located.group)
    }

    /// Returns another node that has a replica.
    pub(crate) async fn route_to_replica(
        &self,
        located: &Located,
        forwarding: Forwarding,
    ) -> Result<NodeId, ApiError> {
        let known = match forwarding {
            Forwarding::Allowed | Forwarding::Refused => self.leaders_elsewhere().await,
            Forwarding::Exhausted => std::collections::BTreeMap::new(),
        };
        let leadership = known.get(&located.group).copied();
        if forwarding != Forwarding::Allowed {
            // If no leader is known, a replica is returned, because it knows the leader.
            let mut others = located.replicas.iter().copied();
            let leadership = leadership.unwrap_or_else(|| Leadership {
                leader: others.find(|replica| *replica != self.id),
                epoch: LeaderEpoch::new(0),
            });
            return Err(self.not_leader(located, leadership));
        }
        let leader = leadership.and_then(|leadership| leadership.leader);
        let (mut usable, absent) = (
            self.raft.connected_peers(),
            self.raft.absent_from(located.group),
        );
        usable.retain(|peer| !absent.contains(peer));
        let chosen = choose_replica(&located.replicas, &usable, leader);
        chosen.ok_or_else(|| {
            if self.raft.is_parked(located.group) {
                errors::only_replica_damaged(&located.name, located.index)
            } else {
                let error = errors::no_leader(&located.name, located.index);
                majority::explain(self, located.group, error)
            }
        })
    }

    /// Waits until this node's replica of a partition is open.
    pub(crate) async fn wait_opened(&self, located: &Located) -> Result<Partition, ApiError> {
        let replica = self.wait_replica(located).await?;
        replica.ok_or_else(errors::replica_moved)
    }

    /// Like [`Self::wait_opened`]. `None` if the replica was moved to another node.
    async fn wait_replica(&self, located: &Located) -> Result<Option<Partition>, ApiError> {
        let mut reconciled = self.reconciled.subscribe();
        loop {
            if let Some(partition) = self.raft.partition(located.group) {
                return Ok(Some(partition));
            }
            self.require_existing(located)?;
            if !self.located_now(located).replicas.contains(&self.id) {
                return Ok(None);
            }
            self.refuse_when_stopping()?;
            if self.raft.is_parked(located.group) {
                return Err(errors::replica_damaged());
            }
            // The sender lives in the node.
            let _ = reconciled.changed().await;
        }
    }

    /// Fails if the topic was deleted.
    pub(crate) fn require_existing(&self, located: &Located) -> Result<(), ApiError> {
        match self.state().topic(located.topic) {
            Some(_) => Ok(()),
            None => Err(errors::unknown_topic(&located.name)),
        }
    }

    pub(crate) fn not_leader(&self, located: &Located, leadership: Leadership) -> ApiError {
        let (name, index) = (&located.name, located.index);
        let what = format!(
            "node {} does not lead partition {index} of topic {name}",
            self.id
        );
        match self.leader_hint(leadership) {
            Some(hint) => {
                let message = format!("{what}: send the request to node {}", hint.node);
                ApiError::new(ErrorCode::NotLeader, message).with_leader(hint)
            }
            None => {
                let message = format!("{what}: retry the request");
                ApiError::new(ErrorCode::NotLeader, message)
            }
        }
    }
}

fn locate_in(
    state: &Arc<MetadataState>,
    name: &TopicName,
    index: PartitionIndex,
) -> Result<Located, ApiError> {
    let topic = state
        .topic_named(name)
        .ok_or_else(|| errors::unknown_topic(name))?;
    let partition = topic
        .partition(index)
        .ok_or_else(|| errors::unknown_partition(name, index, topic.partition_count()))?;
    Ok(Located {
        topic: topic.id,
        name: topic.name.clone(),
        config: topic.config,
        index,
        group: partition.raft_group,
        replicas: partition.replicas.clone(),
    })
}

#[cfg(test)]
mod tests {
    use flotilla_state::metadata::{FormatLevel, MetadataCommand, NodeDuty};
    use flotilla_types::{Lineage, NodeAddresses};

    use super::*;

    const ME: NodeId = NodeId::new(1);
    const OTHER: NodeId = NodeId::new(2);
    const THIRD: NodeId = NodeId::new(3);

    fn led_by(leader: Option<NodeId>) -> Leadership {
        Leadership {
            leader,
            epoch: LeaderEpoch::new(4),
        }
    }

    #[test]
    fn leader_handles_request_locally() {
        for forwarding in [
            Forwarding::Allowed,
            Forwarding::Refused,
            Forwarding::Exhausted,
        ] {
            let step = next_step(led_by(Some(ME)), true, ME, forwarding);
            assert_eq!(step, Step::Lead);
        }
    }

    #[test]
    fn follower_forwards_only_if_allowed() {
        let step = |forwarding| next_step(led_by(Some(OTHER)), false, ME, forwarding);
        assert_eq!(step(Forwarding::Allowed), Step::GoTo(OTHER));
        assert_eq!(step(Forwarding::Refused), Step::NameLeader);
        assert_eq!(step(Forwarding::Exhausted), Step::NameLeader);
    }

    #[test]
    fn request_waits_while_leader_is_unknown() {
        for leader in [None, Some(ME)] {
            let step = next_step(led_by(leader), false, ME, Forwarding::Allowed);
            assert_eq!(step, Step::Wait);
        }
    }

    #[test]
    fn node_without_replica_chooses_reachable_replica() {
        let replicas = [OTHER, THIRD];
        let choose = |connected: &[NodeId], leader| choose_replica(&replicas, connected, leader);
        assert_eq!(choose(&[OTHER, THIRD], Some(THIRD)), Some(THIRD));
        assert_eq!(choose(&[OTHER, THIRD], None), Some(OTHER));
        assert_eq!(choose(&[THIRD], Some(OTHER)), Some(THIRD));
        assert_eq!(choose(&[], Some(OTHER)), None);
    }

    #[test]
    fn no_forward_takes_precedence() {
        let client = Origin::default();
        assert_eq!(Forwarding::of(&client, false), Forwarding::Allowed);
        assert_eq!(Forwarding::of(&client, true), Forwarding::Refused);
    }

    #[test]
    fn unknown_topic_and_partition_have_different_codes() {
        let mut state = MetadataState::new();
        let name = TopicName::parse("orders").unwrap();
        let register = MetadataCommand::RegisterNode {
            id: ME,
            lineage: Lineage::first(1),
            addresses: NodeAddresses {
                client: "a:1".to_owned(),
                peer: "a:2".to_owned(),
            },
            duty_if_new: NodeDuty::Active,
            format_level: FormatLevel::CURRENT,
        };
        let create = MetadataCommand::CreateTopic {
            name: name.clone(),
            partitions: 2,
            replication_factor: 1,
            config: Vec::new(),
            is_internal: false,
        };
        for command in [register, create] {
            assert!(state.apply(&command).change.is_some());
        }
        let state = Arc::new(state);
        let code = |name: &TopicName, index| {
            let located = locate_in(&state, name, PartitionIndex::new(index));
            located.err().map(|error| error.code)
        };
        assert_eq!(code(&name, 1), None);
        assert_eq!(code(&name, 2), Some(ErrorCode::UnknownPartition));
        let other = TopicName::parse("other").unwrap();
        assert_eq!(code(&other, 0), Some(ErrorCode::UnknownTopic));
    }
}
