//! Partitions with table rows, on three nodes.

use flotilla_batch::{BatchBuilder, BatchProducer, Compression};
use flotilla_state::partition::{IdentifiedRecord, IdleLimits, Rejection};
use flotilla_types::{MessageId, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use tokio::time::timeout;

use crate::cluster_test::{Cluster, TIMEOUT, batch, now};
use crate::{AppendError, Partition, RaftConfig, Submitted};

const LIMITS: IdleLimits = IdleLimits {
    message_id_ms: 600_000,
    producer_ms: 600_000,
};

async fn append_ids(partition: &Partition, count: u32) {
    let mut builder = BatchBuilder::new(Compression::None);
    let mut records = Vec::new();
    for position in 0..count {
        builder.push(now(), None, Some(b"x"), &[]).unwrap();
        let id = MessageId::of(&position.to_string()).unwrap();
        records.push(IdentifiedRecord { position, id });
    }
    // The sequences of `batch` are its offsets, so these records must continue them.
    let batch = builder.build(batch(1).producer()).unwrap();
    let submitted = partition
        .submit_identified(&batch, LIMITS.message_id_ms, &records, now())
        .await;
    let Submitted::Accepted(ticket) = submitted.unwrap() else {
        panic!("the IDs are new")
    };
    ticket.wait().await.unwrap();
}

async fn produce(partition: &Partition, id: u64, sequence: u32) -> Result<(), AppendError> {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.push(now(), None, Some(b"x"), &[]).unwrap();
    let producer = BatchProducer {
        id: ProducerId::new(id),
        epoch: ProducerEpoch::new(0),
        base_sequence: Sequence::new(sequence),
    };
    let batch = builder.build(Some(producer)).unwrap();
    partition
        .submit(&batch, now())
        .await?
        .wait()
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn purge_inside_an_interval_keeps_later_records_and_all_message_ids() {
    let config = RaftConfig {
        save_interval_ms: 50,
        ..RaftConfig::default()
    };
    let mut cluster = Cluster::start_with(3, config).await;
    cluster.append(&batch(0)).await;
    let leader = cluster.leader().await;
    let away = (leader + 1) % 3;
    cluster.stop(away).await;
    let partition = cluster.partition(leader);
    partition.forget_idle(LIMITS, now()).await.unwrap();
    append_ids(&partition, 2_999).await;
    for number in 3_000..3_004 {
        cluster.append(&batch(number)).await;
    }
    for start in [3_001, 3_002] {
        let log = &partition.group().log;
        let before = log.bounds().last_purged;
        partition
            .delete_records(Offset::new(start), now())
            .await
            .unwrap();
        let purged = async {
            while log.bounds().last_purged == before {
                tokio::task::yield_now().await;
            }
        };
        timeout(TIMEOUT, purged).await.unwrap();
    }
    drop(partition);

    cluster.restart(away).await;
    cluster.append(&batch(3_004)).await;
    for at in [away, leader] {
        cluster.assert_holds(at, 3_002, 3_005).await;
        cluster.stop(at).await;
        cluster.restart(at).await;
        cluster.assert_holds(at, 3_002, 3_005).await;
        assert_eq!(cluster.partition(at).message_ids_size().count, 2_999);
    }
    let [installed, original] =
        [away, leader].map(|at| cluster.partition(at).cell.with_state(Clone::clone));
    assert_eq!(installed, original);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_producers_are_refused_until_idle_ones_are_forgotten() {
    let config = RaftConfig {
        deduplication_memory_bytes: 1,
        ..RaftConfig::default()
    };
    let cluster = Cluster::start_with(3, config).await;
    cluster.append(&batch(0)).await;
    let partition = cluster.partition(cluster.leader().await);
    for id in 100..140 {
        produce(&partition, id, 0).await.unwrap();
    }
    partition.forget_idle(LIMITS, now()).await.unwrap();
    assert_eq!(
        produce(&partition, 140, 0).await,
        Err(Rejection::ProducersFull.into())
    );
    produce(&partition, 100, 1).await.unwrap();
    let later = Timestamp::from_millis(now().as_millis() + 700_000);
    partition.forget_idle(LIMITS, later).await.unwrap();
    produce(&partition, 140, 0).await.unwrap();
}
