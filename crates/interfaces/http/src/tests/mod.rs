//! The HTTP port as a client sees it: over a real socket.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod connect;
mod port;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_identity::ApiKey;
use port::{CONFIG, Port, TIMEOUT, client_of_the_empty_cluster, read_response, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::{AllowedOrigins, HttpConfig};

#[tokio::test]
async fn starting_node_is_live_but_not_ready() {
    let port = Port::open(CONFIG).await;
    port.node.starting.store(true, Ordering::Relaxed);
    assert_eq!(port.get("/livez").await.status, 200);
    let response = port.get("/readyz").await;
    assert_eq!(response.status, 503);
    assert_eq!(response.json()["reasons"][0], "recovering");

    port.node.starting.store(false, Ordering::Relaxed);
    let response = port.get("/readyz").await;
    assert_eq!(response.status, 200);
    assert_eq!(response.json()["status"], "ready");
}

#[tokio::test]
async fn metrics_can_require_a_key() {
    let ((key, hash), (other, _)) = (ApiKey::generate(), ApiKey::generate());
    let port = Port::open(HttpConfig {
        metrics_key: Some(hash),
        ..CONFIG
    })
    .await;
    port.get("/metrics")
        .await
        .assert_problem(401, "UNAUTHENTICATED");
    for (shown, status) in [(other, 401), (key, 200)] {
        let header = format!("authorization: Bearer {}\r\n", shown.reveal());
        assert_eq!(
            port.request("GET", "/metrics", &header).await.status,
            status
        );
    }
    assert_eq!(port.get("/readyz").await.status, 200);
}

#[tokio::test]
async fn health_reports_node_and_failed_checks() {
    let port = Port::open(CONFIG).await;
    let response = port.get("/health").await;
    assert_eq!(response.status, 200, "a degraded node still serves");
    let body = response.json();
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
    let response = port.get("/health").await;
    assert_eq!(response.status, 503);
    assert_eq!(response.json()["status"], "unhealthy");
}

#[tokio::test]
async fn metrics_are_in_the_format_of_prometheus() {
    let port = Port::open(CONFIG).await;
    let response = port.get("/metrics").await;
    assert_eq!(response.status, 200);
    assert!(response.has_header("content-type: text/plain; version=0.0.4; charset=utf-8"));
    assert_eq!(response.body, "flotilla_up 1\n");
}

#[tokio::test]
async fn errors_are_problem_details_with_stable_code() {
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
async fn unsupported_method_gets_405_with_allow_header() {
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
        let response = port.request(method, path, "").await;
        let mut allow: Vec<_> = response.header("allow").unwrap().split(',').collect();
        allow.sort_unstable();
        assert_eq!(allow.join(","), allowed, "{method} {path}");
        assert_eq!(response.status, 405);
        match method {
            "HEAD" => assert_eq!(response.body, ""),
            _ => response.assert_problem(405, "METHOD_NOT_ALLOWED"),
        }
    }
    for path in ["/livez", "/readyz", "/health", "/metrics", "/openapi.json"] {
        let response = port.request("HEAD", path, "").await;
        assert_eq!(
            (response.status, response.body.as_str()),
            (200, ""),
            "{path}"
        );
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
    "delete /v1/connectors/{name}/verification",
    "delete /v1/groups/{group}",
    "delete /v1/quotas/{principal}",
    "delete /v1/scheduled",
    "delete /v1/scheduled/failed",
    "delete /v1/scheduled/{scheduled_id}",
    "delete /v1/subscriptions/{name}",
    "delete /v1/subscriptions/{name}/redrive",
    "delete /v1/topics/{topic}",
    "get /broker/graph",
    "get /broker/health",
    "get /broker/services",
    "get /broker/services/{type}",
    "get /v1/access/keys",
    "get /v1/access/rules",
    "get /v1/archive",
    "get /v1/cluster",
    "get /v1/cluster/moves",
    "get /v1/cluster/nodes/{node}/can-stop",
    "get /v1/cluster/partitions",
    "get /v1/connectors",
    "get /v1/connectors/{name}",
    "get /v1/connectors/{name}/diagnosis",
    "get /v1/connectors/{name}/verification",
    "get /v1/groups",
    "get /v1/groups/{group}",
    "get /v1/history",
    "get /v1/quota-usage",
    "get /v1/quotas",
    "get /v1/scheduled",
    "get /v1/scheduled/failed",
    "get /v1/schemas/{id}",
    "get /v1/subjects",
    "get /v1/subjects/{subject}",
    "get /v1/subjects/{subject}/versions/{version}",
    "get /v1/subscriptions",
    "get /v1/subscriptions/{name}",
    "get /v1/subscriptions/{name}/leases",
    "get /v1/subscriptions/{name}/retries",
    "get /v1/topics",
    "get /v1/topics/{topic}",
    "get /v1/topics/{topic}/records",
    "get /v1/topics/{topic}/schemas",
    "get /v1/topics/{topic}/schemas/{version}",
    "get /v1/topics/{topic}/search",
    "get /v1/topics/{topic}/tail",
    "get /v1/trace/{message_id}",
    "get /v1/trace/{topic}/{partition}/{offset}",
    "get /v1/trace/{topic}/{partition}/{offset}/{suffix}",
    "get /v1/transactions",
    "get /v1/transactions/{id}",
    "patch /v1/access/rules",
    "patch /v1/connectors/{name}",
    "patch /v1/quotas/{principal}",
    "patch /v1/subscriptions/{name}",
    "patch /v1/topics/{topic}",
    "post /broker/services/{type}/calls/{message_type}",
    "post /broker/services/{type}/instances/{id}/renew",
    "post /broker/services/{type}/messages/{message_type}",
    "post /publish/{topic}",
    "post /scheduled/{topic}",
    "post /v1/access/previews",
    "post /v1/access/tests",
    "post /v1/cluster/moves",
    "post /v1/connectors",
    "post /v1/connectors/{name}/accept-gaps",
    "post /v1/connectors/{name}/copy-again",
    "post /v1/connectors/{name}/pause",
    "post /v1/connectors/{name}/restart",
    "post /v1/connectors/{name}/resume",
    "post /v1/connectors/{name}/verification",
    "post /v1/scheduled/redrive",
    "post /v1/subscriptions",
    "post /v1/subscriptions/{name}/pause",
    "post /v1/subscriptions/{name}/receive",
    "post /v1/subscriptions/{name}/redrive",
    "post /v1/subscriptions/{name}/resume",
    "post /v1/subscriptions/{name}/retries/start",
    "post /v1/subscriptions/{name}/rewind",
    "post /v1/subscriptions/{name}/settle",
    "post /v1/subscriptions/{name}/test",
    "post /v1/topics",
    "post /v1/topics/{topic}/records",
    "post /v1/topics/{topic}/schemas",
    "post /v1/transactions/{id}/abort",
    "post /v1/transactions/{id}/commit",
    "put /broker/services/{type}/instances/{id}",
    "put /v1/cluster/replication-factor",
    "put /v1/connectors/{name}/owner",
    "put /v1/groups/{group}/offsets",
    "put /v1/subscriptions/{name}/owner",
    "put /v1/topics/{topic}/replication-factor",
];

#[tokio::test]
async fn openapi_document_lists_all_operations() {
    let port = Port::open(CONFIG).await;
    let response = port.get("/openapi.json").await;
    assert_eq!(response.status, 200);
    let document = response.json();
    assert_eq!(document["info"]["version"], env!("CARGO_PKG_VERSION"));
    let documented = operations(&document);
    assert_eq!(documented, OPERATIONS);
    let paths = document["paths"].as_object().unwrap();
    let operations = paths.values().flat_map(|methods| {
        let methods = methods.as_object().unwrap().values();
        methods.map(|operation| operation["operationId"].as_str().unwrap())
    });
    let names: BTreeSet<_> = operations.collect();
    assert_eq!(names.len(), documented.len(), "each has a name of its own");
    for operation in documented {
        let (method, path) = operation.split_once(' ').unwrap();
        let path = path.replace(['{', '}'], "");
        let response = port.request(&method.to_uppercase(), &path, "").await;
        response.assert_problem(503, "NODE_STARTING");
    }
}

#[tokio::test]
async fn starting_node_responds_with_retry_after() {
    let port = Port::open(CONFIG).await;
    let publish = ["POST", "/publish/orders"];
    let read = ["GET", "/v1/topics/orders/records"];
    for [method, path] in [publish, read] {
        let response = port
            .request(method, path, "authorization: Bearer x\r\n")
            .await;
        response.assert_problem(503, "NODE_STARTING");
        assert_eq!(response.header("retry-after"), Some("1"));
        assert_eq!(response.json()["retryable"], true);
        assert_eq!(response.json()["definite"], true);
    }
}

#[tokio::test]
async fn invalid_credentials_get_challenge_and_are_not_echoed() {
    const TOKEN: &str = "eyJhbGciOi.secret-of-the-caller";
    let port = Port::open(CONFIG).await;
    port.callers.open(client_of_the_empty_cluster().await);
    for credentials in [
        format!("Basic {TOKEN}"),
        format!("Bearer {TOKEN}"),
        format!("bearer   {TOKEN}"),
        format!("Token {TOKEN}"),
        TOKEN.to_owned(),
        "Bearer".to_owned(),
        String::new(),
    ] {
        for path in ["/v1/topics", "/v1/topics/orders/records", "/v1/groups"] {
            let response = port
                .request("GET", path, &format!("authorization: {credentials}\r\n"))
                .await;
            response.assert_problem(401, "UNAUTHENTICATED");
            // RFC 6750, section 3.1: an error is named if there was a token.
            let expected = if credentials.to_ascii_lowercase().starts_with("bearer ") {
                "Bearer realm=\"flotilla\", error=\"invalid_token\""
            } else {
                "Bearer realm=\"flotilla\""
            };
            assert_eq!(
                response.header("www-authenticate"),
                Some(expected),
                "{credentials}"
            );
            let text = format!("{}{}", response.head, response.body);
            assert!(!text.contains("secret-of-the-caller"), "{text}");
        }
    }
    let response = port
        .request(
            "GET",
            "/v1/topics",
            &format!("authorization: Bearer {TOKEN}\r\n"),
        )
        .await;
    assert_eq!(response.json()["detail"], "the token expired 5 s ago");
    // An accepted caller gets the error in the rest of the request.
    let response = port.get("/v1/topics/orders/records?limit=0").await;
    response.assert_problem(400, "INVALID_ARGUMENT");
}

#[tokio::test]
async fn a_body_over_the_limit_is_refused_before_it_is_sent() {
    let port = Port::open(CONFIG).await;
    port.callers.open(client_of_the_empty_cluster().await);
    for path in ["/v1/topics", "/v1/topics/orders/records"] {
        let response = port.request("POST", path, "content-length: 1001\r\n").await;
        response.assert_problem(413, "BODY_TOO_LARGE");
        assert!(response.has_header("connection: close"));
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
    let response = port
        .request("POST", "/v1/topics", "content-length: 5\r\n")
        .await;
    response.assert_problem(408, "BODY_TIMEOUT");
    assert_eq!(response.json()["retryable"], true);
}

#[tokio::test]
async fn bodies_over_the_shared_memory_limit_are_refused() {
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
        let response = port.send(&head.replace("900", "101")).await;
        (response.status == 503).then(|| response.assert_problem(503, "OVERLOADED"))
    })
    .await;
    first.write_all(&[b' '; 900]).await.unwrap();
    assert_eq!(read_response(&mut first).await.status, 400, "it is no JSON");
    let response = port.send(&format!("{head}{}", " ".repeat(900))).await;
    assert_eq!(response.status, 400, "there is room again");
}

#[tokio::test]
async fn incomplete_headers_time_out() {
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
    let closed = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "the connection is still open");
    assert_eq!(port.get("/livez").await.status, 200);
}

#[tokio::test]
async fn idle_connection_outlasts_header_timeout() {
    let config = HttpConfig {
        header_timeout: Duration::from_millis(50),
        idle_limit: Duration::from_millis(500),
        ..CONFIG
    };
    let idle_timeout = config.idle_limit;
    let port = Port::open(config).await;
    let mut stream = port.connect().await;
    let request = b"GET /livez HTTP/1.1\r\nhost: node\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let mut response = [0; 12];
    stream.read_exact(&mut response).await.unwrap();
    assert_eq!(&response, b"HTTP/1.1 200");
    let responded_at = Instant::now();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "the connection is still open");
    // The node began to count a moment before the response arrived.
    assert!(
        responded_at.elapsed() > idle_timeout / 2,
        "{:?}",
        responded_at.elapsed()
    );
}

#[tokio::test]
async fn cross_origin_requests_require_allowed_origin() {
    let allowed_origins = AllowedOrigins::parse("https://shop.example.com").unwrap();
    let port = Port::open(HttpConfig {
        allowed_origins,
        ..CONFIG
    })
    .await;
    let post = async |headers: &str| port.request("POST", "/publish/orders", headers).await;
    for headers in [
        "origin: https://evil.example.com\r\n",
        "origin: null\r\n",
        "origin: https://evil.example.com\r\nsec-fetch-site: same-site\r\n",
    ] {
        let response = post(headers).await;
        response.assert_problem(403, "ORIGIN_NOT_ALLOWED");
        assert_eq!(response.header("access-control-allow-origin"), None);
        assert_eq!(response.header("www-authenticate"), None);
    }
    for headers in [
        "",
        "origin: http://node\r\n",
        "origin: http://proxy:8080\r\nx-forwarded-host: proxy:8080\r\n",
        "origin: https://proxy\r\nsec-fetch-site: same-origin\r\n",
    ] {
        // The request passed the check of its origin.
        post(headers).await.assert_problem(503, "NODE_STARTING");
    }
    let shop = "origin: https://shop.example.com\r\n";
    let response = post(shop).await;
    response.assert_problem(503, "NODE_STARTING");
    let allowed = response.header("access-control-allow-origin");
    assert_eq!(allowed, Some("https://shop.example.com"));
    let asking = "access-control-request-method: POST\r\naccess-control-request-headers: idempotency-key\r\n";
    let preflight = async |origin: &str| {
        let headers = format!("{origin}{asking}");
        port.request("OPTIONS", "/publish/orders", &headers).await
    };
    let response = preflight(shop).await;
    assert_eq!(response.status, 204, "{}", response.head);
    let allowed = response.header("access-control-allow-headers");
    assert_eq!(allowed, Some("idempotency-key"));
    let refused = preflight("origin: https://evil.example.com\r\n").await;
    refused.assert_problem(403, "ORIGIN_NOT_ALLOWED");
}

#[tokio::test]
async fn event_source_reconnects_after_retryable_error() {
    let port = Port::open(CONFIG).await;
    let path = "/v1/topics/orders/tail";
    let event_source = "accept: text/event-stream\r\n";
    let response = port.request("GET", path, event_source).await;
    assert_eq!(response.status, 200, "{}", response.head);
    assert!(response.has_header("content-type: text/event-stream"));
    assert!(response.body.contains("retry: 1000"), "{}", response.body);
    assert!(response.body.contains("NODE_STARTING"), "{}", response.body);
    let response = port.get(path).await;
    response.assert_problem(503, "NODE_STARTING");

    port.callers.open(client_of_the_empty_cluster().await);
    let with_token = format!("{path}?access_token=secret");
    let response = port.request("GET", &with_token, event_source).await;
    response.assert_problem(401, "UNAUTHENTICATED");
    assert!(!response.body.contains("secret"), "{}", response.body);
    let twice = format!("{event_source}authorization: Bearer other\r\n");
    let response = port.request("GET", &with_token, &twice).await;
    response.assert_problem(400, "INVALID_ARGUMENT");
}

#[tokio::test]
async fn connection_over_limit_gets_503_until_one_closes() {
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
    // A client that sends nothing gets the same response.
    let refused = read_response(&mut port.connect().await).await;
    refused.assert_problem(503, "OVERLOADED");
    drop(first);
    until("the place is free", async || {
        (port.get("/livez").await.status == 200).then_some(())
    })
    .await;
}

#[tokio::test]
async fn client_that_does_not_read_is_disconnected() {
    let config = HttpConfig {
        connections_max: 1,
        write_stall_limit: Duration::from_millis(200),
        ..CONFIG
    };
    // More than the buffers of a socket hold.
    let port = Port::open_with(config, "x".repeat(64 << 20)).await;
    let mut stalled = port.connect().await;
    let request = b"GET /metrics HTTP/1.1\r\nhost: n\r\n\r\n";
    stalled.write_all(request).await.unwrap();
    stalled.read_exact(&mut [0]).await.unwrap();
    port.get("/livez").await.assert_problem(503, "OVERLOADED");
    until("its place is free", async || {
        (port.get("/livez").await.status == 200).then_some(())
    })
    .await;
    let mut rest = Vec::new();
    let read = tokio::time::timeout(TIMEOUT, stalled.read_to_end(&mut rest)).await;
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
    tokio::time::timeout(TIMEOUT, port.serving)
        .await
        .expect("it goes on serving")
        .unwrap();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(TIMEOUT, idle.read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "the idle connection is still open");
    assert!(TcpStream::connect(&port.address).await.is_err());
}

#[tokio::test]
async fn shutdown_completes_requests_in_progress() {
    let port = Port::open(CONFIG).await;
    port.callers.open(client_of_the_empty_cluster().await);
    let mut half = port.connect().await;
    let head =
        b"POST /v1/topics HTTP/1.1\r\nhost: n\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n";
    half.write_all(head).await.unwrap();
    // The server waits for the body.
    let mut expected = [0; 25];
    half.read_exact(&mut expected).await.unwrap();
    assert_eq!(&expected, b"HTTP/1.1 100 Continue\r\n\r\n");

    port.stop.cancel();
    until("the port refuses connections", async || {
        TcpStream::connect(&port.address)
            .await
            .is_err()
            .then_some(())
    })
    .await;
    half.write_all(b"[]").await.unwrap();
    let response = read_response(&mut half).await;
    response.assert_problem(400, "INVALID_ARGUMENT");
    let stopped = tokio::time::timeout(TIMEOUT, port.serving).await;
    stopped.expect("it goes on serving").unwrap();
}
