//! The open messages of a subscription: those that are read but not finished.
//!
//! An open message is scheduled in the queue, waits behind another one of its group, waits to be read again, is offered
//! to workers, or is busy with an [`Operation`]. The backlog has no tasks, and only its [`Progress`] survives a takeover.

mod busy_groups;
mod group;
mod messages;
mod offers;
mod queue;

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::{DeliveryOrder, Offset};

use self::busy_groups::BusyGroups;
pub(crate) use self::group::Group;
use self::messages::Messages;
pub(crate) use self::messages::{Message, payload_bytes};
use self::offers::{Offer, Offers};
use self::queue::Queue;
use crate::progress::{Ending, Event, Fate, Ledger, MessagePlace, Origin, Progress, Source};

pub(crate) struct Backlog {
    progress: Progress,
    ordering: DeliveryOrder,
    queue: Queue,
    offers: Offers,
    messages: Messages,
    /// The current operation of each busy message.
    busy: BTreeMap<MessagePlace, Operation>,
    busy_groups: BusyGroups,
    operation_count: u64,
    /// Messages that the filter has selected in the background, and that are not attempted yet.
    selected: BTreeSet<MessagePlace>,
}

/// A message is being filtered, sent to the endpoint, leased, or written to the dead-letter topic. The outcome is ignored if the
/// operation is superseded, for example by a rewind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation {
    place: MessagePlace,
    number: u64,
    purpose: Purpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// The message is decoded, filtered, or sent to the endpoint.
    Attempt,
    Lease,
    DeadLetter,
}

impl Operation {
    pub(crate) fn place(self) -> MessagePlace {
        self.place
    }
}

impl Backlog {
    pub(crate) fn new(progress: Progress) -> Self {
        Self {
            progress,
            ordering: DeliveryOrder::None,
            queue: Queue::default(),
            offers: Offers::default(),
            messages: Messages::default(),
            busy: BTreeMap::new(),
            busy_groups: BusyGroups::default(),
            operation_count: 0,
            selected: BTreeSet::new(),
        }
    }

    pub(crate) fn ledger(&self) -> &Ledger {
        self.progress.ledger()
    }

    pub(crate) fn progress(&self) -> &Progress {
        &self.progress
    }

    pub(crate) fn progress_mut(&mut self) -> &mut Progress {
        &mut self.progress
    }

    pub(crate) fn queue(&self) -> &Queue {
        &self.queue
    }

    /// Number of messages that wait for an earlier one.
    pub(crate) fn blocked_count(&self) -> usize {
        self.queue.blocked_count()
    }

    /// Queues a message that is open in the ledger.
    pub(crate) fn enqueue(&mut self, place: MessagePlace, group: Option<Group>, due_ms: i64) {
        if let Some(replaced) = self.queue.insert(place, group, due_ms) {
            self.offers.remove(replaced);
            self.selected.remove(&replaced);
            if !self.is_busy(replaced) {
                self.messages.wait(replaced);
            }
        }
    }

    /// Keeps an open message out of the queue until its position in its group is known.
    pub(crate) fn withhold(&mut self, place: MessagePlace) {
        self.queue.withhold(place);
    }

    /// Queues a withheld message, unless it was finished meanwhile.
    pub(crate) fn admit(&mut self, place: MessagePlace, group: Option<Group>) {
        if self.queue.is_withheld(place)
            && let Some(open) = self.ledger().open(place)
        {
            self.enqueue(place, group, open.due_ms);
        }
    }

    /// Empties the queue, so that the open messages can be queued in this order.
    pub(crate) fn clear_queue(&mut self, ordering: DeliveryOrder) {
        self.ordering = ordering;
        self.queue.clear();
        self.offers = Offers::default();
        self.busy_groups = BusyGroups::default();
        let busy: Vec<_> = self.busy.keys().copied().collect();
        for place in busy {
            self.occupy_group(place);
        }
    }

    /// Holds back the ordered messages of the topic while a redrive has unread dead letters.
    pub(crate) fn set_awaits_letters(&mut self, awaits_letters: bool) {
        if self.queue.set_awaits_letters(awaits_letters) && awaits_letters {
            self.withdraw_offers();
        }
    }

    /// Makes the offered messages due again.
    fn withdraw_offers(&mut self) {
        for place in self.offers.withdraw() {
            self.queue.retry(place, 0);
        }
    }

    /// Limits the queue to the rate of the current redrive.
    pub(crate) fn apply_redrive_rate(&mut self) {
        let redrive = self.progress.ledger().redrive.as_ref();
        self.queue
            .limit_letters(redrive.and_then(|redrive| redrive.rate));
    }

    /// Takes the next message that is due. It blocks its group until it is finished.
    pub(crate) fn take_due(&mut self, now_ms: i64) -> Option<MessagePlace> {
        loop {
            let place = self.queue.take_due(now_ms)?;
            let group = self.queue.group_of(place);
            if !group.is_some_and(|group| self.busy_groups.hold_back(place, group)) {
                return Some(place);
            }
        }
    }

    pub(crate) fn offers(&self) -> &Offers {
        &self.offers
    }

    pub(crate) fn offers_mut(&mut self) -> &mut Offers {
        &mut self.offers
    }

    /// Offers a message that was taken to the workers of a queue.
    ///
    /// A message of a group waits until the end of its predecessor is saved. Otherwise the next owner could deliver the
    /// predecessor after it.
    pub(crate) fn offer(&mut self, place: MessagePlace, message: &Message) {
        if self.queue.is_blocked(place) {
            return self.queue.retry(place, 0);
        }
        let waits = self.queue.group_of(place).is_some() && self.progress.unsaved_count() > 0;
        let partition = message.record.partition;
        let deferred = self.ledger().open(place).filter(|open| open.is_excused);
        // A deferred message goes behind those that were read so far.
        let offset = if deferred.is_some() {
            self.ledger().next(Source {
                origin: Origin::Topic,
                partition,
            })
        } else {
            message.record.offset
        };
        let offer = Offer {
            partition,
            offset,
            deferred_ms: deferred.map(|open| open.due_ms),
            after_event: waits.then(|| self.progress.noted()),
        };
        self.offers.insert(place, offer);
    }

    /// Number of messages that are due or offered, up to about `at_most`.
    pub(crate) fn ready_count(&self, now_ms: i64, at_most: usize) -> usize {
        self.queue.ready_count(now_ms, at_most) + self.offers.count()
    }

    /// Schedules a message again that was taken.
    pub(crate) fn reschedule(&mut self, place: MessagePlace, due_ms: i64) {
        self.queue.retry(place, due_ms);
    }

    /// A dead letter that is scheduled again has already waited for the rate of its redrive.
    pub(crate) fn exempt_from_rate(&mut self, place: MessagePlace) {
        self.queue.exempt_from_rate(place);
    }

    /// Removes a message from the queue that is no longer open in the ledger.
    pub(crate) fn dequeue(&mut self, place: MessagePlace) {
        self.queue.finish(place);
    }

    /// Marks a message as done: delivered, dropped or dead-lettered.
    pub(crate) fn finish(&mut self, place: MessagePlace) {
        self.progress.change(Event::Done(place));
        self.remove(place);
    }

    /// Like [`finish`](Self::finish), and counts the message: in the totals, or in the tally of its redrive.
    pub(crate) fn finish_as(&mut self, place: MessagePlace, ending: Ending) {
        self.progress.change(match (place.source.origin, ending) {
            (Origin::Topic, _) => Event::Ended(place, ending),
            (Origin::DeadLetters, Ending::Delivered) => Event::Redriven(place, Fate::Delivered),
            (Origin::DeadLetters, Ending::DeadLettered) => {
                Event::Redriven(place, Fate::DeadLettered)
            }
            (Origin::DeadLetters, Ending::Filtered | Ending::Undecided) => Event::Done(place),
        });
        self.remove(place);
    }

    /// Discards the state of the open messages from `offset` on, because they will be read again. Returns them.
    pub(crate) fn forget_from(&mut self, source: Source, offset: Offset) -> Vec<MessagePlace> {
        let progress = self.ledger().progress(source).into_iter();
        let open = progress.flat_map(|progress| progress.open.range(offset..));
        let places: Vec<_> = open
            .map(|(offset, _)| MessagePlace {
                source,
                offset: *offset,
            })
            .collect();
        // In reverse order, so that no later message of a group is scheduled in between.
        for place in places.iter().rev() {
            self.remove(*place);
            self.selected.remove(place);
        }
        places
    }

    /// Returns `None` if the message is not in the cache.
    pub(crate) fn message(&self, place: MessagePlace) -> Option<&Message> {
        self.messages.get(place)
    }

    /// Caches and schedules a due message that was read again.
    pub(crate) fn restore_due(&mut self, place: MessagePlace, message: Message) {
        self.messages.insert(place, message);
        self.queue.retry(place, 0);
    }

    /// Caches a message that was just read or decoded.
    pub(crate) fn replace(&mut self, place: MessagePlace, message: Message) {
        self.messages.insert(place, message);
    }

    /// Caches a message that a worker holds.
    pub(crate) fn restore_leased(&mut self, place: MessagePlace, message: Message) {
        self.messages.insert(place, message);
    }

    /// Caches a message that is not due yet, unless the cache is full.
    pub(crate) fn restore_waiting(&mut self, place: MessagePlace, message: Message) {
        self.messages.insert_waiting(place, message);
    }

    /// Removes a waiting message from the cache if the cache is full.
    pub(crate) fn evict_if_full(&mut self, place: MessagePlace) {
        self.messages.wait(place);
    }

    pub(crate) fn cached_bytes(&self) -> usize {
        self.messages.bytes()
    }

    /// Marks a message as busy.
    pub(crate) fn begin(&mut self, place: MessagePlace) -> Operation {
        self.begin_for(Purpose::Attempt, place)
    }

    /// Like [`begin`](Self::begin), for a message that a worker holds.
    pub(crate) fn begin_lease(&mut self, place: MessagePlace) -> Operation {
        self.begin_for(Purpose::Lease, place)
    }

    /// Like [`begin`](Self::begin), for a message that is written to the dead-letter topic.
    pub(crate) fn begin_letter(&mut self, place: MessagePlace) -> Operation {
        self.begin_for(Purpose::DeadLetter, place)
    }

    /// The operation that is writing the dead letter of the message.
    pub(crate) fn pending_letter(&self, place: MessagePlace) -> Option<Operation> {
        let operation = self.busy.get(&place).copied();
        operation.filter(|operation| operation.purpose == Purpose::DeadLetter)
    }

    /// Ends an operation. Returns false if it was superseded and its outcome must be ignored.
    pub(crate) fn end(&mut self, operation: Operation) -> bool {
        let is_current = self.is_current(operation);
        if is_current {
            self.end_operation(operation.place);
        }
        is_current
    }

    pub(crate) fn is_current(&self, operation: Operation) -> bool {
        self.busy
            .get(&operation.place)
            .is_some_and(|current| current.number == operation.number)
    }

    pub(crate) fn is_busy(&self, place: MessagePlace) -> bool {
        self.busy.contains_key(&place)
    }

    /// Whether the message is busy with an operation that ends soon. A lease can last longer than the record is retained.
    pub(crate) fn is_busy_briefly(&self, place: MessagePlace) -> bool {
        self.busy
            .get(&place)
            .is_some_and(|operation| operation.purpose != Purpose::Lease)
    }

    /// Whether a redriven dead letter is leased, or is being sent in an order. A new redrive would repeat it at the same time.
    pub(crate) fn has_exclusive_letters(&self) -> bool {
        let last_first = self.busy.values().rev();
        let mut letters =
            last_first.take_while(|operation| operation.place.source.origin == Origin::DeadLetters);
        letters.any(|operation| {
            operation.purpose == Purpose::Lease || self.queue.group_of(operation.place).is_some()
        })
    }

    /// Number of messages that were attempted, and wait for their next attempt.
    pub(crate) fn retrying_count(&self) -> usize {
        let ledger = self.ledger();
        let open = ledger
            .sources
            .values()
            .flat_map(|progress| progress.open.values());
        let busy = self.busy.keys().filter_map(|place| ledger.open(*place));
        open.filter(|open| open.is_attempted()).count()
            - busy.filter(|open| open.is_attempted()).count()
    }

    /// Records that the filter has selected a message in the background, so that it is not evaluated again for the next attempt.
    pub(crate) fn note_selected(&mut self, place: MessagePlace) {
        self.selected.insert(place);
    }

    /// Returns whether the message was noted as selected, and removes the note.
    pub(crate) fn take_selected(&mut self, place: MessagePlace) -> bool {
        self.selected.remove(&place)
    }

    /// The filter or `decode` has changed, so all selected messages must be filtered and decoded again.
    pub(crate) fn clear_selected(&mut self) {
        self.selected.clear();
        self.messages.forget_decoded();
        self.withdraw_offers();
    }

    fn begin_for(&mut self, purpose: Purpose, place: MessagePlace) -> Operation {
        self.offers.remove(place);
        self.operation_count += 1;
        let operation = Operation {
            place,
            number: self.operation_count,
            purpose,
        };
        self.busy.insert(place, operation);
        self.occupy_group(place);
        operation
    }

    fn occupy_group(&mut self, place: MessagePlace) {
        let message = self.messages.get(place);
        if let Some(group) = message.and_then(|message| Group::of(&message.record, self.ordering)) {
            self.busy_groups.begin(place, group);
        }
    }

    fn end_operation(&mut self, place: MessagePlace) {
        self.busy.remove(&place);
        // The waiting message can have been finished meanwhile.
        if let Some(waiting) = self.busy_groups.end(place)
            && self.queue.group_of(waiting).is_some()
        {
            self.queue.retry(waiting, 0);
        }
    }

    fn remove(&mut self, place: MessagePlace) {
        self.queue.finish(place);
        self.offers.remove(place);
        self.messages.remove(place);
        self.end_operation(place);
        self.selected.remove(&place);
    }
}
