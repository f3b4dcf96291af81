//! The state of the replicas of the groups that this node leads.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_types::{NodeId, RaftGroupId};

use super::RaftNode;
use crate::group::{Group, ReplicaProgress};

/// A group that this node leads. A majority may no longer follow it: see [`RaftNode::confirmed_leadership`].
#[derive(Clone, Debug)]
pub struct LedGroup {
    pub id: RaftGroupId,
    /// The members, including the leader, sorted by node.
    pub replicas: Vec<(ReplicaProgress, ReplicaState)>,
    /// The group needs a majority of both its old and its new voters.
    pub is_changing_voters: bool,
}

/// The state of a replica, as known to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaState {
    Current,
    Behind,
    Learner,
    /// It has asked to leave the group, because it is damaged or no longer needed.
    Leaving,
    Down,
    /// It has not responded to this leader yet.
    Unknown,
}

pub(super) fn led_groups(node: &RaftNode) -> Vec<LedGroup> {
    let links = node.links.all().into_iter();
    let responding = links.filter(|link| link.is_responding(node.config.leadership_doubt()));
    let responding: BTreeMap<_, _> = responding
        .map(|link| (link.peer, link.responding_for()))
        .collect();
    let replicas = node.groups.all();
    let groups = replicas.iter().map(|replica| replica.group());
    let led = groups.filter(|group| group.leading_term().is_some());
    led.map(|group| {
        let progress = group.progress().into_iter();
        LedGroup {
            id: group.id,
            replicas: progress
                .map(|one| (one, state_of(group, &one, &responding)))
                .collect(),
            is_changing_voters: group.effective_membership().get_joint_config().len() > 1,
        }
    })
    .collect()
}

fn state_of(
    group: &Group,
    replica: &ReplicaProgress,
    responding: &BTreeMap<NodeId, Duration>,
) -> ReplicaState {
    if replica.node == group.node {
        return ReplicaState::Current;
    }
    let Some(responding_for) = responding.get(&replica.node) else {
        return ReplicaState::Down;
    };
    match replica.lag {
        _ if !replica.is_voter => ReplicaState::Learner,
        _ if group.leaving.contains(replica.node) => ReplicaState::Leaving,
        None => ReplicaState::Unknown,
        Some(lag) if lag.keeps_up(*responding_for) => ReplicaState::Current,
        Some(_) => ReplicaState::Behind,
    }
}
