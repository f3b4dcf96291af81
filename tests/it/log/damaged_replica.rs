//! Damaged files of a replica. Clients never receive damaged records, and the replica is rebuilt from the others.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_client::{Client, ErrorCode, ProducerConfig, TopicName};
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node};
use flotilla_harness::condition::until;
use flotilla_harness::history::{History, RecordId};
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::{wait_for_leader, wait_until_caught_up};
use flotilla_harness::workload::{Writing, read_whole, write};

use crate::support::raw_api::RawNode;
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Smaller files contain rows instead of segments.
const SEGMENT_FILE_BYTES_MIN: u64 = 200 << 10;

/// Settings that move records from the journal to segments early, and that check stored data often.
pub(crate) fn small_segments() -> Vec<(&'static str, String)> {
    let settings = [
        ("storage.journal_file_bytes", 256 << 10),
        ("storage.journal_bytes_max", 1 << 20),
        ("storage.journal_bytes_kept", 0),
        ("storage.segment_bytes_target", 256 << 10),
        ("storage.segment_bytes_min", 32 << 10),
        ("storage.tail_cache_bytes", 1 << 20),
        ("storage.block_cache_bytes", 1 << 20),
        ("storage.scrub_bytes_per_second", 256 << 20),
    ];
    settings
        .map(|(key, value)| (key, value.to_string()))
        .to_vec()
}

async fn start(node_count: u64) -> Cluster {
    let settings = small_segments();
    Cluster::start_with(ClusterOptions {
        node_count,
        settings,
    })
    .await
}

async fn fill(client: &Client, topic: &TopicName, producer: u32, record_count: u64) -> History {
    let writing = Writing {
        topic: topic.clone(),
        producer,
        record_count,
        value_bytes: 4 << 10,
        key_count: 10,
    };
    let history = write(client, &writing, ProducerConfig::default(), |_| ())
        .await
        .unwrap();
    assert_eq!(history.acknowledged_count() as u64, record_count);
    history
}

/// Waits until there are files with segments, and returns them.
pub(crate) async fn segment_files(node: &Node) -> Vec<PathBuf> {
    let directory = node.data_dir().join("tables");
    let is_segment = |path: &PathBuf| {
        let is_large = path
            .metadata()
            .is_ok_and(|data| data.len() >= SEGMENT_FILE_BYTES_MIN);
        is_large && path.extension().is_some_and(|extension| extension == "sst")
    };
    until("segments are stored", TIMEOUT, async || {
        let files = fs::read_dir(&directory).ok()?;
        let files: Vec<_> = files.filter_map(|file| Some(file.ok()?.path())).collect();
        let segments: Vec<_> = files.into_iter().filter(is_segment).collect();
        (!segments.is_empty()).then_some(segments)
    })
    .await
}

/// Flips one bit in the middle of each file.
pub(crate) fn flip_a_bit(files: &[PathBuf]) {
    for path in files {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(path)
            .unwrap();
        let middle = file.metadata().unwrap().len() / 2;
        let mut byte = [0];
        file.read_exact_at(&mut byte, middle).unwrap();
        file.write_all_at(&[byte[0] ^ 0x10], middle).unwrap();
        file.sync_all().unwrap();
    }
}

async fn wait_until_said(node: &Node, words: &str) {
    until(
        &format!("node {} says: {words}", node.id()),
        TIMEOUT,
        async || node.log().contains(words).then_some(()),
    )
    .await;
}

async fn wait_until_no_replica_is_damaged(node: &Node) {
    let address = node.http_address();
    until("no replica is damaged", TIMEOUT, async || {
        let health = get(&address, "/health").await.ok()?;
        health
            .text()
            .contains("no replica is damaged")
            .then_some(())
    })
    .await;
}

/// Goal: the segments of a follower are damaged while it is down. It never returns damaged records, is rebuilt
/// automatically, and then has every record.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_follower_is_rebuilt_from_the_others() {
    let mut cluster = start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let mut history = fill(&client, &topic, 1, 2_000).await;
    let leader = wait_for_leader(&client, &topic, FIRST).await;
    let mut nodes = cluster.nodes().iter().map(Node::id);
    let victim = nodes.find(|node| *node != leader).unwrap();

    phase(format_args!("damage the segments of node {victim}"));
    let segments = segment_files(cluster.node(victim)).await;
    cluster.node_mut(victim).kill();
    flip_a_bit(&segments);
    cluster.node_mut(victim).start();
    history.merge(fill(&client, &topic, 2, 500).await);

    phase("wait until it has noticed and is rebuilt");
    let node = cluster.node(victim);
    wait_until_said(node, "a damaged replica was rebuilt and serves again").await;
    wait_until_no_replica_is_damaged(node).await;
    wait_until_caught_up(&client, &topic, victim).await;

    phase("read every copy");
    for node in cluster.nodes() {
        let reading = RawNode::of(node).read_whole(&topic, FIRST).await;
        history.note_reading(reading.unwrap());
    }
    history.assert_promise_kept();
}

/// Goal: the segments of a leader are damaged while it is running. Another replica takes over, consumers can read
/// every record in the meantime, and producers are not refused.
#[tokio::test(flavor = "multi_thread")]
async fn damaged_leader_transfers_its_leadership() {
    let cluster = start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let mut history = fill(&client, &topic, 1, 2_000).await;

    let leader = wait_for_leader(&client, &topic, FIRST).await;
    phase(format_args!(
        "damage the segments of node {leader} while it leads"
    ));
    flip_a_bit(&segment_files(cluster.node(leader)).await);
    let readings = read_whole(&client, &topic).await.unwrap();
    let seen: Vec<_> = readings[0].records.iter().map(|seen| seen.id).collect();
    let written: Vec<_> = (0..2_000)
        .map(|number| Some(RecordId::new(1, number)))
        .collect();
    assert!(
        seen == written,
        "a reader saw something else than was written"
    );
    history.merge(fill(&client, &topic, 2, 500).await);

    phase("wait until it is rebuilt");
    let node = cluster.node(leader);
    wait_until_said(node, "a damaged replica was rebuilt and serves again").await;
    wait_until_no_replica_is_damaged(node).await;
    wait_until_caught_up(&client, &topic, leader).await;
    for node in cluster.nodes() {
        let reading = RawNode::of(node).read_whole(&topic, FIRST).await;
        history.note_reading(reading.unwrap());
    }
    history.assert_promise_kept();
}

/// Goal: if the only replica of a partition is damaged, the node reports the damage, returns no damaged records and
/// deletes nothing. All partitions stay writable.
#[tokio::test(flavor = "multi_thread")]
async fn the_only_replica_stays_writable_and_is_kept() {
    let mut cluster = start(1).await;
    let client = cluster.client().await;
    let (damaged, sound) = (name("damaged"), name("sound"));
    create(&client, &damaged, 1, 1).await;
    let mut history = fill(&client, &damaged, 1, 1_000).await;
    let segments = segment_files(&cluster.nodes()[0]).await;
    create(&client, &sound, 1, 1).await;

    phase("damage the only copy");
    flip_a_bit(&segments);
    let raw = RawNode::of(&cluster.nodes()[0]);
    let refused = raw.read_whole(&damaged, FIRST).await.unwrap_err();
    assert_eq!(refused.code, ErrorCode::CorruptData);
    wait_until_said(&cluster.nodes()[0], "have no intact copy").await;
    let refused = raw.read_whole(&damaged, FIRST).await.unwrap_err();
    assert_eq!(refused.code, ErrorCode::CorruptData);
    history.merge(fill(&client, &damaged, 3, 10).await);
    fill(&client, &sound, 2, 10).await;

    phase("put the bits back, as from a copy of the disk, and start again");
    let id = cluster.nodes()[0].id();
    cluster.node_mut(id).kill();
    flip_a_bit(&segments);
    cluster.start_all().await;
    wait_for_leader(&client, &damaged, FIRST).await;
    for reading in read_whole(&client, &damaged).await.unwrap() {
        history.note_reading(reading);
    }
    history.assert_promise_kept();
}
