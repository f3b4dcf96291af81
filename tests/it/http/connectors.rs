//! Managing connectors over HTTP.

use std::time::Duration;

use flotilla_harness::cluster::{Cluster, ClusterOptions, Node};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, HttpResponse, ask};
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use serde_json::{Value, json};

use crate::support::interfaces::assert_problem;

const TIMEOUT: Duration = Duration::from_secs(90);
const SHOP: &str = "/v1/connectors/shop";

async fn call(node: &Node, method: &'static str, path: &str, body: Value) -> HttpResponse {
    let request = match body {
        Value::Null => HttpRequest::new(method, path),
        body => HttpRequest::new(method, path).body(body.to_string()),
    };
    ask(&node.http_address(), &request).await.unwrap()
}

async fn wait_for_state(node: &Node, expected: &str) -> Value {
    until(
        &format!("the connector is {expected}"),
        TIMEOUT,
        async || {
            let body = call(node, "GET", SHOP, Value::Null).await.json();
            (body["state"] == expected).then_some(body)
        },
    )
    .await
}

/// Goal: a connector can be created, paused, resumed, changed, diagnosed and deleted using only HTTP requests.
#[tokio::test(flavor = "multi_thread")]
async fn connectors_are_managed_over_http() {
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
    };
    let (cluster, postgres) = tokio::join!(Cluster::start_with(options), Postgres::start());
    let node = &cluster.nodes()[0];
    let session = postgres.session().await;
    session
        .execute("CREATE TABLE orders (id int PRIMARY KEY)")
        .await
        .unwrap();

    phase("create it");
    let config = json!({
        "database.hostname": "127.0.0.1",
        "database.port": postgres.port(),
        "database.user": "postgres",
        "database.dbname": "postgres",
        "table.include.list": "public.orders",
        "no.such.property": true,
    });
    let new = json!({"name": "shop", "config": config});
    let rehearsed = json!({"name": "shop", "config": config, "dry_run": true});
    let rehearsed = call(node, "POST", "/v1/connectors", rehearsed).await;
    assert_eq!(rehearsed.status, 200, "{}", rehearsed.text());
    assert_problem(
        &call(node, "GET", SHOP, Value::Null).await,
        404,
        "UNKNOWN_CONNECTOR",
    );
    let created = call(node, "POST", "/v1/connectors", new.clone()).await;
    assert_eq!(created.status, 201, "{}", created.text());
    assert_eq!(created.header("location"), Some(SHOP));
    assert_eq!(
        created.json()["warnings"][0]["property"],
        "no.such.property"
    );
    let again = call(node, "POST", "/v1/connectors", new).await;
    assert_problem(&again, 409, "CONNECTOR_EXISTS");
    let streaming = wait_for_state(node, "streaming").await;
    assert_eq!(streaming["node"], 1);
    let listed = call(node, "GET", "/v1/connectors?limit=1", Value::Null).await;
    assert_eq!(listed.json()["connectors"][0]["name"], "shop");

    phase("pause, resume, restart and copy again");
    let paused = call(node, "POST", &format!("{SHOP}/pause"), Value::Null).await;
    assert_eq!(
        paused.json(),
        json!({"connector": "shop", "result": "paused"})
    );
    wait_for_state(node, "paused").await;
    let resumed = call(node, "POST", &format!("{SHOP}/resume"), Value::Null).await;
    assert_eq!(resumed.json()["result"], "resumed");
    for (path, body) in [
        ("restart", Value::Null),
        ("copy-again", Value::Null),
        ("copy-again", json!({"tables": ["public.orders"]})),
    ] {
        let accepted = call(node, "POST", &format!("{SHOP}/{path}"), body).await;
        assert_eq!(accepted.status, 202, "{}", accepted.text());
    }
    until("all requests are carried out", TIMEOUT, async || {
        let body = call(node, "GET", SHOP, Value::Null).await.json();
        (body["open_requests"] == json!([])).then_some(())
    })
    .await;

    phase("diagnose, change and delete it");
    let diagnosis = call(node, "GET", &format!("{SHOP}/diagnosis"), Value::Null).await;
    assert_eq!(diagnosis.status, 200, "{}", diagnosis.text());
    assert!(diagnosis.json()["findings"][0]["level"].is_string());
    let change = json!({"config": {"no.such.property": null, "heartbeat.interval.ms": 1000}});
    let changed = call(node, "PATCH", SHOP, change).await.json();
    assert_eq!(changed["config"]["heartbeat.interval.ms"], "1000");
    assert_eq!(changed["warnings"], json!([]));
    let wrong = json!({"config": {"database.port": "many"}});
    assert_problem(
        &call(node, "PATCH", SHOP, wrong).await,
        400,
        "CONFIG_INVALID",
    );
    let deleted = call(node, "DELETE", SHOP, Value::Null).await;
    assert_eq!(deleted.status, 200, "{}", deleted.text());
    assert_eq!(deleted.json()["result"], "deleted");
    let slots = session
        .value("SELECT count(*) FROM pg_replication_slots")
        .await
        .unwrap();
    assert_eq!(slots.as_deref(), Some("0"));
}
