//! What a queue does with jobs that expire or are deleted.

use std::time::Duration;

use flotilla_client::{Client, Offset};
use flotilla_harness::condition::until;

use super::worker::{Worker, publish_jobs};
use crate::push::delivery::{TIMEOUT, read, start_cluster, wait_for_state};
use crate::support::interfaces::value;
use crate::support::topics::{FIRST, create, name};

#[tokio::test(flavor = "multi_thread")]
async fn deleted_jobs_are_not_leased_again_and_free_their_keys() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "b1", "c1", "a2", "b2", "a3", "b3", "c3"]).await;
    let config = [("ordering", "key"), ("attempt_timeout_ms", "5m")];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let [a1, b1, c1] = worker.expect([("a1", 1), ("b1", 1), ("c1", 1)]).await;
    worker
        .settle(a1.release().after(Duration::from_secs(3_600)))
        .await;

    let before = Some(Offset::new(5));
    client
        .admin()
        .delete_records(&name("jobs"), FIRST, before)
        .await
        .unwrap();
    worker.expect([("a3", 1)]).await;
    worker.settle(b1.release().after(Duration::ZERO)).await;
    worker.settle(c1.accept()).await;
    worker.expect([("b3", 1), ("c3", 1)]).await;
    assert!(letters(&client, "work").await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn expiring_jobs_are_saved_in_their_order_unless_the_queue_was_only_tried() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    let by_member = [("save_expiring_unused", "false"), ("ordering", "key")];
    Worker::of_new_queue(&client, "declared", &[]).await;
    Worker::of_new_queue(&client, "tried", &by_member).await;
    let used = Worker::of_new_queue(&client, "used", &by_member).await;
    publish_jobs(&client, &["a0"]).await;
    let [first] = used.expect([("a0", 1)]).await;
    used.settle(first.accept()).await;
    wait_for_state(&client, "declared", "behind", |state| {
        state.lag_messages == 1
    })
    .await;

    // With the long retention, these jobs are in no mark. A mark after the change would find them too late.
    publish_jobs(&client, &["a1", "a2", "a3"]).await;
    wait_for_state(&client, "used", "4 seconds behind", |state| {
        state.lag >= Duration::from_secs(4)
    })
    .await;
    let retention = [("retention_ms".to_owned(), "15s".to_owned())];
    client
        .admin()
        .alter_topic(&name("jobs"), retention.into(), Vec::new())
        .await
        .unwrap();
    until("the jobs have expired", TIMEOUT, async || {
        read(&client, &name("jobs")).await.is_empty().then_some(())
    })
    .await;
    assert_eq!(letters(&client, "declared").await, ["a0", "a1", "a2", "a3"]);
    assert_eq!(letters(&client, "used").await, ["a1", "a2", "a3"]);
    assert!(letters(&client, "tried").await.is_empty());
}

async fn letters(client: &Client, queue: &str) -> Vec<String> {
    let letters = read(client, &name(&format!("{queue}_errors"))).await;
    letters.iter().map(value).collect()
}
