//! A topic with a schema accepts valid records. Only the invalid records of a request are refused.

use flotilla_client::{Client, PartitionIndex};
use flotilla_harness::cluster::{Cluster, Node};
use flotilla_harness::http::{HttpConnection, HttpRequest, ask};
use flotilla_harness::phase::phase;
use flotilla_harness::text::{TextConnection, publication};
use futures::future::join_all;
use serde_json::json;

use crate::support::interfaces::{assert_problem, place, places, values};
use crate::support::topics::{FIRST, create, name};

const ORDER: &str = r#"{"type":"object","properties":{"id":{"type":"string"}},"required":["id"]}"#;
const PUBLISHERS: usize = 9;
const RECORDS: usize = 60;

async fn register(node: &Node) {
    let request = HttpRequest::post("/v1/topics/orders/schemas", ORDER);
    let response = ask(&node.http_address(), &request).await.unwrap();
    assert_eq!(response.status, 201, "{}", response.text());
}

async fn cluster_with_schema(nodes: u64, partitions: u32) -> (Cluster, Client) {
    let cluster = Cluster::start(nodes).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), partitions, nodes as u32).await;
    register(&cluster.nodes()[0]).await;
    (cluster, client)
}

#[track_caller]
fn assert_in_order(values: &[String]) {
    // Each payload starts with its number.
    let late = values.windows(2).find(|pair| pair[0] > pair[1]);
    let brief = |value: &String| value.chars().take(15).collect::<String>();
    let late = late.map(|pair| [brief(&pair[0]), brief(&pair[1])]);
    assert_eq!(late, None, "the second one was sent before the first");
}

/// Goal: when many clients publish at the same time, only invalid records are refused and all others are stored.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_records_among_many_are_refused_one_by_one() {
    let (cluster, client) = cluster_with_schema(3, 2).await;
    let publishers = (0..PUBLISHERS).map(|publisher| {
        let address = cluster.nodes()[publisher % 3].http_address();
        async move {
            let mut connection = HttpConnection::open(&address).await.unwrap();
            let mut stored = Vec::new();
            for number in 0..RECORDS {
                let id = format!("{publisher}-{number}");
                let is_valid = !(number + publisher).is_multiple_of(4);
                let body = if is_valid {
                    json!({"id": id})
                } else {
                    json!({"id": number, "of": publisher})
                };
                let mut request = HttpRequest::post("/publish/orders", body.to_string());
                if publisher % 2 == 0 {
                    request = request.header("Idempotency-Key", id);
                }
                let response = connection.ask(&request).await.unwrap();
                if is_valid {
                    assert_eq!(response.status, 200, "{}", response.text());
                    stored.push((body.to_string(), place(&response)));
                } else {
                    assert_problem(&response, 422, "RECORD_INVALID");
                    assert_eq!(response.json()["definite"], true);
                    assert_eq!(response.json()["retryable"], false);
                }
            }
            stored
        }
    });
    let stored = join_all(publishers).await.concat();
    let found = places(&client, &name("orders"), 2).await;
    assert_eq!(found, stored.into_iter().collect());
}

/// Goal: the valid records of a large request are stored in order, regardless of the positions of invalid ones.
#[tokio::test(flavor = "multi_thread")]
async fn valid_records_of_a_request_keep_their_order_around_invalid_ones() {
    let (cluster, client) = cluster_with_schema(1, 1).await;
    // Much more than one batch can contain.
    let padding = "x".repeat(1_500);
    let records = (0..3_000).map(|number| match number % 500 {
        250 => json!({"value": {"id": number, "padding": padding}}),
        _ => json!({"value": {"id": format!("{number:05}"), "padding": padding}}),
    });
    let body = json!(records.collect::<Vec<_>>()).to_string();
    let request = HttpRequest::post("/v1/topics/orders/records", body);
    let address = cluster.nodes()[0].http_address();
    let response = ask(&address, &request).await.unwrap();
    assert_eq!(response.status, 207, "{}", response.text());
    let body = response.json();
    assert_eq!(body["published"], 2_994);
    for (number, outcome) in body["outcomes"].as_array().unwrap().iter().enumerate() {
        let code = (number % 500 == 250).then_some("RECORD_INVALID");
        assert_eq!(outcome["code"].as_str(), code, "{number}: {outcome}");
    }
    let values = values(&client, &name("orders"), FIRST).await;
    assert_eq!(values.len(), 2_994);
    assert_in_order(&values);
}

/// Goal: the valid records among pipelined ones on a text connection are stored in order, regardless of invalid ones.
#[tokio::test(flavor = "multi_thread")]
async fn pipelined_records_keep_their_order_around_invalid_ones() {
    let (cluster, client) = cluster_with_schema(1, 1).await;
    let address = cluster.nodes()[0].text_address();
    let TextConnection {
        mut reader,
        mut writer,
    } = TextConnection::open(&address).await.unwrap();
    let is_valid = |number: usize| number % 100 != 50;
    let sending = async {
        for number in 0..1_000 {
            let payload = if is_valid(number) {
                json!({"id": format!("{number:05}")})
            } else {
                json!({"id": number})
            };
            let bytes = publication("orders", payload.to_string().as_bytes());
            writer.write(bytes).await.unwrap();
        }
    };
    let reading = async {
        for number in 0..1_000 {
            let line = reader.line().await.unwrap();
            let expected = if is_valid(number) {
                "OK "
            } else {
                "ERR RECORD_INVALID "
            };
            assert!(line.starts_with(expected), "{number}: {line}");
        }
    };
    tokio::join!(sending, reading);
    phase("read it back");
    let values = values(&client, &name("orders"), PartitionIndex::new(0)).await;
    assert_eq!(values.len(), 990);
    assert_in_order(&values);
}
