//! Tracing single messages: `flotilla trace` and `/v1/trace`.

use std::time::Duration;

use flotilla_client::admin::{
    DeliveryState, MessagePosition, MessageSearch, MessageTrace, RedriveOptions,
    SubscriptionRequest, TimelineEventKind,
};
use flotilla_client::{Client, ErrorCode, Offset, ProducerRecord, Publication, TopicName};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use serde_json::Value;

use crate::push::delivery::{
    QUICK, TIMEOUT, delivering_node, handle, read, start_cluster, subscription, work,
};
use crate::security::access::Guarded;
use crate::support::interfaces::assert_problem;
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, create, name};

const ID: &str = "payment-17";

async fn publish(client: &Client, topic: &TopicName, id: &str) -> MessagePosition {
    let record = ProducerRecord::new(topic.clone(), "{\"amount\":17}");
    let mut published = client
        .publish(vec![Publication::new(record).message_id(id)])
        .await;
    let published = published.pop().unwrap().unwrap();
    let (partition, offset) = (published.partition, published.offset);
    MessagePosition::parse(&format!("{topic}/{partition}/{offset}")).unwrap()
}

fn search(id: &str) -> MessageSearch {
    MessageSearch {
        message_id: id.to_owned(),
        topic: None,
        age_max: Duration::from_secs(60 * 60),
        time_limit: TIMEOUT,
    }
}

/// Waits until the first subscription reports this state.
async fn wait_for(
    client: &Client,
    message: &MessagePosition,
    state: DeliveryState,
) -> MessageTrace {
    until(&format!("it is {}", state.as_str()), TIMEOUT, async || {
        let trace = client.admin().trace(message).await.ok()?;
        let reached = trace.subscriptions.first()?.trace.as_ref().ok()?.state;
        (reached == state).then_some(trace)
    })
    .await
}

/// Waits until everything that was recorded so far is stored.
async fn wait_until_recorded(client: &Client, topic: &TopicName) {
    let attempts = name("_flotilla.attempts");
    // The first append can have begun before this call.
    for round in 0..2 {
        let stored = read(client, &attempts).await.len();
        publish(client, topic, &format!("other {round}")).await;
        until("more steps are stored", TIMEOUT, async || {
            (read(client, &attempts).await.len() > stored).then_some(())
        })
        .await;
    }
}

/// The trace as the command line and HTTP return it.
async fn ask_both(cluster: &Cluster, words: &[&str], path: &str) -> (Value, Value) {
    let bootstrap = cluster.bootstrap_argument();
    let line = [&["trace"], words, &["-o", "json", &bootstrap]].concat();
    let told = flotilla(&line, "").await;
    assert_eq!(told.code, Some(0), "{}", told.stderr);
    let node = cluster.nodes().iter().find(|node| node.is_running());
    let address = node.unwrap().http_address();
    let response = ask(&address, &HttpRequest::get(path)).await.unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
    (serde_json::from_str(&told.stdout).unwrap(), response.json())
}

/// Goal: the trace of a message tells its whole story in order: it was refused twice, became a dead letter, and was redriven
/// and delivered by another node after the first one was killed.
#[tokio::test(flavor = "multi_thread")]
async fn trace_lists_all_steps_of_a_message() {
    let mut cluster = start_cluster(3).await;
    let client = cluster.client().await;
    let topic = name("payments");
    create(&client, &topic, 3, 3).await;
    let endpoint = Endpoint::start(|_| Reply::Status(500)).await;
    let config = [&QUICK[..], &[("max_attempts", "2")]].concat();
    let new = subscription("billing", &topic, &endpoint, &config);
    client.admin().create_subscription(new).await.unwrap();

    phase("the message is refused twice, and becomes a dead letter");
    let message = publish(&client, &topic, ID).await;
    wait_for(&client, &message, DeliveryState::DeadLettered).await;
    endpoint.decide(|_| Reply::Status(200));
    wait_until_recorded(&client, &topic).await;
    let first = delivering_node(&client, "billing").await;
    cluster.node_mut(first).kill();
    let client = cluster.client_after_failover().await;

    phase(format_args!(
        "node {first} was killed: another one redrives the message"
    ));
    let redrive = SubscriptionRequest::Redrive(RedriveOptions::default());
    handle(&client, "billing", redrive).await;
    let trace = wait_for(&client, &message, DeliveryState::Delivered).await;
    let timeline = trace.timeline();
    let story: Vec<_> = timeline
        .iter()
        .map(|event| (event.kind, event.attempt, event.status))
        .collect();
    use TimelineEventKind::{Attempt, DeadLettered, Published, Redriven};
    let expected = [
        (Published, None, None),
        (Attempt, Some(1), Some(500)),
        (Attempt, Some(2), Some(500)),
        (DeadLettered, None, None),
        (Redriven, None, None),
        (Attempt, Some(1), Some(200)),
    ];
    assert_eq!(story, expected, "{timeline:#?}");
    assert_eq!(timeline[1].node, Some(first));
    assert_ne!(timeline[5].node, Some(first));
    assert_eq!(timeline[1].detail, "answer 500");
    assert_eq!(timeline[3].detail, "the endpoint answered 500");
    let (dead_letters, _) = timeline[3].position.as_ref().unwrap();
    assert_eq!(dead_letters.topic, name("billing_errors"));
    assert_eq!(timeline[3].position, timeline[4].position);
    assert!(timeline[1..].is_sorted_by_key(|event| event.at));

    phase("it is found by its id and by its position, and also from its dead letter");
    let position = format!("{}/{}", message.source, message.offset);
    let (by_id, over_http) = ask_both(&cluster, &[ID], &format!("/v1/trace/{ID}")).await;
    assert_eq!(by_id["messages"], over_http["messages"]);
    assert_eq!(by_id["messages"].as_array().unwrap().len(), 1);
    assert_eq!(by_id["messages"][0]["message_id"], ID);
    assert_eq!(
        by_id["messages"][0]["timeline"][3]["event"],
        "dead-lettered"
    );
    let (by_position, over_http) =
        ask_both(&cluster, &[&position], &format!("/v1/trace/{position}")).await;
    assert_eq!(by_position["messages"], by_id["messages"]);
    assert_eq!(over_http["messages"], by_id["messages"]);
    let letter = timeline[3].position.clone().unwrap();
    let letter = format!("{}/{}", letter.0, letter.1);
    let (by_letter, _) = ask_both(&cluster, &[&letter], &format!("/v1/trace/{letter}")).await;
    assert_eq!(by_letter["messages"], by_id["messages"]);
}

/// Goal: messages that wait, that are not selected, that were deleted and that never existed can be told apart.
#[tokio::test(flavor = "multi_thread")]
async fn trace_explains_a_message_without_attempts() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("payments");
    create(&client, &topic, 1, 1).await;
    let endpoint = Endpoint::start(|_| Reply::Status(500)).await;
    let early = publish(&client, &topic, "early").await;
    let config = [("backoff_min_ms", "600000"), ("backoff_max_ms", "600000")];
    let config = [&config[..], &[("filter", "message.amount == 17")]].concat();
    let mut new = subscription("billing", &topic, &endpoint, &config);
    new.start = flotilla_client::admin::SubscriptionStart::Latest;
    let admin = client.admin();
    admin.create_subscription(new).await.unwrap();

    phase("older than the subscription, not selected, and waiting for a retry");
    wait_for(&client, &early, DeliveryState::NotSubscribed).await;
    let other = ProducerRecord::new(topic.clone(), "{\"amount\":18}");
    let other = client.publish(vec![Publication::new(other)]).await;
    assert_eq!(other[0].as_ref().unwrap().offset, Offset::new(1));
    let filtered = MessagePosition::parse("payments/0/1").unwrap();
    wait_for(&client, &filtered, DeliveryState::Filtered).await;
    let refused = publish(&client, &topic, ID).await;
    let waiting = until("it waits for a retry", TIMEOUT, async || {
        let trace = admin.trace(&refused).await.ok()?;
        let last = trace.timeline().pop()?;
        (last.kind == TimelineEventKind::NextAttempt).then_some(trace)
    })
    .await;
    let kinds: Vec<_> = waiting.timeline().iter().map(|event| event.kind).collect();
    use TimelineEventKind::{Attempt, NextAttempt, Published};
    assert_eq!(kinds, [Published, Attempt, NextAttempt]);

    phase("deleted by the topic");
    let end = Some(Offset::new(3));
    admin.delete_records(&topic, FIRST, end).await.unwrap();
    let trace = until("the message is deleted", TIMEOUT, async || {
        let trace = admin.trace(&refused).await.ok()?;
        trace.stored.is_none().then_some(trace)
    })
    .await;
    assert!(trace.remarks()[0].contains("has deleted the message"));
    let attempts = trace.timeline();
    assert_eq!(attempts[0].kind, Attempt, "the attempts are still known");

    phase("never published");
    let never = MessagePosition::parse("payments/0/3").unwrap();
    let error = admin.trace(&never).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::OffsetOutOfRange, "{error}");
    assert!(
        error.to_string().contains("no message payments/0/3 yet"),
        "{error}"
    );
    let found = admin.trace_by_id(&search("payment-18"), |_| {}).await;
    assert!(found.unwrap().messages.is_empty());
    let bootstrap = cluster.bootstrap_argument();
    let told = flotilla(&["trace", "payment-18", &bootstrap], "").await;
    assert_eq!(told.code, Some(4), "{}", told.stderr);
    assert!(
        told.stderr.contains("no message with the id payment-18"),
        "{}",
        told.stderr
    );
    let address = cluster.nodes()[0].http_address();
    let response = ask(&address, &HttpRequest::get("/v1/trace/x?hours=0")).await;
    assert_problem(&response.unwrap(), 400, "INVALID_ARGUMENT");
}

/// Goal: a caller sees only messages that it may read, and their attempts only if it may see the subscription.
#[tokio::test(flavor = "multi_thread")]
async fn trace_applies_access_rules() {
    let guarded = Guarded::start(1).await;
    let administrator = guarded.client(&guarded.administrator).await.unwrap();
    let (admin, topic) = (administrator.admin(), name("payments"));
    create(&administrator, &topic, 1, 1).await;
    let endpoint = Endpoint::accepting().await;
    let new = subscription("billing", &topic, &endpoint, &[("paused", "true")]);
    admin.create_subscription(new).await.unwrap();
    let message = publish(&administrator, &topic, ID).await;
    wait_for(&administrator, &message, DeliveryState::Waiting).await;

    phase("a caller without rights finds nothing");
    let key = admin.create_key_retrying("support").await.unwrap();
    let support = until("the key counts", TIMEOUT, async || {
        guarded.client(&key).await.ok()
    })
    .await;
    let refused = support.admin().trace(&message).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::PermissionDenied, "{refused}");
    let found = support
        .admin()
        .trace_by_id(&search(ID), |_| {})
        .await
        .unwrap();
    assert!(found.messages.is_empty());

    phase("with the right to read the topic, it finds the message, but no subscription");
    let rule = "key:support consume topic:payments".to_owned();
    admin.change_access_rules(vec![rule], vec![]).await.unwrap();
    let trace = until("the rule counts", TIMEOUT, async || {
        support.admin().trace(&message).await.ok()
    })
    .await;
    assert!(trace.subscriptions.is_empty());
    let (support_admin, billing) = (support.admin(), work("billing"));
    let hidden = support_admin.trace_delivery(&billing, &message).await;
    assert_eq!(hidden.unwrap_err().code(), ErrorCode::PermissionDenied);

    phase("with the right to see the subscription, it gets the state");
    let rule = "key:support describe group:billing".to_owned();
    admin.change_access_rules(vec![rule], vec![]).await.unwrap();
    wait_for(&support, &message, DeliveryState::Waiting).await;
}
