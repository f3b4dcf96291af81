//! The metrics of the process, and the traffic that it has not reported to the cluster yet.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::{ServiceTraffic, TrafficKind};
use flotilla_protocol::limits::SERVICE_GRAPH_EDGES_MAX;
use parking_lot::Mutex;
use prometheus::core::Collector;
use prometheus::{
    HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts, Registry, TextEncoder,
};

use crate::ServiceType;

const SECONDS: &[f64] = &[
    0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0, 30.0,
];

/// Sender, addressee and kind.
type Edge = (Option<ServiceType>, ServiceType, TrafficKind);

pub(crate) struct Meters {
    pub(crate) registry: Registry,
    healthy: IntGaugeVec,
    handler_seconds: HistogramVec,
    call_seconds: HistogramVec,
    sent: IntCounterVec,
    dead_letters: IntCounterVec,
    unreported: Mutex<BTreeMap<Edge, ServiceTraffic>>,
}

impl Meters {
    pub(crate) fn new() -> Self {
        let registry = Registry::new();
        let counter = |name, help, labels: &[&str]| {
            added(&registry, IntCounterVec::new(Opts::new(name, help), labels))
        };
        let histogram = |name, help, labels: &[&str]| {
            added(
                &registry,
                HistogramVec::new(
                    HistogramOpts::new(name, help).buckets(SECONDS.to_vec()),
                    labels,
                ),
            )
        };
        let healthy = Opts::new(
            "flotilla_instance_healthy",
            "1 if the service is healthy in this process",
        );
        Self {
            healthy: added(&registry, IntGaugeVec::new(healthy, &["service"])),
            handler_seconds: histogram(
                "flotilla_instance_handler_seconds",
                "Duration of the attempts to handle a message or a request",
                &["service", "message_type", "result"],
            ),
            call_seconds: histogram(
                "flotilla_instance_call_seconds",
                "Duration of the calls of other services, including retries",
                &["service", "to", "kind", "result"],
            ),
            sent: counter(
                "flotilla_instance_sent_messages_total",
                "Messages that were sent",
                &["service", "to"],
            ),
            dead_letters: counter(
                "flotilla_instance_dead_letters_total",
                "Messages that could not be handled",
                &["service"],
            ),
            unreported: Mutex::default(),
            registry,
        }
    }

    pub(crate) fn on_health(&self, service: &ServiceType, is_healthy: bool) {
        self.healthy
            .with_label_values(&[service.as_str()])
            .set(is_healthy.into());
    }

    /// Types without a handler share one label, because senders choose them.
    pub(crate) fn on_handled(
        &self,
        service: &ServiceType,
        message_type: Option<&str>,
        is_ok: bool,
        took: Duration,
    ) {
        let labels = [
            service.as_str(),
            message_type.unwrap_or("_unknown"),
            result(is_ok),
        ];
        self.handler_seconds
            .with_label_values(&labels)
            .observe(took.as_secs_f64());
    }

    pub(crate) fn on_sent(&self, from: Option<&ServiceType>, to: &ServiceType) {
        self.sent
            .with_label_values(&[from.map_or("", ServiceType::as_str), to.as_str()])
            .inc();
    }

    pub(crate) fn on_called(&self, edge: Edge, is_ok: bool, took: Duration) {
        let (from, to, kind) = &edge;
        let labels = [
            from.as_ref().map_or("", ServiceType::as_str),
            to.as_str(),
            kind.as_str(),
            result(is_ok),
        ];
        self.call_seconds
            .with_label_values(&labels)
            .observe(took.as_secs_f64());
        // The nodes count the calls that pass through them.
        if *kind == TrafficKind::Direct && from.is_some() {
            self.note(edge, |traffic| {
                traffic.count += 1;
                traffic.errors += u64::from(!is_ok);
                traffic.duration += took;
            });
        }
    }

    pub(crate) fn on_dead_letter(&self, from: Option<ServiceType>, service: &ServiceType) {
        self.dead_letters
            .with_label_values(&[service.as_str()])
            .inc();
        self.note((from, service.clone(), TrafficKind::Message), |traffic| {
            traffic.errors += 1
        });
    }

    /// The direct calls and the dead letters of a service since the last time.
    pub(crate) fn take_unreported(&self, service: &ServiceType) -> Vec<ServiceTraffic> {
        let mut unreported = self.unreported.lock();
        let own = unreported.extract_if(.., |(from, to, kind), _| match kind {
            TrafficKind::Message => to == service,
            TrafficKind::Call | TrafficKind::Direct => from.as_ref() == Some(service),
        });
        own.map(|(_, traffic)| traffic).collect()
    }

    pub(crate) fn text(&self) -> Result<String, prometheus::Error> {
        TextEncoder::new().encode_to_string(&self.registry.gather())
    }

    fn note(&self, edge: Edge, add: impl FnOnce(&mut ServiceTraffic)) {
        let mut unreported = self.unreported.lock();
        if unreported.len() < SERVICE_GRAPH_EDGES_MAX || unreported.contains_key(&edge) {
            add(unreported
                .entry(edge)
                .or_insert_with_key(|(from, to, kind)| ServiceTraffic {
                    from: from.clone(),
                    to: to.clone(),
                    kind: *kind,
                    count: 0,
                    errors: 0,
                    duration: Duration::ZERO,
                }));
        }
    }
}

fn added<M: Collector + Clone + 'static>(registry: &Registry, metric: prometheus::Result<M>) -> M {
    let metric = metric.expect("invariant: the names and labels above are valid");
    registry
        .register(Box::new(metric.clone()))
        .expect("invariant: the registry is new");
    metric
}

const fn result(is_ok: bool) -> &'static str {
    if is_ok { "ok" } else { "error" }
}
