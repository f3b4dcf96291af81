//! Fills the backlog: reads new messages, open messages of the previous owner, and messages that were evicted from memory.

mod merge;
mod open_limits;
mod positions;
mod reader;
mod refetches;
mod requested;
mod sorting;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::{IdSuffix, TopicRecoveries};
use flotilla_client::{
    ClientError, ConsumerRecord, DeliveryOrder, FetchedRecords, Offset, PartitionIndex,
    SubscriptionConfig, Timestamp, TopicId,
};
use flotilla_net::memory::budget;

use self::merge::{Listed, Merge};
use self::reader::{Demand, Reader};
use self::refetches::{Refetched, Refetches};
pub(crate) use self::requested::Rewind;
use self::sorting::{Found, Sorted, Sorting};
use crate::backlog::{Backlog, Group, Message};
use crate::context::Context;
use crate::dead_letters::dead_letter;
use crate::progress::{Event, Ledger, MessagePlace, Origin, Source};
use crate::report::Report;
use crate::select::select;
use crate::topic::{LagMeter, Survey, is_gone};

/// Read-ahead limits: the lower bound for the number of messages, and the maximum number of bytes.
const READ_AHEAD_MIN: usize = 256;
pub(crate) const READ_AHEAD_BYTES_MAX: usize = 32 << 20;
/// Delay before open messages are read again after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Reading {
    context: Arc<Context>,
    reader: Reader,
    refetches: Refetches,
    sorting: Sorting,
    merge: Merge,
    /// The ordering for which the queue was built.
    ordering: DeliveryOrder,
    /// When partitions were added to the topic, if that concerns the ordering.
    additions: Vec<Timestamp>,
    /// The latest known log start offsets.
    log_starts: BTreeMap<Source, Offset>,
    /// Whether it is reported that messages were deleted before their delivery.
    reports_expired: bool,
    max_redrives: u32,
    /// Number of partitions of the topic. `None` until the first survey.
    partitions: Option<u32>,
    /// Whether compaction removes messages from the topic.
    has_gaps: bool,
    /// The partitions that had all their messages while this node delivered. Those that they delete later count as expired.
    seen_whole: BTreeSet<PartitionIndex>,
    /// The topic that is read. `None` until the first survey.
    topic: Option<TopicId>,
    recoveries: Arc<TopicRecoveries>,
}

/// The result of a read, for [`Reading::on_read`].
pub(crate) struct Read(ReadKind);

enum ReadKind {
    Keys(Sorted),
    Ranks(Listed),
    Evicted(Refetched),
    New(Origin, Result<Vec<ConsumerRecord>, ClientError>),
}

impl Reading {
    pub(crate) fn new(
        context: Arc<Context>,
        config: &SubscriptionConfig,
    ) -> Result<Self, ClientError> {
        Ok(Self {
            reader: Reader::new(&context)?,
            context,
            refetches: Refetches::default(),
            sorting: Sorting::default(),
            merge: Merge::Off,
            ordering: config.ordering,
            additions: Vec::new(),
            log_starts: BTreeMap::new(),
            reports_expired: true,
            max_redrives: config.max_redrives,
            partitions: None,
            has_gaps: false,
            seen_whole: BTreeSet::new(),
            topic: None,
            recoveries: Arc::default(),
        })
    }

    /// Returns whether the order has changed. Then the queue has to be rebuilt.
    pub(crate) fn configure(
        &mut self,
        config: &SubscriptionConfig,
        additions: &[Timestamp],
    ) -> bool {
        let additions = match config.ordering {
            DeliveryOrder::Key => additions,
            DeliveryOrder::None | DeliveryOrder::Partition => &[],
        };
        let is_other_order = self.ordering != config.ordering || self.additions != additions;
        self.ordering = config.ordering;
        self.additions = additions.to_vec();
        self.max_redrives = config.max_redrives;
        is_other_order
    }

    pub(crate) fn set_reports_expired(&mut self, reports_expired: bool) {
        self.reports_expired = reports_expired;
    }

    /// Whether the messages of a key can be in several partitions.
    pub(crate) fn has_moved_keys(&self) -> bool {
        !self.additions.is_empty()
    }

    /// Whether the messages of the topic wait, because an unread dead letter can be an earlier one of their group.
    pub(crate) fn awaits_letters(&self, ledger: &Ledger) -> bool {
        if self.ordering == DeliveryOrder::None {
            return false;
        }
        let redrive = ledger.redrive.iter();
        let mut partitions = redrive.flat_map(|redrive| redrive.selected.keys());
        partitions.any(|&partition| {
            let origin = Origin::DeadLetters;
            let source = Source { origin, partition };
            self.sorting.has(source) || may_have_unread(source, ledger)
        })
    }

    /// Why messages wait that are the first of their group, as far as it is known.
    pub(crate) fn order_detail(&self, ledger: &Ledger) -> Option<String> {
        if self.awaits_letters(ledger) {
            return Some(format!(
                "to keep their order, newer messages wait until the redrive has read all its dead letters from {}: if that takes too \
                 long, cancel it, and redrive in parts with --max-messages",
                self.context.dead_letters
            ));
        }
        let partition = self.merge.awaited()?;
        Some(format!(
            "partitions were added, so newer messages wait until the earlier ones of partition {partition} are read"
        ))
    }

    pub(crate) fn note_survey(&mut self, survey: &Survey) {
        self.partitions = Some(survey.partitions);
        self.has_gaps = survey.has_gaps;
        // A lower id comes from a node with outdated metadata.
        if self.topic <= Some(survey.topic) {
            self.topic = Some(survey.topic);
            self.recoveries = Arc::clone(&survey.recoveries);
            self.reader.follow(survey.topic);
        }
    }

    /// The message that a record stands for.
    pub(crate) fn message(&self, record: ConsumerRecord, origin: Origin) -> Message {
        let (id_suffix, (record, redrives)) = match origin {
            Origin::Topic => (self.id_suffix(&record), (record, 0)),
            Origin::DeadLetters => (dead_letter::id_suffix(&record), dead_letter::read(record)),
        };
        Message {
            record: Arc::new(record),
            decoded: None,
            id_suffix,
            redrives,
        }
    }

    /// A recovery from a lost majority assigns offsets again, so later messages always have a suffix.
    fn id_suffix(&self, record: &ConsumerRecord) -> Option<IdSuffix> {
        let (partition, offset) = (record.partition, record.offset);
        let topic = self
            .recoveries
            .first_topic(partition, offset)
            .or(self.topic)?;
        let recovery = self.recoveries.before(partition, offset);
        let former = self.context.former_ids.as_ref();
        let is_former = former.is_none_or(|former| former.contains(topic, partition, offset));
        (!is_former || recovery > 0).then(|| IdSuffix::new(topic, record.timestamp, recovery))
    }

    /// Whether the read-ahead limits permit more messages, if `window` attempts can be in flight. Leased messages have a limit
    /// of their own.
    pub(crate) fn has_room(&self, backlog: &Backlog, window: usize, leased_bytes: usize) -> bool {
        if self.awaits_letters(backlog.ledger()) {
            return self.prefers_letters();
        }
        let now_ms = self.context.now().as_millis();
        // All subscriptions of the node share the memory. Each can always read when it has nothing to send.
        let is_short = budget().subscriptions.is_short();
        let ahead_max = if is_short {
            1
        } else {
            READ_AHEAD_MIN.max(2 * window)
        };
        backlog.ready_count(now_ms, ahead_max) < ahead_max
            && backlog.cached_bytes() < READ_AHEAD_BYTES_MAX + leased_bytes
    }

    /// Waits for the next read. New messages are returned only if `wants_new` is true. Cancel safe.
    pub(crate) async fn next(&mut self, wants_new: bool) -> Read {
        let demand = if !wants_new {
            Demand::Nothing
        } else if self.prefers_letters() {
            Demand::DeadLetters
        } else {
            Demand::All
        };
        Read(select! {
            Some(listed) = self.merge.next() => ReadKind::Ranks(listed),
            Some(sorted) = self.sorting.next() => ReadKind::Keys(sorted),
            Some(refetched) = self.refetches.next() => ReadKind::Evicted(refetched),
            (origin, records) = self.reader.next(demand) => ReadKind::New(origin, records),
        })
    }

    pub(crate) fn on_read(
        &mut self,
        read: Read,
        backlog: &mut Backlog,
        lag: &LagMeter,
        report: &mut Report,
    ) {
        match read.0 {
            ReadKind::Keys(sorted) => self.on_sorted(sorted, backlog, lag, report),
            ReadKind::Ranks(listed) => {
                if let Err(error) = self.merge.on_listed(listed) {
                    report.note_unreadable(&self.context.topic, &error);
                }
                self.advance_merge(backlog);
            }
            ReadKind::Evicted(refetched) => self.on_refetched(refetched, backlog, report),
            ReadKind::New(origin, records) => self.on_records(origin, records, backlog, report),
        }
    }

    /// Rebuilds the queue from the open messages in the ledger.
    pub(crate) fn rebuild_queue(&mut self, backlog: &mut Backlog, lag: &LagMeter) {
        backlog.clear_queue(self.ordering);
        self.refetches = Refetches::default();
        self.sorting = Sorting::default();
        self.merge = Merge::new(&self.context, &self.additions, backlog.ledger());
        let sources: Vec<_> = backlog.ledger().sources.keys().copied().collect();
        for source in sources {
            let progress = backlog.ledger().progress(source).into_iter();
            let open: Vec<_> = progress
                .flat_map(|progress| &progress.open)
                .map(|(offset, open)| (*offset, open.due_ms))
                .collect();
            for (offset, due_ms) in open {
                let place = MessagePlace { source, offset };
                match (self.ordering, source.origin) {
                    (DeliveryOrder::None, _) => backlog.enqueue(place, None, due_ms),
                    (DeliveryOrder::Partition, Origin::Topic) => {
                        backlog.enqueue(place, Some(Group::Partition(source.partition)), due_ms);
                    }
                    _ => {
                        backlog.withhold(place);
                        self.reader.stop(source);
                        self.sorting.add(source, Duration::ZERO);
                    }
                }
            }
        }
        self.read_keys(backlog.ledger(), lag);
    }

    /// Starts to read the keys of open messages that are not queued yet.
    pub(crate) fn read_keys(&mut self, ledger: &Ledger, lag: &LagMeter) {
        self.sorting
            .start(&self.context, self.ordering, ledger, lag);
    }

    /// Starts reading all partitions at the next offset in the ledger.
    pub(crate) fn read_all(&mut self, backlog: &mut Backlog) {
        for partition in (0..self.partitions.unwrap_or(0)).map(PartitionIndex::new) {
            let origin = Origin::Topic;
            self.read_on(Source { origin, partition }, backlog.ledger());
        }
        self.advance_merge(backlog);
        backlog.apply_redrive_rate();
        let ledger = backlog.ledger();
        for &partition in ledger
            .redrive
            .iter()
            .flat_map(|redrive| redrive.selected.keys())
        {
            let origin = Origin::DeadLetters;
            self.read_on(Source { origin, partition }, ledger);
        }
    }

    /// Starts reading a partition, unless it is already being read or has too many open messages.
    pub(crate) fn read_on(&mut self, source: Source, ledger: &Ledger) {
        if !self.reader.reads(source) && self.is_wanted(source, ledger) {
            self.reader.start(source, ledger.next(source));
        }
    }

    /// Reads the partitions of the topic that have any room for open messages. [`read_on`](Self::read_on) waits until half of
    /// them are finished, which can take days in a queue with delays.
    pub(crate) fn top_up(&mut self, ledger: &Ledger) {
        for (&source, progress) in &ledger.sources {
            let is_idle = !self.reader.reads(source) && !self.sorting.has(source);
            let has_room =
                progress.open.len() < self.open_max(source, ledger) && self.merge.has_room(source);
            if source.origin == Origin::Topic && self.partitions.is_some() && is_idle && has_room {
                self.reader.start(source, progress.next);
            }
        }
    }

    /// Marks a message as done. Its partition is read again if it had too many open messages.
    pub(crate) fn finish(&mut self, place: MessagePlace, backlog: &mut Backlog) {
        backlog.finish(place);
        self.read_on(place.source, backlog.ledger());
    }

    /// Schedules a message again that was taken from the queue.
    pub(crate) fn requeue(&self, place: MessagePlace, due_ms: i64, backlog: &mut Backlog) {
        // Otherwise, it is queued behind earlier messages with its key.
        if !self.sorting.has(place.source) {
            backlog.reschedule(place, due_ms);
        }
    }

    /// Requests a due message that is not in the cache. [`start_refetches`](Self::start_refetches) reads it.
    pub(crate) fn refetch(&mut self, place: MessagePlace, now_ms: i64, backlog: &mut Backlog) {
        if let Some(delay) = self.refetches.want(place) {
            backlog.reschedule(place, now_ms + delay.as_millis() as i64);
        }
    }

    pub(crate) fn start_refetches(&mut self) {
        let context = &self.context;
        self.refetches
            .start(|source| context.read_from(source.origin));
    }

    /// Whether the limit of requested messages is reached, if `window` attempts can be in flight.
    pub(crate) fn has_enough_refetches(&self, window: usize) -> bool {
        self.refetches.is_full(window)
    }

    /// Finishes messages that were deleted by retention, and counts them as expired.
    pub(crate) fn drop_gone(
        &mut self,
        source: Source,
        fetched: &FetchedRecords,
        backlog: &mut Backlog,
        report: &Report,
    ) {
        let Some(progress) = backlog.ledger().progress(source) else {
            return;
        };
        let end = fetched.next.max(fetched.log_start);
        let places = progress.open.range(..end).map(|(offset, _)| MessagePlace {
            source,
            offset: *offset,
        });
        let gone =
            places.filter(|place| is_gone(fetched, place.offset) && !backlog.is_busy(*place));
        let gone: Vec<_> = gone.collect();
        self.drop_messages(&gone, backlog, report);
    }

    /// Finishes open messages that the log no longer has.
    pub(crate) fn drop_messages(
        &mut self,
        places: &[MessagePlace],
        backlog: &mut Backlog,
        report: &Report,
    ) {
        self.note_expired(places.len() as u64, report);
        for &place in places {
            self.refetches.take(place);
            self.finish(place, backlog);
        }
    }

    fn note_expired(&self, count: u64, report: &Report) {
        if count > 0 && self.reports_expired {
            report.note_expired(count);
        }
    }

    /// Whether a partition that is not being read should be.
    fn is_wanted(&self, source: Source, ledger: &Ledger) -> bool {
        may_have_unread(source, ledger)
            && self.partitions.is_some()
            && !self.sorting.has(source)
            && self.merge.has_room(source)
            && ledger.open_count_of(source) <= self.open_max(source, ledger) / 2
    }

    /// Dead letters that have an order are read before all other messages, and beyond the limits of the read-ahead.
    fn prefers_letters(&self) -> bool {
        self.ordering != DeliveryOrder::None && self.reader.reads_any(Origin::DeadLetters)
    }

    fn advance_merge(&mut self, backlog: &mut Backlog) {
        let position_of = |source: Source, ledger: &Ledger| match ledger.progress(source) {
            Some(progress) if self.sorting.has(source) => progress.first_unfinished(),
            _ => {
                let read = self.reader.position(source.partition);
                ledger.next(source).max(read.unwrap_or(Offset::ZERO))
            }
        };
        for source in self.merge.advance(backlog, position_of) {
            self.read_on(source, backlog.ledger());
        }
    }

    fn on_records(
        &mut self,
        origin: Origin,
        records: Result<Vec<ConsumerRecord>, ClientError>,
        backlog: &mut Backlog,
        report: &mut Report,
    ) {
        let records = match records {
            Ok(records) if !records.is_empty() => records,
            failed => {
                // Reading restarts with the next tick.
                self.reader.stop_all(origin);
                if let Err(error) = failed {
                    report.note_unreadable(&self.context.topic, &error);
                }
                return;
            }
        };
        let mut places = Vec::with_capacity(records.len());
        for record in records {
            let partition = record.partition;
            let offset = record.offset;
            let source = Source { origin, partition };
            self.add(source, record, backlog, report);
            places.push(MessagePlace { source, offset });
        }
        self.advance_merge(backlog);
        if self.ordering != DeliveryOrder::None {
            for &place in places.iter().rev() {
                if origin == Origin::DeadLetters || !backlog.queue().is_scheduled(place) {
                    backlog.evict_if_full(place);
                }
            }
        }
        let ledger = backlog.ledger();
        for source in BTreeSet::from_iter(places.iter().map(|place| place.source)) {
            if ledger.open_count_of(source) >= self.open_max(source, ledger)
                || self.merge.is_ahead(source)
            {
                self.reader.stop(source);
            }
        }
    }

    fn add(
        &mut self,
        source: Source,
        record: ConsumerRecord,
        backlog: &mut Backlog,
        report: &Report,
    ) {
        let offset = record.offset;
        let place = MessagePlace { source, offset };
        if source.origin == Origin::DeadLetters && !self.check_redriven(place, backlog, report) {
            return;
        }
        if offset < backlog.ledger().next(source) {
            // The offset is lower than expected, so the log was replaced.
            let offsets = [(source.partition, offset)].into();
            self.move_back(0, source.origin, offsets, backlog);
        }
        if offset > backlog.ledger().next(source) {
            let log_start = self.reader.log_start(source).unwrap_or(offset);
            self.skip_to(source, offset, log_start, backlog, report);
        }
        backlog.progress_mut().note_read(place);
        let message = self.message(record, source.origin);
        if source.origin == Origin::DeadLetters && self.is_held(&message, backlog.ledger()) {
            return backlog.progress_mut().change(Event::Hold(place));
        }
        let group = Group::of(&message.record, self.ordering);
        backlog.replace(place, message);
        if self.merge.hold(place, group) {
            backlog.withhold(place);
        } else {
            backlog.enqueue(place, group, 0);
        }
    }

    fn on_refetched(&mut self, refetched: Refetched, backlog: &mut Backlog, report: &mut Report) {
        let source = refetched.source;
        let fetched = match refetched.fetched {
            Ok(fetched) => fetched,
            Err(error) => {
                report.note_unreadable(&self.context.topic, &error);
                return self.refetch_later(source, backlog);
            }
        };
        self.drop_gone(source, &fetched, backlog, report);
        let mut found_count = 0;
        for record in fetched.records {
            let offset = record.offset;
            let place = MessagePlace { source, offset };
            if backlog.ledger().open(place).is_none() {
                continue;
            }
            if self.refetches.take(place) {
                found_count += 1;
                backlog.restore_due(place, self.message(record, source.origin));
            } else if backlog.message(place).is_none() {
                backlog.restore_waiting(place, self.message(record, source.origin));
            }
        }
        if found_count == 0 {
            self.refetch_later(source, backlog);
        }
    }

    /// Postpones the requested messages of a source that cannot be read at the moment.
    fn refetch_later(&mut self, source: Source, backlog: &mut Backlog) {
        let later = self.context.now().as_millis() + RETRY_DELAY.as_millis() as i64;
        for place in self.refetches.wanted_of(source) {
            self.refetches.take(place);
            backlog.reschedule(place, later);
        }
    }

    fn on_sorted(
        &mut self,
        sorted: Sorted,
        backlog: &mut Backlog,
        lag: &LagMeter,
        report: &mut Report,
    ) {
        let source = sorted.source;
        let found = match sorted.found {
            Ok(found) => found,
            Err(error) => {
                report.note_unreadable(&self.context.topic, &error);
                return self.sorting.add(source, RETRY_DELAY);
            }
        };
        self.sorting.remove(source);
        for (offset, found) in found {
            let place = MessagePlace { source, offset };
            // It may have been saved as a dead letter meanwhile.
            if !backlog.queue().is_withheld(place) {
                continue;
            }
            match found {
                Found::Group(group) => {
                    if !self.merge.hold(place, group) {
                        backlog.admit(place, group);
                    }
                }
                Found::Gone if backlog.is_busy(place) => backlog.admit(place, None),
                Found::Gone => self.drop_messages(&[place], backlog, report),
            }
        }
        self.advance_merge(backlog);
        self.read_on(source, backlog.ledger());
        self.read_keys(backlog.ledger(), lag);
    }

    /// Maximum number of open messages of a partition at this time.
    pub(crate) fn open_max(&self, source: Source, ledger: &Ledger) -> usize {
        open_limits::open_max(source, self.ordering, self.partitions.unwrap_or(1), ledger)
    }

    /// Whether a redrive leaves the message in the dead-letter topic. Without a limit, regular redrives would forever deliver a
    /// message that the endpoint never accepts. One of another topic is from an earlier subscription with this name.
    fn is_held(&self, message: &Message, ledger: &Ledger) -> bool {
        let redrive = ledger.redrive.as_ref();
        let is_foreign =
            ![&self.context.topic, &self.context.dead_letters].contains(&&message.record.topic);
        (message.redrives > self.max_redrives || is_foreign)
            && redrive.is_some_and(|redrive| !redrive.is_forced)
    }
}

fn may_have_unread(source: Source, ledger: &Ledger) -> bool {
    match source.origin {
        Origin::Topic => true,
        Origin::DeadLetters => {
            let offsets = ledger.redriven_offsets(source.partition);
            offsets.is_some_and(|offsets| offsets.next_from(ledger.next(source)).is_some())
        }
    }
}
