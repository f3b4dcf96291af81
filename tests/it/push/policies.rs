//! Push delivery: what subscriptions do with their messages by themselves.

use std::collections::BTreeMap;

use flotilla_client::admin::{
    RedriveOptions, SubscriptionPhase, SubscriptionRequest, SubscriptionState,
};
use flotilla_client::{Client, ErrorCode, ProducerRecord, TopicName};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Received, Reply};
use flotilla_harness::phase::phase;

use crate::push::delivery::{
    QUICK, TIMEOUT, describe, handle, publish, read, start_cluster, subscription, wait_for_state,
    work,
};
use crate::support::topics::{create, name};

async fn publish_text(client: &Client, topic: &TopicName, text: &str) {
    let record = ProducerRecord::new(topic.clone(), text.to_owned());
    publish(client, vec![record]).await;
}

async fn wait_for(endpoint: &Endpoint, text: &str) {
    until(&format!("{text} arrives"), TIMEOUT, async || {
        endpoint.accepted().contains_key(text).then_some(())
    })
    .await;
}

/// Goal: a subscription with a few messages keeps them while its endpoint is down. The attempts are too rare for a failure
/// rate.
#[tokio::test(flavor = "multi_thread")]
async fn a_quiet_subscription_keeps_its_messages_while_the_endpoint_is_down() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let endpoint = Endpoint::start(|_| Reply::Status(503)).await;
    // 10 attempts of each message, 18 attempts within 10 seconds.
    let delays = ["1200"; 9].join(",");
    let config = [("retry_delays_ms", delays.as_str())];
    let new = subscription("billing", &topic, &endpoint, &config);
    client.admin().create_subscription(new).await.unwrap();
    for text in ["first", "second"] {
        publish_text(&client, &topic, text).await;
    }
    let is_open = |state: &SubscriptionState| state.phase == SubscriptionPhase::BreakerOpen;
    wait_for_state(&client, "billing", "down", is_open).await;
    endpoint.decide(|_| Reply::Status(200));
    for text in ["first", "second"] {
        wait_for(&endpoint, text).await;
    }
    assert_eq!(read(&client, &name("billing_errors")).await, []);
}

/// Goal: a subscription pauses itself if no attempt succeeds for a long time, and says why, even after another node has
/// taken over. It keeps its messages, and `resume` delivers them. A message that always fails does not pause it while
/// others succeed.
#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_pauses_itself_when_its_endpoint_fails_persistently() {
    let mut cluster = start_cluster(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let broken = Endpoint::start(|_| Reply::Status(500)).await;
    let refuses_bad = |request: &Received| {
        let is_bad = request.body == b"bad";
        Reply::Status(if is_bad { 400 } else { 200 })
    };
    let picky = Endpoint::start(refuses_bad).await;
    let config = [("pause_after_ms", "4000"), ("max_attempts", "1000")];
    let config = [&QUICK[..], &config].concat();
    let admin = client.admin();
    for (subscriber, endpoint) in [("billing", &broken), ("audit", &picky)] {
        let new = subscription(subscriber, &topic, endpoint, &config);
        admin.create_subscription(new).await.unwrap();
    }

    phase("one endpoint fails, the other one refuses a single message");
    publish_text(&client, &topic, "bad").await;
    let described = until("billing is paused", TIMEOUT, async || {
        publish_text(&client, &topic, "good").await;
        let described = describe(&client, "billing").await;
        described.config.is_paused.then_some(described)
    })
    .await;
    assert_eq!(described.requests, BTreeMap::new());
    assert!(!describe(&client, "audit").await.config.is_paused);
    admin.delete_subscription(&work("audit")).await.unwrap();

    phase("it says why, also on the next node");
    let says_why = |state: &SubscriptionState| {
        state.phase == SubscriptionPhase::Paused
            && state.detail.contains("no attempt has succeeded since")
            && state.detail.contains("the endpoint answered 500")
            && state
                .detail
                .contains("flotilla subscription resume billing")
    };
    let state = wait_for_state(&client, "billing", "paused", says_why).await;
    cluster.node_mut(state.node).kill();
    let is_elsewhere = |next: &SubscriptionState| next.node != state.node && says_why(next);
    wait_for_state(&client, "billing", "paused elsewhere", is_elsewhere).await;

    phase("resumed: nothing is lost");
    broken.decide(|_| Reply::Status(200));
    let set = BTreeMap::from([("paused".to_owned(), "false".to_owned())]);
    let billing = work("billing");
    let resumed = admin.alter_subscription(&billing, set, vec![]).await;
    resumed.unwrap();
    for text in ["bad", "good"] {
        wait_for(&broken, text).await;
    }
    let is_well = |state: &SubscriptionState| {
        state.phase == SubscriptionPhase::Delivering && state.detail.is_empty()
    };
    wait_for_state(&client, "billing", "well", is_well).await;
    assert_eq!(read(&client, &name("billing_errors")).await, []);
}

/// Goal: a subscription with a filter receives only the messages that it selects, and counts the others as done. A changed
/// filter applies to the next messages. An invalid one is refused with its place, in all interfaces.
#[tokio::test(flavor = "multi_thread")]
async fn a_filter_selects_messages() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let endpoint = Endpoint::accepting().await;
    let admin = client.admin();

    phase("an invalid filter is refused");
    let with_filter = |filter| subscription("billing", &topic, &endpoint, &[("filter", filter)]);
    let refused = admin.create_subscription(with_filter("mesage.amount > 100"));
    let refused = refused.await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::ConfigInvalid);
    let message = refused.to_string();
    assert!(
        message.contains("column 1: there is no mesage"),
        "{message}"
    );

    phase("only large orders and those of a region arrive");
    let filter = "message.amount > 100 || headers.region == 'eu'";
    let created = admin.create_subscription(with_filter(filter)).await;
    assert_eq!(created.unwrap().config.filter.as_deref(), Some(filter));
    let large = format!(r#"{{"amount":500,"note":"{}"}}"#, "x".repeat(100_000));
    for text in [r#"{"amount":5}"#, "text", "{}", &large] {
        publish_text(&client, &topic, text).await;
    }
    let european = ProducerRecord::new(topic.clone(), "last").header("region", "eu");
    publish(&client, vec![european]).await;
    wait_for(&endpoint, "last").await;
    let is_done = |state: &SubscriptionState| state.lag_messages == 0;
    wait_for_state(&client, "billing", "done", is_done).await;
    let accepted = endpoint.accepted().into_keys();
    assert!(accepted.eq(["last".to_owned(), large]));

    phase("a changed filter");
    let alter = async |filter: &str| {
        let set = BTreeMap::from([("filter".to_owned(), filter.to_owned())]);
        admin
            .alter_subscription(&work("billing"), set, vec![])
            .await
    };
    assert!(alter("message.amount >").await.is_err());
    alter("message.amount == 5").await.unwrap();
    for text in [r#"{"amount":500}"#, r#"{"amount":5}"#] {
        publish_text(&client, &topic, text).await;
    }
    wait_for(&endpoint, r#"{"amount":5}"#).await;
    assert_eq!(endpoint.received_count(), 3);
}

/// Goal: a request is a valid CloudEvent if the subscription wants it, with the attributes that the publisher has set. The
/// other headers stay.
#[tokio::test(flavor = "multi_thread")]
async fn messages_arrive_as_cloud_events() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let endpoint = Endpoint::accepting().await;
    let config = [("format", "cloudevents")];
    let new = subscription("billing", &topic, &endpoint, &config);
    client.admin().create_subscription(new).await.unwrap();
    let record = ProducerRecord::new(topic.clone(), "{}")
        .key("customer 7")
        .header("message-id", "order-1")
        .header("ce_type", "com.example.order");
    publish(&client, vec![record]).await;
    wait_for(&endpoint, "{}").await;
    let event = &endpoint.received()[0];
    for (name, value) in [
        ("ce-id", "order-1"),
        ("ce-source", "/topics/orders"),
        ("ce-type", "com.example.order"),
        ("ce-specversion", "1.0"),
        ("ce-partitionkey", "customer%207"),
        ("ce-time", event.header("x-kb-publishtime")),
        ("content-type", "application/json"),
        ("x-kb-messageid", "order-1"),
    ] {
        assert_eq!(event.header(name), value, "{name}");
    }
    assert!(!event.headers.contains_key("ce_type"));
}

/// Goal: a test message shows how the endpoint responds. It is also sent by a paused subscription, and changes no progress.
#[tokio::test(flavor = "multi_thread")]
async fn a_test_message_shows_how_the_endpoint_responds() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let endpoint = Endpoint::start(|_| Reply::Status(418)).await;
    let config = [
        ("paused", "true"),
        ("signing_secrets", "env:FLOTILLA_SECRET_HOOK"),
    ];
    let new = subscription("billing", &topic, &endpoint, &config);
    let admin = client.admin();
    admin.create_subscription(new).await.unwrap();
    publish_text(&client, &topic, "waits").await;

    let refused = admin.test_subscription(&work("billing")).await.unwrap();
    assert_eq!((refused.status, refused.is_success()), (Some(418), false));
    assert_eq!(refused.detail, "answer 418");
    endpoint.decide(|_| Reply::Status(200));
    let accepted = admin.test_subscription(&work("billing")).await.unwrap();
    assert_eq!((accepted.status, accepted.is_success()), (Some(200), true));

    let received = endpoint.received();
    assert_eq!(received.len(), 2, "the message of the topic waits");
    for request in &received {
        assert_eq!(request.header("x-kb-test"), "true");
        assert_eq!(request.text(), r#"{"test":true}"#);
        assert!(request.headers.contains_key("webhook-signature"));
    }
    let is_behind = |state: &SubscriptionState| state.lag_messages == 1;
    wait_for_state(&client, "billing", "behind", is_behind).await;
    until("the requests are no longer listed", TIMEOUT, async || {
        let described = describe(&client, "billing").await;
        described.requests.is_empty().then_some(())
    })
    .await;
}

/// Goal: a dry run counts the messages that a redrive would deliver. Messages that fail after every redrive are left in the
/// dead-letter topic at some point, and only a forced redrive delivers them.
#[tokio::test(flavor = "multi_thread")]
async fn redrives_of_a_message_are_limited() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let refuses_bad = |request: &Received| {
        let is_bad = request.body.starts_with(b"bad");
        Reply::Status(if is_bad { 400 } else { 200 })
    };
    let endpoint = Endpoint::start(refuses_bad).await;
    let config = [("max_attempts", "1"), ("max_redrives", "2")];
    let new = subscription("billing", &topic, &endpoint, &config);
    let admin = client.admin();
    admin.create_subscription(new).await.unwrap();
    for text in ["bad 1", "bad 2", "good"] {
        publish_text(&client, &topic, text).await;
    }
    let dead_letters = name("billing_errors");
    let wait_for_letters = async |count| {
        until("they are dead letters", TIMEOUT, async || {
            (read(&client, &dead_letters).await.len() == count).then_some(())
        })
        .await;
    };
    let dry_run = async || {
        let name = work("billing");
        admin
            .dry_run_redrive(&name, RedriveOptions::default())
            .await
            .unwrap()
    };
    wait_for_letters(2).await;

    phase("two redrives");
    let all = SubscriptionRequest::Redrive(RedriveOptions::default());
    for count in [4, 6] {
        assert_eq!(dry_run().await, 2);
        handle(&client, "billing", all.clone()).await;
        wait_for_letters(count).await;
    }

    phase("the third one leaves the messages");
    let received = endpoint.received_count();
    handle(&client, "billing", all.clone()).await;
    let are_held = |state: &SubscriptionState| state.held_dead_letters == 2;
    wait_for_state(&client, "billing", "left with two", are_held).await;
    assert_eq!(dry_run().await, 0);
    handle(&client, "billing", all).await;
    assert_eq!(endpoint.received_count(), received);

    phase("one by force, and then the other one");
    endpoint.decide(|_| Reply::Status(200));
    for (messages_max, accepted_count) in [(Some(1), 2), (None, 3)] {
        handle(
            &client,
            "billing",
            SubscriptionRequest::Redrive(RedriveOptions {
                messages_max,
                is_forced: true,
                ..RedriveOptions::default()
            }),
        )
        .await;
        assert_eq!(endpoint.accepted().len(), accepted_count);
    }
    assert_eq!(endpoint.received_count(), received + 2);
    assert_eq!(read(&client, &dead_letters).await.len(), 6);
}
