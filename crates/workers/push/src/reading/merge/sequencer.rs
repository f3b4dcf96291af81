//! Puts the messages of all partitions into the order of their ranks. It does no I/O.
//!
//! A message is released when no partition can have an unread one with a lower rank. An idle partition shows this by a complete
//! listing that was requested after the rank was known: the earlier message of a key was acknowledged before that.

use std::collections::VecDeque;

use flotilla_client::{Offset, PartitionIndex};

use super::listing::Listing;
use super::ranks::Rank;
use crate::backlog::Group;

#[derive(Debug, Default)]
pub(super) struct Sequencer {
    /// By partition.
    lanes: Vec<Lane>,
    /// The highest rank that is known to be in the past.
    latest: Rank,
}

/// A listing that is needed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ListingRequest {
    pub(super) partition: PartitionIndex,
    pub(super) start: Offset,
    latest: Rank,
}

#[derive(Debug)]
struct Lane {
    /// Messages that wait, in the order of their offsets.
    ranked: VecDeque<(Rank, Offset, Group)>,
    unranked: VecDeque<(Offset, Group)>,
    /// All messages before it were handed in, or need no order.
    position: Offset,
    /// The listed runs from `position` on.
    runs: VecDeque<(Offset, Rank)>,
    listed_end: Offset,
    listed_rank: Rank,
    /// No message up to this rank has to wait for one after `runs`.
    floor: Rank,
}

impl Sequencer {
    pub(super) fn note_partitions(&mut self, count: u32) {
        let count = self.lanes.len().max(count as usize);
        self.lanes.resize_with(count, Lane::new);
    }

    /// The last period is over.
    pub(super) fn note_end(&mut self) {
        self.latest = Rank::LAST;
    }

    /// The offsets of a partition must ascend.
    pub(super) fn hold(&mut self, partition: PartitionIndex, offset: Offset, group: Group) {
        self.lane(partition).unranked.push_back((offset, group));
    }

    pub(super) fn held_count(&self, partition: PartitionIndex) -> usize {
        let lane = self.lanes.get(partition.get() as usize);
        lane.map_or(0, Lane::held_count)
    }

    pub(super) fn on_listed(&mut self, request: ListingRequest, listing: Listing) {
        self.note_partitions(listing.partition_count);
        let lane = self.lane(request.partition);
        for (end, rank) in listing.runs {
            // The clock of a new leader can be behind.
            lane.listed_rank = lane.listed_rank.max(rank);
            lane.runs.push_back((end, lane.listed_rank));
        }
        lane.listed_end = listing.end;
        lane.floor = lane.floor.max(lane.listed_rank);
        if listing.is_complete {
            lane.floor = lane.floor.max(request.latest);
        }
        let floor = lane.floor;
        self.latest = self.latest.max(floor);
    }

    /// Returns the messages that can be queued now, in their order.
    pub(super) fn release(
        &mut self,
        mut position_of: impl FnMut(PartitionIndex) -> Offset,
    ) -> Vec<(PartitionIndex, Offset, Group)> {
        for (partition, lane) in partitions().zip(&mut self.lanes) {
            lane.advance(position_of(partition));
        }
        let horizon = self.horizon();
        let mut released = Vec::new();
        for (partition, lane) in partitions().zip(&mut self.lanes) {
            while let Some((rank, offset, group)) =
                lane.ranked.pop_front_if(|(rank, ..)| *rank <= horizon)
            {
                released.push((rank, (partition, offset, group)));
            }
        }
        released.sort_by_key(|(rank, _)| *rank);
        released.into_iter().map(|(_, message)| message).collect()
    }

    /// The listings that are needed after a [`release`](Self::release), the most urgent first.
    pub(super) fn requests(&self) -> Vec<ListingRequest> {
        let latest = self.latest;
        let mut lanes: Vec<_> = partitions().zip(&self.lanes).collect();
        lanes.retain(|(_, lane)| {
            !lane.unranked.is_empty() || (lane.runs.is_empty() && lane.floor < latest)
        });
        lanes.sort_by_key(|(_, lane)| lane.floor);
        let requests = lanes.into_iter().map(|(partition, lane)| {
            let unranked = lane.unranked.front();
            let first = unranked.map_or(lane.position, |(offset, _)| *offset);
            ListingRequest {
                partition,
                start: first.max(lane.listed_end),
                latest,
            }
        });
        requests.collect()
    }

    /// The partition for which the messages of others wait.
    pub(super) fn awaited(&self) -> Option<PartitionIndex> {
        if self.lanes.iter().all(|lane| lane.ranked.is_empty()) {
            return None;
        }
        let lanes = partitions().zip(&self.lanes);
        let (partition, _) = lanes.min_by_key(|(_, lane)| lane.next_rank())?;
        Some(partition)
    }

    /// The lowest rank that an unread message can have.
    pub(super) fn horizon(&self) -> Rank {
        let ranks = self.lanes.iter().map(Lane::next_rank);
        ranks.min().unwrap_or_default()
    }

    fn lane(&mut self, partition: PartitionIndex) -> &mut Lane {
        self.note_partitions(partition.get() + 1);
        &mut self.lanes[partition.get() as usize]
    }
}

impl Lane {
    fn new() -> Self {
        Self {
            ranked: VecDeque::new(),
            unranked: VecDeque::new(),
            position: Offset::ZERO,
            runs: VecDeque::new(),
            listed_end: Offset::ZERO,
            listed_rank: Rank::default(),
            floor: Rank::default(),
        }
    }

    fn held_count(&self) -> usize {
        self.ranked.len() + self.unranked.len()
    }

    fn next_rank(&self) -> Rank {
        self.runs.front().map_or(self.floor, |(_, rank)| *rank)
    }

    fn advance(&mut self, position: Offset) {
        while let Some(&(offset, group)) = self.unranked.front()
            && (offset < self.listed_end || self.floor == Rank::LAST)
        {
            self.unranked.pop_front();
            self.drop_runs_before(offset);
            let rank = self.next_rank();
            self.ranked.push_back((rank, offset, group));
        }
        self.drop_runs_before(position);
        self.position = position;
    }

    fn drop_runs_before(&mut self, offset: Offset) {
        while self.runs.pop_front_if(|(end, _)| *end <= offset).is_some() {}
    }
}

fn partitions() -> impl Iterator<Item = PartitionIndex> {
    (0..).map(PartitionIndex::new)
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const MESSAGES: i64 = 40;

    /// At most three messages of a log.
    fn listing(log: &[Rank], start: Offset) -> Listing {
        let end = (start.get() + 3).min(log.len() as u64);
        let runs = (start.get()..end).map(|at| (Offset::new(at + 1), log[at as usize]));
        Listing {
            runs: runs.collect(),
            end: Offset::new(end),
            is_complete: end == log.len() as u64,
            partition_count: 4,
        }
    }

    /// Appends, reads, listings and their responses happen in a random order. The last partition stays empty.
    #[test]
    fn messages_are_released_in_the_order_of_their_appends() {
        for seed in 0..100 {
            let mut random = SmallRng::seed_from_u64(seed);
            let mut sequencer = Sequencer::default();
            let mut logs: [Vec<Rank>; 4] = Default::default();
            let mut responses: [Option<(ListingRequest, Listing)>; 4] = Default::default();
            let mut read = [0_u64; 4];
            let mut unwritten = (1..=MESSAGES).map(Rank);
            let mut released = Vec::new();
            for step in 0..2_000 {
                let partition = PartitionIndex::new(random.random_range(0..4));
                let index = partition.get() as usize;
                match random.random_range(0..3_u8) {
                    0 => logs[index % 3].extend(unwritten.next()),
                    1 if read[index] < logs[index].len() as u64 => {
                        sequencer.hold(partition, Offset::new(read[index]), Group::Key(7));
                        read[index] += 1;
                    }
                    _ => {
                        if let Some((request, listing)) = responses[index].take() {
                            sequencer.on_listed(request, listing);
                        }
                    }
                }
                let position_of =
                    |partition: PartitionIndex| Offset::new(read[partition.get() as usize]);
                for (partition, offset, _) in sequencer.release(position_of) {
                    released.push(logs[partition.get() as usize][offset.get() as usize].0);
                }
                if step == 1_500 {
                    assert_eq!(released, Vec::from_iter(1..=MESSAGES), "seed {seed}");
                    assert!(sequencer.requests().is_empty(), "seed {seed}");
                    sequencer.note_end();
                }
                for request in sequencer.requests() {
                    let index = request.partition.get() as usize;
                    responses[index]
                        .get_or_insert_with(|| (request, listing(&logs[index], request.start)));
                }
            }
            assert_eq!(sequencer.horizon(), Rank::LAST, "seed {seed}");
        }
    }
}
