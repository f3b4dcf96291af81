//! **conditional-append.** A batch with an expected offset is stored at this offset, or not at all. It is refused for its
//! condition only if the log may have ended elsewhere at some time during the call.
//!
//! Source: conditional appends are linearizable. The log is their only possible order, so no search is needed: the other
//! conditions are `real-time-order`, `dense`, `lost-write`, `aborted-read` and `fresh-tail`.

use super::fresh_tail::known_ends;
use crate::check::Checker;
use crate::check::prefix_max::PrefixMax;
use crate::history::{Action, Call, Nanos, Offset, Outcome, Produce, Produced};
use crate::report::{Findings, Property};
use crate::view::{Attempt, PartitionView, View};

pub(crate) struct ConditionalAppend;

impl Checker for ConditionalAppend {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for partition in &view.partitions {
            let mut add = |operations: &[usize], what: &dyn Fn() -> String| {
                let property = Property::ConditionalAppend;
                findings.add(property, Some(partition.name), operations, what);
            };
            for entry in &partition.log {
                if let Some(record) = entry.record
                    && let [attempt] = partition.attempts_of(&partition.records[record])
                    && let Some((expected, _)) = condition_of(view, attempt)
                    && entry.offset.get() != expected.get() + attempt.nth as u64
                {
                    let offset = entry.offset;
                    add(&[attempt.operation, entry.operation], &|| {
                        format!("offset {offset} is of a batch that expected the end at {expected}")
                    });
                }
            }
            let mut known = None;
            for attempt in partition.attempts.iter().filter(|attempt| attempt.nth == 0) {
                if let Some((expected, call)) = condition_of(view, attempt)
                    && let Outcome::Failed { at, reason } = &call.outcome
                    && reason == Produce::CONFLICT
                {
                    let known = known.get_or_insert_with(|| PrefixMax::new(known_ends(partition)));
                    let reached = known.before(attempt.invoked_at);
                    let reached = reached.map_or(Offset::new(0), |(end, _)| end);
                    if reached >= expected && is_unused(partition, expected, *at) {
                        add(&[attempt.operation], &|| {
                            format!("a batch was refused while the log ended at {expected}")
                        });
                    }
                }
            }
        }
    }
}

fn condition_of<'a>(
    view: &View<'a>,
    attempt: &Attempt<'_>,
) -> Option<(Offset, &'a Call<Produce, Produced>)> {
    let operations = view.operations;
    match &operations[attempt.operation].action {
        Action::Produce(call) => Some((call.request.expected_offset?, call)),
        _ => None,
    }
}

/// Whether it is certain that no record had this offset until `at`.
fn is_unused(partition: &PartitionView<'_>, offset: Offset, at: Nanos) -> bool {
    let position = partition.log.partition_point(|entry| entry.offset < offset);
    match partition.log.get(position) {
        Some(entry) if entry.offset == offset => {
            let record = entry.record.map(|record| &partition.records[record]);
            record.is_some_and(|record| record.invoked_at > at)
        }
        _ => {
            let whole = partition.whole_log();
            whole.is_some_and(|whole| whole.log.high_watermark <= offset)
        }
    }
}
