//! Tracks which messages of a subscription are done and which are open.
//!
//! ```text
//!   offsets   0 1 2 3 4 5 6 7 8 9
//!             d d o d d o d o │        next = 8; open: 2, 5, 7; all others below `next` are done
//! ```
//!
//! The delivering node changes its ledger through events and appends them to the progress topic. A successor
//! replays them in the same order and gets the same ledger, except for messages that were read but have no outcome
//! yet. It reads those again.

use std::collections::BTreeMap;
use std::ops::Range;

use flotilla_types::{Offset, PartitionIndex, TopicId};

use super::catch_up::CatchUp;
use super::endpoint_state::EndpointState;
use super::failing::Failing;
use super::filter_failure::FilterFailure;
use super::former_ids::FormerIds;
use super::handed_lease::HandedLease;
use super::handled::{Fate, Handled, Outcome, Rewound, Tally};
use super::letters::{Letters, Ranges, Selections};
use super::open_message::{OpenMessage, Waiting};
use super::totals::{Ending, Totals};

/// Maximum number of marks. A mark records the end offsets of the partitions at one point in time.
pub(crate) const MARKS_MAX: usize = 400;
/// Maximum number of offsets in all marks, so that the progress of a subscription fits into a record.
pub(crate) const MARKED_OFFSETS_MAX: usize = 200_000;

/// The topic that a message is read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Origin {
    /// The topic of the subscription.
    Topic,
    /// Its dead-letter topic, for a redrive.
    DeadLetters,
}

/// A partition of one of the two topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Source {
    pub(crate) origin: Origin,
    pub(crate) partition: PartitionIndex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct MessagePlace {
    pub(crate) source: Source,
    pub(crate) offset: Offset,
}

/// The progress in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceProgress {
    /// The next offset to read.
    pub(crate) next: Offset,
    /// Open messages, all below `next`.
    pub(crate) open: BTreeMap<Offset, OpenMessage>,
}

impl SourceProgress {
    /// The first message that is neither delivered nor dead-lettered.
    pub(crate) fn first_unfinished(&self) -> Offset {
        self.open.keys().next().copied().unwrap_or(self.next)
    }
}

impl Default for SourceProgress {
    /// No messages have been read.
    fn default() -> Self {
        Self {
            next: Offset::new(0),
            open: BTreeMap::new(),
        }
    }
}

/// A redrive in progress: these dead letters are delivered again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Redrive {
    /// Number of the request.
    pub(crate) number: u64,
    /// The dead-letter topic.
    pub(crate) topic: Option<TopicId>,
    pub(crate) selected: Selections,
    /// Whether messages are delivered that were redriven too often.
    pub(crate) is_forced: bool,
    /// Maximum number of attempts per second.
    pub(crate) rate: Option<u32>,
    pub(crate) tally: Tally,
}

impl Redrive {
    /// Number of dead letters.
    pub(crate) fn total(&self) -> u64 {
        let selected = self.selected.values();
        selected.map(|selection| selection.offsets.count()).sum()
    }

    pub(crate) fn offsets(&self, partition: PartitionIndex) -> Option<&Ranges> {
        Some(&self.selected.get(&partition)?.offsets)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ledger {
    pub(crate) sources: BTreeMap<Source, SourceProgress>,
    /// Topic ids that `sources` refers to. A recreated topic has a different id.
    pub(crate) topics: BTreeMap<Origin, TopicId>,
    pub(crate) redrive: Option<Redrive>,
    /// What earlier redrives and the present one have done.
    pub(crate) letters: BTreeMap<PartitionIndex, Letters>,
    pub(crate) handled: Handled,
    /// End offsets of the partitions by time, in milliseconds since 1970. Messages below these offsets are at
    /// least that old. Contains only partitions with unfinished messages.
    pub(crate) marks: BTreeMap<i64, BTreeMap<PartitionIndex, Offset>>,
    /// Present once all nodes support unique ids.
    pub(crate) former_ids: Option<FormerIds>,
    /// Present while no attempt succeeds.
    pub(crate) failing: Option<Failing>,
    /// Present while the messages of an outage are delivered.
    pub(crate) catch_up: Option<CatchUp>,
    pub(crate) endpoint: Option<EndpointState>,
    /// The leases of a queue, for its next owner. A lease is removed when its message is retried or no longer open.
    pub(crate) leases: BTreeMap<MessagePlace, HandedLease>,
    /// Whether the queue has ever leased a message at format level 4.
    pub(crate) has_leased: bool,
    /// See [`Event::Merged`]. A rewind resets it.
    pub(crate) merged_until_ms: Option<i64>,
    pub(crate) totals: Totals,
    pub(crate) filter_failure: Option<FilterFailure>,
}

/// A persistent change of the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The message is finished, and is not counted: it is gone or a dead letter, or an earlier release has finished it.
    Done(MessagePlace),
    /// Like `Done`, for a message of the topic that is counted.
    Ended(MessagePlace, Ending),
    FilterFailed(Box<FilterFailure>),
    /// Like `Done`, for a dead letter that was attempted.
    Redriven(MessagePlace, Fate),
    Retry(MessagePlace, OpenMessage),
    /// These messages are due at this time.
    Expedite {
        waiting: Waiting,
        at_ms: i64,
    },
    /// Messages from these offsets on are read again. Partitions that have not reached their offset are unchanged.
    Rewind {
        /// Number of the request, or 0 if there was none.
        number: u64,
        origin: Origin,
        offsets: BTreeMap<PartitionIndex, Offset>,
    },
    /// The outcome of the rewind with this number.
    Rewound(u64, Rewound),
    /// Replaces the current redrive. The selection must include its unfinished messages.
    StartRedrive(Redrive),
    /// The dead letter was redriven too often, or is from another topic. It waits for a forced redrive.
    Hold(MessagePlace),
    EndRedrive,
    /// The request with this number ends the current redrive, and the `queued` ones before they start.
    CancelRedrives {
        number: u64,
        queued: Vec<u64>,
    },
    /// Messages from `start` up to `end` (exclusive) are not delivered: they are older than the subscription or
    /// past their retention.
    Skip {
        source: Source,
        start: Offset,
        end: Offset,
    },
    /// The origin refers to this topic from here on. Progress in an earlier topic of the same name is discarded.
    Follow(Origin, TopicId),
    Mark(i64, BTreeMap<PartitionIndex, Offset>),
    /// All other messages have unique ids. The first release cannot read this event.
    FormerIds(FormerIds),
    /// Attempts fail, or succeed again.
    Failing(Option<Failing>),
    /// The rate of attempts is limited, or not any more.
    CatchUp(Option<CatchUp>),
    Endpoint(EndpointState),
    /// Replaces all leases. Needs format level 3.
    Leases(BTreeMap<MessagePlace, HandedLease>),
    /// Saves or removes one lease. Needs format level 4, as do the following events.
    Lease(MessagePlace, Option<HandedLease>),
    FirstLease,
    /// All messages are finished whose keys can have moved when partitions were added at this time, or earlier.
    Merged(i64),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RedriveEnd {
    Regular,
    Canceled,
}

impl Ledger {
    pub(crate) fn progress(&self, source: Source) -> Option<&SourceProgress> {
        self.sources.get(&source)
    }

    /// The next offset to read.
    pub(crate) fn next(&self, source: Source) -> Offset {
        self.progress(source)
            .map_or(Offset::new(0), |progress| progress.next)
    }

    pub(crate) fn open(&self, place: MessagePlace) -> Option<OpenMessage> {
        self.progress(place.source)?
            .open
            .get(&place.offset)
            .copied()
    }

    /// Whether the message was delivered, dropped or dead-lettered. A dead letter is finished if a redrive has done that.
    pub(crate) fn is_finished(&self, place: MessagePlace) -> bool {
        let MessagePlace { source, offset } = place;
        if self.open(place).is_some() {
            return false;
        }
        let is_read = offset < self.next(source);
        if source.origin == Origin::Topic {
            return is_read;
        }
        let selected = self.redriven_offsets(source.partition);
        if selected.is_some_and(|offsets| offsets.contains(offset)) && !is_read {
            return false;
        }
        self.letters.get(&source.partition).is_some_and(|letters| {
            offset < letters.seen
                && !letters.left.contains(offset)
                && !letters.held.contains(offset)
        })
    }

    pub(crate) fn open_count(&self) -> usize {
        let sources = self.sources.values();
        sources.map(|progress| progress.open.len()).sum()
    }

    pub(crate) fn has_open(&self, origin: Origin) -> bool {
        let mut sources = self.sources.iter();
        sources.any(|(source, progress)| source.origin == origin && !progress.open.is_empty())
    }

    pub(crate) fn open_count_of(&self, source: Source) -> usize {
        self.progress(source)
            .map_or(0, |progress| progress.open.len())
    }

    /// The selected messages that are not due at this time.
    pub(crate) fn waiting(&self, waiting: Waiting, at_ms: i64) -> Vec<MessagePlace> {
        let places = self.sources.iter().flat_map(|(&source, progress)| {
            let open = progress.open.iter();
            open.filter(move |(_, open)| open.waits(waiting, at_ms))
                .map(move |(&offset, _)| MessagePlace { source, offset })
        });
        places.collect()
    }

    /// Whether the current redrive, if there is one, has attempted all its messages and only waits for retries.
    pub(crate) fn is_redrive_attempted(&self, is_blocked: impl Fn(MessagePlace) -> bool) -> bool {
        let mut sources = self.sources.iter();
        sources.all(|(source, progress)| {
            let offsets = self.redriven_offsets(source.partition);
            let Some(offsets) = offsets.filter(|_| source.origin == Origin::DeadLetters) else {
                return true;
            };
            let mut open = progress.open.iter().rev();
            offsets.next_from(progress.next).is_none()
                && open.all(|(&offset, open)| {
                    open.is_attempted()
                        || is_blocked(MessagePlace {
                            source: *source,
                            offset,
                        })
                })
        })
    }

    /// The dead letters of the current redrive that are not finished.
    pub(crate) fn unfinished_letters(&self) -> BTreeMap<PartitionIndex, Ranges> {
        let sources = self.sources.iter();
        let sources = sources.filter(|(source, _)| source.origin == Origin::DeadLetters);
        let unfinished = sources.filter_map(|(source, progress)| {
            let mut offsets = self.redriven_offsets(source.partition)?.clone();
            offsets.remove(Offset::ZERO..progress.next);
            for offset in progress.open.keys() {
                offsets.insert(*offset..offset.advance(1));
            }
            Some((source.partition, offsets))
        });
        unfinished.collect()
    }

    /// The dead letters of a partition that the current redrive delivers.
    pub(crate) fn redriven_offsets(&self, partition: PartitionIndex) -> Option<&Ranges> {
        self.redrive.as_ref()?.offsets(partition)
    }

    pub(crate) fn is_paused_by_failure(&self) -> bool {
        let failing = self.failing.as_ref();
        failing.is_some_and(|failing| failing.pause.is_some())
    }

    /// Why the subscription has paused itself.
    pub(crate) fn pause_detail(&self, subscription: &str) -> Option<String> {
        self.failing.as_ref()?.pause_detail(subscription)
    }

    /// Number of dead letters that wait for a forced redrive.
    pub(crate) fn held_count(&self) -> u64 {
        let letters = self.letters.values();
        letters.map(|letters| letters.held.count()).sum()
    }

    /// The dead letters that redrives have taken.
    pub(crate) fn redriven_letters(&self) -> impl Iterator<Item = (PartitionIndex, Range<Offset>)> {
        self.letters
            .iter()
            .flat_map(|(partition, letters)| letters.taken().map(|offsets| (*partition, offsets)))
    }

    /// The events that carry the progress over to a topic which has the same messages below the offsets of `end_of`.
    pub(crate) fn continue_in(
        &self,
        topic: TopicId,
        end_of: impl Fn(PartitionIndex) -> Offset,
    ) -> Vec<Event> {
        let mut events = vec![Event::Follow(Origin::Topic, topic)];
        for (&source, progress) in &self.sources {
            if source.origin != Origin::Topic {
                continue;
            }
            let mut start = Offset::ZERO;
            let end = progress.next.min(end_of(source.partition));
            for (&offset, &open) in progress.open.range(..end) {
                events.push(Event::Skip {
                    source,
                    start,
                    end: offset,
                });
                events.push(Event::Retry(MessagePlace { source, offset }, open));
                start = offset.advance(1);
            }
            events.push(Event::Skip { source, start, end });
        }
        events
    }

    /// Records that the next message was read.
    pub(crate) fn read(&mut self, place: MessagePlace) {
        let source = self.sources.entry(place.source).or_default();
        source.open.insert(place.offset, OpenMessage::default());
        source.next = place.offset.advance(1);
    }

    pub(crate) fn apply(&mut self, event: &Event) {
        match event {
            Event::Done(place) => self.finish(*place),
            Event::Ended(place, ending) => {
                self.finish(*place);
                self.totals.add(*ending);
            }
            Event::FilterFailed(failure) => self.filter_failure = Some((**failure).clone()),
            Event::Redriven(place, fate) => {
                self.finish(*place);
                match (&mut self.redrive, fate) {
                    (Some(redrive), Fate::Delivered) => redrive.tally.delivered += 1,
                    (Some(redrive), Fate::DeadLettered) => redrive.tally.failed += 1,
                    (None, _) => {}
                }
            }
            Event::Retry(place, message) => {
                self.leases.remove(place);
                self.reach(place.source, place.offset.advance(1));
                let source = self.sources.entry(place.source).or_default();
                if let Some(open) = source.open.get_mut(&place.offset) {
                    *open = *message;
                }
            }
            Event::Expedite { waiting, at_ms } => {
                let sources = self.sources.values_mut();
                let open = sources.flat_map(|progress| progress.open.values_mut());
                open.filter(|open| open.waits(*waiting, *at_ms))
                    .for_each(|open| open.due_ms = *at_ms);
            }
            Event::Rewind {
                number,
                origin,
                offsets,
            } => {
                self.handled.last_rewind = self.handled.last_rewind.max(*number);
                self.rewind(*origin, offsets);
            }
            Event::Rewound(number, rewound) => {
                self.handled.note(*number, Outcome::Rewind(*rewound));
            }
            Event::StartRedrive(redrive) => {
                self.end_redrive(RedriveEnd::Regular);
                self.handled.last_redrive = self.handled.last_redrive.max(redrive.number);
                if let Some(topic) = redrive.topic {
                    self.follow(Origin::DeadLetters, topic);
                }
                self.start_redrive(redrive);
            }
            Event::Hold(place) => self.hold(*place),
            Event::EndRedrive => self.end_redrive(RedriveEnd::Regular),
            Event::CancelRedrives { number, queued } => self.cancel_redrives(*number, queued),
            Event::Skip { source, start, end } => {
                self.reach(*source, *start);
                let source = self.sources.entry(*source).or_default();
                source.next = source.next.max(*end);
            }
            Event::Follow(origin, topic) => self.follow(*origin, *topic),
            Event::Mark(at_ms, ends) => self.mark(*at_ms, ends),
            Event::FormerIds(former) => self.former_ids = Some(former.clone()),
            Event::Failing(failing) => self.failing.clone_from(failing),
            Event::CatchUp(catch_up) => self.catch_up = *catch_up,
            Event::Endpoint(state) => self.endpoint = Some(*state),
            Event::Leases(leases) => {
                for place in leases.keys() {
                    self.reach(place.source, place.offset.advance(1));
                }
                self.leases.clone_from(leases);
            }
            Event::Lease(place, Some(lease)) => {
                self.reach(place.source, place.offset.advance(1));
                self.leases.insert(*place, lease.clone());
            }
            Event::Lease(place, None) => drop(self.leases.remove(place)),
            Event::FirstLease => self.has_leased = true,
            Event::Merged(until_ms) => self.merged_until_ms = Some(*until_ms),
        }
    }

    fn finish(&mut self, place: MessagePlace) {
        self.leases.remove(&place);
        self.reach(place.source, place.offset.advance(1));
        if let Some(source) = self.sources.get_mut(&place.source) {
            source.open.remove(&place.offset);
        }
    }

    fn rewind(&mut self, origin: Origin, offsets: &BTreeMap<PartitionIndex, Offset>) {
        if origin == Origin::Topic && !offsets.is_empty() {
            self.merged_until_ms = None;
        }
        self.leases.retain(|place, _| {
            let start = offsets.get(&place.source.partition);
            place.source.origin != origin || start.is_none_or(|start| place.offset < *start)
        });
        for (&partition, offset) in offsets {
            let source = Source { origin, partition };
            self.reach(source, *offset);
            let source = self.sources.entry(source).or_default();
            source.next = *offset;
            source.open.split_off(offset);
        }
    }

    fn mark(&mut self, at_ms: i64, ends: &BTreeMap<PartitionIndex, Offset>) {
        self.marks.insert(at_ms, ends.clone());
        let mut offsets: usize = self.marks.values().map(BTreeMap::len).sum();
        while (self.marks.len() > MARKS_MAX || offsets > MARKED_OFFSETS_MAX)
            && let Some((_, ends)) = self.marks.pop_first()
        {
            offsets -= ends.len();
        }
    }

    fn hold(&mut self, place: MessagePlace) {
        self.finish(place);
        let letters = self.letters.entry(place.source.partition).or_default();
        letters.held.insert(place.offset..place.offset.advance(1));
        if let Some(redrive) = &mut self.redrive {
            redrive.tally.held += 1;
        }
    }

    fn cancel_redrives(&mut self, number: u64, queued: &[u64]) {
        self.handled.last_redrive = self.handled.last_redrive.max(number);
        for (partition, offsets) in self.unfinished_letters() {
            let left = &mut self.letters.entry(partition).or_default().left;
            offsets.iter().for_each(|range| left.insert(range));
        }
        self.end_redrive(RedriveEnd::Canceled);
        for number in queued {
            self.handled.note(*number, Outcome::not_started());
        }
    }

    fn end_redrive(&mut self, end: RedriveEnd) {
        if let Some(((done, total), redrive)) = self.redriven().zip(self.redrive.take()) {
            let outcome = Outcome::Redrive {
                total,
                tally: redrive.tally,
                remaining: total - done,
                is_canceled: end == RedriveEnd::Canceled,
            };
            self.handled.note(redrive.number, outcome);
        }
        self.sources
            .retain(|source, _| source.origin == Origin::Topic);
        self.leases
            .retain(|place, _| place.source.origin == Origin::Topic);
    }

    fn start_redrive(&mut self, redrive: &Redrive) {
        for (partition, selection) in &redrive.selected {
            self.letters.entry(*partition).or_default().take(selection);
            let source = Source {
                origin: Origin::DeadLetters,
                partition: *partition,
            };
            if let Some(first) = selection.offsets.next_from(Offset::new(0)) {
                let progress = SourceProgress {
                    next: first,
                    open: BTreeMap::new(),
                };
                self.sources.insert(source, progress);
            }
        }
        self.redrive = Some(redrive.clone());
    }

    /// Adds the messages before `end` as open. A replayed event can refer to a message that this ledger has not
    /// read yet. The messages before it had been read as well, except for dead letters that are not redriven.
    fn reach(&mut self, source: Source, end: Offset) {
        let redrive = self.redrive.as_ref();
        let selected = redrive.and_then(|redrive| redrive.offsets(source.partition));
        let progress = self.sources.entry(source).or_default();
        let next = |offset| match source.origin {
            Origin::Topic => Some(offset),
            Origin::DeadLetters => selected?.next_from(offset),
        };
        while let Some(offset) = next(progress.next).filter(|offset| *offset < end) {
            progress.open.insert(offset, OpenMessage::default());
            progress.next = offset.advance(1);
        }
        progress.next = progress.next.max(end);
    }

    fn follow(&mut self, origin: Origin, topic: TopicId) {
        let known = self.topics.insert(origin, topic);
        if known.is_some_and(|known| known != topic) {
            self.sources.retain(|source, _| source.origin != origin);
            self.leases.retain(|place, _| place.source.origin != origin);
            match origin {
                Origin::Topic => self.marks.clear(),
                Origin::DeadLetters => self.letters.clear(),
            }
        }
    }

    /// Number of finished messages of the redrive, and their total.
    pub(crate) fn redriven(&self) -> Option<(u64, u64)> {
        let redrive = self.redrive.as_ref()?;
        let left = redrive.selected.iter().map(|(partition, selection)| {
            let progress = self.progress(Source {
                origin: Origin::DeadLetters,
                partition: *partition,
            });
            let unread = |progress: &SourceProgress| {
                let rest = progress.next..Offset::new(u64::MAX);
                selection.offsets.count_in(rest)
            };
            progress.map_or(0, |progress| unread(progress) + progress.open.len() as u64)
        });
        let total = redrive.total();
        Some((total - left.sum::<u64>().min(total), total))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::progress::letters::Selection;

    fn place(partition: u32, offset: u64) -> MessagePlace {
        MessagePlace {
            source: Source {
                origin: Origin::Topic,
                partition: PartitionIndex::new(partition),
            },
            offset: Offset::new(offset),
        }
    }

    #[test]
    fn a_restored_topic_has_the_open_messages_that_were_saved() {
        let mut ledger = Ledger::default();
        ledger.apply(&Event::Follow(Origin::Topic, TopicId::new(1)));
        (0..8).for_each(|offset| ledger.read(place(0, offset)));
        for offset in [0, 2, 3, 5, 7] {
            ledger.apply(&Event::Done(place(0, offset)));
        }
        for event in ledger.continue_in(TopicId::new(2), |_| Offset::new(6)) {
            ledger.apply(&event);
        }
        let progress = ledger.progress(place(0, 0).source).unwrap();
        let open = Vec::from_iter(progress.open.keys().map(|offset| offset.get()));
        assert_eq!((open, progress.next.get()), (vec![1, 4], 6));
    }

    #[test]
    fn saved_lease_ends_with_the_attempt_of_its_message() {
        let leased = place(0, 3);
        let rewind = |offset| Event::Rewind {
            number: 1,
            origin: Origin::Topic,
            offsets: [(leased.source.partition, Offset::new(offset))].into(),
        };
        let lease = HandedLease {
            nonce: 1,
            worker: String::new(),
            leased_ms: 2,
            expires_ms: 3,
            details: None,
        };
        for (event, is_kept) in [
            (Event::Done(place(0, 2)), true),
            (rewind(4), true),
            (rewind(3), false),
            (Event::Done(leased), false),
            (Event::Retry(leased, OpenMessage::default()), false),
            (Event::Follow(Origin::Topic, TopicId::new(2)), false),
        ] {
            let mut ledger = Ledger::default();
            ledger.apply(&Event::Follow(Origin::Topic, TopicId::new(1)));
            ledger.apply(&Event::Lease(leased, Some(lease.clone())));
            ledger.apply(&event);
            assert_eq!(ledger.leases.contains_key(&leased), is_kept, "{event:?}");
        }
    }

    /// Steps of processing a message, in order.
    #[derive(Clone, Copy, Debug)]
    enum Step {
        Read(u32),
        /// Messages were deleted before they were read.
        Miss(u32, u64),
        Refuse(u32, usize),
        Finish(u32, usize),
        Rewind(u32, u64),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            4 => (0_u32..2).prop_map(Step::Read),
            1 => (0_u32..2, 1_u64..4).prop_map(|(partition, count)| Step::Miss(partition, count)),
            2 => (0_u32..2, 0_usize..9).prop_map(|(partition, nth)| Step::Refuse(partition, nth)),
            3 => (0_u32..2, 0_usize..9).prop_map(|(partition, nth)| Step::Finish(partition, nth)),
            1 => (0_u32..2, 0_u64..9).prop_map(|(partition, offset)| Step::Rewind(partition, offset)),
        ]
    }

    proptest! {
        /// A successor has every unfinished message, and repeats no message that was finished since the last
        /// rewind.
        #[test]
        fn replayed_events_restore_the_unfinished_messages(steps in prop::collection::vec(step(), 0..60)) {
            let (mut ledger, mut events) = (Ledger::default(), Vec::new());
            for step in steps {
                let open = |ledger: &Ledger, partition, nth: usize| {
                    let progress = ledger.progress(place(partition, 0).source)?;
                    let offset = progress.open.keys().nth(nth)?;
                    Some(place(partition, offset.get()))
                };
                let next = |ledger: &Ledger, partition| ledger.next(place(partition, 0).source);
                let event = match step {
                    Step::Read(partition) => {
                        let next = next(&ledger, partition);
                        ledger.read(place(partition, next.get()));
                        None
                    }
                    Step::Miss(partition, count) => {
                        let start = next(&ledger, partition);
                        let source = place(partition, 0).source;
                        Some(Event::Skip { source, start, end: start.advance(count) })
                    }
                    Step::Refuse(partition, nth) => open(&ledger, partition, nth).map(|place| {
                        Event::Retry(place, OpenMessage { attempts: 1, due_ms: 5, first_attempt_ms: 3, ..OpenMessage::default() })
                    }),
                    Step::Finish(partition, nth) => open(&ledger, partition, nth).map(Event::Done),
                    Step::Rewind(partition, offset) => {
                        let offset = next(&ledger, partition).min(Offset::new(offset));
                        let offsets = [(PartitionIndex::new(partition), offset)];
                        let (number, origin) = (1, Origin::Topic);
                        Some(Event::Rewind { number, origin, offsets: offsets.into() })
                    }
                };
                if let Some(event) = event {
                    ledger.apply(&event);
                    events.push(event);
                }
            }
            let mut successor = Ledger::default();
            events.iter().for_each(|event| successor.apply(event));
            for (source, progress) in &ledger.sources {
                let known = successor.progress(*source).cloned().unwrap_or_default();
                prop_assert!(known.next <= progress.next);
                for offset in 0..progress.next.get() {
                    let offset = Offset::new(offset);
                    let is_open = progress.open.contains_key(&offset);
                    let will_be_delivered = known.next <= offset || known.open.contains_key(&offset);
                    prop_assert_eq!(is_open, will_be_delivered, "offset {}", offset);
                    if let (Some(open), Some(message)) = (known.open.get(&offset), progress.open.get(&offset)) {
                        prop_assert_eq!(open, message);
                    }
                }
            }
        }
    }

    #[test]
    fn redrive_counts_finished_messages() {
        let mut ledger = Ledger::default();
        let letter = |offset| MessagePlace {
            source: Source {
                origin: Origin::DeadLetters,
                partition: PartitionIndex::new(0),
            },
            offset: Offset::new(offset),
        };
        let mut offsets = Ranges::new(Offset::new(1)..Offset::new(3));
        offsets.insert(Offset::new(5)..Offset::new(6));
        let selection = Selection {
            seen: Offset::new(8),
            offsets,
        };
        ledger.apply(&Event::StartRedrive(Redrive {
            number: 4,
            selected: [(PartitionIndex::new(0), selection)].into(),
            ..Redrive::default()
        }));
        assert_eq!(ledger.redriven(), Some((0, 3)));
        ledger.read(letter(1));
        ledger.read(letter(2));
        ledger.apply(&Event::Done(letter(2)));
        assert_eq!(ledger.redriven(), Some((1, 3)));
        ledger.apply(&Event::Hold(letter(5)));
        assert_eq!(
            ledger.redriven(),
            Some((2, 3)),
            "one was redriven too often"
        );
        assert_eq!((ledger.held_count(), ledger.open_count()), (1, 1));
        ledger.apply(&Event::EndRedrive);
        assert_eq!((ledger.redriven(), ledger.handled.last_redrive), (None, 4));
        let letters = &ledger.letters[&PartitionIndex::new(0)];
        let left = letters
            .left
            .iter()
            .map(|range| range.start.get()..range.end.get());
        assert!(left.eq([0..1, 3..5, 6..8]), "{letters:?}");
    }

    proptest! {
        /// This also holds for a successor, which does not know what was read.
        #[test]
        fn canceled_redrive_leaves_exactly_its_unfinished_letters(
            read in 0_u64..20,
            finished in prop::collection::btree_set(0_u64..20, 0..20),
        ) {
            let (origin, partition) = (Origin::DeadLetters, PartitionIndex::new(0));
            let letter = |offset| MessagePlace { source: Source { origin, partition }, offset: Offset::new(offset) };
            let end = Offset::new(20);
            let selection = Selection { seen: end, offsets: Ranges::new(Offset::ZERO..end) };
            let redrive = Redrive { number: 4, selected: [(partition, selection)].into(), ..Redrive::default() };
            let (mut ledger, mut successor) = (Ledger::default(), Ledger::default());
            ledger.apply(&Event::StartRedrive(redrive.clone()));
            successor.apply(&Event::StartRedrive(redrive));
            (0..read).for_each(|offset| ledger.read(letter(offset)));
            let events = finished.range(..read).map(|offset| Event::Redriven(letter(*offset), Fate::Delivered));
            for event in events.chain([Event::CancelRedrives { number: 6, queued: vec![5] }]) {
                ledger.apply(&event);
                successor.apply(&event);
            }
            prop_assert_eq!(&ledger, &successor);
            let open = ledger.letters[&partition].open(Offset::ZERO, end, false);
            for offset in 0..20 {
                let is_finished = offset < read && finished.contains(&offset);
                prop_assert_eq!(open.contains(Offset::new(offset)), !is_finished);
            }
            prop_assert!(ledger.handled.outcomes().into_keys().eq([4, 5]));
        }
    }

    #[test]
    fn recreated_topic_discards_the_progress() {
        let mut ledger = Ledger::default();
        ledger.apply(&Event::Follow(Origin::Topic, TopicId::new(3)));
        ledger.apply(&Event::Done(place(0, 7)));
        ledger.apply(&Event::Mark(5, BTreeMap::new()));
        ledger.apply(&Event::Follow(Origin::Topic, TopicId::new(3)));
        assert_eq!(ledger.next(place(0, 0).source), Offset::new(8));
        ledger.apply(&Event::Follow(Origin::Topic, TopicId::new(4)));
        assert!(ledger.sources.is_empty() && ledger.marks.is_empty());
    }
}
