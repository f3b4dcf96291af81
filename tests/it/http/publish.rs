//! Publishing records over HTTP, as bytes or JSON, through any node.

use std::collections::BTreeSet;

use flotilla_client::{Client, NewTopic, PartitionIndex};
use flotilla_harness::cluster::{Cluster, Node};
use flotilla_harness::http::{HttpConnection, HttpRequest, HttpResponse, ask};
use flotilla_harness::phase::phase;
use futures::future::join_all;
use serde_json::{Value, json};

use crate::support::interfaces::{assert_problem, header, place, places, records, value, values};
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, create, name};

async fn post(node: &Node, path: &str, body: impl Into<Vec<u8>>) -> HttpResponse {
    let request = HttpRequest::post(path, body);
    ask(&node.http_address(), &request).await.unwrap()
}

/// Publishes these records as JSON, and returns the status and the outcome of each record.
async fn publish_many(node: &Node, topic: &str, body: &Value) -> (u16, Vec<Value>) {
    let path = format!("/v1/topics/{topic}/records");
    let request = HttpRequest::post(path, body.to_string());
    let request = request.header("Content-Type", "application/json");
    let response = ask(&node.http_address(), &request).await.unwrap();
    let body = response.json();
    let outcomes = body["outcomes"]
        .as_array()
        .unwrap_or_else(|| panic!("{}", response.text()));
    let stored = outcomes.iter().filter(|outcome| outcome["code"].is_null());
    assert_eq!(body["published"], stored.count());
    (response.status, outcomes.clone())
}

/// The error code of each record. `None` for stored records.
fn codes(outcomes: &[Value]) -> Vec<Option<&str>> {
    let codes = outcomes.iter().map(|outcome| outcome["code"].as_str());
    codes.collect()
}

async fn create_with(client: &Client, topic: &str, key: &str, value: &str) {
    let new = NewTopic::new(name(topic)).partitions(1).config(key, value);
    client.admin().create_topic_retrying(new).await.unwrap();
}

/// Goal: the body of a request is stored unchanged as the next record, regardless of its content type.
#[tokio::test(flavor = "multi_thread")]
async fn a_body_that_is_posted_is_stored_byte_for_byte() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("my-topic");
    create(&client, &topic, 1, 3).await;
    let order = r#"{ "orderId": "123",  "status": "completed" }"#;
    let bytes: Vec<u8> = (0..=255).collect();
    let requests = [
        HttpRequest::post("/publish/my-topic", order)
            .header("Content-Type", "application/json")
            .header("Authorization", "Bearer a-token"),
        HttpRequest::post("/publish/my-topic", order),
        HttpRequest::post("/publish/my-topic", bytes.clone())
            .header("Content-Type", "application/octet-stream"),
        HttpRequest::post("/publish/my-topic", ""),
        HttpRequest::post("/publish/my-topic", "not JSON")
            .header("Content-Type", "application/json; charset=utf-8"),
    ];
    let mut ids = Vec::new();
    for (number, (request, node)) in requests
        .iter()
        .zip(cluster.nodes().iter().cycle())
        .enumerate()
    {
        let response = ask(&node.http_address(), request).await.unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
        let mut body = response.json();
        let id = body["id"].take();
        ids.push(id.as_str().unwrap().to_owned());
        let expected = json!({
            "id": null, "topic": "my-topic", "partition": 0, "offset": number, "duplicate": false,
        });
        assert_eq!(body, expected);
    }
    let stored = records(&client, &topic, FIRST).await;
    let expected = [order.as_bytes(), order.as_bytes(), &bytes, b"", b"not JSON"];
    let found: Vec<_> = stored
        .iter()
        .map(|record| record.value.as_deref())
        .collect();
    assert_eq!(found, expected.map(Some));
    for (record, id) in stored.iter().zip(&ids) {
        assert_eq!(header(record, "message-id").as_ref(), Some(id));
        assert_eq!(record.key, None);
    }
    let kinds: Vec<_> = stored
        .iter()
        .map(|record| header(record, "content-type"))
        .collect();
    let kinds: Vec<_> = kinds.iter().map(Option::as_deref).collect();
    assert_eq!(
        kinds,
        [
            Some("application/json"),
            None,
            Some("application/octet-stream"),
            None,
            Some("application/json; charset=utf-8"),
        ]
    );
    let ids: BTreeSet<_> = ids.into_iter().collect();
    assert_eq!(ids.len(), requests.len(), "ids that are made up differ");
}

/// Goal: the key, the partition and the headers of a request are those of the record.
#[tokio::test(flavor = "multi_thread")]
async fn key_partition_and_headers_of_a_request_are_those_of_the_record() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 8, 1).await;
    let node = &cluster.nodes()[0];
    let trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let request = HttpRequest::post("/publish/orders", "1")
        .header("X-KB-MessageID", "order-1")
        .header("Flotilla-Key", "customer-7")
        .header("Content-Type", "text/plain")
        .header("traceparent", trace)
        .header("tracestate", "shop=1")
        .header("Flotilla-Header-Source", "shop")
        .header("X-Request-Id", "not for the record");
    let response = ask(&node.http_address(), &request).await.unwrap();
    assert_eq!(response.json()["id"], "order-1");
    let (partition, _) = place(&response);
    let stored = records(&client, &topic, PartitionIndex::new(partition)).await;
    assert_eq!(stored[0].key.as_deref(), Some(&b"customer-7"[..]));
    let found: BTreeSet<_> = stored[0]
        .headers
        .iter()
        .map(|found| (found.key.clone(), header(&stored[0], &found.key).unwrap()))
        .collect();
    let expected = [
        ("message-id", "order-1"),
        ("content-type", "text/plain"),
        ("traceparent", trace),
        ("tracestate", "shop=1"),
        ("source", "shop"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    assert_eq!(found, BTreeSet::from(expected));

    phase("records with the same key stay together, and a partition that is named is taken");
    for number in 0..5 {
        let request = HttpRequest::post("/publish/orders", format!("with the key {number}"));
        let request = request.header("Flotilla-Key", "customer-7");
        let response = ask(&node.http_address(), &request).await.unwrap();
        assert_eq!(place(&response).0, partition);
    }
    for partition in 0..8 {
        let request = HttpRequest::post("/publish/orders", format!("in {partition}"));
        let request = request.header("Flotilla-Partition", partition.to_string());
        let response = ask(&node.http_address(), &request).await.unwrap();
        assert_eq!(place(&response).0, partition);
    }
    for (partition, status, code) in [
        ("8", 404, "UNKNOWN_PARTITION"),
        ("-1", 400, "INVALID_ARGUMENT"),
        ("first", 400, "INVALID_ARGUMENT"),
    ] {
        let request = HttpRequest::post("/publish/orders", "nowhere");
        let request = request.header("Flotilla-Partition", partition);
        let response = ask(&node.http_address(), &request).await.unwrap();
        assert_problem(&response, status, code);
    }
    assert_problem(
        &post(node, "/publish/missing", "x").await,
        404,
        "UNKNOWN_TOPIC",
    );
    assert_problem(
        &post(node, "/publish/no%20name", "x").await,
        400,
        "INVALID_TOPIC_NAME",
    );
}

/// Goal: a message ID prevents duplicates on every node, in either of its two headers.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_is_sent_through_two_nodes_is_stored_once() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 4, 3).await;
    let named = |header: &str, id: &str| {
        HttpRequest::post("/publish/orders", "the first").header(header, id)
    };
    let requests = [
        named("X-KB-MessageID", "order-1"),
        named("Idempotency-Key", "order-1"),
        named("Idempotency-Key", "\"order-1\"").header("X-KB-MessageID", "order-1"),
    ];
    let mut responses = Vec::new();
    for (node, request) in cluster.nodes().iter().zip(&requests) {
        responses.push(ask(&node.http_address(), request).await.unwrap());
    }
    for (number, response) in responses.iter().enumerate() {
        assert_eq!(response.status, 200, "{}", response.text());
        assert_eq!(place(response), place(&responses[0]));
        assert_eq!(response.json()["duplicate"], number > 0);
        assert_eq!(response.json()["id"], "order-1");
    }
    let node = &cluster.nodes()[0].http_address();
    let torn = named("X-KB-MessageID", "order-1").header("Idempotency-Key", "order-2");
    assert_problem(&ask(node, &torn).await.unwrap(), 400, "INVALID_ARGUMENT");
    for wrong in ["", "\"\"", &"x".repeat(257)] {
        let response = ask(node, &named("Idempotency-Key", wrong)).await.unwrap();
        assert_problem(&response, 400, "INVALID_ARGUMENT");
    }

    phase("many send the same messages at the same time through all nodes");
    let publishers = (0..9).map(|number| {
        let address = cluster.nodes()[number % 3].http_address();
        async move {
            let mut connection = HttpConnection::open(&address).await.unwrap();
            let mut places = Vec::new();
            for message in 0..30 {
                let request = HttpRequest::post("/publish/orders", format!("message {message}"));
                let request = request.header("Idempotency-Key", format!("message-{message}"));
                let response = connection.ask(&request).await.unwrap();
                assert_eq!(response.status, 200, "{}", response.text());
                places.push(place(&response));
            }
            places
        }
    });
    let responses = join_all(publishers).await;
    assert!(responses.iter().all(|places| *places == responses[0]));
    assert_eq!(places(&client, &topic, 4).await.len(), 31);
}

/// Goal: the maximum size of a payload follows from the maximum record size of the topic, which includes the record
/// headers.
#[tokio::test(flavor = "multi_thread")]
async fn payload_size_is_limited_by_the_topic() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    create_with(&client, "large", "max_record_bytes", "200000").await;
    create_with(&client, "small", "max_record_bytes", "1000").await;
    let node = &cluster.nodes()[0];
    for (path, bytes, is_stored) in [
        ("/publish/orders", 1_048_000, true),
        ("/publish/orders", 1_048_577, false),
        ("/publish/large", 65_537, true),
        ("/publish/large", 199_000, true),
        ("/publish/large", 200_001, false),
        ("/publish/small", 900, true),
        ("/publish/small", 1_001, false),
        ("/publish/small", 65_537, false),
    ] {
        phase(format_args!("{bytes} bytes to {path}"));
        let body: Vec<_> = (0..bytes).map(|number| number as u8).collect();
        let response = post(node, path, body.clone()).await;
        if !is_stored {
            assert_eq!(response.status, 413, "{}", response.text());
            assert_eq!(response.json()["definite"], true);
            continue;
        }
        assert_eq!(response.status, 200, "{}", response.text());
        let topic = name(path.strip_prefix("/publish/").unwrap());
        let stored = records(&client, &topic, FIRST).await;
        assert_eq!(stored.last().unwrap().value.as_deref(), Some(&*body));
    }
    for (topic, count) in [("orders", 1), ("large", 2), ("small", 1)] {
        assert_eq!(records(&client, &name(topic), FIRST).await.len(), count);
    }
}

/// Goal: each record of a request has its own outcome, and invalid records do not affect the others.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_record_does_not_affect_the_rest_of_its_request() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 2, 1).await;
    let node = &cluster.nodes()[0];
    let batch = json!([
        {"key": "k", "value": {"a": [1, 2.5, null]}, "partition": 0},
        {"key": "k", "value": "téxt", "partition": 0, "headers": [{"key": "h", "value": "v"}]},
        {"valu": 1},
        {"key": "k", "value_base64": "AP/+", "partition": 0},
        {"value": "x", "value_base64": "eA=="},
        {"value_base64": "?"},
        {"key": "k", "partition": 0},
        {"partition": 0},
        {"value": "nowhere", "partition": 99},
        {"key_base64": "/w==", "value": false, "partition": 1, "timestamp_ms": 1_700_000_000_000_i64},
        {"value": "once", "partition": 1, "message_id": "m"},
        {"value": "once", "partition": 1, "message_id": "m"},
        {"value": "?", "message_id": ""},
        "no record",
        ["no record either", null, "k"],
    ]);
    let (status, outcomes) = publish_many(node, "orders", &batch).await;
    assert_eq!(status, 207);
    let invalid = Some("INVALID_ARGUMENT");
    assert_eq!(
        codes(&outcomes),
        [
            None,
            None,
            invalid,
            None,
            invalid,
            invalid,
            None,
            invalid,
            Some("UNKNOWN_PARTITION"),
            None,
            None,
            None,
            invalid,
            invalid,
            invalid,
        ]
    );
    assert_eq!(outcomes[11]["duplicate"], true);
    assert_eq!(outcomes[11]["offset"], outcomes[10]["offset"]);

    let stored = records(&client, &topic, FIRST).await;
    let found: Vec<_> = stored
        .iter()
        .map(|record| record.value.as_deref())
        .collect();
    let expected: [Option<&[u8]>; 4] = [
        Some(br#"{"a":[1,2.5,null]}"#),
        Some("téxt".as_bytes()),
        Some(b"\x00\xff\xfe"),
        None,
    ];
    assert_eq!(found, expected, "in the order of the request");
    assert_eq!(header(&stored[1], "h").as_deref(), Some("v"));
    let id = outcomes[0]["id"].as_str();
    assert_eq!(header(&stored[0], "message-id").as_deref(), id);
    let second = records(&client, &topic, PartitionIndex::new(1)).await;
    assert_eq!(second.len(), 2);
    let odd = second.iter().find(|record| record.key.is_some()).unwrap();
    assert_eq!(odd.key.as_deref(), Some(&b"\xff"[..]));
    assert_eq!(value(odd), "false");
    assert_eq!(odd.timestamp.as_millis(), 1_700_000_000_000);

    phase("the same as lines");
    let lines = "{\"value\": 1, \"partition\": 1}\n\n{\"value\": \r\n{\"key\": \"k\", \"partition\": 1}\r\n";
    let request = HttpRequest::post("/v1/topics/orders/records", lines);
    let request = request.header("Content-Type", "application/x-ndjson");
    let response = ask(&node.http_address(), &request).await.unwrap();
    assert_eq!(response.status, 207, "{}", response.text());
    assert_eq!(
        response.header("content-type"),
        Some("application/x-ndjson")
    );
    let text = response.text();
    let outcomes: Vec<Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(codes(&outcomes), [None, invalid, None]);
    let second = records(&client, &topic, PartitionIndex::new(1)).await;
    assert_eq!(value(&second[2]), "1");
    assert_eq!(second[3].value, None, "a tombstone");
}

/// Goal: the records of a large request keep their order. If the format of the request is invalid, no record is
/// stored.
#[tokio::test(flavor = "multi_thread")]
async fn thousands_of_records_of_one_request_keep_their_order() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;
    let node = &cluster.nodes()[0];
    let all: Vec<_> = (0..6_000)
        .map(|number| json!({"value": format!("{number:05}"), "partition": number % 3}))
        .collect();
    let (status, outcomes) = publish_many(node, "orders", &json!(all)).await;
    assert_eq!(status, 200);
    for partition in 0..3 {
        let expected: Vec<_> = (partition..6_000).step_by(3).collect();
        let values = values(&client, &topic, PartitionIndex::new(partition)).await;
        assert!(values.is_sorted(), "partition {partition} is out of order");
        assert_eq!(values.len(), expected.len());
        for (offset, number) in expected.into_iter().enumerate() {
            assert_eq!(outcomes[number as usize]["offset"], offset);
        }
    }
    let path = "/v1/topics/orders/records";
    let too_many = format!("[{}1]", "1,".repeat(10_000));
    for wrong in ["[]", "", "{\"value\": 1}", "[1", &too_many] {
        assert_problem(&post(node, path, wrong).await, 400, "INVALID_ARGUMENT");
    }
    let request = HttpRequest::post(path, "[]").header("Content-Type", "text/csv");
    let response = ask(&node.http_address(), &request).await.unwrap();
    assert_problem(&response, 415, "UNSUPPORTED_MEDIA_TYPE");
    assert_eq!(places(&client, &topic, 3).await.len(), 6_000);
}
