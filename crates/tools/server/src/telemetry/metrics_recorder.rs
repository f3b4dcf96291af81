//! Records all metrics of the process and renders them in the format of Prometheus.

use std::sync::Arc;

use flotilla_http::MetricsText;

use super::process_metrics;
use super::registry::{Registry, UnusedSeries};

/// The process's metrics.
pub(crate) struct MetricsRecorder {
    registry: Arc<Registry>,
}

impl MetricsRecorder {
    /// Installs the recorder of this process. Metrics that were registered earlier are lost, so this must run first.
    pub(crate) fn install() -> anyhow::Result<Self> {
        let registry = Arc::new(Registry::default());
        metrics::set_global_recorder(Arc::clone(&registry))?;
        process_metrics::describe();
        super::storage_metrics::describe();
        Ok(Self { registry })
    }

    /// The response of `/metrics`.
    pub(crate) fn text(&self) -> MetricsText {
        let registry = Arc::clone(&self.registry);
        Arc::new(move || {
            process_metrics::record();
            registry.render()
        })
    }

    /// Removes the unused series that are obsolete.
    pub(crate) fn sweep(&self, is_obsolete: &dyn Fn(UnusedSeries<'_>) -> bool) {
        self.registry.sweep(is_obsolete);
    }
}
