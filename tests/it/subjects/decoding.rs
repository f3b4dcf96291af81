//! Subscriptions and queues decode records with the schemas of the registry, and drop none that they cannot decode.

use std::collections::BTreeMap;

use flotilla_client::admin::{
    NewSubscription, RedriveOptions, SubscriptionPhase, SubscriptionRequest, SubscriptionStart,
    SubscriptionState,
};
use flotilla_client::internal::share_groups::{self, ReceiveRequest};
use flotilla_client::internal::subjects::{self, RegisterSubjectVersionRequest, SchemaSource};
use flotilla_client::{Client, ProducerRecord};
use flotilla_harness::cluster::flotilla;
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::phase::phase;

use crate::push::delivery::{
    TIMEOUT, handle, header, publish, read, start_cluster, subscription, wait_for_state, work,
};
use crate::security::access::Guarded;
use crate::support::topics::{create, name};

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"amount","type":"int"}]}"#;
const REFUND: &str = r#"syntax = "proto3"; message Refund { int32 amount = 1; }"#;

pub(super) async fn register(client: &Client, subject: &str, schema_type: &str, text: &str) -> u32 {
    let request = RegisterSubjectVersionRequest {
        subject: subject.to_owned(),
        source: Some(SchemaSource {
            schema_type: schema_type.to_owned(),
            text: text.to_owned(),
            references: Vec::new(),
            metadata: None,
        }),
        ..RegisterSubjectVersionRequest::default()
    };
    let registered = subjects::call(client, request).await.unwrap();
    registered.version.unwrap().id
}

pub(super) fn framed(id: u32, body: &[u8]) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], body].concat()
}

/// Avro doubles a small number.
fn order(id: u32, amount: u8) -> Vec<u8> {
    framed(id, &[2 * amount])
}

pub(super) async fn publish_values(client: &Client, values: &[&[u8]]) {
    let records = values
        .iter()
        .map(|value| ProducerRecord::new(name("orders"), value.to_vec()));
    publish(client, records.collect()).await;
}

pub(super) async fn bodies(endpoint: &Endpoint, count: usize) -> Vec<Vec<u8>> {
    until(&format!("{count} messages arrive"), TIMEOUT, async || {
        let received = endpoint.received().into_iter();
        let bodies: Vec<_> = received.map(|request| request.body).collect();
        (bodies.len() >= count).then_some(bodies)
    })
    .await
}

fn new_queue(config: &[(&str, &str)]) -> NewSubscription {
    let mut new = NewSubscription::queue(work("work"), name("orders"));
    let config = config
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    new.config.extend(config);
    new.start = SubscriptionStart::Earliest;
    new
}

async fn receive(client: &Client, original: bool) -> Vec<u8> {
    let request = ReceiveRequest {
        queue: "work".to_owned(),
        max_wait_ms: 1_000,
        original,
        ..ReceiveRequest::default()
    };
    until("a message is received", TIMEOUT, async || {
        let mut received = share_groups::call(client, &request).await.ok()?;
        Some(received.messages.pop()?.value?.to_vec())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_see_fields_and_undecodable_records_become_dead_letters() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let admin = client.admin();
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let id = register(&client, "orders-value", "AVRO", ORDER).await;
    let large = order(id, 50);
    let cut = framed(id, &[]);
    let refund = framed(id + 1, &[0, 8, 60]);
    let plain = br#"{"amount":70}"#;
    publish_values(&client, &[&order(id, 5), &large, &cut, &refund, plain]).await;
    let as_json = Endpoint::accepting().await;
    let as_bytes = Endpoint::accepting().await;
    for (name, endpoint, decode) in [("json", &as_json, "body"), ("bytes", &as_bytes, "none")] {
        let config = [
            ("filter", "message.amount > 10"),
            ("ordering", "partition"),
            ("decode", decode),
        ];
        let new = subscription(name, &topic, endpoint, &config);
        admin.create_subscription(new).await.unwrap();
    }
    assert_eq!(bodies(&as_json, 2).await, [br#"{"amount":50}"#, plain]);
    assert_eq!(
        as_json.received()[0].header("content-type"),
        "application/json"
    );
    assert_eq!(bodies(&as_bytes, 2).await, [&large[..], plain]);

    phase("dead letters have the original bytes, and the reason");
    for letters in ["json_errors", "bytes_errors"] {
        let letters = read(&client, &name(letters)).await;
        let values: Vec<_> = letters
            .iter()
            .map(|letter| letter.value.clone().unwrap())
            .collect();
        assert_eq!(values, [&cut[..], &refund[..]]);
        assert!(header(&letters[0], "dead-letter-reason").contains("does not match schema"));
        assert!(header(&letters[1], "dead-letter-reason").contains("the registry has no schema"));
    }

    phase("a redrive delivers a record whose schema has arrived");
    assert_eq!(
        register(&client, "refunds", "PROTOBUF", REFUND).await,
        id + 1
    );
    handle(
        &client,
        "json",
        SubscriptionRequest::Redrive(RedriveOptions::default()),
    )
    .await;
    assert_eq!(bodies(&as_json, 3).await[2], br#"{"amount":60}"#);

    phase("doctor names a filter on keys that are not decoded");
    register(&client, "orders-key", "AVRO", ORDER).await;
    for name in ["json", "bytes"] {
        let set = BTreeMap::from([("filter".to_owned(), "key.amount == 1".to_owned())]);
        admin
            .alter_subscription(&work(name), set, Vec::new())
            .await
            .unwrap();
    }
    let doctor = flotilla(&["doctor", &cluster.bootstrap_argument()], "")
        .await
        .stdout;
    assert!(doctor.contains("alter bytes --decode filter"), "{doctor}");
    assert!(!doctor.contains("alter json --decode filter"), "{doctor}");
}

#[tokio::test(flavor = "multi_thread")]
async fn queue_holds_a_message_while_its_owner_may_not_read_the_schema() {
    let guarded = Guarded::start_with(1, &[]).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    let admin = operator.admin();
    let grant = async |rules: &[&str]| {
        let rules = rules.iter().map(|rule| (*rule).to_owned()).collect();
        admin.change_access_rules(rules, Vec::new()).await.unwrap();
    };
    create(&operator, &name("orders"), 1, 1).await;
    let id = register(&operator, "shop.Order", "AVRO", ORDER).await;
    publish_values(&operator, &[&order(id, 1), &order(id, 2)]).await;
    let key = admin.create_key("team").await.unwrap();
    grant(&[
        "key:team consume topic:orders",
        "key:team alter group:work",
        "key:team consume group:work",
    ])
    .await;
    let team = guarded.client(&key).await.unwrap();
    let new = new_queue(&[("decode", "body")]);
    team.admin().create_subscription(new).await.unwrap();
    let is_held = |state: &SubscriptionState| {
        state.phase == SubscriptionPhase::Failing && state.detail.contains("may not be read")
    };
    wait_for_state(&operator, "work", "held", is_held).await;

    phase("with the right, workers get JSON unless they ask for the original");
    grant(&["key:team describe subject:shop.Order"]).await;
    assert_eq!(receive(&team, false).await, br#"{"amount":1}"#);
    assert_eq!(receive(&team, true).await, order(id, 2));
    let is_delivering = |state: &SubscriptionState| state.phase == SubscriptionPhase::Delivering;
    let state = wait_for_state(&operator, "work", "delivering", is_delivering).await;
    assert_eq!(state.dead_lettered, 0);
}
