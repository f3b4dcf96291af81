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

/// The greatest number of messages that wait in one partition, as its job has reported it.
#[derive(Default)]
pub(crate) struct ScheduleLoad(Mutex<Counted>);

#[derive(Default)]
struct Counted {
    most: u64,
    started_at: Option<Instant>,
}

impl ScheduleLoad {
    pub(super) fn refuse_when_full(
        self: &Arc<Self>,
        node: &Node,
        jobs: &Arc<JobService>,
    ) -> Result<(), ApiError> {
        let most = {
            let mut counted = self.0.lock();
            if counted.started_at.is_none_or(|at| at.elapsed() >= INTERVAL) {
                counted.started_at = Some(Instant::now());
                node.tasks
                    .spawn(Arc::clone(self).count_waiting(Arc::clone(jobs)));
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
    async fn count_waiting(self: Arc<Self>, jobs: Arc<JobService>) {
        match most_waiting(&jobs).await {
            Ok(most) => self.0.lock().most = most,
            Err(error) => tracing::debug!(%error, "cannot count the scheduled messages"),
        }
    }
}

/// A job without a report has not started yet, and counts as empty.
async fn most_waiting(jobs: &JobService) -> Result<u64, ApiError> {
    let listed = jobs.list(&Origin::default()).await?;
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
