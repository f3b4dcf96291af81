//! Reads new messages, open messages of the previous owner, and messages that were evicted from memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_client::DeliveryOrder;
use flotilla_client::{
    Client, ClientError, ConsumerRecord, FetchedRecords, Offset, PartitionIndex, TopicId, TopicName,
};
use tokio::time::Instant;

use super::sorting::Sorting;
use super::{Delivery, PAUSE, Tools};
use crate::backlog::messages::Message;
use crate::backlog::queue::Group;
use crate::dead_letters::dead_letter;
use crate::limits::SUBSCRIPTION_OPEN_MAX;
use crate::progress::ledger::{Event, MessagePlace, Origin, Source};
use crate::reading::refetches::{Refetched, Refetches, is_gone};
use crate::topic::survey::Survey;

/// Read-ahead limits: the lower bound for the number of messages, and the maximum number of bytes.
const READ_AHEAD_MIN: usize = 256;
const READ_AHEAD_BYTES_MAX: usize = 32 << 20;
/// Maximum number of open messages of a partition that is delivered in order.
const ORDERED_OPEN_MAX: usize = 1_000;

impl Tools {
    /// Returns the client and the topic name for an origin.
    pub(super) fn read_from(&self, origin: Origin, topic: &TopicName) -> (Client, TopicName) {
        match origin {
            Origin::Topic => (self.client.clone(), topic.clone()),
            Origin::DeadLetters => (self.node_client.clone(), self.dead_letters.clone()),
        }
    }
}

impl Delivery {
    /// Applies changes of the topics. The first call also resumes the open messages of the previous owner.
    pub(super) fn on_surveyed(&mut self, surveyed: Result<Survey, ClientError>) {
        let survey = match surveyed {
            Ok(survey) => survey,
            Err(error) => return self.note_unreadable(&error),
        };
        if self.journal.failure().is_none() {
            self.report.clear_failure();
        }
        let mut is_recreated = self.follow(Origin::Topic, survey.topic);
        if let Some(dead_letters) = &survey.dead_letters {
            is_recreated |= self.follow(Origin::DeadLetters, dead_letters.topic);
            for (partition, start) in &dead_letters.starts {
                self.pass_expired_letters(*partition, *start);
            }
            self.finish_redrive();
        }
        if self.surveyed.is_none() || is_recreated {
            self.resume();
        }
        self.surveyed = Some(survey);
        self.read_all();
    }

    /// Returns whether the topic was created again. Then the queue has to be rebuilt. Topic ids are ascending. A lower id comes from
    /// a node with outdated metadata.
    fn follow(&mut self, origin: Origin, topic: TopicId) -> bool {
        let known = self.ledger.topics.get(&origin).copied();
        match known {
            Some(known) if known >= topic => return false,
            Some(_) => {
                tracing::warn!(subscription = %self.subscription.name, ?origin, "the topic was created anew: starting at its beginning");
                self.reader.stop_all(origin);
                let sources = self.ledger.sources.keys().copied();
                let sources: Vec<_> = sources.filter(|source| source.origin == origin).collect();
                for source in sources {
                    self.forget_from(source, Offset::new(0));
                }
                // Pending results belong to the earlier topic.
                self.expiring.abort_all();
                if origin == Origin::Topic {
                    self.arrivals.forget_offsets();
                }
                if origin == Origin::DeadLetters && self.ledger.redrive.is_some() {
                    self.change(Event::EndRedrive);
                }
            }
            None if origin == Origin::Topic => {
                for (partition, end) in self.subscription.start_offsets.clone() {
                    let (source, start) = (Source { origin, partition }, Offset::new(0));
                    self.change(Event::Skip { source, start, end });
                }
            }
            None => {}
        }
        self.change(Event::Follow(origin, topic));
        known.is_some()
    }

    /// Schedules the next attempt of a message that was taken from the queue.
    pub(super) fn attempt_again(&mut self, place: MessagePlace, due_ms: i64) {
        // Otherwise, it is queued behind earlier messages with its key.
        if !self.sorting.has(place.source) {
            self.queue.retry(place, due_ms);
        }
    }

    /// Rebuilds the queue from the open messages in the ledger.
    pub(super) fn resume(&mut self) {
        self.queue.clear();
        self.refetches = Refetches::default();
        self.sorting = Sorting::default();
        let sources: Vec<_> = self.ledger.sources.keys().copied().collect();
        for source in sources {
            let is_by_key = self.recipient.config.ordering == DeliveryOrder::Key;
            let progress = self.ledger.progress(source).into_iter();
            let open: Vec<_> = progress
                .flat_map(|progress| &progress.open)
                .map(|(offset, open)| (*offset, open.due_ms))
                .collect();
            if is_by_key && source.origin == Origin::Topic && !open.is_empty() {
                self.reader.stop(source);
                self.sorting.add(source);
                continue;
            }
            for (offset, due_ms) in open {
                let place = MessagePlace { source, offset };
                self.queue.insert(place, self.group_of(place), due_ms);
            }
        }
        self.sort_on();
    }

    pub(super) fn may_read(&self) -> bool {
        let now_ms = (self.tools.clock)().as_millis();
        let ahead_max = READ_AHEAD_MIN.max(2 * self.window.size(Instant::now()));
        !self.is_paused()
            && self.queue.ready_count(now_ms, ahead_max) < ahead_max
            && self.messages.bytes() < READ_AHEAD_BYTES_MAX
    }

    /// Starts reading all partitions at the next offset in the ledger.
    pub(super) fn read_all(&mut self) {
        let partitions = self.surveyed.as_ref().map_or(0, |survey| survey.partitions);
        for partition in (0..partitions).map(PartitionIndex::new) {
            let origin = Origin::Topic;
            self.read_on(Source { origin, partition });
        }
        let redrive = self.ledger.redrive.as_ref();
        self.queue
            .limit_letters(redrive.and_then(|redrive| redrive.rate));
        let letters: Vec<_> = redrive
            .into_iter()
            .flat_map(|redrive| redrive.selected.keys())
            .copied()
            .collect();
        for partition in letters {
            let origin = Origin::DeadLetters;
            self.read_on(Source { origin, partition });
        }
    }

    /// Starts reading a partition, unless it is already being read or has too many open messages.
    pub(super) fn read_on(&mut self, source: Source) {
        let next = self.ledger.next(source);
        let is_wanted = match source.origin {
            Origin::Topic => self.surveyed.is_some(),
            Origin::DeadLetters => {
                let offsets = self.redriven_offsets(source.partition);
                offsets.is_some_and(|offsets| offsets.next_from(next).is_some())
            }
        };
        let is_wanted = is_wanted && !self.sorting.has(source);
        let has_room = self.open_count(source) <= self.open_max(source) / 2;
        if is_wanted && has_room && !self.reader.reads(source) {
            self.reader.start(source, next);
        }
    }

    fn open_count(&self, source: Source) -> usize {
        let progress = self.ledger.progress(source);
        progress.map_or(0, |progress| progress.open.len())
    }

    /// Maximum number of open messages per partition, so that one partition cannot use up the limit of the
    /// subscription. Dead letters that wait because of the rate of a redrive are not read far ahead.
    fn open_max(&self, source: Source) -> usize {
        let redrive = self.ledger.redrive.as_ref();
        let is_slow = redrive.is_some_and(|redrive| redrive.rate.is_some());
        if source.origin == Origin::DeadLetters && is_slow {
            return READ_AHEAD_MIN;
        }
        let partitions = self.surveyed.as_ref().map_or(1, |survey| survey.partitions);
        let share = SUBSCRIPTION_OPEN_MAX / (partitions as usize).max(1);
        match self.recipient.config.ordering {
            DeliveryOrder::Partition => share.min(ORDERED_OPEN_MAX),
            DeliveryOrder::None | DeliveryOrder::Key => share,
        }
        .max(READ_AHEAD_MIN)
    }

    pub(super) fn on_read(
        &mut self,
        origin: Origin,
        records: Result<Vec<ConsumerRecord>, ClientError>,
    ) {
        let records = match records {
            Ok(records) if !records.is_empty() => records,
            failed => {
                // Reading restarts with the next tick.
                self.reader.stop_all(origin);
                if let Err(error) = failed {
                    self.note_unreadable(&error);
                }
                return;
            }
        };
        let mut sources = BTreeSet::new();
        for record in records {
            let partition = record.partition;
            let source = Source { origin, partition };
            self.take_in(source, record);
            sources.insert(source);
        }
        for source in sources {
            if self.open_count(source) >= self.open_max(source) {
                self.reader.stop(source);
            }
        }
    }

    fn take_in(&mut self, source: Source, record: ConsumerRecord) {
        let offset = record.offset;
        if source.origin == Origin::DeadLetters && !self.is_redriven(source, offset) {
            return;
        }
        if offset < self.ledger.next(source) {
            // The offset is lower than expected, so the log was replaced.
            let offsets = [(source.partition, offset)].into();
            self.rewind(0, source.origin, offsets);
        }
        self.skip_to(source, offset);
        let place = MessagePlace { source, offset };
        self.ledger.read(place);
        let message = message(record, source.origin);
        if self.is_redriven_too_often(&message) {
            return self.change(Event::Hold(place));
        }
        let group = self.group_in(source, message.record.key.as_ref());
        if self.queue.insert(place, group, 0) {
            self.messages.insert(place, message);
        } else {
            self.messages.insert_waiting(place, message);
        }
    }

    /// Whether a redrive leaves the message in the dead-letter topic. Without this limit, regular redrives would deliver a
    /// message for ever that the endpoint never accepts.
    fn is_redriven_too_often(&self, message: &Message) -> bool {
        let redrive = self.ledger.redrive.as_ref();
        message.redrives > self.recipient.config.max_redrives
            && redrive.is_some_and(|redrive| !redrive.is_forced)
    }

    fn group_of(&self, place: MessagePlace) -> Option<Group> {
        let message = self.messages.get(place);
        self.group_in(
            place.source,
            message.and_then(|message| message.record.key.as_ref()),
        )
    }

    fn group_in(&self, source: Source, key: Option<&bytes::Bytes>) -> Option<Group> {
        match self.recipient.config.ordering {
            // Dead letters are no longer delivered in order.
            _ if source.origin == Origin::DeadLetters => None,
            DeliveryOrder::None => None,
            DeliveryOrder::Partition => Some(Group::Partition(source.partition)),
            DeliveryOrder::Key => key.cloned().map(Group::Key),
        }
    }

    /// Skips to `offset`: the log has no messages between the next offset and this one.
    pub(super) fn skip_to(&mut self, source: Source, offset: Offset) {
        let start = self.ledger.next(source);
        if start >= offset {
            return;
        }
        let count = match source.origin {
            // Messages deleted before the subscription started are not counted.
            Origin::Topic if start == Offset::new(0) => 0,
            Origin::Topic => offset.get() - start.get(),
            Origin::DeadLetters => {
                let offsets = self.redriven_offsets(source.partition);
                let count = offsets.map_or(0, |offsets| offsets.count_in(start..offset));
                if count == 0 {
                    return;
                }
                count
            }
        };
        let has_gaps = self.surveyed.as_ref().is_some_and(|known| known.has_gaps);
        if count > 0 && !(has_gaps && source.origin == Origin::Topic) {
            self.report.note_expired(count);
        }
        let end = offset;
        self.change(Event::Skip { source, start, end });
    }

    /// Discards the state of messages that will be read again.
    pub(super) fn forget_from(&mut self, source: Source, offset: Offset) {
        let progress = self.ledger.progress(source).into_iter();
        let open = progress.flat_map(|progress| progress.open.range(offset..));
        let places: Vec<_> = open
            .map(|(offset, _)| MessagePlace {
                source,
                offset: *offset,
            })
            .collect();
        // In reverse order, so that no later message of a group is scheduled in between.
        for place in places.into_iter().rev() {
            self.queue.finish(place);
            self.messages.remove(place);
            self.refetches.take(place);
            self.selected.remove(&place);
            self.busy.remove(&place);
        }
    }

    pub(super) fn on_refetched(&mut self, refetched: Refetched) {
        let Refetched {
            source, fetched, ..
        } = refetched;
        let fetched = match fetched {
            Ok(fetched) => fetched,
            Err(error) => {
                self.note_unreadable(&error);
                return self.want_later(source);
            }
        };
        self.drop_gone(source, &fetched);
        let mut found_count = 0;
        for record in fetched.records {
            let place = MessagePlace {
                source,
                offset: record.offset,
            };
            if self.ledger.open(place).is_none() {
                continue;
            }
            if self.refetches.take(place) {
                found_count += 1;
                self.messages.insert(place, message(record, source.origin));
                self.queue.retry(place, 0);
            } else if self.messages.get(place).is_none() {
                self.messages
                    .insert_waiting(place, message(record, source.origin));
            }
        }
        if found_count == 0 {
            self.want_later(source);
        }
    }

    /// Postpones the wanted messages of a source that cannot be read at the moment.
    fn want_later(&mut self, source: Source) {
        let later = (self.tools.clock)().as_millis() + PAUSE.as_millis() as i64;
        for place in self.refetches.wanted_of(source) {
            self.refetches.take(place);
            self.queue.retry(place, later);
        }
    }

    /// Finishes messages that were deleted by retention, and counts them as expired.
    pub(super) fn drop_gone(&mut self, source: Source, fetched: &FetchedRecords) {
        let Some(progress) = self.ledger.progress(source) else {
            return;
        };
        let end = fetched.next.max(fetched.log_start);
        let places = progress.open.range(..end).map(|(offset, _)| MessagePlace {
            source,
            offset: *offset,
        });
        let gone =
            places.filter(|place| is_gone(fetched, place.offset) && !self.busy.contains_key(place));
        let gone: Vec<_> = gone.collect();
        if !gone.is_empty() {
            self.report.note_expired(gone.len() as u64);
        }
        for place in gone {
            self.refetches.take(place);
            self.finish(place);
        }
    }

    pub(super) fn note_unreadable(&mut self, error: &ClientError) {
        let topic = &self.subscription.topic;
        self.report
            .note_failure(format!("cannot read {topic}: {error}"));
    }
}

fn message(record: ConsumerRecord, origin: Origin) -> Message {
    let (record, redrives) = match origin {
        Origin::Topic => (record, 0),
        Origin::DeadLetters => dead_letter::read(record),
    };
    Message {
        record: Arc::new(record),
        redrives,
    }
}
