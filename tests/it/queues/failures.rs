//! A queue whose node stops or is killed.

use std::time::Duration;

use flotilla_client::SettlementOutcome::{AlreadyFinished, Stale};
use flotilla_client::admin::SubscriptionPhase;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;

use super::worker::{Worker, publish_jobs};
use crate::push::delivery::{start_cluster, work};
use crate::support::topics::{create, name};

#[tokio::test(flavor = "multi_thread")]
async fn leases_survive_a_restart_and_settlements_survive_a_kill() {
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

    phase("a kill repeats only what was not settled");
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
    let [again, _] = worker.expect([("a2", 1), ("b1", 1)]).await;
    assert_eq!(again.id, a2.id);
    assert_eq!(worker.try_settle(a2.accept()).await, Stale);
    assert_eq!(worker.try_settle(c1.accept()).await, AlreadyFinished);
    worker.expect_none().await;
    worker.settle(again.accept()).await;
    worker.expect([("a3", 1)]).await;
}
