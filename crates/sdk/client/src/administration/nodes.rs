//! What the nodes know about themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_types::{NodeId, Timestamp};

use super::Admin;
use crate::ClientError;
use crate::core::Repeat;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReport {
    pub node: NodeId,
    /// Of the program.
    pub version: String,
    pub uptime: Duration,
    /// How far its clock is ahead of that of the node that has responded. Negative if it is behind.
    pub clock_ahead_ms: i64,
    /// Of the volume with the data directory.
    pub disk_bytes: u64,
    pub disk_free_bytes: u64,
    /// When the first of its certificates expires. `None` without TLS.
    pub certificate_expires_at: Option<Timestamp>,
    /// The checks of `/health` that fail, by name, with their details.
    pub failed_checks: BTreeMap<String, String>,
    /// By key, such as `listen.http`. They contain no secrets.
    pub settings: BTreeMap<String, String>,
    /// The response of `/metrics`, if it was requested.
    pub metrics: String,
}

/// A problem that a node knows about itself, and that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeCondition {
    /// The node that reports it.
    pub node: NodeId,
    /// Such as `certificate-refused`, `connections-exhausted` or `peer-not-trusted`. Later releases add kinds.
    pub kind: String,
    /// Distinguishes the conditions of one kind, such as `listen.client` or `node 2`. It may be empty.
    pub subject: String,
    pub message: String,
}

impl Admin {
    /// The conditions of the nodes that respond, sorted by node.
    pub async fn list_node_conditions(&self) -> Result<Vec<NodeCondition>, ClientError> {
        let reports = self
            .ask_for_nodes(v1::DescribeNodesRequest::default())
            .await?;
        let conditions = reports.into_iter().flat_map(|report| {
            let node = NodeId::new(report.node_id);
            report.conditions.into_iter().map(move |one| NodeCondition {
                node,
                kind: one.kind,
                subject: one.subject,
                message: one.message,
            })
        });
        Ok(conditions.collect())
    }

    /// The reports of the nodes, sorted by id. Nodes that do not respond, and nodes of the first release, are absent.
    pub async fn describe_nodes(&self) -> Result<Vec<NodeReport>, ClientError> {
        self.node_reports(v1::DescribeNodesRequest {
            with_metrics: false,
        })
        .await
    }

    /// As [`describe_nodes`](Self::describe_nodes), with the metrics of each node.
    pub async fn describe_nodes_with_metrics(&self) -> Result<Vec<NodeReport>, ClientError> {
        self.node_reports(v1::DescribeNodesRequest { with_metrics: true })
            .await
    }

    async fn ask_for_nodes(
        &self,
        request: v1::DescribeNodesRequest,
    ) -> Result<Vec<v1::NodeReport>, ClientError> {
        Ok(self.core.call(Repeat::ReadOnly, request).await?.nodes)
    }

    async fn node_reports(
        &self,
        request: v1::DescribeNodesRequest,
    ) -> Result<Vec<NodeReport>, ClientError> {
        let reports = self
            .ask_for_nodes(request)
            .await?
            .into_iter()
            .map(|report| NodeReport {
                node: NodeId::new(report.node_id),
                version: report.version,
                uptime: Duration::from_millis(report.uptime_ms),
                clock_ahead_ms: report.clock_ahead_ms,
                disk_bytes: report.disk_bytes,
                disk_free_bytes: report.disk_free_bytes,
                certificate_expires_at: report
                    .certificate_expires_at_ms
                    .map(Timestamp::from_millis),
                failed_checks: report.failed_checks,
                settings: report.settings,
                metrics: report.metrics,
            });
        Ok(reports.collect())
    }
}
