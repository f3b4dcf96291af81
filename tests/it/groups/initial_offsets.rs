//! The initial offsets of a consumer group without committed offsets. No record that was written for the group is
//! skipped.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_client::{
    Client, GroupConfig, GroupConsumer, GroupId, Offset, OffsetSpec, PartitionIndex,
    ProducerConfig, ProducerRecord, Subscription, TopicName,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;

use crate::support::topics::{create, name};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Starts a cluster and waits until it uses the formats of this release, which all its nodes support.
async fn start(node_count: u64) -> Cluster {
    let cluster = Cluster::start(node_count).await;
    let uses_new_formats = || {
        let mut nodes = cluster.nodes().iter();
        nodes.any(|node| node.log().contains("the cluster now uses its formats"))
    };
    until("new formats are used", TIMEOUT, async || {
        uses_new_formats().then_some(())
    })
    .await;
    cluster
}

/// A member of a group that starts at the end of the log.
fn join(client: &Client, subscription: Subscription) -> GroupConsumer {
    let group = GroupId::parse("billing").unwrap();
    let config = GroupConfig {
        start: OffsetSpec::Latest,
        session_timeout: Duration::from_secs(4),
        ..GroupConfig::new(group, subscription)
    };
    client.group_consumer(config).unwrap()
}

fn orders() -> Subscription {
    Subscription::Topics(vec![name("orders")])
}

async fn produce(client: &Client, topic: &TopicName, partition: u32, values: &[&str]) {
    let producer = client.producer(ProducerConfig::default()).unwrap();
    for value in values {
        let mut record = ProducerRecord::new(topic.clone(), (*value).to_owned());
        record.partition = Some(PartitionIndex::new(partition));
        producer.send(record).await.unwrap().await.unwrap();
    }
}

/// Polls until this many partitions are assigned to the member. It has started to read them by then.
pub(super) async fn wait_for_assignment(consumer: &mut GroupConsumer, count: usize) {
    until("the member has its partitions", TIMEOUT, async || {
        consumer.poll(0).await.unwrap();
        (consumer.assignment().len() == count).then_some(())
    })
    .await;
}

/// Reads records until the value `last` arrives, and returns all values.
async fn read_until(consumer: &mut GroupConsumer, last: &str) -> BTreeSet<String> {
    let mut values = BTreeSet::new();
    let reading = async {
        while !values.contains(last) {
            for record in consumer.poll(100).await.unwrap() {
                let value = record.value.unwrap();
                values.insert(String::from_utf8(value.to_vec()).unwrap());
            }
        }
    };
    let read = tokio::time::timeout(TIMEOUT, reading).await;
    assert!(read.is_ok(), "{last} has not come, only {values:?}");
    values
}

fn set(values: &[&str]) -> BTreeSet<String> {
    values.iter().map(|value| (*value).to_owned()).collect()
}

/// Goal: a member ends before its first offset commit. The next member reads the records that were written while the
/// group had no members.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_skipped_when_a_member_ends_before_its_first_commit() {
    let cluster = start(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    produce(&client, &topic, 0, &["before"]).await;

    let mut first = join(&client, orders());
    wait_for_assignment(&mut first, 1).await;
    phase("the member ends without a word");
    drop(first);
    produce(&client, &topic, 0, &["while away 1", "while away 2"]).await;

    let mut second = join(&client, orders());
    let values = read_until(&mut second, "while away 2").await;
    assert_eq!(values, set(&["while away 1", "while away 2"]));
}

/// Goal: new partitions, and new topics that match a pattern, are read from their first record, even if the group
/// started at the end of the log.
#[tokio::test(flavor = "multi_thread")]
async fn partitions_created_later_are_read_from_their_start() {
    let cluster = start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 2, 3).await;
    produce(&client, &topic, 0, &["before"]).await;
    let mut consumer = join(&client, Subscription::Pattern("orders.*".to_owned()));
    wait_for_assignment(&mut consumer, 2).await;

    phase("add partitions, and write to one at once");
    let admin = client.admin();
    admin.add_partitions(&topic, 4).await.unwrap();
    // A new client, which has no cached metadata of the topic.
    let writer = cluster.client().await;
    produce(&writer, &topic, 3, &["new 1", "new 2", "new 3"]).await;
    let values = read_until(&mut consumer, "new 3").await;
    assert_eq!(values, set(&["new 1", "new 2", "new 3"]));

    phase("a topic is created while the group is away");
    consumer.close().await.unwrap();
    let later = name("orders.eu");
    create(&client, &later, 1, 3).await;
    produce(&client, &later, 0, &["eu 1", "eu 2"]).await;
    let mut consumer = join(&client, Subscription::Pattern("orders.*".to_owned()));
    let values = read_until(&mut consumer, "eu 2").await;
    assert_eq!(values, set(&["eu 1", "eu 2"]));
}

/// Goal: records are deleted before a group has read them. The group continues at the first remaining record and
/// reports the number of missed records, which the cluster counts.
#[tokio::test(flavor = "multi_thread")]
async fn group_behind_the_log_start_resumes_and_reports_missed_records() {
    let cluster = start(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 2, 1).await;
    let mut consumer = join(&client, orders());
    wait_for_assignment(&mut consumer, 2).await;
    consumer.close().await.unwrap();

    phase("records come and go while the group is away");
    let partition = PartitionIndex::new(1);
    produce(&client, &topic, 0, &["kept"]).await;
    produce(&client, &topic, 1, &["1", "2", "3", "4"]).await;
    let admin = client.admin();
    let deleted = admin.delete_records(&topic, partition, Some(Offset::new(3)));
    deleted.await.unwrap();

    let mut consumer = join(&client, orders());
    let mut values = read_until(&mut consumer, "4").await;
    if !values.contains("kept") {
        values.extend(read_until(&mut consumer, "kept").await);
    }
    assert_eq!(values, set(&["4", "kept"]));
    let missed = consumer.take_missed();
    assert_eq!(missed.len(), 1, "{missed:?}");
    assert_eq!(
        (missed[0].name.partition, missed[0].count()),
        (partition, 3)
    );
    assert!(consumer.take_missed().is_empty());
    consumer.close().await.unwrap();

    let address = cluster.nodes()[0].http_address();
    let metrics = get(&address, "/metrics").await.unwrap().text();
    let counted = "flotilla_broker_group_missed_records_total{group=\"billing\"} 3";
    assert!(metrics.contains(counted), "{metrics}");
}
