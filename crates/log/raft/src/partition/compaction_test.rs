//! Compaction on several nodes in one process.

use std::collections::BTreeMap;

use flotilla_batch::{BatchBuilder, Compression, RecordBatch};
use flotilla_config::{CleanupPolicy, TopicConfig};
use flotilla_types::Offset;
use tokio::time::timeout;

use crate::cluster_test::{Cluster, TIMEOUT, now};
use crate::{CompactionPlan, Partition};

const KEYS: u64 = 7;

fn config() -> TopicConfig {
    TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..TopicConfig::default()
    }
}

/// Enough memory for the keys of this test, or for less than half of them.
fn plan(memory_bytes: usize) -> CompactionPlan {
    CompactionPlan {
        now: now(),
        deletion_time: now(),
        memory_bytes,
    }
}

/// One record for each of these keys. The values are large, so that the log has several segments.
fn batch(records: &[(u64, Option<u64>)]) -> RecordBatch {
    let mut builder = BatchBuilder::new(Compression::None);
    for (key, value) in records {
        let value = value.map(|value| value.to_be_bytes().repeat(2_000));
        let pushed = builder.push(now(), Some(&key.to_be_bytes()), value.as_deref(), &[]);
        pushed.unwrap();
    }
    builder.build(None).unwrap()
}

/// The newest value of each key.
type Newest = BTreeMap<u64, Option<u64>>;

/// Appends several records for each key, and notes the newest ones.
async fn fill(cluster: &Cluster, from: u64, newest: &mut Newest) {
    for number in from..from + 60 {
        let records = [0, 1, 2].map(|step| ((number + step) % KEYS, Some(number)));
        cluster.append(&batch(&records)).await;
        newest.extend(records);
    }
}

/// Offset, key and value of all records of a replica.
async fn read(partition: &Partition) -> Vec<(u64, u64, Option<u64>)> {
    let number = |bytes: &[u8]| u64::from_be_bytes(*bytes.first_chunk().unwrap());
    let mut next = partition.trimmed_to();
    let mut cursor = None;
    let mut records = Vec::new();
    while next < partition.high_watermark() {
        let read = partition.read(next, cursor, 100_000, Offset::ZERO).await;
        let read = read.unwrap();
        for bytes in read.batches {
            let batch = RecordBatch::parse(bytes).unwrap();
            let wanted = batch.records().unwrap().into_iter();
            records.extend(wanted.filter(|record| record.offset >= next).map(|record| {
                let value = record.value.as_deref().map(number);
                (record.offset.get(), number(&record.key.unwrap()), value)
            }));
        }
        (next, cursor) = (read.next_offset, read.cursor);
    }
    assert!(records.is_sorted_by(|one, next| one.0 < next.0));
    records
}

/// Waits until the replica has all records of the leader, and what compaction has left of them.
async fn caught_up(cluster: &Cluster, at: usize, leader: &Partition) -> Partition {
    let partition = cluster.partition(at);
    let state = |of: &Partition| (of.high_watermark(), of.compacted(), of.lacks_records());
    let complete = async {
        while state(&partition) != state(leader) {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, complete).await.unwrap();
    partition
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_replica_keeps_the_newest_record_of_each_key() {
    let mut cluster = Cluster::start_nodes(3).await;
    let mut newest = Newest::new();
    fill(&cluster, 0, &mut newest).await;
    let away = (cluster.leader().await + 1) % 3;
    cluster.stop(away).await;
    let leader = cluster.partition(cluster.leader().await);
    let bytes = leader.cleanable().bytes;
    assert!(leader.needs_compaction(now(), &config()));
    leader.compact(&config(), plan(1 << 20)).await.unwrap();
    assert!(!leader.needs_compaction(now(), &config()));
    assert!(leader.cleanable().bytes * 5 < bytes);
    let left = read(&leader).await;
    assert_eq!(left.len() as u64, KEYS);
    assert_eq!(
        left.iter()
            .map(|(_, key, value)| (*key, *value))
            .collect::<Newest>(),
        newest
    );

    let group = leader.group().clone();
    let purged = async {
        while group.log.bounds().last_purged.is_none() {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, purged).await.unwrap();
    fill(&cluster, 100, &mut newest).await;
    let all = read(&leader).await;
    cluster.restart(away).await;
    for at in 0..3 {
        let replica = caught_up(&cluster, at, &leader).await;
        assert_eq!(read(&replica).await, all);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_continues_an_unfinished_compaction() {
    let mut cluster = Cluster::start_nodes(3).await;
    let mut newest = Newest::new();
    fill(&cluster, 0, &mut newest).await;
    let at = cluster.leader().await;
    let leader = cluster.partition(at);
    let compaction = tokio::spawn({
        let leader = leader.clone();
        // More keys than fit into memory: only a part of the log is cleaned at a time.
        async move { leader.compact(&config(), plan(0)).await }
    });
    let begun = async {
        while leader
            .cell()
            .with_state(|state| state.compaction_run().is_none())
        {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, begun).await.unwrap();
    cluster.stop(at).await;
    // It may have ended before its node.
    let _ = compaction.await.unwrap();

    fill(&cluster, 100, &mut newest).await;
    let leader = cluster.partition(cluster.leader().await);
    while leader.needs_compaction(now(), &config()) {
        leader.compact(&config(), plan(1 << 20)).await.unwrap();
    }
    let left = read(&leader).await;
    assert_eq!(left.len() as u64, KEYS);
    assert_eq!(
        left.iter()
            .map(|(_, key, value)| (*key, *value))
            .collect::<Newest>(),
        newest
    );
    cluster.restart(at).await;
    let replica = caught_up(&cluster, at, &leader).await;
    assert_eq!(read(&replica).await, left);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tombstone_deletes_its_key_and_is_removed_later() {
    let cluster = Cluster::start_nodes(3).await;
    cluster.append(&batch(&[(1, Some(1)), (2, Some(1))])).await;
    cluster.append(&batch(&[(1, None)])).await;
    let leader = cluster.partition(cluster.leader().await);
    let compact = async |delete_retention_ms: u64| {
        let config = TopicConfig {
            delete_retention_ms,
            ..config()
        };
        leader.compact(&config, plan(1 << 20)).await.unwrap();
        let left = read(&leader).await;
        left.into_iter()
            .map(|(offset, key, _)| (offset, key))
            .collect::<Vec<_>>()
    };
    // Older records of its key may have been read just now.
    assert_eq!(compact(0).await, [(1, 2), (2, 1)]);
    assert_eq!(compact(60_000).await, [(1, 2), (2, 1)]);
    assert_eq!(compact(0).await, [(1, 2)]);
    assert_eq!(leader.high_watermark(), Offset::new(3));
}
