//! Kafka's protocol, used through the library `kafka-protocol` in all versions.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use flotilla_batch::{BatchBuilder, Compression, RecordBatch};
use flotilla_client::{Client, ClientTls, OffsetSpec, ProducerRecord, Publication, Timestamp};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::stream::{Stream, connect};
use kafka_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AlterConfigsRequest, ApiVersionsRequest, CreateAclsRequest, CreateTopicsRequest,
    DeleteAclsRequest, DescribeClusterRequest, DescribeConfigsRequest, FetchRequest,
    InitProducerIdRequest, ListOffsetsRequest, MetadataRequest, ProduceRequest, RequestHeader,
    ResponseHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::push::delivery::read;
use crate::support::topics::name;

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const TOPIC_ALREADY_EXISTS: i16 = 36;
const INVALID_CONFIG: i16 = 40;
/// The type of a resource.
const TOPIC: i8 = 2;
const CREATED_AT: Timestamp = Timestamp::from_millis(1_700_000_000_000);

pub(crate) struct Connection {
    stream: Stream,
    address: String,
}

impl Connection {
    pub(crate) async fn open(address: &str) -> Self {
        Self::open_with(address, None).await
    }

    pub(crate) async fn open_with(address: &str, tls: Option<&ClientTls>) -> Self {
        Self {
            stream: connect(address, tls).await.unwrap(),
            address: address.to_owned(),
        }
    }

    pub(crate) async fn ask<Q: Request>(&mut self, version: i16, request: &Q) -> Q::Response {
        let responded = self.try_ask(version, request).await;
        responded.unwrap_or_else(|| panic!("closed after version {version} of request {}", Q::KEY))
    }

    /// `None` if the node closes the connection.
    pub(crate) async fn try_ask<Q: Request>(
        &mut self,
        version: i16,
        request: &Q,
    ) -> Option<Q::Response> {
        self.send(&framed(&encode(version, request))).await;
        self.response::<Q>(version).await
    }

    /// The next response. `None` if the node closes the connection.
    pub(crate) async fn response<Q: Request>(&mut self, version: i16) -> Option<Q::Response> {
        let mut reply = self.frame().await?;
        let header = ResponseHeader::decode(&mut reply, Q::Response::header_version(version));
        assert_eq!(header.unwrap().correlation_id, correlation_id::<Q>(version));
        let response = Q::Response::decode(&mut reply, version).unwrap();
        assert!(!reply.has_remaining(), "version {version} of {}", Q::KEY);
        Some(response)
    }

    /// An error shows in the next read.
    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes).await;
        let _ = self.stream.flush().await;
    }

    /// `None` if the node closes the connection.
    pub(crate) async fn frame(&mut self) -> Option<Bytes> {
        let length = self.stream.read_u32().await.ok()?;
        let mut reply = vec![0; length as usize];
        self.stream.read_exact(&mut reply).await.ok()?;
        Some(reply.into())
    }
}

fn correlation_id<Q: Request>(version: i16) -> i32 {
    i32::from(Q::KEY) * 100 + i32::from(version)
}

/// The request with its header.
pub(crate) fn encode<Q: Request>(version: i16, request: &Q) -> Bytes {
    let header = RequestHeader::default()
        .with_request_api_key(Q::KEY)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id::<Q>(version))
        .with_client_id(Some(StrBytes::from_static_str("tests")));
    let mut bytes = BytesMut::new();
    header
        .encode(&mut bytes, Q::header_version(version))
        .unwrap();
    request.encode(&mut bytes, version).unwrap();
    bytes.freeze()
}

pub(crate) fn framed(request: &[u8]) -> Vec<u8> {
    [
        &u32::try_from(request.len()).unwrap().to_be_bytes(),
        request,
    ]
    .concat()
}

pub(crate) async fn start(node_count: u64) -> Cluster {
    Cluster::start_with(ClusterOptions {
        node_count,
        settings: vec![("listen.kafka", String::new())],
    })
    .await
}

pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

/// A batch with one record.
pub(crate) fn batch(value: &str) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    builder
        .push(CREATED_AT, Some(b"key"), Some(value.as_bytes()), &[])
        .unwrap();
    builder.build(None).unwrap().as_bytes().clone()
}

pub(crate) async fn describe(connection: &mut Connection, version: i16) -> MetadataResponseTopic {
    let wanted = MetadataRequestTopic::default().with_name(Some(topic_name("orders")));
    let request = MetadataRequest::default()
        .with_topics(Some(vec![wanted]))
        .with_allow_auto_topic_creation(true);
    let mut described = connection.ask(version, &request).await;
    described.topics.pop().unwrap()
}

/// The connection to the leader of `orders/0`, whose port the metadata names.
pub(crate) async fn connect_to_leader(cluster: &Cluster) -> (Connection, MetadataResponseTopic) {
    let mut any = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    // A client also asks again until the new topic has a leader.
    let (address, topic) = until("the leader is known", TIMEOUT, async || {
        let topic = describe(&mut any, 12).await;
        let leader = topic.partitions.first()?.leader_id;
        let brokers = any.ask(12, &request).await.brokers;
        let broker = brokers.iter().find(|broker| broker.node_id == leader)?;
        Some((format!("{}:{}", broker.host.as_str(), broker.port), topic))
    })
    .await;
    (Connection::open(&address).await, topic)
}

pub(crate) fn produce(
    topic: &MetadataResponseTopic,
    version: i16,
    records: Bytes,
) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_records(Some(records));
    let data = TopicProduceData::default().with_partition_data(vec![partition]);
    let data = match version {
        13.. => data.with_topic_id(topic.topic_id),
        _ => data.with_name(topic_name("orders")),
    };
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![data])
}

pub(crate) fn fetch(topic: &MetadataResponseTopic, version: i16, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1 << 20);
    let wanted = FetchTopic::default().with_partitions(vec![partition]);
    let wanted = match version {
        13.. => wanted.with_topic_id(topic.topic_id),
        _ => wanted.with_topic(topic_name("orders")),
    };
    FetchRequest::default()
        .with_max_wait_ms(20_000)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_topics(vec![wanted])
}

/// Goal: records of Kafka's clients and of ours are in one log, and each client reads all of them. This holds for every
/// version of the protocol that the node announces.
#[tokio::test(flavor = "multi_thread")]
async fn kafka_and_native_clients_share_a_topic() {
    let cluster = start(3).await;
    let client: Client = cluster.client().await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;

    phase("write with every version");
    for version in 3..=13 {
        let value = format!("version {version}");
        let request = produce(&topic, version, batch(&value));
        let stored = leader.ask(version, &request).await;
        let partition = &stored.responses[0].partition_responses[0];
        assert_eq!(
            (partition.error_code, partition.base_offset),
            (0, i64::from(version) - 3)
        );
    }
    let record = ProducerRecord::new(name("orders"), "ours");
    client.publish_one(Publication::new(record)).await.unwrap();
    let values: Vec<_> = read(&client, &name("orders"))
        .await
        .into_iter()
        .map(|record| record.value.unwrap())
        .collect();
    assert_eq!(values.len(), 12);
    assert_eq!(values[0], "version 3");

    phase("read with every version");
    for version in 4..=18 {
        let fetched = leader.ask(version, &fetch(&topic, version, 10)).await;
        let partition = &fetched.responses[0].partitions[0];
        assert_eq!((partition.error_code, partition.high_watermark), (0, 12));
        let records = partition.records.clone().unwrap();
        assert!(
            records.windows(4).any(|part| part == b"ours"),
            "version {version}"
        );
    }

    phase("look up offsets with every version");
    for version in 1..=10 {
        for (timestamp, expected) in [(-1, 12), (-2, 0), (1_700_000_000_000, 0)] {
            let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
            let wanted = ListOffsetsTopic::default()
                .with_name(topic_name("orders"))
                .with_partitions(vec![partition]);
            let request = ListOffsetsRequest::default().with_topics(vec![wanted]);
            let listed = leader.ask(version, &request).await;
            let partition = &listed.topics[0].partitions[0];
            assert_eq!((partition.error_code, partition.offset), (0, expected));
        }
    }
    let end = client
        .admin()
        .list_offsets(&name("orders"), &[], OffsetSpec::Latest)
        .await;
    assert_eq!(end.unwrap()[0].offset.as_ref().unwrap().get(), 12);
}

/// Goal: a response is not larger than the client allows, because librdkafka would refuse it. Only its first batch may be.
#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_response_keeps_to_its_limit_unless_the_first_batch_is_larger() {
    let cluster = start(1).await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;
    let records = batch(&"x".repeat(1_000));
    let size = records.len();
    for _ in 0..4 {
        leader.ask(9, &produce(&topic, 9, records.clone())).await;
    }
    for (limit, batches) in [(1, 1), (2 * size - 1, 1), (2 * size, 2), (3 * size + 1, 3)] {
        let request = fetch(&topic, 17, 0).with_max_bytes(limit as i32);
        let fetched = leader.ask(17, &request).await;
        let records = fetched.responses[0].partitions[0].records.clone().unwrap();
        assert_eq!(records.len(), batches * size, "limit {limit}");
    }
}

/// Goal: a consumer that waits gets a record as soon as it is stored. A batch for another node's partition is refused, so
/// that the client looks for the leader.
#[tokio::test(flavor = "multi_thread")]
async fn requests_find_the_leader_and_wait_for_records() {
    let cluster = start(3).await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;
    let mut reader = connect_to_leader(&cluster).await.0;
    let (read, written) = tokio::join!(
        async { reader.ask(17, &fetch(&topic, 17, 0)).await },
        async { leader.ask(9, &produce(&topic, 9, batch("late"))).await },
    );
    assert_eq!(written.responses[0].partition_responses[0].error_code, 0);
    let records = read.responses[0].partitions[0].records.clone().unwrap();
    assert!(records.windows(4).any(|part| part == b"late"));

    let leader_address = leader.address.clone();
    let mut refused = 0;
    for node in cluster.nodes() {
        if node.kafka_address() != leader_address {
            let mut other = Connection::open(&node.kafka_address()).await;
            let response = other.ask(9, &produce(&topic, 9, batch("lost"))).await;
            let error = response.responses[0].partition_responses[0].error_code;
            assert_eq!(error, NOT_LEADER_OR_FOLLOWER);
            refused += 1;
        }
    }
    assert_eq!(refused, 2);
}

/// Goal: administrative tools can create and describe topics, and are told which setting is wrong.
#[tokio::test(flavor = "multi_thread")]
async fn topics_are_managed_with_kafkas_names() {
    let cluster = start(1).await;
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    for version in 0..=4 {
        let announced = connection
            .ask(version, &ApiVersionsRequest::default())
            .await;
        assert_eq!(announced.error_code, 0);
        assert!(announced.api_keys.len() > 10);
    }
    for version in 0..=13 {
        assert_eq!(
            describe(&mut connection, version).await.error_code,
            0,
            "{version}"
        );
    }
    for version in 0..=5 {
        let allocated = connection
            .ask(
                version,
                &InitProducerIdRequest::default().with_transactional_id(None),
            )
            .await;
        assert_eq!(allocated.error_code, 0);
        assert!(allocated.producer_id.0 >= 0);
    }
    for version in 0..=2 {
        let described = connection
            .ask(version, &DescribeClusterRequest::default())
            .await;
        assert_eq!(described.brokers.len(), 1);
    }

    phase("create a topic");
    let setting = |name: &str, value: &str| {
        CreatableTopicConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    };
    let mut create = async |version, settings| {
        let topic = CreatableTopic::default()
            .with_name(topic_name("prices"))
            .with_num_partitions(4)
            .with_replication_factor(-1)
            .with_configs(settings);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]);
        let mut created = connection.ask(version, &request).await;
        created.topics.pop().unwrap()
    };
    let unknown = create(7, vec![setting("retention.hours", "1")]).await;
    assert_eq!(unknown.error_code, INVALID_CONFIG);
    assert!(unknown.error_message.unwrap().contains("retention.hours"));
    let settings = vec![
        setting("cleanup.policy", "compact"),
        setting("segment.bytes", "1000"),
    ];
    assert_eq!(create(7, settings).await.error_code, 0);
    for version in 2..=7 {
        assert_eq!(
            create(version, Vec::new()).await.error_code,
            TOPIC_ALREADY_EXISTS
        );
    }
    for version in 1..=4 {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text("prices"))
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let described = connection.ask(version, &request).await;
        let mut settings = described.results[0].configs.iter();
        let policy = settings.find(|setting| setting.name.as_str() == "cleanup.policy");
        assert_eq!(policy.unwrap().value.as_ref().unwrap().as_str(), "compact");
    }
}

async fn settings(connection: &mut Connection) -> BTreeMap<String, (String, i8)> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("orders"))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let mut described = connection.ask(4, &request).await;
    let settings = described.results.pop().unwrap().configs.into_iter();
    settings
        .map(|one| {
            (
                one.name.to_string(),
                (one.value.unwrap().to_string(), one.config_source),
            )
        })
        .collect()
}

/// Sets these settings of `orders`, and resets all others.
async fn replace(connection: &mut Connection, version: i16, settings: &[(&str, &str)]) -> i16 {
    let settings = settings.iter().map(|(name, value)| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("orders"))
        .with_configs(settings.collect());
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    connection.ask(version, &request).await.responses[0].error_code
}

/// Goal: a setting belongs to the topic from when it is set until it is reset, even if its value is the default. Tools that
/// compare a topic with its declaration rely on this.
#[tokio::test(flavor = "multi_thread")]
async fn settings_keep_their_source() {
    const OF_TOPIC: i8 = 1;
    const DEFAULT: i8 = 5;
    let mut cluster = start(1).await;
    let mut connection = connect_to_leader(&cluster).await.0;
    let policy = |source| ("delete".to_owned(), source);
    assert_eq!(
        settings(&mut connection).await["cleanup.policy"],
        policy(DEFAULT)
    );
    let both = [
        ("cleanup.policy", "delete"),
        ("retention.ms", "60000"),
        ("segment.ms", "1"),
    ];
    assert_eq!(replace(&mut connection, 0, &both).await, 0);
    assert!(
        cluster.nodes()[0].log().contains("segment.ms"),
        "it has no effect"
    );

    phase("after a restart");
    cluster.kill_all();
    cluster.start_all().await;
    let mut connection = connect_to_leader(&cluster).await.0;
    assert_eq!(
        settings(&mut connection).await["cleanup.policy"],
        policy(OF_TOPIC)
    );

    phase("a wrong value changes nothing, and settings that are left out are reset");
    assert_eq!(
        replace(&mut connection, 1, &[("retention.ms", "soon")]).await,
        INVALID_CONFIG
    );
    assert_eq!(settings(&mut connection).await["retention.ms"].0, "60000");
    assert_eq!(replace(&mut connection, 2, &[]).await, 0);
    let settings = settings(&mut connection).await;
    assert!(
        settings.values().all(|(_, source)| *source == DEFAULT),
        "{settings:?}"
    );
}

/// Goal: with `LogAppendTime`, the records of all clients get the time of the leader, and Kafka's producer is told so.
#[tokio::test(flavor = "multi_thread")]
async fn records_can_get_the_time_of_the_leader() {
    let cluster = start(1).await;
    let client = cluster.client().await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;
    let append = async |leader: &mut Connection| {
        let stored = leader.ask(9, &produce(&topic, 9, batch("old"))).await;
        stored.responses[0].partition_responses[0].log_append_time_ms
    };
    assert_eq!(append(&mut leader).await, -1);
    let setting = ("message.timestamp.type", "LogAppendTime");
    assert_eq!(replace(&mut leader, 2, &[setting]).await, 0);
    assert_eq!(settings(&mut leader).await[setting.0].0, setting.1);
    let told_ms = append(&mut leader).await;
    let record = ProducerRecord::new(name("orders"), "ours").timestamp(CREATED_AT);
    client.publish_one(Publication::new(record)).await.unwrap();

    let records = read(&client, &name("orders")).await;
    assert_eq!(records[0].timestamp, CREATED_AT);
    assert_eq!(records[1].timestamp.as_millis(), told_ms);
    assert!(records[1].timestamp > CREATED_AT && records[2].timestamp >= records[1].timestamp);
}

/// Goal: a consumer that asks for a minimum of bytes gets the batches of several writes in one response, each once.
#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_waits_for_its_minimum() {
    let cluster = start(1).await;
    let (mut writer, topic) = connect_to_leader(&cluster).await;
    let mut reader = connect_to_leader(&cluster).await.0;
    let values = ["one", "two", "six"];
    let bytes = values.len() * batch("one").len();
    let request = fetch(&topic, 17, 0).with_min_bytes(bytes as i32);
    let (read, ()) = tokio::join!(reader.ask(17, &request), async {
        for value in values {
            writer.ask(9, &produce(&topic, 9, batch(value))).await;
        }
    });
    let mut batches = read.responses[0].partitions[0].records.clone().unwrap();
    for value in values {
        let batch = RecordBatch::parse_first(&mut batches).unwrap().unwrap();
        assert_eq!(batch.records().unwrap()[0].value.as_ref().unwrap(), value);
    }
    assert!(batches.is_empty());
}

/// Goal: a consumer of a node that has lost the others is sent to look for the leader, instead of waiting for ever.
#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_majority_redirects_its_consumers() {
    let mut cluster = start(3).await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;
    let others = cluster
        .nodes()
        .iter()
        .filter(|node| node.kafka_address() != leader.address);
    for id in others.map(|node| node.id()).collect::<Vec<_>>() {
        cluster.node_mut(id).kill();
    }
    let request = fetch(&topic, 12, 0).with_max_wait_ms(100);
    until("the consumer is refused", TIMEOUT, async || {
        let fetched = leader.ask(12, &request).await;
        (fetched.responses[0].partitions[0].error_code == NOT_LEADER_OR_FOLLOWER).then_some(())
    })
    .await;
}

/// Goal: ACLs are the access rules of the cluster, in every version.
#[tokio::test(flavor = "multi_thread")]
async fn acls_are_access_rules() {
    const ANY: i8 = 1;
    const PREFIXED: i8 = 4;
    const READ: i8 = 3;
    const ALLOW: i8 = 3;
    let cluster = start(1).await;
    let admin = cluster.client().await.admin();
    let mut connection = connect_to_leader(&cluster).await.0;
    let acl = AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("ord"))
        .with_resource_pattern_type(PREFIXED)
        .with_principal(text("User:billing"))
        .with_host(text("*"))
        .with_operation(READ)
        .with_permission_type(ALLOW);
    let all = DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    for version in 1..=3 {
        connection
            .ask(
                version,
                &CreateAclsRequest::default().with_creations(vec![acl.clone()]),
            )
            .await;
        assert_eq!(
            admin.list_access_rules().await.unwrap(),
            ["key:billing consume topic:ord*"]
        );
        let deleted = connection
            .ask(
                version,
                &DeleteAclsRequest::default().with_filters(vec![all.clone()]),
            )
            .await;
        assert_eq!(
            deleted.filter_results[0].matching_acls[0].principal,
            acl.principal
        );
        assert!(admin.list_access_rules().await.unwrap().is_empty());
    }
}
