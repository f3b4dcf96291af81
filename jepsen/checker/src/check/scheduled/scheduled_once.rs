//! **scheduled-once.** At the end, a topic contains every scheduled message that was acknowledged and not canceled
//! exactly once, in its partition. It contains no other record more than once, and none that was refused or never
//! scheduled.
//!
//! Source: a scheduled message is published exactly once.

use crate::check::Checker;
use crate::history::Offset;
use crate::report::{Findings, Property};
use crate::view::{Cancellation, ScheduleFate, ScheduledMessage, View};

pub(crate) struct ScheduledOnce;

impl Checker for ScheduledOnce {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let property = Property::ScheduledOnce;
        let results = &view.schedule.results;
        let mut missing = Vec::new();
        for (value, message) in &view.schedule.messages {
            let Some((end, _, _)) = results.get(message.partition.topic()) else {
                continue;
            };
            let operations = [message.operation, *end];
            if message.published.is_empty() {
                if must_be_published(view, message) {
                    missing.push((value, message, operations));
                }
            } else if let Some(fault) = fault_of(message) {
                let what = || format!("the scheduled message {value} {fault}");
                findings.add(property, Some(message.partition), &operations, what);
            }
        }
        // It is unknown which of the missing messages are still waiting.
        let waiting = results.values().map(|(_, _, result)| result.waiting);
        let waiting = usize::try_from(waiting.sum::<u64>()).unwrap_or(usize::MAX);
        for (value, message, operations) in missing.into_iter().skip(waiting) {
            let what = || format!("the scheduled message {value} was never published");
            findings.add(property, Some(message.partition), &operations, what);
        }
        for (end, _, result) in results.values() {
            for record in &result.records {
                let is_known = |value| view.schedule.messages.contains_key(&value);
                if !record.value.is_some_and(is_known) {
                    let what = || format!("offset {} was never scheduled", record.offset);
                    findings.add(property, Some(&record.partition), &[*end], what);
                }
            }
        }
    }
}

fn must_be_published(view: &View<'_>, message: &ScheduledMessage<'_>) -> bool {
    let partition = view.partition(message.partition);
    let may_be_deleted = partition.is_some_and(|found| found.deleted_below > Offset::new(0));
    message.fate == ScheduleFate::Acknowledged
        && message.cancellation == Cancellation::None
        && !may_be_deleted
}

fn fault_of(message: &ScheduledMessage<'_>) -> Option<String> {
    let first = message.published.first()?;
    if let Some(second) = message.published.get(1) {
        let places = (first.offset, second.offset);
        return Some(format!(
            "is at offset {} and at offset {}",
            places.0, places.1
        ));
    }
    if message.fate == ScheduleFate::Failed {
        return Some(format!("was refused and is at offset {}", first.offset));
    }
    (first.partition != *message.partition).then(|| format!("is in {}", first.partition))
}
