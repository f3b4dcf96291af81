//! What Kafka's administrative tools send: settings, chosen replicas, validation and descriptions.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;

use crate::kafka::protocol::{Connection, connect_to_leader, text, topic_name};

const PAGE: &str = include_str!("../../../docs/kafka.md");

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const INVALID_REPLICATION_FACTOR: i16 = 38;
const INVALID_REPLICA_ASSIGNMENT: i16 = 39;
const INVALID_CONFIG: i16 = 40;
const INVALID_REQUEST: i16 = 42;
/// The kinds of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// The operations on settings.
pub(super) const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;
/// The sources of settings.
const OF_TOPIC: i8 = 1;
const DEFAULT: i8 = 5;

fn new_topic(name: &str) -> CreatableTopic {
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
}

async fn create(to: &mut Connection, topic: CreatableTopic, only_validates: bool) -> i16 {
    let request = wire::CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_validate_only(only_validates);
    to.ask(7, &request).await.topics[0].error_code
}

pub(super) async fn alter(
    to: &mut Connection,
    topic: &str,
    name: &str,
    operation: i8,
    value: &str,
) -> i16 {
    let setting = AlterableConfig::default()
        .with_name(text(name))
        .with_config_operation(operation)
        .with_value(Some(text(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_configs(vec![setting]);
    let request = wire::IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    to.ask(1, &request).await.responses[0].error_code
}

pub(super) async fn settings(
    to: &mut Connection,
    kind: i8,
    name: &str,
) -> BTreeMap<String, DescribeConfigsResourceResult> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configuration_keys(None);
    let request = wire::DescribeConfigsRequest::default()
        .with_resources(vec![resource])
        .with_include_synonyms(true);
    let settings = to.ask(4, &request).await.results.remove(0).configs;
    settings
        .into_iter()
        .map(|one| (one.name.to_string(), one))
        .collect()
}

pub(super) fn value_of(setting: &DescribeConfigsResourceResult) -> (&str, i8) {
    (
        setting.value.as_ref().unwrap().as_str(),
        setting.config_source,
    )
}

/// The number of partitions, or the error.
async fn partitions_of(to: &mut Connection, name: &str, may_create: bool) -> Result<usize, i16> {
    let wanted = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = wire::MetadataRequest::default()
        .with_topics(Some(vec![wanted]))
        .with_allow_auto_topic_creation(may_create);
    let topic = to.ask(12, &request).await.topics.remove(0);
    match topic.error_code {
        0 => Ok(topic.partitions.len()),
        error => Err(error),
    }
}

/// Goal: tools that manage topics get the results that Kafka gives them.
#[tokio::test(flavor = "multi_thread")]
async fn administrative_requests_have_kafkas_results() {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![
            ("listen.kafka", String::new()),
            ("kafka.default_partitions", "3".to_owned()),
        ],
    })
    .await;
    let to = &mut connect_to_leader(&cluster).await.0;
    settings_are_read_back(to).await;
    lists_are_changed(to).await;
    replicas_are_chosen(to).await;
    descriptions_have_pages_and_operations(to).await;
    page_lists_the_announced_requests(to).await;

    phase("Kafka's internal topics are never created");
    for name in ["__consumer_offsets", "__transaction_state"] {
        assert_eq!(create(to, new_topic(name), false).await, INVALID_REQUEST);
        assert_eq!(
            partitions_of(to, name, true).await,
            Err(UNKNOWN_TOPIC_OR_PARTITION)
        );
    }
}

async fn settings_are_read_back(to: &mut Connection) {
    phase("settings are read back as they were written");
    let wanted = [
        ("cleanup.policy", "delete,compact"),
        ("compression.type", "lz4"),
        ("leader.replication.throttled.replicas", ""),
        ("max.compaction.lag.ms", "100"),
        ("max.message.bytes", "10485760"),
        ("min.insync.replicas", "1"),
        ("retention.bytes", "100000"),
        ("retention.ms", "100"),
        ("segment.bytes", "52428800"),
    ];
    let configs = wanted.map(|(name, value)| {
        CreatableTopicConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    });
    assert_eq!(
        create(to, new_topic("set").with_configs(configs.into()), false).await,
        0
    );
    let read = settings(to, TOPIC, "set").await;
    assert_eq!(read.len(), 37);
    for (name, value) in wanted {
        assert_eq!(value_of(&read[name]), (value, OF_TOPIC), "{name}");
    }
    let retention = &read["retention.ms"];
    let synonyms: Vec<_> = retention
        .synonyms
        .iter()
        .map(|one| (one.name.as_str(), one.source))
        .collect();
    assert_eq!(
        synonyms,
        [("retention.ms", OF_TOPIC), ("log.retention.ms", DEFAULT)]
    );
    assert_eq!(retention.config_type, 5, "LONG");

    phase("settings are reset, and wrong ones are refused");
    for name in ["retention.ms", "segment.bytes"] {
        assert_eq!(alter(to, "set", name, DELETE, "").await, 0);
        assert_eq!(
            settings(to, TOPIC, "set").await[name].config_source,
            DEFAULT
        );
    }
    assert_eq!(
        alter(to, "set", "remote.storage.enable", SET, "true").await,
        INVALID_CONFIG
    );
    assert_eq!(
        alter(to, "none", "no.such", SET, "1").await,
        UNKNOWN_TOPIC_OR_PARTITION
    );

    let of_broker = settings(to, BROKER, "1").await;
    assert_eq!(value_of(&of_broker["num.partitions"]).0, "3");
    assert_eq!(value_of(&of_broker["default.replication.factor"]).0, "1");
    assert_eq!(value_of(&of_broker["message.max.bytes"]).0, "1048576");
    assert_eq!(value_of(&of_broker["connections.max.reauth.ms"]).0, "0");
    assert_eq!(partitions_of(to, "set", false).await, Ok(3));
    assert_eq!(partitions_of(to, "automatic", true).await, Ok(3));
}

async fn lists_are_changed(to: &mut Connection) {
    phase("items are added to a list, and removed");
    for (operation, item, expected) in [
        (APPEND, "compact", "delete,compact"),
        (APPEND, "compact", "delete,compact"),
        (SUBTRACT, "delete", "compact"),
    ] {
        assert_eq!(
            alter(to, "orders", "cleanup.policy", operation, item).await,
            0
        );
        let read = settings(to, TOPIC, "orders").await;
        assert_eq!(value_of(&read["cleanup.policy"]).0, expected);
    }
    assert_eq!(
        alter(to, "orders", "retention.ms", APPEND, "1").await,
        INVALID_CONFIG
    );
}

async fn replicas_are_chosen(to: &mut Connection) {
    phase("validation has the result of the change, and changes nothing");
    let on_node = |node: i32| {
        let assignment =
            CreatableReplicaAssignment::default().with_broker_ids(vec![wire::BrokerId(node)]);
        new_topic("chosen").with_assignments(vec![assignment])
    };
    for only_validates in [true, false] {
        let too_many = new_topic("chosen").with_replication_factor(2);
        assert_eq!(
            create(to, too_many, only_validates).await,
            INVALID_REPLICATION_FACTOR
        );
        assert_eq!(
            create(to, on_node(9), only_validates).await,
            INVALID_REPLICA_ASSIGNMENT
        );
        assert_eq!(create(to, on_node(1), only_validates).await, 0);
    }
    for only_validates in [true, false] {
        for (count, node, expected) in [
            (3, 1, INVALID_REPLICA_ASSIGNMENT),
            (2, 9, INVALID_REPLICA_ASSIGNMENT),
            (2, 1, 0),
        ] {
            let assignment =
                CreatePartitionsAssignment::default().with_broker_ids(vec![wire::BrokerId(node)]);
            let topic = CreatePartitionsTopic::default()
                .with_name(topic_name("chosen"))
                .with_count(count)
                .with_assignments(Some(vec![assignment]));
            let request = wire::CreatePartitionsRequest::default()
                .with_topics(vec![topic])
                .with_validate_only(only_validates);
            assert_eq!(to.ask(3, &request).await.results[0].error_code, expected);
        }
    }
    assert_eq!(partitions_of(to, "chosen", false).await, Ok(2));
}

async fn descriptions_have_pages_and_operations(to: &mut Connection) {
    phase("a page ends within a topic");
    let topics = ["chosen", "set"].map(|name| TopicRequest::default().with_name(topic_name(name)));
    let mut request = wire::DescribeTopicPartitionsRequest::default()
        .with_topics(topics.into())
        .with_response_partition_limit(2);
    let mut pages = Vec::new();
    loop {
        let page = to.ask(0, &request).await;
        assert_eq!(page.topics[0].topic_authorized_operations, 0b1101_1111_1000);
        let partitions = page.topics.iter().flat_map(|topic| &topic.partitions);
        pages.push(Vec::from_iter(partitions.map(|one| one.partition_index)));
        let Some(next) = page.next_cursor else {
            break;
        };
        request.cursor = Some(
            Cursor::default()
                .with_topic_name(next.topic_name)
                .with_partition_index(next.partition_index),
        );
    }
    assert_eq!(pages, [vec![0, 1], vec![0, 1], vec![2]]);
}

async fn page_lists_the_announced_requests(to: &mut Connection) {
    phase("docs/kafka.md lists the announced requests with their versions");
    let section = PAGE
        .split("\n## ")
        .find(|section| section.starts_with("Requests"))
        .unwrap();
    let rows = section.lines().filter_map(|line| {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        Some((cells.get(1)?.parse::<i16>().ok()?, cells[3].to_owned()))
    });
    let mut listed: BTreeSet<_> = rows.collect();
    assert_eq!(
        listed.len(),
        77,
        "the requests that a broker of Kafka 4.4 announces"
    );
    listed.retain(|(_, versions)| versions != "no");
    let announced = to
        .ask(3, &wire::ApiVersionsRequest::default())
        .await
        .api_keys;
    let announced = announced.iter().map(|api| {
        (
            api.api_key,
            format!("{}-{}", api.min_version, api.max_version),
        )
    });
    assert_eq!(listed, announced.collect::<BTreeSet<_>>());
}
