//! A receiver in an axum service, and requests as the broker sends them.

#![allow(clippy::unwrap_used, reason = "a test fails by a panic")]

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use axum::response::Response;
use axum::routing::post;
use axum::{BoxError, Router};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tower::ServiceExt;

use crate::{HandledMessages, Message, Receiver, ReceiverBuilder, ReceiverError, Refusal};

const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// The headers of a delivery, as documented.
const HEADERS: [(&str, &str); 8] = [
    ("x-kb-messageid", "order-17"),
    ("x-kb-publishtime", "2026-01-02T03:04:05.678Z"),
    ("x-kb-topic", "orders"),
    ("x-kb-partition", "3"),
    ("x-kb-offset", "9007199254740993"),
    ("x-kb-attempt", "2"),
    ("content-type", "application/json"),
    ("user-agent", "flotilla"),
];

fn open() -> ReceiverBuilder {
    Receiver::builder().any_sender()
}

fn delivery(changed: &[(&'static str, &str)]) -> Request<Body> {
    let mut request = Request::post("/events")
        .body(Body::from(r#"{"id":17}"#))
        .unwrap();
    for (name, value) in HEADERS.iter().chain(changed) {
        request.headers_mut().insert(*name, value.parse().unwrap());
    }
    request
}

async fn send(service: &Router, request: Request<Body>) -> Response {
    service.clone().oneshot(request).await.unwrap()
}

async fn text(response: Response) -> String {
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    String::from_utf8(body.to_vec()).unwrap()
}

/// A service that counts the messages that reach its handler.
fn counting(receiver: Receiver) -> (Router, Arc<AtomicUsize>) {
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let handle = move |_: Message| {
        counted.fetch_add(1, Ordering::Relaxed);
        std::future::ready(())
    };
    let route = post(handle.clone());
    let service = Router::new()
        .route("/events", route)
        .route("/audit", post(handle));
    (service.layer(receiver), calls)
}

#[tokio::test]
async fn handler_receives_the_delivered_message() {
    let received = Arc::new(Mutex::new(None));
    let keep = Arc::clone(&received);
    let handle = async move |message: Message, body: String| {
        assert_eq!(body.as_bytes(), message.body);
        *keep.lock() = Some(message);
    };
    let service = Router::new()
        .route("/events", post(handle))
        .layer(open().build().unwrap());
    let request = delivery(&[
        ("x-kb-key", "customer%004"),
        ("x-kb-encoded", "other, x-kb-key"),
        ("tenant", "blue"),
        ("authorization", "Bearer secret"),
        ("webhook-id", "orders_3_7"),
    ]);
    assert_eq!(send(&service, request).await.status(), StatusCode::OK);
    let message = received.lock().take().unwrap();
    assert_eq!(
        (message.id.as_str(), message.topic.as_str()),
        ("order-17", "orders")
    );
    assert_eq!(
        (message.partition, message.offset),
        (3, 9_007_199_254_740_993)
    );
    assert_eq!(
        (message.key.as_deref(), message.attempt),
        (Some(&b"customer\x004"[..]), 2)
    );
    assert_eq!(
        message.published_at,
        UNIX_EPOCH + Duration::from_millis(1_767_323_045_678)
    );
    let names: BTreeSet<_> = message.headers.keys().map(|name| name.as_str()).collect();
    assert_eq!(names, BTreeSet::from(["content-type", "tenant"]));
    assert!(!message.is_test);

    for (name, wrong) in [
        ("x-kb-partition", "-1"),
        ("x-kb-offset", "18446744073709551616"),
        ("x-kb-attempt", "one"),
        ("x-kb-publishtime", "yesterday"),
    ] {
        let refused = send(&service, delivery(&[(name, wrong)])).await;
        assert_eq!(refused.status(), StatusCode::BAD_REQUEST);
        assert!(text(refused).await.contains(name));
    }
}

#[tokio::test]
async fn the_handler_decides_what_happens_to_a_message() {
    let handle = async |message: Message| -> Result<(), Refusal> {
        let cause = || io::Error::other("no such customer");
        match message.id.as_str() {
            "error" => Err(cause())?,
            "later" => Err(Refusal::retry_after(Duration::from_millis(1_500), cause())),
            "drop" => Err(Refusal::drop("no such customer")),
            "dead" => Err(Refusal::dead_letter(cause())),
            _ => panic!("a bug: no such customer"),
        }
    };
    let service = Router::new()
        .route("/events", post(handle))
        .layer(open().build().unwrap());
    for (id, status, name, value) in [
        ("error", 500, "x-kb-disposition", None),
        ("later", 503, "retry-after", Some("2")),
        ("drop", 422, "x-kb-disposition", Some("drop")),
        ("dead", 422, "x-kb-disposition", Some("dead-letter")),
        ("panic", 500, "x-kb-disposition", None),
    ] {
        let response = send(&service, delivery(&[("x-kb-messageid", id)])).await;
        let header = response
            .headers()
            .get(name)
            .map(|value| value.to_str().unwrap());
        assert_eq!(
            (response.status().as_u16(), header),
            (status, value),
            "{id}"
        );
        let reason = text(response).await;
        let expected = if id == "panic" {
            "the handler panicked"
        } else {
            "no such customer"
        };
        assert_eq!(reason, expected);
    }
}

#[tokio::test]
async fn a_handler_without_a_receiver_gets_no_message() {
    let service = Router::new().route("/events", post(async |_: Message| ()));
    let response = send(&service, delivery(&[])).await;
    assert_eq!(response.status(), StatusCode::INTERNAL_SERVER_ERROR);
    assert!(text(response).await.contains(".layer(receiver)"));
}

#[tokio::test]
async fn only_a_sender_with_the_token_reaches_the_handler() {
    let receiver = Receiver::builder()
        .bearer_tokens(["old", "new\n"])
        .build()
        .unwrap();
    let (service, calls) = counting(receiver);
    for (authorization, status) in [
        ("Bearer old", 200),
        ("bearer new", 200),
        ("Bearer other", 401),
        ("Bearer ", 401),
        ("Basic old", 401),
    ] {
        let request = delivery(&[("authorization", authorization)]);
        let response = send(&service, request).await;
        assert_eq!(response.status(), status, "{authorization}");
        assert_eq!(
            response.headers().contains_key("www-authenticate"),
            status == 401
        );
    }
    assert_eq!(send(&service, delivery(&[])).await.status(), 401);
    assert_eq!(calls.load(Ordering::Relaxed), 2);

    let receiver = Receiver::builder()
        .signing_secrets([SECRET])
        .build()
        .unwrap();
    let (service, calls) = counting(receiver);
    let refused = send(&service, delivery(&[])).await;
    assert_eq!(refused.status(), StatusCode::FORBIDDEN);
    assert!(text(refused).await.contains("is not signed"));
    assert_eq!(calls.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_large_body_is_refused() {
    let (service, _) = counting(open().body_bytes_max(8).build().unwrap());
    let refused = send(&service, delivery(&[])).await;
    assert_eq!(refused.status(), StatusCode::PAYLOAD_TOO_LARGE);
}

#[tokio::test]
async fn a_message_is_handled_once_in_each_route() {
    let (service, calls) = counting(open().deduplicate(2).build().unwrap());
    let mut expected = 0;
    for (path, topic, id, is_handled) in [
        ("/events", "orders", "a", true),
        ("/events", "orders", "a", false),
        ("/events", "payments", "a", true),
        ("/events", "orders", "a", false),
        ("/audit", "orders", "a", true),
        // The memory has two messages, and the oldest was forgotten.
        ("/events", "orders", "a", true),
        ("/audit", "orders", "a", false),
    ] {
        let mut request = delivery(&[("x-kb-topic", topic), ("x-kb-messageid", id)]);
        *request.uri_mut() = path.parse().unwrap();
        assert_eq!(send(&service, request).await.status(), StatusCode::OK);
        expected += usize::from(is_handled);
        assert_eq!(
            calls.load(Ordering::Relaxed),
            expected,
            "{path} {topic}/{id}"
        );
    }
}

#[tokio::test]
async fn a_repeated_message_is_recognised_by_its_signed_id() {
    let (service, calls) = counting(open().deduplicate(10).build().unwrap());
    let (early, late) = ("2026-01-02T03:04:05.678Z", "2026-01-02T03:04:06.000Z");
    for (signed, id, published_at, is_handled) in [
        ("orders_0_1_a-1", "a", early, true),
        ("orders_0_1_a-1", "forged", late, false),
        ("orders_0_2_a-1", "a", early, true),
        // The first release repeats these ids in a topic that is created again.
        ("orders_0_1", "a", early, true),
        ("orders_0_1", "a", early, false),
        ("orders_0_1", "a", late, true),
        ("orders_0_1", "b", early, true),
    ] {
        let before = calls.load(Ordering::Relaxed);
        let request = delivery(&[
            ("webhook-id", signed),
            ("x-kb-messageid", id),
            ("x-kb-publishtime", published_at),
        ]);
        assert_eq!(send(&service, request).await.status(), StatusCode::OK);
        assert_eq!(
            calls.load(Ordering::Relaxed) > before,
            is_handled,
            "{signed} {id} {published_at}"
        );
    }
}

/// Goal: a repeated message waits for the first one. It is acknowledged if that one succeeds, and handled if not.
#[tokio::test]
async fn a_repeated_message_waits_for_the_first_one() {
    let begun = Arc::new(Semaphore::new(0));
    let outcomes = Arc::new(Mutex::new(Vec::new()));
    let (sender, receiver) = tokio::sync::mpsc::channel(1);
    let receiver = Arc::new(tokio::sync::Mutex::new(receiver));
    let (began, log) = (Arc::clone(&begun), Arc::clone(&outcomes));
    let handle = async move |_: Message| {
        began.add_permits(1);
        let status = receiver.lock().await.recv().await.unwrap();
        log.lock().push(status);
        status
    };
    let layer = open().deduplicate(10).build().unwrap();
    let service = Router::new().route("/events", post(handle)).layer(layer);
    let requests: Vec<_> = (0..3)
        .map(|_| {
            let service = service.clone();
            tokio::spawn(async move { send(&service, delivery(&[])).await.status() })
        })
        .collect();
    for status in [StatusCode::BAD_GATEWAY, StatusCode::NO_CONTENT] {
        begun.acquire().await.unwrap().forget();
        assert_eq!(begun.available_permits(), 0, "the others wait");
        sender.send(status).await.unwrap();
    }
    let mut statuses = Vec::new();
    for request in requests {
        statuses.push(request.await.unwrap().as_u16());
    }
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 204, 502]);
    assert_eq!(outcomes.lock().len(), 2);
}

#[derive(Clone, Default)]
struct Table(Arc<Mutex<Option<BTreeSet<String>>>>);

impl HandledMessages for Table {
    async fn contains(&self, identity: &str) -> Result<bool, BoxError> {
        let table = self.0.lock();
        Ok(table
            .as_ref()
            .ok_or("the database is down")?
            .contains(identity))
    }

    async fn insert(&self, identity: &str) -> Result<(), BoxError> {
        let mut table = self.0.lock();
        table
            .as_mut()
            .ok_or("the database is down")?
            .insert(identity.to_owned());
        Ok(())
    }
}

#[tokio::test]
async fn custom_store_deduplicates_messages() {
    let table = Table::default();
    let (service, calls) = counting(open().deduplicate_with(table.clone()).build().unwrap());
    let later = send(&service, delivery(&[])).await;
    assert_eq!(
        (later.status().as_u16(), calls.load(Ordering::Relaxed)),
        (503, 0)
    );
    *table.0.lock() = Some(BTreeSet::new());
    for _ in 0..2 {
        assert_eq!(send(&service, delivery(&[])).await.status(), StatusCode::OK);
    }
    assert_eq!(calls.load(Ordering::Relaxed), 1);
    let known = table.0.lock().clone().unwrap();
    assert_eq!(
        known,
        BTreeSet::from(["/events orders/order-17".to_owned()])
    );
}

#[test]
fn settings_without_sender_verification_are_refused() {
    let none: [&str; 0] = [];
    for (settings, expected) in [
        (Receiver::builder(), "nothing verifies the sender"),
        (
            Receiver::builder().signing_secrets(none),
            "signing_secrets is empty",
        ),
        (
            Receiver::builder().signing_secrets([SECRET, "hidden"]),
            "signing secret 2",
        ),
        (
            Receiver::builder().bearer_tokens(none),
            "bearer_tokens is empty",
        ),
        (
            Receiver::builder().bearer_tokens(["hidden", ""]),
            "bearer token 2",
        ),
        (open().deduplicate(0), "deduplicate is empty"),
    ] {
        let error: ReceiverError = settings.build().unwrap_err();
        let message = error.to_string();
        assert!(
            message.contains(expected) && !message.contains("hidden"),
            "{message}"
        );
    }
}
