//! Computes an even assignment of partitions to members, with as few changes as possible.
//!
//! First every member keeps the partitions that it has and still wants. Then each free partition is assigned to the
//! member with the fewest partitions that wants it. Finally, the member with the fewest partitions takes some from
//! the one with the most, until no such step would make two members more even. With equal subscriptions, no member
//! both gives and takes partitions, so there are no unnecessary moves.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{MemberId, PartitionId};

/// Assigns each partition in `wanted` to one of the members that want it. `current` contains the partitions that
/// the members have now or will get.
///
/// In the result, if a member wants a partition of another member, that other member has at most one partition
/// more.
pub fn assign(
    wanted: &BTreeMap<MemberId, BTreeSet<PartitionId>>,
    current: &BTreeMap<MemberId, BTreeSet<PartitionId>>,
) -> BTreeMap<MemberId, BTreeSet<PartitionId>> {
    let partitions = union(wanted.values());
    let mut distribution = Distribution::new(wanted, &partitions);
    distribution.keep(wanted.keys().map(|member| current.get(member)), &partitions);
    distribution.place_the_rest();
    distribution.even_out();
    let shares = distribution.shares.into_iter().map(|share| {
        let share = share.into_iter().map(|partition| partitions[partition]);
        share.collect()
    });
    wanted.keys().cloned().zip(shares).collect()
}

/// Assigns consecutive partitions of each topic to the members that want it, in the given order. Members with equal
/// subscriptions get the same indexes of topics with equally many partitions, so that they can join their records.
pub fn assign_ranges(
    wanted: &BTreeMap<MemberId, BTreeSet<PartitionId>>,
    order: &[&MemberId],
) -> BTreeMap<MemberId, BTreeSet<PartitionId>> {
    let mut shares = vec![BTreeSet::new(); order.len()];
    for topic in union(wanted.values()).chunk_by(|one, next| one.topic == next.topic) {
        let wants = |member: &MemberId| wanted.get(member).is_some_and(|of| of.contains(&topic[0]));
        let readers: Vec<_> = (0..order.len()).filter(|at| wants(order[*at])).collect();
        for (nth, partition) in topic.iter().enumerate() {
            if let Some(reader) = readers.get(nth * readers.len() / topic.len()) {
                shares[*reader].insert(*partition);
            }
        }
    }
    order.iter().copied().cloned().zip(shares).collect()
}

/// Members and partitions are numbered in their order.
struct Distribution {
    wants: Vec<PartitionFlags>,
    /// Whether a partition is assigned.
    is_placed: PartitionFlags,
    partition_count: usize,
    /// The partitions of each member. Partitions that the member had before come first and are removed last.
    shares: Vec<Vec<usize>>,
    /// The members by the size of their shares.
    by_size: BTreeSet<(usize, usize)>,
}

impl Distribution {
    fn new(wanted: &BTreeMap<MemberId, BTreeSet<PartitionId>>, partitions: &[PartitionId]) -> Self {
        let wants = |wanted| PartitionFlags::of(positions(wanted, partitions), partitions.len());
        Self {
            wants: wanted.values().map(wants).collect(),
            is_placed: PartitionFlags::of([], partitions.len()),
            partition_count: partitions.len(),
            shares: vec![Vec::new(); wanted.len()],
            by_size: (0..wanted.len()).map(|member| (0, member)).collect(),
        }
    }

    fn keep<'a>(
        &mut self,
        current: impl Iterator<Item = Option<&'a BTreeSet<PartitionId>>>,
        partitions: &[PartitionId],
    ) {
        for (member, current) in current.enumerate() {
            for partition in current
                .into_iter()
                .flat_map(|set| positions(set, partitions))
            {
                if self.wants[member].contains(partition) && !self.is_placed.contains(partition) {
                    self.give(member, partition);
                }
            }
        }
    }

    /// Partitions that few members want are assigned first. The other partitions can then still even out the
    /// result.
    fn place_the_rest(&mut self) {
        let mut demand = vec![0_usize; self.partition_count];
        for wants in &self.wants {
            wants.for_each(|partition| demand[partition] += 1);
        }
        let mut rest: Vec<_> = (0..self.partition_count)
            .filter(|partition| !self.is_placed.contains(*partition))
            .collect();
        rest.sort_by_key(|partition| demand[*partition]);
        for partition in rest {
            let mut members = self.by_size.iter().map(|(_, member)| *member);
            let taker = members
                .find(|member| self.wants[*member].contains(partition))
                .expect("invariant: every partition is wanted by a member");
            self.give(taker, partition);
        }
    }

    /// `hungry` contains the members that may still find a partition to take.
    fn even_out(&mut self) {
        let mut hungry = self.by_size.clone();
        while let Some((size, taker)) = hungry.first().copied() {
            let Some((giver, position)) = self.find_surplus(size, taker) else {
                hungry.remove(&(size, taker));
                continue;
            };
            let giver_size = self.shares[giver].len();
            let partition = self.shares[giver].remove(position);
            self.resize(giver, giver_size);
            self.give(taker, partition);
            hungry.remove(&(size, taker));
            hungry.insert((size + 1, taker));
            hungry.remove(&(giver_size, giver));
            hungry.insert((giver_size - 1, giver));
            self.wake(taker, &mut hungry);
        }
    }

    /// Finds a partition that `taker` wants, in the largest share that has at least two partitions more than its
    /// own.
    fn find_surplus(&self, size: usize, taker: usize) -> Option<(usize, usize)> {
        let larger = self.by_size.range((size + 2, 0)..).rev();
        larger.map(|(_, giver)| *giver).find_map(|giver| {
            let wants = |partition: &usize| self.wants[taker].contains(*partition);
            let position = self.shares[giver].iter().rposition(wants)?;
            Some((giver, position))
        })
    }

    /// Called when a share has grown. Members with two partitions less may now take from it. Members with even
    /// fewer partitions have already checked this share and wanted nothing from it.
    fn wake(&self, grown: usize, hungry: &mut BTreeSet<(usize, usize)>) {
        let share = &self.shares[grown];
        let Some(size) = share.len().checked_sub(2) else {
            return;
        };
        for entry in self.by_size.range((size, 0)..(size + 1, 0)) {
            let wants = &self.wants[entry.1];
            if share.iter().any(|partition| wants.contains(*partition)) {
                hungry.insert(*entry);
            }
        }
    }

    fn give(&mut self, member: usize, partition: usize) {
        let size = self.shares[member].len();
        self.shares[member].push(partition);
        self.is_placed.insert(partition);
        self.resize(member, size);
    }

    fn resize(&mut self, member: usize, size_before: usize) {
        self.by_size.remove(&(size_before, member));
        self.by_size.insert((self.shares[member].len(), member));
    }
}

/// A set of partition numbers. It is a bit set, because the number of members times partitions can be large.
struct PartitionFlags(Vec<u64>);

impl PartitionFlags {
    fn of(partitions: impl IntoIterator<Item = usize>, partition_count: usize) -> Self {
        let mut flags = Self(vec![0; partition_count.div_ceil(64)]);
        for partition in partitions {
            flags.insert(partition);
        }
        flags
    }

    fn insert(&mut self, partition: usize) {
        self.0[partition / 64] |= 1 << (partition % 64);
    }

    fn contains(&self, partition: usize) -> bool {
        self.0[partition / 64] & (1 << (partition % 64)) != 0
    }

    fn for_each(&self, mut visit: impl FnMut(usize)) {
        for (position, word) in self.0.iter().enumerate() {
            let mut rest = *word;
            while rest != 0 {
                visit(position * 64 + rest.trailing_zeros() as usize);
                rest &= rest - 1;
            }
        }
    }
}

/// The sorted union without duplicates. Most members want the same partitions, so sorting usually only merges two
/// sorted runs.
fn union<'a>(sets: impl Iterator<Item = &'a BTreeSet<PartitionId>>) -> Vec<PartitionId> {
    let mut union: Vec<PartitionId> = Vec::new();
    for set in sets {
        union.extend(set);
        union.sort();
        union.dedup();
    }
    union
}

/// The positions in `partitions`, which is sorted, of the elements of `set`.
fn positions<'a>(
    set: &'a BTreeSet<PartitionId>,
    partitions: &'a [PartitionId],
) -> impl Iterator<Item = usize> + 'a {
    let mut rest = partitions.iter().enumerate().peekable();
    set.iter().filter_map(move |wanted| {
        while rest.next_if(|(_, partition)| *partition < wanted).is_some() {}
        let (position, _) = rest.next_if(|(_, partition)| *partition == wanted)?;
        Some(position)
    })
}
