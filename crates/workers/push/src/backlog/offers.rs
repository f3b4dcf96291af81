//! The due messages of a queue that wait for a worker.
//!
//! They are kept by the partition in which they were published, because Kafka's consumers ask for single partitions. The one
//! that has waited longest comes first, and within it the lowest offset. So a retry never waits behind newer messages.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use flotilla_types::{Offset, PartitionIndex};

use crate::progress::MessagePlace;

/// A partition is overdue when it has waited this many times as long as it would if all took turns.
const OVERDUE_ROUNDS: u64 = 2;

#[derive(Debug, Default)]
pub(crate) struct Offers {
    all: HashMap<MessagePlace, Offer>,
    ready: BTreeMap<PartitionIndex, ReadyPartition>,
    /// Offers that wait until an event is saved, with its number. The oldest first.
    held: VecDeque<(u64, MessagePlace)>,
    /// How often any partition was served.
    turns: u64,
}

#[derive(Debug)]
struct ReadyPartition {
    /// Never empty.
    messages: BTreeSet<(Offset, Option<i64>, MessagePlace)>,
    /// The turn in which it was last served, or got its first message.
    waits_since: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Offer {
    /// Where the message was published. For a dead letter, this is not its place.
    pub(crate) partition: PartitionIndex,
    pub(crate) offset: Offset,
    /// When a deferred message became due. It orders those with the same offset.
    pub(crate) deferred_ms: Option<i64>,
    /// The number of an event that must be saved before the message is leased.
    pub(crate) after_event: Option<u64>,
}

impl Offers {
    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Whether one of these partitions has a message. If there are none, all count.
    pub(crate) fn has_ready_in(&self, wanted: &BTreeSet<PartitionIndex>) -> bool {
        self.ready
            .keys()
            .any(|partition| wanted.is_empty() || wanted.contains(partition))
    }

    pub(crate) fn insert(&mut self, place: MessagePlace, offer: Offer) {
        self.remove(place);
        self.all.insert(place, offer);
        match offer.after_event {
            Some(number) => self.held.push_back((number, place)),
            None => self.make_ready(place, offer),
        }
    }

    /// All events up to this number are saved.
    pub(crate) fn on_saved(&mut self, saved: u64) {
        while let Some((number, place)) = self.held.pop_front_if(|(number, _)| *number <= saved) {
            // The message can have been removed and offered again since.
            if let Some(&offer) = self.all.get(&place)
                && offer.after_event == Some(number)
            {
                self.make_ready(place, offer);
            }
        }
    }

    /// The partition that has waited longest, among the `wanted` ones. If there are none, all are wanted.
    pub(crate) fn next_partition(
        &self,
        wanted: &BTreeSet<PartitionIndex>,
    ) -> Option<PartitionIndex> {
        let (partition, _) = self
            .ready
            .iter()
            .filter(|(partition, _)| wanted.is_empty() || wanted.contains(*partition))
            .min_by_key(|(_, ready)| ready.waits_since)?;
        Some(*partition)
    }

    /// The partition has had its turn.
    pub(crate) fn note_served(&mut self, partition: PartitionIndex) {
        self.turns += 1;
        if let Some(ready) = self.ready.get_mut(&partition) {
            ready.waits_since = self.turns;
        }
    }

    pub(crate) fn is_overdue(&self, partition: PartitionIndex) -> bool {
        let turns_max = OVERDUE_ROUNDS * self.ready.len() as u64;
        self.ready
            .get(&partition)
            .is_some_and(|ready| self.turns - ready.waits_since >= turns_max)
    }

    pub(crate) fn first_of(&self, partition: PartitionIndex) -> Option<MessagePlace> {
        let (_, _, place) = self.ready.get(&partition)?.messages.first()?;
        Some(*place)
    }

    pub(crate) fn remove(&mut self, place: MessagePlace) {
        let Some(offer) = self.all.remove(&place) else {
            return;
        };
        if let Some(ready) = self.ready.get_mut(&offer.partition) {
            ready
                .messages
                .remove(&(offer.offset, offer.deferred_ms, place));
            if ready.messages.is_empty() {
                self.ready.remove(&offer.partition);
            }
        }
    }

    /// Removes all offers, and returns their messages.
    pub(crate) fn withdraw(&mut self) -> impl Iterator<Item = MessagePlace> + use<> {
        std::mem::take(self).all.into_keys()
    }

    fn make_ready(&mut self, place: MessagePlace, offer: Offer) {
        let ready = self.ready.entry(offer.partition).or_insert(ReadyPartition {
            messages: BTreeSet::new(),
            waits_since: self.turns,
        });
        ready
            .messages
            .insert((offer.offset, offer.deferred_ms, place));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::{Origin, Source};

    fn offer(
        offers: &mut Offers,
        partition: u32,
        offset: u64,
        after_event: Option<u64>,
    ) -> MessagePlace {
        let partition = PartitionIndex::new(partition);
        let offset = Offset::new(offset);
        let source = Source {
            origin: Origin::Topic,
            partition,
        };
        let place = MessagePlace { source, offset };
        offers.insert(
            place,
            Offer {
                partition,
                offset,
                deferred_ms: None,
                after_event,
            },
        );
        place
    }

    fn take(offers: &mut Offers, wanted: &[u32]) -> Option<MessagePlace> {
        let wanted = wanted.iter().copied().map(PartitionIndex::new).collect();
        let partition = offers.next_partition(&wanted)?;
        let place = offers.first_of(partition)?;
        offers.remove(place);
        offers.note_served(partition);
        Some(place)
    }

    #[test]
    fn partitions_take_turns_and_the_oldest_message_comes_first() {
        let offers = &mut Offers::default();
        let newer = offer(offers, 0, 9, None);
        let retry = offer(offers, 0, 2, None);
        let other = offer(offers, 1, 5, None);
        assert_eq!(take(offers, &[2]), None);
        let taken = [(); 4].map(|()| take(offers, &[]));
        assert_eq!(taken, [Some(retry), Some(other), Some(newer), None]);
    }

    #[test]
    fn calls_for_different_partitions_do_not_disturb_each_others_turns() {
        let offers = &mut Offers::default();
        for number in 0..40 {
            offer(offers, number % 4, number.into(), None);
        }
        let calls = [[0, 2], [1, 3], [1, 3], [0, 2], [0, 2], [1, 3]];
        let served = calls.map(|wanted| take(offers, &wanted).unwrap().source.partition.get());
        assert_eq!(served, [0, 1, 3, 2, 0, 1]);
    }

    #[test]
    fn a_partition_that_is_passed_over_becomes_overdue() {
        let offers = &mut Offers::default();
        for number in 0..20 {
            offer(offers, number % 2, number.into(), None);
        }
        let overdue = [0, 0, 0, 0, 1].map(|wanted| {
            take(offers, &[wanted]);
            offers.is_overdue(PartitionIndex::new(1))
        });
        assert_eq!(overdue, [false, false, false, true, false]);
    }

    #[test]
    fn an_offer_waits_for_the_event_of_its_latest_insertion() {
        let offers = &mut Offers::default();
        offer(offers, 0, 1, Some(3));
        let place = offer(offers, 0, 1, Some(5));
        offers.on_saved(4);
        assert_eq!(take(offers, &[]), None);
        offers.on_saved(5);
        assert_eq!(take(offers, &[0]), Some(place));
        assert_eq!(offers.count(), 0);
    }
}
