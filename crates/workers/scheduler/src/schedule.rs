//! The jobs that publish scheduled messages, each owned by one node.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{
    Client, ClientError, FetchOptions, NodeId, OffsetSpec, PartitionIndex, Timestamp,
};
use flotilla_protocol::{schedule_job, schedule_progress_topic, scheduled_topic};
use flotilla_worker::{
    Assignment, Clock, Configured, Incarnation, Journal, JournalPlace, Supervisor, Work,
};
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::context::Context;
use crate::dispatcher::Dispatcher;
use crate::{lost_messages, report};

/// Delay before a job that has failed starts again.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Everything that the scheduler gets from its node.
#[derive(Clone)]
pub struct ScheduleConfig {
    pub node: NodeId,
    /// The cluster time.
    pub clock: Clock,
    /// Number of partitions of the topic with waiting messages. 0 until the first message is scheduled.
    pub partitions: watch::Receiver<u32>,
}

struct Schedule {
    client: Client,
    config: ScheduleConfig,
}

/// Publishes the scheduled messages of the jobs that this node owns, until `stop` is cancelled. The client has to act for the node.
pub fn run(
    client: Client,
    config: ScheduleConfig,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(supervise(client, config, stop))
}

async fn supervise(client: Client, config: ScheduleConfig, stop: CancellationToken) {
    report::describe_metrics();
    let (configured, receiver) = watch::channel(Arc::default());
    let (node, mut partitions) = (config.node, config.partitions.clone());
    let schedule = Schedule {
        client: client.clone(),
        config,
    };
    let supervisor = Supervisor::new(Arc::new(schedule), client, node, receiver);
    let configure = async {
        loop {
            let count = *partitions.borrow_and_update();
            let jobs = (0..count).map(PartitionIndex::new);
            let jobs: Configured<_> = jobs.map(|index| (schedule_job(index), index)).collect();
            configured.send_replace(Arc::new(jobs));
            if partitions.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::join!(
        supervisor.run(stop.clone()),
        stop.run_until_cancelled(configure)
    );
}

impl Schedule {
    async fn publish(&self, assignment: &Assignment<PartitionIndex>) -> Result<(), ClientError> {
        let partition = *assignment.config.borrow();
        let progress = JournalPlace {
            topic: schedule_progress_topic(),
            partition,
            // The topics are never created again.
            incarnation: Incarnation(Timestamp::from_millis(0)),
        };
        let owner = assignment.ownership.producer_owner();
        let (mut journal, mut index) =
            Journal::take_over(self.client.clone(), progress, owner).await?;
        if let Some(missed) = journal.missed_recoveries().await? {
            lost_messages::forget(&self.client, partition, missed, &mut index).await?;
        }
        let context = Context {
            client: self.client.clone(),
            clock: Arc::clone(&self.config.clock),
            ownership: Arc::clone(&assignment.ownership),
            partition,
        };
        let latest = FetchOptions::new(scheduled_topic(), partition, OffsetSpec::Latest);
        let log_end = self.client.fetch(latest).await?.start;
        let dispatcher = Dispatcher::new(context, journal, index, log_end)?;
        dispatcher.run(assignment.stop.clone()).await
    }
}

impl Work for Schedule {
    type Config = PartitionIndex;

    async fn run(self: Arc<Self>, assignment: Assignment<PartitionIndex>) {
        while !assignment.stop.is_cancelled() {
            if let Err(error) = self.publish(&assignment).await {
                let partition = *assignment.config.borrow();
                tracing::warn!(%partition, %error, "publishing scheduled messages starts again");
                let delay = tokio::time::sleep(RESTART_DELAY);
                assignment.stop.run_until_cancelled(delay).await;
            }
        }
    }
}
