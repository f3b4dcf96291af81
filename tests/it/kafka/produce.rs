//! Produce requests with batches for several partitions.

use bytes::Bytes;
use flotilla_harness::phase::phase;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::PartitionProduceData;
use kafka_protocol::messages::{CreateTopicsRequest, ProduceRequest};

use crate::kafka::protocol::{Connection, batch, encode, framed, produce, start, topic_name};

const VERSION: i16 = 9;
const PARTITIONS: i32 = 24;
const MESSAGE_TOO_LARGE: i16 = 10;

fn request_for(indexes: impl Iterator<Item = i32>, records: &Bytes) -> ProduceRequest {
    let partitions = indexes.map(|index| {
        PartitionProduceData::default()
            .with_index(index)
            .with_records(Some(records.clone()))
    });
    let mut request = produce(&MetadataResponseTopic::default(), VERSION, Bytes::new());
    request.topic_data[0].partition_data = partitions.collect();
    request.with_timeout_ms(60_000)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_partition_of_a_request_has_its_own_outcome() {
    let cluster = start(1).await;
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let topic = CreatableTopic::default()
        .with_name(topic_name("orders"))
        .with_num_partitions(PARTITIONS)
        .with_replication_factor(1);
    let create = CreateTopicsRequest::default().with_topics(vec![topic]);
    assert_eq!(connection.ask(7, &create).await.topics[0].error_code, 0);

    phase("pipelined requests, each with one partition that does not exist");
    let request = request_for((0..=PARTITIONS).rev(), &batch("record"));
    let frames = framed(&encode(VERSION, &request)).repeat(5);
    connection.send(&frames).await;
    for offset in 0..5 {
        let response = connection
            .response::<ProduceRequest>(VERSION)
            .await
            .unwrap();
        let partitions = &response.responses[0].partition_responses;
        assert_eq!(partitions.len(), PARTITIONS as usize + 1);
        assert_ne!(partitions[0].error_code, 0);
        for (stored, index) in partitions[1..].iter().zip((0..PARTITIONS).rev()) {
            let outcome = (stored.index, stored.error_code, stored.base_offset);
            assert_eq!(outcome, (index, 0, offset), "{stored:?}");
        }
    }

    phase("a batch that no message of gRPC could carry");
    let mut huge = batch("record").to_vec();
    huge.resize(17 << 20, 0);
    let response = connection
        .ask(VERSION, &request_for(0..1, &Bytes::from(huge)))
        .await;
    let refused = &response.responses[0].partition_responses[0];
    assert_eq!(refused.error_code, MESSAGE_TOO_LARGE, "{refused:?}");
}
