//! Kafka's protocol, used through the library `kafka-protocol` in all versions.

use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use flotilla_client::{Client, OffsetSpec, ProducerRecord, Publication, Timestamp};
use flotilla_tests::cluster::{Cluster, ClusterOptions};
use flotilla_tests::condition::until;
use flotilla_tests::phase::phase;
use flotilla_types::{BatchBuilder, Compression};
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
    ApiVersionsRequest, CreateAclsRequest, CreateTopicsRequest, DeleteAclsRequest,
    DescribeClusterRequest, DescribeConfigsRequest, FetchRequest, InitProducerIdRequest,
    ListOffsetsRequest, MetadataRequest, ProduceRequest, RequestHeader, ResponseHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::push::read;
use crate::topics::name;

const LIMIT: Duration = Duration::from_secs(30);
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const UNSUPPORTED_VERSION: i16 = 35;
const TOPIC_ALREADY_EXISTS: i16 = 36;
const INVALID_CONFIG: i16 = 40;

pub(crate) struct Connection {
    stream: TcpStream,
    last_id: i32,
}

impl Connection {
    pub(crate) async fn open(address: &str) -> Self {
        Self {
            stream: TcpStream::connect(address).await.unwrap(),
            last_id: 0,
        }
    }

    pub(crate) async fn ask<Q: Request>(&mut self, version: i16, request: &Q) -> Q::Response {
        self.last_id += 1;
        let header = RequestHeader::default()
            .with_request_api_key(Q::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.last_id)
            .with_client_id(Some(StrBytes::from_static_str("tests")));
        let mut sent = BytesMut::new();
        header
            .encode(&mut sent, Q::header_version(version))
            .unwrap();
        request.encode(&mut sent, version).unwrap();
        let length = u32::try_from(sent.len()).unwrap();
        self.stream.write_u32(length).await.unwrap();
        self.stream.write_all(&sent).await.unwrap();
        let mut answer = self.frame().await;
        let header = ResponseHeader::decode(&mut answer, Q::Response::header_version(version));
        assert_eq!(header.unwrap().correlation_id, self.last_id);
        let response = Q::Response::decode(&mut answer, version).unwrap();
        assert!(!answer.has_remaining(), "version {version} of {}", Q::KEY);
        response
    }

    async fn frame(&mut self) -> Bytes {
        let length = self.stream.read_u32().await.unwrap();
        let mut answer = vec![0; length as usize];
        self.stream.read_exact(&mut answer).await.unwrap();
        answer.into()
    }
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
fn batch(value: &str) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    let time = Timestamp::from_millis(1_700_000_000_000);
    builder
        .push(time, Some(b"key"), Some(value.as_bytes()), &[])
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
async fn connect_to_leader(cluster: &Cluster) -> (Connection, MetadataResponseTopic) {
    let mut any = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    // A client also asks again until the new topic has a leader.
    let (address, topic) = until("the leader is known", LIMIT, async || {
        let topic = describe(&mut any, 12).await;
        let leader = topic.partitions.first()?.leader_id;
        let brokers = any.ask(12, &request).await.brokers;
        let broker = brokers.iter().find(|broker| broker.node_id == leader)?;
        Some((format!("{}:{}", broker.host.as_str(), broker.port), topic))
    })
    .await;
    (Connection::open(&address).await, topic)
}

fn produce(topic: &MetadataResponseTopic, version: i16, records: Bytes) -> ProduceRequest {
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

fn fetch(topic: &MetadataResponseTopic, version: i16, offset: i64) -> FetchRequest {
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
async fn kafkas_clients_and_ours_share_a_topic() {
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

    let leader_address = leader.stream.peer_addr().unwrap().to_string();
    let mut refused = 0;
    for node in cluster.nodes() {
        if node.kafka_address() != leader_address {
            let mut other = Connection::open(&node.kafka_address()).await;
            let answer = other.ask(9, &produce(&topic, 9, batch("lost"))).await;
            let error = answer.responses[0].partition_responses[0].error_code;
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
        const TOPIC: i8 = 2;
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

/// Goal: what is not Kafka's protocol ends its own connection, the log names the cause, and other clients notice nothing.
#[tokio::test(flavor = "multi_thread")]
async fn foreign_and_broken_requests_harm_nobody() {
    let cluster = start(1).await;
    let node = &cluster.nodes()[0];
    let mut other = Connection::open(&node.kafka_address()).await;
    for (sent, cause) in [
        (&b"GET / HTTP/1.1\r\n\r\n"[..], "it sends HTTP"),
        (&[0x16, 3, 1, 2, 0, 1, 0, 1], "it sends TLS"),
        (&[0x7f, 0xff, 0xff, 0xff, 0], "2147483647 bytes"),
        // Version 2 of Produce.
        (
            &[0, 0, 0, 10, 0, 0, 0, 2, 0, 0, 0, 1, 0xff, 0xff],
            "version 2 of Produce",
        ),
        // Metadata for 2,147,483,647 topics.
        (
            &[
                0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff,
            ],
            "does not follow Kafka's protocol",
        ),
    ] {
        let mut connection = Connection::open(&node.kafka_address()).await;
        connection.stream.write_all(sent).await.unwrap();
        let mut heard = Vec::new();
        // The node may reset the connection, because it does not read everything.
        let _ = connection.stream.read_to_end(&mut heard).await;
        assert_eq!(heard, b"");
        assert!(node.log().contains(cause), "{cause}");
    }

    phase("a version that only later clients know");
    let future = [0, 0, 0, 10, 0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff];
    let mut connection = Connection::open(&node.kafka_address()).await;
    connection.stream.write_all(&future).await.unwrap();
    let mut answer = connection.frame().await;
    assert_eq!(
        (answer.get_i32(), answer.get_i16()),
        (7, UNSUPPORTED_VERSION)
    );
    assert!(answer.get_i32() > 10, "the versions of this node");

    assert_eq!(
        other
            .ask(4, &ApiVersionsRequest::default())
            .await
            .error_code,
        0
    );
}

/// Goal: ACLs are the access rules of the cluster, in every version.
#[tokio::test(flavor = "multi_thread")]
async fn acls_are_access_rules() {
    const ANY: i8 = 1;
    const TOPIC: i8 = 2;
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
