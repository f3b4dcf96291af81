//! Idempotent producers continue after a partition has forgotten them.

use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::{BatchBuilder, BatchProducer, Compression};
use flotilla_client::{ErrorCode, NodeId, Offset, ProducerConfig, ProducerRecord};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_protocol::v1;
use flotilla_types::{ProducerEpoch, ProducerId, Sequence, Timestamp};
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use tokio::time::timeout;

use crate::kafka::protocol::{Connection, encode, framed, produce, start};
use crate::push::delivery::read;
use crate::support::raw_api::{RawNode, batch_request};
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(30);
const VERSION: i16 = 9;
const CORRUPT_MESSAGE: i16 = 2;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;

/// A batch with one record.
pub(crate) fn numbered(producer: u64, epoch: u16, sequence: u32) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    let timestamp = Timestamp::from_millis(1_700_000_000_000);
    builder.push(timestamp, None, Some(b"value"), &[]).unwrap();
    let batch = builder.build(Some(BatchProducer {
        id: ProducerId::new(1_000_000 + producer),
        epoch: ProducerEpoch::new(epoch),
        base_sequence: Sequence::new(sequence),
    }));
    batch.unwrap().as_bytes().clone()
}

/// Sends the batches to `orders/0` at once. Returns the error code, the offset and the log start offset of each.
pub(crate) async fn send(connection: &mut Connection, batches: &[Bytes]) -> Vec<(i16, i64, i64)> {
    let request =
        |batch: &Bytes| produce(&MetadataResponseTopic::default(), VERSION, batch.clone());
    let frames = batches.iter().map(request);
    let frames = frames.flat_map(|request| framed(&encode(VERSION, &request)));
    connection.send(&frames.collect::<Vec<_>>()).await;
    let mut outcomes = Vec::new();
    for _ in batches {
        let response = connection
            .response::<ProduceRequest>(VERSION)
            .await
            .unwrap();
        let one = &response.responses[0].partition_responses[0];
        outcomes.push((one.error_code, one.base_offset, one.log_start_offset));
    }
    outcomes
}

/// Goal: Kafka's producers continue with any sequence, and ours continue without a loss or a duplicate.
#[tokio::test(flavor = "multi_thread")]
async fn forgotten_producers_continue() {
    let mut cluster = start(1).await;
    let client = cluster.client().await;
    let (topic, node) = (name("orders"), NodeId::new(1));
    create(&client, &topic, 1, 1).await;
    let mut kafka = Connection::open(&cluster.node(node).kafka_address()).await;

    phase("a Kafka producer starts at any sequence, and must then continue from there");
    until("the format level is raised", TIMEOUT, async || {
        (send(&mut kafka, &[numbered(1, 3, 7)]).await == [(0, 0, 0)]).then_some(())
    })
    .await;
    let admin = client.admin();
    let deleted = admin.delete_records(&topic, FIRST, Some(Offset::new(1)));
    deleted.await.unwrap();
    let batches = [(3, 7), (3, 8), (3, 6), (4, 9), (4, 0)];
    let batches = batches.map(|(epoch, sequence)| numbered(1, epoch, sequence));
    let out_of_order = (OUT_OF_ORDER_SEQUENCE_NUMBER, -1, -1);
    assert_eq!(
        send(&mut kafka, &batches).await,
        [(0, 0, 1), (0, 1, 1), out_of_order, out_of_order, (0, 2, 1)]
    );

    phase("its second batch does not take the place of a first one that will be retried");
    let batches = [numbered(2, 0, 0), numbered(2, 0, 1)];
    let mut damaged = batches[0].to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    assert_eq!(
        send(&mut kafka, &[damaged.into(), batches[1].clone()]).await,
        [(CORRUPT_MESSAGE, -1, -1), (NOT_LEADER_OR_FOLLOWER, -1, -1)]
    );
    assert_eq!(send(&mut kafka, &batches).await, [(0, 3, 1), (0, 4, 1)]);

    phase("over gRPC, only a retry that cannot have been stored starts at any sequence");
    let raw = RawNode::of(cluster.node(node));
    let attempt = async |sequence, first_sent_ms_ago| {
        let request = v1::ProduceRequest {
            first_sent_ms_ago,
            ..batch_request(&topic, numbered(3, 0, sequence))
        };
        let response = raw.produce(request).await.map_err(|error| error.code);
        response.map(|response| (response.base_offset, response.duplicate))
    };
    let unknown = Err(ErrorCode::UnknownProducer);
    assert_eq!(attempt(7, None).await, unknown);
    assert_eq!(attempt(0, Some(u64::MAX)).await, unknown);
    assert_eq!(attempt(7, Some(1_000)).await, Ok((5, false)));
    assert_eq!(attempt(7, Some(u64::MAX)).await, Ok((5, true)));

    phase("our producer continues in a topic that is created again");
    let config = ProducerConfig {
        request_timeout: Duration::from_millis(100),
        ..ProducerConfig::default()
    };
    let producer = client.producer(config).unwrap();
    let record = |value| ProducerRecord::new(topic.clone(), value);
    producer.send(record("old")).await.unwrap().await.unwrap();
    for is_in_doubt in [false, true] {
        admin.delete_topic(&topic).await.unwrap();
        create(&client, &topic, 1, 1).await;
        if is_in_doubt {
            cluster.node_mut(node).pause();
        }
        let first = producer.send(record("first")).await.unwrap();
        let mut first = Box::pin(first.into_future());
        if is_in_doubt {
            // The first attempt ends without a response.
            assert!(
                timeout(Duration::from_millis(600), &mut first)
                    .await
                    .is_err()
            );
            cluster.node_mut(node).resume();
        }
        let second = producer.send(record("second")).await.unwrap();
        first.await.unwrap();
        second.await.unwrap();
        let records = read(&client, &topic).await.into_iter();
        let values: Vec<_> = records.map(|record| record.value.unwrap()).collect();
        assert_eq!(values, ["first", "second"]);
    }
}
