//! **invented-delivery.** An endpoint and a dead-letter topic receive only messages that were sent to the topic of the
//! subscription. The endpoint receives each one with its partition and offset.
//!
//! Source: a subscription delivers the messages of its topic, unchanged.

use crate::check::Checker;
use crate::history::{Delivery, RecordValue};
use crate::report::{Findings, Property};
use crate::view::{PartitionView, RecordFate, View};

pub(crate) struct InventedDelivery;

impl Checker for InventedDelivery {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let property = Property::InventedDelivery;
        for (name, subscription) in &view.subscriptions {
            for (operation, delivery) in &subscription.requests {
                if let Some(fault) = fault_of(view, delivery) {
                    let what = || format!("{name} delivered offset {}: {fault}", delivery.offset);
                    findings.add(property, Some(&delivery.partition), &[*operation], what);
                }
            }
            let Some((operation, request, result)) = subscription.result else {
                continue;
            };
            let partitions = view.partitions.iter();
            let partitions = partitions.filter(|found| found.name.topic() == request.topic);
            let partitions: Vec<_> = partitions.collect();
            for value in &result.dead_letters {
                let was_sent = |value| partitions.iter().any(|found| may_have(found, value));
                if !value.is_some_and(was_sent) {
                    let what = || match value {
                        Some(value) => {
                            format!("{name} has the dead letter {value}, which was not sent")
                        }
                        None => format!("{name} has a damaged dead letter"),
                    };
                    findings.add(property, None, &[operation], what);
                }
            }
        }
    }
}

fn fault_of(view: &View<'_>, delivery: &Delivery) -> Option<String> {
    let Some(value) = delivery.value else {
        return Some("the value is damaged".to_owned());
    };
    let partition = view.partition(&delivery.partition);
    let Some(partition) = partition.filter(|partition| may_have(partition, value)) else {
        return Some(format!("{value} was not sent"));
    };
    let first = partition
        .log
        .partition_point(|entry| entry.offset < delivery.offset);
    let known = partition.log[first..].iter();
    let known: Vec<_> = known
        .take_while(|entry| entry.offset == delivery.offset)
        .filter_map(|entry| entry.value)
        .collect();
    let is_other = !known.is_empty() && !known.contains(&value);
    is_other.then(|| format!("{value} instead of {}", known[0]))
}

fn may_have(partition: &PartitionView<'_>, value: RecordValue) -> bool {
    let record = partition.record_of(value);
    record.is_some_and(|record| partition.records[record].fate != RecordFate::Failed)
}
