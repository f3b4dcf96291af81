//! What operators see of this node: its metrics, those of the cluster, and its report.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_broker::{Broker, NodeCondition, NodeReport};
use flotilla_client::{ApiError, Timestamp};
use flotilla_http::{CheckOutcome, MetricsText, NodeStatus};
use flotilla_monitor::{Monitor, MonitoredNode};
use metrics::{describe_gauge, gauge};
use parking_lot::Mutex;

use super::certificates;
use super::status::Status;
use crate::config::{ServerConfig, to_texts};
use crate::telemetry::MetricsRecorder;

const READY: &str = "flotilla_node_ready";
const CHECK_FAILED: &str = "flotilla_node_check_failed";
const CONDITIONS: &str = "flotilla_node_conditions";
const PEER_UP: &str = "flotilla_node_peer_up";
const DISK_BYTES: &str = "flotilla_storage_disk_bytes";

#[derive(Clone)]
pub(super) struct Observation {
    pub(super) monitor: Arc<Monitor>,
    status: Arc<Status>,
    recorded: MetricsText,
    data_dir: PathBuf,
    /// The number of conditions of each kind that the node has ever had, so that a gauge returns to 0.
    conditions: Arc<Mutex<BTreeMap<&'static str, u32>>>,
}

/// The broker, as the monitor needs it.
pub(super) struct Monitored(pub(super) Broker);

impl Observation {
    pub(super) fn new(
        config: &ServerConfig,
        status: Arc<Status>,
        recorder: &MetricsRecorder,
    ) -> Self {
        describe_gauge!(READY, "1 if the node can serve requests, as /readyz says");
        describe_gauge!(
            CHECK_FAILED,
            "1 if a check of /health is degraded or unhealthy"
        );
        describe_gauge!(
            CONDITIONS,
            "Problems of the node that need an operator, by the code of their finding"
        );
        describe_gauge!(PEER_UP, "1 if this node is connected to the other node");
        describe_gauge!(DISK_BYTES, "Size of the volume with the data directory");
        let (monitor, data_dir) = (
            Arc::new(Monitor::new(config.monitor)),
            config.storage.data_dir.clone(),
        );
        Self {
            monitor,
            status,
            recorded: recorder.text(),
            data_dir,
            conditions: Arc::default(),
        }
    }

    /// The response of `/metrics`.
    pub(super) fn metrics(&self) -> MetricsText {
        let observation = self.clone();
        Arc::new(move || {
            observation.record();
            (observation.recorded)() + &observation.monitor.scrape()
        })
    }

    /// Lets the broker respond to `DescribeNodes`.
    pub(super) fn report_to(&self, broker: &Broker, config: &ServerConfig) {
        let (metrics, settings) = (self.metrics(), to_texts(config));
        let (status, data_dir) = (Arc::clone(&self.status), self.data_dir.clone());
        broker.report_with(Box::new(move |with_metrics| {
            let (report, (disk_bytes, disk_free_bytes)) = (status.report(), disk_space(&data_dir));
            let failed = report
                .checks
                .into_iter()
                .filter(|check| check.outcome != CheckOutcome::Healthy);
            let conditions = status.conditions().into_iter().map(|one| NodeCondition {
                kind: one.kind.to_owned(),
                subject: one.subject,
                message: one.message,
            });
            NodeReport {
                conditions: conditions.chain(certificates::warnings()).collect(),
                version: report.version.to_owned(),
                uptime_ms: report.uptime.as_millis() as u64,
                disk_bytes,
                disk_free_bytes,
                certificate_expires_at_ms: certificates::own_expiry()
                    .map(|expiry| expiry.at.as_millis()),
                failed_checks: failed
                    .map(|check| (check.name.to_owned(), check.detail))
                    .collect(),
                settings: settings.clone(),
                metrics: if with_metrics {
                    metrics()
                } else {
                    String::new()
                },
                ..NodeReport::default()
            }
        }));
    }

    fn record(&self) {
        let report = self.status.report();
        gauge!(READY).set(u8::from(report.is_ready()));
        for check in report.checks {
            gauge!(CHECK_FAILED, "check" => check.name)
                .set(u8::from(check.outcome != CheckOutcome::Healthy));
        }
        for (peer, is_up) in self.status.peers() {
            gauge!(PEER_UP, "peer" => peer.to_string()).set(u8::from(is_up));
        }
        let mut counts = self.conditions.lock();
        counts.values_mut().for_each(|count| *count = 0);
        for condition in self.status.conditions() {
            *counts.entry(condition.kind).or_default() += 1;
        }
        for (kind, count) in counts.iter() {
            gauge!(CONDITIONS, "kind" => *kind).set(*count);
        }
        certificates::record();
        gauge!(DISK_BYTES).set(disk_space(&self.data_dir).0 as f64);
    }
}

/// The size of the volume and its free space. Both are 0 before the directory exists.
fn disk_space(directory: &Path) -> (u64, u64) {
    rustix::fs::statvfs(directory).map_or((0, 0), |volume| {
        (
            volume.f_blocks * volume.f_frsize,
            volume.f_bavail * volume.f_frsize,
        )
    })
}

impl MonitoredNode for Monitored {
    fn leads_metadata(&self) -> bool {
        self.0.leads_metadata()
    }

    fn now(&self) -> Timestamp {
        self.0.clock()()
    }

    async fn require_history(&self) -> Result<(), ApiError> {
        self.0.require_history().await
    }
}
