//! Finds positions where consumers did not continue with the next record.
//!
//! A process that reads a partition has a position there. The position is reset when the process gives up the
//! partition, seeks, crashes, or is notified of a rebalance that moves the partition. The next record may then be
//! any record in the log.

use std::collections::{BTreeSet, HashMap};

use super::{PartitionView, View};
use crate::history::{
    Action, Fetched, Nanos, Offset, Operation, ProcessNumber, SeenRecord, TopicPartition,
};

/// Two records that a process received directly after each other, although they are not adjacent in the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PollStep {
    pub(crate) partition: usize,
    pub(crate) poll: Poll,
    pub(crate) anomaly: StepAnomaly,
    pub(crate) operations: [usize; 2],
    pub(crate) from: Offset,
    pub(crate) to: Offset,
}

/// Whether both records were in one response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Poll {
    Within,
    Between,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepAnomaly {
    /// There are other records between them.
    Skip,
    /// The second record is the same as the first, or before it.
    Back,
}

/// Position of a process in each partition: the last operation that read from it, and the offset of the last record.
type Positions<'a> = HashMap<&'a TopicPartition, (usize, Offset)>;

#[derive(Default)]
struct Walk<'a> {
    positions: HashMap<ProcessNumber, Positions<'a>>,
    steps: Vec<PollStep>,
}

pub(super) fn find(view: &View<'_>) -> Vec<PollStep> {
    let mut walk = Walk::default();
    for (index, operation) in view.in_time() {
        walk.on_operation(view, index, operation);
    }
    walk.steps
}

impl<'a> Walk<'a> {
    fn on_operation(&mut self, view: &View<'_>, index: usize, operation: &'a Operation) {
        let positions = self.positions.entry(operation.process).or_default();
        match &operation.action {
            Action::Assign(call) if !call.outcome.is_failed() => {
                positions.retain(|partition, _| call.request.partitions.contains(*partition));
            }
            Action::Subscribe(call) if !call.outcome.is_failed() => {
                positions.retain(|partition, _| call.request.topics.contains(partition.topic()));
            }
            Action::Seek(call) if !call.outcome.is_failed() => {
                positions.remove(&call.request.partition);
            }
            Action::GroupAssigned(event) => forget(positions, &event.partitions),
            Action::GroupRevoked(event) => forget(positions, &event.partitions),
            Action::Crash => positions.clear(),
            Action::Fetch(call) => {
                if let Some((at, response)) = call.outcome.ok() {
                    self.on_fetched(view, index, operation.process, at, response);
                }
            }
            _ => {}
        }
    }

    fn on_fetched(
        &mut self,
        view: &View<'_>,
        index: usize,
        process: ProcessNumber,
        at: Nanos,
        response: &'a Fetched,
    ) {
        let positions = self.positions.entry(process).or_default();
        forget(positions, &response.rebalanced);
        for (name, records) in &response.records {
            let (Some(place), Some(last)) = (view.place(name), records.last()) else {
                continue;
            };
            if response.rebalanced.contains(name) {
                continue;
            }
            let before = positions.insert(name, (index, last.offset));
            let partition = &view.partitions[place];
            let mut note = |poll, from: (usize, Offset), to: &SeenRecord| {
                if let Some(anomaly) = anomaly_of(partition, from.1, to.offset, at) {
                    self.steps.push(PollStep {
                        partition: place,
                        poll,
                        anomaly,
                        operations: [from.0, index],
                        from: from.1,
                        to: to.offset,
                    });
                }
            };
            if let Some(before) = before {
                note(Poll::Between, before, &records[0]);
            }
            for pair in records.windows(2) {
                note(Poll::Within, (index, pair[0].offset), &pair[1]);
            }
        }
    }
}

fn forget(positions: &mut Positions<'_>, partitions: &BTreeSet<TopicPartition>) {
    for partition in partitions {
        positions.remove(partition);
    }
}

/// Skipping records is not a fault if retention has deleted them by the end, because they may have been missing
/// already, or if compaction may have removed them.
fn anomaly_of(
    partition: &PartitionView<'_>,
    from: Offset,
    to: Offset,
    at: Nanos,
) -> Option<StepAnomaly> {
    let (from_position, to_position) = (partition.position(from), partition.position(to));
    if to_position <= from_position {
        return Some(StepAnomaly::Back);
    }
    let log_start = partition.log_start();
    let mut skipped = (from_position + 1..to_position)
        .rev()
        .take_while(|position| partition.offsets[*position] >= log_start);
    let is_skip = skipped.any(|position| !partition.is_removable(position, Some(at)));
    is_skip.then_some(StepAnomaly::Skip)
}
