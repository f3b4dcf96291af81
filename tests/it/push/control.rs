//! Push delivery: what operators do with subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_client::admin::{
    RedriveOptions, SubscriptionPhase, SubscriptionRequest, SubscriptionStart, SubscriptionState,
};
use flotilla_client::{Client, ErrorCode, NewTopic, Offset, ProducerRecord, Timestamp, TopicName};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Received, Reply};
use flotilla_harness::phase::phase;

use crate::push::delivery::{
    QUICK, TIMEOUT, handle, publish, read, start_cluster, subscription, text, wait_for_state, work,
};
use crate::support::topics::{FIRST, create, name};

async fn publish_texts(client: &Client, topic: &TopicName, texts: &[String]) {
    let records = texts.iter();
    let records = records.map(|text| ProducerRecord::new(topic.clone(), text.clone()));
    publish(client, records.collect()).await;
}

fn texts(word: &str, count: usize) -> Vec<String> {
    (0..count)
        .map(|number| format!("{word} {number}"))
        .collect()
}

/// Waits until each text was accepted at least `times` times.
async fn wait_for(endpoint: &Endpoint, texts: &[String], times: usize) {
    until(&format!("{} arrive", texts[0]), TIMEOUT, async || {
        let accepted = endpoint.accepted();
        let arrived = |text| accepted.get(text).is_some_and(|count| *count >= times);
        texts.iter().all(arrived).then_some(())
    })
    .await;
}

async fn alter(client: &Client, name: &str, key: &str, value: &str) {
    let set = BTreeMap::from([(key.to_owned(), value.to_owned())]);
    let (admin, name) = (client.admin(), work(name));
    admin.alter_subscription(&name, set, vec![]).await.unwrap();
}

/// Goal: a paused subscription receives nothing and reports its lag. A rewind goes back to a time or an offset, and
/// never skips undelivered messages. Messages of a paused subscription are stored as dead letters before they expire.
#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_is_paused_resumed_rewound_and_altered() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let (topic, endpoint) = (name("orders"), Endpoint::accepting().await);
    let admin = client.admin();
    create(&client, &topic, 1, 1).await;

    phase("messages of a paused subscription are about to expire");
    let short = name("short");
    let new = NewTopic::new(short.clone()).config("retention_ms", "17000");
    admin.create_topic(new).await.unwrap();
    let config = [&QUICK[..], &[("paused", "true")]].concat();
    let unused = Endpoint::accepting().await;
    let new = subscription("late", &short, &unused, &config);
    admin.create_subscription(new).await.unwrap();
    let expiring = texts("expiring", 20);
    publish_texts(&client, &short, &expiring).await;

    phase("pause: nothing arrives, and the lag is known");
    let new = subscription("billing", &topic, &endpoint, &QUICK);
    admin.create_subscription(new).await.unwrap();
    let early = texts("early", 20);
    publish_texts(&client, &topic, &early).await;
    wait_for(&endpoint, &early, 1).await;
    let is_done = |state: &SubscriptionState| state.lag_messages == 0;
    wait_for_state(&client, "billing", "done", is_done).await;
    alter(&client, "billing", "paused", "true").await;
    let is_paused = |phase| phase == SubscriptionPhase::Paused;
    wait_for_state(&client, "billing", "paused", |state| is_paused(state.phase)).await;
    let late = texts("late", 10);
    publish_texts(&client, &topic, &late).await;
    let state = wait_for_state(&client, "billing", "behind", |state| {
        state.lag_messages == 10
    })
    .await;
    assert!(is_paused(state.phase) && !state.lag.is_zero(), "{state:?}");
    assert_eq!(endpoint.received_count(), early.len());

    phase("a rewind to a later place skips nothing");
    let stored = read(&client, &topic).await;
    let last = stored.last().unwrap().timestamp;
    handle(&client, "billing", SubscriptionRequest::RewindToTime(last)).await;
    let end = [(FIRST, Offset::new(29))].into();
    handle(
        &client,
        "billing",
        SubscriptionRequest::RewindToOffsets(end),
    )
    .await;
    alter(&client, "billing", "paused", "false").await;
    wait_for(&endpoint, &late, 1).await;
    assert_eq!(endpoint.received_count(), 30);

    phase("a rewind to an offset, and to a time");
    let back = [(FIRST, Offset::new(25))].into();
    handle(
        &client,
        "billing",
        SubscriptionRequest::RewindToOffsets(back),
    )
    .await;
    wait_for(&endpoint, &late[5..], 2).await;
    wait_for_state(&client, "billing", "done", is_done).await;
    assert_eq!(endpoint.received_count(), 35);
    let at = stored[20].timestamp;
    handle(&client, "billing", SubscriptionRequest::RewindToTime(at)).await;
    wait_for(&endpoint, &late[..5], 2).await;
    wait_for(&endpoint, &late[5..], 3).await;

    phase("another endpoint");
    let other = Endpoint::accepting().await;
    alter(&client, "billing", "endpoint", other.url()).await;
    let moved = texts("moved", 5);
    publish_texts(&client, &topic, &moved).await;
    wait_for(&other, &moved, 1).await;
    assert_eq!(endpoint.received_count(), 45);

    phase("the messages of paused subscriptions are kept, even if they are older than these");
    let new = subscription("later", &short, &unused, &config);
    admin.create_subscription(new).await.unwrap();
    let mut letters = Vec::new();
    for dead_letters in ["late_errors", "later_errors"] {
        letters = until("they are dead letters", TIMEOUT, async || {
            let letters = read(&client, &name(dead_letters)).await;
            (letters.len() >= expiring.len()).then_some(letters)
        })
        .await;
        let kept: BTreeSet<_> = letters.iter().map(text).collect();
        assert_eq!(kept, expiring.iter().cloned().collect());
        assert_eq!((letters.len(), unused.received_count()), (20, 0));
    }
    let says = |letter: &flotilla_client::ConsumerRecord| {
        let mut headers = letter.headers.iter();
        let reason = headers.find(|header| header.key == "dead-letter-reason");
        String::from_utf8_lossy(reason.unwrap().value.as_ref().unwrap()).into_owned()
    };
    assert!(says(&letters[0]).starts_with("expired"));
}

/// Goal: a subscription or topic that is deleted and created again does not inherit the earlier progress.
#[tokio::test(flavor = "multi_thread")]
async fn progress_ends_with_the_subscription_and_with_the_topic() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let (topic, endpoint) = (name("orders"), Endpoint::accepting().await);
    let admin = client.admin();
    create(&client, &topic, 1, 1).await;
    let new = subscription("billing", &topic, &endpoint, &QUICK);
    admin.create_subscription(new.clone()).await.unwrap();
    let first = texts("first", 50);
    publish_texts(&client, &topic, &first).await;
    wait_for(&endpoint, &first, 1).await;

    phase("the subscription is created again, from the beginning");
    admin.delete_subscription(&work("billing")).await.unwrap();
    admin.create_subscription(new.clone()).await.unwrap();
    wait_for(&endpoint, &first, 2).await;

    phase("the topic is created again, and is longer than before");
    admin.delete_topic(&topic).await.unwrap();
    create(&client, &topic, 1, 1).await;
    let second = texts("second", 80);
    publish_texts(&client, &topic, &second).await;
    wait_for(&endpoint, &second, 1).await;

    phase("deleted: nothing arrives any more");
    admin.delete_subscription(&work("billing")).await.unwrap();
    let latest = Endpoint::accepting().await;
    let mut new = subscription("latest", &topic, &latest, &QUICK);
    new.start = SubscriptionStart::Latest;
    admin.create_subscription(new).await.unwrap();
    let received = endpoint.received_count();
    let third = texts("third", 5);
    publish_texts(&client, &topic, &third).await;
    wait_for(&latest, &third, 1).await;
    assert_eq!(latest.received_count(), third.len());
    assert_eq!(endpoint.received_count(), received);
}

/// Goal: no message is sent while its signing secret is missing. Messages that are deleted before their delivery block
/// neither other messages with the same key nor a redrive.
#[tokio::test(flavor = "multi_thread")]
async fn subscription_recovers_from_a_missing_secret_or_message() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let (topic, endpoint) = (
        name("orders"),
        Endpoint::start(|_| Reply::Status(500)).await,
    );
    let admin = client.admin();
    create(&client, &topic, 1, 1).await;
    let directory = cluster.nodes()[0].data_dir().join("secrets");
    std::fs::create_dir(&directory).unwrap();
    let secret = directory.join("billing");
    let config = [
        ("signing_secrets", "file:billing"),
        ("max_attempts", "1000"),
    ];
    let config = [&QUICK[..], &config].concat();

    phase("the secret is missing");
    let new = subscription("billing", &topic, &endpoint, &config);
    admin.create_subscription(new).await.unwrap();
    let keyed = |text: &String| ProducerRecord::new(topic.clone(), text.clone()).key("one");
    let early = texts("early", 5);
    publish(&client, early.iter().map(keyed).collect()).await;
    let is_behind = |state: &SubscriptionState| {
        state.phase == SubscriptionPhase::Failing && state.lag_messages == 5
    };
    let state = wait_for_state(&client, "billing", "failing", is_behind).await;
    assert!(state.detail.contains("cannot read the secret"), "{state:?}");
    assert_eq!(endpoint.received_count(), 0);
    std::fs::write(&secret, "whsec_c2VjcmV0").unwrap();
    until("they are refused", TIMEOUT, async || {
        (endpoint.received_count() > 20).then_some(())
    })
    .await;
    let received = endpoint.received();
    let signed = |request: &Received| request.headers.contains_key("webhook-signature");
    assert!(received.iter().all(signed));

    phase("some of them are deleted while they wait for a retry");
    let third = Some(Offset::new(3));
    admin.delete_records(&topic, FIRST, third).await.unwrap();
    alter(&client, "billing", "ordering", "key").await;
    endpoint.decide(|_| Reply::Status(200));
    let late = texts("late", 5);
    publish(&client, late.iter().map(keyed).collect()).await;
    wait_for(&endpoint, &early[3..], 1).await;
    wait_for(&endpoint, &late, 1).await;
    let is_done = |state: &SubscriptionState| state.lag_messages == 0;
    wait_for_state(&client, "billing", "done", is_done).await;

    phase("dead letters are deleted during their redrive");
    endpoint.decide(|_| Reply::With(400, "x-kb-disposition", "dead-letter".to_owned()));
    let refused = texts("refused", 5);
    publish_texts(&client, &topic, &refused).await;
    let dead_letters = name("billing_errors");
    until("they are dead letters", TIMEOUT, async || {
        (read(&client, &dead_letters).await.len() == 5).then_some(())
    })
    .await;
    alter(&client, "billing", "paused", "true").await;
    let redrive = SubscriptionRequest::Redrive(RedriveOptions::default());
    let billing_name = work("billing");
    let asked = admin.request_subscription(&billing_name, &redrive);
    asked.await.unwrap();
    let has_begun = |state: &SubscriptionState| state.redrive == Some((0, 5));
    wait_for_state(&client, "billing", "redriven", has_begun).await;
    let deleted = admin.delete_records(&dead_letters, FIRST, None).await;
    assert_eq!(deleted.unwrap(), Offset::new(5));
    let has_ended = |state: &SubscriptionState| state.redrive.is_none();
    wait_for_state(&client, "billing", "done with the redrive", has_ended).await;
}

/// Goal: invalid requests for subscriptions are refused with an error code, and create no topics.
#[tokio::test(flavor = "multi_thread")]
async fn bad_subscriptions_are_refused_and_leave_nothing_behind() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let (topic, endpoint) = (name("orders"), Endpoint::accepting().await);
    let admin = client.admin();
    create(&client, &topic, 1, 1).await;
    let topics = async || {
        let listed = admin.list_topics().await.unwrap().into_iter();
        listed.map(|topic| topic.name).collect::<Vec<_>>()
    };
    let before = topics().await;

    let good = subscription("billing", &topic, &endpoint, &[]);
    let unknown_topic = subscription("billing", &name("nowhere"), &endpoint, &[]);
    let with_endpoint = |endpoint: &str| {
        let mut new = good.clone();
        new.config
            .insert("endpoint".to_owned(), endpoint.to_owned());
        new
    };
    let no_url = with_endpoint("127.0.0.1:9900/hook");
    let no_port = with_endpoint("http://127.0.0.1:99000/hook");
    let other_protocol = with_endpoint("http://127.0.0.1:6000/hook");
    let unknown_key = subscription("billing", &topic, &endpoint, &[("retries", "3")]);
    for (new, code) in [
        (unknown_topic, ErrorCode::UnknownTopic),
        (no_url, ErrorCode::ConfigInvalid),
        (no_port, ErrorCode::ConfigInvalid),
        (other_protocol, ErrorCode::ConfigInvalid),
        (unknown_key, ErrorCode::ConfigInvalid),
    ] {
        let refused = admin.create_subscription(new).await.unwrap_err();
        assert_eq!(refused.code(), code, "{refused}");
    }
    assert_eq!(topics().await, before);
    assert_eq!(admin.list_subscriptions().await.unwrap(), []);

    let redrive = SubscriptionRequest::Redrive(RedriveOptions::default());
    let asked = admin.request_subscription(&work("billing"), &redrive).await;
    assert_eq!(asked.unwrap_err().code(), ErrorCode::UnknownSubscription);
    let deleted = admin.delete_subscription(&work("billing")).await;
    assert_eq!(deleted.unwrap_err().code(), ErrorCode::UnknownSubscription);

    admin.create_subscription(good.clone()).await.unwrap();
    let with_one = topics().await;
    let twice = admin.create_subscription(good).await.unwrap_err();
    assert!(twice.is_definite(), "{twice}");
    assert_eq!(topics().await, with_one);

    let beyond = SubscriptionRequest::RewindToOffsets([(FIRST, Offset::new(5))].into());
    let later = SubscriptionRequest::RewindToTime(Timestamp::from_millis(i64::MAX));
    for (request, code) in [
        (beyond, ErrorCode::OffsetOutOfRange),
        (later, ErrorCode::InvalidArgument),
    ] {
        let asked = admin.request_subscription(&work("billing"), &request).await;
        assert_eq!(asked.unwrap_err().code(), code);
    }
    admin.delete_subscription(&work("billing")).await.unwrap();
    let own_letters = subscription("billing", &name("billing_errors"), &endpoint, &[]);
    let refused = admin.create_subscription(own_letters).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::InvalidArgument, "{refused}");
}

/// Goal: an endpoint that requires access tokens gets one from the issuer. The token is reused until it is about to expire or the
/// endpoint refuses it.
#[tokio::test(flavor = "multi_thread")]
async fn an_endpoint_gets_an_access_token_from_its_issuer() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let issuer = Endpoint::start(|request| {
        let token = format!("token {}", request.number);
        Reply::Body(format!(r#"{{"access_token":"{token}","expires_in":3600}}"#))
    })
    .await;
    // The first token is refused after some messages, as after a change of the issuer's keys.
    let endpoint = Endpoint::start(|request| {
        let is_outdated =
            request.header("authorization") == "Bearer token 0" && request.number >= 5;
        Reply::Status(if is_outdated { 401 } else { 200 })
    })
    .await;
    let config = [
        &QUICK[..],
        &[
            ("oauth_token_url", issuer.url()),
            ("oauth_client_secret", "env:FLOTILLA_SECRET_HOOK"),
            ("oauth_scope", "billing.event-receive"),
            ("max_in_flight", "1"),
        ],
    ]
    .concat();
    let new = subscription("billing", &topic, &endpoint, &config);
    client.admin().create_subscription(new).await.unwrap();
    let all = texts("paid", 10);
    publish_texts(&client, &topic, &all).await;
    wait_for(&endpoint, &all, 1).await;

    let requests = issuer.received();
    assert_eq!(requests.len(), 2, "{requests:?}");
    let form = "grant_type=client_credentials&scope=billing.event-receive";
    assert_eq!(requests[0].text(), form);
    let credentials = format!("kbroker-outbox:{}", crate::push::delivery::SECRET);
    let expected = format!("Basic {}", STANDARD.encode(credentials));
    assert_eq!(requests[0].header("authorization"), expected);
}
