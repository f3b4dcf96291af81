//! What settlements, expired leases and the requests of operators do to the messages of a queue.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::SettlementOutcome::{AlreadyFinished, Invalid, Settled, Stale};
use flotilla_client::admin::{RedriveOptions, SubscriptionRequest};
use flotilla_client::{ErrorCode, ErrorReason, Offset, Settlement};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use tokio::task::JoinSet;

use super::worker::{Worker, options, publish_jobs};
use crate::push::delivery::{TIMEOUT, handle, read, start_cluster, wait_for_state, work};
use crate::support::interfaces::{assert_problem, header, value};
use crate::support::topics::{FIRST, create, name};

#[tokio::test(flavor = "multi_thread")]
async fn a_key_waits_through_releases_and_dead_letters_while_others_go_on() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "a2", "a3", "b1", "b2", "x1"]).await;
    let config = [
        ("ordering", "key"),
        ("max_attempts", "2"),
        ("backoff_max_ms", "1h"),
        ("backoff_min_ms", "1h"),
        ("filter", "key != 'x'"),
    ];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let [a1, b1] = worker.expect([("a1", 1), ("b1", 1)]).await;

    phase("a chosen delay replaces the backoff");
    worker.settle(a1.release().after(Duration::ZERO)).await;
    let [again] = worker.expect([("a1", 2)]).await;
    assert_eq!(again.id, a1.id);
    assert_eq!(worker.try_settle(a1.accept()).await, Stale);

    phase("the last release and a rejection are confirmed after their dead letters");
    worker.settle(again.release().because("too slow")).await;
    let [a2] = worker.expect([("a2", 1)]).await;
    let repeated = [a2.reject().because("no picture"), a2.reject()];
    let outcomes = worker.queue.settle(&repeated).await.unwrap();
    assert_eq!(outcomes, [Settled, AlreadyFinished]);
    let letters = read(&client, &name("work_errors")).await;
    let letters: Vec<_> = letters
        .iter()
        .map(|letter| (value(letter), header(letter, "dead-letter-reason").unwrap()))
        .collect();
    let expected = [
        ("a1", "released by tester: too slow"),
        ("a2", "rejected by tester: no picture"),
    ];
    assert_eq!(
        letters,
        expected.map(|(value, reason)| (value.to_owned(), reason.to_owned()))
    );

    phase("a delay holds the key, and receipts are checked");
    worker
        .settle(b1.release().after(Duration::from_secs(3_600)))
        .await;
    let [a3] = worker.expect([("a3", 1)]).await;
    let other = Worker::of_new_queue(&client, "other", &[]).await;
    assert_eq!(other.try_settle(a3.accept()).await, Invalid);
    assert_eq!(
        worker.try_settle(Settlement::accept("nonsense")).await,
        Invalid
    );
    let described = worker.queue.describe().await.unwrap();
    assert_eq!(
        (described.leases.len(), described.leases[0].offset),
        (1, a3.record.offset)
    );
    worker.settle(a3.accept()).await;
    assert_eq!(worker.try_settle(a3.accept()).await, AlreadyFinished);
    assert_eq!(worker.try_settle(a3.renew()).await, Stale);
    assert_eq!(worker.expect_none().await, "");
    wait_for_state(&client, "work", "left with b1 and b2", |state| {
        (state.lag_messages, state.waiting_for_retry) == (2, 1)
    })
    .await;

    phase("a redrive delivers the dead letters with their ids");
    let redrive = SubscriptionRequest::Redrive(RedriveOptions::default());
    client
        .admin()
        .request_subscription(&work("work"), &redrive)
        .await
        .unwrap();
    wait_for_state(&client, "work", "behind by the redrive too", |state| {
        state.lag_messages == 4
    })
    .await;
    for (value, original) in [("a1", &a1), ("a2", &a2)] {
        let [redriven] = worker.expect([(value, 1)]).await;
        assert_eq!(redriven.id, original.id);
        worker.settle(redriven.accept()).await;
    }

    phase("a rewind ends the leases that it overtakes");
    let rewind = || SubscriptionRequest::RewindToOffsets(BTreeMap::from([(FIRST, Offset::new(2))]));
    handle(&client, "work", rewind()).await;
    let [overtaken, _] = worker.expect([("a3", 1), ("b1", 1)]).await;
    handle(&client, "work", rewind()).await;
    assert_eq!(worker.try_settle(overtaken.accept()).await, Stale);
    worker.expect([("a3", 1), ("b1", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_expires_unless_it_is_renewed() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "b1"]).await;
    let config = [("attempt_timeout_ms", "2s"), ("retry_delays_ms", "0")];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let [kept, lost] = worker.expect([("a1", 1), ("b1", 1)]).await;
    let admin = client.admin();
    let set = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), value.to_owned())]);

    let again = until("the other lease expires", TIMEOUT, async || {
        worker.settle(kept.renew()).await;
        worker
            .queue
            .receive(&options(10, Duration::from_millis(100)))
            .await
            .unwrap()
            .messages
            .pop()
    })
    .await;
    assert_eq!((&again.id, again.attempt), (&lost.id, 2));
    assert_eq!(worker.try_settle(lost.accept()).await, Stale);
    worker.settle(kept.accept()).await;
    let letter = until("the last lease expires", TIMEOUT, async || {
        read(&client, &name("work_errors")).await.pop()
    })
    .await;
    assert_eq!(
        header(&letter, "dead-letter-reason").unwrap(),
        "the lease of tester has expired"
    );
    assert_eq!(worker.try_settle(again.accept()).await, Stale);

    phase("a paused queue says so");
    admin
        .alter_subscription(&work("work"), set("paused", "true"), Vec::new())
        .await
        .unwrap();
    until("it is paused", TIMEOUT, async || {
        (worker.expect_none().await == "the queue is paused").then_some(())
    })
    .await;
    publish_jobs(&client, &["c1"]).await;
    worker.expect_none().await;

    phase("a change of the delivery keeps the position");
    let endpoint = Endpoint::accepting().await;
    let reset = ["delivery", "paused"].map(str::to_owned).into();
    admin
        .alter_subscription(&work("work"), set("endpoint", endpoint.url()), reset)
        .await
        .unwrap();
    wait_for_state(&client, "work", "pushed", |state| {
        !endpoint.received().is_empty() && state.lag_messages == 0
    })
    .await;
    assert_eq!(
        endpoint
            .received()
            .iter()
            .map(|request| request.text())
            .collect::<Vec<_>>(),
        ["c1"]
    );
    let refused = worker
        .queue
        .receive(&options(1, Duration::ZERO))
        .await
        .unwrap_err();
    assert_eq!(refused.code(), ErrorCode::InvalidArgument);
    admin
        .alter_subscription(&work("work"), set("delivery", "pull"), Vec::new())
        .await
        .unwrap();
    worker.expect_none().await;
    publish_jobs(&client, &["d1"]).await;
    worker.expect([("d1", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_calls_are_limited_and_those_that_disappear_get_no_message() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    let worker = Worker::of_new_queue(&client, "work", &[]).await;
    worker.expect_none().await;
    let waiting = async |count: u32| {
        until(&format!("{count} calls wait"), TIMEOUT, async || {
            let workers = worker.queue.describe().await.unwrap().workers;
            (workers
                .iter()
                .map(|worker| worker.waiting_calls)
                .sum::<u32>()
                == count)
                .then_some(())
        })
        .await;
    };
    let mut calls = JoinSet::new();
    // One connection has only 1,024 calls.
    for _ in 0..2 {
        let queue = cluster.client().await.queue(work("work"));
        for queue in std::iter::repeat_n(queue, 500) {
            calls.spawn(async move { queue.receive(&options(1, TIMEOUT * 2)).await });
        }
    }
    waiting(1_000).await;
    let refused = worker
        .queue
        .receive(&options(1, TIMEOUT))
        .await
        .unwrap_err();
    assert_eq!(refused.reason(), Some(ErrorReason::TooManyReceivers));
    let request = HttpRequest::post("/v1/subscriptions/work/receive", "");
    let refused = ask(&cluster.nodes()[0].http_address(), &request)
        .await
        .unwrap();
    assert_problem(&refused, 503, "OVERLOADED");
    assert!(
        refused.json()["detail"]
            .to_string()
            .contains("1000 calls already wait")
    );

    calls.shutdown().await;
    waiting(0).await;
    publish_jobs(&client, &["a1"]).await;
    worker.expect([("a1", 1)]).await;
}
