//! The waiting messages of one partition, without their payloads, in the order in which they are due.
//!
//! A message is identified by the offset at which it was stored first. A message that waits for long is copied to the end of
//! the log, so that the log before it can be deleted. It keeps its id.
//!
//! The index changes only by events. A successor applies the stored events in the same order and gets the same index.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use flotilla_protocol::ScheduleQueue;
use flotilla_types::{Offset, PartitionIndex, TopicName};

/// The offset at which a message was stored first.
pub(crate) type Id = Offset;

/// Due messages that are published together to one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Round {
    pub(crate) topic: TopicName,
    pub(crate) partition: PartitionIndex,
    /// Ids and current offsets, in the order of publication.
    pub(crate) messages: Vec<(Id, Offset)>,
}

/// A message that was read from the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Added {
    pub(crate) id: Id,
    pub(crate) queue: ScheduleQueue,
    pub(crate) due_ms: i64,
    pub(crate) size: Size,
}

/// The size of a message in blocks, rounded up, so that it takes one byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Size(pub(crate) u8);

impl Size {
    /// An earlier release has read the message.
    pub(crate) const UNKNOWN: Self = Self(0);
    const BLOCK_BYTES: usize = 512;

    pub(crate) fn of(stored: Option<&[u8]>) -> Self {
        let blocks = stored.unwrap_or_default().len().div_ceil(Self::BLOCK_BYTES);
        Self(blocks.try_into().unwrap_or(u8::MAX))
    }

    const fn bytes(self) -> u64 {
        self.0 as u64 * Self::BLOCK_BYTES as u64
    }
}

/// A persistent change of the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The log was read up to `next` (exclusive).
    Read {
        next: Offset,
        added: Vec<Added>,
        /// Ids and offsets of copies.
        copied: Vec<(Id, Offset)>,
    },
    /// The messages of the round will be published. Its number is greater than those of earlier rounds.
    Start(u64, Round),
    /// All messages of the round are published or refused.
    Finish(u64),
    Cancel(Id),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Index {
    /// The next offset to read.
    pub(crate) next: Offset,
    waiting: BTreeMap<Id, Waiting>,
    queues: Queues,
    pub(crate) rounds: BTreeMap<u64, Round>,
    pub(crate) last_round: u64,
    /// Canceled messages whose message ids may still be remembered. The owner removes older ones without an event.
    pub(crate) canceled: BTreeSet<Id>,
    /// Number of waiting messages of unknown size.
    unmeasured: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Waiting {
    pub(crate) due_ms: i64,
    pub(crate) offset: Offset,
    queue: u32,
    pub(crate) size: Size,
}

/// The waiting messages by queue. Queues are numbered, because there can be many messages and only a few queues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Queues {
    numbers: HashMap<ScheduleQueue, u32>,
    /// None of them is empty.
    all: BTreeMap<u32, Queue>,
    last_number: u32,
}

/// The waiting messages of one sender for one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Queue {
    pub(crate) name: ScheduleQueue,
    /// Due times and ids, so the next message is the first one.
    pub(crate) messages: BTreeSet<(i64, Id)>,
    pub(crate) bytes: u64,
}

impl Queues {
    fn number(&mut self, name: &ScheduleQueue) -> u32 {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        while self.all.contains_key(&self.last_number) {
            self.last_number = self.last_number.wrapping_add(1);
        }
        let number = self.last_number;
        self.numbers.insert(name.clone(), number);
        self.all.insert(
            number,
            Queue {
                name: name.clone(),
                messages: BTreeSet::new(),
                bytes: 0,
            },
        );
        number
    }

    fn of(&self, waiting: &Waiting) -> &Queue {
        &self.all[&waiting.queue]
    }

    fn of_mut(&mut self, waiting: &Waiting) -> &mut Queue {
        let queue = self.all.get_mut(&waiting.queue);
        queue.expect("invariant: a waiting message has a queue")
    }

    fn remove(&mut self, id: Id, waiting: &Waiting) {
        let queue = self.of_mut(waiting);
        queue.messages.remove(&(waiting.due_ms, id));
        queue.bytes -= waiting.size.bytes();
        if queue.messages.is_empty()
            && let Some(empty) = self.all.remove(&waiting.queue)
        {
            self.numbers.remove(&empty.name);
        }
    }
}

impl Default for Index {
    /// Nothing was read yet.
    fn default() -> Self {
        Self {
            next: Offset::ZERO,
            waiting: BTreeMap::new(),
            queues: Queues::default(),
            rounds: BTreeMap::new(),
            last_round: 0,
            canceled: BTreeSet::new(),
            unmeasured: 0,
        }
    }
}

impl Index {
    pub(crate) fn apply(&mut self, event: &Event) {
        match event {
            Event::Read {
                next,
                added,
                copied,
            } => {
                self.next = *next;
                for message in added {
                    self.insert(message, message.id);
                }
                for (id, offset) in copied {
                    if let Some(waiting) = self.waiting.get_mut(id) {
                        waiting.offset = *offset;
                    }
                }
            }
            Event::Start(number, round) => {
                for (id, _) in &round.messages {
                    self.remove(*id);
                }
                self.last_round = *number;
                self.rounds.insert(*number, round.clone());
            }
            Event::Finish(number) => {
                self.rounds.remove(number);
            }
            Event::Cancel(id) => {
                self.remove(*id);
                self.canceled.insert(*id);
            }
        }
    }

    pub(crate) fn insert(&mut self, message: &Added, offset: Offset) {
        // A message can be found twice, if it was copied twice.
        self.remove(message.id);
        let waiting = Waiting {
            due_ms: message.due_ms,
            offset,
            queue: self.queues.number(&message.queue),
            size: message.size,
        };
        self.waiting.insert(message.id, waiting);
        self.canceled.remove(&message.id);
        self.unmeasured += usize::from(message.size == Size::UNKNOWN);
        let queue = self.queues.of_mut(&waiting);
        queue.bytes += message.size.bytes();
        queue.messages.insert((message.due_ms, message.id));
    }

    fn remove(&mut self, id: Id) {
        if let Some(waiting) = self.waiting.remove(&id) {
            self.queues.remove(id, &waiting);
            self.unmeasured -= usize::from(waiting.size == Size::UNKNOWN);
        }
    }

    /// Sets the size of a message, if it is unknown. The next snapshot stores it.
    pub(crate) fn measure(&mut self, id: Id, size: impl FnOnce() -> Size) {
        let waiting = self.waiting.get_mut(&id);
        if let Some(waiting) = waiting.filter(|waiting| waiting.size == Size::UNKNOWN) {
            waiting.size = size();
            self.queues.of_mut(waiting).bytes += waiting.size.bytes();
            self.unmeasured -= usize::from(waiting.size != Size::UNKNOWN);
        }
    }

    pub(crate) const fn unmeasured(&self) -> usize {
        self.unmeasured
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn find(&self, id: Id) -> Option<Added> {
        let waiting = self.waiting.get(&id)?;
        Some(Added {
            id,
            queue: self.queues.of(waiting).name.clone(),
            due_ms: waiting.due_ms,
            size: waiting.size,
        })
    }

    /// The queue and the due time of a waiting message.
    pub(crate) fn due(&self, id: Id) -> Option<(&ScheduleQueue, i64)> {
        let waiting = self.waiting.get(&id)?;
        Some((&self.queues.of(waiting).name, waiting.due_ms))
    }

    /// The queues with waiting messages, each with its messages in the order of their ids.
    pub(crate) fn by_queue(&self) -> impl Iterator<Item = (&ScheduleQueue, Vec<(Id, &Waiting)>)> {
        let mut lists: BTreeMap<u32, Vec<_>> = BTreeMap::new();
        for (id, waiting) in &self.waiting {
            lists.entry(waiting.queue).or_default().push((*id, waiting));
        }
        let lists = lists.into_iter();
        lists.map(|(number, messages)| (&self.queues.all[&number].name, messages))
    }

    /// The current offset of a waiting message.
    pub(crate) fn offset(&self, id: Id) -> Option<Offset> {
        self.waiting.get(&id).map(|waiting| waiting.offset)
    }

    /// The queues with waiting messages.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &Queue> {
        self.queues.all.values()
    }

    /// The topic of each queue, and when its next message is due.
    pub(crate) fn next_due(&self) -> impl Iterator<Item = (&TopicName, i64)> {
        let queues = self.queues();
        queues.filter_map(|queue| Some((&queue.name.topic, queue.messages.first()?.0)))
    }

    /// The first due messages of all queues of a topic name with their offsets, in the order in which they are published.
    pub(crate) fn due_for(
        &self,
        topic: &TopicName,
        now_ms: i64,
        count_max: usize,
    ) -> Vec<(Id, Offset)> {
        let mut due = Vec::new();
        for queue in self.queues().filter(|queue| queue.name.topic == *topic) {
            let messages = queue
                .messages
                .iter()
                .take_while(|(due_ms, _)| *due_ms <= now_ms);
            due.extend(messages.take(count_max).copied());
        }
        due.sort_unstable();
        due.truncate(count_max);
        let ids = due.into_iter().map(|(_, id)| id);
        ids.filter_map(|id| Some((id, self.offset(id)?))).collect()
    }

    /// All messages with their current offsets.
    pub(crate) fn offsets(&self) -> impl Iterator<Item = (Id, Offset)> {
        self.waiting
            .iter()
            .map(|(id, waiting)| (*id, waiting.offset))
    }

    /// The messages with these ids, with their current offsets.
    pub(crate) fn offsets_of(&self, ids: Range<Id>) -> impl Iterator<Item = (Id, Offset)> {
        let messages = self.waiting.range(ids);
        messages.map(|(id, waiting)| (*id, waiting.offset))
    }

    /// The first offset that is still needed.
    pub(crate) fn log_start(&self) -> Offset {
        let rounds = self.rounds.values().flat_map(|round| &round.messages);
        let mut first = rounds.map(|(_, offset)| *offset).min().unwrap_or(self.next);
        for (id, waiting) in &self.waiting {
            // No message is before its id, so the others are not needed earlier.
            if *id >= first {
                break;
            }
            first = first.min(waiting.offset);
        }
        first
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn topic(name: &str) -> TopicName {
        TopicName::parse(name).unwrap()
    }

    fn added(id: u64, queue: &str, due_ms: i64) -> Added {
        Added {
            id: Offset::new(id),
            queue: ScheduleQueue::parse(queue).unwrap(),
            due_ms,
            size: Size(1),
        }
    }

    fn read(next: u64, added: Vec<Added>) -> Event {
        Event::Read {
            next: Offset::new(next),
            added,
            copied: Vec::new(),
        }
    }

    #[test]
    fn messages_are_due_in_the_order_of_their_times() {
        let mut index = Index::default();
        index.apply(&read(
            3,
            vec![added(0, "a", 9), added(1, "b", 7), added(2, "a", 5)],
        ));
        let due: Vec<_> = index.next_due().collect();
        assert_eq!(due, [(&topic("a"), 5), (&topic("b"), 7)]);
        index.apply(&Event::Cancel(Offset::new(2)));
        assert_eq!(
            index.due_for(&topic("a"), 9, 10),
            [(Offset::ZERO, Offset::ZERO)]
        );
    }

    #[test]
    fn senders_of_a_topic_share_one_order() {
        let mut index = Index::default();
        let queues = ["a/1/b", "a", "a/1/c", "a/1/b", "b", "a/1/c"];
        let due = [4, 3, 1, 1, 1, 8];
        let messages = (0..6).map(|id| added(id as u64, queues[id], due[id]));
        index.apply(&read(6, messages.collect()));
        let ids = |count_max| {
            let due = index.due_for(&topic("a"), 5, count_max);
            Vec::from_iter(due.into_iter().map(|(id, _)| id.get()))
        };
        assert_eq!(ids(10), [2, 3, 1, 0]);
        assert_eq!(ids(2), [2, 3]);
    }

    #[test]
    fn log_start_is_the_first_unpublished_message() {
        let mut index = Index::default();
        index.apply(&read(
            3,
            vec![added(0, "a", 1), added(1, "a", 2), added(2, "a", 3)],
        ));
        let round = Round {
            topic: topic("a"),
            partition: PartitionIndex::new(0),
            messages: vec![(Offset::new(0), Offset::new(0))],
        };
        index.apply(&Event::Start(1, round));
        assert_eq!((index.len(), index.log_start()), (2, Offset::new(0)));
        index.apply(&Event::Finish(1));
        assert_eq!(index.log_start(), Offset::new(1));
        index.apply(&Event::Read {
            next: Offset::new(4),
            added: Vec::new(),
            copied: vec![
                (Offset::new(1), Offset::new(3)),
                (Offset::new(0), Offset::new(3)),
            ],
        });
        assert_eq!(index.log_start(), Offset::new(2));
        assert_eq!(index.offset(Offset::new(1)), Some(Offset::new(3)));
        assert_eq!(index.offset(Offset::new(0)), None, "it was published");
    }

    proptest! {
        #[test]
        fn counts_and_queues_agree(
            steps in prop::collection::vec((0_u64..40, 0_usize..3, 0_i64..9, any::<bool>()), 0..80),
        ) {
            let mut index = Index::default();
            let mut model = BTreeMap::new();
            for (id, topic_number, due_ms, is_added) in steps {
                let id = Offset::new(id);
                if is_added && !model.contains_key(&id) {
                    let name = ["a", "b", "c"][topic_number];
                    index.apply(&read(50, vec![added(id.get(), name, due_ms)]));
                    model.insert(id, (name, due_ms));
                } else {
                    index.apply(&Event::Cancel(id));
                    model.remove(&id);
                }
            }
            prop_assert_eq!(index.len(), model.len());
            let total: usize = index.queues().map(|queue| queue.messages.len()).sum();
            prop_assert_eq!(total, model.len());
            let names: BTreeSet<_> = model.values().map(|(name, _)| *name).collect();
            prop_assert_eq!(index.queues().count(), names.len());
            prop_assert_eq!(index.queues.numbers.len(), names.len());
            for (id, (name, due_ms)) in model {
                prop_assert_eq!(index.find(id), Some(added(id.get(), name, due_ms)));
            }
        }
    }
}
