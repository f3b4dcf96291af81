//! The number of waiting messages, to refuse further ones in time.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::internal::v1::ScheduleAnswer;
use flotilla_protocol::limits::SCHEDULED_PER_PARTITION_MAX;
use flotilla_protocol::{ApiError, schedule_job, v1};
use flotilla_types::{ErrorCode, PartitionIndex};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::SCHEDULED_PARTITIONS;
use crate::node::Node;
use crate::origin::Origin;

/// Interval at which the messages are counted while messages are scheduled.
const INTERVAL: Duration = Duration::from_secs(1);

/// The greatest number of messages that wait in one partition, as its job has reported it.
#[derive(Default)]
pub(crate) struct ScheduleLoad(Mutex<Counted>);

#[derive(Default)]
struct Counted {
    most: u64,
    started_at: Option<Instant>,
}

impl Node {
    pub(super) fn refuse_full_schedule(self: &Arc<Self>) -> Result<(), ApiError> {
        let most = {
            let mut counted = self.schedule.0.lock();
            if counted.started_at.is_none_or(|at| at.elapsed() >= INTERVAL) {
                counted.started_at = Some(Instant::now());
                self.tasks.spawn(Arc::clone(self).count_waiting());
            }
            counted.most
        };
        if most < SCHEDULED_PER_PARTITION_MAX as u64 {
            return Ok(());
        }
        let message = format!(
            "{} scheduled messages are waiting, which is the maximum: retry when some of them are published",
            SCHEDULED_PER_PARTITION_MAX * SCHEDULED_PARTITIONS as usize
        );
        Err(ApiError::new(ErrorCode::Overloaded, message))
    }

    /// If a coordinator has no leader, the previous count remains.
    async fn count_waiting(self: Arc<Self>) {
        match self.most_waiting().await {
            Ok(most) => self.schedule.0.lock().most = most,
            Err(error) => tracing::debug!(%error, "cannot count the scheduled messages"),
        }
    }

    /// A job without a report has not started yet, and counts as empty.
    async fn most_waiting(&self) -> Result<u64, ApiError> {
        let listed = self.list_coordinated::<v1::Job>(&Origin::default()).await?;
        let jobs = (0..SCHEDULED_PARTITIONS).map(PartitionIndex::new);
        let jobs: Vec<_> = jobs
            .map(|partition| schedule_job(partition).to_string())
            .collect();
        let reports = listed
            .parts
            .into_iter()
            .filter(|job| jobs.contains(&job.name));
        let reports = reports.filter_map(|job| ScheduleAnswer::from_bytes(job.report?));
        let counts = reports.map(|report| report.waiting.values().sum());
        Ok(counts.max().unwrap_or(0))
    }
}
