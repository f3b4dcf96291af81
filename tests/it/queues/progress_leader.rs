//! Where a queue stores its settlements.

use std::time::Duration;

use flotilla_client::progress_topic;
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;

use super::worker::Worker;
use crate::push::delivery::work;
use crate::support::topics::{create, name};

#[tokio::test(flavor = "multi_thread")]
async fn delivering_node_comes_to_lead_the_progress_topic() {
    let options = ClusterOptions {
        node_count: 3,
        settings: vec![
            ("broker.leader_balance_ms", "200".to_owned()),
            ("broker.leader_balance_patience_ms", "200".to_owned()),
        ],
    };
    let cluster = Cluster::start_in(options, &[]).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 3).await;
    for queue in ["mail", "print", "resize", "scan"] {
        let worker = Worker::of_new_queue(&client, queue, &[]).await;
        let progress = progress_topic(&work(queue));
        until("one node has both", Duration::from_secs(60), async || {
            let delivering = worker.queue.describe().await.ok()?.node;
            let partitions = client.admin().describe_cluster().await.ok()?.partitions;
            let partition = partitions.into_iter().find(|one| one.topic == progress)?;
            (partition.leader?.node == delivering).then_some(())
        })
        .await;
    }
}
