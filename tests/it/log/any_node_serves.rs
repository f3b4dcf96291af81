//! Clients can send any request to any node.

use std::time::Duration;

use flotilla_client::{ErrorCode, Offset, OffsetSpec, PartitionIndex, ProducerConfig};
use flotilla_harness::cluster::{Cluster, ClusterOptions, next_port};
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_for_leader;
use flotilla_harness::workload::{Writing, read_whole, write};
use flotilla_protocol::v1;
use futures::StreamExt;

use crate::support::raw_api::{RawNode, record_request};
use crate::support::topics::{FIRST, create, name};

const PARTITION_COUNT: u32 = 6;

fn partitions() -> impl Iterator<Item = PartitionIndex> {
    (0..PARTITION_COUNT).map(PartitionIndex::new)
}

/// Goal: every node accepts and returns records of every partition, even if it has no replica of the partition.
#[tokio::test(flavor = "multi_thread")]
async fn every_node_produces_to_and_fetches_from_every_partition() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let nodes: Vec<_> = cluster.nodes().iter().map(RawNode::of).collect();
    for replication_factor in [1, 3] {
        let topic = name(&format!("replicated-{replication_factor}"));
        create(&client, &topic, PARTITION_COUNT, replication_factor).await;

        phase(format_args!(
            "write to each partition of {topic} through each node"
        ));
        for partition in partitions() {
            for (place, node) in nodes.iter().enumerate() {
                let request = record_request(&topic, partition, format!("{partition}-{place}"));
                let stored = node.produce(request).await.unwrap();
                assert_eq!(stored.partition, partition.get());
                assert_eq!(stored.base_offset, place as u64);
            }
        }
        phase("read each partition through each node");
        for partition in partitions() {
            for node in &nodes {
                let records = node
                    .read(&topic, partition, OffsetSpec::Earliest)
                    .await
                    .unwrap();
                let values: Vec<_> = records
                    .into_iter()
                    .map(|record| record.value.unwrap())
                    .collect();
                let expected: Vec<_> = (0..3).map(|place| format!("{partition}-{place}")).collect();
                assert_eq!(values, expected);
            }
        }
    }
}

/// Goal: one produce stream through one node reaches all partitions, and an acknowledged record can be read from every
/// node immediately.
#[tokio::test(flavor = "multi_thread")]
async fn a_stream_through_one_node_reaches_all_partitions() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, PARTITION_COUNT, 1).await;
    let nodes: Vec<_> = cluster.nodes().iter().map(RawNode::of).collect();

    phase("send a request per partition, and one that is refused in between");
    let mut requests: Vec<_> = partitions()
        .map(|partition| record_request(&topic, partition, "here"))
        .collect();
    requests.insert(3, record_request(&name("missing"), FIRST, "nowhere"));
    let requests: Vec<_> = (1..)
        .zip(requests)
        .map(|(correlation_id, request)| v1::ProduceRequest {
            correlation_id,
            ..request
        })
        .collect();
    let refused = requests[3].correlation_id;
    let mut left: Vec<_> = requests
        .iter()
        .map(|request| request.correlation_id)
        .collect();
    let stream = futures::stream::iter(requests);
    let responses = nodes[0].producer().produce_stream(stream).await.unwrap();
    let mut responses = responses.into_inner();
    while let Some(response) = responses.message().await.unwrap() {
        left.retain(|id| *id != response.correlation_id);
        let code = response.error.map(|error| error.code());
        let expected = (response.correlation_id == refused).then_some(v1::ErrorCode::UnknownTopic);
        assert_eq!(code, expected);
        if code.is_none() {
            let partition = PartitionIndex::new(response.partition);
            for node in &nodes {
                let found = node.read(&topic, partition, OffsetSpec::Earliest).await;
                assert_eq!(found.unwrap().len(), 1);
            }
        }
    }
    assert_eq!(left, [0; 0], "every request is answered");
}

/// Goal: if a client cannot reach the advertised addresses of the nodes, it sends its requests through the bootstrap
/// addresses.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_reaches_no_leader_goes_through_another_node() {
    let nowhere = format!("\"127.0.0.1:{}\"", next_port());
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 3,
        settings: vec![("advertise.client", nowhere)],
    })
    .await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, PARTITION_COUNT, 1).await;
    let writing = Writing {
        topic: topic.clone(),
        producer: 1,
        record_count: 1_000,
        value_bytes: 100,
        key_count: 10,
    };
    let written = write(&client, &writing, ProducerConfig::default(), |_| ()).await;
    let mut history = written.unwrap();
    assert_eq!(history.acknowledged_count(), 1_000);
    for reading in read_whole(&client, &topic).await.unwrap() {
        history.note_reading(reading);
    }
    history.assert_promise_kept();
}

/// Goal: a request that must not be forwarded is refused with the address of the leader.
#[tokio::test(flavor = "multi_thread")]
async fn request_without_forwarding_gets_the_leader_in_its_error() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let leader = wait_for_leader(&client, &topic, FIRST).await;
    let request = v1::ProduceRequest {
        no_forward: true,
        ..record_request(&topic, FIRST, "only by the leader")
    };
    for node in cluster.nodes().iter().filter(|node| node.id() != leader) {
        let refused = RawNode::of(node)
            .produce(request.clone())
            .await
            .unwrap_err();
        assert_eq!(refused.code, ErrorCode::NotLeader);
        let hint = refused.leader().expect("a settled group knows its leader");
        assert_eq!(hint.node, leader);
        assert_eq!(hint.client_address, cluster.node(leader).client_address());
    }
    let stored = RawNode::of(cluster.node(leader))
        .produce(request)
        .await
        .unwrap();
    assert_eq!(Offset::new(stored.base_offset), Offset::ZERO);
}

/// Goal: after a pause in which its pipeline has ended, a stream still knows the outcome of the previous batch.
#[tokio::test(flavor = "multi_thread")]
async fn stream_continues_in_order_after_a_pause() {
    const PAUSE: Duration = Duration::from_secs(3);
    let cluster = Cluster::start(1).await;
    let topic = name("orders");
    create(&cluster.client().await, &topic, 1, 1).await;
    let requests = [false, true].map(|after_previous| v1::ProduceRequest {
        after_previous: Some(after_previous),
        ..record_request(&topic, FIRST, "x")
    });
    let stream = futures::stream::iter(requests).then(|request| async move {
        if request.after_previous() {
            // The pause is the input of this test. A client cannot observe the end of a pipeline.
            tokio::time::sleep(PAUSE).await;
        }
        request
    });
    let node = RawNode::of(&cluster.nodes()[0]);
    let mut responses = node
        .producer()
        .produce_stream(stream)
        .await
        .unwrap()
        .into_inner();
    for offset in 0..2 {
        let response = responses.message().await.unwrap().unwrap();
        assert_eq!((response.error, response.base_offset), (None, offset));
    }
}
