//! **lost-delivery.** At the end, the endpoint of a subscription has accepted every message of the topic, or the
//! message is in the dead-letter topic or still open. In a queue, each acceptance counts that was not refused.
//!
//! Source: a subscription delivers each message at least once.

use std::collections::HashSet;

use crate::check::Checker;
use crate::history::{Action, DeliveryResult, FinalDeliveries, Offset, TopicPartition};
use crate::report::{Findings, Property};
use crate::view::{LogEntry, SubscriptionView, View};

pub(crate) struct LostDelivery;

impl Checker for LostDelivery {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (name, subscription) in &view.subscriptions {
            let Some((operation, request, result)) = subscription.result else {
                continue;
            };
            let missing = missing(view, subscription, request, result);
            // It is unknown which of the missing messages are open.
            let open = usize::try_from(result.open).unwrap_or(usize::MAX);
            for (partition, entry) in missing.into_iter().skip(open) {
                let what = || {
                    let offset = entry.offset;
                    format!("{name} never delivered the message at offset {offset}")
                };
                let operations = [entry.operation, operation];
                findings.add(Property::LostDelivery, Some(partition), &operations, what);
            }
        }
    }
}

/// The messages that were neither accepted nor stored as dead letters.
fn missing<'b, 'a>(
    view: &'b View<'a>,
    subscription: &SubscriptionView<'a>,
    request: &FinalDeliveries,
    result: &DeliveryResult,
) -> Vec<(&'a TopicPartition, &'b LogEntry)> {
    let letters: HashSet<_> = result.dead_letters.iter().flatten().copied().collect();
    // If dead letters may have been deleted, every message that was refused may have been one of them.
    let refused: HashSet<_> = match has_deletions(view, &request.dead_letter_topic) {
        true => {
            let requests = subscription.requests.iter();
            requests.filter_map(|(_, sent)| sent.value).collect()
        }
        false => HashSet::new(),
    };
    let mut missing = Vec::new();
    for partition in &view.partitions {
        if partition.name.topic() != request.topic {
            continue;
        }
        let log_start = partition.log_start();
        for entry in partition
            .log
            .iter()
            .filter(|entry| entry.offset >= log_start)
        {
            let place = (partition.name, entry.offset);
            let is_settled = |value| letters.contains(&value) || refused.contains(&value);
            if entry.record.is_some()
                && !subscription.accepted.contains_key(&place)
                && !entry.value.is_some_and(is_settled)
            {
                missing.push((partition.name, entry));
            }
        }
    }
    missing
}

fn has_deletions(view: &View<'_>, topic: &str) -> bool {
    view.operations
        .iter()
        .any(|operation| match &operation.action {
            Action::RecordsDeleted { partition, below } => {
                partition.topic() == topic && *below > Offset::new(0)
            }
            _ => false,
        })
}
