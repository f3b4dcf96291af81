//! Data directories of earlier releases can be opened without loss.
//!
//! `samples` contains a small data directory for each data format, written by a release with this format: the topic
//! `orders` with 1,200 keyed records in 2 partitions, the topic `payments` with 3,000, a schema, a key, and a group
//! that has read 100.

use std::path::Path;
use std::process::Command;

use flotilla_client::{
    ConsumerConfig, ConsumerRecord, GroupId, NodeId, OffsetSpec, TopicName, Until,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node};

use crate::kafka::security::scram;
use crate::security::access::Guarded;
use crate::support::topics::name;

const FORMAT_4: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/it/samples/format-4.tar.gz");

fn unpack(sample: &str, into: &Path) {
    let mut tar = Command::new("tar");
    tar.args(["-xzf", sample, "-C"]).arg(into);
    assert!(tar.status().unwrap().success());
}

async fn read_all(cluster: &Cluster, topic: &TopicName) -> Vec<ConsumerRecord> {
    let config = ConsumerConfig {
        until: Until::HighWatermark,
        ..ConsumerConfig::default()
    };
    let mut consumer = cluster.client().await.consumer(config).unwrap();
    let assigned = consumer.assign_topic(topic, OffsetSpec::Earliest).await;
    assigned.unwrap();
    let mut all = Vec::new();
    loop {
        let records = consumer.poll(1_000).await.unwrap();
        if records.is_empty() {
            return all;
        }
        all.extend(records);
    }
}

fn text(bytes: Option<&bytes::Bytes>) -> String {
    String::from_utf8(bytes.unwrap().to_vec()).unwrap()
}

/// Goal: a node of this release can use the data directory of an earlier release, even after a restart.
#[tokio::test(flavor = "multi_thread")]
async fn data_format_4_opens_whole() {
    let options = ClusterOptions {
        node_count: 1,
        settings: Vec::new(),
    };
    let put_sample = |node: &mut Node| unpack(FORMAT_4, node.data_dir().parent().unwrap());
    let mut cluster = Cluster::start_prepared(options, put_sample).await;
    for _ in 0..2 {
        let mut orders = read_all(&cluster, &name("orders")).await;
        assert_eq!(orders.len(), 1_200);
        let number = |record: &ConsumerRecord| -> u64 {
            let value = text(record.value.as_ref());
            value.strip_prefix("order ").unwrap().parse().unwrap()
        };
        orders.sort_by_key(number);
        for (expected, record) in (0..).zip(&orders) {
            assert_eq!(number(record), expected);
            let customer = format!("customer-{}", expected % 7);
            assert_eq!(text(record.key.as_ref()), customer);
        }
        let payments = read_all(&cluster, &name("payments")).await;
        let values = payments.iter().map(|record| text(record.value.as_ref()));
        assert!(values.eq((0..3_000).map(|number| number.to_string())));
        assert!(payments.iter().all(|record| record.headers.len() == 1));

        let client = cluster.client().await;
        let admin = client.admin();
        let group = GroupId::parse("billing").unwrap();
        let committed = admin.committed_offsets(&group, &[]).await.unwrap();
        assert_eq!(committed[0].offset.get(), 100);
        assert_eq!(admin.list_keys().await.unwrap().len(), 1);
        cluster.node_mut(NodeId::new(1)).kill();
        cluster.start_all().await;
    }
}

/// Goal: a key of an earlier release cannot be used with SCRAM, and the refusal says what works.
#[tokio::test(flavor = "multi_thread")]
async fn scram_with_an_old_key_fails_and_recommends_plain() {
    let mut guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    guarded.cluster.kill_all();
    let data = guarded.cluster.nodes()[0].data_dir();
    std::fs::remove_dir_all(&data).unwrap();
    unpack(FORMAT_4, data.parent().unwrap());
    guarded.cluster.start_all().await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    let old = operator.admin().list_keys().await.unwrap().remove(0).name;
    let refused = scram(&guarded.cluster, 256, &old, "its secret").await;
    let refused = refused.err().unwrap();
    assert!(refused.contains("use the mechanism PLAIN"), "{refused}");
}
