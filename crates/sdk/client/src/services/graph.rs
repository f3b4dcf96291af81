//! Which service talks to which, from the traffic between them.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::ServiceType;

use super::ServiceMessages;
use crate::ClientError;
use crate::core::Repeat;

/// The name of the senders that are not services.
const EXTERNAL: &str = "(external)";

/// The traffic between services in a period.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceGraph {
    /// Sorted by sender, addressee and kind.
    pub edges: Vec<ServiceTraffic>,
}

/// Traffic of one kind from one service to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceTraffic {
    /// `None` if the sender is not a service.
    pub from: Option<ServiceType>,
    pub to: ServiceType,
    pub kind: TrafficKind,
    pub count: u64,
    /// Calls without a successful reply, or messages that became dead letters.
    pub errors: u64,
    /// The total duration of the calls.
    pub duration: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TrafficKind {
    /// Messages through the cluster.
    Message,
    /// Requests and replies through the cluster.
    Call,
    /// Calls from one instance to another.
    Direct,
}

impl ServiceMessages {
    /// The traffic of the last `period`, at most 24 hours. The counts are up to 10 seconds old.
    pub async fn graph(&self, period: Duration) -> Result<ServiceGraph, ClientError> {
        // 0 would mean the default.
        let period_ms = u32::try_from(period.as_millis()).unwrap_or(u32::MAX).max(1);
        let request = v1::GetServiceGraphRequest { period_ms };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let edges = response
            .traffic
            .into_iter()
            .filter_map(|traffic| ServiceTraffic::read(&traffic).transpose());
        Ok(ServiceGraph {
            edges: edges.collect::<Result<_, _>>()?,
        })
    }

    /// Adds the direct calls and the dead letters of a service to the graph.
    pub async fn report_traffic(
        &self,
        service: &ServiceType,
        traffic: &[ServiceTraffic],
    ) -> Result<(), ClientError> {
        let traffic = traffic.iter().map(ServiceTraffic::write).collect();
        let request = v1::ReportServiceTrafficRequest {
            r#type: service.to_string(),
            traffic,
        };
        self.core.call(Repeat::IfDefinite, request).await.map(drop)
    }
}

impl ServiceGraph {
    /// A flowchart for Mermaid. Messages have dotted arrows.
    pub fn to_mermaid(&self) -> String {
        // Types can have characters that Mermaid does not accept in the id of a node.
        let names: BTreeSet<_> = self
            .edges
            .iter()
            .flat_map(|edge| [edge.sender(), edge.to.as_str()])
            .collect();
        let names: Vec<_> = names.into_iter().collect();
        let number = |name| names.binary_search(&name).unwrap_or_default();
        let mut text = "flowchart LR\n".to_owned();
        for (number, name) in names.iter().enumerate() {
            let _ = writeln!(text, "    s{number}[\"{name}\"]");
        }
        for edge in &self.edges {
            let arrow = if edge.kind == TrafficKind::Message {
                "-.->"
            } else {
                "-->"
            };
            let _ = writeln!(
                text,
                "    s{} {arrow}|\"{}\"| s{}",
                number(edge.sender()),
                edge.label(),
                number(edge.to.as_str())
            );
        }
        text
    }

    /// A graph in the DOT language of Graphviz. Messages have dashed arrows, and traffic with errors is red.
    pub fn to_dot(&self) -> String {
        let mut text = "digraph services {\n    rankdir=LR;\n    node [shape=box];\n".to_owned();
        for edge in &self.edges {
            let style = if edge.kind == TrafficKind::Message {
                ", style=dashed"
            } else {
                ""
            };
            let color = if edge.errors > 0 { ", color=red" } else { "" };
            let _ = writeln!(
                text,
                "    \"{}\" -> \"{}\" [label=\"{}\"{style}{color}];",
                edge.sender(),
                edge.to,
                edge.label()
            );
        }
        text + "}\n"
    }
}

impl ServiceTraffic {
    /// The type of the sender, or `(external)`.
    pub fn sender(&self) -> &str {
        self.from.as_ref().map_or(EXTERNAL, ServiceType::as_str)
    }

    /// The mean duration of the calls, in milliseconds. `None` for messages.
    pub fn mean_ms(&self) -> Option<f64> {
        let has_duration = self.kind != TrafficKind::Message && self.count > 0;
        has_duration.then(|| (self.duration.as_micros() / u128::from(self.count)) as f64 / 1_000.0)
    }

    fn label(&self) -> String {
        let noun = match self.kind {
            TrafficKind::Message => "message",
            TrafficKind::Call => "call",
            TrafficKind::Direct => "direct call",
        };
        let mut label = format!(
            "{} {noun}{}",
            self.count,
            if self.count == 1 { "" } else { "s" }
        );
        if self.errors > 0 {
            let _ = write!(label, ", {} failed", self.errors);
        }
        if let Some(mean_ms) = self.mean_ms() {
            let _ = write!(label, ", {mean_ms:.1} ms");
        }
        label
    }

    /// `None` for a kind of a later release.
    fn read(traffic: &v1::ServiceTraffic) -> Result<Option<Self>, ApiError> {
        let kind = match traffic.kind() {
            v1::TrafficKind::Message => TrafficKind::Message,
            v1::TrafficKind::Call => TrafficKind::Call,
            v1::TrafficKind::Direct => TrafficKind::Direct,
            v1::TrafficKind::Unspecified => return Ok(None),
        };
        let from = Some(traffic.from.as_str()).filter(|from| !from.is_empty());
        Ok(Some(Self {
            from: from.map(ServiceType::parse).transpose()?,
            to: ServiceType::parse(&traffic.to)?,
            kind,
            count: traffic.count,
            errors: traffic.errors,
            duration: Duration::from_micros(traffic.duration_us),
        }))
    }

    fn write(&self) -> v1::ServiceTraffic {
        let kind = match self.kind {
            TrafficKind::Message => v1::TrafficKind::Message,
            TrafficKind::Call => v1::TrafficKind::Call,
            TrafficKind::Direct => v1::TrafficKind::Direct,
        };
        v1::ServiceTraffic {
            from: self
                .from
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default(),
            to: self.to.to_string(),
            kind: kind.into(),
            count: self.count,
            errors: self.errors,
            duration_us: self.duration.as_micros() as u64,
        }
    }
}

impl TrafficKind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Call => "call",
            Self::Direct => "direct",
        }
    }
}
