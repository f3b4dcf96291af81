//! Fills the backlog: reads new messages, open messages of the previous owner, and messages that were evicted from memory.

mod positions;
mod reader;
mod refetches;
mod requested;
mod sorting;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::{IdSuffix, TopicRecoveries};
use flotilla_client::{
    ClientError, ConsumerRecord, DeliveryOrder, FetchedRecords, PartitionIndex, SubscriptionConfig,
    TopicId,
};
use flotilla_net::memory::budget;
use flotilla_types::Defect;

use self::reader::Reader;
use self::refetches::{Refetched, Refetches};
pub(crate) use self::requested::Rewind;
use self::sorting::{Found, Sorted, Sorting};
use crate::backlog::{Backlog, Group, Message};
use crate::context::Context;
use crate::dead_letters::dead_letter;
use crate::limits::SUBSCRIPTION_OPEN_MAX;
use crate::progress::{Event, Ledger, MessagePlace, Origin, Source};
use crate::report::Report;
use crate::select::select;
use crate::topic::{LagMeter, Survey, is_gone};

/// Read-ahead limits: the lower bound for the number of messages, and the maximum number of bytes.
const READ_AHEAD_MIN: usize = 256;
pub(crate) const READ_AHEAD_BYTES_MAX: usize = 32 << 20;
/// Maximum number of open messages of a partition that is delivered in order.
const ORDERED_OPEN_MAX: usize = 1_000;
/// Delay before open messages are read again after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Reading {
    context: Arc<Context>,
    reader: Reader,
    refetches: Refetches,
    sorting: Sorting,
    ordering: DeliveryOrder,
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
            ordering: config.ordering,
            max_redrives: config.max_redrives,
            partitions: None,
            has_gaps: false,
            seen_whole: BTreeSet::new(),
            topic: None,
            recoveries: Arc::default(),
        })
    }

    pub(crate) fn configure(&mut self, config: &SubscriptionConfig) {
        self.ordering = config.ordering;
        self.max_redrives = config.max_redrives;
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
        Read(select! {
            Some(sorted) = self.sorting.next() => ReadKind::Keys(sorted),
            Some(refetched) = self.refetches.next() => ReadKind::Evicted(refetched),
            (origin, records) = self.reader.next(wants_new) => ReadKind::New(origin, records),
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
            ReadKind::Evicted(refetched) => self.on_refetched(refetched, backlog, report),
            ReadKind::New(origin, records) => self.on_records(origin, records, backlog, report),
        }
    }

    /// Rebuilds the queue from the open messages in the ledger.
    pub(crate) fn rebuild_queue(&mut self, backlog: &mut Backlog, lag: &LagMeter) {
        backlog.clear_queue();
        self.refetches = Refetches::default();
        self.sorting = Sorting::default();
        let is_by_key = self.ordering == DeliveryOrder::Key;
        let sources: Vec<_> = backlog.ledger().sources.keys().copied().collect();
        for source in sources {
            let progress = backlog.ledger().progress(source).into_iter();
            let open: Vec<_> = progress
                .flat_map(|progress| &progress.open)
                .map(|(offset, open)| (*offset, open.due_ms))
                .collect();
            if is_by_key && source.origin == Origin::Topic && !open.is_empty() {
                self.reader.stop(source);
                self.sorting.add(source, Duration::ZERO);
                continue;
            }
            for (offset, due_ms) in open {
                let place = MessagePlace { source, offset };
                let group = self.group_of(source, backlog.message(place));
                backlog.enqueue(place, group, due_ms);
            }
        }
        self.read_keys(backlog.ledger(), lag);
    }

    /// Starts to read the keys of open messages that are not queued yet.
    pub(crate) fn read_keys(&mut self, ledger: &Ledger, lag: &LagMeter) {
        self.sorting.start(&self.context, ledger, lag);
    }

    /// Starts reading all partitions at the next offset in the ledger.
    pub(crate) fn read_all(&mut self, backlog: &mut Backlog) {
        for partition in (0..self.partitions.unwrap_or(0)).map(PartitionIndex::new) {
            let origin = Origin::Topic;
            self.read_on(Source { origin, partition }, backlog.ledger());
        }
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
        if self.reader.reads(source) {
            return;
        }
        let next = ledger.next(source);
        let is_wanted = match source.origin {
            Origin::Topic => self.partitions.is_some(),
            Origin::DeadLetters => {
                let offsets = ledger.redriven_offsets(source.partition);
                offsets.is_some_and(|offsets| offsets.next_from(next).is_some())
            }
        };
        let is_wanted = is_wanted && !self.sorting.has(source);
        if is_wanted && ledger.open_count_of(source) <= self.open_max(source, ledger) / 2 {
            self.reader.start(source, next);
        }
    }

    /// Reads the partitions of the topic that have any room for open messages. [`read_on`](Self::read_on) waits until half of
    /// them are finished, which can take days in a queue with delays.
    pub(crate) fn top_up(&mut self, ledger: &Ledger) {
        for (&source, progress) in &ledger.sources {
            let is_idle = !self.reader.reads(source) && !self.sorting.has(source);
            let has_room = progress.open.len() < self.open_max(source, ledger);
            if source.origin == Origin::Topic && self.partitions.is_some() && is_idle && has_room {
                self.reader.start(source, progress.next);
            }
        }
    }

    /// A partition of the topic whose newer messages wait because too many are open, with their number.
    pub(crate) fn full_partition(&self, ledger: &Ledger) -> Option<(PartitionIndex, usize)> {
        let mut sources = ledger
            .sources
            .iter()
            .filter(|(source, _)| source.origin == Origin::Topic);
        let (source, progress) = sources
            .find(|(source, progress)| progress.open.len() >= self.open_max(**source, ledger))?;
        Some((source.partition, progress.open.len()))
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
        if !gone.is_empty() {
            report.note_expired(gone.len() as u64);
        }
        for place in gone {
            self.refetches.take(place);
            self.finish(place, backlog);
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
        let mut sources = BTreeSet::new();
        for record in records {
            let partition = record.partition;
            let source = Source { origin, partition };
            self.add(source, record, backlog, report);
            sources.insert(source);
        }
        let ledger = backlog.ledger();
        for source in sources {
            if ledger.open_count_of(source) >= self.open_max(source, ledger) {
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
        backlog.add(place, self.group_of(source, Some(&message)), message);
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
            let Some(open) = backlog.ledger().open(place) else {
                continue;
            };
            match found {
                Found::Key(key) => backlog.enqueue(place, key.map(Group::Key), open.due_ms),
                Found::Gone if backlog.is_busy(place) => {}
                Found::Gone => {
                    report.note_expired(1);
                    self.finish(place, backlog);
                }
            }
        }
        self.read_on(source, backlog.ledger());
        self.read_keys(backlog.ledger(), lag);
    }

    /// Maximum number of open messages per partition, so that one partition cannot use up the limit of the
    /// subscription. Dead letters that wait because of the rate of a redrive are not read far ahead.
    fn open_max(&self, source: Source, ledger: &Ledger) -> usize {
        let redrive = ledger.redrive.as_ref();
        let is_slow = redrive.is_some_and(|redrive| redrive.rate.is_some());
        if source.origin == Origin::DeadLetters && is_slow {
            return READ_AHEAD_MIN;
        }
        let share = SUBSCRIPTION_OPEN_MAX / (self.partitions.unwrap_or(1) as usize).max(1);
        match self.ordering {
            DeliveryOrder::Partition => share.min(ORDERED_OPEN_MAX),
            DeliveryOrder::None | DeliveryOrder::Key => share,
        }
        .max(READ_AHEAD_MIN)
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

    fn group_of(&self, source: Source, message: Option<&Message>) -> Option<Group> {
        match self.ordering {
            // Dead letters are no longer delivered in order.
            _ if source.origin == Origin::DeadLetters => None,
            DeliveryOrder::None => None,
            DeliveryOrder::Partition => Some(Group::Partition(source.partition)),
            DeliveryOrder::Key if Defect::LeaseKeyTwice.is_planted() => None,
            DeliveryOrder::Key => message?.record.key.clone().map(Group::Key),
        }
    }
}
