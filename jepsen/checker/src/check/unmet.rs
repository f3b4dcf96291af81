//! Checks whether the run met the requirements of the contract.

use std::collections::BTreeSet;

use super::recovery::trials;
use crate::contract::Demand;
use crate::history::Action;
use crate::report::{Coverage, Lateness, Unmet};
use crate::view::{PartitionView, RecordFate, ScheduledMessage, SightingSource, View};

/// Maximum number of impossible operations that a report shows.
const BROKEN_SHOWN_MAX: usize = 20;

pub(super) fn coverage(view: &View<'_>) -> Coverage {
    let mut coverage = Coverage::default();
    for operation in view.operations {
        if let Action::Fault { name } = &operation.action {
            *coverage.faults.entry(name.clone()).or_default() += 1;
        }
        let Some(outcome) = operation.action.outcome() else {
            continue;
        };
        if outcome.ok().is_some() {
            coverage.ok += 1;
        } else if outcome.is_failed() {
            coverage.failed += 1;
        } else {
            coverage.unknown += 1;
            coverage.unknown_changes += usize::from(changes_something(&operation.action));
        }
    }
    for partition in &view.partitions {
        let records = partition.records.iter();
        let acknowledged = records.filter(|r| matches!(r.fate, RecordFate::Acknowledged { .. }));
        coverage.acknowledged_records += acknowledged.count();
        let numbered = partition.attempts.iter().filter(|a| a.stamp.is_some());
        coverage.numbered_records += numbered.count();
        let sightings = partition.sightings.iter();
        let consumed = sightings.filter(|seen| seen.source == SightingSource::Fetch);
        coverage.consumed_records += consumed.count();
    }
    for subscription in view.subscriptions.values() {
        let accepted = subscription.accepted.values().map(Vec::len);
        coverage.accepted_deliveries += accepted.sum::<usize>();
        coverage.repeated_deliveries += subscription.repeated();
        coverage.consumed_records += subscription.leases.len();
        coverage.jobs += subscription.runs_by_job().len();
        coverage.runs += subscription.leases.len();
        for lease in &subscription.leases {
            let is_disturbed = view.disturbances.overlap(lease.asked_at, lease.received_at);
            coverage.undisturbed_runs += usize::from(!is_disturbed);
        }
        let letters = subscription
            .result
            .map(|(_, _, result)| result.dead_letters.len());
        coverage.dead_letters += letters.unwrap_or(0);
    }
    let messages = view.schedule.messages.values();
    let delays_ms = messages.flat_map(ScheduledMessage::delays_ms);
    coverage.scheduled = Lateness::of(delays_ms.collect());
    let captures = view.captures.values().filter_map(|capture| capture.result);
    coverage.captured_changes = captures.map(|result| result.events.len()).sum();
    let transactions = view.transactions.all.iter();
    for committed in transactions.filter(|one| one.outcome.ok().is_some()) {
        coverage.acknowledged_records += committed.request.records.len();
    }
    for log in view.transactions.partitions.values() {
        let all = log.reads.iter().map(|read| read.found.records.len());
        let last = log
            .finals
            .iter()
            .map(|(_, read, _)| read.found.records.len());
        coverage.consumed_records += all.sum::<usize>() - last.sum::<usize>();
    }
    coverage
}

/// Offset commits are not included: when a member loses a partition, their outcome can be unknown without any fault.
const fn changes_something(action: &Action) -> bool {
    matches!(
        action,
        Action::Produce(_)
            | Action::JobAcquire(_)
            | Action::JobRelease(_)
            | Action::CreateTopic(_)
            | Action::DeleteTopic(_)
            | Action::Schedule(_)
            | Action::CancelScheduled(_)
            | Action::Transaction(_)
    )
}

pub(super) fn find(view: &View<'_>, coverage: &Coverage) -> Vec<Unmet> {
    let mut unmet = broken_operations(view);
    let remaining: Vec<_> = view
        .partitions
        .iter()
        .filter(|partition| !partition.may_be_deleted)
        .collect();
    unmet.extend(never_read(&remaining));
    unmet.extend(open_deliveries(view));
    unmet.extend(waiting_messages(view));
    unmet.extend(unread_groups(view));
    let captures = view.captures.iter();
    let unread = captures.filter(|(_, capture)| capture.result.is_none());
    unmet.extend(unread.map(|(topic, _)| Unmet::NoFinalCapture((*topic).to_owned())));
    for demand in view.contract.demands() {
        match demand {
            Demand::Fault(name) if !coverage.faults.contains_key(name) => {
                unmet.push(Unmet::Fault(name.clone()));
            }
            Demand::AcknowledgedRecord if coverage.acknowledged_records == 0 => {
                unmet.push(Unmet::AcknowledgedRecord);
            }
            Demand::UnknownOutcome if coverage.unknown_changes == 0 => {
                unmet.push(Unmet::UnknownOutcome);
            }
            Demand::Read if coverage.consumed_records == 0 => unmet.push(Unmet::Read),
            Demand::FinalReads { replicas } => {
                unmet.extend(final_reads(view, &remaining, *replicas))
            }
            Demand::RecoveryWithin(_) => unmet.extend(recovery(view)),
            Demand::Fault(_)
            | Demand::AcknowledgedRecord
            | Demand::UnknownOutcome
            | Demand::Read => {}
        }
    }
    unmet
}

fn broken_operations(view: &View<'_>) -> Vec<Unmet> {
    let broken = view
        .operations
        .iter()
        .enumerate()
        .filter_map(|(index, op)| {
            let fault = op.check().err()?;
            Some(Unmet::BrokenOperation {
                operation: index,
                fault: fault.to_string(),
            })
        });
    broken.take(BROKEN_SHOWN_MAX).collect()
}

fn never_read(partitions: &[&PartitionView<'_>]) -> Vec<Unmet> {
    let is_acknowledged = |partition: &PartitionView<'_>| {
        let mut records = partition.records.iter();
        records.any(|record| matches!(record.fate, RecordFate::Acknowledged { .. }))
    };
    let silent = partitions
        .iter()
        .filter(|partition| !partition.was_read && is_acknowledged(partition));
    silent
        .map(|partition| Unmet::NeverRead(partition.name.clone()))
        .collect()
}

fn open_deliveries(view: &View<'_>) -> Vec<Unmet> {
    let subscriptions = view.subscriptions.iter();
    let open = subscriptions.filter_map(|(name, subscription)| {
        let subscription_name = (*name).to_owned();
        match subscription.result {
            None => Some(Unmet::NoFinalDeliveries(subscription_name)),
            Some((_, _, result)) if result.open > 0 => Some(Unmet::OpenDeliveries {
                subscription: subscription_name,
                open: result.open,
            }),
            Some(_) => None,
        }
    });
    open.collect()
}

fn waiting_messages(view: &View<'_>) -> Vec<Unmet> {
    let messages = view.schedule.messages.values();
    let topics: BTreeSet<_> = messages.map(|message| message.partition.topic()).collect();
    let waiting = topics.into_iter().filter_map(|topic| {
        let topic_name = topic.to_owned();
        match view.schedule.results.get(topic) {
            None => Some(Unmet::NoFinalSchedule(topic_name)),
            Some((_, _, result)) if result.waiting > 0 => Some(Unmet::WaitingMessages {
                topic: topic_name,
                waiting: result.waiting,
            }),
            Some(_) => None,
        }
    });
    waiting.collect()
}

fn unread_groups(view: &View<'_>) -> Vec<Unmet> {
    let transactions = view.transactions.all.iter();
    let offsets = transactions.filter_map(|one| one.request.offset.as_ref());
    let mut groups: BTreeSet<_> = offsets.map(|sent| sent.group.as_str()).collect();
    for read in &view.transactions.offset_reads {
        if read.request.is_final {
            groups.remove(read.request.group.as_str());
        }
    }
    let unread = groups.into_iter();
    unread
        .map(|group| Unmet::NoFinalOffset(group.to_owned()))
        .collect()
}

fn final_reads(view: &View<'_>, partitions: &[&PartitionView<'_>], demanded: usize) -> Vec<Unmet> {
    let mut read = Vec::new();
    for partition in partitions.iter().filter(|p| !p.attempts.is_empty()) {
        let nodes = partition.final_logs.iter().map(|found| found.node);
        read.push((partition.name, nodes.collect::<BTreeSet<_>>().len()));
    }
    for (name, log) in &view.transactions.partitions {
        let nodes = log.finals.iter().map(|(node, ..)| *node);
        read.push((*name, nodes.collect::<BTreeSet<_>>().len()));
    }
    read.retain(|(_, replicas)| *replicas < demanded);
    let unmet = read.into_iter().map(|(name, replicas)| Unmet::FinalReads {
        partition: name.clone(),
        replicas,
        demanded,
    });
    unmet.collect()
}

fn recovery(view: &View<'_>) -> Vec<Unmet> {
    if view.healed_at().is_none() {
        return vec![Unmet::NotHealed];
    }
    let mut unmet = Vec::new();
    for trial in trials(view) {
        if trial.produce.is_untried() {
            unmet.push(Unmet::NoProduceAfterHealing(trial.name.clone()));
        }
        if trial.read.is_untried() {
            unmet.push(Unmet::NoReadAfterHealing(trial.name.clone()));
        }
    }
    unmet
}
