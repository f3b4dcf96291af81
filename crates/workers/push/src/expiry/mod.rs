//! Moves unfinished messages to the dead-letter topic before retention deletes them, even while the subscription is
//! paused, or a worker holds them. Also finds the messages that were deleted all the same.

mod lookups;
mod marks;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{
    ClientError, FetchedRecords, FilterErrorPolicy, Offset, PartitionIndex, Timestamp,
};
use flotilla_selection::{Decider, Decision, Rules};
use flotilla_types::ErrorChain;
use flotilla_worker::Tasks;

use self::lookups::Offsets;
use self::marks::{expiring, needs_mark, overdue};
use crate::backlog::Backlog;
use crate::context::Context;
use crate::dead_letters::DeadLetters;
use crate::endpoint::{Ended, Health, Verdict};
use crate::progress::{
    Ending, Event, FilterFailure, Ledger, MessagePlace, Origin, Progress, Source, SourceProgress,
};
use crate::reading::Reading;
use crate::report::Report;
use crate::select::select;
use crate::topic::{LagMeter, Measured, Survey, fetch_again};

/// Number of partitions in a report whose records can be deleted.
const REPORTED_MAX: usize = 1_000;

/// Reads expiring messages, one partition at a time.
pub(crate) struct Expiry {
    context: Arc<Context>,
    tasks: Tasks<Expiring>,
    log_starts: Tasks<Result<Offsets, ClientError>>,
    searches: Tasks<Offsets>,
    /// The ends of the expiring messages that the marks have missed, and the retention for which they were searched.
    overdue: Offsets,
    retention: Option<Duration>,
}

pub(crate) enum ExpiryEvent {
    Read(Box<Expiring>),
    LogStarts(Result<Offsets, ClientError>),
    /// Further messages can be read.
    Found,
}

/// Messages before `end`, read because they expire soon.
pub(crate) struct Expiring {
    source: Source,
    start: Offset,
    end: Offset,
    fetched: Result<FetchedRecords, ClientError>,
    /// The rules at the time of the read, and the records that their filter does not select.
    rules: Rules,
    unselected: BTreeMap<Offset, Decision>,
}

impl Expiry {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            tasks: Tasks::new(),
            log_starts: Tasks::new(),
            searches: Tasks::new(),
            overdue: Offsets::new(),
            retention: None,
        }
    }

    /// Asks for the log start offsets if messages are unfinished. They can be in memory, or wait behind an open transaction, so no
    /// read would show that they are deleted.
    pub(crate) fn look_for_deleted(&mut self, measured: &Measured, ledger: &Ledger) {
        let mut ends = measured.high_watermarks.iter();
        let is_behind = ends.any(|(partition, end)| first_unfinished(*partition, ledger) < *end);
        if is_behind && self.log_starts.is_empty() {
            let context = Arc::clone(&self.context);
            self.log_starts
                .spawn(async move { lookups::log_starts(&context).await });
        }
    }

    /// Searches by append time if the oldest message is about to expire, and no mark has shown that.
    pub(crate) fn look_for_overdue(
        &mut self,
        survey: &Survey,
        measured: &Measured,
        ledger: &Ledger,
    ) {
        self.note_retention(survey);
        let Some(kept) = survey.kept() else {
            return;
        };
        let oldest = measured
            .at
            .minus_millis(measured.lag.age.as_millis() as u64);
        if let Some(time) = overdue(oldest, kept, self.context.deletion_time())
            && self.searches.is_empty()
        {
            let ends = measured.ends.iter();
            let unfinished = ends
                .map(|(&partition, &end)| (partition, first_unfinished(partition, ledger)..end))
                .collect();
            let context = Arc::clone(&self.context);
            self.searches
                .spawn(async move { lookups::appended_before(&context, unfinished, time).await });
        }
    }

    /// Starts to read messages that are about to expire, unless a read is in progress. `is_stuck` means that no
    /// messages are delivered at present.
    pub(crate) fn start(
        &mut self,
        survey: &Survey,
        backlog: &Backlog,
        lag: &LagMeter,
        rules: &Rules,
        is_stuck: bool,
    ) {
        if !self.tasks.is_empty() {
            return;
        }
        self.note_retention(survey);
        let (marks, now) = (&backlog.ledger().marks, self.context.deletion_time());
        let first_before = |ends| first_expiring(ends, backlog, lag);
        let marked = survey.kept().and_then(|kept| expiring(marks, kept, now));
        let first = marked
            .and_then(first_before)
            .or_else(|| first_before(&self.overdue))
            .or_else(|| first_before(&survey.forced))
            // They would not be delivered before they are deleted.
            .or_else(|| is_stuck.then(|| first_before(&survey.surplus))?);
        if let Some((source, start, end)) = first {
            let (client, topic) = self.context.read_from(Origin::Topic);
            let rules = rules.clone();
            let decider = self.context.decider.clone();
            self.tasks.spawn(async move {
                let fetched = fetch_again(&client, topic, source.partition, start).await;
                let unselected = match &fetched {
                    Ok(fetched) if rules.filter.is_some() => {
                        unselected(&decider, &rules, fetched, end).await
                    }
                    _ => BTreeMap::new(),
                };
                Expiring {
                    source,
                    start,
                    end,
                    fetched,
                    rules,
                    unselected,
                }
            });
        }
    }

    /// Discards all that refers to the present offsets.
    pub(crate) fn reset(&mut self) {
        *self = Self::new(Arc::clone(&self.context));
    }

    /// The next result, or `None` if nothing is in progress. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<ExpiryEvent> {
        select! {
            Some(expiring) = self.tasks.join_next() => Some(ExpiryEvent::Read(Box::new(expiring))),
            Some(starts) = self.log_starts.join_next() => Some(ExpiryEvent::LogStarts(starts)),
            Some(ends) = self.searches.join_next() => {
                self.overdue = ends;
                Some(ExpiryEvent::Found)
            }
            else => None,
        }
    }

    fn note_retention(&mut self, survey: &Survey) {
        if std::mem::replace(&mut self.retention, survey.retention) != survey.retention {
            self.searches = Tasks::new();
            self.overdue.clear();
        }
    }
}

impl Expiring {
    /// Writes dead letters for the messages that the filter selects, and finishes the others.
    pub(crate) fn save(
        self,
        rules: &Rules,
        now: Timestamp,
        backlog: &mut Backlog,
        reading: &mut Reading,
        dead_letters: &mut DeadLetters,
        report: &mut Report,
    ) {
        let Self {
            source,
            start,
            end,
            fetched,
            rules: applied,
            mut unselected,
        } = self;
        if applied != *rules {
            return;
        }
        let fetched = match fetched {
            // The partition was rewound in the meantime.
            _ if start > backlog.ledger().next(source) => return,
            Ok(fetched) => fetched,
            Err(error) => {
                return report
                    .note_failure(format!("cannot read the topic: {}", ErrorChain(&error)));
            }
        };
        let ended = Ended {
            verdict: Verdict::DeadLetter,
            health: Health::Refuses,
            status: None,
            detail: "expired: the message was about to outlive the retention of its topic"
                .to_owned(),
        };
        reading.drop_gone(source, &fetched, backlog, report);
        let first = fetched.records.first();
        let gone_to = first.map_or(fetched.next, |record| record.offset);
        let gone_to = gone_to
            .max(fetched.log_start)
            .min(end.max(fetched.log_start));
        if gone_to > backlog.ledger().next(source) {
            // Otherwise, a partition without records would be checked forever.
            reading.stop_at(source, gone_to, fetched.log_start, backlog, report);
        }
        let mut letters = Vec::new();
        for record in fetched.records {
            let offset = record.offset;
            let place = MessagePlace { source, offset };
            if offset >= end {
                break;
            }
            if offset >= backlog.ledger().next(source) {
                // Prevents the reader from returning the message again.
                reading.stop_at(source, offset, fetched.log_start, backlog, report);
                backlog.progress_mut().note_read(place);
            }
            let open = backlog.ledger().open(place);
            let Some(open) = open.filter(|_| !backlog.is_busy_briefly(place)) else {
                continue;
            };
            match (unselected.remove(&offset), &rules.filter) {
                (Some(Decision::Undecided(error)), Some(filter)) => {
                    let failure = FilterFailure::new(filter, place, error, now);
                    backlog.progress_mut().note_filter_failure(failure);
                    report.selection.note_undecided(FilterErrorPolicy::Skip);
                    backlog.finish_as(place, Ending::Undecided);
                }
                (Some(_), _) => {
                    report.selection.note_filtered();
                    backlog.finish_as(place, Ending::Filtered);
                }
                (None, _) => {
                    let message = reading.message(record, source.origin);
                    let operation = backlog.begin_letter(place);
                    letters.push(dead_letters.prepare(operation, open, &message, &ended));
                }
            }
        }
        dead_letters.write_in_order(letters);
        reading.read_on(source, backlog.ledger());
    }
}

/// The decisions about the records before `end` that are known to be skipped.
async fn unselected(
    decider: &Decider,
    rules: &Rules,
    fetched: &FetchedRecords,
    end: Offset,
) -> BTreeMap<Offset, Decision> {
    let records = fetched
        .records
        .iter()
        .take_while(|record| record.offset < end);
    let records: Vec<_> = records.cloned().map(Arc::new).collect();
    let mut offsets = BTreeMap::new();
    let mut rest = &records[..];
    while !rest.is_empty()
        && let Ok(decisions) = decider.decide_first(rules, rest).await
    {
        let (decided, later) = rest.split_at(decisions.len());
        for (record, decision) in decided.iter().zip(decisions) {
            match decision {
                Decision::Undecided(_) if rules.on_filter_error != FilterErrorPolicy::Skip => {}
                Decision::Selected { .. } | Decision::Undecodable(_) => {}
                Decision::Unselected | Decision::Undecided(_) => {
                    offsets.insert(record.offset, decision);
                }
                // Retention waits neither for such a filter nor for the registry, so the rest is kept as dead letters.
                Decision::OverBudget(_) | Decision::Held(_) => return offsets,
            }
        }
        rest = later;
    }
    offsets
}

/// Records the end offsets of the partitions at regular intervals.
pub(crate) fn mark(survey: &Survey, measured: &Measured, lag: &LagMeter, progress: &mut Progress) {
    let (kept, marks) = (survey.kept(), &progress.ledger().marks);
    if !kept.is_some_and(|kept| needs_mark(marks, kept, measured.at)) {
        return;
    }
    // Partitions without a leader were not measured. Their latest known ends are still valid.
    let mut ends = BTreeMap::new();
    if let Some((_, earlier)) = marks.last_key_value() {
        ends.clone_from(earlier);
        ends.retain(|partition, _| !measured.high_watermarks.contains_key(partition));
    }
    ends.extend(lag.missing_in(measured));
    ends.extend(&measured.ends);
    if !ends.is_empty() {
        progress.change(Event::Mark(measured.at.as_millis(), ends));
    }
}

/// The offsets before which records can be deleted because of their size: all messages before them are finished. There is no
/// `ledger` if unfinished messages are not saved.
pub(crate) fn saved_before(
    survey: Option<&Survey>,
    ledger: Option<&Ledger>,
) -> BTreeMap<PartitionIndex, Offset> {
    let surplus = survey.into_iter().flat_map(|survey| &survey.surplus);
    let saved = surplus.map(|(partition, end)| {
        let saved = ledger.map_or(*end, |ledger| {
            first_unfinished(*partition, ledger).min(*end)
        });
        (saved < *end, *partition, saved)
    });
    let mut saved: Vec<_> = saved.collect();
    // The others follow when these are deleted.
    saved.sort_unstable();
    let reported = saved.into_iter().take(REPORTED_MAX);
    reported
        .map(|(_, partition, saved)| (partition, saved))
        .collect()
}

fn first_unfinished(partition: PartitionIndex, ledger: &Ledger) -> Offset {
    let origin = Origin::Topic;
    let progress = ledger.progress(Source { origin, partition });
    progress.map_or(Offset::ZERO, SourceProgress::first_unfinished)
}

/// Finds a partition with unfinished messages before its offset in `ends`. Returns the first of them and this offset.
fn first_expiring(
    ends: &BTreeMap<PartitionIndex, Offset>,
    backlog: &Backlog,
    lag: &LagMeter,
) -> Option<(Source, Offset, Offset)> {
    ends.iter().find_map(|(partition, end)| {
        // A partition without a leader must not delay the others.
        if !lag.is_readable(*partition) {
            return None;
        }
        let source = Source {
            origin: Origin::Topic,
            partition: *partition,
        };
        Some((source, first_idle(source, *end, backlog)?, *end))
    })
}

/// The first message before `end` that is neither finished nor being sent.
fn first_idle(source: Source, end: Offset, backlog: &Backlog) -> Option<Offset> {
    let progress = backlog.ledger().progress(source).into_iter();
    let open = progress.flat_map(|progress| progress.open.range(..end));
    let mut idle = open.map(|(offset, _)| *offset).filter(|offset| {
        let offset = *offset;
        !backlog.is_busy_briefly(MessagePlace { source, offset })
    });
    let next = backlog.ledger().next(source);
    idle.next()
        .or_else(|| Some(next).filter(|next| *next < end))
}
