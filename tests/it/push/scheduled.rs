//! Scheduled messages: each is published once, when it is due.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::{
    Client, ConsumerRecord, ErrorCode, NewTopic, ProducerRecord, Publication, Scheduled, Timestamp,
    TopicName,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::http::{self, HttpRequest};
use flotilla_harness::phase::phase;
use futures::StreamExt;

use crate::push::delivery::{TIMEOUT, read, text};
use crate::support::retries::AdminRetries;
use crate::support::topics::{create, name};

fn message(topic: &TopicName, text: impl Into<String>) -> Publication {
    Publication::new(ProducerRecord::new(topic.clone(), text.into()))
}

async fn create_without_delay(client: &Client, topic: &TopicName, partitions: u32) {
    let new = NewTopic::new(topic.clone()).partitions(partitions);
    let new = new.config("scheduled_delay_min_ms", "0");
    client.admin().create_topic_retrying(new).await.unwrap();
}

async fn schedule(client: &Client, message: Publication, delay_ms: u64) -> Scheduled {
    let delay = Duration::from_millis(delay_ms);
    client.publish_after(message, delay).await.unwrap()
}

async fn wait_for(client: &Client, topic: &TopicName, count: usize) -> Vec<ConsumerRecord> {
    until(
        &format!("{count} messages are published"),
        TIMEOUT,
        async || {
            let records = read(client, topic).await;
            (records.len() >= count).then_some(records)
        },
    )
    .await
}

fn refusal<T: std::fmt::Debug>(
    result: Result<T, flotilla_client::ClientError>,
) -> (ErrorCode, String) {
    let error = result.unwrap_err();
    (error.code(), error.to_string())
}

/// Goal: a scheduled message arrives when it is due, and not earlier. Until then it is listed and can be canceled.
#[tokio::test(flavor = "multi_thread")]
async fn a_scheduled_message_is_published_once_when_it_is_due() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let (topic, admin) = (name("reminders"), client.admin());
    create_without_delay(&client, &topic, 3).await;

    phase("nothing is scheduled yet");
    let listed = admin.list_scheduled(None, 10).await.unwrap();
    assert_eq!((listed.messages.len(), listed.waiting), (0, 0));
    let (code, _) = refusal(admin.cancel_scheduled("0-0").await);
    assert_eq!(code, ErrorCode::UnknownScheduledMessage);

    phase("schedule, list and cancel");
    let soon = schedule(&client, message(&topic, "soon"), 1_500).await;
    let canceled = schedule(&client, message(&topic, "canceled"), 2_000).await;
    let late = schedule(&client, message(&topic, "late"), 3_600_000).await;
    let retried = message(&topic, "retried").message_id("reminder-1");
    let first = schedule(&client, retried.clone(), 1_500).await;
    let second = schedule(&client, retried, 1_500).await;
    assert_eq!((first.duplicate, second.duplicate), (false, true));
    assert_eq!(first.message, second.message);
    let listed = admin.list_scheduled(Some(&topic), 10).await.unwrap();
    let ids: Vec<_> = listed.messages.iter().map(|message| &message.id).collect();
    assert_eq!(listed.waiting, 4, "{listed:?}");
    assert_eq!(ids.last(), Some(&&late.message.id));
    admin.cancel_scheduled(&canceled.message.id).await.unwrap();
    // A client may repeat the request if it has got no response.
    admin.cancel_scheduled(&canceled.message.id).await.unwrap();
    let listed = admin.list_scheduled(Some(&topic), 10).await.unwrap();
    assert_eq!(listed.waiting, 3, "{listed:?}");

    phase("the messages arrive");
    let arrived = wait_for(&client, &topic, 2).await;
    for record in &arrived {
        let due = if text(record) == "soon" {
            &soon
        } else {
            &first
        };
        assert!(
            record.timestamp >= due.message.due,
            "{record:?} is too early"
        );
        let mut headers = record.headers.iter();
        assert!(headers.any(|header| header.key == "scheduled-id"));
    }
    let (code, _) = refusal(admin.cancel_scheduled(&soon.message.id).await);
    assert_eq!(code, ErrorCode::UnknownScheduledMessage);

    phase("a topic that was deleted refuses its messages, and they become dead letters");
    let lost = name("lost");
    create_without_delay(&client, &lost, 1).await;
    schedule(&client, message(&lost, "homeless"), 1_000).await;
    admin.delete_topic(&lost).await.unwrap();
    let letters = until("the message is a dead letter", TIMEOUT, async || {
        admin.describe_topic(&name("scheduled_errors")).await.ok()?;
        let letters = read(&client, &name("scheduled_errors")).await;
        (!letters.is_empty()).then_some(letters)
    })
    .await;
    assert_eq!(letters.iter().map(text).collect::<Vec<_>>(), ["homeless"]);

    phase("after a restart, the last message is still waiting");
    let mut cluster = cluster;
    cluster.kill_all();
    cluster.start_all().await;
    let client = cluster.client().await;
    let listed = client.admin().list_scheduled(None, 10).await.unwrap();
    assert_eq!(listed.messages, [late.message]);
    let texts: Vec<_> = read(&client, &topic).await.iter().map(text).collect();
    assert_eq!(texts.len(), 2, "{texts:?}");
}

/// Goal: a message that cannot be scheduled is refused with the reason, and nothing is stored.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_schedules_are_refused() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let hour = Duration::from_secs(3_600);

    let soon = client
        .publish_after(message(&topic, "a"), Duration::from_secs(240))
        .await;
    let (code, text) = refusal(soon);
    assert_eq!(code, ErrorCode::InvalidArgument);
    assert!(text.contains("scheduled_delay_min_ms"), "{text}");
    let past = Timestamp::from_millis(1_000);
    let (code, _) = refusal(client.publish_at(message(&topic, "a"), past).await);
    assert_eq!(code, ErrorCode::InvalidArgument);
    let (code, _) = refusal(
        client
            .publish_after(message(&topic, "a"), hour * 24 * 400)
            .await,
    );
    assert_eq!(code, ErrorCode::InvalidArgument);
    let large = message(&topic, "a".repeat(70_000));
    let (code, _) = refusal(client.publish_after(large, hour).await);
    assert_eq!(code, ErrorCode::BatchTooLarge);
    let unknown = message(&name("unknown"), "a");
    let (code, _) = refusal(client.publish_after(unknown, hour).await);
    assert_eq!(code, ErrorCode::UnknownTopic);
    assert_eq!(
        client
            .admin()
            .list_scheduled(None, 10)
            .await
            .unwrap()
            .waiting,
        0
    );
    client
        .publish_after(message(&topic, "a"), hour)
        .await
        .unwrap();
    assert_eq!(
        client
            .admin()
            .list_scheduled(None, 10)
            .await
            .unwrap()
            .waiting,
        1
    );
}

/// Goal: messages are due while one node after the other is killed. Each is published exactly once, and none too early.
#[tokio::test(flavor = "multi_thread")]
async fn killed_nodes_neither_lose_nor_repeat_scheduled_messages() {
    const COUNT: usize = 3_000;
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("reminders");
    create_without_delay(&client, &topic, 4).await;

    phase("schedule");
    let publish = |number: usize| {
        let message = message(&topic, format!("message {number}"));
        let message = message.message_id(format!("id {number}"));
        let client = client.clone();
        async move {
            let delay_ms = 8_000 + number as u64 * 4;
            (
                number,
                schedule(&client, message, delay_ms).await.message.due,
            )
        }
    };
    let scheduled = futures::stream::iter((0..COUNT).map(publish));
    let due: BTreeMap<_, _> = scheduled.buffer_unordered(64).collect().await;

    for node in [1, 2, 3] {
        phase(format!("node {node} is killed"));
        let count = COUNT * node / 5;
        wait_for(&client, &topic, count).await;
        let node = cluster.node_mut(flotilla_client::NodeId::new(node as u64));
        node.kill();
        wait_for(&client, &topic, count + COUNT / 10).await;
        node.start();
        node.wait_ready(TIMEOUT).await;
    }

    phase("every message is there once");
    let mut arrived = BTreeMap::new();
    for record in wait_for(&client, &topic, COUNT).await {
        let number: usize = text(&record)["message ".len()..].parse().unwrap();
        assert!(record.timestamp >= due[&number], "{record:?} is too early");
        *arrived.entry(number).or_insert(0) += 1;
    }
    assert_eq!(arrived.len(), COUNT);
    let repeated: Vec<_> = arrived.iter().filter(|(_, count)| **count > 1).collect();
    assert_eq!(repeated, [], "published more than once");
    until("nothing is waiting", TIMEOUT, async || {
        let listed = client.admin().list_scheduled(None, 1).await.ok()?;
        (listed.waiting == 0).then_some(())
    })
    .await;
}

/// Goal: the requests of KBroker work, and each error says what to do.
#[tokio::test(flavor = "multi_thread")]
async fn messages_are_scheduled_over_http() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    let address = cluster.nodes()[0].http_address();
    let post = async |headers: &[(&str, &str)]| {
        let mut request = HttpRequest::post("/scheduled/orders", r#"{"order_id":101}"#);
        for (name, value) in headers {
            request = request.header(name, *value);
        }
        http::ask(&address, &request).await.unwrap()
    };
    for (headers, expected) in [
        (&[][..], "does not say when"),
        (&[("X-KB-ScheduledMinutes", "4")], "scheduled_delay_min_ms"),
        (&[("X-KB-ScheduledMinutes", "soon")], "whole number"),
        (&[("X-KB-ScheduledMinutes", "-10")], "whole number"),
        (&[("X-KB-ScheduledMinutes", "900000")], "366 days"),
        (&[("Flotilla-Scheduled-At", "tomorrow")], "not a time"),
        (&[("Flotilla-Scheduled-After", "soon")], "Scheduled-After"),
        (&[("Flotilla-Scheduled-After", "400d")], "366 days"),
    ] {
        let response = post(headers).await;
        let detail = response.json()["detail"].to_string();
        assert_eq!(response.status, 400, "{headers:?}: {detail}");
        assert!(detail.contains(expected), "{headers:?}: {detail}");
    }
    let response = post(&[
        ("X-KB-ScheduledMinutes", "10"),
        ("X-KB-MessageID", "order-101"),
    ])
    .await;
    assert_eq!(
        (response.status, &response.json()["id"]),
        (200, &"order-101".into())
    );
    let id = response.json()["scheduled_id"].as_str().unwrap().to_owned();
    let listed = http::get(&address, "/v1/scheduled?topic=orders")
        .await
        .unwrap()
        .json();
    assert_eq!(listed["waiting"], 1);
    assert_eq!(listed["messages"][0]["scheduled_id"], id.as_str());
    let delete = HttpRequest::new("DELETE", format!("/v1/scheduled/{id}"));
    assert_eq!(http::ask(&address, &delete).await.unwrap().status, 204);
    let unknown = HttpRequest::new("DELETE", "/v1/scheduled/1-99999");
    assert_eq!(http::ask(&address, &unknown).await.unwrap().status, 404);
    let listed = http::get(&address, "/v1/scheduled").await.unwrap().json();
    assert_eq!(listed["waiting"], 0);
}
