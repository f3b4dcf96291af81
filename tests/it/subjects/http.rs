//! The HTTP API encodes and decodes records, and shows subjects.

use flotilla_client::Client;
use flotilla_client::internal::subjects::{self, RegisterSubjectVersionRequest, SchemaSource};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::http::{EventStream, HttpRequest, ask};
use flotilla_harness::phase::phase;
use serde_json::{Value, json};

use crate::push::delivery::TIMEOUT;
use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::{create, name};

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"amount","type":"int"}]}"#;
const RECORDS: &str = "/v1/topics/orders/records";

async fn register(client: &Client, subject: &str, avro: &str) {
    let request = RegisterSubjectVersionRequest {
        subject: subject.to_owned(),
        source: Some(SchemaSource {
            schema_type: "AVRO".to_owned(),
            text: avro.to_owned(),
            references: Vec::new(),
            metadata: None,
        }),
        ..Default::default()
    };
    subjects::call(client, request).await.unwrap();
}

/// A node with the topic `orders`, whose values have the schema with id 1. Also returns its HTTP address.
async fn start(partitions: u32, avro: &str) -> (Cluster, String) {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), partitions, 1).await;
    register(&client, "orders-value", avro).await;
    let address = cluster.nodes()[0].http_address();
    (cluster, address)
}

async fn send(address: &str, request: HttpRequest, status: u16) -> Value {
    let response = ask(address, &request).await.unwrap();
    assert_eq!(response.status, status, "{}", response.text());
    response.json()
}

async fn read(address: &str, path: &str) -> Value {
    send(address, HttpRequest::get(path), 200).await
}

async fn publish(address: &str, query: &str, records: Value) {
    send(
        address,
        HttpRequest::post(format!("{RECORDS}?{query}"), records.to_string()),
        200,
    )
    .await;
}

fn offsets(records: &Value) -> Vec<u64> {
    let records = records.as_array().into_iter().flatten();
    records
        .map(|record| record["offset"].as_u64().unwrap())
        .collect()
}

/// The offsets that a whole search finds, and those that it cannot decide.
async fn search(address: &str, query: &str) -> (Vec<u64>, Vec<u64>) {
    let mut found = Vec::new();
    let mut undecided = Vec::new();
    let mut next = String::new();
    for _ in 0..20 {
        let page = read(
            address,
            &format!("/v1/topics/orders/search?limit=1&{query}{next}"),
        )
        .await;
        found.extend(offsets(&page["records"]));
        let examples = offsets(&page["undecided"]["records"]);
        assert_eq!(
            page["undecided"]["count"].as_u64().unwrap_or(0),
            examples.len() as u64
        );
        undecided.extend(examples);
        let Some(position) = page["next"].as_str() else {
            found.sort_unstable();
            undecided.sort_unstable();
            return (found, undecided);
        };
        next = format!("&next={position}");
    }
    panic!("the search {query} does not end");
}

#[tokio::test(flavor = "multi_thread")]
async fn published_json_is_encoded_and_reads_decode_it() {
    let (cluster, address) = start(1, ORDER).await;
    let one = |body: &str| {
        let request = HttpRequest::post("/publish/orders?encode=true", body);
        request
            .header("content-type", "application/json")
            .header("idempotency-key", "first")
    };
    send(&address, one(r#"{"amount":3}"#), 200).await;
    assert_eq!(
        send(&address, one(r#"{"amount": 3}"#), 200).await["duplicate"],
        true
    );
    send(&address, one(r#"{"amount":4}"#), 422).await;
    let mixed = json!([{ "value": { "amount": "many" } }, { "key": "gone" }]).to_string();
    let outcomes = send(
        &address,
        HttpRequest::post(format!("{RECORDS}?encode=true"), mixed),
        207,
    )
    .await;
    assert_eq!(outcomes["outcomes"][0]["code"], "RECORD_INVALID");
    assert_eq!(outcomes["published"], 1);

    phase("decoding only adds fields");
    let stored = read(&address, RECORDS).await;
    assert_eq!(stored["records"][0]["value"], "\0\0\0\0\x01\x06");
    assert!(!stored.to_string().contains("content-type"), "{stored}");
    let mut expected = stored.clone();
    expected["records"][0]["value_decoded"] = json!({ "json": r#"{"amount":3}"#, "schema_id": 1, "schema_type": "AVRO", "message_type": "Order" });
    assert_eq!(
        read(&address, &format!("{RECORDS}?decode=true")).await,
        expected
    );
    let tail = HttpRequest::get("/v1/topics/orders/tail?from=earliest&decode=true");
    let mut events = EventStream::open(&address, &tail).await.unwrap();
    let mut event = events.next().await.unwrap();
    if event.kind != "record" {
        event = events.next().await.unwrap();
    }
    assert_eq!(
        serde_json::from_str::<Value>(&event.data).unwrap(),
        expected["records"][0]
    );
    publish(&address, "", expected).await;

    phase("subjects can be read");
    register(&cluster.client().await, "shop/order", ORDER).await;
    let page = read(&address, "/v1/subjects?limit=1").await;
    assert_eq!(
        (&page["subjects"][0]["latest"]["id"], &page["next"]),
        (&json!(1), &json!("orders-value"))
    );
    assert_eq!(
        read(&address, "/v1/subjects/shop%2Forder/versions/latest").await["schema"],
        ORDER
    );
    assert_eq!(
        read(&address, "/v1/schemas/1").await["versions"][1]["subject"],
        "shop/order"
    );
    send(
        &address,
        HttpRequest::get("/v1/subjects/orders-value/versions/2"),
        404,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn search_reports_each_record_that_it_cannot_decide_once() {
    let (cluster, address) = start(1, ORDER).await;
    register(&cluster.client().await, "orders-key", r#""string""#).await;
    let order = |key, amount| json!([{ "key": key, "value": { "amount": amount } }]);
    publish(&address, "encode=true", order("a", 500)).await;
    let others = json!([
        { "value": "\0\0\0\0\x63unknown schema" },
        { "value": "\0\0\0\0\x01" },
        { "value": { "total": 1 } },
        { "key": "tombstone" },
        { "value": { "amount": 501 } },
    ]);
    publish(&address, "", others).await;
    publish(&address, "encode=true", order("b", 7)).await;

    for (query, found, undecided) in [
        (
            "decode=true&filter=message.amount%3E100",
            &[0, 5][..],
            &[1, 2, 3][..],
        ),
        (
            "decode=true&filter=offset%3E1%26%26message.amount%3E100",
            &[5],
            &[2, 3],
        ),
        ("decode=true&text=:500", &[0], &[1, 2]),
        ("decode=true&key=b", &[6], &[]),
        (
            "filter=message!=null%26%26message.amount%3E100",
            &[5],
            &[0, 1, 2, 3, 6],
        ),
    ] {
        for order in ["newest", "oldest"] {
            let result = search(&address, &format!("order={order}&{query}")).await;
            assert_eq!(
                result,
                (found.to_vec(), undecided.to_vec()),
                "{order} {query}"
            );
        }
    }
}

/// Goal: a response ends before its JSON grows beyond all bounds, and the next one continues without a gap.
#[tokio::test(flavor = "multi_thread")]
async fn records_that_grow_by_decoding_are_read_in_several_responses() {
    let field = |index| json!({ "name": format!("n{index:0>499}"), "type": "null" });
    let fields: Vec<_> = (0..200).map(field).collect();
    let avro = json!({ "type": "record", "name": "Wide", "fields": fields });
    let (_cluster, address) = start(2, &avro.to_string()).await;
    let records = (0..100).map(|index| json!({ "value": "\0\0\0\0\x01", "partition": index % 2 }));
    publish(&address, "", records.collect()).await;

    let mut all = Vec::new();
    let mut next = "earliest".to_owned();
    while all.len() < 100 {
        let page = read(&address, &format!("{RECORDS}?decode=true&offset={next}")).await;
        let found = offsets(&page["records"]);
        assert!((1..100).contains(&found.len()), "{}", found.len());
        all.extend(found);
        next = page["next"].as_str().unwrap().to_owned();
    }
    assert_eq!(all, Vec::from_iter((0..50).chain(0..50)));
}

#[tokio::test(flavor = "multi_thread")]
async fn schema_that_one_caller_has_used_stays_hidden_from_another() {
    let guarded = Guarded::start(1).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    create(&operator, &name("orders"), 1, 1).await;
    register(&operator, "payroll-value", ORDER).await;
    let reader = operator
        .admin()
        .create_key_retrying("reader")
        .await
        .unwrap();
    let rules = vec!["key:reader consume topic:orders".to_owned()];
    operator
        .admin()
        .change_access_rules(rules, Vec::new())
        .await
        .unwrap();
    let address = guarded.cluster.nodes()[0].http_address();
    let signed =
        |request: HttpRequest, key: &str| request.header("authorization", format!("Bearer {key}"));
    let publication = HttpRequest::post("/publish/orders", "\0\0\0\0\x01\x06");
    send(&address, signed(publication, &guarded.administrator), 200).await;

    let fetch = HttpRequest::get(format!("{RECORDS}?decode=true"));
    let own = send(&address, signed(fetch.clone(), &guarded.administrator), 200).await;
    assert_eq!(
        own["records"][0]["value_decoded"]["json"],
        r#"{"amount":3}"#
    );
    let other = until("the rule applies", TIMEOUT, async || {
        let response = ask(&address, &signed(fetch.clone(), &reader))
            .await
            .unwrap();
        (response.status == 200).then(|| response.json())
    })
    .await;
    assert!(
        other["records"][0]["value_decoded"]["error"].is_string(),
        "{other}"
    );
    let text = other.to_string();
    assert!(
        !text.contains("amount") && !text.contains("payroll"),
        "{text}"
    );
}
