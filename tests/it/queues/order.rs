//! The order of a queue through redrives and added partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::{RedriveOptions, SubscriptionRequest};
use flotilla_client::{Client, LeasedMessage, Offset, PartitionIndex, ProducerRecord, Timestamp};
use flotilla_harness::cluster::flotilla;
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use serde_json::json;

use super::worker::{Worker, options, publish_jobs};
use crate::push::delivery::{TIMEOUT, handle, publish, start_cluster, wait_for_state, work};
use crate::support::interfaces::value;
use crate::support::topics::{FIRST, create, name};

const KEYS: u32 = 400;
const BY_KEY: [(&str, &str); 2] = [("ordering", "key"), ("attempt_timeout_ms", "5m")];

/// The steps of each key, in the order in which they were received.
type Steps = BTreeMap<Vec<u8>, Vec<String>>;

#[tokio::test(flavor = "multi_thread")]
async fn redriven_jobs_wait_for_the_lease_of_their_key_and_precede_newer_ones() {
    let mut cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "a2", "a3", "a4"]).await;
    let mut held = Vec::new();
    for ordering in ["key", "partition"] {
        let config = [("ordering", ordering), ("attempt_timeout_ms", "5m")];
        let worker = Worker::of_new_queue(&client, ordering, &config).await;
        for job in ["a1", "a2"] {
            let [message] = worker.expect([(job, 1)]).await;
            worker.settle(message.reject()).await;
        }
        let [a3] = worker.expect([("a3", 1)]).await;
        let redrive = SubscriptionRequest::Redrive(RedriveOptions::default());
        client
            .admin()
            .request_subscription(&work(ordering), &redrive)
            .await
            .unwrap();
        wait_for_state(&client, ordering, "redriving", |state| {
            state.redrive.is_some()
        })
        .await;
        worker.expect_none().await;
        held.push((worker, a3));
    }

    phase("a restart keeps this order");
    let node = held[0].0.queue.describe().await.unwrap().node;
    cluster.node_mut(node).stop().await;
    cluster.node_mut(node).start();
    cluster.wait_ready().await;
    for (worker, a3) in held {
        worker.settle(a3.renew()).await;
        worker.expect_none().await;
        worker.settle(a3.accept()).await;
        for job in ["a1", "a2", "a4"] {
            let [message] = worker.expect([(job, 1)]).await;
            worker.settle(message.accept()).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_keep_their_order_through_added_partitions() {
    let mut cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 2, 1).await;
    let worker = Worker::of_new_queue(&client, "work", &BY_KEY).await;
    // Step 3 comes from a producer that has not noticed the first addition.
    for (step, partitions) in [2, 2, 3, 2, 5].into_iter().enumerate() {
        if partitions > 2 {
            client
                .admin()
                .add_partitions(&name("jobs"), partitions)
                .await
                .unwrap();
        }
        publish_step(&client, step, partitions).await;
    }

    phase("with a restart in the middle");
    let mut steps = Steps::new();
    accept(&worker, 2, &mut steps).await;
    let node = worker.queue.describe().await.unwrap().node;
    cluster.node_mut(node).stop().await;
    cluster.node_mut(node).start();
    cluster.wait_ready().await;
    expect_all_steps(&worker, steps).await;

    phase("after a rewind");
    let rewind = SubscriptionRequest::RewindToTime(Timestamp::from_millis(0));
    handle(&client, "work", rewind).await;
    expect_all_steps(&worker, Steps::new()).await;

    phase("in a later queue");
    let later = Worker::of_new_queue(&client, "later", &BY_KEY).await;
    expect_all_steps(&later, Steps::new()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn adding_partitions_warns_beforehand_and_http_moves_its_keys_at_once() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let address = cluster.nodes()[0].http_address();
    let bootstrap = cluster.bootstrap_argument();
    let warns = async |arguments: &[&str], input: &str| {
        let done = flotilla(&[arguments, &[&bootstrap]].concat(), input).await;
        assert_eq!(done.code, Some(0), "{}", done.stderr);
        done.stderr.contains("ordering=key")
    };
    let publish_keys = async || {
        let records = (0..20).map(|key| json!({"key": key.to_string(), "value": "job"}));
        let body = json!(Vec::from_iter(records)).to_string();
        ask(
            &address,
            &HttpRequest::post("/v1/topics/jobs/records", body),
        )
        .await
        .unwrap();
    };
    create(&client, &name("jobs"), 1, 1).await;
    publish_keys().await;
    let dry_run = ["topic", "alter", "jobs", "--partitions=2", "--dry-run"];
    assert!(!warns(&dry_run, "").await);
    Worker::of_new_queue(&client, "work", &BY_KEY).await;
    assert!(warns(&dry_run, "").await);
    assert!(
        warns(
            &["apply", "--file=-"],
            "topics: [{name: jobs, partitions: 2}]"
        )
        .await
    );
    publish_keys().await;
    let admin = client.admin();
    let added = PartitionIndex::new(1);
    let first = admin.first_record(&name("jobs"), added, Offset::ZERO).await;
    assert!(first.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_fills_the_share_of_its_partition_delays_no_other() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 12, 1).await;
    let jobs = std::iter::repeat_n("a", 10_000).chain(["b"]);
    let records = jobs.map(|job| {
        ProducerRecord::new(name("jobs"), job)
            .key(job)
            .partition(FIRST)
    });
    publish(&client, records.collect()).await;
    let worker = Worker::of_new_queue(&client, "work", &BY_KEY).await;
    worker.expect([("a", 1), ("b", 1)]).await;
}

async fn publish_step(client: &Client, step: usize, partitions: u32) {
    let records = (0..KEYS).map(|key| {
        ProducerRecord::new(name("jobs"), step.to_string())
            .key(key.to_string())
            .partition(PartitionIndex::new(key % partitions))
    });
    publish(client, records.collect()).await;
}

/// Accepts jobs until there are this many for each key, on average.
async fn accept(worker: &Worker, count: usize, steps: &mut Steps) {
    until("the jobs are received", TIMEOUT, async || {
        let options = options(KEYS, Duration::from_secs(1));
        let messages = worker.queue.receive(&options).await.ok()?.messages;
        for message in &messages {
            let key = message.record.key.as_ref().unwrap().to_vec();
            steps.entry(key).or_default().push(value(&message.record));
        }
        let accepted: Vec<_> = messages.iter().map(LeasedMessage::accept).collect();
        if !accepted.is_empty() {
            worker.queue.settle(&accepted).await.unwrap();
        }
        (steps.values().flatten().count() >= count * KEYS as usize).then_some(())
    })
    .await;
}

async fn expect_all_steps(worker: &Worker, mut steps: Steps) {
    accept(worker, 5, &mut steps).await;
    for (key, steps) in steps {
        assert_eq!(steps, ["0", "1", "2", "3", "4"], "{key:?}");
    }
}
