//! A queue whose node stops or is killed.

use std::time::Duration;

use flotilla_client::SettlementOutcome::AlreadyFinished;
use flotilla_client::admin::SubscriptionPhase;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;

use super::worker::{Worker, publish_jobs};
use crate::push::delivery::{start_cluster, work};
use crate::support::topics::{create, name};

#[tokio::test(flavor = "multi_thread")]
async fn leases_and_settlements_survive_a_restart_and_a_kill() {
    let mut cluster = start_cluster(3).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 2, 3).await;
    publish_jobs(&client, &["a1", "a2", "a3", "b1", "c1", "d1"]).await;
    let config = [("ordering", "key"), ("attempt_timeout_ms", "5m")];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let [a1, b1, c1, d1] = worker
        .expect([("a1", 1), ("b1", 1), ("c1", 1), ("d1", 1)])
        .await;

    phase("an orderly move keeps the leases");
    let first = worker.queue.describe().await.unwrap().node;
    cluster.node_mut(first).stop().await;
    worker.settle(a1.accept()).await;
    let [a2] = worker.expect([("a2", 1)]).await;
    worker.settle(b1.renew()).await;
    cluster.node_mut(first).start();
    cluster.wait_ready().await;

    phase("a kill repeats nothing");
    let second = worker.queue.describe().await.unwrap().node;
    assert_ne!(second, first);
    let settlements = [c1.accept(), d1.release().after(Duration::from_secs(3_600))];
    assert!(
        worker
            .queue
            .settle(&settlements)
            .await
            .unwrap()
            .iter()
            .all(|outcome| outcome.is_success())
    );
    cluster.node_mut(second).kill();
    let state = until("a new owner", Duration::from_secs(60), async || {
        let described = client.admin().describe_subscription(&work("work")).await;
        let state = described.ok()?.state?;
        (state.node != second && state.phase == SubscriptionPhase::Delivering).then_some(state)
    })
    .await;
    assert_eq!(state.lag_messages, 4, "its first report has the lag");
    worker.expect_none().await;
    assert_eq!(worker.try_settle(c1.accept()).await, AlreadyFinished);
    worker.settle(b1.renew()).await;
    worker.settle(a2.accept()).await;
    worker.expect([("a3", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_that_nobody_claims_after_a_kill_uses_no_attempt() {
    let mut cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1"]).await;
    let config = [("attempt_timeout_ms", "2s"), ("max_attempts", "1")];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let node = worker.queue.describe().await.unwrap().node;
    worker.expect([("a1", 1)]).await;
    cluster.node_mut(node).kill();
    cluster.node_mut(node).start();
    cluster.wait_ready().await;
    worker.expect([("a1", 1)]).await;
}
