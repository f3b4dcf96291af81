//! Filters that are too expensive stop no node and lose no message.

use std::collections::BTreeMap;

use flotilla_client::admin::{RedriveOptions, SubscriptionRequest, SubscriptionState};
use flotilla_client::{ErrorCode, ProducerRecord};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;

use crate::push::delivery::{
    TIMEOUT, handle, publish, read, start_cluster, subscription, wait_for_state, work,
};
use crate::support::interfaces::{assert_problem, header};
use crate::support::topics::{create, name};

fn list(length: usize) -> String {
    format!("[{}]", vec!["1"; length].join(","))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expensive_filter_is_refused_or_leaves_a_dead_letter() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let (admin, topic) = (client.admin(), name("orders"));
    create(&client, &topic, 1, 1).await;
    let endpoint = Endpoint::accepting().await;
    let with_filter = |filter| subscription("billing", &topic, &endpoint, &[("filter", filter)]);

    phase("a filter that is expensive for any message is refused");
    let nested = format!("{}.all(x,", list(5)).repeat(10) + "true" + &")".repeat(10);
    let refused = admin.create_subscription(with_filter(&nested)).await;
    let refused = refused.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::ConfigInvalid);
    assert!(refused.to_string().contains("too expensive"), "{refused}");

    phase("a message for which it is too expensive becomes a dead letter, and the others arrive");
    let filter = format!("message.all(m,{0}.all(a,{0}.all(b,true)))", list(50));
    admin
        .create_subscription(with_filter(&filter))
        .await
        .unwrap();
    let record = |length| ProducerRecord::new(topic.clone(), list(length));
    publish(&client, vec![record(1_000), record(2), record(0)]).await;
    let is_done = |state: &SubscriptionState| state.lag_messages == 0;
    let letter = until("the dead letter is stored", TIMEOUT, async || {
        let is_delivered = endpoint.accepted().len() == 2;
        let letters = read(&client, &name("billing_errors")).await;
        letters.into_iter().next().filter(|_| is_delivered)
    });
    let reason = header(&letter.await, "dead-letter-reason").unwrap();
    assert!(reason.starts_with("the filter needs more than"), "{reason}");
    wait_for_state(&client, "billing", "done", is_done).await;
    assert!(!endpoint.accepted().contains_key(&list(1_000)));

    phase("a search names the record");
    let path = format!("/v1/topics/orders/search?filter={filter}");
    let response = get(&cluster.nodes()[0].http_address(), &path)
        .await
        .unwrap();
    assert_problem(&response, 400, "INVALID_ARGUMENT");
    assert!(response.text().contains("offset 0 of partition 0"));

    phase("a redrive with a simpler filter delivers it");
    let set = BTreeMap::from([("filter".to_owned(), "size(message) > 5".to_owned())]);
    let altered = admin
        .alter_subscription(&work("billing"), set, vec![])
        .await;
    altered.unwrap();
    let redrive = SubscriptionRequest::Redrive(RedriveOptions::default());
    handle(&client, "billing", redrive).await;
    until("the message arrives", TIMEOUT, async || {
        endpoint.accepted().contains_key(&list(1_000)).then_some(())
    })
    .await;
}
