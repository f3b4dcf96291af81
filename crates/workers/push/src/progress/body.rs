//! The CBOR bodies of the events and snapshots of a ledger in the progress topic. The numbers of variants and fields are
//! permanent.

use std::collections::BTreeMap;

use flotilla_types::{Offset, PartitionIndex, Timestamp, TopicId};
use minicbor::{Decode, Encode};

use flotilla_worker::{Entry, Incarnation, Progress};

use super::catch_up::CatchUp;
use super::endpoint_state::EndpointState;
use super::failing::Failing;
use super::filter_failure::FilterFailure;
use super::former_ids::FormerIds;
use super::handed_lease::HandedLease;
use super::handled::{Fate, Handled, Rewound, Tally};
use super::ledger::{Event, Ledger, MessagePlace, Origin, Redrive, Source, SourceProgress};
use super::letters::{Letters, Ranges, Selection};
use super::open_message::{FailedLease, OpenMessage, Waiting};
use super::totals::{Ending, Totals};

#[derive(Encode, Decode)]
struct SnapshotBody {
    #[n(0)]
    sources: Vec<ProgressBody>,
    #[n(1)]
    redrive: Option<RedriveBody>,
    #[n(2)]
    last_request: u64,
    #[n(3)]
    created_ms: i64,
    #[n(4)]
    topic: Option<u64>,
    #[n(5)]
    dead_letter_topic: Option<u64>,
    #[n(6)]
    marks: Vec<MarkBody>,
    #[n(7)]
    failing: Option<FailingBody>,
    #[n(8)]
    #[cbor(default)]
    letters: Vec<LettersBody>,
    #[n(9)]
    catch_up: Option<CatchUp>,
    #[n(10)]
    handled: Option<Handled>,
    #[n(11)]
    endpoint: Option<EndpointState>,
    #[n(12)]
    leases: Option<LeasesBody>,
    #[n(13)]
    has_leased: Option<bool>,
    #[n(14)]
    merged_until_ms: Option<i64>,
    #[n(15)]
    totals: Option<Totals>,
    #[n(16)]
    filter_failure: Option<FilterFailure>,
    #[n(20)]
    former_ids: Option<FormerIds>,
}

#[derive(Encode, Decode)]
enum EventBody {
    #[n(0)]
    Done(
        #[n(0)] PlaceBody,
        #[n(1)] Option<Fate>,
        #[n(2)] Option<Ending>,
    ),
    #[n(1)]
    Retry(#[n(0)] PlaceBody, #[n(1)] MessageBody),
    #[n(2)]
    Rewind {
        #[n(0)]
        number: u64,
        #[n(1)]
        offsets: BTreeMap<u32, u64>,
        #[n(2)]
        is_dead_letter: bool,
        #[n(3)]
        later: Option<LaterBody>,
        /// Like `later`. It is a field of its own, because releases that know `later` do not know this event.
        #[n(4)]
        filter_failure: Option<FilterFailure>,
    },
    #[n(3)]
    StartRedrive(#[n(0)] RedriveBody),
    #[n(4)]
    EndRedrive,
    #[n(5)]
    Skip {
        #[n(0)]
        start: PlaceBody,
        #[n(1)]
        end: u64,
    },
    #[n(6)]
    Follow {
        #[n(0)]
        is_dead_letter: bool,
        #[n(1)]
        topic: u64,
    },
    #[n(7)]
    Mark(#[n(0)] MarkBody),
    #[n(8)]
    Failing(#[n(0)] Option<FailingBody>),
    #[n(9)]
    Hold(#[n(0)] PlaceBody),
    #[n(10)]
    CatchUp(#[n(0)] Option<CatchUp>),
    #[n(20)]
    FormerIds(#[n(0)] FormerIds),
    #[n(21)]
    Lease(#[n(0)] PlaceBody, #[n(1)] Option<HandedLease>),
    #[n(22)]
    FirstLease,
    #[n(23)]
    Merged(#[n(0)] i64),
}

/// Events that the first release lacks. It skips a whole record if a variant is unknown, but it ignores unknown fields. So
/// these events are stored in a rewind that changes nothing.
#[derive(Encode, Decode)]
enum LaterBody {
    #[n(0)]
    Endpoint(#[n(0)] EndpointState),
    #[n(1)]
    Expedite {
        #[n(0)]
        is_for_all: bool,
        #[n(1)]
        at_ms: i64,
    },
    #[n(2)]
    Rewound(#[n(0)] u64, #[n(1)] Rewound),
    #[n(3)]
    CancelRedrives(#[n(0)] u64, #[n(1)] Vec<u64>),
    #[n(4)]
    Leases(#[n(0)] LeasesBody),
}

type LeasesBody = Vec<(PlaceBody, HandedLease)>;

#[derive(Encode, Decode)]
struct FailingBody {
    #[n(0)]
    since_ms: i64,
    #[n(1)]
    last_ms: i64,
    #[n(2)]
    version: u64,
    #[n(3)]
    pause: Option<String>,
}

#[derive(Encode, Decode)]
#[cbor(array)]
struct MarkBody {
    #[n(0)]
    at_ms: i64,
    #[n(1)]
    ends: BTreeMap<u32, u64>,
}

#[derive(Encode, Decode)]
#[cbor(array)]
struct PlaceBody {
    #[n(0)]
    is_dead_letter: bool,
    #[n(1)]
    partition: u32,
    #[n(2)]
    offset: u64,
}

#[derive(Encode, Decode)]
#[cbor(array)]
struct MessageBody {
    #[n(0)]
    attempts: u32,
    #[n(1)]
    due_ms: i64,
    #[n(2)]
    first_attempt_ms: i64,
    /// This field and the following ones are absent instead of 0 or false, so that snapshots stay small.
    #[n(3)]
    excused: Option<u32>,
    #[n(4)]
    is_excused: Option<bool>,
    #[n(5)]
    is_deferred: Option<bool>,
    #[n(6)]
    failed_lease: Option<(u16, bool)>,
}

#[derive(Encode, Decode)]
#[cbor(array)]
struct ProgressBody {
    /// Its offset is the next one to read.
    #[n(0)]
    next: PlaceBody,
    #[n(1)]
    open: Vec<(u64, MessageBody)>,
}

/// Start and end offsets of ranges.
type RangesBody = Vec<(u64, u64)>;

#[derive(Encode, Decode)]
#[cbor(array)]
struct LettersBody {
    #[n(0)]
    partition: u32,
    #[n(1)]
    seen: u64,
    #[n(2)]
    left: RangesBody,
    #[n(3)]
    held: RangesBody,
}

#[derive(Encode, Decode)]
#[cbor(array)]
struct SelectionBody {
    #[n(0)]
    partition: u32,
    #[n(1)]
    seen: u64,
    #[n(2)]
    offsets: RangesBody,
}

#[derive(Encode, Decode)]
struct RedriveBody {
    #[n(0)]
    number: u64,
    #[n(1)]
    selected: Vec<SelectionBody>,
    #[n(2)]
    topic: Option<u64>,
    #[n(3)]
    is_forced: bool,
    #[n(4)]
    rate: Option<u32>,
    #[n(5)]
    tally: Option<Tally>,
}

impl Progress for Ledger {
    type Event = Event;

    fn apply(&mut self, event: &Event) {
        self.apply(event);
    }

    fn encode(entry: Entry<Self>) -> Vec<u8> {
        entry.encode_with(event_body, snapshot_body)
    }

    fn decode(bytes: &[u8]) -> Option<Entry<Self>> {
        Entry::decode_with(
            bytes,
            |event| Some(read_event(event)),
            |snapshot| Some(read_snapshot(snapshot)),
        )
    }
}

fn incarnation(created_ms: i64) -> Incarnation {
    Incarnation(Timestamp::from_millis(created_ms))
}

fn snapshot_body(incarnation: Incarnation, ledger: Ledger) -> SnapshotBody {
    let topic = |origin| ledger.topics.get(&origin).map(|id| id.get());
    SnapshotBody {
        created_ms: incarnation.0.as_millis(),
        topic: topic(Origin::Topic),
        dead_letter_topic: topic(Origin::DeadLetters),
        sources: ledger
            .sources
            .into_iter()
            .map(|(source, progress)| progress_body(source, progress))
            .collect(),
        redrive: ledger.redrive.map(redrive_body),
        letters: ledger
            .letters
            .into_iter()
            .map(|(partition, letters)| letters_body(partition, &letters))
            .collect(),
        last_request: ledger.handled.last(),
        handled: Some(ledger.handled),
        endpoint: ledger.endpoint,
        has_leased: ledger.has_leased.then_some(true),
        merged_until_ms: ledger.merged_until_ms,
        totals: (ledger.totals != Totals::default()).then_some(ledger.totals),
        filter_failure: ledger.filter_failure,
        leases: (!ledger.leases.is_empty()).then(|| leases_body(ledger.leases)),
        marks: ledger
            .marks
            .into_iter()
            .map(|(at_ms, ends)| mark_body(at_ms, ends))
            .collect(),
        former_ids: ledger.former_ids,
        failing: ledger.failing.map(failing_body),
        catch_up: ledger.catch_up,
    }
}

fn read_snapshot(body: SnapshotBody) -> (Incarnation, Ledger) {
    let topics = [
        (Origin::Topic, body.topic),
        (Origin::DeadLetters, body.dead_letter_topic),
    ];
    let topics = topics.into_iter();
    let ledger = Ledger {
        sources: body.sources.into_iter().map(read_progress).collect(),
        topics: topics
            .filter_map(|(origin, id)| Some((origin, TopicId::new(id?))))
            .collect(),
        redrive: body.redrive.map(read_redrive),
        letters: body.letters.into_iter().map(read_letters).collect(),
        handled: (body.handled).unwrap_or_else(|| Handled::up_to(body.last_request)),
        endpoint: body.endpoint,
        has_leased: body.has_leased.unwrap_or_default(),
        merged_until_ms: body.merged_until_ms,
        totals: body.totals.unwrap_or_default(),
        filter_failure: body.filter_failure,
        leases: read_leases(body.leases.unwrap_or_default()),
        marks: body.marks.into_iter().map(read_mark).collect(),
        former_ids: body.former_ids,
        failing: body.failing.map(read_failing),
        catch_up: body.catch_up,
    };
    (incarnation(body.created_ms), ledger)
}

fn event_body(event: Event) -> EventBody {
    match event {
        Event::Done(place) => EventBody::Done(place_body(place), None, None),
        Event::Ended(place, ending) => EventBody::Done(place_body(place), None, Some(ending)),
        Event::FilterFailed(failure) => idle_rewind(None, Some(*failure)),
        Event::Redriven(place, fate) => EventBody::Done(place_body(place), Some(fate), None),
        Event::Retry(place, message) => EventBody::Retry(place_body(place), message_body(message)),
        Event::Rewind {
            number,
            origin,
            offsets,
        } => EventBody::Rewind {
            number,
            offsets: numbers(offsets),
            is_dead_letter: origin == Origin::DeadLetters,
            later: None,
            filter_failure: None,
        },
        Event::StartRedrive(redrive) => EventBody::StartRedrive(redrive_body(redrive)),
        Event::EndRedrive => EventBody::EndRedrive,
        Event::Skip { source, start, end } => EventBody::Skip {
            start: place_body(MessagePlace {
                source,
                offset: start,
            }),
            end: end.get(),
        },
        Event::Follow(origin, topic) => EventBody::Follow {
            is_dead_letter: origin == Origin::DeadLetters,
            topic: topic.get(),
        },
        Event::Mark(at_ms, ends) => EventBody::Mark(mark_body(at_ms, ends)),
        Event::FormerIds(former) => EventBody::FormerIds(former),
        Event::Failing(failing) => EventBody::Failing(failing.map(failing_body)),
        Event::Hold(place) => EventBody::Hold(place_body(place)),
        Event::CatchUp(catch_up) => EventBody::CatchUp(catch_up),
        Event::Lease(place, lease) => EventBody::Lease(place_body(place), lease),
        Event::FirstLease => EventBody::FirstLease,
        Event::Merged(until_ms) => EventBody::Merged(until_ms),
        Event::Endpoint(state) => later_body(LaterBody::Endpoint(state)),
        Event::Expedite { waiting, at_ms } => later_body(LaterBody::Expedite {
            is_for_all: waiting == Waiting::All,
            at_ms,
        }),
        Event::Leases(leases) => later_body(LaterBody::Leases(leases_body(leases))),
        Event::Rewound(number, rewound) => later_body(LaterBody::Rewound(number, rewound)),
        Event::CancelRedrives { number, queued } => {
            later_body(LaterBody::CancelRedrives(number, queued))
        }
    }
}

fn later_body(later: LaterBody) -> EventBody {
    idle_rewind(Some(later), None)
}

fn idle_rewind(later: Option<LaterBody>, filter_failure: Option<FilterFailure>) -> EventBody {
    EventBody::Rewind {
        number: 0,
        offsets: BTreeMap::new(),
        is_dead_letter: false,
        later,
        filter_failure,
    }
}

fn read_later(later: LaterBody) -> Event {
    match later {
        LaterBody::Endpoint(state) => Event::Endpoint(state),
        LaterBody::Expedite { is_for_all, at_ms } => Event::Expedite {
            waiting: if is_for_all {
                Waiting::All
            } else {
                Waiting::ForEndpoint
            },
            at_ms,
        },
        LaterBody::Leases(leases) => Event::Leases(read_leases(leases)),
        LaterBody::Rewound(number, rewound) => Event::Rewound(number, rewound),
        LaterBody::CancelRedrives(number, queued) => Event::CancelRedrives { number, queued },
    }
}

fn read_event(event: EventBody) -> Event {
    match event {
        EventBody::Done(place, None, None) => Event::Done(read_place(&place)),
        EventBody::Done(place, None, Some(ending)) => Event::Ended(read_place(&place), ending),
        EventBody::Done(place, Some(fate), _) => Event::Redriven(read_place(&place), fate),
        EventBody::Retry(place, message) => {
            Event::Retry(read_place(&place), read_message(&message))
        }
        EventBody::Rewind {
            later: Some(later), ..
        } => read_later(later),
        EventBody::Rewind {
            filter_failure: Some(failure),
            ..
        } => Event::FilterFailed(Box::new(failure)),
        EventBody::Rewind {
            number,
            offsets,
            is_dead_letter,
            later: None,
            filter_failure: None,
        } => Event::Rewind {
            number,
            origin: read_origin(is_dead_letter),
            offsets: read_numbers(offsets),
        },
        EventBody::StartRedrive(redrive) => Event::StartRedrive(read_redrive(redrive)),
        EventBody::EndRedrive => Event::EndRedrive,
        EventBody::Skip { start, end } => {
            let start = read_place(&start);
            Event::Skip {
                source: start.source,
                start: start.offset,
                end: Offset::new(end),
            }
        }
        EventBody::Follow {
            is_dead_letter,
            topic,
        } => Event::Follow(read_origin(is_dead_letter), TopicId::new(topic)),
        EventBody::Mark(mark) => {
            let (at_ms, ends) = read_mark(mark);
            Event::Mark(at_ms, ends)
        }
        EventBody::FormerIds(former) => Event::FormerIds(former),
        EventBody::Failing(failing) => Event::Failing(failing.map(read_failing)),
        EventBody::Hold(place) => Event::Hold(read_place(&place)),
        EventBody::CatchUp(catch_up) => Event::CatchUp(catch_up),
        EventBody::Lease(place, lease) => Event::Lease(read_place(&place), lease),
        EventBody::FirstLease => Event::FirstLease,
        EventBody::Merged(until_ms) => Event::Merged(until_ms),
    }
}

fn leases_body(leases: BTreeMap<MessagePlace, HandedLease>) -> LeasesBody {
    let leases = leases.into_iter();
    leases
        .map(|(place, lease)| (place_body(place), lease))
        .collect()
}

fn read_leases(leases: LeasesBody) -> BTreeMap<MessagePlace, HandedLease> {
    let leases = leases.into_iter();
    leases
        .map(|(place, lease)| (read_place(&place), lease))
        .collect()
}

fn failing_body(failing: Failing) -> FailingBody {
    FailingBody {
        since_ms: failing.since_ms,
        last_ms: failing.last_ms,
        version: failing.version,
        pause: failing.pause,
    }
}

fn read_failing(failing: FailingBody) -> Failing {
    Failing {
        since_ms: failing.since_ms,
        last_ms: failing.last_ms,
        version: failing.version,
        pause: failing.pause,
    }
}

fn mark_body(at_ms: i64, ends: BTreeMap<PartitionIndex, Offset>) -> MarkBody {
    let ends = numbers(ends);
    MarkBody { at_ms, ends }
}

fn read_mark(mark: MarkBody) -> (i64, BTreeMap<PartitionIndex, Offset>) {
    (mark.at_ms, read_numbers(mark.ends))
}

fn read_origin(is_dead_letter: bool) -> Origin {
    if is_dead_letter {
        Origin::DeadLetters
    } else {
        Origin::Topic
    }
}

fn place_body(place: MessagePlace) -> PlaceBody {
    PlaceBody {
        is_dead_letter: place.source.origin == Origin::DeadLetters,
        partition: place.source.partition.get(),
        offset: place.offset.get(),
    }
}

fn read_place(place: &PlaceBody) -> MessagePlace {
    MessagePlace {
        source: Source {
            origin: read_origin(place.is_dead_letter),
            partition: PartitionIndex::new(place.partition),
        },
        offset: Offset::new(place.offset),
    }
}

fn message_body(message: OpenMessage) -> MessageBody {
    MessageBody {
        attempts: message.attempts,
        due_ms: message.due_ms,
        first_attempt_ms: message.first_attempt_ms,
        excused: Some(message.excused).filter(|count| *count > 0),
        is_excused: message.is_excused.then_some(true),
        is_deferred: message.is_deferred.then_some(true),
        failed_lease: message
            .failed_lease
            .map(|lease| (lease.batch_size, lease.is_lost)),
    }
}

fn read_message(message: &MessageBody) -> OpenMessage {
    OpenMessage {
        attempts: message.attempts,
        due_ms: message.due_ms,
        first_attempt_ms: message.first_attempt_ms,
        excused: message.excused.unwrap_or_default(),
        is_excused: message.is_excused.unwrap_or_default(),
        is_deferred: message.is_deferred.unwrap_or_default(),
        failed_lease: message
            .failed_lease
            .map(|(batch_size, is_lost)| FailedLease {
                batch_size,
                is_lost,
            }),
    }
}

fn progress_body(source: Source, progress: SourceProgress) -> ProgressBody {
    let open = progress.open.into_iter();
    ProgressBody {
        next: place_body(MessagePlace {
            source,
            offset: progress.next,
        }),
        open: open
            .map(|(offset, message)| (offset.get(), message_body(message)))
            .collect(),
    }
}

fn read_progress(progress: ProgressBody) -> (Source, SourceProgress) {
    let next = read_place(&progress.next);
    let open = progress.open.iter();
    let open = open.map(|(offset, message)| (Offset::new(*offset), read_message(message)));
    let progress = SourceProgress {
        next: next.offset,
        open: open.collect(),
    };
    (next.source, progress)
}

fn numbers(offsets: BTreeMap<PartitionIndex, Offset>) -> BTreeMap<u32, u64> {
    let offsets = offsets.into_iter();
    offsets
        .map(|(partition, offset)| (partition.get(), offset.get()))
        .collect()
}

fn read_numbers(offsets: BTreeMap<u32, u64>) -> BTreeMap<PartitionIndex, Offset> {
    let offsets = offsets.into_iter();
    offsets
        .map(|(partition, offset)| (PartitionIndex::new(partition), Offset::new(offset)))
        .collect()
}

fn redrive_body(redrive: Redrive) -> RedriveBody {
    let selected = redrive.selected.into_iter();
    RedriveBody {
        number: redrive.number,
        selected: selected
            .map(|(partition, selection)| SelectionBody {
                partition: partition.get(),
                seen: selection.seen.get(),
                offsets: ranges_body(&selection.offsets),
            })
            .collect(),
        topic: redrive.topic.map(TopicId::get),
        is_forced: redrive.is_forced,
        rate: redrive.rate,
        tally: Some(redrive.tally),
    }
}

fn read_redrive(redrive: RedriveBody) -> Redrive {
    let selected = redrive.selected.into_iter();
    let selected = selected.map(|selection| {
        let read = Selection {
            seen: Offset::new(selection.seen),
            offsets: read_ranges(&selection.offsets),
        };
        (PartitionIndex::new(selection.partition), read)
    });
    Redrive {
        number: redrive.number,
        selected: selected.collect(),
        topic: redrive.topic.map(TopicId::new),
        is_forced: redrive.is_forced,
        rate: redrive.rate,
        tally: redrive.tally.unwrap_or_default(),
    }
}

fn letters_body(partition: PartitionIndex, letters: &Letters) -> LettersBody {
    LettersBody {
        partition: partition.get(),
        seen: letters.seen.get(),
        left: ranges_body(&letters.left),
        held: ranges_body(&letters.held),
    }
}

fn read_letters(letters: LettersBody) -> (PartitionIndex, Letters) {
    let read = Letters {
        seen: Offset::new(letters.seen),
        left: read_ranges(&letters.left),
        held: read_ranges(&letters.held),
    };
    (PartitionIndex::new(letters.partition), read)
}

fn ranges_body(ranges: &Ranges) -> RangesBody {
    let ranges = ranges.iter();
    ranges
        .map(|range| (range.start.get(), range.end.get()))
        .collect()
}

fn read_ranges(ranges: &[(u64, u64)]) -> Ranges {
    let mut read = Ranges::default();
    for (start, end) in ranges {
        read.insert(Offset::new(*start)..Offset::new(*end));
    }
    read
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::handed_lease::{Grant, LeaseState};
    use crate::progress::ledger::Redrive;
    use crate::progress::letters::{Ranges, Selection};

    fn first_place() -> MessagePlace {
        read_place(&PlaceBody {
            is_dead_letter: false,
            partition: 0,
            offset: 0,
        })
    }

    fn filter_failure() -> Event {
        let filter = flotilla_filter::Filter::parse("message.n > 1").unwrap();
        let at = Timestamp::from_millis(5);
        let failure = FilterFailure::new(&filter, first_place(), "no n".to_owned(), at);
        Event::FilterFailed(Box::new(failure))
    }

    #[test]
    fn earlier_releases_read_a_counted_message_as_done() {
        #[derive(Decode)]
        enum Released {
            #[n(0)]
            Done(#[n(0)] PlaceBody, #[n(1)] Option<Fate>),
        }
        let mut bytes = Vec::new();
        minicbor::encode(
            event_body(Event::Ended(first_place(), Ending::Filtered)),
            &mut bytes,
        )
        .unwrap();
        let Released::Done(place, fate) = minicbor::decode(&bytes).unwrap();
        assert_eq!((read_place(&place), fate), (first_place(), None));
    }

    #[test]
    fn entries_round_trip() {
        let place = |is_dead_letter, offset| {
            read_place(&PlaceBody {
                is_dead_letter,
                partition: 2,
                offset,
            })
        };
        let message = OpenMessage {
            attempts: 3,
            due_ms: 1_700_000_000_000,
            first_attempt_ms: 1_600_000_000_000,
            is_deferred: true,
            failed_lease: Some(FailedLease {
                batch_size: 40,
                is_lost: true,
            }),
            ..OpenMessage::default()
        };
        let selection = Selection {
            seen: Offset::new(12),
            offsets: Ranges::new(Offset::new(1)..Offset::new(9)),
        };
        let redrive = Redrive {
            number: 9,
            topic: Some(TopicId::new(6)),
            selected: [(PartitionIndex::new(2), selection)].into(),
            is_forced: true,
            rate: Some(50),
            ..Redrive::default()
        };
        let events = vec![
            Event::Done(place(true, 4)),
            Event::Ended(place(false, 3), Ending::Undecided),
            filter_failure(),
            Event::Retry(place(false, 5), message),
            Event::Rewind {
                number: 7,
                origin: Origin::Topic,
                offsets: [(PartitionIndex::new(1), Offset::new(3))].into(),
            },
            Event::StartRedrive(redrive),
            Event::Hold(place(true, 5)),
            Event::FirstLease,
            Event::Merged(1_700_000_000_000),
            Event::Lease(place(false, 4), None),
            Event::Lease(
                place(false, 5),
                Some(HandedLease {
                    nonce: 1,
                    worker: "resizer".to_owned(),
                    leased_ms: 2,
                    expires_ms: 3,
                    details: Some((LeaseState::Expired, Grant::default())),
                }),
            ),
            Event::FormerIds(FormerIds::default()),
            Event::Skip {
                source: place(false, 0).source,
                start: Offset::new(6),
                end: Offset::new(9),
            },
            Event::Follow(Origin::Topic, TopicId::new(5)),
            Event::Mark(
                1_700_000_000_000,
                [(PartitionIndex::new(1), Offset::new(3))].into(),
            ),
            Event::Failing(Some(Failing {
                since_ms: 1_600_000_000_000,
                last_ms: 1_700_000_000_000,
                version: 8,
                pause: Some("the endpoint answered 500".to_owned()),
            })),
        ];
        let mut ledger = Ledger::default();
        events.iter().for_each(|event| ledger.apply(event));
        for entry in [
            Entry::TakeOver(incarnation(5)),
            Entry::Events(events),
            Entry::Snapshot(incarnation(6), ledger),
        ] {
            assert_eq!(Ledger::decode(&Ledger::encode(entry.clone())), Some(entry));
        }
        assert_eq!(Ledger::decode(&[2, 0]), None);
        assert_eq!(Ledger::decode(&[]), None);
    }

    #[test]
    fn first_release_reads_later_events_as_empty_rewinds() {
        #[derive(Debug, PartialEq, Decode)]
        enum Released {
            #[n(2)]
            Rewind(#[n(0)] u64, #[n(1)] BTreeMap<u32, u64>, #[n(2)] bool),
        }
        let (waiting, queued) = (Waiting::ForEndpoint, vec![7]);
        let events = vec![
            Event::Endpoint(EndpointState::default()),
            Event::Expedite { waiting, at_ms: 5 },
            Event::Rewound(6, Rewound::default()),
            Event::CancelRedrives { number: 8, queued },
            filter_failure(),
        ];
        let bodies: Vec<_> = events.iter().cloned().map(event_body).collect();
        let mut bytes = Vec::new();
        minicbor::encode(bodies, &mut bytes).unwrap();
        let released: Vec<Released> = minicbor::decode(&bytes).unwrap();
        let nothing = Released::Rewind(0, BTreeMap::new(), false);
        assert!(released.iter().all(|event| *event == nothing));
        let entry = Entry::Events(events);
        assert_eq!(Ledger::decode(&Ledger::encode(entry.clone())), Some(entry));
    }
}
