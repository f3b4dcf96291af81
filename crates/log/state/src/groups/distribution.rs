//! Moves partitions between the members of a group.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{Generation, MemberId, PartitionId, TopicId};

use super::kafka::GroupProtocol;
use super::transactions::PendingOffsets;
use super::{Group, Member};

/// The target assignment. Members that are not included get no partitions.
pub(super) type Targets<'a> = BTreeMap<&'a MemberId, BTreeSet<PartitionId>>;

impl Group {
    /// The targets as a map. `None` if they contain an unknown member or assign a partition twice.
    pub(super) fn read_targets<'a>(
        &self,
        targets: &'a [(MemberId, Vec<PartitionId>)],
    ) -> Option<Targets<'a>> {
        let mut read = Targets::new();
        let mut given: BTreeMap<PartitionId, &MemberId> = BTreeMap::new();
        for (member, partitions) in targets {
            if !self.members.contains_key(member) {
                return None;
            }
            for partition in partitions {
                let other = given.insert(*partition, member);
                if other.is_some_and(|other| other != member) {
                    return None;
                }
            }
            read.entry(member).or_default().extend(partitions);
        }
        Some(read)
    }

    /// Starts the change to `targets`. Free partitions are granted immediately. Other partitions are revoked and
    /// marked as awaited. Returns whether the assignment has changed; if so, there is a new generation.
    pub(super) fn redistribute(&mut self, targets: &Targets<'_>) -> bool {
        let generation = Generation::new(self.generation.get() + 1);
        let holders = self.members.values();
        let taken: BTreeSet<_> = holders
            .flat_map(Member::holdings)
            .map(|(of, _)| of)
            .collect();
        let withholds = |partition| waits_for_verdict(&self.protocol, &self.pending, partition);
        let nothing = BTreeSet::new();
        let mut is_changed = false;
        for (id, member) in &mut self.members {
            let target = targets.get(id).unwrap_or(&nothing);
            let mut aimed = share_for_target(member, target, &taken, generation);
            aimed
                .held
                .retain(|partition, _| taken.contains(partition) || !withholds(*partition));
            is_changed |= aimed.awaited != member.awaited;
            if aimed.held != member.held || aimed.revoked != member.revoked {
                is_changed = true;
                self.last_assignment_version += 1;
                member.assignment_version = self.last_assignment_version;
            }
            member.held = aimed.held;
            member.revoked = aimed.revoked;
            member.awaited = aimed.awaited;
        }
        if is_changed {
            self.generation = generation;
        }
        is_changed
    }

    /// Frees those of `partitions` that the member is releasing, and returns their number.
    pub(super) fn release(
        &mut self,
        member: &MemberId,
        partitions: &[(PartitionId, Generation)],
    ) -> usize {
        let Some(member) = self.members.get_mut(member) else {
            return 0;
        };
        let mut freed = BTreeMap::new();
        for (partition, generation) in partitions {
            if member.revoked.get(partition) == Some(generation) {
                member.revoked.remove(partition);
                freed.insert(*partition, *generation);
            }
        }
        if !freed.is_empty() {
            self.last_assignment_version += 1;
            member.assignment_version = self.last_assignment_version;
            self.hand_over(&freed);
        }
        freed.len()
    }

    /// Removes the member and frees all its partitions. Returns false if it is not in the group.
    pub(super) fn remove_member(&mut self, member: &MemberId) -> bool {
        let Some(member) = self.members.remove(member) else {
            return false;
        };
        self.membership_version += 1;
        self.hand_over(&member.holdings().collect());
        self.rebalance_classic();
        true
    }

    /// Removes all data of deleted topics.
    pub(super) fn forget(&mut self, topics: &BTreeSet<TopicId>) {
        let stays = |partition: &PartitionId| !topics.contains(&partition.topic);
        self.offsets.retain(|partition, _| stays(partition));
        self.pending.retain(stays);
        self.forget_settled(topics);
        for member in self.members.values_mut() {
            let before = (member.held.len(), member.revoked.len());
            member.held.retain(|partition, _| stays(partition));
            member.revoked.retain(|partition, _| stays(partition));
            member.awaited.retain(stays);
            if before != (member.held.len(), member.revoked.len()) {
                self.last_assignment_version += 1;
                member.assignment_version = self.last_assignment_version;
            }
        }
    }

    /// Grants partitions that have just become free to the members that await them. `freed` contains the generation
    /// in which each partition was held.
    ///
    /// The previous member received its partition before the assignment that revoked it, so the current generation
    /// is greater. If it is not, it is increased: the previous member must not be able to commit offsets for the
    /// next one.
    fn hand_over(&mut self, freed: &BTreeMap<PartitionId, Generation>) {
        for member in self.members.values_mut() {
            let held_before = member.held.len();
            member.awaited.retain(|partition| {
                let Some(old) = freed.get(partition) else {
                    return true;
                };
                if waits_for_verdict(&self.protocol, &self.pending, *partition) {
                    return false;
                }
                self.generation = self.generation.max(Generation::new(old.get() + 1));
                member.held.insert(*partition, self.generation);
                false
            });
            if member.held.len() != held_before {
                self.last_assignment_version += 1;
                member.assignment_version = self.last_assignment_version;
            }
        }
    }
}

/// Whether no member may receive the partition, because a transaction may still commit an offset of it. Kafka's clients
/// wait by themselves.
fn waits_for_verdict(
    protocol: &GroupProtocol,
    pending: &PendingOffsets,
    partition: PartitionId,
) -> bool {
    *protocol == GroupProtocol::Flotilla && pending.has(partition)
}

/// The partitions that a member holds, releases and awaits.
struct Share {
    held: BTreeMap<PartitionId, Generation>,
    revoked: BTreeMap<PartitionId, Generation>,
    awaited: BTreeSet<PartitionId>,
}

/// The share of a member when it changes to `target`.
fn share_for_target(
    member: &Member,
    target: &BTreeSet<PartitionId>,
    taken: &BTreeSet<PartitionId>,
    generation: Generation,
) -> Share {
    let (mut held, revoked): (BTreeMap<_, _>, BTreeMap<_, _>) = member
        .holdings()
        .partition(|(partition, _)| target.contains(partition));
    let mut awaited = BTreeSet::new();
    for partition in target {
        if held.contains_key(partition) {
            continue;
        }
        if taken.contains(partition) {
            awaited.insert(*partition);
        } else {
            held.insert(*partition, generation);
        }
    }
    Share {
        held,
        revoked,
        awaited,
    }
}
