//! Counts the bytes that the nodes have rewritten in a run.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_chaos_cluster::{Cluster, Status};
use futures::future::join_all;
use tokio::time::timeout;

use super::site::{figure, figures};

const METRIC: &str = "flotilla_storage_rewritten_bytes_total";
/// A slow node must not delay the next fault for long.
const SAMPLE_TIMEOUT: Duration = Duration::from_millis(300);

/// The metric counts from the start of a process, so it is read before each fault.
#[derive(Default)]
pub(super) struct Rewriting {
    bytes_by_process: BTreeMap<u32, f64>,
}

impl Rewriting {
    pub(super) async fn sample(&mut self, cluster: &Cluster) {
        let mut requests = Vec::new();
        for id in cluster.ids() {
            if let Ok(node) = cluster.node(id)
                && node.status() == Status::Up
                && let Some(process) = node.process_id()
            {
                let http = node.ports().http.to_string();
                requests.push(async move {
                    let text = timeout(SAMPLE_TIMEOUT, figures(&http)).await.ok()??;
                    Some((process, figure(&text, METRIC)))
                });
            }
        }
        let samples = join_all(requests).await;
        self.bytes_by_process.extend(samples.into_iter().flatten());
    }

    /// A lower bound.
    pub(super) fn bytes(&self) -> f64 {
        self.bytes_by_process.values().sum()
    }
}
