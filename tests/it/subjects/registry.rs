//! Versions, ids and rights in the schema registry.

use std::collections::BTreeSet;

use flotilla_client::internal::subjects::{
    self, ConfigureSubjectRequest, DeleteSubjectVersionsRequest, GetRegisteredSchemaRequest,
    GetSubjectVersionRequest, ImportSubjectVersionRequest, RegisterSubjectVersionRequest,
    SchemaReference, SchemaSource, SubjectSettings, SubjectVersion,
};
use flotilla_client::{Client, ClientConfig, ClientError, ErrorCode, NewTopic};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::phase::phase;
use flotilla_types::NodeId;
use futures::future::join_all;
use tempfile::TempDir;

use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::{create, name};

/// A record with one field of this type.
pub(super) fn order(field_type: &str) -> SchemaSource {
    avro(&format!(
        r#"{{"type":"record","name":"Order","fields":[{{"name":"amount","type":"{field_type}"}}]}}"#
    ))
}

fn avro(text: &str) -> SchemaSource {
    SchemaSource {
        schema_type: "AVRO".to_owned(),
        text: text.to_owned(),
        references: Vec::new(),
        metadata: None,
    }
}

pub(super) fn fixed(type_name: &str, size: usize) -> SchemaSource {
    avro(&format!(
        r#"{{"type":"fixed","name":"{type_name}","size":{size}}}"#
    ))
}

/// An order whose amount has the type `Money` of the subject `types/money`.
pub(super) fn order_with_money() -> SchemaSource {
    let money = SchemaReference {
        name: "Money".to_owned(),
        subject: "types/money".to_owned(),
        version: 1,
    };
    SchemaSource {
        references: vec![money],
        ..order("Money")
    }
}

pub(super) async fn register(
    client: &Client,
    subject: &str,
    source: SchemaSource,
) -> Result<SubjectVersion, ClientError> {
    let request = RegisterSubjectVersionRequest {
        subject: subject.to_owned(),
        source: Some(source),
        ..Default::default()
    };
    Ok(subjects::call(client, request).await?.version.unwrap())
}

pub(super) async fn delete(
    client: &Client,
    subject: &str,
    permanent: bool,
) -> Result<Vec<u32>, ClientError> {
    let request = DeleteSubjectVersionsRequest {
        subject: subject.to_owned(),
        version: None,
        permanent,
    };
    subjects::delete(client, request).await
}

async fn text_of(client: &Client, id: u32) -> Result<String, ClientError> {
    let request = GetRegisteredSchemaRequest {
        id,
        ..Default::default()
    };
    Ok(subjects::call(client, request)
        .await?
        .schema
        .unwrap()
        .source
        .unwrap()
        .text)
}

async fn import(
    client: &Client,
    subject: &str,
    id: u32,
    source: SchemaSource,
) -> Result<bool, ClientError> {
    let request = ImportSubjectVersionRequest {
        subject: subject.to_owned(),
        source: Some(source),
        id,
        ..Default::default()
    };
    Ok(subjects::call(client, request).await?.created)
}

async fn clients_of_each_node(cluster: &Cluster) -> Vec<Client> {
    let nodes = cluster.nodes().iter();
    let clients = nodes.map(|node| Client::connect(ClientConfig::new([node.client_address()])));
    join_all(clients)
        .await
        .into_iter()
        .map(Result::unwrap)
        .collect()
}

/// Goal: of incompatible versions that are registered at once on different nodes, exactly one is stored, and ids keep their
/// meaning when nodes are killed.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_registrations_store_no_incompatible_pair() {
    let mut cluster = Cluster::start(3).await;
    let clients = clients_of_each_node(&cluster).await;
    let mut stored = Vec::new();
    for round in 0..5 {
        let subject = format!("race-{round}");
        let source = |size| fixed(&format!("Round{round}"), size);
        let attempts = (1..)
            .zip(&clients)
            .map(|(size, client)| register(client, &subject, source(size)));
        let mut accepted = Vec::new();
        for (size, result) in (1..).zip(join_all(attempts).await) {
            match result {
                Ok(version) => accepted.push((version.id, source(size).text)),
                Err(error) => assert_eq!(error.code(), ErrorCode::SchemaIncompatible, "{error}"),
            }
        }
        assert_eq!(accepted.len(), 1);
        stored.extend(accepted);
    }

    phase("the same schema gets one version and one id from all nodes");
    let attempts = clients
        .iter()
        .map(|client| register(client, "same", order("int")));
    let versions = join_all(attempts).await.into_iter().map(Result::unwrap);
    assert_eq!(
        versions
            .map(|one| (one.version, one.id))
            .collect::<BTreeSet<_>>(),
        [(1, 6)].into()
    );

    phase("all nodes are killed, and one stays down");
    cluster.kill_all();
    cluster.start_all().await;
    cluster.node_mut(NodeId::new(1)).kill();
    let client = cluster.client().await;
    for (id, text) in stored {
        assert_eq!(text_of(&client, id).await.unwrap(), text);
    }
    assert_eq!(
        register(&client, "same", order("long")).await.unwrap().id,
        7
    );
}

/// Goal: neither a deletion nor an import gives an id another meaning, or removes a schema that another one refers to.
#[tokio::test(flavor = "multi_thread")]
async fn ids_keep_their_meaning_through_deletion_and_import() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let money = register(&client, "types/money", fixed("Money", 8))
        .await
        .unwrap();
    let referring = register(&client, "orders-value", order_with_money())
        .await
        .unwrap();
    let refused = delete(&client, "types/money", false).await.unwrap_err();
    assert!(
        refused.to_string().contains("refers to version 1"),
        "{refused}"
    );

    phase("a softly deleted id can be read, and a permanently deleted one is not assigned again");
    assert_eq!(delete(&client, "orders-value", false).await.unwrap(), [1]);
    assert!(text_of(&client, referring.id).await.is_ok());
    assert_eq!(delete(&client, "orders-value", true).await.unwrap(), [1]);
    assert_eq!(
        text_of(&client, referring.id).await.unwrap_err().code(),
        ErrorCode::UnknownSchema
    );
    assert_eq!(
        register(&client, "orders-value", order("int"))
            .await
            .unwrap()
            .id,
        referring.id + 1
    );

    phase("an import needs an id that never had another schema");
    for id in [money.id, referring.id] {
        let refused = import(&client, "other", id, order("long"))
            .await
            .unwrap_err();
        assert!(
            refused.to_string().contains("never changes its meaning"),
            "{refused}"
        );
    }
    assert!(import(&client, "other", 50, order("long")).await.unwrap());
    assert!(!import(&client, "other", 50, order("long")).await.unwrap());
    assert_eq!(
        register(&client, "more", order("string")).await.unwrap().id,
        1_000_051
    );

    phase("a schema cannot have two versions of one type");
    register(&client, "priced", order_with_money())
        .await
        .unwrap();
    register(&client, "wide-money", fixed("Money", 16))
        .await
        .unwrap();
    let mut both = avro(r#"["Order", "Money"]"#);
    for (name, subject) in [("Order", "priced"), ("Money", "wide-money")] {
        both.references.push(SchemaReference {
            name: name.to_owned(),
            subject: subject.to_owned(),
            version: 1,
        });
    }
    let refused = register(&client, "both", both).await.unwrap_err();
    assert!(
        refused.to_string().contains("two versions of Money"),
        "{refused}"
    );

    phase("a chain of references ends at its limit");
    let mut source = fixed("Link0", 1);
    for link in 0..=17 {
        let subject = format!("link-{link}");
        let registered = register(&client, &subject, source).await;
        assert_eq!(registered.is_ok(), link <= 16, "{registered:?}");
        let next = link + 1;
        source = avro(&format!(
            r#"{{"type":"record","name":"Link{next}","fields":[{{"name":"a","type":"Link{link}"}}]}}"#
        ));
        source.references.push(SchemaReference {
            name: format!("Link{link}"),
            subject,
            version: 1,
        });
    }
}

/// Goal: a restored topic brings its subjects with their references, unless an id means something else in the cluster.
#[tokio::test(flavor = "multi_thread")]
async fn restored_topic_brings_its_subjects() {
    let (source, empty, used) =
        tokio::join!(Cluster::start(1), Cluster::start(1), Cluster::start(1));
    let client = source.client().await;
    create(&client, &name("orders"), 1, 1).await;
    register(&client, "types/money", fixed("Money", 8))
        .await
        .unwrap();
    let id = register(&client, "orders-value", order_with_money())
        .await
        .unwrap()
        .id;
    let directory = TempDir::with_prefix("flotilla-backup-").unwrap();
    let path = directory.path().to_str().unwrap();
    let saved = flotilla(&["backup", path, &source.bootstrap_argument()], "").await;
    assert_eq!(saved.code, Some(0), "{}", saved.stderr);
    let restore = async |cluster: &Cluster| {
        flotilla(
            &[
                "restore",
                "--topic",
                "orders",
                "--from",
                path,
                &cluster.bootstrap_argument(),
            ],
            "",
        )
        .await
    };

    let restored = restore(&empty).await;
    assert_eq!(restored.code, Some(0), "{}", restored.stderr);
    let other = empty.client().await;
    assert_eq!(
        text_of(&other, id).await.unwrap(),
        text_of(&client, id).await.unwrap()
    );
    assert_eq!(
        register(&other, "orders-value", order_with_money())
            .await
            .unwrap()
            .id,
        id
    );

    phase("the other cluster has given the ids to other schemas");
    let other = used.client().await;
    register(&other, "payments-value", order("int"))
        .await
        .unwrap();
    let refused = restore(&used).await;
    assert_eq!(refused.code, Some(2));
    assert!(
        refused.stderr.contains("never changes its meaning"),
        "{}",
        refused.stderr
    );
    assert!(other.admin().list_topics().await.unwrap().is_empty());
}

/// Goal: producers and consumers use the subjects of their topics without rules of their own, and no others.
#[tokio::test(flavor = "multi_thread")]
async fn rights_to_subjects_follow_the_topic() {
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
    let producer = with_rule("producer", "publish topic:orders").await;
    let consumer = with_rule("consumer", "consume topic:orders").await;
    let librarian = with_rule("librarian", "publish subject:types*").await;
    let is_denied = |error: ClientError| error.code() == ErrorCode::PermissionDenied;
    let money = register(&librarian, "types/money", fixed("Money", 8))
        .await
        .unwrap();

    phase("a reference needs the right to read it");
    assert!(
        register(&producer, "orders-value", order_with_money())
            .await
            .is_err_and(is_denied)
    );
    assert!(text_of(&consumer, money.id).await.is_err_and(is_denied));
    let id = register(&admin, "orders-value", order_with_money())
        .await
        .unwrap()
        .id;

    phase("the right to the topic now includes the schema and its reference");
    assert!(text_of(&consumer, id).await.is_ok());
    let reference = GetSubjectVersionRequest {
        subject: "types/money".to_owned(),
        version: Some(1),
        ..Default::default()
    };
    assert!(subjects::call(&consumer, reference).await.is_ok());
    assert!(text_of(&librarian, id).await.is_err_and(is_denied));
    assert_eq!(
        subjects::list(&consumer, "").await.unwrap().subjects.len(),
        1
    );

    phase("a producer registers, but changes nothing else");
    assert!(
        register(&consumer, "orders-key", order("int"))
            .await
            .is_err_and(is_denied)
    );
    register(&producer, "orders-key", order("int"))
        .await
        .unwrap();
    assert!(
        delete(&producer, "orders-key", false)
            .await
            .is_err_and(is_denied)
    );
    let relax = ConfigureSubjectRequest {
        subject: Some("orders-key".to_owned()),
        set: Some(SubjectSettings {
            compatibility: Some("NONE".to_owned()),
            ..Default::default()
        }),
        ..Default::default()
    };
    assert!(subjects::call(&producer, relax).await.is_err_and(is_denied));

    phase("a rule against deleting the records also protects their schemas");
    let owner = with_rule("owner", "all topic:audit").await;
    let denial = vec!["key:owner deny-delete topic:audit".to_owned()];
    admin
        .admin()
        .change_access_rules(denial, Vec::new())
        .await
        .unwrap();
    register(&owner, "audit-value", order("int")).await.unwrap();
    delete(&owner, "audit-value", false).await.unwrap();
    assert!(
        delete(&owner, "audit-value", true)
            .await
            .is_err_and(is_denied)
    );

    phase("in a topic that validates, it only finds the existing versions");
    let topic = NewTopic::new(name("orders")).config("key_validation", "id");
    admin.admin().create_topic_retrying(topic).await.unwrap();
    register(&producer, "orders-key", order("int"))
        .await
        .unwrap();
    assert!(
        register(&producer, "orders-key", order("long"))
            .await
            .is_err_and(is_denied)
    );
}
