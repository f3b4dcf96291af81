//! Moves the positions at which partitions are read: for new topics, rewinds, redrives and deleted messages.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::admin::TopicRecoveries;
use flotilla_client::{Offset, PartitionIndex, TopicId};

use super::Reading;
use crate::backlog::Backlog;
use crate::progress::{Event, MessagePlace, Origin, Ranges, Source};
use crate::report::Report;

impl Reading {
    /// Returns whether the topic was created again or restored. Then the queue has to be rebuilt. `start_offsets` apply to
    /// the first topic of the subscription.
    pub(crate) fn follow(
        &mut self,
        origin: Origin,
        topic: TopicId,
        recoveries: &TopicRecoveries,
        start_offsets: &BTreeMap<PartitionIndex, Offset>,
        backlog: &mut Backlog,
    ) -> bool {
        let known = backlog.ledger().topics.get(&origin).copied();
        match known {
            // Topic ids are ascending. A lower id comes from a node with outdated metadata.
            Some(known) if known >= topic => return false,
            Some(known) if origin == Origin::Topic && is_restored_from(recoveries, known) => {
                tracing::info!(subscription = %self.context.subscription, "the topic was restored: continuing at the former position");
                let events = backlog.ledger().continue_in(topic, |partition| {
                    let end = recoveries.inherited_end(known, partition);
                    end.unwrap_or(Offset::ZERO)
                });
                self.forget_all(origin, backlog);
                for event in events {
                    backlog.progress_mut().change(event);
                }
                return true;
            }
            Some(_) => {
                tracing::warn!(subscription = %self.context.subscription, ?origin, "the topic was created anew: starting at its beginning");
                self.forget_all(origin, backlog);
                if origin == Origin::DeadLetters && backlog.ledger().redrive.is_some() {
                    backlog.progress_mut().change(Event::EndRedrive);
                }
            }
            None if origin == Origin::Topic => {
                for (&partition, &end) in start_offsets {
                    let (source, start) = (Source { origin, partition }, Offset::new(0));
                    backlog
                        .progress_mut()
                        .change(Event::Skip { source, start, end });
                }
            }
            None => {}
        }
        backlog.progress_mut().change(Event::Follow(origin, topic));
        known.is_some()
    }

    /// Stops reading a partition, and skips the messages before `offset`.
    pub(crate) fn stop_at(
        &mut self,
        source: Source,
        offset: Offset,
        log_start: Offset,
        backlog: &mut Backlog,
        report: &Report,
    ) {
        self.reader.stop(source);
        self.skip_to(source, offset, log_start, backlog, report);
    }

    pub(crate) fn note_whole(&mut self, partitions: &BTreeSet<PartitionIndex>) {
        self.seen_whole.extend(partitions);
    }

    /// Drops the messages that were deleted, by retention or on request. An attempt in progress continues, but is not repeated.
    pub(crate) fn drop_deleted(
        &mut self,
        origin: Origin,
        log_starts: &BTreeMap<PartitionIndex, Offset>,
        backlog: &mut Backlog,
        report: &Report,
    ) {
        for (&partition, &start) in log_starts {
            let source = Source { origin, partition };
            self.log_starts.insert(source, start);
            let ledger = backlog.ledger();
            let unread = ledger.next(source)..start;
            let has_unread = match origin {
                Origin::Topic => !unread.is_empty(),
                Origin::DeadLetters => {
                    let offsets = ledger.redriven_offsets(partition);
                    offsets.is_some_and(|offsets| offsets.count_in(unread) > 0)
                }
            };
            let progress = ledger.progress(source).into_iter();
            let open = progress.flat_map(|progress| progress.open.range(..start));
            let places = open.map(|(&offset, _)| MessagePlace { source, offset });
            let idle: Vec<_> = places.filter(|place| !backlog.is_busy(*place)).collect();
            self.drop_messages(&idle, backlog, report);
            if has_unread {
                self.stop_at(source, start, start, backlog, report);
                self.read_on(source, backlog.ledger());
            }
        }
    }

    pub(crate) fn is_deleted(&self, place: MessagePlace) -> bool {
        let start = self.log_starts.get(&place.source);
        start.is_some_and(|start| place.offset < *start)
    }

    /// Ends the redrive if all its messages are finished.
    pub(crate) fn finish_redrive(&mut self, backlog: &mut Backlog) {
        let redriven = backlog.ledger().redriven();
        if redriven.is_some_and(|(done, total)| done == total) {
            self.reader.stop_all(Origin::DeadLetters);
            backlog.progress_mut().change(Event::EndRedrive);
        }
    }

    /// Returns whether the redrive delivers a dead letter that was read. Stops reading after the last one.
    pub(super) fn check_redriven(
        &mut self,
        place: MessagePlace,
        backlog: &mut Backlog,
        report: &Report,
    ) -> bool {
        let MessagePlace { source, offset } = place;
        let offsets = backlog.ledger().redriven_offsets(source.partition);
        let end = offsets.and_then(Ranges::end).unwrap_or(Offset::new(0));
        let is_redriven = offsets.is_some_and(|offsets| offsets.contains(offset));
        if offset.advance(1) >= end {
            self.stop_at(source, offset.min(end), offset, backlog, report);
        }
        is_redriven
    }

    /// Moves back to these offsets. Ignores offsets that have not been reached yet.
    pub(super) fn move_back(
        &mut self,
        number: u64,
        origin: Origin,
        mut offsets: BTreeMap<PartitionIndex, Offset>,
        backlog: &mut Backlog,
    ) {
        offsets.retain(|&partition, offset| {
            *offset < backlog.ledger().next(Source { origin, partition })
        });
        for (&partition, &offset) in &offsets {
            self.forget_from(Source { origin, partition }, offset, backlog);
        }
        backlog.progress_mut().change(Event::Rewind {
            number,
            origin,
            offsets,
        });
    }

    /// Skips to `offset`: the log has no messages between the next offset and this one. Those of the topic have expired
    /// only if they are below `log_start`. Other gaps are aborted transactions.
    pub(super) fn skip_to(
        &self,
        source: Source,
        offset: Offset,
        log_start: Offset,
        backlog: &mut Backlog,
        report: &Report,
    ) {
        let start = backlog.ledger().next(source);
        if start >= offset {
            return;
        }
        let count = match source.origin {
            // Messages deleted before the subscription started are not counted.
            Origin::Topic
                if start == Offset::ZERO && !self.seen_whole.contains(&source.partition) =>
            {
                0
            }
            Origin::Topic => offset.min(log_start).get().saturating_sub(start.get()),
            Origin::DeadLetters => {
                let offsets = backlog.ledger().redriven_offsets(source.partition);
                let count = offsets.map_or(0, |offsets| offsets.count_in(start..offset));
                if count == 0 {
                    return;
                }
                count
            }
        };
        if !(self.has_gaps && source.origin == Origin::Topic) {
            self.note_expired(count, report);
        }
        let end = offset;
        backlog
            .progress_mut()
            .change(Event::Skip { source, start, end });
    }

    /// Stops reading a topic, and discards the state of its open messages.
    pub(super) fn forget_all(&mut self, origin: Origin, backlog: &mut Backlog) {
        self.reader.stop_all(origin);
        self.log_starts.retain(|source, _| source.origin != origin);
        let sources = backlog.ledger().sources.keys().copied();
        let sources: Vec<_> = sources.filter(|source| source.origin == origin).collect();
        for source in sources {
            self.forget_from(source, Offset::new(0), backlog);
        }
    }

    fn forget_from(&mut self, source: Source, offset: Offset, backlog: &mut Backlog) {
        self.log_starts.remove(&source);
        for place in backlog.forget_from(source, offset) {
            self.refetches.take(place);
        }
    }
}

fn is_restored_from(recoveries: &TopicRecoveries, former: TopicId) -> bool {
    let end = recoveries.inherited_end(former, PartitionIndex::new(0));
    end.is_some()
}
