//! All known data about scheduled messages.

use std::collections::BTreeMap;

use crate::history::{
    Action, FinalSchedule, Operation, Outcome, PublishedRecord, RecordValue, ScheduleResult,
    TopicPartition,
};

#[derive(Default)]
pub(crate) struct ScheduleView<'a> {
    pub(crate) messages: BTreeMap<RecordValue, ScheduledMessage<'a>>,
    /// The messages that were published to each topic, if it could be read after all faults had ended.
    pub(crate) results: BTreeMap<&'a str, (usize, &'a FinalSchedule, &'a ScheduleResult)>,
}

/// The combined result of all attempts to schedule a message, and to cancel it.
pub(crate) struct ScheduledMessage<'a> {
    pub(crate) partition: &'a TopicPartition,
    pub(crate) fate: ScheduleFate,
    pub(crate) cancellation: Cancellation,
    /// `None` if no response contained it.
    pub(crate) due_ms: Option<i64>,
    /// The operation that determined the fate.
    pub(crate) operation: usize,
    pub(crate) published: Vec<&'a PublishedRecord>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ScheduleFate {
    /// Every attempt failed.
    Failed,
    Unknown,
    Acknowledged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cancellation {
    /// Not tried, or refused.
    None,
    Unknown,
    /// Acknowledged in this operation.
    Acknowledged(usize),
}

impl ScheduledMessage<'_> {
    /// How long after its due time the message was published. Negative if it was too early.
    pub(crate) fn delays_ms(&self) -> impl Iterator<Item = i64> {
        let records = self.published.iter();
        records.filter_map(|record| Some(record.timestamp_ms - self.due_ms?))
    }
}

pub(super) fn gather(operations: &[Operation]) -> ScheduleView<'_> {
    let mut view = ScheduleView::default();
    for (index, operation) in operations.iter().enumerate() {
        note(&mut view, index, operation);
    }
    let cancellations = operations.iter().enumerate();
    for (index, operation) in cancellations {
        if let Action::CancelScheduled(call) = &operation.action
            && let Some(message) = view.messages.get_mut(&call.request.value)
        {
            let cancellation = match call.outcome {
                Outcome::Ok { .. } => Cancellation::Acknowledged(index),
                Outcome::Failed { .. } => Cancellation::None,
                Outcome::Unknown { .. } | Outcome::Open => Cancellation::Unknown,
            };
            message.cancellation = message.cancellation.max(cancellation);
        }
    }
    let results = view.results.values();
    for record in results.flat_map(|(_, _, result)| &result.records) {
        let message = record.value.and_then(|value| view.messages.get_mut(&value));
        if let Some(message) = message {
            message.published.push(record);
        }
    }
    view
}

fn note<'a>(view: &mut ScheduleView<'a>, index: usize, operation: &'a Operation) {
    match &operation.action {
        Action::Schedule(call) => {
            let request = &call.request;
            let messages = &mut view.messages;
            let message = messages.entry(request.value).or_insert(ScheduledMessage {
                partition: &request.partition,
                fate: ScheduleFate::Failed,
                cancellation: Cancellation::None,
                due_ms: request.due_ms,
                operation: index,
                published: Vec::new(),
            });
            let fate = match &call.outcome {
                Outcome::Ok { response, .. } => {
                    message.due_ms = message.due_ms.or(response.due_ms);
                    ScheduleFate::Acknowledged
                }
                Outcome::Failed { .. } => ScheduleFate::Failed,
                Outcome::Unknown { .. } | Outcome::Open => ScheduleFate::Unknown,
            };
            if fate > message.fate {
                (message.fate, message.operation) = (fate, index);
            }
        }
        Action::FinalSchedule(call) => {
            if let Some((_, response)) = call.outcome.ok() {
                let result = (index, &call.request, response);
                view.results.insert(&call.request.topic, result);
            }
        }
        _ => {}
    }
}
