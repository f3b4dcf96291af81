//! Logs and metrics of the process.

mod buckets;
mod log_queue;
mod logs;
mod metrics_recorder;
mod panics;
mod process_metrics;
mod registry;
mod renamed_targets;
mod storage_metrics;

pub(crate) use logs::{LogConfig, LogFormat, is_log_filter, start_logs};
pub(crate) use metrics_recorder::MetricsRecorder;
pub(crate) use registry::UnusedSeries;
