//! What clients write in different ways means the same: keys, JSON text, settings and names.

use flotilla_harness::cluster::Cluster;
use flotilla_harness::http::{HttpRequest, ask, get};
use serde_json::{Value, json};

use crate::support::interfaces::assert_problem;

/// Returns the body of a response that must be a success.
async fn send(address: &str, request: HttpRequest) -> Value {
    let response = ask(address, &request).await.unwrap();
    assert!(response.status < 300, "{}", response.text());
    response.json()
}

fn post(path: &str, body: &Value) -> HttpRequest {
    HttpRequest::post(path, body.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn text_outside_of_ascii_is_the_same_in_headers_bodies_and_searches() {
    let cluster = Cluster::start(1).await;
    let address = &cluster.nodes()[0].http_address();
    send(
        address,
        post("/v1/topics", &json!({"name": "orders", "partitions": 7})),
    )
    .await;

    let batch = json!([{"key": "Zoë", "value": "Müller"}]);
    let first = send(address, post("/v1/topics/orders/records", &batch)).await;
    let request = HttpRequest::post("/publish/orders", r#"{"name": "M\u00fcller"}"#)
        .header("Flotilla-Encoding", "percent")
        .header("Flotilla-Key", "Zo%C3%AB");
    let second = send(address, request).await;
    assert_eq!(second["partition"], first["outcomes"][0]["partition"]);

    let search = HttpRequest::get("/v1/topics/orders/search?key=Zo%C3%AB&text=M%C3%BCller");
    let found = send(address, search).await;
    assert_eq!(found["records"].as_array().unwrap().len(), 2, "{found}");
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_take_numbers_units_and_kafkas_names() {
    let cluster = Cluster::start(1).await;
    let address = &cluster.nodes()[0].http_address();
    let config = json!({"retention.ms": "1d", "max_record_bytes": 4096, "protected": true});
    let topic = send(
        address,
        post("/v1/topics", &json!({"name": "orders", "config": config})),
    )
    .await;
    assert_eq!(topic["config"]["retention_ms"], "86400000");
    assert_eq!(topic["config"]["max_record_bytes"], "4096");
    assert_eq!(topic["config"]["protected"], "true");

    let patch = |path: &str, body: Value| HttpRequest::new("PATCH", path).body(body.to_string());
    let reset = json!({"config": {"retention.ms": null, "retention.bytes": "1GiB"}});
    let topic = send(address, patch("/v1/topics/orders", reset)).await;
    assert_eq!(topic["config"]["retention_ms"], "604800000");
    assert_eq!(topic["config"]["retention_bytes"], "1073741824");

    let config = json!({"retry_delays_ms": [500, "1m"], "paused": true});
    let new = json!({"name": "billing", "topic": "orders", "endpoint": "http://127.0.0.1:9900/", "config": config});
    let subscription = send(address, post("/v1/subscriptions", &new)).await;
    assert_eq!(subscription["config"]["retry_delays_ms"], "500,60000");

    let quota = send(
        address,
        patch(
            "/v1/quotas/token:*",
            json!({"limits": {"stored_bytes": "1KiB"}}),
        ),
    )
    .await;
    assert_eq!(quota["limits"]["stored_bytes"], 1_024);

    for (body, code, named) in [
        (
            json!({"config": {"retention": "1d", "retention.ms": 5000}}),
            "CONFIG_INVALID",
            "retention.ms",
        ),
        (
            json!({"config": {"retention_ms": {}}}),
            "INVALID_ARGUMENT",
            "retention_ms",
        ),
        (
            json!({"partitions": "3"}),
            "INVALID_ARGUMENT",
            "in partitions",
        ),
    ] {
        let refused = ask(address, &patch("/v1/topics/orders", body))
            .await
            .unwrap();
        assert_problem(&refused, 400, code);
        assert!(refused.text().contains(named), "{}", refused.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transactional_ids_and_groups_can_have_any_characters() {
    let cluster = Cluster::start(1).await;
    let address = &cluster.nodes()[0].http_address();
    send(address, post("/v1/topics", &json!({"name": "orders"}))).await;
    let body = json!({
        "records": [{"topic": "orders", "value": "paid"}],
        "group": "shop:billing",
        "offsets": [{"topic": "orders", "partition": 0, "offset": 0}],
    });
    for (id, is_duplicate) in [
        ("order:17%2F1", false),
        ("order:17%2F1", true),
        ("order:17%2F2", false),
    ] {
        let committed = send(
            address,
            post(&format!("/v1/transactions/{id}/commit"), &body),
        )
        .await;
        assert_eq!(committed["duplicate"], is_duplicate, "{id}");
    }
    let group = send(address, HttpRequest::get("/v1/groups/shop:billing")).await;
    assert_eq!(group["partitions"][0]["committed_offset"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn openapi_document_suits_generators() {
    let cluster = Cluster::start(1).await;
    let address = &cluster.nodes()[0].http_address();
    let document = get(address, "/openapi.json").await.unwrap().json();
    let schemas = document["components"]["schemas"].as_object().unwrap();
    for name in schemas.keys() {
        assert!(
            !schemas.contains_key(&format!("New{name}")),
            "Go's constructor of {name} is also a type"
        );
    }

    let first = document["servers"][0]["url"].as_str().unwrap();
    assert!(first.starts_with("http://"), "{first}");
    let proxied = HttpRequest::get("/openapi.json").header("X-Forwarded-For", "10.0.0.1");
    assert_eq!(
        send(address, proxied).await["servers"],
        json!([{"url": "."}])
    );
}
