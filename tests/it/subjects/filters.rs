//! A filter that fails, or that a schema breaks, is never taken for one that is false.

use std::collections::BTreeMap;

use flotilla_client::admin::{MessageTotals, RedriveOptions, SelectionStatus, SubscriptionRequest};
use flotilla_client::{Client, ProducerRecord};
use flotilla_harness::cluster::flotilla;
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::phase::phase;

use super::decoding::{bodies, framed, publish_values, register};
use crate::push::delivery::{
    TIMEOUT, delivering_node, handle, header, publish, read, start_cluster, subscription, work,
};
use crate::support::topics::{create, name, publish_with_ids};

async fn selection(
    client: &Client,
    name: &str,
    fits: impl Fn(&SelectionStatus) -> bool,
) -> SelectionStatus {
    until("the state has the counts", TIMEOUT, async || {
        let admin = client.admin();
        let described = admin.describe_subscription_with_details(&work(name)).await;
        Some(described.ok()?.details.selection).filter(&fits)
    })
    .await
}

/// Delivered, filtered, undecided, dead-lettered.
fn has_totals(expected: [u64; 4]) -> impl Fn(&SelectionStatus) -> bool {
    let counts = |totals: MessageTotals| {
        [
            totals.delivered,
            totals.filtered,
            totals.undecided,
            totals.dead_lettered,
        ]
    };
    move |status| status.totals.map(counts) == Some(expected)
}

#[tokio::test(flavor = "multi_thread")]
async fn failures_are_counted_apart_and_can_become_dead_letters() {
    let mut cluster = start_cluster(3).await;
    let client = cluster.client().await;
    let admin = client.admin();
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let text = br#"{"price":"500.00"}"#;
    publish_values(&client, &[br#"{"price":500}"#, br#"{"price":5}"#, text]).await;
    let bootstrap = cluster.bootstrap_argument();
    let skipping = Endpoint::accepting().await;
    let filter = ("filter", "message.price == 500");
    let new = subscription("skips", &topic, &skipping, &[filter]);
    admin.create_subscription(new).await.unwrap();
    let status = selection(&client, "skips", has_totals([1, 1, 1, 0])).await;
    let failure = status.filter_failure.unwrap();
    assert_eq!(failure.offset.get(), 2);
    assert!(
        failure.error.contains("double(message.price)"),
        "{failure:?}"
    );
    let doctor = flotilla(&["doctor", &bootstrap], "").await.stdout;
    assert!(
        doctor.contains("the filter of subscription skips fails"),
        "{doctor}"
    );

    phase(
        "a dead letter is delivered after the filter is corrected, and the change tries the filter",
    );
    let keeping = Endpoint::accepting().await;
    let config = [filter, ("on_filter_error", "dead-letter")];
    let new = subscription("keeps", &topic, &keeping, &config);
    admin.create_subscription(new).await.unwrap();
    selection(&client, "keeps", has_totals([1, 1, 0, 1])).await;
    let letters = read(&client, &name("keeps_errors")).await;
    assert!(header(&letters[0], "dead-letter-reason").contains("the filter has failed"));
    let corrected = "--filter=double(message.price) == 500";
    let altered = flotilla(
        &["subscription", "alter", "keeps", corrected, &bootstrap],
        "",
    )
    .await;
    let trial = "of 3 recent records, it selects 2, is false for 1, and fails for 0";
    assert!(altered.stderr.contains(trial), "{}", altered.stderr);
    selection(&client, "keeps", |status| {
        status.totals.is_some() && status.filter_failure.is_none()
    })
    .await;
    handle(
        &client,
        "keeps",
        SubscriptionRequest::Redrive(RedriveOptions::default()),
    )
    .await;
    assert_eq!(bodies(&keeping, 2).await[1], text);

    phase("the counts and the last error outlive the node that delivers");
    let node = delivering_node(&client, "skips").await;
    cluster.node_mut(node).kill();
    let record = ProducerRecord::new(name("orders"), r#"{"price":6}"#);
    publish_with_ids(&client, vec![record]).await;
    let status = selection(&client, "skips", has_totals([1, 2, 1, 0])).await;
    assert_eq!(status.filter_failure.unwrap().error, failure.error);
}

#[tokio::test(flavor = "multi_thread")]
async fn delivery_knows_the_type_and_doctor_names_a_version_that_breaks_a_filter() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let admin = client.admin();
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let text = |field| {
        format!(
            r#"syntax = "proto3"; package shop; message Paid {{ optional int32 {field} = 1; }} message Refunded {{ optional int32 total = 1; }}"#
        )
    };
    let id = register(&client, "shop.Paid", "PROTOBUF", &text("total")).await;
    let endpoint = Endpoint::accepting().await;
    let filter = "message_type == 'shop.Paid' && has(message.total)";
    let config = [("filter", filter), ("decode", "body")];
    let new = subscription("billing", &topic, &endpoint, &config);
    admin.create_subscription(new).await.unwrap();
    // A number of 8 bytes that begins like a key with this schema.
    let key = (u64::from(id) << 24 | 0xff_ffff).to_be_bytes().to_vec();
    let records = [&[2, 2, 8, 7][..], &[0, 8, 9]].map(|body| ProducerRecord {
        key: Some(key.clone().into()),
        ..ProducerRecord::new(topic.clone(), framed(id, body))
    });
    publish(&client, records.into()).await;
    assert_eq!(bodies(&endpoint, 1).await, [br#"{"total":9}"#]);
    assert_eq!(
        endpoint.received()[0].header("flotilla-message-type"),
        "shop.Paid"
    );
    let status = selection(&client, "billing", has_totals([1, 1, 0, 0])).await;
    assert_eq!(status.undecoded_keys, 1);

    phase("a compatible version renames the field");
    let arguments = ["doctor", &cluster.bootstrap_argument()];
    let doctor = flotilla(&arguments, "").await.stdout;
    assert!(!doctor.contains("billing"), "{doctor}");
    register(&client, "shop.Paid", "PROTOBUF", &text("amount")).await;
    let doctor = flotilla(&arguments, "").await.stdout;
    let finding = "in version 2 of subject shop.Paid, message.total no longer exists";
    assert!(doctor.contains(finding), "{doctor}");

    phase("a filter that reads both names is adapted");
    let adapted = "has(message.total) || has(message.amount)".to_owned();
    let set = BTreeMap::from([("filter".to_owned(), adapted)]);
    admin
        .alter_subscription(&work("billing"), set, Vec::new())
        .await
        .unwrap();
    let doctor = flotilla(&arguments, "").await.stdout;
    assert!(!doctor.contains("billing"), "{doctor}");
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_file_and_redrive_try_their_filters() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let bootstrap = cluster.bootstrap_argument();
    let endpoint = Endpoint::accepting().await;
    let paid = r#"{"type":"record","name":"Paid","fields":[{"name":"total","type":"int"}]}"#;
    register(&client, "shop.Paid", "AVRO", paid).await;
    let file = format!(
        r#"
topics:
  - {{name: orders, schema: {{type: object, properties: {{price: {{type: string}}}}}}}}
  - {{name: payments, value_subjects: shop.Paid}}
subscriptions:
  - {{name: large, topic: orders, endpoint: '{0}', filter: message.price > 1, on_filter_error: dead-letter}}
  - {{name: paid, topic: payments, endpoint: '{0}', filter: message.totl > 1}}
"#,
        endpoint.url()
    );
    let applied = flotilla(&["apply", "-f", "-", &bootstrap], &file).await;
    let doctor = flotilla(&["doctor", &bootstrap], "").await.stdout;
    for mismatch in [
        "message.price is text",
        "no schema of the topic has message.totl",
    ] {
        assert!(applied.stderr.contains(mismatch), "{}", applied.stderr);
        assert!(doctor.contains(mismatch), "{doctor}");
    }

    phase("a dry run says that its filter fails, instead of only counting nothing");
    publish_values(&client, &[br#"{"price":"5"}"#]).await;
    selection(&client, "large", has_totals([0, 0, 0, 1])).await;
    let filter = "--filter=message.absent == 1";
    let arguments = [
        "subscription",
        "redrive",
        "large",
        "--dry-run",
        filter,
        &bootstrap,
    ];
    let notes = flotilla(&arguments, "").await.stderr;
    assert!(notes.contains("the filter fails for 1 of 1"), "{notes}");
}
