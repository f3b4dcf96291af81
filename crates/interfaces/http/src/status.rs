//! The status of a node.

use std::time::Duration;

use flotilla_client::MissingMajority;
use flotilla_types::{ClusterId, NodeId, Timestamp};

/// Provides the status. It is called for every health request, so it must not block.
pub trait NodeStatus: Send + Sync + 'static {
    fn report(&self) -> StatusReport;

    /// The time on which a majority of the nodes agree. `None` if the node is not running.
    fn cluster_time(&self) -> Option<Timestamp> {
        None
    }

    /// Set while the cluster is a standby, hands over, or is retired.
    fn why_not_primary(&self) -> Option<&'static str> {
        None
    }

    /// Set while the node reaches no majority of the nodes.
    fn missing_majority(&self) -> Option<MissingMajority> {
        None
    }
}

/// The current status of the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusReport {
    pub node: NodeId,
    pub cluster: ClusterId,
    pub cluster_name: String,
    /// Version of the program.
    pub version: &'static str,
    pub uptime: Duration,
    /// The reasons why the node cannot serve requests. Empty if it is ready.
    pub not_ready: Vec<String>,
    pub checks: Vec<Check>,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    pub name: &'static str,
    pub outcome: CheckOutcome,
    /// The result as text.
    pub detail: String,
}

/// The outcome of a check, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckOutcome {
    Healthy,
    /// The node works, but an operator should investigate.
    Degraded,
    /// The node does not work.
    Unhealthy,
}

impl CheckOutcome {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::Unhealthy => "unhealthy",
        }
    }
}

impl StatusReport {
    /// The worst outcome of all checks.
    pub fn outcome(&self) -> CheckOutcome {
        let outcomes = self.checks.iter().map(|check| check.outcome);
        outcomes.max().unwrap_or(CheckOutcome::Healthy)
    }

    pub fn is_ready(&self) -> bool {
        self.not_ready.is_empty()
    }
}
