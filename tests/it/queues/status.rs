//! What operators and autoscalers see of a queue.

use flotilla_client::NodeId;
use flotilla_harness::cluster::{Cluster, CommandOutcome, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use serde_json::{Value, json};

use super::worker::{Worker, publish_jobs};
use crate::push::delivery::{TIMEOUT, delivering_node};
use crate::support::topics::{create, name};

async fn run(cluster: &Cluster, command: &str) -> CommandOutcome {
    let bootstrap = cluster.bootstrap_argument();
    let arguments: Vec<_> = command.split(' ').chain([bootstrap.as_str()]).collect();
    flotilla(&arguments, "").await
}

/// Waits until the queue `work` has these fields.
async fn wait_for(cluster: &Cluster, expected: Value) {
    until(&format!("the queue has {expected}"), TIMEOUT, async || {
        let printed = run(cluster, "subscription lag work -o json").await;
        let status: Value = serde_json::from_str(&printed.stdout).ok()?;
        let mut fields = expected.as_object().unwrap().iter();
        fields
            .all(|(key, value)| status.get(key) == Some(value))
            .then_some(())
    })
    .await;
}

/// The values of a metric of the queue `work` on all running nodes.
async fn series(cluster: &Cluster, metric: &str) -> Vec<String> {
    let prefix = format!("flotilla_{metric}{{subscription=\"work\"}} ");
    let mut values = Vec::new();
    for node in cluster.nodes().iter().filter(|node| node.is_running()) {
        let response = ask(&node.http_address(), &HttpRequest::get("/metrics"))
            .await
            .unwrap();
        values.extend(
            response
                .text()
                .lines()
                .filter_map(|line| line.strip_prefix(&prefix))
                .map(str::to_owned),
        );
    }
    values
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_are_counted_by_what_they_wait_for() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "a2", "b1"]).await;
    let config = [("ordering", "key"), ("attempt_timeout_ms", "5m")];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let [a1, _] = worker.expect([("a1", 1), ("b1", 1)]).await;
    run(
        &cluster,
        &format!("subscription settle work --defer={} --delay 1h", a1.receipt),
    )
    .await;
    wait_for(&cluster, json!({"due_messages": 0, "delayed_messages": 1, "blocked_messages": 1, "leased_messages": 1})).await;
    assert_eq!(series(&cluster, "queue_delayed_messages").await, ["1"]);

    phase("an operator starts the retry");
    assert!(
        run(&cluster, "subscription retries work")
            .await
            .stdout
            .contains("0/0")
    );
    for (positions, code) in [("0/0 0/9", 6), ("0/0", 1), ("--all", 0), ("first", 2)] {
        let started = run(&cluster, &format!("subscription retry work {positions}")).await;
        assert_eq!(started.code, Some(code), "{}", started.stderr);
    }
    wait_for(&cluster, json!({"due_messages": 1, "delayed_messages": 0})).await;

    phase("unread messages are due");
    run(&cluster, "subscription pause work").await;
    wait_for(&cluster, json!({"state": "paused"})).await;
    publish_jobs(&client, &["c1", "d1"]).await;
    wait_for(&cluster, json!({"due_messages": 3})).await;
    assert_eq!(series(&cluster, "queue_due_messages").await, ["3"]);

    phase("a node that no longer delivers has no series");
    run(&cluster, "subscription delete work --yes").await;
    until("the series has ended", TIMEOUT, async || {
        let values = series(&cluster, "queue_due_messages").await;
        assert_ne!(values, ["0"]);
        values.is_empty().then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crashes_park_no_queue_and_expiring_leases_are_a_finding() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a", "b"]).await;
    let worker = Worker::of_new_queue(&client, "work", &[("attempt_timeout_ms", "100")]).await;
    let running = json!({"state": "delivering", "due_messages": 2, "problem": null});
    wait_for(&cluster, running.clone()).await;
    for _ in 0..3 {
        cluster.kill_all();
        cluster.start_all().await;
        wait_for(&cluster, running.clone()).await;
    }

    worker.expect([("a", 1), ("b", 1)]).await;
    wait_for(&cluster, json!({"problem": "leases-expire"})).await;
    let findings = run(&cluster, "doctor -o json").await.stdout;
    assert!(findings.contains("queue-leases-expire"), "{findings}");
}

#[tokio::test(flavor = "multi_thread")]
async fn partition_without_a_leader_is_a_stall_with_an_unknown_lag() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 3, 1).await;
    Worker::of_new_queue(&client, "work", &[]).await;
    wait_for(&cluster, json!({"lag_messages": 0, "due_messages": 0})).await;
    assert_eq!(series(&cluster, "queue_due_messages").await, ["0"]);

    let owner = delivering_node(&client, "work").await;
    cluster.node_mut(NodeId::new(owner.get() % 3 + 1)).kill();

    wait_for(
        &cluster,
        json!({"problem": "stalled", "lag_messages": null, "due_messages": null}),
    )
    .await;
    for metric in ["queue_due_messages", "push_lag_messages"] {
        assert!(series(&cluster, metric).await.is_empty(), "{metric}");
    }
    let findings = run(&cluster, "doctor -o json").await.stdout;
    assert!(findings.contains("queue-stalled"), "{findings}");
}
