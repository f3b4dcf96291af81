//! A representation of the history for the checks: all data about a partition in one place, sorted.
//!
//! ```text
//!   attempts   each attempt to send a record               sorted by value, then by time
//!   records    the combined result of these attempts       sorted by value
//!   sightings  the records that were read, with offsets    in the order of the history
//!   log        the value at each offset, as known from     sorted by offset
//!              acknowledgements and reads
//! ```

mod attempt;
mod capture;
mod compaction;
mod compile;
mod disturbances;
mod final_log;
mod group_partition;
mod lease;
mod log_entry;
mod partition;
mod poll_step;
mod record;
mod schedule;
mod subscription;
mod transactions;

use std::collections::{BTreeMap, HashMap};

pub(crate) use attempt::{Attempt, Fate};
pub(crate) use capture::{CaptureView, CapturedRow};
pub(crate) use disturbances::Disturbances;
pub(crate) use final_log::FinalLog;
pub(crate) use group_partition::{CommitTry, CommittedRead, GroupPartition};
pub(crate) use lease::{Ending, LeaseView};
pub(crate) use log_entry::{LogEntry, Sighting, SightingSource};
pub(crate) use partition::PartitionView;
pub(crate) use poll_step::{Poll, PollStep, StepAnomaly};
pub(crate) use record::{Record, RecordFate};
pub(crate) use schedule::{Cancellation, ScheduleFate, ScheduleView, ScheduledMessage};
pub(crate) use subscription::SubscriptionView;
pub(crate) use transactions::TransactionsView;

use crate::contract::Contract;
use crate::history::{Action, History, Nanos, Operation, TopicPartition};

pub(crate) struct View<'a> {
    pub(crate) operations: &'a [Operation],
    pub(crate) contract: &'a Contract,
    /// Indexes of the operations, by the time of their invocation.
    pub(crate) by_invocation: Vec<usize>,
    pub(crate) partitions: Vec<PartitionView<'a>>,
    pub(crate) groups: Vec<GroupPartition<'a>>,
    pub(crate) poll_steps: Vec<PollStep>,
    /// By name.
    pub(crate) subscriptions: BTreeMap<&'a str, SubscriptionView<'a>>,
    pub(crate) schedule: ScheduleView<'a>,
    /// By topic.
    pub(crate) captures: BTreeMap<&'a str, CaptureView<'a>>,
    pub(crate) transactions: TransactionsView<'a>,
    pub(crate) disturbances: Disturbances,
    places: HashMap<&'a TopicPartition, usize>,
}

impl<'a> View<'a> {
    pub(crate) fn new(history: &'a History, contract: &'a Contract) -> Self {
        let operations = history.operations();
        let mut by_invocation: Vec<_> = (0..operations.len()).collect();
        by_invocation.sort_by_key(|index| operations[*index].invoked_at);
        let partitions = compile::partitions(operations);
        let names = partitions.iter().map(|partition| partition.name);
        let mut view = Self {
            operations,
            contract,
            disturbances: Disturbances::new(by_invocation.iter().map(|index| &operations[*index])),
            by_invocation,
            places: names.zip(0..).collect(),
            partitions,
            groups: group_partition::gather(operations),
            poll_steps: Vec::new(),
            subscriptions: subscription::gather(operations),
            schedule: schedule::gather(operations),
            captures: capture::gather(operations),
            transactions: TransactionsView::new(operations),
        };
        lease::gather(operations, &mut view.subscriptions);
        view.poll_steps = poll_step::find(&view);
        view
    }

    pub(crate) fn partition(&self, name: &TopicPartition) -> Option<&PartitionView<'a>> {
        Some(&self.partitions[self.place(name)?])
    }

    /// Index of a partition in `partitions`.
    pub(crate) fn place(&self, name: &TopicPartition) -> Option<usize> {
        self.places.get(name).copied()
    }

    /// All operations with their indexes, by the time of their invocation.
    pub(crate) fn in_time(&self) -> impl Iterator<Item = (usize, &'a Operation)> {
        self.by_invocation
            .iter()
            .map(|index| (*index, &self.operations[*index]))
    }

    /// Time at which the last faults ended.
    pub(crate) fn healed_at(&self) -> Option<Nanos> {
        self.last_time_of(&Action::Healed)
    }

    /// Time at which this event last occurred.
    pub(crate) fn last_time_of(&self, event: &Action) -> Option<Nanos> {
        self.in_time()
            .filter(|(_, operation)| operation.action == *event)
            .map(|(_, operation)| operation.invoked_at)
            .last()
    }
}
