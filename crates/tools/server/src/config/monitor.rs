//! The sections `monitor` and `tracing`.

use std::time::Duration;

use flotilla_monitor::MonitorConfig;
use flotilla_otlp::TracingConfig;

use super::checked::Checked;
use super::resolved::duration;
use super::settings;

pub(super) fn resolve(checked: &Checked) -> MonitorConfig {
    MonitorConfig {
        interval: checked
            .get(&settings::MONITOR_INTERVAL_MS)
            .map(Duration::from_millis),
        history_step: duration(checked, &settings::MONITOR_HISTORY_STEP_MS),
    }
}

pub(super) fn tracing(checked: &Checked) -> Option<TracingConfig> {
    let endpoint = checked.get(&settings::TRACING_OTLP_ENDPOINT)?;
    Some(TracingConfig { endpoint })
}
