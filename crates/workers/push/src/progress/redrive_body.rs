//! Redrives and their progress as parts of the records of the progress topic. The numbers of fields are permanent.

use flotilla_types::{Offset, PartitionIndex, TopicId};
use minicbor::{Decode, Encode};

use super::handled::Tally;
use super::ledger::Redrive;
use super::letters::{Letters, Ranges, Selection};

/// Start and end offsets of ranges.
type RangesBody = Vec<(u64, u64)>;

#[derive(Encode, Decode)]
#[cbor(array)]
pub(crate) struct LettersBody {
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
pub(crate) struct SelectionBody {
    #[n(0)]
    partition: u32,
    #[n(1)]
    seen: u64,
    #[n(2)]
    offsets: RangesBody,
}

#[derive(Encode, Decode)]
pub(crate) struct RedriveBody {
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

pub(crate) fn redrive_body(redrive: Redrive) -> RedriveBody {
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

pub(crate) fn read_redrive(redrive: RedriveBody) -> Redrive {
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

pub(crate) fn letters_body(partition: PartitionIndex, letters: &Letters) -> LettersBody {
    LettersBody {
        partition: partition.get(),
        seen: letters.seen.get(),
        left: ranges_body(&letters.left),
        held: ranges_body(&letters.held),
    }
}

pub(crate) fn read_letters(letters: LettersBody) -> (PartitionIndex, Letters) {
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
