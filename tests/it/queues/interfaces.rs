//! Queues over HTTP, on the command line and in topics files.

use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use serde_json::{Value, json};

use super::worker::publish_jobs;
use crate::support::interfaces::assert_problem;

#[tokio::test(flavor = "multi_thread")]
async fn http_and_the_command_line_share_a_queue_from_a_topics_file() {
    let cluster = Cluster::start(1).await;
    let address = cluster.nodes()[0].http_address();
    let bootstrap = cluster.bootstrap_argument();
    let run = async |arguments: &[&str]| flotilla(&[arguments, &[&bootstrap]].concat(), "").await;
    let post = async |path: &str, body: Value| {
        let request = HttpRequest::post(format!("/v1/subscriptions{path}"), body.to_string());
        ask(&address, &request).await.unwrap()
    };
    let directory = tempfile::TempDir::new().unwrap();
    let file = directory.path().join("topics.yaml").display().to_string();
    let declared = "topics: [{name: jobs}]\nsubscriptions: [{name: work, topic: jobs, delivery: pull, ordering: key}]";
    std::fs::write(&file, declared).unwrap();
    let applied = run(&["apply", "--file", &file]).await;
    assert_eq!(applied.code, Some(0), "{}", applied.stderr);
    std::fs::write(&file, run(&["export"]).await.stdout).unwrap();
    assert_eq!(
        run(&["diff", "--file", &file, "--exit-code"]).await.code,
        Some(0)
    );
    publish_jobs(&cluster.client().await, &["a1", "a2", "a3"]).await;

    phase("a receive can settle");
    let first = post("/work/receive?max=10&worker=w1", json!({}))
        .await
        .json();
    assert_eq!(
        (&first["messages"][0]["value"], &first["lease_ms"]),
        (&json!("a1"), &json!(30_000))
    );
    assert!(
        run(&["subscription", "leases", "work"])
            .await
            .stdout
            .contains("w1")
    );
    let second = post(
        "/work/receive",
        json!({"accept": [first["messages"][0]["receipt"]]}),
    )
    .await
    .json();
    assert_eq!(
        (
            &second["messages"][0]["value"],
            &second["settlements"][0]["outcome"]
        ),
        (&json!("a2"), &json!("settled"))
    );

    phase("the command line settles, and reports refusals");
    let receipt = second["messages"][0]["receipt"].as_str().unwrap();
    let settled = run(&[
        "subscription",
        "settle",
        "work",
        "--reject",
        receipt,
        "--renew",
        "nonsense",
    ])
    .await;
    assert_eq!(settled.code, Some(6), "{}", settled.stderr);
    let received = run(&[
        "subscription",
        "receive",
        "work",
        "--accept",
        "--output",
        "json",
    ])
    .await;
    assert_eq!(
        serde_json::from_str::<Value>(&received.stdout).unwrap()["value"],
        "a3"
    );
    let stale = post(
        "/work/settle",
        json!({"release": [{"receipt": receipt, "delay": "5m"}]}),
    )
    .await;
    assert_eq!(
        (stale.status, &stale.json()["settlements"][0]["outcome"]),
        (207, &json!("stale"))
    );

    phase("bad input");
    assert_problem(
        &post("/nothing/receive", json!({})).await,
        404,
        "UNKNOWN_SUBSCRIPTION",
    );
    for path in [
        "/work/receive?wait=31s",
        "/work/receive?wait=5",
        "/work/receive?max=1001",
        "/work/test",
    ] {
        assert_problem(&post(path, json!({})).await, 400, "INVALID_ARGUMENT");
    }
    let too_late = json!({"release": [{"receipt": receipt, "delay": "8d"}]});
    assert_problem(
        &post("/work/settle", too_late).await,
        400,
        "INVALID_ARGUMENT",
    );
    let both = json!({"name": "both", "topic": "jobs", "endpoint": "http://localhost/", "config": {"delivery": "pull"}});
    assert_problem(&post("", both).await, 400, "CONFIG_INVALID");
    let created = post(
        "",
        json!({"name": "more", "topic": "jobs", "config": {"delivery": "pull"}}),
    )
    .await;
    assert_eq!(
        (created.status, &created.json()["config"]["endpoint"]),
        (201, &Value::Null)
    );
}
