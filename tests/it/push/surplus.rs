//! Push delivery: messages of topics that are larger than `retention_bytes`.

use std::collections::BTreeSet;

use flotilla_client::{NewTopic, Offset, OffsetSpec, ProducerRecord};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;

use crate::push::delivery::{TIMEOUT, publish, read, subscription, text};
use crate::support::topics::name;

const MESSAGES: usize = 100;
const MESSAGE_BYTES: usize = 1_000_000;

/// Goal: the messages that `retention_bytes` deletes are first moved to the dead-letter topic, even while the subscription is
/// paused.
#[tokio::test(flavor = "multi_thread")]
async fn messages_are_saved_before_their_topic_becomes_too_large() {
    let settings = vec![
        ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
        ("broker.retention_check_ms", "100".to_owned()),
    ];
    let options = ClusterOptions {
        node_count: 1,
        settings,
    };
    let cluster = Cluster::start_with(options).await;
    let client = cluster.client().await;
    let (topic, admin) = (name("images"), client.admin());
    let new = NewTopic::new(topic.clone()).config("retention_bytes", "1048576");
    admin.create_topic(new).await.unwrap();
    let unused = Endpoint::accepting().await;
    let new = subscription("gallery", &topic, &unused, &[("paused", "true")]);
    admin.create_subscription(new).await.unwrap();
    for number in 0..MESSAGES {
        let text = format!("{number}{}", " ".repeat(MESSAGE_BYTES));
        publish(&client, vec![ProducerRecord::new(topic.clone(), text)]).await;
    }
    let log_start = until("messages are deleted", TIMEOUT, async || {
        let listed = admin.list_offsets(&topic, &[], OffsetSpec::Earliest).await;
        let log_start = listed.ok()?.pop()?.offset.ok()?;
        // An interval between two checkpoints.
        (log_start > Offset::new(30)).then_some(log_start)
    })
    .await;
    let letters = read(&client, &name("gallery_errors")).await;
    let saved: BTreeSet<u64> = letters
        .iter()
        .map(|letter| text(letter).trim_end().parse().unwrap())
        .collect();
    // The next ones may be saved already.
    let deleted: BTreeSet<u64> = (0..log_start.get()).collect();
    assert!(saved.is_superset(&deleted), "{saved:?} of {log_start}");
    assert_eq!((letters.len(), unused.received_count()), (saved.len(), 0));
}
