//! Moves the positions at which partitions are read, as operators have requested.

use std::collections::BTreeMap;
use std::ops::Range;

use flotilla_client::{Offset, PartitionIndex};

use super::Reading;
use crate::backlog::Backlog;
use crate::progress::{Event, MessagePlace, Origin, Ranges, Redrive, Rewound, Selection, Source};

/// A rewind whose offsets are known.
pub(crate) struct Rewind {
    pub(crate) number: u64,
    /// The stored messages before the target. Delivery continues at the end of each range.
    pub(crate) before: BTreeMap<PartitionIndex, Range<Offset>>,
    /// Whether those of them are skipped that are not finished.
    pub(crate) skips: bool,
}

impl Reading {
    pub(crate) fn rewind(&mut self, rewind: &Rewind, backlog: &mut Backlog) -> Rewound {
        let (origin, mut rewound) = (Origin::Topic, Rewound::default());
        let mut repeats_finished = false;
        for (&partition, before) in &rewind.before {
            let source = Source { origin, partition };
            self.reader.stop(source);
            let (ledger, target) = (backlog.ledger(), before.end);
            let next = ledger.next(source);
            let progress = ledger.progress(source).into_iter();
            let open = progress.flat_map(|progress| progress.open.range(..target));
            let open: Vec<_> = open.map(|(offset, _)| *offset).collect();
            let unread = target.get().saturating_sub(next.max(before.start).get());
            let unfinished = open.len() as u64 + unread;
            let repeated = next.get().saturating_sub(target.get());
            rewound.repeated += repeated;
            repeats_finished |= repeated > (ledger.open_count_of(source) - open.len()) as u64;
            if !rewind.skips {
                rewound.waiting += unfinished;
                continue;
            }
            rewound.skipped += unfinished;
            for offset in open {
                let place = MessagePlace { source, offset };
                self.refetches.take(place);
                backlog.finish(place);
            }
            if next < target {
                let (start, end) = (next, target);
                let skip = Event::Skip { source, start, end };
                backlog.progress_mut().change(skip);
            }
        }
        // Messages are read ahead, so a target that was read can still be in the middle of the backlog.
        let is_ahead = rewound.waiting > 0 && !repeats_finished;
        if is_ahead {
            rewound.repeated = 0;
        }
        let outcome = Event::Rewound(rewind.number, rewound);
        backlog.progress_mut().change(outcome);
        let targets = rewind.before.iter().filter(|_| !is_ahead);
        let targets = targets.map(|(partition, before)| (*partition, before.end));
        self.move_back(rewind.number, origin, targets.collect(), backlog);
        rewound
    }

    /// Starts a redrive, which also gets the unfinished messages of the current one.
    pub(crate) fn start_redrive(&mut self, mut redrive: Redrive, backlog: &mut Backlog) {
        let ledger = backlog.ledger();
        let topic = ledger.topics.get(&Origin::DeadLetters).copied();
        if redrive.topic.is_none_or(|own| Some(own) == topic) {
            for (partition, unfinished) in ledger.unfinished_letters() {
                let selection = redrive
                    .selected
                    .entry(partition)
                    .or_insert_with(|| Selection {
                        seen: Offset::ZERO,
                        offsets: Ranges::default(),
                    });
                for range in unfinished.iter() {
                    selection.offsets.insert(range);
                }
            }
        }
        self.replace_redrive(Event::StartRedrive(redrive), backlog);
    }

    /// Applies an event that ends the current redrive, and discards the state of its messages.
    pub(crate) fn replace_redrive(&mut self, event: Event, backlog: &mut Backlog) {
        self.forget_all(Origin::DeadLetters, backlog);
        backlog.progress_mut().change(event);
    }
}
