//! The records of producers without idempotence keep their order while the leader has no majority.

use std::ops::Range;

use flotilla_client::{ApiError, ErrorCode};
use flotilla_harness::cluster::Node;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::{partition_of, wait_for_leader};
use flotilla_harness::text::{TextConnection, publication};
use flotilla_protocol::v1;
use futures::channel::mpsc;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use tonic::Streaming;

use crate::kafka::protocol::{Connection, batch, encode, framed, produce, start};
use crate::push::delivery::read;
use crate::support::raw_api::{RawNode, record_request};
use crate::support::topics::{FIRST, create, name};

const VERSION: i16 = 9;
const LONG_MS: u32 = 30_000;
const SHORT_MS: u32 = 100;
/// Longer than the lease of a leader.
const LEASE_MS: u32 = 900;
const RECORD_COUNT: u32 = 12;

/// Sends numbered records without waiting for responses.
struct Writer {
    label: String,
    transport: Transport,
}

enum Transport {
    Grpc {
        requests: mpsc::UnboundedSender<v1::ProduceRequest>,
        responses: Box<Streaming<v1::ProduceResponse>>,
    },
    Kafka(Connection),
}

impl Writer {
    /// One writer for each way to the leader.
    async fn all(label: &str, leader: &Node, other: &Node) -> [Self; 3] {
        let kafka = Connection::open(&leader.kafka_address()).await;
        let writers = [
            ("direct", Transport::grpc(leader).await),
            ("forwarded", Transport::grpc(other).await),
            ("kafka", Transport::Kafka(kafka)),
        ];
        writers.map(|(way, transport)| Self {
            label: format!("{label}-{way}"),
            transport,
        })
    }

    /// The first of the records has the given timeout.
    async fn send(&mut self, numbers: Range<u32>, first_timeout_ms: u32) {
        let mut timeout_ms = first_timeout_ms;
        let mut frames = Vec::new();
        for number in numbers {
            let value = format!("{} {number}", self.label);
            if let Transport::Grpc { requests, .. } = &self.transport {
                let request = v1::ProduceRequest {
                    correlation_id: number.into(),
                    timeout_ms,
                    ..record_request(&name("orders"), FIRST, value)
                };
                requests.unbounded_send(request).unwrap();
            } else {
                let request = produce(&MetadataResponseTopic::default(), VERSION, batch(&value));
                let request = request.with_timeout_ms(timeout_ms.try_into().unwrap());
                frames.extend(framed(&encode(VERSION, &request)));
            }
            timeout_ms = LONG_MS;
        }
        if let Transport::Kafka(connection) = &mut self.transport {
            connection.send(&frames).await;
        }
    }

    /// Reads responses, and returns the number of stored records. None may follow a failed one.
    async fn stored_of(&mut self, count: u32) -> u32 {
        let mut stored = 0;
        for number in 0..count {
            let is_stored = match &mut self.transport {
                Transport::Grpc { responses, .. } => {
                    let response = responses.message().await.unwrap().unwrap();
                    let error = response.error.map(ApiError::from);
                    assert!(error.iter().all(|error| error.code.is_retryable()));
                    error.is_none()
                }
                Transport::Kafka(connection) => {
                    let response = connection.response::<ProduceRequest>(VERSION).await;
                    response.unwrap().responses[0].partition_responses[0].error_code == 0
                }
            };
            let label = &self.label;
            assert!(!is_stored || stored == number, "{label} {number} overtook");
            stored += u32::from(is_stored);
        }
        stored
    }
}

impl Transport {
    async fn grpc(node: &Node) -> Self {
        let (requests, outgoing) = mpsc::unbounded();
        let responses = RawNode::of(node).producer().produce_stream(outgoing).await;
        Self::Grpc {
            requests,
            responses: Box::new(responses.unwrap().into_inner()),
        }
    }
}

/// Goal: while the lease of the leader has expired, batches wait and are then stored in order. If one cannot wait any
/// longer, those behind it are refused, and the retries are stored in order.
#[tokio::test(flavor = "multi_thread")]
async fn pipelined_records_keep_their_order() {
    let mut cluster = start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    // With two replicas, the third node can forward while the leader has no majority.
    create(&client, &topic, 1, 2).await;
    let leader = wait_for_leader(&client, &topic, FIRST).await;
    let described = client.admin().describe_cluster().await.unwrap();
    let replicas = &partition_of(&described, &topic, FIRST).unwrap().replicas;
    let others = cluster.nodes().iter().map(Node::id);
    let (follower, other): (Vec<_>, Vec<_>) = others
        .filter(|id| *id != leader)
        .partition(|id| replicas.iter().any(|replica| replica.node == *id));
    let (leading, other) = (cluster.node(leader), cluster.node(other[0]));
    let mut patient = Writer::all("patient", leading, other).await;
    let mut hasty = Writer::all("hasty", leading, other).await;
    let mut text = TextConnection::open(&leading.text_address()).await.unwrap();
    let raw = RawNode::of(leading);
    for writer in patient.iter_mut().chain(&mut hasty) {
        writer.send(0..1, LONG_MS).await;
        assert_eq!(writer.stored_of(1).await, 1);
    }
    text.ask(publication("orders", b"text 0")).await.unwrap();

    phase("the follower pauses, and batches enter the log until the lease expires");
    cluster.node_mut(follower[0]).pause();
    for writer in &mut patient {
        writer.send(1..2, LONG_MS).await;
    }
    let probe = v1::ProduceRequest {
        timeout_ms: LEASE_MS,
        ..record_request(&topic, FIRST, "probe 0")
    };
    let error = raw.produce(probe).await.unwrap_err();
    assert!(error.code.is_retryable() && error.code != ErrorCode::NotLeader);

    phase("later batches wait, unless they are behind one that has timed out");
    for writer in &mut patient {
        writer.send(2..RECORD_COUNT, LONG_MS).await;
    }
    for number in 1..RECORD_COUNT {
        let command = publication("orders", format!("text {number}").as_bytes());
        text.writer.write(command).await.unwrap();
    }
    for writer in &mut hasty {
        writer.send(1..RECORD_COUNT, SHORT_MS).await;
    }
    for writer in &mut hasty {
        assert_eq!(writer.stored_of(RECORD_COUNT - 1).await, 0);
        writer.send(1..RECORD_COUNT, LONG_MS).await;
    }

    phase("the follower resumes");
    cluster.node_mut(follower[0]).resume();
    let mut stored = Vec::new();
    for writer in patient.iter_mut().chain(&mut hasty) {
        let count = 1 + writer.stored_of(RECORD_COUNT - 1).await;
        stored.push((writer.label.as_str(), count));
    }
    for _ in 1..RECORD_COUNT {
        assert!(text.reader.line().await.unwrap().starts_with("OK"));
    }
    stored.push(("text", RECORD_COUNT));
    let has_same_leader = wait_for_leader(&client, &topic, FIRST).await == leader;
    let records = read(&client, &topic).await;
    for (label, count) in stored {
        assert!(
            count == RECORD_COUNT || !has_same_leader,
            "{label}: {count}"
        );
        let mut numbers: Vec<u32> = Vec::new();
        for record in &records {
            let value = str::from_utf8(record.value.as_ref().unwrap()).unwrap();
            let (writer, number) = value.split_once(' ').unwrap();
            let number = number.parse().unwrap();
            // A batch that has timed out may be stored twice.
            if writer == label && !numbers.contains(&number) {
                numbers.push(number);
            }
        }
        assert!(numbers.len() >= count as usize, "{label}: {numbers:?}");
        let in_order = numbers.iter().zip(0..).all(|(found, next)| *found == next);
        assert!(in_order, "{label}: {numbers:?}");
    }
}
