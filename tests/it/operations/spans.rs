//! Spans that nodes send to a collector with OTLP.

use flotilla_client::{Client, ProducerRecord, TraceParent};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;

use crate::push::delivery::{QUICK, TIMEOUT, publish, read, subscription};
use crate::support::topics::{create, name};

const SAMPLED: &str = "00-0af7651916cd43dd8448eb211c80319c-00ad6b7169203331-01";
const UNSAMPLED: &str = "00-1af7651916cd43dd8448eb211c80319c-00ad6b7169203331-00";

async fn start(node_count: u64, collector: &Endpoint) -> (Cluster, Client) {
    let settings = vec![
        ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
        ("tracing.otlp_endpoint", format!("{:?}", collector.url())),
    ];
    let cluster = Cluster::start_with(ClusterOptions {
        node_count,
        settings,
    })
    .await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, node_count as u32).await;
    (cluster, client)
}

fn traced(parent: &'static str) -> ProducerRecord {
    ProducerRecord::new(name("orders"), parent).header(TraceParent::HEADER, parent)
}

fn spans(collector: &Endpoint) -> Vec<Span> {
    let accepted = collector
        .received()
        .into_iter()
        .filter(|one| one.is_accepted());
    let requests = accepted.map(|one| ExportTraceServiceRequest::decode(&*one.body).unwrap());
    let scopes = requests
        .flat_map(|one| one.resource_spans)
        .flat_map(|one| one.scope_spans);
    scopes.flat_map(|scope| scope.spans).collect()
}

/// Goal: a record that is produced, replicated, consumed, and delivered at the second attempt has one trace, which its endpoint
/// continues. Other records have no spans.
#[tokio::test(flavor = "multi_thread")]
async fn the_path_of_a_record_is_one_trace() {
    let collector = Endpoint::accepting().await;
    let (_cluster, client) = start(3, &collector).await;
    let endpoint = Endpoint::start(|request| {
        let is_first = request.text() == SAMPLED && request.header("x-kb-attempt") == "1";
        Reply::Status(if is_first { 500 } else { 200 })
    })
    .await;
    let new = subscription("billing", &name("orders"), &endpoint, &QUICK);
    client.admin().create_subscription(new).await.unwrap();
    let plain = ProducerRecord::new(name("orders"), "plain");
    publish(
        &client,
        vec![plain, traced(UNSAMPLED), traced("invalid"), traced(SAMPLED)],
    )
    .await;
    read(&client, &name("orders")).await;

    let spans = until("all spans arrive", TIMEOUT, async || {
        let spans = spans(&collector);
        let count = |name| spans.iter().filter(|span| span.name == name).count();
        let counts = ["produce orders", "replicate orders", "deliver orders"].map(count);
        (counts == [1, 1, 2] && count("consume orders") > 0).then_some(spans)
    })
    .await;
    let parent = TraceParent::parse(SAMPLED).unwrap();
    let produce = spans
        .iter()
        .find(|span| span.name == "produce orders")
        .unwrap();
    for span in &spans {
        assert_eq!(span.trace_id, parent.trace_id.get().to_be_bytes());
        assert!(span.start_time_unix_nano <= span.end_time_unix_nano);
        let offset = span
            .attributes
            .iter()
            .find(|one| one.key.ends_with("offset"));
        assert!(format!("{offset:?}").contains("IntValue(3)"), "{span:?}");
        match span.name.as_str() {
            "replicate orders" => assert_eq!(span.parent_span_id, produce.span_id),
            _ => assert_eq!(span.parent_span_id, parent.span_id.get().to_be_bytes()),
        }
    }
    for request in endpoint
        .received()
        .iter()
        .filter(|one| one.text() == SAMPLED)
    {
        let continued = TraceParent::parse(request.header(TraceParent::HEADER)).unwrap();
        let span_id = continued.span_id.get().to_be_bytes();
        let attempt = spans.iter().find(|span| span.span_id == span_id).unwrap();
        assert_eq!(attempt.name, "deliver orders");
        assert_eq!(attempt.status.is_none(), request.is_accepted());
    }
}

/// Goal: records are stored while the collector hangs, the node says that spans are missing, and later spans arrive.
#[tokio::test(flavor = "multi_thread")]
async fn producers_do_not_wait_for_the_collector() {
    let collector = Endpoint::start(|_| Reply::Hang).await;
    let (cluster, client) = start(1, &collector).await;
    let node = &cluster.nodes()[0];
    publish(&client, vec![traced(SAMPLED)]).await;
    until("an export hangs", TIMEOUT, async || {
        (collector.received_count() > 0).then_some(())
    })
    .await;
    publish(&client, vec![traced(SAMPLED); 10_000]).await;
    assert!(
        !node.log().contains("spans are dropped"),
        "the records have waited for the export"
    );

    phase("the collector is back");
    collector.decide(|_| Reply::Status(200));
    until("spans arrive", TIMEOUT, async || spans(&collector).pop()).await;
    assert!(node.log().contains("spans are dropped"));
    let metrics = get(&node.http_address(), "/metrics").await.unwrap().text();
    assert!(
        metrics.contains("flotilla_tracing_dropped_spans_total{reason=\"collector\"} 2\n"),
        "{metrics}"
    );
}
