//! Messages between services: they wait in the cluster, arrive in order, and become dead letters if they cannot be handled.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_client::{
    ClientConfig, Credentials, ErrorCode, InboxStatus, ProducerRecord, Publication, TopicName,
};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_services::{
    Broker, CallError, Config, Context, JsonPayload, LifecycleError, Message, Recipient,
};
use futures::future::join_all;
use tokio::sync::watch;

use crate::security::access::Guarded;
use crate::services::fixtures::{Scripted, Seen, TIMEOUT, config, id, kind, message, started};
use crate::support::retries::AdminRetries;

async fn wait_for_inbox(
    broker: &Broker,
    service: &str,
    waiting: u64,
    dead_letters: u64,
) -> InboxStatus {
    let messages = broker.client().unwrap().service_messages();
    until("the inbox has these counts", TIMEOUT, async || {
        let status = messages.inbox_status(&kind(service)).await.ok()??;
        (status.waiting == waiting && status.dead_letters == dead_letters).then_some(status)
    })
    .await
}

/// Goal: 100,000 messages for a service that is down survive a killed node, and arrive once, in order for each sender.
#[tokio::test(flavor = "multi_thread")]
async fn messages_wait_for_a_stopped_service() {
    const SENDERS: [&str; 4] = ["auth", "billing", "mail", "search"];
    const EACH: usize = 25_000;
    let mut cluster = Cluster::start(3).await;
    let seen = Seen::default();
    started(config(&cluster), Scripted("profile", seen.notes()))
        .await
        .stop()
        .await
        .unwrap();
    let sender = Broker::new(config(&cluster)).unwrap();
    assert!(matches!(
        sender.send_message(message("nobody", "note", "")).await,
        Err(CallError::UnknownService(_))
    ));

    phase("the node that takes the messages is killed");
    let (sent, mut progress) = watch::channel(0);
    let sending = join_all(SENDERS.map(async |from| {
        for first in (0..EACH).step_by(250) {
            let notes = (first..first + 250)
                .map(|number| message("profile", "note", number.to_string()).from(kind(from)));
            sender.send_messages(notes).await.unwrap();
            sent.send_modify(|count| *count += 250);
        }
    }));
    let killing = async {
        progress.wait_for(|count| *count >= EACH).await.unwrap();
        let first = cluster.nodes()[0].id();
        cluster.node_mut(first).kill();
    };
    tokio::join!(sending, killing);
    wait_for_inbox(&sender, "profile", 100_000, 0).await;

    phase("the service is back");
    let profile = started(config(&cluster), Scripted("profile", seen.notes())).await;
    wait_for_inbox(&sender, "profile", 0, 0).await;
    profile.stop().await.unwrap();
    let mut by_sender: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for message in seen.0.lock().iter() {
        by_sender
            .entry(message.from.clone())
            .or_default()
            .push(message.parse().unwrap());
    }
    assert_eq!(by_sender.len(), SENDERS.len());
    assert!(
        by_sender
            .values()
            .all(|numbers| numbers.iter().copied().eq(0..EACH))
    );
}

/// Goal: a message whose handler has not finished when its instance crashes is handled by the next instance, before later ones.
#[tokio::test(flavor = "multi_thread")]
async fn a_crash_loses_no_message() {
    let cluster = Cluster::start(1).await;
    let mut settings = config(&cluster);
    (settings.lease, settings.instance_id) = (Duration::from_secs(2), Some(id("one")));
    let (before, after) = (Seen::default(), Seen::default());
    let recorded = before.clone();
    let hanging = Scripted("profile", move |context: &Context| {
        let recorded = recorded.clone();
        context.handle("note", move |message: Message| {
            let hangs = message.payload == "a2";
            recorded.0.lock().push(message);
            async move {
                if hangs {
                    std::future::pending().await
                } else {
                    Ok(())
                }
            }
        });
    });
    let first = started(settings.clone(), hanging).await;
    let notes =
        ["a1", "a2", "a3", "b1"].map(|text| message("profile", "note", text).key(&text[..1]));
    first.send_messages(notes).await.unwrap();
    before.wait_for("b1").await;
    before.wait_for("a2").await;

    phase("a second process with the same id is refused while the first one lives");
    let twin = Broker::new(settings.clone()).unwrap();
    twin.register_service(Scripted("profile", after.notes()))
        .unwrap();
    let Err(LifecycleError::Cluster { source, .. }) = twin.start().await else {
        panic!("it has started")
    };
    assert_eq!(source.code(), ErrorCode::InstanceExists);
    assert!(!before.texts().contains(&"a3".to_owned()));

    drop(first);
    let _second = started(settings, Scripted("profile", after.notes())).await;
    after.wait_for("a3").await;
    assert_eq!(
        after
            .texts()
            .into_iter()
            .filter(|text| text != "b1")
            .collect::<Vec<_>>(),
        ["a2", "a3"]
    );
}

/// Goal: a message goes to any instance, to one, or to all. An instance with a fixed id finds what it has missed.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_goes_to_one_instance_or_to_all() {
    let cluster = Cluster::start(1).await;
    let seen = [Seen::default(), Seen::default()];
    let start = async |nth: usize| {
        let mut settings = config(&cluster);
        settings.instance_id = Some(id(["one", "two"][nth]));
        started(settings, Scripted("cache", seen[nth].notes())).await
    };
    let (one, two) = (start(0).await, start(1).await);
    let send = async |text: &str, recipient| {
        one.send_message(message("cache", "note", text).recipient(recipient))
            .await
            .unwrap()
    };
    send("for two", Recipient::Instance(id("two"))).await;
    send("for all", Recipient::AllInstances).await;
    seen[1].wait_for("for all").await;

    two.stop().await.unwrap();
    send("while away", Recipient::Instance(id("two"))).await;
    send("for any", Recipient::AnyInstance).await;
    wait_for_inbox(&one, "cache", 0, 0).await;
    let _two = start(1).await;
    seen[1].wait_for("while away").await;
    assert_eq!(seen[0].texts(), ["for all", "for any"]);
    assert_eq!(seen[1].texts(), ["for two", "for all", "while away"]);
}

/// Goal: an instance whose inbox is deleted and created again reads the new one from its start.
#[tokio::test(flavor = "multi_thread")]
async fn an_instance_follows_a_new_inbox() {
    let cluster = Cluster::start(1).await;
    let seen = Seen::default();
    let broker = started(config(&cluster), Scripted("cache", seen.notes())).await;
    let send = async |texts: &[&str]| {
        let notes = texts
            .iter()
            .map(|text| message("cache", "note", *text).recipient(Recipient::AllInstances));
        broker.send_messages(notes).await.unwrap();
    };
    send(&["old"]).await;
    let inbox = wait_for_inbox(&broker, "cache", 0, 0).await;
    broker
        .client()
        .unwrap()
        .admin()
        .delete_topic(&inbox.topic)
        .await
        .unwrap();
    send(&["first", "second"]).await;
    seen.wait_for("second").await;
    assert_eq!(seen.texts(), ["old", "first", "second"]);
}

/// Goal: messages that cannot be handled become dead letters with their cause, later ones are handled, and a redrive delivers them.
#[tokio::test(flavor = "multi_thread")]
async fn failed_messages_become_dead_letters() {
    let cluster = Cluster::start(1).await;
    let (seen, is_mended) = (Seen::default(), Arc::new(AtomicBool::new(false)));
    let (recorded, mended) = (seen.clone(), Arc::clone(&is_mended));
    let service = Scripted("profile", move |context: &Context| {
        let (recorded, mended) = (recorded.clone(), Arc::clone(&mended));
        context.handle("note", move |message: Message| {
            let (recorded, is_mended) = (recorded.clone(), mended.load(Ordering::Relaxed));
            async move {
                match message.parse::<u32>()? {
                    1 if !is_mended => return Err("no database".into()),
                    2 if !is_mended => panic!("out of order"),
                    _ => recorded.0.lock().push(message),
                }
                Ok(())
            }
        });
    });
    let broker = started(config(&cluster), service).await;
    let sent = [
        ("note", "1"),
        ("note", "2"),
        ("note", "{"),
        ("other", "3"),
        ("note", "4"),
    ];
    broker
        .send_messages(sent.map(|(message_type, text)| message("profile", message_type, text)))
        .await
        .unwrap();
    let status = wait_for_inbox(&broker, "profile", 0, 4).await;
    assert_eq!(seen.texts(), ["4"]);
    let bootstrap = cluster.bootstrap_argument();
    let command = async |words: &[&str]| flotilla(&[words, &[&bootstrap]].concat(), "").await;
    let letters = command(&["consume", status.dead_letter_topic.as_str(), "-o", "json"]).await;
    for cause in [
        "no database",
        "out of order",
        "INVALID_PAYLOAD",
        "UNKNOWN_MESSAGE_TYPE",
    ] {
        assert!(letters.stdout.contains(cause), "{letters:?}");
    }
    assert!(
        command(&["service", "info", "profile"])
            .await
            .stdout
            .contains("dead letters: 4")
    );

    phase("the service is mended, and its dead letters are redriven");
    is_mended.store(true, Ordering::Relaxed);
    assert!(
        command(&["service", "redrive", "profile"])
            .await
            .stdout
            .contains("inbox: 4")
    );
    wait_for_inbox(&broker, "profile", 0, 2).await;
    assert_eq!(seen.texts(), ["4", "1", "2"]);

    phase("its messages are replayed");
    broker.stop().await.unwrap();
    let reset = command(&[
        "group",
        "reset",
        "_flotilla.service.profile",
        "--topic",
        "_flotilla.service.profile",
        "--to",
        "earliest",
        "--yes",
    ])
    .await;
    assert_eq!(reset.code, Some(0), "{reset:?}");
    wait_for_inbox(&broker, "profile", 9, 2).await;

    phase("the service is deleted only together with its messages");
    assert!(
        command(&["service", "delete", "profile"])
            .await
            .stderr
            .contains("--delete-messages")
    );
    assert_eq!(
        command(&["service", "delete", "profile", "--delete-messages"])
            .await
            .code,
        Some(0)
    );
    assert!(
        command(&["service", "send", "profile", "note"])
            .await
            .stderr
            .contains("no service of the type profile")
    );
}

/// Goal: two rules let a service receive and send. It cannot name another sender, nor read or write the inbox of another service.
#[tokio::test(flavor = "multi_thread")]
async fn the_sender_of_a_message_is_authorized() {
    let guarded = Guarded::start(1).await;
    let admin = guarded
        .client(&guarded.administrator)
        .await
        .unwrap()
        .admin();
    let rules = [
        "key:* own service:{name}",
        "key:auth publish service:profile",
    ]
    .map(str::to_owned);
    admin
        .change_access_rules(rules.into(), Vec::new())
        .await
        .unwrap();
    let seen = Seen::default();
    let start = async |name| {
        let credentials =
            Some(Credentials::bearer(&admin.create_key_retrying(name).await.unwrap()).unwrap());
        let mut settings = Config::default();
        settings.cluster = Some(ClientConfig {
            credentials,
            ..guarded.cluster.client_config()
        });
        settings.instance_id = Some(id("one"));
        started(settings, Scripted(name, seen.notes())).await
    };
    let (auth, profile) = (start("auth").await, start("profile").await);
    for message_type in ["unknown", "note"] {
        auth.send_message(message("profile", message_type, "hello").from(kind("auth")))
            .await
            .unwrap();
    }
    wait_for_inbox(&profile, "profile", 0, 1).await;
    auth.call(message("profile", "note", "request"))
        .await
        .unwrap();
    assert_eq!(seen.texts(), ["hello", "request"]);

    let is_denied = |sent| matches!(sent, Err(CallError::Cluster { source, .. }) if source.code() == ErrorCode::PermissionDenied);
    assert!(is_denied(
        auth.send_message(message("profile", "note", "").from(kind("billing")))
            .await
    ));
    assert!(is_denied(
        profile.send_message(message("auth", "note", "")).await
    ));
    let client = auth.client().unwrap();
    for topic in [
        "_flotilla.service.profile",
        "_flotilla.service.auth",
        "_flotilla.service-replies",
    ] {
        let record = ProducerRecord::new(TopicName::parse(topic).unwrap(), "");
        assert_eq!(
            client
                .publish_one(Publication::new(record))
                .await
                .unwrap_err()
                .code(),
            ErrorCode::PermissionDenied,
            "{topic}"
        );
    }
    assert_eq!(
        client
            .service_messages()
            .inbox_status(&kind("profile"))
            .await
            .unwrap_err()
            .code(),
        ErrorCode::PermissionDenied
    );
}
