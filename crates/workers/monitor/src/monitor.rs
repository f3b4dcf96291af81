//! Takes surveys while this node leads the metadata.

use std::collections::HashMap;
use std::time::Duration;

use flotilla_client::admin::{ClusterSurvey, PartitionLeader};
use flotilla_client::{ApiError, Client, ClientError, PartitionName, Timestamp};
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use crate::exposition::SERIES_MAX;
use crate::lags::LIVE_AFTER_COMMIT_MS;
use crate::{exposition, history};

const TICK: Duration = Duration::from_millis(250);
/// Without a scrape for this long, there is only one survey for each step of the history.
const SCRAPED_WITHIN: Duration = Duration::from_secs(300);
/// Timeout for a survey, and for storing a step.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// Metrics that are older than two intervals and this time are withheld.
const LATE_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MonitorConfig {
    /// Time between two surveys while the metrics are scraped. `None` turns surveys and the history off.
    pub interval: Option<Duration>,
    /// Time between two records of the history.
    pub history_step: Duration,
}

/// What the monitor needs from its node.
pub trait MonitoredNode: Send + Sync {
    fn leads_metadata(&self) -> bool;

    /// The time of the cluster.
    fn now(&self) -> Timestamp;

    /// Creates the topic for the history if necessary.
    fn require_history(&self) -> impl Future<Output = Result<(), ApiError>> + Send;
}

pub struct Monitor {
    config: MonitorConfig,
    shown: Mutex<Shown>,
}

#[derive(Default)]
struct Shown {
    /// The metrics of the last survey, and when it ended.
    text: Option<(String, Instant)>,
    scraped_at: Option<Instant>,
    leader_changes: u64,
}

impl Monitor {
    pub fn new(config: MonitorConfig) -> Self {
        Self {
            config,
            shown: Mutex::default(),
        }
    }

    /// The metrics of the cluster in the text format of Prometheus, if this node has them.
    pub fn scrape(&self) -> String {
        let mut shown = self.shown.lock();
        shown.scraped_at = Some(Instant::now());
        let age_max = self
            .config
            .history_step
            .max(2 * self.config.interval.unwrap_or_default())
            + LATE_MAX;
        let current = shown
            .text
            .as_ref()
            .filter(|(_, at)| at.elapsed() <= age_max);
        let own = exposition::of_monitor(current.map(|(_, at)| at.elapsed()), shown.leader_changes);
        own + current.map_or("", |(text, _)| text)
    }

    /// Runs until `stop` is cancelled.
    pub async fn run(&self, client: Client, node: impl MonitoredNode, stop: CancellationToken) {
        let Some(survey_interval) = self.config.interval else {
            return;
        };
        let watching = async {
            let mut ticks = interval(TICK);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                let follows = async {
                    while node.leads_metadata() {
                        ticks.tick().await;
                    }
                };
                tokio::select! {
                    biased;
                    () = follows => {}
                    () = self.lead(&client, &node, survey_interval) => {}
                }
                self.shown.lock().text = None;
            }
        };
        stop.run_until_cancelled(watching).await;
        self.shown.lock().text = None;
    }

    /// The first survey of a leadership is only the base for the rates of the next step.
    async fn lead(&self, client: &Client, node: &impl MonitoredNode, survey_interval: Duration) {
        let (admin, mut leaders) = (client.admin(), HashMap::new());
        let live_for = Duration::from_millis(LIVE_AFTER_COMMIT_MS);
        let mut surveyor = admin
            .surveyor()
            .limit_idle_groups(SERIES_MAX as u32, live_for);
        let (mut tried_at, mut last_step): (Option<Instant>, Option<(Instant, ClusterSurvey)>) =
            (None, None);
        let mut ticks = interval(TICK.min(survey_interval));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let is_scraped = self
                .shown
                .lock()
                .scraped_at
                .is_some_and(|at| at.elapsed() < SCRAPED_WITHIN);
            let is_step_due = last_step
                .as_ref()
                .is_none_or(|(at, _)| at.elapsed() >= self.config.history_step);
            let delay = if is_step_due {
                survey_interval.min(Duration::from_secs(1))
            } else {
                survey_interval
            };
            if !(is_scraped || is_step_due) || tried_at.is_some_and(|at| at.elapsed() < delay) {
                continue;
            }
            let began = *tried_at.insert(Instant::now());
            let survey = match timeout(CALL_TIMEOUT, Box::pin(surveyor.survey(node.now()))).await {
                Ok(Ok(survey)) => survey,
                failed => {
                    tracing::debug!(error = ?failed.map(Result::err), "cannot take a survey of the cluster");
                    continue;
                }
            };
            self.show(&survey, &mut leaders);
            if is_step_due {
                if let Some((_, before)) = &last_step
                    && !matches!(
                        timeout(CALL_TIMEOUT, record(client, node, before, &survey)).await,
                        Ok(Ok(()))
                    )
                {
                    tracing::debug!("the history lacks a step");
                }
                last_step = Some((began, survey));
            }
        }
    }

    fn show(&self, survey: &ClusterSurvey, leaders: &mut HashMap<PartitionName, PartitionLeader>) {
        let (before, mut changes) = (std::mem::take(leaders), 0);
        for partition in &survey.cluster.partitions {
            let name = PartitionName::new(partition.topic.clone(), partition.index);
            let earlier = before.get(&name).copied();
            changes += u64::from(
                earlier
                    .zip(partition.leader)
                    .is_some_and(|(earlier, now)| earlier != now),
            );
            leaders.extend(partition.leader.or(earlier).map(|leader| (name, leader)));
        }
        let text = exposition::of_cluster(survey);
        let mut shown = self.shown.lock();
        shown.text = Some((text, Instant::now()));
        shown.leader_changes += changes;
    }
}

async fn record(
    client: &Client,
    node: &impl MonitoredNode,
    before: &ClusterSurvey,
    now: &ClusterSurvey,
) -> Result<(), ClientError> {
    // While nodes are still joining, the topic would get too few replicas. A cluster without topics has no history to keep.
    if now.topics.is_empty() {
        return Ok(());
    }
    node.require_history().await?;
    client
        .admin()
        .record_history(now.taken_at, history::values(before, now))
        .await
}
