//! Sends the spans to the collector, once a second.

use std::time::{Duration, UNIX_EPOCH};

use flotilla_net::{AllowedNetworks, OutboundClient, OutboundRequest, TlsError};
use flotilla_types::NodeId;
use metrics::{counter, describe_counter};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::otlp::encode;
use crate::tracer::{DROPPED_SPANS, Tracer};

const EXPORTED: &str = "flotilla_tracing_exported_spans_total";
const INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A node that stops does not wait long for its collector.
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracingConfig {
    /// The base URL of the collector, to which `/v1/traces` is added.
    pub endpoint: String,
}

pub struct Exporter {
    tracer: Tracer,
    client: OutboundClient,
    url: String,
    node: NodeId,
    is_failing: bool,
}

impl Exporter {
    pub fn new(config: &TracingConfig, node: NodeId) -> Result<Self, TlsError> {
        describe_counter!(EXPORTED, "Spans that the collector has accepted");
        // The operator of the node has chosen this address, not a client.
        let networks = AllowedNetworks::parse("0.0.0.0/0, ::/0");
        let base = config.endpoint.trim_end_matches('/');
        Ok(Self {
            tracer: Tracer::new(),
            client: OutboundClient::new(networks.expect("invariant: these are networks"))?,
            url: format!("{}/v1/traces", base.trim_end_matches("/v1/traces")),
            node,
            is_failing: false,
        })
    }

    pub fn tracer(&self) -> Tracer {
        self.tracer.clone()
    }

    /// Runs until `stop` is cancelled, and then sends what is left.
    pub async fn run(mut self, stop: CancellationToken) {
        let exporting = async {
            loop {
                sleep(INTERVAL).await;
                self.export(REQUEST_TIMEOUT).await;
            }
        };
        stop.run_until_cancelled(exporting).await;
        self.export(LAST_REQUEST_TIMEOUT).await;
    }

    async fn export(&mut self, timeout: Duration) {
        let (tracer, node) = (self.tracer.clone(), self.node);
        let encoded = spawn_blocking(move || {
            let spans = tracer.take_spans();
            // Applications take the times of their spans from the clocks of their machines too.
            let (now, since_1970) = (Instant::now(), UNIX_EPOCH.elapsed().unwrap_or_default());
            (spans.len() as u64, encode(&spans, node, now, since_1970))
        });
        let Ok((count @ 1.., body)) = encoded.await else {
            return;
        };
        let request = OutboundRequest {
            url: self.url.clone(),
            headers: vec![("content-type".into(), "application/x-protobuf".into())],
            body: body.into(),
            time_limit: timeout,
        };
        let failure = match self.client.post(request).await {
            Ok(response) if (200..300).contains(&response.status) => None,
            Ok(response) => Some(format!("it answered {}", response.status)),
            Err(error) => Some(error.to_string()),
        };
        match &failure {
            None => counter!(EXPORTED).increment(count),
            Some(_) => counter!(DROPPED_SPANS, "reason" => "collector").increment(count),
        }
        match (
            std::mem::replace(&mut self.is_failing, failure.is_some()),
            failure,
        ) {
            (false, Some(reason)) => tracing::warn!(
                reason,
                "spans are dropped until the collector accepts them: tracing.otlp_endpoint must be its port for OTLP over HTTP"
            ),
            (true, None) => tracing::info!("the collector accepts spans again"),
            _ => {}
        }
    }
}
