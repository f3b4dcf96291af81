//! Push delivery: messages arrive at an HTTP endpoint or in the dead-letter topic.

use std::collections::BTreeSet;
use std::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_client::admin::{
    NewSubscription, RedriveOptions, SubscriptionDescription, SubscriptionRequest,
    SubscriptionStart, SubscriptionState,
};
use flotilla_client::{
    Client, ConsumerConfig, ConsumerRecord, NodeId, OffsetSpec, ProducerRecord, Publication,
    TopicName, Until, WorkName,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::{until, until_none_remain};
use flotilla_harness::endpoint::{Endpoint, Received, Reply};
use flotilla_harness::phase::phase;

use crate::support::topics::{create, name};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(40);
pub(crate) const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
/// Settings for fast retries.
pub(crate) const QUICK: [(&str, &str); 2] = [("backoff_min_ms", "20"), ("backoff_max_ms", "100")];

/// A cluster that may deliver to endpoints on this machine.
pub(crate) async fn start_cluster(node_count: u64) -> Cluster {
    let options = ClusterOptions {
        node_count,
        settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
    };
    Cluster::start_in(options, &[("FLOTILLA_SECRET_HOOK", SECRET)]).await
}

pub(crate) fn work(text: &str) -> WorkName {
    WorkName::parse(text).unwrap()
}

/// A subscription to all messages of the topic, with these settings in addition to its endpoint.
pub(crate) fn subscription(
    name: &str,
    topic: &TopicName,
    endpoint: &Endpoint,
    config: &[(&str, &str)],
) -> NewSubscription {
    let mut new = NewSubscription::new(work(name), topic.clone(), endpoint.url());
    let config = config.iter();
    new.config
        .extend(config.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    new.start = SubscriptionStart::Earliest;
    new
}

/// Publishes without message ids, so an unknown result fails the test. After a kill, use `publish_with_ids`.
pub(crate) async fn publish(client: &Client, records: Vec<ProducerRecord>) {
    let publications = records.into_iter().map(Publication::new).collect();
    for outcome in client.publish(publications).await {
        outcome.unwrap();
    }
}

pub(crate) async fn describe(client: &Client, name: &str) -> SubscriptionDescription {
    until("the subscription is described", TIMEOUT, async || {
        client.admin().describe_subscription(&work(name)).await.ok()
    })
    .await
}

/// Waits until a running node reports a state for which `fits` returns true.
pub(crate) async fn wait_for_state(
    client: &Client,
    name: &str,
    what: &str,
    fits: impl Fn(&SubscriptionState) -> bool,
) -> SubscriptionState {
    until(&format!("{name} is {what}"), TIMEOUT, async || {
        let found = client.admin().describe_subscription(&work(name)).await;
        found.ok()?.state.filter(&fits)
    })
    .await
}

pub(crate) async fn delivering_node(client: &Client, name: &str) -> NodeId {
    wait_for_state(client, name, "delivered", |_| true)
        .await
        .node
}

/// Sends a request to a subscription, and waits until it is carried out.
pub(crate) async fn handle(client: &Client, name: &str, request: SubscriptionRequest) {
    let admin = client.admin();
    let number = admin
        .request_subscription(&work(name), &request)
        .await
        .unwrap();
    until("the request is carried out", TIMEOUT, async || {
        let subscription = describe(client, name).await;
        (!subscription.requests.contains_key(&number)).then_some(())
    })
    .await;
}

/// All records of a topic.
pub(crate) async fn read(client: &Client, topic: &TopicName) -> Vec<ConsumerRecord> {
    let config = ConsumerConfig {
        until: Until::HighWatermark,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config).unwrap();
    consumer
        .assign_topic(topic, OffsetSpec::Earliest)
        .await
        .unwrap();
    let mut all = Vec::new();
    loop {
        let records = consumer.poll(10_000).await.unwrap();
        if records.is_empty() {
            return all;
        }
        all.extend(records);
    }
}

pub(crate) fn text(record: &ConsumerRecord) -> String {
    String::from_utf8(record.value.clone().unwrap().to_vec()).unwrap()
}

pub(crate) fn header(record: &ConsumerRecord, name: &str) -> String {
    let header = record.headers.iter().find(|header| header.key == name);
    let value = header.and_then(|header| header.value.clone());
    let value = value.unwrap_or_else(|| panic!("no {name} in {:?}", record.headers));
    String::from_utf8(value.to_vec()).unwrap()
}

/// Checks the signature as a receiver does, according to the specification of Standard Webhooks.
pub(crate) fn assert_signed(request: &Received, secret: &str) {
    let key = STANDARD
        .decode(secret.trim_start_matches("whsec_"))
        .unwrap();
    let (id, at) = (
        request.header("webhook-id"),
        request.header("webhook-timestamp"),
    );
    let signed = [format!("{id}.{at}.").as_bytes(), &request.body].concat();
    let given = request.header("webhook-signature").split(' ');
    let mut given = given.map(|one| STANDARD.decode(one.strip_prefix("v1,").unwrap()).unwrap());
    let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
    let is_right = |given: Vec<u8>| hmac::verify(&key, &signed, &given).is_ok();
    assert!(given.any(is_right), "no signature is right");
}

fn refuse_bad(request: &Received) -> Reply {
    Reply::Status(if request.body.starts_with(b"bad") {
        500
    } else {
        200
    })
}

/// Goal: messages arrive unchanged and signed. A refused message is retried, and then stored in the dead-letter topic
/// with the cause. A redrive delivers all dead letters, only to the endpoint of this subscription, even if the
/// delivering node is killed in the meantime. Nothing is left for a second redrive.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_arrives_or_is_kept_as_a_dead_letter_and_redriven() {
    const BAD_COUNT: usize = 300;
    let mut cluster = start_cluster(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;
    let billing = Endpoint::start(refuse_bad).await;
    let audit = Endpoint::accepting().await;
    let signed = [
        ("signing_secrets", "env:FLOTILLA_SECRET_HOOK"),
        ("max_attempts", "3"),
        // So many refusals in a row would count as an outage.
        ("outage_after", "off"),
    ];
    let config = [&QUICK[..], &signed].concat();
    let admin = client.admin();
    let new = subscription("billing", &topic, &billing, &config);
    admin.create_subscription(new).await.unwrap();
    let new = subscription("audit", &topic, &audit, &QUICK);
    admin.create_subscription(new).await.unwrap();

    phase("a message arrives with its headers");
    let record = ProducerRecord::new(topic.clone(), "{\"order\":1}")
        .key("customer-7")
        .header("message-id", "order-1")
        .header("region", "eu");
    publish(&client, vec![record]).await;
    until("it has arrived", TIMEOUT, async || {
        (billing.received_count() > 0).then_some(())
    })
    .await;
    let first = &billing.received()[0];
    for (name, value) in [
        ("x-kb-messageid", "order-1"),
        ("x-kb-topic", "orders"),
        ("x-kb-key", "customer-7"),
        ("x-kb-attempt", "1"),
        ("region", "eu"),
        ("content-type", "application/json"),
    ] {
        assert_eq!(first.header(name), value);
    }
    let published_at = first.header("x-kb-publishtime");
    assert!(published_at.ends_with('Z') && published_at.contains('T'));
    assert_eq!(first.text(), "{\"order\":1}");
    assert_signed(first, SECRET);

    phase(format_args!("{BAD_COUNT} messages are refused"));
    let bad: BTreeSet<_> = (0..BAD_COUNT)
        .map(|number| format!("bad {number}"))
        .collect();
    let records = bad.iter();
    let records = records.map(|value| ProducerRecord::new(topic.clone(), value.clone()));
    publish(&client, records.collect()).await;
    let dead_letters = name("billing_errors");
    let mut letters = Vec::new();
    until_none_remain("all are dead letters", TIMEOUT, async || {
        letters = read(&client, &dead_letters).await;
        let kept: BTreeSet<_> = letters.iter().map(text).collect();
        kept.symmetric_difference(&bad).count()
    })
    .await;
    // A takeover repeats attempts, and a connection can fail. But no message is given up early.
    for letter in &letters {
        assert_eq!(header(letter, "dead-letter-topic"), "orders");
        assert!(
            header(letter, "dead-letter-attempts")
                .parse::<u32>()
                .unwrap()
                >= 3
        );
    }
    let has_cause = |letter: &ConsumerRecord| {
        header(letter, "dead-letter-reason") == "the endpoint answered 500"
            && header(letter, "dead-letter-answer") == "answer 500"
    };
    assert!(letters.iter().any(has_cause));

    phase("they are redriven, and the node that delivers is killed half way");
    let all_count = BAD_COUNT + 1;
    until("the other one has all messages", TIMEOUT, async || {
        (audit.accepted().len() == all_count).then_some(())
    })
    .await;
    let half = BAD_COUNT / 2;
    let received = billing.received_count();
    billing.decide(move |request| {
        if request.number < received + half {
            Reply::Status(200)
        } else {
            Reply::Hang
        }
    });
    let everything = SubscriptionRequest::Redrive(RedriveOptions::default());
    let billing_name = work("billing");
    let asked = admin.request_subscription(&billing_name, &everything);
    asked.await.unwrap();
    let is_half = |state: &SubscriptionState| {
        let redrive = state.redrive;
        let is_hanging = billing.received_count() > received + half;
        is_hanging && redrive.is_some_and(|(done, _)| done > half as u64 / 2)
    };
    let state = wait_for_state(&client, "billing", "half way", is_half).await;
    cluster.node_mut(state.node).kill();
    phase(format_args!("node {} was killed", state.node));
    billing.decide(|_| Reply::Status(200));
    let redriven = || {
        let mut accepted = billing.accepted();
        accepted.retain(|body, _| body.starts_with("bad"));
        accepted
    };
    until("all are delivered", TIMEOUT, async || {
        let subscription = describe(&client, "billing").await;
        (redriven().len() == BAD_COUNT && subscription.requests.is_empty()).then_some(())
    })
    .await;
    let repeated = redriven().values().sum::<usize>() - BAD_COUNT;
    phase(format_args!("{repeated} were delivered twice"));
    assert!(repeated < half, "it went on where the other one was killed");

    phase("there is nothing more to redrive");
    let left = admin.dry_run_redrive(&billing_name, RedriveOptions::default());
    assert_eq!(left.await.unwrap(), 0);
    let repeated = audit.received_count() - all_count;
    assert!(repeated < BAD_COUNT, "the other one has no dead letters");
}
