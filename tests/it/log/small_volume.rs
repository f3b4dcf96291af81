//! A node with its data on a small volume that becomes full.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::time::Duration;

use flotilla_client::{Client, ClientError, NodeId, ProducerConfig, ProducerRecord, TopicName};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::volume::Volume;
use futures::future::try_join_all;

use crate::support::topics::{create, name};

const MEBIBYTES: u32 = 160;
const TIMEOUT: Duration = Duration::from_secs(30);
const NODE: NodeId = NodeId::new(1);

/// Goal: with default settings, deleting a topic frees space for other topics on a full volume. This works even if
/// another program has used the last byte. A shorter retention and a restart work in this case too.
#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_topic_makes_room_on_a_full_volume() {
    let mut cluster = Cluster::start(1).await;
    cluster.node_mut(NODE).stop().await;
    let data_dir = cluster.node(NODE).data_dir();
    let Some(_volume) = Volume::mount(&data_dir, MEBIBYTES) else {
        return;
    };
    cluster.start_all().await;
    let client = cluster.client().await;
    let [small, large] = ["small", "large"].map(name);
    create(&client, &small, 1, 1).await;

    phase("fill the volume with records, and delete their topic");
    create(&client, &large, 1, 1).await;
    let taken = fill(&client, &large).await;
    assert!(taken > 60, "{taken} MB were taken");
    client.admin().delete_topic(&large).await.unwrap();
    wait_for_room(&client, &small).await;

    phase("fill it again, and let another program take the rest");
    create(&client, &large, 1, 1).await;
    fill_again(&client, &large).await;
    take_the_rest(&data_dir.join("of-another-program"));

    phase("it starts, changes topics and deletes them");
    let stopped = cluster.node_mut(NODE).stop().await;
    assert_eq!(stopped.code(), Some(0));
    cluster.start_all().await;
    let client = cluster.client().await;
    let shorter = BTreeMap::from([("retention_ms".to_owned(), "3600000".to_owned())]);
    let admin = client.admin();
    let altered = admin.alter_topic(&large, shorter, Vec::new()).await;
    assert_eq!(altered.unwrap().config["retention_ms"], "3600000");
    admin.delete_topic(&large).await.unwrap();
    wait_for_room(&client, &small).await;
}

/// Writes records of one megabyte until one is refused, and returns the number of stored megabytes.
async fn fill(client: &Client, topic: &TopicName) -> u32 {
    for megabyte in 0..2 * MEBIBYTES {
        if write_megabyte(client, topic).await.is_err() {
            return megabyte;
        }
    }
    panic!("the volume takes more than it has room for");
}

/// The space of a deleted topic can still become free after a first refusal.
async fn fill_again(client: &Client, topic: &TopicName) {
    let mut taken = 0;
    until("the volume has taken 60 MB again", TIMEOUT, async || {
        taken += fill(client, topic).await;
        (taken > 60).then_some(())
    })
    .await;
}

async fn wait_for_room(client: &Client, topic: &TopicName) {
    until("records are taken again", TIMEOUT, async || {
        write_megabyte(client, topic).await.ok()
    })
    .await;
}

async fn write_megabyte(client: &Client, topic: &TopicName) -> Result<(), ClientError> {
    let producer = client.producer(ProducerConfig {
        delivery_timeout: Duration::from_secs(1),
        ..ProducerConfig::default()
    })?;
    let record = || ProducerRecord::new(topic.clone(), vec![7_u8; 100_000]);
    let sent = try_join_all((0..10).map(|_| producer.send(record()))).await?;
    try_join_all(sent).await.map(drop)
}

/// Writes until there is no space left.
fn take_the_rest(path: &Path) {
    let mut file = File::create(path).unwrap();
    for bytes in [1 << 20, 4_096] {
        while let Ok(()) = file.write_all(&vec![1_u8; bytes]) {}
    }
    let failure = file.write_all(&[1; 4_096]).unwrap_err();
    assert_eq!(failure.kind(), ErrorKind::StorageFull);
}
