//! A record with a message ID is stored once, even if several clients send it several times.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use flotilla_client::{
    Client, ClientConfig, ErrorCode, NewTopic, OffsetSpec, PartitionIndex, ProducerRecord,
    Publication, Published, TopicName,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_for_leader;
use flotilla_protocol::ErrorReason;
use futures::future::join_all;

use crate::support::raw_api::RawNode;
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(20);

fn publication(topic: &TopicName, id: &str) -> Publication {
    let value = format!("the value of {id}");
    Publication::new(ProducerRecord::new(topic.clone(), value)).message_id(id)
}

fn publications(topic: &TopicName, ids: &[String]) -> Vec<Publication> {
    ids.iter().map(|id| publication(topic, id)).collect()
}

fn ids(count: usize) -> Vec<String> {
    (0..count)
        .map(|number| format!("message-{number}"))
        .collect()
}

async fn publish(client: &Client, topic: &TopicName, ids: &[String]) -> Vec<Published> {
    let outcomes = client.publish(publications(topic, ids)).await;
    let places = outcomes.into_iter().collect::<Result<_, _>>();
    places.expect("every record is stored or was")
}

/// Number of stored copies of each value.
async fn stored(cluster: &Cluster, topic: &TopicName, partitions: u32) -> BTreeMap<Bytes, usize> {
    let node = cluster.nodes().iter().find(|node| node.is_running());
    let node = RawNode::of(node.unwrap());
    let mut stored = BTreeMap::new();
    for partition in (0..partitions).map(PartitionIndex::new) {
        let records = node.read(topic, partition, OffsetSpec::Earliest).await;
        for record in records.unwrap() {
            *stored.entry(record.value.unwrap()).or_default() += 1;
        }
    }
    stored
}

/// Goal: a message that is sent again is not stored again, even after leaders or all nodes were killed. The response
/// contains its original partition and offset.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_is_stored_once_through_failovers_and_restarts() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;
    let ids = ids(300);

    phase("publish, and publish again");
    let first = publish(&client, &topic, &ids).await;
    assert!(first.iter().all(|published| !published.duplicate));
    let again = publish(&client, &topic, &ids).await;
    let as_duplicates = |published: &[Published]| -> Vec<_> {
        let duplicate = |one: &Published| Published {
            duplicate: true,
            ..*one
        };
        published.iter().map(duplicate).collect()
    };
    assert_eq!(again, as_duplicates(&first));

    phase("kill the leader of a partition, and publish half of it with something new");
    let leader = wait_for_leader(&client, &topic, FIRST).await;
    cluster.node_mut(leader).kill();
    let mixed: Vec<_> = ids
        .iter()
        .step_by(2)
        .cloned()
        .chain(["new".to_owned()])
        .collect();
    let responses = publish(&client, &topic, &mixed).await;
    let (new, known) = responses.split_last().unwrap();
    assert!(!new.duplicate);
    let expected: Vec<_> = as_duplicates(&first).into_iter().step_by(2).collect();
    assert_eq!(known, expected);

    phase("kill all nodes, start them, and publish everything once more");
    cluster.kill_all();
    cluster.start_all().await;
    let again = publish(&client, &topic, &ids).await;
    assert_eq!(again, as_duplicates(&first));
    let stored = stored(&cluster, &topic, 3).await;
    assert_eq!(stored.len(), 301);
    assert!(stored.values().all(|count| *count == 1), "{stored:?}");
}

/// Goal: when many clients send the same messages through different nodes at the same time, all get the same partition
/// and offset for each message.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_publishes_of_one_id_store_one_record() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 2, 3).await;
    let ids = ids(60);
    let publishers = (0..9).map(|number| {
        let node = &cluster.nodes()[number % 3];
        let config = ClientConfig::new([node.client_address()]);
        let (topic, ids) = (topic.clone(), ids.clone());
        async move {
            let client = Client::connect(config).await.unwrap();
            let mut places = Vec::new();
            for part in ids.chunks(7) {
                places.extend(publish(&client, &topic, part).await);
            }
            places
        }
    });
    let responses = join_all(publishers).await;
    for number in 0..ids.len() {
        let places: BTreeSet<_> = responses
            .iter()
            .map(|places| (places[number].partition, places[number].offset))
            .collect();
        assert_eq!(places.len(), 1, "{} has one place: {places:?}", ids[number]);
        let firsts = responses.iter().filter(|places| !places[number].duplicate);
        assert!(firsts.count() <= 1);
    }
    let stored = stored(&cluster, &topic, 2).await;
    assert_eq!(stored.len(), ids.len());
    assert!(stored.values().all(|count| *count == 1), "{stored:?}");
}

/// Goal: a message ID is remembered for the deduplication window of its topic, and not at all if the window is 0.
#[tokio::test(flavor = "multi_thread")]
async fn message_id_expires_after_the_deduplication_window() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let (short, never) = (name("short"), name("never"));
    for (topic, window) in [(&short, "1000"), (&never, "0")] {
        let new = NewTopic::new(topic.clone()).config("deduplication_window_ms", window);
        client.admin().create_topic_retrying(new).await.unwrap();
    }
    let one = ids(1);
    assert!(!publish(&client, &short, &one).await[0].duplicate);
    assert!(publish(&client, &short, &one).await[0].duplicate);
    until("the id is forgotten", TIMEOUT, async || {
        let published = publish(&client, &short, &one).await[0];
        (!published.duplicate).then_some(())
    })
    .await;
    for _ in 0..3 {
        assert!(!publish(&client, &never, &one).await[0].duplicate);
    }
    assert_eq!(stored(&cluster, &short, 1).await.values().sum::<usize>(), 2);
    assert_eq!(stored(&cluster, &never, 1).await.values().sum::<usize>(), 3);
}

/// Goal: an invalid record is refused individually, and the others are stored.
#[tokio::test(flavor = "multi_thread")]
async fn refused_record_does_not_affect_the_others() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    let new = NewTopic::new(topic.clone()).config("max_record_bytes", "100");
    client.admin().create_topic_retrying(new).await.unwrap();
    let sized = |bytes: usize, id: &str| {
        let record = ProducerRecord::new(topic.clone(), vec![b'x'; bytes]).key("k");
        Publication::new(record).message_id(id)
    };
    let outcomes = client
        .publish(vec![
            sized(10, "a"),
            sized(200, "b"),
            sized(11, "c"),
            sized(10, "a"),
            sized(12, &"d".repeat(257)),
            sized(13, ""),
        ])
        .await;
    let brief: Vec<_> = outcomes
        .iter()
        .map(|outcome| match outcome {
            Ok(published) => Ok((published.offset.get(), published.duplicate)),
            Err(error) => Err(error.code()),
        })
        .collect();
    assert_eq!(
        brief,
        [
            Ok((0, false)),
            Err(ErrorCode::BatchTooLarge),
            Ok((1, false)),
            Ok((0, true)),
            Err(ErrorCode::InvalidArgument),
            Err(ErrorCode::InvalidArgument),
        ]
    );
}

/// Goal: a node without memory for further ids refuses them, still recognises the others, and recovers when they expire.
#[tokio::test(flavor = "multi_thread")]
async fn ids_beyond_the_memory_budget_are_refused_and_reported() {
    let settings = vec![
        ("broker.deduplication_memory_bytes", "1048576".to_owned()),
        ("broker.retention_check_ms", "100".to_owned()),
    ];
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings,
    })
    .await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let ids = ids(40_000);

    phase("publish until an id is refused");
    let mut refusal = None;
    for some in ids.chunks(1_000) {
        let outcomes = client.publish(publications(&topic, some)).await;
        refusal = outcomes.into_iter().find_map(Result::err);
        if refusal.is_some() {
            break;
        }
    }
    let refusal = refusal.unwrap();
    assert_eq!(refusal.code(), ErrorCode::Overloaded);
    assert_eq!(refusal.reason(), Some(ErrorReason::MessageIdsFull));
    assert!(publish(&client, &topic, &ids[..1]).await[0].duplicate);
    let bootstrap = cluster.nodes()[0].client_address();
    until("doctor names the topic", TIMEOUT, async || {
        let findings = flotilla(&["doctor", "--bootstrap", &bootstrap], "")
            .await
            .stdout;
        (findings.contains("topic orders has the most") && findings.contains("are refused"))
            .then_some(())
    })
    .await;

    phase("shorten the window");
    let set = BTreeMap::from([("deduplication_window_ms".to_owned(), "1000".to_owned())]);
    client
        .admin()
        .alter_topic(&topic, set, Vec::new())
        .await
        .unwrap();
    until("a new id is accepted", TIMEOUT, async || {
        client.publish_one(publication(&topic, "new")).await.ok()
    })
    .await;
}
