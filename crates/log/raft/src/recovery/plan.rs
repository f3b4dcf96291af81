//! Decides how each Raft group continues. The result depends only on the set of inventories.
//!
//! A group continues from its *source*: the surviving replica with the most recent log, by the rule of Raft's elections. If
//! every majority of the group included a survivor, the source has all committed entries.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use flotilla_state::groups::CoordinatorState;
use flotilla_state::limits::{RECOVERIES_MAX, RECOVERY_MOVED_OFFSETS_MAX};
use flotilla_state::metadata::{MetadataState, NodeDuty, Partition, Succession};
use flotilla_state::recovery::{Loss, MovedOffset, RecoveredPartition, Recovery};
use flotilla_types::{FoundingId, LeaderEpoch, NodeId, Offset, RaftGroupId};

use super::RecoveryError;
use super::archived::ArchivedRecords;
use super::inventory::{Inventory, Replica};
use crate::group::CAUGHT_UP_ENTRIES;
use crate::rows::Image;
use crate::type_config::{CommittedLeaderId, Membership, RaftLogId, StoredMembership};

#[derive(Debug, PartialEq)]
pub(super) struct Plan {
    /// The term of the entries that the recovery writes. No earlier entry or vote has it.
    pub(super) term: u64,
    /// The new metadata. Its last recovery is this one.
    pub(super) metadata: MetadataState,
    /// The images from which the metadata group and the coordinators continue, on all their members.
    pub(super) images: BTreeMap<RaftGroupId, Image>,
    pub(super) partitions: BTreeMap<RaftGroupId, Continuation>,
    pub(super) moved_offsets: Vec<MovedOffset>,
}

/// How a partition continues: its source appends the new membership, and replicates it to the others as their leader.
#[derive(Debug, PartialEq)]
pub(super) struct Continuation {
    pub(super) source: NodeId,
    pub(super) entry: RaftLogId,
    pub(super) membership: Membership,
    /// The survivors that keep their logs. All others empty theirs.
    pub(super) kept: BTreeSet<NodeId>,
    /// Set if no replica has survived. The source appends their command after the membership.
    pub(super) archived: Option<ArchivedRecords>,
}

/// The usable replicas of one group. The first one is the source.
struct Holders<'a>(Vec<(NodeId, &'a Replica)>);

impl Plan {
    pub(super) fn new(
        founding: FoundingId,
        inventories: &[Inventory],
    ) -> Result<Self, RecoveryError> {
        let holders = Holders::of(RaftGroupId::METADATA, inventories);
        let newest = holders.0.first().map(|(node, _)| *node);
        let newest = inventories.iter().find(|one| Some(one.node) == newest);
        let newest = newest.ok_or(RecoveryError::NoData)?;
        let former = newest.metadata()?;
        let mut recovery = new_recovery(&former, newest, inventories)?;
        let mut plan = Self {
            term: LeaderEpoch::after_recovery(recovery.number).get(),
            metadata: former.clone(),
            images: BTreeMap::new(),
            partitions: BTreeMap::new(),
            moved_offsets: Vec::new(),
        };
        let mut replicas = BTreeMap::new();
        let points = inventories.iter().filter_map(|one| one.archived.as_ref());
        let point = points.max_by_key(|point| point.number);
        let mut loads = Vec::new();
        for (id, placed) in former.partitions() {
            let holders = Holders::of(placed.raft_group, inventories);
            let hosts = holders.hosts(placed, &recovery.survivors);
            let mut continuation = holders.continuation(&hosts, plan.term);
            let records = holders.source().and_then(Replica::records);
            let mut survived = RecoveredPartition {
                end: records.map_or(Offset::ZERO, |records| records.end),
                loss: holders.loss(placed),
            };
            let archived = point.and_then(|point| point.partitions.get(&id));
            if let (Loss::Everything, Some(archived)) = (survived.loss, archived) {
                survived = RecoveredPartition {
                    end: archived.end,
                    loss: Loss::Tail,
                };
                continuation.archived = Some(archived.clone());
                let topic = former.topic(id.topic);
                if topic.is_some_and(|topic| topic.local_retention().is_none()) {
                    loads.push(id.topic);
                }
            }
            recovery.partitions.insert(id, survived);
            plan.partitions.insert(placed.raft_group, continuation);
            replicas.insert(placed.raft_group, hosts);
        }
        for placed in former.coordinators() {
            let holders = Holders::of(placed.raft_group, inventories);
            let hosts = plan.add_coordinator(placed, &holders, &mut recovery)?;
            replicas.insert(placed.raft_group, hosts);
        }
        let moved = plan.moved_offsets.iter().take(RECOVERY_MOVED_OFFSETS_MAX);
        recovery.moved_offsets = moved.cloned().collect();
        recovery.moved_offset_count = plan.moved_offsets.len() as u64;
        let membership = metadata_membership(&recovery.survivors);
        let starts = inventories.iter().map(|one| (one.node, one.start));
        plan.metadata.recover(Succession {
            recovery,
            founding,
            starts: starts.collect(),
            replicas,
            loads,
        });
        let image = holders.image(plan.term, membership, plan.metadata.encode().into());
        plan.images.insert(RaftGroupId::METADATA, image);
        Ok(plan)
    }

    /// Returns the hosts of the coordinator.
    fn add_coordinator(
        &mut self,
        placed: &Partition,
        holders: &Holders<'_>,
        recovery: &mut Recovery,
    ) -> Result<Vec<NodeId>, RecoveryError> {
        let state = holders.source().map(Replica::coordinator).transpose()?;
        recovery.lost_coordinators += u32::from(state.is_none());
        let mut state = state.unwrap_or_else(CoordinatorState::new);
        let end_of = |id| recovery.partitions.get(&id).map(|survived| survived.end);
        let moved = state.recover(recovery.number, end_of);
        self.moved_offsets.extend(moved);
        let hosts = holders.hosts(placed, &recovery.survivors);
        let image = holders.image(self.term, membership(&hosts, &[]), state.encode().into());
        self.images.insert(placed.raft_group, image);
        Ok(hosts)
    }
}

impl<'a> Holders<'a> {
    fn of(group: RaftGroupId, inventories: &'a [Inventory]) -> Self {
        let holders = inventories.iter();
        let holders = holders.filter_map(|one| Some((one.node, one.replicas.get(&group)?)));
        let mut holders: Vec<_> = holders.collect();
        holders.sort_by_key(|(node, replica)| (Reverse(replica.last), *node));
        Self(holders)
    }

    fn source(&self) -> Option<&'a Replica> {
        self.0.first().map(|(_, replica)| *replica)
    }

    fn loss(&self, placed: &Partition) -> Loss {
        let Some(source) = self.source() else {
            return Loss::Everything;
        };
        let is_intact = |node| self.0.iter().any(|(id, one)| *id == node && one.is_intact);
        Quorums::new(&placed.replicas, Some(source)).loss(is_intact)
    }

    /// The new placement, without more replicas than before. A move ends where it is.
    fn hosts(&self, placed: &Partition, survivors: &[NodeId]) -> Vec<NodeId> {
        let mut hosts: Vec<_> = self.0.iter().map(|(node, _)| *node).collect();
        let mut former = placed.hosts().filter(|node| survivors.contains(node));
        if hosts.is_empty() {
            let any = survivors[placed.raft_group.get() as usize % survivors.len()];
            return vec![former.next().unwrap_or(any)];
        }
        let empty: Vec<_> = former.filter(|node| !hosts.contains(node)).collect();
        hosts.extend(empty);
        hosts.truncate(placed.wanted().len());
        let position = |node: &NodeId| placed.hosts().position(|host| host == *node);
        hosts.sort_by_key(|node| position(node).unwrap_or(usize::MAX));
        hosts
    }

    /// Replicas that are far behind the source become learners. As voters, they would delay writes until they have caught up.
    fn continuation(&self, hosts: &[NodeId], term: u64) -> Continuation {
        let source = self.source();
        let kept = self.0.iter();
        let kept = kept.filter(|(_, one)| source.is_some_and(|source| can_follow(one, source)));
        let kept: BTreeMap<_, _> = kept.map(|(node, one)| (*node, one.last.index)).collect();
        let last = source.map(|source| source.last.index);
        let is_near = |node: &NodeId| match last {
            Some(last) => kept
                .get(node)
                .is_some_and(|own| own + CAUGHT_UP_ENTRIES >= last),
            None => true,
        };
        let (voters, learners): (Vec<_>, Vec<_>) = hosts.iter().copied().partition(is_near);
        Continuation {
            source: self.0.first().map_or(hosts[0], |(node, _)| *node),
            entry: log_id(term, last.map_or(0, |last| last + 1)),
            membership: membership(&voters, &learners),
            kept: kept.into_keys().collect(),
            archived: None,
        }
    }

    /// An image after the end of all surviving logs, so that it replaces them.
    fn image(&self, term: u64, membership: Membership, state: Bytes) -> Image {
        let last = self.0.iter().map(|(_, one)| one.last.index).max();
        let applied = Some(log_id(term, last.unwrap_or(0) + 1));
        Image {
            applied,
            membership: StoredMembership::new(applied, membership),
            state,
        }
    }
}

/// The sets of voters of which a majority may have committed an entry.
pub(super) struct Quorums(Vec<BTreeSet<NodeId>>);

impl Quorums {
    /// The placement and the log may each be outdated, so both count.
    pub(super) fn new(placed: &[NodeId], replica: Option<&Replica>) -> Self {
        let configs = replica.into_iter();
        let configs = configs.flat_map(|replica| replica.membership.get_joint_config());
        let configs = configs.map(|voters| voters.iter().copied().map(NodeId::new).collect());
        let placed = (!placed.is_empty()).then(|| placed.iter().copied().collect());
        Self(configs.chain(placed).collect())
    }

    pub(super) fn has_majority(&self, survives: impl Fn(NodeId) -> bool) -> bool {
        self.shares(survives).all(|(count, all)| 2 * count > all)
    }

    /// Half of the voters suffice, because every majority includes one of them.
    pub(super) fn loss(&self, survives: impl Fn(NodeId) -> bool) -> Loss {
        match self.shares(survives).all(|(count, all)| 2 * count >= all) {
            true => Loss::Nothing,
            false => Loss::Tail,
        }
    }

    fn shares(&self, survives: impl Fn(NodeId) -> bool) -> impl Iterator<Item = (usize, usize)> {
        self.0.iter().map(move |voters| {
            let count = voters.iter().filter(|node| survives(**node)).count();
            (count, voters.len())
        })
    }
}

/// The nodes of the cluster that are not among the survivors.
pub(super) fn lost_nodes(
    metadata: &MetadataState,
    inventory: &Inventory,
    survives: impl Fn(&NodeId) -> bool,
) -> Vec<NodeId> {
    let mut nodes = inventory.members();
    nodes.extend(metadata.nodes().map(|node| node.id));
    nodes.retain(|node| !survives(node) && metadata.duty(*node) != Some(NodeDuty::Removed));
    nodes.into_iter().collect()
}

fn new_recovery(
    former: &MetadataState,
    newest: &Inventory,
    inventories: &[Inventory],
) -> Result<Recovery, RecoveryError> {
    let mut survivors: Vec<_> = inventories.iter().map(|one| one.node).collect();
    survivors.sort_unstable();
    let terms = inventories.iter().map(|one| LeaderEpoch::new(one.term));
    let last = terms.fold(former.last_recovery(), |last, term| {
        last.max(term.recovery())
    });
    if last >= RECOVERIES_MAX {
        return Err(RecoveryError::TooMany);
    }
    let times = inventories.iter().map(|one| one.taken_at);
    Ok(Recovery {
        number: last + 1,
        at: times.fold(newest.taken_at, Ord::max),
        lost_nodes: lost_nodes(former, newest, |node| survivors.contains(node)),
        survivors,
        partitions: BTreeMap::new(),
        lost_coordinators: 0,
        moved_offsets: Vec::new(),
        moved_offset_count: 0,
        is_consistent: false,
    })
}

/// Whether the source certainly has all entries that the replica has applied. Replication can replace only the others.
fn can_follow(replica: &Replica, source: &Replica) -> bool {
    let index = |id: Option<RaftLogId>| id.map(|id| id.index);
    // Logs that end in the same term are prefixes of the log of its leader.
    replica.last.leader_id == source.last.leader_id
        || index(replica.committed) <= index(source.committed)
}

/// An even number of voters above three tolerates no more failures than the odd number below it.
fn metadata_membership(survivors: &[NodeId]) -> Membership {
    let count = match survivors.len() {
        5.. => 5,
        count => count.min(3),
    };
    let (voters, learners) = survivors.split_at(count);
    membership(voters, learners)
}

fn membership(voters: &[NodeId], learners: &[NodeId]) -> Membership {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.get()).collect::<BTreeSet<_>>();
    Membership::new_with_defaults(vec![ids(voters)], ids(learners))
}

pub(super) fn log_id(term: u64, index: u64) -> RaftLogId {
    RaftLogId::new(CommittedLeaderId::new(term), index)
}
