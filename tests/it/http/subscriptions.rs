//! Managing subscriptions over HTTP.

use std::time::Duration;

use flotilla_harness::cluster::{Cluster, ClusterOptions, Node, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, HttpResponse, ask};
use flotilla_harness::phase::phase;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::timeout;

use crate::support::interfaces::assert_problem;
use crate::support::topics::{create, name};

/// Longer than a delivery takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);
const BILLING: &str = "/v1/subscriptions/billing";

/// Accepts every delivery, and sends its body to `bodies`.
async fn receive(listener: TcpListener, bodies: Sender<String>) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        let body = read_body(&mut stream).await;
        let response = b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";
        stream.write_all(response).await.unwrap();
        if bodies.send(body).await.is_err() {
            return;
        }
    }
}

async fn read_body(stream: &mut TcpStream) -> String {
    let mut read = Vec::new();
    loop {
        let text = String::from_utf8_lossy(&read).into_owned();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let head = head.to_lowercase();
            let (_, length) = head.split_once("content-length: ").unwrap();
            let length: usize = length.lines().next().unwrap().parse().unwrap();
            if body.len() >= length {
                return body.to_owned();
            }
        }
        assert_ne!(stream.read_buf(&mut read).await.unwrap(), 0, "{text}");
    }
}

async fn next(bodies: &mut Receiver<String>) -> String {
    timeout(TIMEOUT, bodies.recv()).await.unwrap().unwrap()
}

async fn call(node: &Node, method: &'static str, path: &str, body: Value) -> HttpResponse {
    let request = match body {
        Value::Null => HttpRequest::new(method, path),
        body => HttpRequest::new(method, path).body(body.to_string()),
    };
    ask(&node.http_address(), &request).await.unwrap()
}

async fn publish(node: &Node, payload: &str) {
    let request = HttpRequest::post("/publish/orders", payload);
    let published = ask(&node.http_address(), &request).await.unwrap();
    assert_eq!(published.status, 200, "{}", published.text());
}

/// Waits until the delivering node has reported this state.
async fn wait_for(node: &Node, what: &str, is_so: impl Fn(&Value) -> bool) -> Value {
    until(what, TIMEOUT, async || {
        let body = call(node, "GET", BILLING, Value::Null).await.json();
        is_so(&body).then_some(body)
    })
    .await
}

/// Goal: a subscription can be created, paused, resumed, rewound, changed and deleted using only HTTP requests.
#[tokio::test(flavor = "multi_thread")]
async fn subscriptions_are_managed_over_http() {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
    })
    .await;
    create(&cluster.client().await, &name("orders"), 1, 1).await;
    let node = &cluster.nodes()[0];
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}/hook", listener.local_addr().unwrap());
    let (sender, mut bodies) = channel(100);
    let receiving = tokio::spawn(receive(listener, sender));
    publish(node, "before").await;

    phase("create it, and receive the next message");
    let new = json!({"name": "billing", "topic": "orders", "endpoint": endpoint,
        "config": {"backoff_min_ms": "50"}});
    let created = call(node, "POST", "/v1/subscriptions", new.clone()).await;
    assert_eq!(created.status, 201, "{}", created.text());
    assert_eq!(created.header("location"), Some(BILLING));
    assert_eq!(created.json()["config"]["endpoint"], endpoint);
    let again = call(node, "POST", "/v1/subscriptions", new).await;
    assert_problem(&again, 409, "SUBSCRIPTION_EXISTS");
    publish(node, "first").await;
    assert_eq!(next(&mut bodies).await, "first");

    phase("the command line prints the same fields");
    let fields = |body: &Value| -> Vec<String> {
        let fields = body.as_object().unwrap().keys().cloned();
        fields.filter(|field| field != "open_requests").collect()
    };
    let described = wait_for(node, "it has caught up", |body| body["lag_messages"] == 0).await;
    let bootstrap = cluster.bootstrap_argument();
    let line = [
        "subscription",
        "describe",
        "billing",
        "-o",
        "json",
        &bootstrap,
    ];
    let printed: Value = serde_json::from_str(&flotilla(&line, "").await.stdout).unwrap();
    assert_eq!(fields(&described), fields(&printed));
    assert_eq!(described["config"], printed["config"]);
    let listed = call(node, "GET", "/v1/subscriptions?limit=1", Value::Null).await;
    assert_eq!(listed.json()["subscriptions"][0]["name"], "billing");

    phase("pause and resume it");
    let paused = call(node, "POST", &format!("{BILLING}/pause"), Value::Null).await;
    assert_eq!(
        paused.json(),
        json!({"subscription": "billing", "result": "paused"})
    );
    wait_for(node, "it is paused", |body| body["state"] == "paused").await;
    publish(node, "second").await;
    wait_for(node, "a message waits", |body| body["lag_messages"] == 1).await;
    let resumed = call(node, "POST", &format!("{BILLING}/resume"), Value::Null).await;
    assert_eq!(resumed.json()["result"], "resumed");
    assert_eq!(next(&mut bodies).await, "second");

    phase("rewind it to an offset");
    let to = json!({"offsets": [{"partition": 0, "offset": 1}]});
    let accepted = call(node, "POST", &format!("{BILLING}/rewind"), to).await;
    assert_eq!(accepted.status, 202, "{}", accepted.text());
    assert_eq!(accepted.json()["result"], "accepted");
    let mut repeated = [next(&mut bodies).await, next(&mut bodies).await];
    repeated.sort();
    assert_eq!(repeated, ["first", "second"]);
    let accepted = call(node, "POST", &format!("{BILLING}/redrive"), Value::Null).await;
    assert_eq!(accepted.status, 202, "{}", accepted.text());
    wait_for(node, "all requests are carried out", |body| {
        body["open_requests"] == json!([])
    })
    .await;

    phase("questions, over HTTP and with the command line");
    let test = format!("{BILLING}/test");
    let tested = call(node, "POST", &test, Value::Null).await.json();
    assert_eq!(
        (&tested["accepted"], &tested["status"]),
        (&json!(true), &json!(204))
    );
    assert_eq!(next(&mut bodies).await, r#"{"test":true}"#);
    let dry_run = json!({"dry_run": true});
    let counted = call(node, "POST", &format!("{BILLING}/redrive"), dry_run).await;
    let expected = json!({"subscription": "billing", "result": "dry-run", "messages": 0});
    assert_eq!((counted.status, counted.json()), (200, expected.clone()));
    let print = async |line: &[&str]| -> Value {
        let line = [&["subscription"], line, &["-o", "json", &bootstrap]].concat();
        serde_json::from_str(&flotilla(&line, "").await.stdout).unwrap()
    };
    let printed = print(&["test", "billing"]).await;
    assert_eq!(fields(&printed), fields(&tested));
    assert_eq!(next(&mut bodies).await, r#"{"test":true}"#);
    assert_eq!(print(&["redrive", "billing", "--dry-run"]).await, expected);

    phase("change and delete it");
    let change = json!({"config": {"max_attempts": "4", "backoff_min_ms": null}});
    let changed = call(node, "PATCH", BILLING, change).await.json();
    assert_eq!(changed["config"]["max_attempts"], "4");
    assert_eq!(changed["config"]["backoff_min_ms"], "1000");
    for (path, body, code) in [
        ("rewind", json!({}), "INVALID_ARGUMENT"),
        (
            "rewind",
            json!({"hours": 1, "timestamp": "0"}),
            "INVALID_ARGUMENT",
        ),
        ("redrive", json!({"max_messages": 0}), "INVALID_ARGUMENT"),
        (
            "redrive",
            json!({"dry_run": true, "force": true}),
            "INVALID_ARGUMENT",
        ),
    ] {
        let refused = call(node, "POST", &format!("{BILLING}/{path}"), body).await;
        assert_problem(&refused, 400, code);
    }
    let wrong = json!({"config": {"max_attempts": "0"}});
    assert_problem(
        &call(node, "PATCH", BILLING, wrong).await,
        400,
        "CONFIG_INVALID",
    );
    let deleted = call(node, "DELETE", BILLING, Value::Null).await;
    assert_eq!(deleted.status, 204, "{}", deleted.text());
    let missing = call(node, "GET", BILLING, Value::Null).await;
    assert_problem(&missing, 404, "UNKNOWN_SUBSCRIPTION");
    let elsewhere = json!({"name": "billing", "topic": "nowhere", "endpoint": endpoint});
    let refused = call(node, "POST", "/v1/subscriptions", elsewhere).await;
    assert_problem(&refused, 404, "UNKNOWN_TOPIC");
    receiving.abort();
}
