//! Logs and metrics of the process.

mod log_queue;
mod logs;
mod metrics_recorder;
mod panics;
mod process_metrics;
mod renamed_targets;
mod storage_metrics;

pub(crate) use logs::{LogConfig, LogFormat, is_log_filter, start_logs};
pub(crate) use metrics_recorder::{MetricsRecorder, keep_metrics_small};
