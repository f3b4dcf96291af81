//! A Prometheus that scrapes a cluster, with the alert rules that the broker generates.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, ensure};
use flotilla_harness::cluster::next_port;
use flotilla_harness::http::get;
use serde_json::json;
use tokio::process::{Child, Command};

/// The process is killed when this is dropped.
pub(super) struct Prometheus {
    address: String,
    _process: Child,
}

impl Prometheus {
    pub(super) async fn start(
        binary: &Path,
        directory: &Path,
        nodes: &[SocketAddr],
    ) -> anyhow::Result<Self> {
        let rules = Command::new(binary)
            .args(["generate", "alerts"])
            .output()
            .await?;
        ensure!(rules.status.success(), "the alert rules were not generated");
        fs::write(directory.join("alerts.yaml"), rules.stdout)?;
        let targets = json!([{ "targets": nodes, "labels": { "cluster": "chaos" } }]);
        let config = json!({
            "global": { "scrape_interval": "10s", "evaluation_interval": "10s" },
            "rule_files": ["alerts.yaml"],
            "scrape_configs": [{ "job_name": "flotilla", "static_configs": targets }],
        });
        fs::write(directory.join("prometheus.yml"), config.to_string())?;
        let address = format!("127.0.0.1:{}", next_port());
        let process = Command::new("prometheus")
            .args([
                "--config.file=prometheus.yml",
                "--storage.tsdb.path=prometheus",
            ])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(directory)
            .stdin(Stdio::null())
            .stderr(File::create(directory.join("prometheus.log"))?)
            .kill_on_drop(true)
            .spawn()
            .context("cannot start Prometheus: install the package prometheus")?;
        Ok(Self {
            address,
            _process: process,
        })
    }

    /// The names of the alerts that fire.
    pub(super) async fn firing(&self) -> anyhow::Result<BTreeSet<String>> {
        let response = get(&self.address, "/api/v1/alerts").await?;
        ensure!(
            response.status == 200,
            "Prometheus answers {}",
            response.status
        );
        let response = response.json();
        let alerts = response["data"]["alerts"].as_array().into_iter().flatten();
        let firing = alerts.filter(|alert| alert["state"] == "firing");
        let names = firing.filter_map(|alert| alert["labels"]["alertname"].as_str());
        Ok(names.map(str::to_owned).collect())
    }
}
