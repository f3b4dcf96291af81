//! Scheduled messages by message id and key: order, search, cancellation, and the redrive of failed ones.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::{
    Client, ClientConfig, ErrorCode, NewTopic, NodeId, ProducerRecord, Publication,
    ScheduledFilter, Timestamp, TopicName,
};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{self, HttpRequest, HttpResponse};
use flotilla_harness::phase::phase;
use futures::future::join_all;

use crate::push::delivery::{TIMEOUT, read, text};
use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::name;

const HOUR: Duration = Duration::from_secs(3_600);

/// Goal: the key and the message id mean the same as in a message that is published immediately, and both find and cancel a
/// message, whichever nodes lead the partitions.
#[tokio::test(flavor = "multi_thread")]
async fn keys_and_message_ids_control_scheduled_messages() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("reminders");
    create_without_delay(&client, &topic).await;
    Box::pin(reuse_canceled_ids(&client, &topic)).await;
    Box::pin(keep_the_order_of_a_key(&client, &topic)).await;
    Box::pin(use_the_headers_of_publish(&cluster)).await;
    Box::pin(retry_after_a_cancellation(&cluster, &client)).await;
}

/// Goal: after a restart, the scheduler finds the messages, and knows which ones were canceled.
#[tokio::test(flavor = "multi_thread")]
async fn searches_and_cancellations_survive_a_restart() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let topic = name("reminders");
    create_without_delay(&client, &topic).await;
    let sent = (0..12).map(|nth| client.publish_after(keyed(&topic, "many", nth), HOUR));
    let sent = join_all(sent).await.into_iter();
    let mut ids: Vec<_> = sent.map(|sent| sent.unwrap().message.id).collect();
    client
        .admin()
        .cancel_scheduled(&ids.remove(0))
        .await
        .unwrap();
    cluster.node_mut(NodeId::new(1)).stop().await;
    cluster.start_all().await;
    let client = cluster.client().await;
    let again = client.publish_after(keyed(&topic, "other", 0), HOUR).await;
    assert!(!again.unwrap().duplicate);
    let (admin, filter) = (client.admin(), ScheduledFilter::default().key("many"));
    let (mut found, mut next) = (Vec::new(), None::<String>);
    loop {
        let page = admin
            .find_scheduled(&filter, 5, next.as_deref())
            .await
            .unwrap();
        assert_eq!(page.waiting, 11);
        found.extend(page.messages.into_iter().map(|one| one.message.id));
        next = page.next_page;
        if next.is_none() {
            break;
        }
    }
    found.sort();
    ids.sort();
    assert_eq!(found, ids);

    phase("the command line cancels by key");
    let bootstrap = cluster.bootstrap_argument();
    let cancel = [
        "scheduled",
        "cancel",
        "--topic=reminders",
        "--key=many",
        &bootstrap,
    ];
    assert_eq!(flotilla(&cancel, "").await.stdout.lines().count(), 11);
    assert_ne!(flotilla(&cancel, "").await.code, Some(0));
    let listed = flotilla(&["scheduled", "list", "--key=other", &bootstrap], "").await;
    assert!(listed.stdout.contains("id-0"), "{}", listed.stdout);
}

async fn reuse_canceled_ids(client: &Client, topic: &TopicName) {
    phase("the id of a canceled message can be used again, with any key");
    let (admin, mut previous) = (client.admin(), None);
    let filter = ScheduledFilter::of_topic(topic.clone()).message_id("id-100");
    for key in ["a", "b", "c", "c"] {
        let first = client
            .publish_after(keyed(topic, key, 100), HOUR)
            .await
            .unwrap();
        assert!(!first.duplicate && previous.as_ref() != Some(&first.message.id));
        let repeated = client
            .publish_after(keyed(topic, "d", 100), HOUR * 2)
            .await
            .unwrap();
        assert_eq!(
            (repeated.duplicate, &repeated.message),
            (true, &first.message)
        );
        let canceled = admin.cancel_matching_scheduled(&filter).await.unwrap();
        assert_eq!(canceled.scheduled_ids, [first.message.id.as_str()]);
        previous = Some(first.message.id);
    }
    let error = admin.cancel_matching_scheduled(&filter).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::UnknownScheduledMessage);
}

async fn keep_the_order_of_a_key(client: &Client, topic: &TopicName) {
    phase("messages with one key are published in the order of their due times");
    // All of them must be stored before the first one is due. A busy machine gets more time.
    let clock = ClientConfig::new([""]).clock;
    let mut lead_ms = 700;
    let (key, first) = loop {
        let key = format!("order-{lead_ms}");
        let now = clock();
        let at = |step: i64| Timestamp::from_millis(now.as_millis() + lead_ms + step);
        let message = |step: i64| keyed(topic, &key, lead_ms + step);
        let sent = (0..24)
            .rev()
            .map(|step| client.publish_at(message(step), at(step)));
        let sent = join_all(sent).await;
        if sent.iter().all(Result::is_ok) && clock() < at(-200) {
            break (key, lead_ms);
        }
        lead_ms *= 2;
        assert!(lead_ms < 60_000, "{sent:?}");
    };
    let published = until("the messages are published", TIMEOUT, async || {
        let mut records = read(client, topic).await;
        records.retain(|record| record.key.as_deref() == Some(key.as_bytes()));
        (records.len() == 24).then_some(records)
    })
    .await;
    let expected: Vec<_> = (first..first + 24).map(|nth| nth.to_string()).collect();
    assert_eq!(published.iter().map(text).collect::<Vec<_>>(), expected);

    phase("the id of a published message stays in use");
    let repeated = client
        .publish_after(keyed(topic, &key, first), HOUR)
        .await
        .unwrap();
    assert!(repeated.duplicate && repeated.message.due <= published[0].timestamp);
}

async fn use_the_headers_of_publish(cluster: &Cluster) {
    phase("an idempotency key belongs to one body, and a delay is never ignored");
    let address = cluster.nodes()[1].http_address();
    let post = async |path: &str, body: &str| {
        let request = HttpRequest::post(path, body).header("Idempotency-Key", "visit-7");
        let request = request.header("X-KB-ScheduledMinutes", "10");
        http::ask(&address, &request).await.unwrap()
    };
    for (path, body, status) in [
        ("/scheduled/reminders", "noon", 200),
        ("/scheduled/reminders", "noon", 200),
        ("/scheduled/reminders", "morning", 422),
        ("/publish/reminders", "noon", 400),
        (
            "/v1/topics/reminders/records",
            r#"{"records":[{"value":"noon"}]}"#,
            400,
        ),
    ] {
        let response = post(path, body).await;
        assert_eq!(response.status, status, "{path}: {}", response.text());
    }
    let listed = http::get(&address, "/v1/scheduled?message_id=visit-7").await;
    assert_eq!(
        listed.unwrap().json()["messages"][0]["message_id"],
        "visit-7"
    );
    let cancel = HttpRequest::new("DELETE", "/v1/scheduled?topic=reminders&message_id=visit-7");
    assert_eq!(http::ask(&address, &cancel).await.unwrap().status, 200);
    assert_eq!(
        post("/scheduled/reminders", "morning").await.json()["duplicate"],
        false
    );
}

async fn retry_after_a_cancellation(cluster: &Cluster, client: &Client) {
    phase("a retry does not undo a cancellation, but a new call does");
    let post = async |node: usize, key: &str, call_id: &str| {
        let request = HttpRequest::post("/scheduled/reminders", "noon")
            .header("X-KB-ScheduledMinutes", "10")
            .header("X-KB-MessageID", format!("retried-{key}"))
            .header("Flotilla-Key", key)
            .header("Flotilla-Call-ID", call_id);
        let address = cluster.nodes()[node].http_address();
        http::ask(&address, &request).await.unwrap().json()
    };
    let admin = client.admin();
    for key in ["x", "y"] {
        let first = post(0, key, "one").await;
        let id = first["scheduled_id"].as_str().unwrap();
        admin.cancel_scheduled(id).await.unwrap();
        assert_eq!(post(1, key, "one").await, first);
        let filter = ScheduledFilter::default().key(key);
        let found = admin.find_scheduled(&filter, 1, None).await.unwrap();
        assert_eq!(found.waiting, 0);
        assert_eq!(post(2, key, "two").await["duplicate"], false);
    }
}

/// Goal: a team lists and redrives its own failed messages, once, and learns nothing about those of another team.
#[tokio::test(flavor = "multi_thread")]
async fn teams_redrive_only_their_own_failed_messages() {
    let guarded = Guarded::start(1).await;
    let root = guarded.client(&guarded.administrator).await.unwrap();
    let (admin, mut keys) = (root.admin(), BTreeMap::new());
    for (team, right) in [
        ("shop", "all topic:shop"),
        ("bank", "publish topic:bank"),
        ("viewer", "describe topic:*"),
    ] {
        let rules = vec![format!("key:{team} {right}")];
        admin.change_access_rules(rules, Vec::new()).await.unwrap();
        keys.insert(team, admin.create_key_retrying(team).await.unwrap());
    }
    let address = guarded.cluster.nodes()[0].http_address();
    let ask = async |team: &str, request: HttpRequest| -> HttpResponse {
        let request = request.header("Authorization", format!("Bearer {}", keys[team]));
        http::ask(&address, &request).await.unwrap()
    };
    let failed = async |team: &str| {
        ask(team, HttpRequest::get("/v1/scheduled/failed"))
            .await
            .json()
    };
    let redrive = async |team: &str| {
        ask(team, HttpRequest::post("/v1/scheduled/redrive", ""))
            .await
            .json()
    };

    phase("both topics are deleted before their messages are due");
    for topic in ["bank", "shop"].map(name) {
        create_without_delay(&root, &topic).await;
        let team = guarded.client(&keys[topic.as_str()]).await.unwrap();
        team.publish_after(keyed(&topic, "private", 0), HOUR)
            .await
            .unwrap();
        let soon = team.publish_after(keyed(&topic, "private", 1), Duration::from_millis(1_500));
        soon.await.unwrap();
        admin.delete_topic(&topic).await.unwrap();
    }
    for team in ["bank", "shop"] {
        let listed = until("the message has failed", TIMEOUT, async || {
            failed(team).await["messages"]
                .as_array()
                .filter(|list| !list.is_empty())
                .cloned()
        })
        .await;
        assert_eq!((listed.len(), listed[0]["topic"].as_str()), (1, Some(team)));
        assert_eq!(
            listed[0]["value"].is_null(),
            team == "bank",
            "a payload needs consume"
        );
    }

    phase("the right to describe shows no keys, and nothing of a deleted topic");
    assert!(failed("viewer").await["messages"][0].is_null());
    create_without_delay(&root, &name("news")).await;
    let news = root.publish_after(keyed(&name("news"), "private", 0), HOUR);
    news.await.unwrap();
    let listed = ask("viewer", HttpRequest::get("/v1/scheduled"))
        .await
        .text();
    assert!(
        listed.contains("news") && !listed.contains("private") && !listed.contains("shop"),
        "{listed}"
    );
    let searched = ask("viewer", HttpRequest::get("/v1/scheduled?key=private")).await;
    assert_eq!(searched.json()["waiting"], 0);

    phase("a redrive publishes what the topic accepts, once");
    assert_eq!(redrive("shop").await["refused"], 1);
    for topic in ["bank", "shop"].map(name) {
        create_without_delay(&root, &topic).await;
    }
    let options = ["scheduled", "redrive", "--token", &guarded.administrator];
    let foreign = flotilla(
        &[&options[..], &[&guarded.cluster.bootstrap_argument()]].concat(),
        "",
    )
    .await;
    assert!(foreign.stderr.contains("by another caller"), "{foreign:?}");
    assert_eq!(redrive("shop").await["published"], 1);
    assert_eq!(redrive("shop").await["published"], 0);
    assert!(failed("shop").await["messages"][0].is_null());
    assert_eq!(
        read(&root, &name("shop"))
            .await
            .iter()
            .map(text)
            .collect::<Vec<_>>(),
        ["1"]
    );
    assert_eq!(read(&root, &name("bank")).await, []);

    phase("a team discards and cancels only its own messages");
    let id = failed("bank").await["messages"][0]["scheduled_id"].clone();
    let discard = format!("/v1/scheduled/failed?scheduled_id={}", id.as_str().unwrap());
    let cancel = "/v1/scheduled?topic=bank&all=true";
    for (team, discarded, status) in [("shop", 0, 403), ("bank", 1, 200)] {
        let response = ask(team, HttpRequest::new("DELETE", &discard)).await;
        assert_eq!(response.json()["discarded"], discarded);
        let response = ask(team, HttpRequest::new("DELETE", cancel)).await;
        assert_eq!(response.status, status);
    }
    assert_eq!(read(&root, &name("scheduled_errors")).await, []);
    assert_eq!(admin.list_scheduled(None, 1).await.unwrap().waiting, 2);
}

async fn create_without_delay(client: &Client, topic: &TopicName) {
    let new = NewTopic::new(topic.clone()).config("scheduled_delay_min_ms", "0");
    client.admin().create_topic_retrying(new).await.unwrap();
}

/// The number is the value, and determines the message id.
fn keyed(topic: &TopicName, key: &str, number: i64) -> Publication {
    let mut record = ProducerRecord::new(topic.clone(), number.to_string());
    record.key = Some(key.to_owned().into());
    Publication::new(record).message_id(format!("id-{number}"))
}
