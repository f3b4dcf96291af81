//! The configuration with which Prometheus scrapes one cluster.

use serde_json::json;

const TEMPLATE: &str = include_str!("../../../../../cluster/monitoring/prometheus.yml");
const TARGETS: &str = "    static_configs:";

pub(crate) struct ScrapeConfig {
    pub(crate) cluster: String,
    pub(crate) targets: Vec<String>,
    pub(crate) has_tls: bool,
    pub(crate) has_metrics_key: bool,
}

impl ScrapeConfig {
    /// Prometheus looks for both files beside its configuration.
    pub(crate) const CA_FILE: &'static str = "ca.crt";
    pub(crate) const KEY_FILE: &'static str = "metrics.key";

    pub(crate) fn to_yaml(&self) -> String {
        let mut text = TEMPLATE
            .split(TARGETS)
            .next()
            .unwrap_or_default()
            .to_owned();
        if self.has_tls {
            text.push_str(&format!("    scheme: https\n    tls_config: {{ca_file: {}}}  # the authority of the nodes\n", Self::CA_FILE));
        }
        if self.has_metrics_key {
            text.push_str(&format!(
                "    authorization: {{credentials_file: {}}}  # a copy of http.metrics_key_file\n",
                Self::KEY_FILE
            ));
        }
        let targets = json!(self.targets);
        let cluster = json!(self.cluster);
        format!(
            "{text}{TARGETS}\n      - targets: {targets}\n        labels: {{cluster: {cluster}}}\n"
        )
    }
}
