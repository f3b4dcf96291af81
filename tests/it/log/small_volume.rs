//! A node with its data on a small volume that becomes full.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::time::Duration;

use flotilla_client::{
    Client, ClientError, ErrorCode, NodeId, ProducerConfig, ProducerRecord, TopicName,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::volume::Volume;
use futures::future::try_join_all;

use crate::support::topics::{create, name};

const MEBIBYTES: u32 = 160;
/// The volume has room for more records than this.
const ROOM_MEGABYTES: u32 = 70;
/// A new segment and the journal files with the same records exist together for a moment, and can use up the reserve. Such a
/// refusal ends by itself within the time for which producers over HTTP retry.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);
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
    fill(&client, &large).await;
    client.admin().delete_topic(&large).await.unwrap();
    wait_for_free_space(&client).await;
    write_megabyte(&client, &small).await.unwrap();

    phase("fill it again, and let another program take the rest");
    create(&client, &large, 1, 1).await;
    fill(&client, &large).await;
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

/// Writes one megabyte at a time. The first error must be a full disk, and must not come early.
async fn fill(client: &Client, topic: &TopicName) {
    for taken in 0..2 * MEBIBYTES {
        if let Err(error) = write_megabyte(client, topic).await {
            assert_eq!(error.code(), ErrorCode::DiskFull, "{error:?}");
            assert!(taken > ROOM_MEGABYTES, "only {taken} MB were taken");
            return;
        }
    }
    panic!("the volume takes more than it has room for");
}

/// A deletion frees its space in the background. An accepted write does not prove that it is done.
async fn wait_for_free_space(client: &Client) {
    until("the space of the topic is free", TIMEOUT, async || {
        let nodes = client.admin().describe_nodes().await.unwrap();
        (nodes[0].disk_free_bytes > u64::from(ROOM_MEGABYTES) * 1_000_000).then_some(())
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
        delivery_timeout: DELIVERY_TIMEOUT,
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
