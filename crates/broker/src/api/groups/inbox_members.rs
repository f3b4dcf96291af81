//! Which members of the group of an inbox get partitions. A member is the instance whose id is its client name.
//!
//! The rule is on the nodes, so that it also holds for clients that stay in the group while they are unhealthy.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use flotilla_protocol::services::{STARTING, STOPPING, service_of_inbox};
use flotilla_protocol::v1;
use flotilla_raft::Coordinator;
use flotilla_state::groups::Group;
use flotilla_state::groups::services::Service;
use flotilla_types::{GroupId, MemberId, PartitionId};

use crate::core::node::Node;

/// The error of an instance until the first result of its check.
pub(crate) const UNCHECKED: &str = "its check has not passed yet";
/// The errors that the Go module reports before its first check, and while it finishes its messages.
const GO_STARTING: &str = "starting";
const GO_STOPPING: &str = "stopping";

pub(super) type Shares = BTreeMap<MemberId, BTreeSet<PartitionId>>;

/// What the error of an instance means for its messages and calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    Healthy,
    /// Other services of its process still start, and may call it. It gets partitions only if no member is healthy.
    Starting,
    /// It keeps its partitions until it leaves, so that it can commit what it finishes.
    Stopping,
    Unchecked,
    Unhealthy,
}

/// The standing of the instances of one service, by id.
#[derive(Debug, Default)]
pub(crate) struct Standings(HashMap<String, Standing>);

/// What an assignment knows about the health of the members.
pub(super) enum MemberHealth {
    /// The group is not that of an inbox.
    Irrelevant,
    /// Other nodes have the registry. Members only keep their partitions, until the loop that follows it assigns the rest.
    Elsewhere,
    Known(Standings),
}

/// The service whose instances share an inbox in this group.
pub(crate) fn service_of_inbox_group(id: &GroupId) -> Option<&str> {
    // The group has the name of the topic.
    service_of_inbox(id.as_str())
}

/// This node's replica of the coordinator that has the service. On a follower, it is a few milliseconds behind.
pub(crate) fn registry_here(node: &Node, service: &str) -> Option<Coordinator> {
    let state = node.state();
    let placed = state.coordinator_of(service)?;
    let coordinator = node.raft.coordinator(placed.raft_group)?;
    placed.replicas.contains(&node.id).then_some(coordinator)
}

impl Standing {
    pub(crate) fn of(error: Option<&str>) -> Self {
        match error {
            None => Self::Healthy,
            Some(STARTING) => Self::Starting,
            Some(STOPPING | GO_STOPPING) => Self::Stopping,
            Some(UNCHECKED | GO_STARTING) => Self::Unchecked,
            Some(_) => Self::Unhealthy,
        }
    }
}

impl Standings {
    pub(crate) fn of_stored(service: &Service) -> Self {
        let instances = service.instances.iter();
        let standings = instances.map(|(id, one)| (id.clone(), Standing::of(one.problem())));
        Self(standings.collect())
    }

    pub(crate) fn of_listed(service: &v1::Service) -> Self {
        let instances = service.instances.iter();
        let standings = instances.map(|one| (one.id.clone(), Standing::of(one.error.as_deref())));
        Self(standings.collect())
    }
}

impl MemberHealth {
    pub(super) fn read(node: &Node, id: &GroupId) -> Self {
        let Some(service) = service_of_inbox_group(id) else {
            return Self::Irrelevant;
        };
        let Some(registry) = registry_here(node, service) else {
            return Self::Elsewhere;
        };
        let known =
            registry.look(|state| state.services().service(service).map(Standings::of_stored));
        Self::Known(known.unwrap_or_default())
    }

    /// Has no entry for a member that is not a registered instance. Such a member gets partitions as in any group.
    pub(super) fn of_members(&self, group: &Group) -> BTreeMap<MemberId, Standing> {
        let standing = |client_name: &str| match self {
            Self::Irrelevant => None,
            Self::Elsewhere => Some(Standing::Stopping),
            Self::Known(standings) => standings.0.get(client_name).copied(),
        };
        let members = group.members().iter();
        members
            .filter_map(|(id, member)| Some((id.clone(), standing(&member.client_name)?)))
            .collect()
    }
}

/// Removes from `wanted` what the members must not get.
pub(super) fn withhold(
    wanted: &mut Shares,
    current: &Shares,
    standings: &BTreeMap<MemberId, Standing>,
) {
    let has_healthy = standings.values().any(|one| *one == Standing::Healthy);
    for (member, standing) in standings {
        let Some(partitions) = wanted.get_mut(member) else {
            continue;
        };
        match standing {
            Standing::Healthy => {}
            Standing::Starting if !has_healthy => {}
            Standing::Stopping => {
                partitions.retain(|one| current.get(member).is_some_and(|own| own.contains(one)));
            }
            Standing::Starting | Standing::Unchecked | Standing::Unhealthy => partitions.clear(),
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_state::groups::assignment::assign;
    use flotilla_types::{PartitionIndex, TopicId};

    use super::*;

    /// The numbers of partitions that two members with these errors get, if each has had two of four.
    fn counts(errors: [Option<&str>; 2]) -> Vec<usize> {
        let members = ["a", "b"].map(|id| MemberId::parse(id).unwrap());
        let partitions = |indexes: std::ops::Range<u32>| -> BTreeSet<_> {
            let partition = |index| PartitionId {
                topic: TopicId::new(1),
                index: PartitionIndex::new(index),
            };
            indexes.map(partition).collect()
        };
        let shares = |ranges: [_; 2]| -> Shares {
            members
                .iter()
                .cloned()
                .zip(ranges.map(partitions))
                .collect()
        };
        let (mut wanted, current) = (shares([0..4, 0..4]), shares([0..2, 2..4]));
        let standings = members.iter().cloned().zip(errors.map(Standing::of));
        withhold(&mut wanted, &current, &standings.collect());
        assign(&wanted, &current)
            .values()
            .map(BTreeSet::len)
            .collect()
    }

    #[test]
    fn unhealthy_and_unchecked_members_get_no_partitions() {
        for error in ["no database", UNCHECKED, GO_STARTING] {
            assert_eq!(counts([None, Some(error)]), [4, 0]);
            assert_eq!(counts([Some(error), Some(error)]), [0, 0]);
        }
    }

    #[test]
    fn a_starting_member_gets_partitions_only_without_a_healthy_one() {
        assert_eq!(counts([None, Some(STARTING)]), [4, 0]);
        assert_eq!(counts([Some("no database"), Some(STARTING)]), [0, 4]);
    }

    #[test]
    fn a_stopping_member_keeps_its_partitions_and_gets_no_others() {
        assert_eq!(counts([None, Some(STOPPING)]), [2, 2]);
        assert_eq!(counts([Some("no database"), Some(STOPPING)]), [0, 2]);
    }
}
