//! The HTTP port as a client sees it: over a real socket.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod connect;
mod port;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_http::{AllowedOrigins, HttpConfig};
use port::{CONFIG, PATIENCE, Port, client_of_the_empty_cluster, read_answer, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

#[tokio::test]
async fn a_node_that_is_starting_lives_but_is_not_ready() {
    let port = Port::open(CONFIG).await;
    port.node.starting.store(true, Ordering::Relaxed);
    assert_eq!(port.get("/livez").await.status, 200);
    let answer = port.get("/readyz").await;
    assert_eq!(answer.status, 503);
    assert_eq!(answer.json()["reasons"][0], "recovering");

    port.node.starting.store(false, Ordering::Relaxed);
    let answer = port.get("/readyz").await;
    assert_eq!(answer.status, 200);
    assert_eq!(answer.json()["status"], "ready");
}

#[tokio::test]
async fn health_names_the_node_and_what_is_wrong_with_it() {
    let port = Port::open(CONFIG).await;
    let answer = port.get("/health").await;
    assert_eq!(answer.status, 200, "a degraded node still serves");
    let body = answer.json();
    assert_eq!(body["status"], "degraded");
    assert_eq!(body["ready"], true);
    assert_eq!(body["node"], 2);
    assert_eq!(body["cluster"], "orders");
    assert_eq!(body["cluster_id"], "ab".repeat(16));
    assert_eq!(body["version"], "1.2.3");
    assert_eq!(body["uptime_seconds"], 61);
    assert_eq!(body["checks"][0]["name"], "peers");
    assert_eq!(body["checks"][0]["detail"], "1 of 2");

    port.node.failed.store(true, Ordering::Relaxed);
    let answer = port.get("/health").await;
    assert_eq!(answer.status, 503);
    assert_eq!(answer.json()["status"], "unhealthy");
}

#[tokio::test]
async fn metrics_are_in_the_format_of_prometheus() {
    let port = Port::open(CONFIG).await;
    let answer = port.get("/metrics").await;
    assert_eq!(answer.status, 200);
    assert!(answer.has_header("content-type: text/plain; version=0.0.4; charset=utf-8"));
    assert_eq!(answer.body, "flotilla_up 1\n");
}

#[tokio::test]
async fn refusals_are_problems_with_a_stable_code() {
    let port = Port::open(CONFIG).await;
    let missing = port.get("/no/such/thing").await;
    missing.assert_problem(404, "ROUTE_NOT_FOUND");
    let detail = "GET /no/such/thing: /openapi.json lists all paths";
    assert_eq!(missing.json()["detail"], detail);
    assert_eq!(missing.json()["type"], "about:blank");
    assert_eq!(missing.json()["definite"], true);
    assert_eq!(missing.json()["retryable"], false);
}

#[tokio::test]
async fn a_method_that_a_path_does_not_take_is_told_those_that_it_takes() {
    let port = Port::open(CONFIG).await;
    for (method, path, allowed) in [
        ("DELETE", "/health", "GET,HEAD"),
        ("POST", "/openapi.json", "GET,HEAD"),
        ("OPTIONS", "/metrics", "GET,HEAD"),
        ("GET", "/publish/orders", "POST"),
        ("HEAD", "/publish/orders", "POST"),
        ("OPTIONS", "/publish/orders", "POST"),
        ("DELETE", "/v1/topics", "GET,HEAD,POST"),
        ("PUT", "/v1/topics/orders", "DELETE,GET,HEAD,PATCH"),
        ("OPTIONS", "/v1/topics/orders/records", "GET,HEAD,POST"),
        ("PATCH", "/v1/topics/orders/tail", "GET,HEAD"),
        ("POST", "/v1/groups/billing", "DELETE,GET,HEAD"),
        ("GET", "/v1/groups/billing/offsets", "PUT"),
    ] {
        let answer = port.ask(method, path, "").await;
        let mut allow: Vec<_> = answer.header("allow").unwrap().split(',').collect();
        allow.sort_unstable();
        assert_eq!(allow.join(","), allowed, "{method} {path}");
        assert_eq!(answer.status, 405);
        match method {
            "HEAD" => assert_eq!(answer.body, ""),
            _ => answer.assert_problem(405, "METHOD_NOT_ALLOWED"),
        }
    }
    for path in ["/livez", "/readyz", "/health", "/metrics", "/openapi.json"] {
        let answer = port.ask("HEAD", path, "").await;
        assert_eq!((answer.status, answer.body.as_str()), (200, ""), "{path}");
    }
}

/// The methods and paths of an OpenAPI document.
fn operations(document: &serde_json::Value) -> Vec<String> {
    let paths = document["paths"].as_object().unwrap();
    let mut operations: Vec<_> = paths
        .iter()
        .flat_map(|(path, methods)| {
            let methods = methods.as_object().unwrap().keys();
            methods.map(move |method| format!("{method} {path}"))
        })
        .collect();
    operations.sort();
    operations
}

const OPERATIONS: &[&str] = &[
    "delete /broker/services/{type}",
    "delete /broker/services/{type}/instances/{id}",
    "delete /v1/connectors/{name}",
    "delete /v1/groups/{group}",
    "delete /v1/scheduled/{scheduled_id}",
    "delete /v1/subscriptions/{name}",
    "delete /v1/topics/{topic}",
    "get /broker/graph",
    "get /broker/health",
    "get /broker/services",
    "get /broker/services/{type}",
    "get /v1/access/keys",
    "get /v1/access/rules",
    "get /v1/cluster",
    "get /v1/cluster/partitions",
    "get /v1/connectors",
    "get /v1/connectors/{name}",
    "get /v1/connectors/{name}/diagnosis",
    "get /v1/groups",
    "get /v1/groups/{group}",
    "get /v1/history",
    "get /v1/scheduled",
    "get /v1/subscriptions",
    "get /v1/subscriptions/{name}",
    "get /v1/topics",
    "get /v1/topics/{topic}",
    "get /v1/topics/{topic}/records",
    "get /v1/topics/{topic}/schemas",
    "get /v1/topics/{topic}/schemas/{version}",
    "get /v1/topics/{topic}/search",
    "get /v1/topics/{topic}/tail",
    "get /v1/trace/{message_id}",
    "get /v1/trace/{topic}/{partition}/{offset}",
    "patch /v1/access/rules",
    "patch /v1/connectors/{name}",
    "patch /v1/subscriptions/{name}",
    "patch /v1/topics/{topic}",
    "post /broker/services/{type}/calls/{message_type}",
    "post /broker/services/{type}/instances/{id}/renew",
    "post /broker/services/{type}/messages/{message_type}",
    "post /publish/{topic}",
    "post /scheduled/{topic}",
    "post /v1/access/tests",
    "post /v1/connectors",
    "post /v1/connectors/{name}/copy-again",
    "post /v1/connectors/{name}/pause",
    "post /v1/connectors/{name}/restart",
    "post /v1/connectors/{name}/resume",
    "post /v1/subscriptions",
    "post /v1/subscriptions/{name}/pause",
    "post /v1/subscriptions/{name}/redrive",
    "post /v1/subscriptions/{name}/resume",
    "post /v1/subscriptions/{name}/rewind",
    "post /v1/subscriptions/{name}/test",
    "post /v1/topics",
    "post /v1/topics/{topic}/records",
    "post /v1/topics/{topic}/schemas",
    "put /broker/services/{type}/instances/{id}",
    "put /v1/groups/{group}/offsets",
];

#[tokio::test]
async fn every_path_is_in_the_document_that_describes_them() {
    let port = Port::open(CONFIG).await;
    let answer = port.get("/openapi.json").await;
    assert_eq!(answer.status, 200);
    let document = answer.json();
    assert_eq!(document["info"]["version"], env!("CARGO_PKG_VERSION"));
    let told = operations(&document);
    assert_eq!(told, OPERATIONS);
    let paths = document["paths"].as_object().unwrap();
    let operations = paths.values().flat_map(|methods| {
        let methods = methods.as_object().unwrap().values();
        methods.map(|operation| operation["operationId"].as_str().unwrap())
    });
    let names: BTreeSet<_> = operations.collect();
    assert_eq!(names.len(), told.len(), "each has a name of its own");
    for operation in told {
        let (method, path) = operation.split_once(' ').unwrap();
        let path = path.replace(['{', '}'], "");
        let answer = port.ask(&method.to_uppercase(), &path, "").await;
        answer.assert_problem(503, "NODE_STARTING");
    }
}

#[tokio::test]
async fn a_node_that_is_starting_says_when_to_come_back() {
    let port = Port::open(CONFIG).await;
    let publish = ["POST", "/publish/orders"];
    let read = ["GET", "/v1/topics/orders/records"];
    for [method, path] in [publish, read] {
        let answer = port.ask(method, path, "authorization: Bearer x\r\n").await;
        answer.assert_problem(503, "NODE_STARTING");
        assert_eq!(answer.header("retry-after"), Some("1"));
        assert_eq!(answer.json()["retryable"], true);
        assert_eq!(answer.json()["definite"], true);
    }
}

#[tokio::test]
async fn whoever_is_not_known_is_challenged_and_not_quoted() {
    const TOKEN: &str = "eyJhbGciOi.secret-of-the-caller";
    let port = Port::open(CONFIG).await;
    port.callers.open(client_of_the_empty_cluster().await);
    for shown in [
        format!("Basic {TOKEN}"),
        format!("Bearer {TOKEN}"),
        format!("bearer   {TOKEN}"),
        format!("Token {TOKEN}"),
        TOKEN.to_owned(),
        "Bearer".to_owned(),
        String::new(),
    ] {
        for path in ["/v1/topics", "/v1/topics/orders/records", "/v1/groups"] {
            let answer = port
                .ask("GET", path, &format!("authorization: {shown}\r\n"))
                .await;
            answer.assert_problem(401, "UNAUTHENTICATED");
            // RFC 6750, section 3.1: an error is named if there was a token.
            let expected = if shown.to_ascii_lowercase().starts_with("bearer ") {
                "Bearer realm=\"flotilla\", error=\"invalid_token\""
            } else {
                "Bearer realm=\"flotilla\""
            };
            assert_eq!(answer.header("www-authenticate"), Some(expected), "{shown}");
            let said = format!("{}{}", answer.head, answer.body);
            assert!(!said.contains("secret-of-the-caller"), "{said}");
        }
    }
    let answer = port
        .ask(
            "GET",
            "/v1/topics",
            &format!("authorization: Bearer {TOKEN}\r\n"),
        )
        .await;
    assert_eq!(answer.json()["detail"], "the token expired 5 s ago");
    // Whoever is let in is told what is wrong with the rest.
    let answer = port.get("/v1/topics/orders/records?limit=0").await;
    answer.assert_problem(400, "INVALID_ARGUMENT");
}

#[tokio::test]
async fn a_body_over_the_limit_is_refused_before_it_is_sent() {
    let port = Port::open(CONFIG).await;
    port.callers.open(client_of_the_empty_cluster().await);
    for path in ["/v1/topics", "/v1/topics/orders/records"] {
        let answer = port.ask("POST", path, "content-length: 1001\r\n").await;
        answer.assert_problem(413, "BODY_TOO_LARGE");
        assert!(answer.has_header("connection: close"));
    }
}

#[tokio::test]
async fn a_body_that_takes_too_long_is_refused() {
    let config = HttpConfig {
        body_limit: Duration::from_millis(100),
        ..CONFIG
    };
    let port = Port::open(config).await;
    port.callers.open(client_of_the_empty_cluster().await);
    let answer = port
        .ask("POST", "/v1/topics", "content-length: 5\r\n")
        .await;
    answer.assert_problem(408, "BODY_TIMEOUT");
    assert_eq!(answer.json()["retryable"], true);
}

#[tokio::test]
async fn bodies_that_together_are_too_much_are_refused() {
    let config = HttpConfig {
        bodies_bytes_max: 1_000,
        ..CONFIG
    };
    let port = Port::open(config).await;
    port.callers.open(client_of_the_empty_cluster().await);
    let mut first = port.connect().await;
    let head =
        "POST /v1/topics HTTP/1.1\r\nhost: n\r\nconnection: close\r\ncontent-length: 900\r\n\r\n";
    first.write_all(head.as_bytes()).await.unwrap();
    until("the first body has taken its room", async || {
        let answer = port.send(&head.replace("900", "101")).await;
        (answer.status == 503).then(|| answer.assert_problem(503, "OVERLOADED"))
    })
    .await;
    first.write_all(&[b' '; 900]).await.unwrap();
    assert_eq!(read_answer(&mut first).await.status, 400, "it is no JSON");
    let answer = port.send(&format!("{head}{}", " ".repeat(900))).await;
    assert_eq!(answer.status, 400, "there is room again");
}

#[tokio::test]
async fn a_connection_that_never_finishes_its_head_is_closed() {
    let config = HttpConfig {
        header_timeout: Duration::from_millis(100),
        ..CONFIG
    };
    let port = Port::open(config).await;
    let mut stream = port.connect().await;
    stream
        .write_all(b"GET /livez HTTP/1.1\r\nx-slow: ")
        .await
        .unwrap();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(PATIENCE, stream.read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "the connection is still open");
    assert_eq!(port.get("/livez").await.status, 200);
}

#[tokio::test]
async fn an_idle_connection_stays_open_longer_than_a_head_may_take() {
    let config = HttpConfig {
        header_timeout: Duration::from_millis(50),
        idle_limit: Duration::from_millis(500),
        ..CONFIG
    };
    let idle_limit = config.idle_limit;
    let port = Port::open(config).await;
    let mut stream = port.connect().await;
    let request = b"GET /livez HTTP/1.1\r\nhost: node\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let mut answer = [0; 12];
    stream.read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"HTTP/1.1 200");
    let answered = Instant::now();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(PATIENCE, stream.read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "the connection is still open");
    // The node began to count a moment before the answer was here.
    assert!(
        answered.elapsed() > idle_limit / 2,
        "{:?}",
        answered.elapsed()
    );
}

#[tokio::test]
async fn a_page_of_another_origin_does_nothing_unless_it_may() {
    let allowed_origins = AllowedOrigins::parse("https://shop.example.com").unwrap();
    let port = Port::open(HttpConfig {
        allowed_origins,
        ..CONFIG
    })
    .await;
    let post = async |headers: &str| port.ask("POST", "/publish/orders", headers).await;
    for headers in [
        "origin: https://evil.example.com\r\n",
        "origin: null\r\n",
        "origin: https://evil.example.com\r\nsec-fetch-site: same-site\r\n",
    ] {
        let answer = post(headers).await;
        answer.assert_problem(403, "ORIGIN_NOT_ALLOWED");
        assert_eq!(answer.header("access-control-allow-origin"), None);
        assert_eq!(answer.header("www-authenticate"), None);
    }
    for headers in [
        "",
        "origin: http://node\r\n",
        "origin: http://proxy:8080\r\nx-forwarded-host: proxy:8080\r\n",
        "origin: https://proxy\r\nsec-fetch-site: same-origin\r\n",
    ] {
        // It came as far as a node that starts can take it.
        post(headers).await.assert_problem(503, "NODE_STARTING");
    }
    let shop = "origin: https://shop.example.com\r\n";
    let answer = post(shop).await;
    answer.assert_problem(503, "NODE_STARTING");
    let allowed = answer.header("access-control-allow-origin");
    assert_eq!(allowed, Some("https://shop.example.com"));
    let asking = "access-control-request-method: POST\r\naccess-control-request-headers: idempotency-key\r\n";
    let preflight = async |origin: &str| {
        let headers = format!("{origin}{asking}");
        port.ask("OPTIONS", "/publish/orders", &headers).await
    };
    let answer = preflight(shop).await;
    assert_eq!(answer.status, 204, "{}", answer.head);
    let allowed = answer.header("access-control-allow-headers");
    assert_eq!(allowed, Some("idempotency-key"));
    let refused = preflight("origin: https://evil.example.com\r\n").await;
    refused.assert_problem(403, "ORIGIN_NOT_ALLOWED");
}

#[tokio::test]
async fn a_browser_that_follows_comes_back_after_what_passes() {
    let port = Port::open(CONFIG).await;
    let path = "/v1/topics/orders/tail";
    let event_source = "accept: text/event-stream\r\n";
    let answer = port.ask("GET", path, event_source).await;
    assert_eq!(answer.status, 200, "{}", answer.head);
    assert!(answer.has_header("content-type: text/event-stream"));
    assert!(answer.body.contains("retry: 1000"), "{}", answer.body);
    assert!(answer.body.contains("NODE_STARTING"), "{}", answer.body);
    let answer = port.get(path).await;
    answer.assert_problem(503, "NODE_STARTING");

    port.callers.open(client_of_the_empty_cluster().await);
    let with_token = format!("{path}?access_token=secret");
    let answer = port.ask("GET", &with_token, event_source).await;
    answer.assert_problem(401, "UNAUTHENTICATED");
    assert!(!answer.body.contains("secret"), "{}", answer.body);
    let twice = format!("{event_source}authorization: Bearer other\r\n");
    let answer = port.ask("GET", &with_token, &twice).await;
    answer.assert_problem(400, "INVALID_ARGUMENT");
}

#[tokio::test]
async fn one_connection_too_many_is_told_so_and_a_free_place_is_taken() {
    let port = Port::open(HttpConfig {
        connections_max: 1,
        ..CONFIG
    })
    .await;
    let mut first = port.connect().await;
    let request = b"GET /livez HTTP/1.1\r\nhost: n\r\n\r\n";
    first.write_all(request).await.unwrap();
    first.read_exact(&mut [0]).await.unwrap();
    for _ in 0..3 {
        let refused = port.get("/livez").await;
        refused.assert_problem(503, "OVERLOADED");
        assert_eq!(refused.header("retry-after"), Some("1"));
        assert_eq!(refused.header("connection"), Some("close"));
        let length = refused.header("content-length").unwrap();
        assert_eq!(length, refused.body.len().to_string());
    }
    // Whoever says nothing is told as well.
    let refused = read_answer(&mut port.connect().await).await;
    refused.assert_problem(503, "OVERLOADED");
    drop(first);
    until("the place is free", async || {
        (port.get("/livez").await.status == 200).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_client_that_does_not_read_its_answer_is_cut_off() {
    let config = HttpConfig {
        connections_max: 1,
        write_stall_limit: Duration::from_millis(200),
        ..CONFIG
    };
    // More than any socket takes in by itself.
    let port = Port::open_with(config, "x".repeat(64 << 20)).await;
    let mut deaf = port.connect().await;
    let request = b"GET /metrics HTTP/1.1\r\nhost: n\r\n\r\n";
    deaf.write_all(request).await.unwrap();
    deaf.read_exact(&mut [0]).await.unwrap();
    port.get("/livez").await.assert_problem(503, "OVERLOADED");
    until("its place is free", async || {
        (port.get("/livez").await.status == 200).then_some(())
    })
    .await;
    let mut rest = Vec::new();
    let read = tokio::time::timeout(PATIENCE, deaf.read_to_end(&mut rest)).await;
    let _ = read.expect("it is still open");
    assert!(rest.len() < 64 << 20, "it got everything");
}

#[tokio::test]
async fn stopping_closes_idle_connections_and_the_port() {
    let port = Port::open(CONFIG).await;
    let mut idle = port.connect().await;
    idle.write_all(b"GET /livez HTTP/1.1\r\nhost: n\r\n\r\n")
        .await
        .unwrap();
    let mut first_byte = [0];
    idle.read_exact(&mut first_byte).await.unwrap();

    port.stop.cancel();
    tokio::time::timeout(PATIENCE, port.serving)
        .await
        .expect("it goes on serving")
        .unwrap();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(PATIENCE, idle.read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "the idle connection is still open");
    assert!(TcpStream::connect(&port.address).await.is_err());
}

#[tokio::test]
async fn a_request_that_is_under_way_is_answered_before_the_port_is_closed() {
    let port = Port::open(CONFIG).await;
    port.callers.open(client_of_the_empty_cluster().await);
    let mut half = port.connect().await;
    let head =
        b"POST /v1/topics HTTP/1.1\r\nhost: n\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n";
    half.write_all(head).await.unwrap();
    // The body is waited for.
    let mut expected = [0; 25];
    half.read_exact(&mut expected).await.unwrap();
    assert_eq!(&expected, b"HTTP/1.1 100 Continue\r\n\r\n");

    port.stop.cancel();
    until("nobody is let in any more", async || {
        TcpStream::connect(&port.address)
            .await
            .is_err()
            .then_some(())
    })
    .await;
    half.write_all(b"[]").await.unwrap();
    let answer = read_answer(&mut half).await;
    answer.assert_problem(400, "INVALID_ARGUMENT");
    let stopped = tokio::time::timeout(PATIENCE, port.serving).await;
    stopped.expect("it goes on serving").unwrap();
}
