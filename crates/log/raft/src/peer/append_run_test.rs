//! Followers learn of every commit, with and without a reader.

use flotilla_types::Offset;
use tokio::time::timeout;

use crate::cluster_test::{Cluster, TIMEOUT, batch};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_apply_the_last_entry_before_and_after_a_reader_arrives() {
    let cluster = Cluster::start_nodes(3).await;
    for number in 0..3 {
        cluster.append(&batch(number)).await;
    }
    // Waiting for a notification would count as a reader.
    let applied = async {
        while (0..3).any(|at| cluster.partition(at).high_watermark() < Offset::new(3)) {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, applied).await.unwrap();
    for number in 3..6 {
        cluster.append(&batch(number)).await;
        for at in 0..3 {
            cluster.assert_holds(at, 0, number + 1).await;
        }
    }
}
