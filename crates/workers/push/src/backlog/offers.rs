//! The due messages of a queue that wait for a worker.
//!
//! They are kept by the partition in which they were published, because Kafka's consumers ask for single partitions. Partitions
//! take turns, and within each the lowest offset comes first. So a retry never waits behind newer messages.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::Bound;

use flotilla_types::{Offset, PartitionIndex};

use crate::progress::MessagePlace;

#[derive(Debug, Default)]
pub(crate) struct Offers {
    all: HashMap<MessagePlace, Offer>,
    /// No set is empty.
    ready: BTreeMap<PartitionIndex, BTreeSet<(Offset, MessagePlace)>>,
    /// Offers that wait until an event is saved, with its number. The oldest first.
    held: VecDeque<(u64, MessagePlace)>,
    /// The partition that had the latest turn.
    last: Option<PartitionIndex>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Offer {
    /// Where the message was published. For a dead letter, this is not its place.
    pub(crate) partition: PartitionIndex,
    pub(crate) offset: Offset,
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

    /// The lowest partition that has a message.
    pub(crate) fn first_partition(&self) -> Option<PartitionIndex> {
        self.ready.keys().next().copied()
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

    /// The partition whose turn it is, among the `wanted` ones. If there are none, all are wanted.
    pub(crate) fn next_partition(
        &mut self,
        wanted: &BTreeSet<PartitionIndex>,
    ) -> Option<PartitionIndex> {
        let after = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        let in_turn = self
            .ready
            .range((after, Bound::Unbounded))
            .chain(&self.ready);
        let mut partitions = in_turn.map(|(partition, _)| *partition);
        let partition =
            partitions.find(|partition| wanted.is_empty() || wanted.contains(partition))?;
        self.last = Some(partition);
        Some(partition)
    }

    pub(crate) fn first_of(&self, partition: PartitionIndex) -> Option<MessagePlace> {
        let (_, place) = self.ready.get(&partition)?.first()?;
        Some(*place)
    }

    pub(crate) fn remove(&mut self, place: MessagePlace) {
        let Some(offer) = self.all.remove(&place) else {
            return;
        };
        if let Some(ready) = self.ready.get_mut(&offer.partition) {
            ready.remove(&(offer.offset, place));
            if ready.is_empty() {
                self.ready.remove(&offer.partition);
            }
        }
    }

    /// Removes all offers, and returns their messages.
    pub(crate) fn withdraw(&mut self) -> impl Iterator<Item = MessagePlace> + use<> {
        std::mem::take(self).all.into_keys()
    }

    fn make_ready(&mut self, place: MessagePlace, offer: Offer) {
        let ready = self.ready.entry(offer.partition).or_default();
        ready.insert((offer.offset, place));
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
