//! Many topics in one request, and manifests that exceed the size of a message and of a log entry.

use std::collections::BTreeMap;

use flotilla_client::admin::SubscriptionSpec;
use flotilla_client::{ApplyOptions, ErrorCode, Manifest, TopicSpec, WorkName};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::phase::phase;
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
use flotilla_protocol::v1;
use flotilla_protocol::v1::manifests_client::ManifestsClient;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};

use crate::kafka::protocol::{Connection, start, topic_name};
use crate::support::raw_api::RawNode;
use crate::support::topics::name;

const REQUEST_TIMED_OUT: i16 = 7;
const INVALID_TOPIC: i16 = 17;
const INVALID_REQUEST: i16 = 42;

/// Returns the error code of each topic. With one replica, most partitions are on other nodes than the one that is asked.
async fn create(connection: &mut Connection, names: &[String], timeout_ms: i32) -> Vec<i16> {
    let topics = names
        .iter()
        .zip([1, 3].into_iter().cycle())
        .map(|(name, replicas)| {
            CreatableTopic::default()
                .with_name(topic_name(name))
                .with_num_partitions(1)
                .with_replication_factor(replicas)
        });
    let request = CreateTopicsRequest::default()
        .with_topics(topics.collect())
        .with_timeout_ms(timeout_ms);
    let topics = connection.ask(7, &request).await.topics;
    let mut names = names.to_vec();
    names.dedup();
    assert!(topics.iter().map(|topic| topic.name.to_string()).eq(names));
    topics.iter().map(|topic| topic.error_code).collect()
}

/// Goal: each topic of a request gets its own outcome, new partitions have leaders, and the timeout of the request holds.
#[tokio::test(flavor = "multi_thread")]
async fn topics_of_one_request_are_changed_concurrently() {
    let mut cluster = start(3).await;
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let mut names: Vec<_> = (0..30).map(|number| format!("t{number}")).collect();

    phase("create topics, one of them with an invalid name");
    names.insert(7, "not valid".to_owned());
    let mut codes = create(&mut connection, &names, 30_000).await;
    assert_eq!(codes.remove(7), INVALID_TOPIC);
    names.remove(7);
    assert_eq!(codes, [0; 30]);
    let node = RawNode::of(&cluster.nodes()[0]);
    for topic in &names {
        assert!(node.leaders(&name(topic)).await[0].is_some(), "{topic}");
    }
    let twice = ["twice".to_owned(), "twice".to_owned()];
    assert_eq!(create(&mut connection, &twice, 0).await, [INVALID_REQUEST]);

    phase("add partitions, and delete the topics");
    let grown = names.iter().map(|name| {
        CreatePartitionsTopic::default()
            .with_name(topic_name(name))
            .with_count(2)
            .with_assignments(None)
    });
    let request = CreatePartitionsRequest::default()
        .with_topics(grown.collect())
        .with_timeout_ms(30_000);
    let results = connection.ask(3, &request).await.results;
    assert!(
        results.iter().all(|topic| topic.error_code == 0),
        "{results:?}"
    );
    let request = DeleteTopicsRequest::default()
        .with_topic_names(names.iter().map(|name| topic_name(name)).collect());
    let responses = connection.ask(5, &request).await.responses;
    assert!(
        responses.iter().all(|topic| topic.error_code == 0),
        "{responses:?}"
    );
    assert_eq!(
        cluster
            .client()
            .await
            .admin()
            .list_topics()
            .await
            .unwrap()
            .len(),
        0
    );

    phase("without a majority, the response comes after the timeout of the request");
    for index in 1..3 {
        let id = cluster.nodes()[index].id();
        cluster.node_mut(id).kill();
    }
    assert_eq!(
        create(&mut connection, &names, 100).await,
        [REQUEST_TIMED_OUT; 30]
    );
}

/// Goal: a manifest of any size is applied completely or not at all, and its export can be applied again.
#[tokio::test(flavor = "multi_thread")]
async fn manifest_larger_than_a_message_is_applied_atomically() {
    let cluster = Cluster::start(1).await;
    let admin = cluster.client().await.admin();
    let schema = format!(r#"{{"description":"{}"}}"#, "x".repeat(65_000));
    let topics = (0..=GRPC_MESSAGE_BYTES_MAX / schema.len()).map(|number| TopicSpec {
        schema: Some(schema.clone()),
        ..TopicSpec::new(name(&format!("t{number}")))
    });
    let manifest = Manifest {
        topics: topics.collect(),
        subscriptions: Some(vec![SubscriptionSpec {
            name: WorkName::parse("billing").unwrap(),
            topic: name("t0"),
            config: BTreeMap::from([
                ("endpoint".to_owned(), "http://127.0.0.1:9900/".to_owned()),
                ("paused".to_owned(), "true".to_owned()),
            ]),
        }]),
        connectors: None,
    };
    let prune = ApplyOptions {
        prune: true,
        ..ApplyOptions::default()
    };

    phase("the first topic is impossible");
    let mut impossible = manifest.clone();
    impossible.topics[0].replication_factor = Some(2);
    let refused = admin.apply_manifest(&impossible, &prune).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::NotEnoughNodes);
    assert_eq!(admin.list_topics().await.unwrap(), []);

    phase("apply the manifest");
    let applied = admin.apply_manifest(&manifest, &prune).await.unwrap();
    assert_eq!(applied.changes.len(), manifest.topics.len());

    phase("parts without an end delete nothing");
    let request = v1::ApplyManifestRequest {
        manifest: Some(v1::Manifest::default()),
        prune: true,
        ..v1::ApplyManifestRequest::default()
    };
    let mut parts = request.into_parts();
    parts.pop();
    let mut manifests = ManifestsClient::new(RawNode::of(&cluster.nodes()[0]).channel());
    let refused = manifests
        .apply_manifest_in_parts(futures::stream::iter(parts))
        .await;
    assert!(refused.unwrap_err().message().contains("incomplete"));

    phase("the export changes nothing, even if the topic of a subscription is gone");
    admin.delete_topic(&name("t0")).await.unwrap();
    let exported = admin.export_manifest().await.unwrap();
    let schemas = exported
        .manifest
        .topics
        .iter()
        .flat_map(|topic| &topic.schema);
    assert_eq!(schemas.count(), manifest.topics.len() - 1);
    let applied = admin
        .apply_manifest(&exported.manifest, &prune)
        .await
        .unwrap();
    assert_eq!(
        (applied.changes.len(), applied.unchanged_subscriptions),
        (0, 1)
    );
}
