//! Counts the traffic between services, for the metrics of this node and for the graph of the cluster.
//!
//! Each node appends its counts to an internal topic. The graph is the sum of the records of a period. A node that fails loses
//! the counts of its last seconds.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::SERVICE_GRAPH_EDGES_MAX;
use flotilla_protocol::services::{inbox_topic, traffic_topic};
use flotilla_protocol::v1::{self, TrafficKind};
use flotilla_protocol::{ApiError, OffsetSpec};
use flotilla_state::access::Resource;
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{PartitionIndex, RaftGroupId, ServiceType};
use futures::TryStreamExt;
use metrics::{Counter, Histogram, Unit, counter, describe_counter, describe_histogram, histogram};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::message_service::MessageService;
use crate::api::records::{ReadUntil, read_own_for};
use crate::core::errors;
use crate::core::majority;
use crate::core::metadata::{InternalTopic, require_topics};
use crate::core::origin::Origin;
use crate::limits::SERVICE_GRAPH_PERIOD_MS_MAX;

const MESSAGES: &str = "flotilla_service_messages_total";
const ERRORS: &str = "flotilla_service_errors_total";
const CALL_SECONDS: &str = "flotilla_service_call_seconds";

const PARTITION: PartitionIndex = PartitionIndex::new(0);
const STORE_INTERVAL: Duration = Duration::from_secs(10);
/// A new edge is stored after this time.
const STORE_INTERVAL_MIN: Duration = Duration::from_millis(200);
const PERIOD_MS_DEFAULT: u32 = 3_600_000;
/// An edge without traffic for this long loses its series.
const IDLE_MAX: Duration = Duration::from_secs(7 * 86_400);
/// The same, at the limit of edges.
const IDLE_MAX_WHEN_FULL: Duration = Duration::from_secs(600);
/// Sender and addressee of the traffic beyond the limit of edges.
const OTHER: &str = "_other";

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Edge {
    pub(super) from: Option<ServiceType>,
    pub(super) to: ServiceType,
    pub(super) kind: TrafficKind,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) count: u64,
    pub(super) errors: u64,
    pub(super) duration_us: u64,
}

#[derive(Default)]
pub(crate) struct Traffic {
    edges: Mutex<HashMap<Edge, Counted>>,
    has_new_edge: Notify,
}

struct Counted {
    unstored: Counts,
    active_at: Instant,
    /// The number of its ends that were known to have an inbox. It falls when one of the services is deleted.
    inbox_count: usize,
    messages: Counter,
    errors: Counter,
    /// Only for calls through the cluster.
    seconds: Option<Histogram>,
}

impl Counts {
    pub(super) fn of_call(duration: Duration, has_failed: bool) -> Self {
        Self {
            count: 1,
            errors: has_failed.into(),
            duration_us: duration.as_micros() as u64,
        }
    }

    fn add(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.errors = self.errors.saturating_add(other.errors);
        self.duration_us = self.duration_us.saturating_add(other.duration_us);
    }
}

impl Traffic {
    pub(super) fn add(&self, edge: Edge, counts: Counts) {
        let mut edges = self.edges.lock();
        let is_beyond = edges.len() >= SERVICE_GRAPH_EDGES_MAX && !edges.contains_key(&edge);
        let edge = if is_beyond { other(edge.kind) } else { edge };
        let counted = edges.entry(edge).or_insert_with_key(|edge| {
            self.has_new_edge.notify_one();
            Counted::new(edge, counts)
        });
        counted.active_at = Instant::now();
        counted.unstored.add(counts);
        counted.messages.increment(counts.count);
        counted.errors.increment(counts.errors);
        if let Some(seconds) = &counted.seconds {
            seconds.record(Duration::from_micros(counts.duration_us));
        }
    }

    /// Removes idle edges and those of deleted services, after their counts were stored.
    fn remove_obsolete(&self, has_inbox: impl Fn(&ServiceType) -> bool) {
        let mut edges = self.edges.lock();
        let idle_max = if edges.len() < SERVICE_GRAPH_EDGES_MAX {
            IDLE_MAX
        } else {
            IDLE_MAX_WHEN_FULL
        };
        edges.retain(|edge, counted| {
            let ends = edge.from.iter().chain([&edge.to]);
            let inbox_count = ends.filter(|service| has_inbox(service)).count();
            counted.inbox_count = counted.inbox_count.max(inbox_count);
            let is_obsolete =
                inbox_count < counted.inbox_count || counted.active_at.elapsed() >= idle_max;
            !is_obsolete || counted.unstored != Counts::default()
        });
    }

    fn take_unstored(&self) -> Vec<(Edge, Counts)> {
        let mut edges = self.edges.lock();
        let changed = edges
            .iter_mut()
            .filter(|(_, counted)| counted.unstored != Counts::default());
        changed
            .map(|(edge, counted)| (edge.clone(), std::mem::take(&mut counted.unstored)))
            .collect()
    }
}

impl Counted {
    fn new(edge: &Edge, first: Counts) -> Self {
        let kind = match edge.kind {
            TrafficKind::Message | TrafficKind::Unspecified => "message",
            TrafficKind::Call => "call",
            TrafficKind::Direct => "direct",
        };
        let from = edge
            .from
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default();
        let labels = [
            ("from", from),
            ("to", edge.to.to_string()),
            ("kind", kind.to_owned()),
        ];
        let has_reached_inbox = edge.kind != TrafficKind::Direct
            && edge.to.as_str() != OTHER
            && first.count > first.errors;
        Self {
            unstored: Counts::default(),
            active_at: Instant::now(),
            inbox_count: has_reached_inbox.into(),
            messages: counter!(MESSAGES, &labels),
            errors: counter!(ERRORS, &labels),
            seconds: (edge.kind == TrafficKind::Call)
                .then(|| histogram!(CALL_SECONDS, "to" => edge.to.to_string())),
        }
    }
}

fn other(kind: TrafficKind) -> Edge {
    let other = ServiceType::parse(OTHER).expect("invariant: this is a type");
    Edge {
        from: Some(other.clone()),
        to: other,
        kind,
    }
}

/// Stores the counts until the node stops.
pub(crate) async fn run(messaging: Arc<MessageService>) {
    describe_counter!(
        MESSAGES,
        "Messages and calls between services that this node has accepted, or that instances have reported to it"
    );
    describe_counter!(
        ERRORS,
        "Calls between services without a successful reply, and messages that became dead letters"
    );
    describe_histogram!(
        CALL_SECONDS,
        Unit::Seconds,
        "Time from receiving a call of a service until its reply or its deadline"
    );
    let storing = async {
        loop {
            let _ = timeout(STORE_INTERVAL, messaging.traffic.has_new_edge.notified()).await;
            sleep(STORE_INTERVAL_MIN).await;
            if let Err(error) = store(&messaging).await {
                tracing::warn!(%error, "the graph of services lacks the last seconds of this node");
            }
            let state = messaging.node.state();
            messaging
                .traffic
                .remove_obsolete(|service| state.topic_named(&inbox_topic(service)).is_some());
        }
    };
    messaging.node.stop.run_until_cancelled(storing).await;
}

async fn store(messaging: &MessageService) -> Result<(), ApiError> {
    let unstored = messaging.traffic.take_unstored();
    if unstored.is_empty() {
        return Ok(());
    }
    let topic = InternalTopic {
        name: traffic_topic(),
        partitions: 1,
        config: vec![
            ("retention_ms", SERVICE_GRAPH_PERIOD_MS_MAX.to_string()),
            ("max_record_bytes", RECORD_BYTES_MAX.to_string()),
        ],
    };
    require_topics(&messaging.node, &[topic]).await?;
    let record = v1::Record {
        value: Some(graph_message(unstored).to_bytes()),
        ..v1::Record::default()
    };
    messaging
        .produce
        .append_own(&traffic_topic(), PARTITION, vec![record])
        .await
        .map(drop)
}

pub(super) fn report(
    messaging: &MessageService,
    request: &v1::ReportServiceTrafficRequest,
    origin: &Origin,
) -> Result<(), ApiError> {
    let service = ServiceType::parse(&request.r#type)?;
    let is_own = |(edge, _): &(Edge, Counts)| match edge.kind {
        TrafficKind::Direct => edge.from.as_ref() == Some(&service),
        TrafficKind::Message => edge.to == service,
        TrafficKind::Call | TrafficKind::Unspecified => false,
    };
    let reported = request
        .traffic
        .iter()
        .map(read)
        .collect::<Result<Vec<_>, _>>()?;
    if reported.len() > SERVICE_GRAPH_EDGES_MAX || !reported.iter().all(is_own) {
        return Err(errors::invalid(format!(
            "a service can report up to {SERVICE_GRAPH_EDGES_MAX} counts, of its own direct calls and of messages to itself"
        )));
    }
    // Nodes cannot verify a report, so it counts only for services that the caller knows of.
    let sees = |service: &ServiceType| {
        messaging
            .node
            .sees(origin, Resource::Service(service.as_str()))
    };
    for (mut edge, mut counts) in reported {
        edge.from = edge.from.filter(sees);
        if !sees(&edge.to) {
            edge.to = other(edge.kind).to;
        }
        if edge.kind == TrafficKind::Message {
            // The nodes count the messages themselves. A service reports only its dead letters.
            (counts.count, counts.duration_us) = (0, 0);
        }
        messaging.traffic.add(edge, counts);
    }
    Ok(())
}

pub(super) async fn graph(
    messaging: &MessageService,
    period_ms: u32,
    origin: &Origin,
) -> Result<v1::GetServiceGraphResponse, ApiError> {
    let node = &messaging.node;
    if period_ms > SERVICE_GRAPH_PERIOD_MS_MAX {
        return Err(errors::invalid(
            "the traffic between services is kept for 24 hours: use a shorter period",
        ));
    }
    // Without a majority, the latest counts stay in memory until they can be stored.
    let stored = node.state().topic_named(&traffic_topic()).cloned();
    let group = stored.and_then(|topic| topic.raft_groups().next());
    if majority::missing(node, group.unwrap_or(RaftGroupId::METADATA)).is_none() {
        store(messaging).await?;
    }
    majority::catch_up_to_read(node, origin).await?;
    let mut sums: BTreeMap<Edge, Counts> = BTreeMap::new();
    if node.state().topic_named(&traffic_topic()).is_some() {
        let since = node.now().minus_millis(
            if period_ms == 0 {
                PERIOD_MS_DEFAULT
            } else {
                period_ms
            }
            .into(),
        );
        let mut records = read_own_for(
            node,
            origin,
            &traffic_topic(),
            PARTITION,
            OffsetSpec::Timestamp(since),
            ReadUntil::HighWatermark,
        );
        while let Some(record) = records.try_next().await? {
            let stored = record
                .value
                .as_deref()
                .and_then(v1::GetServiceGraphResponse::from_bytes);
            for (edge, counts) in stored.unwrap_or_default().traffic.iter().flat_map(read) {
                sums.entry(edge).or_default().add(counts);
            }
        }
    }
    let sees = |service: &ServiceType| node.sees(origin, Resource::Service(service.as_str()));
    sums.retain(|edge, _| sees(&edge.to) && edge.from.as_ref().is_none_or(sees));
    Ok(graph_message(sums))
}

fn read(traffic: &v1::ServiceTraffic) -> Result<(Edge, Counts), ApiError> {
    let from = Some(traffic.from.as_str()).filter(|from| !from.is_empty());
    let edge = Edge {
        from: from.map(ServiceType::parse).transpose()?,
        to: ServiceType::parse(&traffic.to)?,
        kind: traffic.kind(),
    };
    Ok((
        edge,
        Counts {
            count: traffic.count,
            errors: traffic.errors,
            duration_us: traffic.duration_us,
        },
    ))
}

fn graph_message(edges: impl IntoIterator<Item = (Edge, Counts)>) -> v1::GetServiceGraphResponse {
    let traffic = edges.into_iter().map(|(edge, counts)| v1::ServiceTraffic {
        from: edge.from.map(|from| from.to_string()).unwrap_or_default(),
        to: edge.to.to_string(),
        kind: edge.kind.into(),
        count: counts.count,
        errors: counts.errors,
        duration_us: counts.duration_us,
    });
    v1::GetServiceGraphResponse {
        traffic: traffic.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn edges_end_with_their_service_or_when_idle() {
        let traffic = Traffic::default();
        for (to, kind) in [
            ("deleted", TrafficKind::Call),
            ("live", TrafficKind::Call),
            ("without-inbox", TrafficKind::Direct),
        ] {
            let to = ServiceType::parse(to).unwrap();
            traffic.add(
                Edge {
                    from: None,
                    to,
                    kind,
                },
                Counts::of_call(Duration::ZERO, false),
            );
        }
        let remaining = || {
            traffic.remove_obsolete(|service| service.as_str() == "live");
            traffic.edges.lock().len()
        };
        assert_eq!(remaining(), 3);
        traffic.take_unstored();
        assert_eq!(remaining(), 2);
        tokio::time::advance(IDLE_MAX).await;
        assert_eq!(remaining(), 0);
    }
}
