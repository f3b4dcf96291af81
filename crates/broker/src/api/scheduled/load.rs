//! The number of waiting messages, to refuse further ones in time.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::internal::v1::ScheduleAnswer;
use flotilla_protocol::limits::SCHEDULED_PER_PARTITION_MAX;
use flotilla_protocol::{ApiError, schedule_job};
use flotilla_types::{ErrorCode, PartitionIndex};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::api::jobs::JobService;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::SCHEDULED_PARTITIONS;

/// Interval at which the messages are counted while messages are scheduled.
const INTERVAL: Duration = Duration::from_secs(1);
/// In the snapshot of the scheduler, the name of a queue takes as much room as so many messages.
const QUEUE_WEIGHT: u64 = 32;

/// The number of messages that wait in each partition, as its job has reported it.
#[derive(Default)]
pub(crate) struct ScheduleLoad(Mutex<Counted>);

type Counts = [u64; SCHEDULED_PARTITIONS as usize];

#[derive(Default)]
struct Counted {
    waiting: Counts,
    started_at: Option<Instant>,
}

impl ScheduleLoad {
    /// The partition for a new message: the required one, or else one that has room. `None` if all have room.
    pub(super) fn admit(
        self: &Arc<Self>,
        node: &Node,
        jobs: &Arc<JobService>,
        required: Option<PartitionIndex>,
    ) -> Result<Option<PartitionIndex>, ApiError> {
        let mut counted = self.0.lock();
        if counted.started_at.is_none_or(|at| at.elapsed() >= INTERVAL) {
            counted.started_at = Some(Instant::now());
            node.spawn_loop(Arc::clone(self).count_waiting(Arc::clone(jobs)));
        }
        choose(&counted.waiting, required)
    }

    /// If a coordinator has no leader, the previous count remains.
    async fn count_waiting(self: Arc<Self>, jobs: Arc<JobService>) {
        match reported(&jobs).await {
            Ok(waiting) => self.0.lock().waiting = waiting,
            Err(error) => tracing::debug!(%error, "cannot count the scheduled messages"),
        }
    }
}

fn choose(
    waiting: &Counts,
    required: Option<PartitionIndex>,
) -> Result<Option<PartitionIndex>, ApiError> {
    let count = |partition: &PartitionIndex| waiting[partition.get() as usize];
    let has_room =
        |partition: &PartitionIndex| count(partition) < SCHEDULED_PER_PARTITION_MAX as u64;
    let all = || (0..SCHEDULED_PARTITIONS).map(PartitionIndex::new);
    if required.is_none() && all().all(|partition| has_room(&partition)) {
        return Ok(None);
    }
    let chosen = required.or_else(|| all().min_by_key(count));
    if chosen.as_ref().is_some_and(has_room) {
        return Ok(chosen);
    }
    let message = format!(
        "{SCHEDULED_PER_PARTITION_MAX} scheduled messages are waiting in the partition of the scheduler that this one needs, \
         which is the maximum: retry when some of them are published"
    );
    Err(ApiError::new(ErrorCode::Overloaded, message))
}

/// A job without a report has not started yet, and counts as empty.
async fn reported(jobs: &JobService) -> Result<Counts, ApiError> {
    let listed = jobs.list_owned(&Origin::default()).await?;
    Ok(std::array::from_fn(|partition| {
        let name = schedule_job(PartitionIndex::new(partition as u32));
        let job = listed.parts.iter().find(|job| job.name == name.as_str());
        let report = job.and_then(|job| ScheduleAnswer::from_bytes(job.report.clone()?));
        report.as_ref().map_or(0, scheduled_load)
    }))
}

/// What counts against [`SCHEDULED_PER_PARTITION_MAX`].
pub(crate) fn scheduled_load(report: &ScheduleAnswer) -> u64 {
    report.waiting.values().sum::<u64>() + report.queues * QUEUE_WEIGHT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_partition_refuses_only_the_messages_that_need_it() {
        let at = |partition| Some(PartitionIndex::new(partition));
        let mut waiting: Counts = [5; _];
        assert_eq!(choose(&waiting, None), Ok(None));
        (waiting[2], waiting[6]) = (SCHEDULED_PER_PARTITION_MAX as u64, 1);
        assert_eq!(choose(&waiting, None), Ok(at(6)));
        assert_eq!(choose(&waiting, at(3)), Ok(at(3)));
        assert!(choose(&waiting, at(2)).is_err());
        assert!(choose(&[SCHEDULED_PER_PARTITION_MAX as u64; _], None).is_err());
    }
}
