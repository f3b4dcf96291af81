//! What uses up an attempt of a message, and what does not.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::SettlementOutcome::Stale;
use flotilla_client::admin::SubscriptionRequest;
use flotilla_client::{LeasedMessage, Offset, Settlement};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use serde_json::json;

use super::worker::{Worker, options, publish_jobs};
use crate::push::delivery::{TIMEOUT, handle, read, start_cluster};
use crate::support::interfaces::{assert_problem, value};
use crate::support::topics::{FIRST, create, name};

#[tokio::test(flavor = "multi_thread")]
async fn poison_message_takes_no_other_one_along() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    let mut values = ["good"; 12];
    values[5] = "poison";
    publish_jobs(&client, &values).await;
    let worker = Worker::of_new_queue(&client, "work", &[("retry_delays_ms", "0,0")]).await;
    let mut accepted = 0;
    let letters = until("all are finished", TIMEOUT, async || {
        let options = options(100, Duration::from_millis(100));
        let messages = worker.queue.receive(&options).await.unwrap().messages;
        for message in &messages {
            assert!(messages.len() <= [12, 3, 1][message.attempt as usize - 1]);
        }
        let settlements: Vec<_> = if messages
            .iter()
            .any(|message| value(&message.record) == "poison")
        {
            messages.iter().map(LeasedMessage::release).collect()
        } else {
            accepted += messages.len();
            messages.iter().map(LeasedMessage::accept).collect()
        };
        worker.queue.settle(&settlements).await.unwrap();
        let letters = read(&client, &name("work_errors")).await;
        (accepted + letters.len() == values.len()).then_some(letters)
    })
    .await;
    assert_eq!(Vec::from_iter(letters.iter().map(value)), ["poison"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_attempt_is_repeated_if_its_worker_had_other_messages() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "b1"]).await;
    let config = [("max_attempts", "1"), ("attempt_timeout_ms", "2s")];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let receive = async || {
        let received = worker.queue.receive(&options(1, TIMEOUT)).await;
        received.unwrap().messages.remove(0)
    };
    assert!(!receive().await.is_alone);
    assert!(!receive().await.is_alone);
    let again = receive().await;
    assert_eq!((again.attempt, again.is_alone), (2, true));
    worker.settle(again.accept()).await;

    phase("a late acceptance of the last attempt counts");
    let last = receive().await;
    until("the grace period begins", TIMEOUT, async || {
        let lease = worker.queue.describe().await.unwrap().leases.pop()?;
        (lease.expires_at.as_millis() - lease.leased_at.as_millis() > 5_000).then_some(())
    })
    .await;
    worker.settle(last.accept()).await;
    assert!(read(&client, &name("work_errors")).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_lease_counts_until_a_rewind_even_after_a_kill() {
    let mut cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "b1", "c1"]).await;
    let config = [("attempt_timeout_ms", "2s"), ("retry_delays_ms", "1h")];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let [a1, b1, c1] = worker.expect([("a1", 1), ("b1", 1), ("c1", 1)]).await;
    until("all have expired", TIMEOUT, async || {
        (worker.queue.retries(None, 10).await.unwrap().total == 3).then_some(())
    })
    .await;

    phase("a late renewal returns the attempt");
    worker.settle(a1.renew()).await;
    worker.settle(Settlement::defer(&a1.receipt)).await;
    assert_eq!(worker.try_settle(a1.renew()).await, Stale);
    let [again] = worker.expect([("a1", 1)]).await;
    worker.settle(again.accept()).await;

    phase("the next owner knows the expired leases");
    let node = worker.queue.describe().await.unwrap().node;
    cluster.node_mut(node).kill();
    cluster.node_mut(node).start();
    cluster.wait_ready().await;
    worker.settle(b1.accept()).await;

    phase("a rewind ends them");
    let offsets = BTreeMap::from([(FIRST, Offset::new(2))]);
    handle(
        &client,
        "work",
        SubscriptionRequest::RewindToOffsets(offsets),
    )
    .await;
    assert_eq!(worker.try_settle(c1.accept()).await, Stale);
    worker.expect([("c1", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deferred_messages_are_listed_and_started_within_max_in_flight() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "b1", "c1"]).await;
    let config = [("max_attempts", "1"), ("max_in_flight", "2")];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let address = cluster.nodes()[0].http_address();
    let post = async |path: &str, body: serde_json::Value| {
        let request = HttpRequest::post(format!("/v1/subscriptions/work/{path}"), body.to_string());
        ask(&address, &request).await.unwrap()
    };
    let list = async |query: &str| {
        let request = HttpRequest::get(format!("/v1/subscriptions/work/retries?{query}"));
        ask(&address, &request).await.unwrap().json()
    };
    let held = worker.expect([("a1", 1), ("b1", 1)]).await;
    assert!(worker.expect_none().await.contains("max_in_flight is 2"));
    let deferrals = held.map(|message| json!({"receipt": message.receipt, "delay": "1h"}));
    post("settle", json!({"defer": deferrals})).await;
    let [c1] = worker.expect([("c1", 1)]).await;

    phase("the list has pages");
    let first = list("limit=1").await;
    assert_eq!(
        (&first["total"], &first["next"]),
        (&json!(2), &json!("0/0"))
    );
    let second = list("limit=1&after=0/0").await;
    assert_eq!(second["retries"][0]["position"], "0/1");
    assert!(second["next"].is_null());

    phase("only waiting messages are started");
    assert_problem(
        &post("retries/start", json!({})).await,
        400,
        "INVALID_ARGUMENT",
    );
    let started = post(
        "retries/start",
        json!({"positions": ["0/1", "0/2", "7/99"]}),
    )
    .await;
    assert_eq!(started.json()["started"], 1);
    worker.expect([("b1", 1)]).await;
    assert_eq!(
        post("retries/start", json!({"all": true})).await.json()["started"],
        1
    );
    worker.expect_none().await;
    worker.settle(c1.accept()).await;
    worker.expect([("a1", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deferred_messages_let_the_others_go_first() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "b1", "c1"]).await;
    let worker = Worker::of_new_queue(&client, "work", &[]).await;
    for wanted in ["c1", "b1", "c1"] {
        until(&format!("{wanted} has its turn"), TIMEOUT, async || {
            let received = worker.queue.receive(&options(1, TIMEOUT)).await;
            let message = received.unwrap().messages.pop()?;
            worker.settle(Settlement::defer(&message.receipt)).await;
            (value(&message.record) == wanted).then_some(())
        })
        .await;
    }
}
