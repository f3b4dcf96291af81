//! Data directories in which the last release has left many small files and dead space. `make test-upgrade` runs these tests.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_client::{Client, NodeId, ProducerConfig, ProducerRecord, Publication};
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node, flotilla_binary};
use flotilla_harness::condition::until;
use flotilla_harness::history::History;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_until_caught_up;
use flotilla_harness::workload::{Writing, read_whole, write};

use super::rolling_upgrade::{released_binary, released_format_level, wait_until_level_is_raised};
use crate::kafka::protocol::connect_to_leader;
use crate::log::forgotten_producers::{numbered, send};
use crate::operations::memory::metric;
use crate::support::topics::{create, name, publish_with_ids};

const TIMEOUT: Duration = Duration::from_secs(60);
/// From this format level on, a release writes no leftovers.
const SHARED_SEGMENTS_LEVEL: u32 = 4;
const SECRET: &str = "a value that must leave the disk";

/// Name, partitions, and records of 1 KiB in each round. The first topic gets segments, and the others share files of leftovers.
const TOPICS: [(&str, u32, u64); 3] = [("busy", 1, 70), ("quiet", 2, 8), ("obsolete", 24, 240)];

struct AgedCluster {
    cluster: Cluster,
    client: Client,
    /// The topics that are not deleted.
    topics: Vec<(Writing, History)>,
}

impl AgedCluster {
    async fn start_released(node_count: u32) -> Self {
        let sizes = [
            ("storage.journal_file_bytes", 256 << 10),
            ("storage.journal_bytes_max", 1 << 20),
            ("storage.journal_bytes_kept", 0),
            ("storage.segment_bytes_target", 64 << 10),
            ("storage.segment_bytes_min", 64 << 10),
        ];
        let mut settings = sizes.map(|(key, bytes)| (key, bytes.to_string())).to_vec();
        settings.push(("listen.kafka", String::new()));
        let options = ClusterOptions {
            node_count: node_count.into(),
            settings,
        };
        let cluster =
            Cluster::start_prepared(options, |node| node.use_binary(released_binary())).await;
        let client = cluster.client().await;
        let mut topics = Vec::new();
        for (topic, partitions, record_count) in TOPICS {
            create(&client, &name(topic), partitions, node_count).await;
            let writing = Writing {
                topic: name(topic),
                producer: 0,
                record_count,
                value_bytes: 1 << 10,
                key_count: record_count,
            };
            topics.push((writing, History::default()));
        }
        create(&client, &name("orders"), 1, node_count).await;
        let aged = Self {
            cluster,
            client,
            topics,
        };
        aged.assert_stored_once().await;
        aged
    }

    /// Each round has new producers.
    async fn write_rounds(&mut self, count: u32) {
        for _ in 0..count {
            for (writing, history) in &mut self.topics {
                writing.producer += 1;
                let written = write(&self.client, writing, ProducerConfig::default(), |_| ())
                    .await
                    .unwrap();
                assert_eq!(written.acknowledged_count() as u64, writing.record_count);
                history.merge(written);
            }
        }
    }

    async fn write_secret(&self) {
        publish_with_ids(
            &self.client,
            vec![ProducerRecord::new(name("obsolete"), SECRET)],
        )
        .await;
    }

    async fn delete(&mut self, topic: &str) {
        let topic = name(topic);
        self.client.admin().delete_topic(&topic).await.unwrap();
        self.topics.retain(|(writing, _)| writing.topic != topic);
    }

    async fn restart(&mut self, id: NodeId, binary: PathBuf, environment: &[(&'static str, &str)]) {
        let node = self.cluster.node_mut(id);
        assert!(node.stop().await.success(), "{}", node.log_tail(20));
        node.use_binary(binary);
        node.set_environment(environment);
        self.cluster.start_all().await;
        for (writing, _) in &self.topics {
            wait_until_caught_up(&self.client, &writing.topic, id).await;
        }
    }

    /// Always sends the same batch of a producer and the same message ID. They must keep their offsets.
    async fn assert_stored_once(&self) {
        let offset = until("the leader accepts the batch", TIMEOUT, async || {
            let (mut leader, _) = connect_to_leader(&self.cluster).await;
            let (code, offset, _) = send(&mut leader, &[numbered(1, 0, 0)]).await[0];
            (code == 0).then_some(offset)
        })
        .await;
        assert_eq!(offset, 0);
        let message = Publication::to(name("orders"), "paid").message_id("order-1");
        let published = self.client.publish(vec![message]).await.remove(0);
        assert_eq!(published.unwrap().offset.get(), 1);
    }

    /// The scrub checks the files of each node, because consumers would not notice a rebuilt replica.
    async fn assert_whole(&self) {
        for (writing, history) in &self.topics {
            let mut history = history.clone();
            for reading in read_whole(&self.client, &writing.topic).await.unwrap() {
                history.note_reading(reading);
            }
            history.assert_promise_kept();
        }
        self.assert_stored_once().await;
        for node in self.cluster.nodes() {
            wait_until_counted(node, "flotilla_storage_scrub_passes_total").await;
            assert!(
                !node.log().contains("stored entries are damaged"),
                "{}",
                node.log()
            );
        }
    }
}

async fn wait_until_counted(node: &Node, counter: &str) {
    until(counter, TIMEOUT, async || {
        (metric(node, counter).await > 0.0).then_some(())
    })
    .await;
}

fn files(node: &Node) -> Vec<PathBuf> {
    let directories = ["journal", "tables"]
        .map(|directory| fs::read_dir(node.data_dir().join(directory)).unwrap());
    directories
        .into_iter()
        .flatten()
        .map(|file| file.unwrap().path())
        .collect()
}

fn file_sizes(node: &Node, extension: &str) -> Vec<u64> {
    let mut files = files(node);
    files.retain(|file| file.extension().is_some_and(|found| found == extension));
    files
        .iter()
        .filter_map(|file| Some(file.metadata().ok()?.len()))
        .collect()
}

async fn wait_until_mostly_freed(node: &Node, extension: &str, before: &[u64]) {
    let bytes_max = before.iter().sum::<u64>() / 4;
    let what = format!("the {extension} files have less than {bytes_max} bytes");
    until(&what, TIMEOUT, async || {
        (file_sizes(node, extension).iter().sum::<u64>() < bytes_max).then_some(())
    })
    .await;
}

fn has_secret(node: &Node) -> bool {
    let mut contents = files(node)
        .into_iter()
        .filter_map(|file| fs::read(file).ok());
    contents.any(|content| String::from_utf8_lossy(&content).contains(SECRET))
}

/// Goal: an aged directory keeps its records, producers and message IDs, and the space of deleted topics returns.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn rolling_upgrade_frees_the_dead_space_of_an_aged_directory() {
    if released_format_level() >= SHARED_SEGMENTS_LEVEL {
        return;
    }
    let id = NodeId::new(1);
    let mut aged = AgedCluster::start_released(1).await;
    aged.write_rounds(80).await;
    aged.delete("obsolete").await;
    aged.restart(id, released_binary(), &[]).await;
    let leftovers = file_sizes(aged.cluster.node(id), "blob");
    let segments = file_sizes(aged.cluster.node(id), "sst");
    assert!(leftovers.iter().sum::<u64>() > 8 << 20, "{leftovers:?}");
    assert!(segments.len() > 40, "{segments:?}");

    phase("the upgrade frees the leftovers of the deleted topic");
    aged.restart(id, flotilla_binary(), &[]).await;
    wait_until_level_is_raised(&aged.cluster).await;
    aged.assert_whole().await;
    wait_until_mostly_freed(aged.cluster.node(id), "blob", &leftovers).await;

    phase("the logs continue in shared segments, and survive a kill");
    aged.write_rounds(20).await;
    aged.cluster.kill_all();
    aged.cluster.start_all().await;
    aged.assert_whole().await;

    phase("a deletion frees the segments of both releases");
    aged.delete("busy").await;
    wait_until_mostly_freed(aged.cluster.node(id), "sst", &segments).await;
    aged.assert_whole().await;
}

/// Goal: the last release reads everything that upgraded nodes have sealed and rewritten before the format level is raised.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn rolling_upgrade_can_be_rolled_back_after_an_erasure() {
    let upgraded = [1, 2].map(NodeId::new);
    let mut aged = AgedCluster::start_released(3).await;
    aged.write_secret().await;
    aged.write_rounds(12).await;

    phase("two nodes are upgraded, and seal records");
    for id in upgraded {
        aged.restart(
            id,
            flotilla_binary(),
            &[("FLOTILLA_STORAGE_ERASE_WITHIN_MS", "10000")],
        )
        .await;
    }
    aged.write_rounds(12).await;
    for node in upgraded.map(|id| aged.cluster.node(id)) {
        wait_until_counted(node, "flotilla_storage_sealed_written_bytes_total").await;
        until("the secret is stored", TIMEOUT, async || {
            has_secret(node).then_some(())
        })
        .await;
    }

    phase("they erase a topic from their leftovers and journals");
    aged.write_secret().await;
    aged.delete("obsolete").await;
    for node in upgraded.map(|id| aged.cluster.node(id)) {
        wait_until_counted(node, "flotilla_storage_rewritten_bytes_total").await;
        until("the secret is erased", TIMEOUT, async || {
            (!has_secret(node)).then_some(())
        })
        .await;
    }

    phase("they go back");
    for id in upgraded {
        aged.restart(id, released_binary(), &[]).await;
    }
    aged.write_rounds(20).await;
    aged.assert_whole().await;
}
