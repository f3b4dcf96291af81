//! Subjects that are named after records, and imported files: validation, rights and restores.

use flotilla_client::internal::subjects::{
    self, FindSubjectVersionRequest, GetRegisteredSchemaRequest, GetSubjectVersionRequest,
};
use flotilla_client::{Client, ClientError, ErrorCode, NewTopic, ProducerConfig, ProducerRecord};
use flotilla_harness::phase::phase;

use super::commands::{Shell, assert_has};
use super::registry::{delete, fixed, order, order_with_money, register};
use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::name;

/// A record of any schema with one `int`.
fn framed(id: u32, number: u8) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], &[number * 2]].concat()
}

async fn publish(client: &Client, record: ProducerRecord) -> Result<(), ClientError> {
    let producer = client.producer(ProducerConfig::default()).unwrap();
    producer.send(record).await?.await.map(drop)
}

async fn may_read(client: &Client, id: u32) -> bool {
    let request = GetRegisteredSchemaRequest {
        id,
        ..Default::default()
    };
    subjects::call(client, request).await.is_ok()
}

fn is_denied<T>(result: Result<T, ClientError>) -> bool {
    result.is_err_and(|error| error.code() == ErrorCode::PermissionDenied)
}

/// Goal: the rules of a topic are enough for its producers, and give a team nothing of another one.
#[tokio::test(flavor = "multi_thread")]
async fn subjects_of_records_follow_the_rules_and_the_validation_of_their_topic() {
    let guarded = Guarded::start(1).await;
    let admin = guarded.client(&guarded.administrator).await.unwrap();
    let with_rule = async |key: &str, rule: &str| {
        let rules = vec![format!("key:{key} {rule}")];
        admin
            .admin()
            .change_access_rules(rules, Vec::new())
            .await
            .unwrap();
        let key = admin.admin().create_key_retrying(key).await.unwrap();
        guarded.client(&key).await.unwrap()
    };
    let owner = with_rule("owner", "all topic:orders").await;
    let producer = with_rule("producer", "publish topic:orders").await;
    let paid = register(&admin, "shop.Paid", order("int"))
        .await
        .unwrap()
        .id;
    let foreign = register(&admin, "orders-eu-shop.Paid", order("long"))
        .await
        .unwrap()
        .id;
    let orders = |subjects: &str| {
        let topic = NewTopic::new(name("orders")).config("value_validation", "full");
        topic.config("value_subjects", subjects)
    };

    phase("rules for a topic do not cover these subjects, and its owner cannot change that");
    let sent = register(&admin, "orders-shop.Sent", fixed("Sent", 2)).await;
    let sent = sent.unwrap().id;
    assert!(!may_read(&owner, sent).await);
    assert!(is_denied(
        register(&owner, "orders-shop.Code", fixed("Code", 1)).await
    ));
    let refused = owner.admin().create_topic(orders("orders-*")).await;
    assert_has(&refused.unwrap_err().to_string(), "alter subject:orders-*");

    phase("a topic can list only what its owner may read");
    assert!(is_denied(
        owner.admin().create_topic(orders("shop.Paid")).await
    ));
    let pattern = owner.admin().create_topic(orders("shop.*")).await;
    assert_eq!(pattern.unwrap_err().code(), ErrorCode::ConfigInvalid);
    assert!(!may_read(&producer, paid).await);
    let topic = orders("orders-*, shop.Paid");
    admin.admin().create_topic_retrying(topic).await.unwrap();
    assert!(may_read(&producer, paid).await && !may_read(&owner, foreign).await);

    phase("a listed subject can be read, and not changed");
    assert_eq!(
        register(&producer, "shop.Paid", order("int"))
            .await
            .unwrap()
            .id,
        paid
    );
    assert!(is_denied(
        register(&owner, "shop.Paid", order("long")).await
    ));
    assert!(is_denied(
        register(&owner, "orders-api", order("int")).await
    ));

    phase("only the owner decides which records the topic accepts");
    assert!(is_denied(
        register(&producer, "orders-shop.Code", fixed("Code", 1)).await
    ));
    let code = register(&owner, "orders-shop.Code", fixed("Code", 1))
        .await
        .unwrap()
        .id;
    for (id, is_valid) in [(paid, true), (code, true), (foreign, false)] {
        let sent = publish(
            &producer,
            ProducerRecord::new(name("orders"), framed(id, 1)),
        )
        .await;
        assert_eq!(sent.is_ok(), is_valid, "{id}: {sent:?}");
    }
    delete(&admin, "shop.Paid", false).await.unwrap();
    let refused = delete(&admin, "shop.Paid", true).await.unwrap_err();
    assert_has(&refused.to_string(), "topic orders validates");

    phase("a serializer finds the version that its schema refers to, and no other");
    register(&admin, "types/money", fixed("Money", 8))
        .await
        .unwrap();
    assert!(is_denied(
        register(&producer, "types/money", fixed("Money", 8)).await
    ));
    register(&admin, "orders-Order", order_with_money())
        .await
        .unwrap();
    register(&producer, "types/money", fixed("Money", 8))
        .await
        .unwrap();
    let find = |size| FindSubjectVersionRequest {
        subject: "types/money".to_owned(),
        source: Some(fixed("Money", size)),
        ..Default::default()
    };
    subjects::call(&producer, find(8)).await.unwrap();
    let latest = GetSubjectVersionRequest {
        subject: "types/money".to_owned(),
        ..Default::default()
    };
    subjects::call(&producer, latest).await.unwrap();
    assert!(is_denied(subjects::call(&producer, find(4)).await));

    phase("the rights end with the pattern, and a rule for the subjects allows to set it again");
    assert!(may_read(&producer, sent).await);
    let list = async |subjects: &str| {
        let set = [("value_subjects".to_owned(), subjects.to_owned())];
        let topic = name("orders");
        owner
            .admin()
            .alter_topic(&topic, set.into(), Vec::new())
            .await
    };
    list("orders-*").await.unwrap();
    list("orders-value").await.unwrap();
    assert!(!may_read(&producer, sent).await);
    assert!(is_denied(list("orders-*").await));
    let rule = vec!["key:owner all subject:orders-*".to_owned()];
    let granted = admin.admin().change_access_rules(rule, Vec::new()).await;
    granted.unwrap();
    list("orders-*").await.unwrap();
    assert!(may_read(&producer, sent).await);
}

/// Goal: restored records keep the meaning of their ids, whatever their subjects are called, or the restore is refused.
#[tokio::test(flavor = "multi_thread")]
async fn restore_brings_the_schemas_that_the_records_name() {
    let (old, empty, used) = tokio::join!(Shell::start(), Shell::start(), Shell::start());
    let record = |field: &str| {
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"{field}","type":"int"}}]}}"#)
    };
    for (subject, field) in [
        ("shop.Id", "id"),
        ("orders-shop.Paid", "cents"),
        ("shop.Unused", "other"),
        ("events-value", "event"),
    ] {
        old.register(subject, &record(field)).await;
    }
    old.ends(
        "topic create orders --config value_validation=id --config value_subjects=orders-*",
        0,
    )
    .await;
    for topic in ["copies", "plain", "events", "mirror"] {
        old.ends(&format!("topic create {topic}"), 0).await;
    }
    let client = old.cluster.client().await;
    for record in [
        ProducerRecord::new(name("orders"), framed(2, 50)).key(framed(1, 7)),
        ProducerRecord::new(name("copies"), framed(1, 7)),
        ProducerRecord::new(name("plain"), "text"),
        ProducerRecord::new(name("mirror"), framed(4, 7)),
    ] {
        publish(&client, record).await.unwrap();
    }
    let backups = [old.path("1"), old.path("2")];
    for (backup, format) in backups.iter().zip(1..) {
        old.ends(&format!("backup {backup} --format {format}"), 0)
            .await;
    }

    phase("under a new name");
    empty
        .ends(
            &format!("restore {} --topic orders --as copy", backups[1]),
            0,
        )
        .await;
    let decoded = empty
        .ends("consume copy --decode --count 1 --from start -o json", 0)
        .await
        .stdout;
    assert_has(&decoded, r#""key":{"id":7}"#);
    assert_has(&decoded, r#""value":{"cents":50}"#);
    for (subject, code) in [("copy-shop.Paid", 0), ("shop.Id", 0), ("shop.Unused", 4)] {
        empty.ends(&format!("subject show {subject}"), code).await;
    }
    let again = ProducerRecord::new(name("copy"), framed(2, 1));
    publish(&empty.cluster.client().await, again).await.unwrap();

    phase("a topic gets its subject, although another one has needed its id first");
    for (topic, code) in [("mirror", 4), ("events", 0)] {
        empty
            .ends(&format!("restore {} --topic {topic}", backups[1]), 0)
            .await;
        empty.ends("subject show events-value", code).await;
    }

    phase("the id 1 is taken");
    used.register("own", &record("own")).await;
    for backup in &backups {
        let refused = used
            .ends(&format!("restore {backup} --topic copies"), 2)
            .await;
        assert_has(&refused.stderr, "--without-subjects");
        used.ends("topic describe copies", 4).await;
    }
    used.ends(&format!("restore {} --topic plain", backups[1]), 0)
        .await;
    let restored = used
        .ends(
            &format!("restore {} --topic copies --without-subjects", backups[1]),
            0,
        )
        .await;
    assert_has(&restored.stderr, "decoded with another schema: shop.Id");
}

/// Goal: numbers that begin like the id of a schema do not stop a restore, even if the cluster has another schema with this id.
#[tokio::test(flavor = "multi_thread")]
async fn restore_accepts_numbers_that_begin_like_a_taken_id() {
    let (old, used) = tokio::join!(Shell::start(), Shell::start());
    let schema = |name: &str| format!(r#"{{"type":"record","name":"{name}","fields":[]}}"#);
    old.register("shop.Id", &schema("Id")).await;
    used.register("own", &schema("Own")).await;
    let client = old.cluster.client().await;
    let number = 20_000_000_u64.to_be_bytes().to_vec();
    assert_eq!(number[..5], framed(1, 0)[..5]);
    for format in [1, 2] {
        let topic = format!("counts-{format}");
        let backup = old.path(&topic);
        old.ends(&format!("topic create {topic}"), 0).await;
        let record = ProducerRecord::new(name(&topic), number.clone()).key(number.clone());
        publish(&client, record).await.unwrap();
        old.ends(&format!("backup {backup} --format {format}"), 0)
            .await;

        let restored = used
            .ends(&format!("restore {backup} --topic {topic}"), 0)
            .await;
        assert_has(&restored.stderr, "warning: schema 1 conflicts");
        let read = format!("consume {topic} --count 1 --from start -o json");
        assert_has(&used.ends(&read, 0).await.stdout, r#""offset":0"#);
        used.ends("subject show shop.Id", 4).await;
    }
}
