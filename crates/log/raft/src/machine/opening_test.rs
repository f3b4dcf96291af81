//! Replicas that stopped between two steps of one operation.

use flotilla_storage::Row;

use crate::cluster_test::{batch, compacted_cluster};
use crate::log_store::{completion, wait};
use crate::machine::PartitionCell;
use crate::rows::APPLIED;

/// A follower receives a checkpoint for a part of the log that it already has, and stops before it has deleted that
/// part.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_covered_by_an_installed_checkpoint_are_dropped_at_startup() {
    let (mut cluster, leader, point) = compacted_cluster().await;
    let partition = cluster.partition(leader);
    let checkpoint = partition.cell.current_checkpoint().await.unwrap().unwrap();
    cluster.append(&batch(1)).await;

    let follower = (leader + 1) % 3;
    cluster.assert_holds(follower, 1, 2).await;
    let replica = cluster.partition(follower);
    replica.group().raft.shutdown().await.unwrap();
    replica.cell.close();
    // Only a replica that has not applied these entries gets their checkpoint.
    let log = replica.group().log.clone();
    let key = APPLIED.to_vec();
    let (done, durable) = completion();
    log.write_rows(None, vec![Row::Delete { key }], Some(done));
    wait(durable).await.unwrap();
    let cell = PartitionCell::open(log).await.unwrap();
    assert!(cell.applied().0.is_none());
    cell.install(checkpoint).await.unwrap();
    drop((cell, replica));
    // The second start uses the data that the first one has written.
    for _ in 0..2 {
        cluster.stop(follower).await;
        cluster.restart(follower).await;
        let log = cluster.partition(follower).group().log.clone();
        assert_eq!(log.bounds().last_purged.unwrap().index, point);
    }
    cluster.append(&batch(2)).await;
    cluster.assert_holds(follower, 1, 3).await;
}
