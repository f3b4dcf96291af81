//! Transactions and conditional appends on several nodes in one process.

use flotilla_batch::{BatchBuilder, BatchProducer, Compression, RecordBatch};
use flotilla_config::{CleanupPolicy, TopicConfig};
use flotilla_state::partition::Rejection;
use flotilla_state::transaction::{Marker, TransactionNumber, Verdict};
use flotilla_types::{Offset, ProducerEpoch, ProducerId, Sequence};
use futures::future::join_all;
use tokio::time::timeout;

use crate::cluster_test::{Cluster, TIMEOUT, now};
use crate::{AppendError, AppendTerms, Appended, CompactionPlan, Ends, Isolation, Partition};

fn builder(key: u8) -> BatchBuilder {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.push(now(), Some(&[key]), Some(b"v"), &[]).unwrap();
    builder
}

fn producer(id: u64, sequence: u32) -> BatchProducer {
    BatchProducer {
        id: ProducerId::new(id),
        epoch: ProducerEpoch::new(0),
        base_sequence: Sequence::new(sequence),
    }
}

async fn submit(
    leader: &Partition,
    batch: &RecordBatch,
    terms: AppendTerms<'_>,
) -> Result<Appended, AppendError> {
    leader.submit_with(batch, terms, now()).await?.wait().await
}

/// Opens a transaction with one record. Each transaction has a producer of its own.
async fn open(leader: &Partition, number: u64, key: u8) {
    let batch = builder(key).build_transactional(producer(number, 0));
    let terms = AppendTerms {
        transaction: Some(TransactionNumber::new(number)),
        ..AppendTerms::default()
    };
    submit(leader, &batch.unwrap(), terms).await.unwrap();
}

async fn end(leader: &Partition, number: u64, verdict: Verdict) {
    let marker = Marker {
        number: TransactionNumber::new(number),
        producer: ProducerId::new(number),
        epoch: ProducerEpoch::new(0),
        verdict,
    };
    leader.end_transaction(marker, now()).await.unwrap();
}

/// The offsets of the batches, read in small steps.
async fn read(partition: &Partition, isolation: Isolation) -> Vec<u64> {
    let (mut from, mut offsets) = ((partition.trimmed_to(), None), Vec::new());
    while from.0 < isolation.end(partition) {
        let read = isolation.read(partition, from, 300, Offset::ZERO).await;
        let read = read.unwrap();
        assert!(read.next_offset > from.0, "a read advances");
        from = (read.next_offset, read.cursor);
        let batches = read.batches.into_iter().map(RecordBatch::parse);
        offsets.extend(batches.map(|batch| batch.unwrap().base_offset().get()));
    }
    offsets
}

async fn until(condition: impl Fn() -> bool) {
    let holds = async {
        while !condition() {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, holds).await.unwrap();
}

async fn caught_up(cluster: &Cluster, at: usize, leader: &Partition) -> Partition {
    let replica = cluster.partition(at);
    let state = |of: &Partition| (Ends::of(of), of.compacted(), of.lacks_records());
    until(|| state(&replica) == state(leader)).await;
    replica
}

/// The leader, after the record with the offset 0.
async fn first_leader(cluster: &Cluster) -> Partition {
    cluster.append(&builder(0).build(None).unwrap()).await;
    cluster.partition(cluster.leader().await)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn committed_reads_skip_aborted_batches_also_after_a_restart() {
    let mut cluster = Cluster::start_nodes(3).await;
    let leader = first_leader(&cluster).await;
    open(&leader, 1, 0).await;
    for number in 2..20 {
        open(&leader, number, 0).await;
        let verdict = [Verdict::Commit, Verdict::Abort, Verdict::Abort][number as usize % 3];
        end(&leader, number, verdict).await;
        leader.cell().save();
    }
    assert_eq!(read(&leader, Isolation::Committed).await, [0]);
    assert_eq!(read(&leader, Isolation::Uncommitted).await.len(), 20);
    end(&leader, 1, Verdict::Abort).await;
    let committed = [0, 3, 6, 9, 12, 15, 18];
    assert_eq!(read(&leader, Isolation::Committed).await, committed);
    for (from, expected) in [(1, Some(3)), (19, None)] {
        let first = Isolation::Committed.first_record(&leader, Offset::new(from));
        let first = first.await.unwrap().map(|(offset, _)| offset.get());
        assert_eq!(first, expected);
    }

    let follower = (cluster.leader().await + 1) % 3;
    let replica = caught_up(&cluster, follower, &leader).await;
    replica.cell().save();
    drop(replica);
    cluster.stop(follower).await;
    cluster.restart(follower).await;
    let replica = caught_up(&cluster, follower, &leader).await;
    assert_eq!(read(&replica, Isolation::Committed).await, committed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_starts_from_a_compacted_log_hides_the_same_batches() {
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..TopicConfig::default()
    };
    let mut cluster = Cluster::start_nodes(3).await;
    let leader = first_leader(&cluster).await;
    let away = (cluster.leader().await + 1) % 3;
    cluster.stop(away).await;
    // Offsets 1 to 4 have the key of offset 0. The second and the fourth transaction are open during the compaction.
    for number in 1..=4 {
        open(&leader, number, 0).await;
    }
    end(&leader, 1, Verdict::Abort).await;
    end(&leader, 3, Verdict::Abort).await;
    let plan = || CompactionPlan {
        now: now(),
        deletion_time: now(),
        memory_bytes: 1 << 20,
    };
    leader.compact(&config, plan()).await.unwrap();
    assert_eq!(read(&leader, Isolation::Uncommitted).await, [0, 2, 4]);
    assert!(!leader.needs_compaction(now(), &config));
    until(|| leader.group().log.bounds().last_purged.is_some()).await;
    end(&leader, 2, Verdict::Commit).await;
    end(&leader, 4, Verdict::Abort).await;

    cluster.restart(away).await;
    for at in 0..3 {
        let replica = caught_up(&cluster, at, &leader).await;
        assert_eq!(read(&replica, Isolation::Committed).await, [0, 2]);
    }
    leader.compact(&config, plan()).await.unwrap();
    assert_eq!(read(&leader, Isolation::Uncommitted).await, [2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_several_conditional_appends_wins_and_may_be_repeated() {
    let cluster = Cluster::start_nodes(3).await;
    let leader = first_leader(&cluster).await;
    let terms = AppendTerms {
        expected_offset: Some(Offset::new(1)),
        ..AppendTerms::default()
    };
    let batches = [1, 2, 3, 4].map(|id| builder(0).build(Some(producer(id, 0))).unwrap());
    let race = || join_all(batches.iter().map(|batch| submit(&leader, batch, terms)));
    let lost = AppendError::Rejected(Rejection::UnexpectedOffset {
        expected: Offset::new(1),
        log_start: Offset::ZERO,
        end: Offset::new(2),
    });
    for is_retry in [false, true] {
        let (won, refused): (Vec<_>, Vec<_>) = race().await.into_iter().partition(Result::is_ok);
        let [Ok(won)] = won[..] else {
            panic!("not one winner: {won:?}");
        };
        assert_eq!((won.base_offset.get(), won.duplicate), (1, is_retry));
        assert_eq!(refused, vec![Err(lost.clone()); 3]);
    }
    assert_eq!(leader.high_watermark(), Offset::new(2));
}
