//! Kafka's share groups, with a member that sends the requests itself.

use flotilla_batch::RecordBatch;
use flotilla_client::GroupId;
use flotilla_harness::cluster::flotilla;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages::{self as wire, share_acknowledge_request, share_fetch_request};

use super::worker::{Worker, new_queue, publish_jobs};
use crate::kafka::protocol::{Connection, start, text, topic_name};
use crate::push::delivery::{TIMEOUT, describe, read};
use crate::support::topics::{create, name};

pub(super) const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const NOT_COORDINATOR: i16 = 16;
const INVALID_CONFIG: i16 = 40;
const INCONSISTENT_GROUP_PROTOCOL: i16 = 23;
const INVALID_REQUEST: i16 = 42;
const NON_EMPTY_GROUP: i16 = 68;
const GROUP_ID_NOT_FOUND: i16 = 69;
const INVALID_RECORD_STATE: i16 = 121;
const SHARE_SESSION_NOT_FOUND: i16 = 122;
const INVALID_SHARE_SESSION_EPOCH: i16 = 123;

/// One share session of a member. It fetches one partition, by default partition 0 of the topic `jobs`.
pub(super) struct Member {
    connection: Connection,
    group: &'static str,
    pub(super) id: &'static str,
    topic_name: &'static str,
    pub(super) partition: i32,
    pub(super) wait_ms: i32,
    topic: wire::share_group_heartbeat_response::TopicPartitions,
    pub(super) session_epoch: i32,
}

impl Member {
    /// Returns Kafka's error code if the member is refused.
    pub(super) async fn join(connection: Connection, group: &'static str) -> Result<Self, i16> {
        Self::join_for(connection, group, "jobs").await
    }

    pub(super) async fn join_for(
        connection: Connection,
        group: &'static str,
        topic_name: &'static str,
    ) -> Result<Self, i16> {
        let mut member = Self {
            connection,
            group,
            id: "member",
            topic_name,
            partition: 0,
            wait_ms: 200,
            topic: Default::default(),
            session_epoch: 0,
        };
        let joined = member.heartbeat(0).await;
        if joined.error_code != 0 {
            return Err(joined.error_code);
        }
        member.topic = joined.assignment.unwrap().topic_partitions.remove(0);
        Ok(member)
    }

    async fn heartbeat(&mut self, epoch: i32) -> wire::ShareGroupHeartbeatResponse {
        let request = wire::ShareGroupHeartbeatRequest::default()
            .with_group_id(text(self.group).into())
            .with_member_id(text(self.id))
            .with_member_epoch(epoch)
            .with_subscribed_topic_names(Some(vec![topic_name(self.topic_name)]));
        self.connection.ask(1, &request).await
    }

    pub(super) async fn fetch(&mut self) -> wire::ShareFetchResponse {
        let topic = share_fetch_request::FetchTopic::default()
            .with_topic_id(self.topic.topic_id)
            .with_partitions(vec![
                share_fetch_request::FetchPartition::default().with_partition_index(self.partition),
            ]);
        let request = wire::ShareFetchRequest::default()
            .with_group_id(Some(text(self.group).into()))
            .with_member_id(Some(text(self.id)))
            .with_share_session_epoch(self.session_epoch)
            .with_max_wait_ms(self.wait_ms)
            .with_max_bytes(1 << 20)
            .with_max_records(10)
            .with_topics(vec![topic]);
        self.session_epoch += 1;
        self.connection.ask(1, &request).await
    }

    /// Fetches exactly these offsets, each with this number of deliveries.
    pub(super) async fn expect(&mut self, expected: &[(i64, i16)]) {
        let mut found = Vec::new();
        until(&format!("{expected:?} are fetched"), TIMEOUT, async || {
            let mut response = self.fetch().await;
            assert_eq!(response.error_code, 0, "{response:?}");
            let partition = response.responses.pop()?.partitions.pop()?;
            let mut batches = partition.records.unwrap();
            while let Some(batch) = RecordBatch::parse_first(&mut batches).unwrap() {
                for record in batch.records().unwrap() {
                    let offset = record.offset.get().cast_signed();
                    let mut ranges = partition.acquired_records.iter();
                    let range = ranges
                        .find(|range| (range.first_offset..=range.last_offset).contains(&offset));
                    found.push((offset, range.unwrap().delivery_count));
                }
            }
            (found.len() >= expected.len()).then_some(())
        })
        .await;
        found.sort_unstable();
        assert_eq!(found, expected);
    }

    /// Returns the error code of the request, or else that of the partition.
    pub(super) async fn acknowledge(&mut self, first: i64, last: i64, kinds: &[i8]) -> i16 {
        let batch = share_acknowledge_request::AcknowledgementBatch::default()
            .with_first_offset(first)
            .with_last_offset(last)
            .with_acknowledge_types(kinds.to_vec());
        let partition = share_acknowledge_request::AcknowledgePartition::default()
            .with_partition_index(self.partition)
            .with_acknowledgement_batches(vec![batch]);
        let topic = share_acknowledge_request::AcknowledgeTopic::default()
            .with_topic_id(self.topic.topic_id)
            .with_partitions(vec![partition]);
        let request = wire::ShareAcknowledgeRequest::default()
            .with_group_id(Some(text(self.group).into()))
            .with_member_id(Some(text(self.id)))
            .with_share_session_epoch(self.session_epoch)
            .with_topics(vec![topic]);
        self.session_epoch += 1;
        let response = self.connection.ask(1, &request).await;
        response
            .responses
            .first()
            .map_or(response.error_code, |topic| topic.partitions[0].error_code)
    }
}

/// Changes a setting of the group `workers`, and returns the error code.
async fn configure(tool: &mut Connection, name: &str, value: &str) -> i16 {
    use wire::incremental_alter_configs_request as configs;

    let setting = configs::AlterableConfig::default()
        .with_name(text(name))
        .with_value(Some(text(value)));
    let group = configs::AlterConfigsResource::default()
        .with_resource_type(32)
        .with_resource_name(text("workers"))
        .with_configs(vec![setting]);
    let request = wire::IncrementalAlterConfigsRequest::default().with_resources(vec![group]);
    tool.ask(1, &request).await.responses[0].error_code
}

async fn setting(tool: &mut Connection, name: &str) -> String {
    let group = wire::describe_configs_request::DescribeConfigsResource::default()
        .with_resource_type(32)
        .with_resource_name(text("workers"))
        .with_configuration_keys(Some(vec![text(name)]));
    let request = wire::DescribeConfigsRequest::default().with_resources(vec![group]);
    let response = tool.ask(4, &request).await;
    response.results[0].configs[0]
        .value
        .as_deref()
        .unwrap()
        .to_owned()
}

async fn join_as_consumer(connection: &mut Connection, group: &str) -> i16 {
    let request = wire::ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text(group).into())
        .with_member_id(text("consumer"))
        .with_rebalance_timeout_ms(10_000)
        .with_subscribed_topic_names(Some(vec![topic_name("jobs")]));
    connection.ask(1, &request).await.error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_a_declared_queue_with_other_workers() {
    let cluster = start(3).await;
    let client = cluster.client().await;
    let connect =
        async |node: usize| Connection::open(&cluster.nodes()[node].kafka_address()).await;
    create(&client, &name("jobs"), 1, 3).await;
    publish_jobs(&client, &["a1", "a2", "b1", "c1"]).await;
    let config = [
        ("share_group", "workers"),
        ("ordering", "key"),
        ("retry_delays_ms", "0,0"),
    ];
    let worker = Worker::of_new_queue(&client, "work", &config).await;
    let mut member = Member::join(connect(0).await, "workers").await.unwrap();
    member.expect(&[(0, 1), (2, 1), (3, 1)]).await;

    phase("acknowledgements are settlements");
    assert_eq!(
        member
            .acknowledge(0, 3, &[ACCEPT, 0, RELEASE, REJECT])
            .await,
        0
    );
    assert_eq!(read(&client, &name("work_errors")).await.len(), 1);
    member.expect(&[(1, 1), (2, 2)]).await;

    phase("bad acknowledgements");
    assert_eq!(
        member.acknowledge(0, 0, &[ACCEPT]).await,
        INVALID_RECORD_STATE
    );
    assert_eq!(
        member.acknowledge(3, i64::MAX, &[ACCEPT]).await,
        INVALID_RECORD_STATE
    );
    assert_eq!(
        member.acknowledge(1, 2, &[ACCEPT, ACCEPT, ACCEPT]).await,
        INVALID_REQUEST
    );
    member.session_epoch += 1;
    assert_eq!(
        member.acknowledge(1, 1, &[ACCEPT]).await,
        INVALID_SHARE_SESSION_EPOCH
    );

    phase("a closed connection releases its records");
    member.connection = connect(1).await;
    assert_eq!(member.fetch().await.error_code, SHARE_SESSION_NOT_FOUND);
    worker.expect([("a2", 2), ("b1", 3)]).await;

    phase("on a new connection, a member is asked for its topics, and keeps its membership");
    let short = wire::ShareGroupHeartbeatRequest::default()
        .with_group_id(text("workers").into())
        .with_member_id(text(member.id))
        .with_member_epoch(1)
        .with_subscribed_topic_names(None);
    assert_eq!(
        member.connection.ask(1, &short).await.error_code,
        NOT_COORDINATOR
    );
    assert_eq!(member.heartbeat(1).await.error_code, 0);

    phase("a group has members of one kind");
    let connection = &mut connect(2).await;
    assert_eq!(
        join_as_consumer(connection, "workers").await,
        INCONSISTENT_GROUP_PROTOCOL
    );
    assert_eq!(join_as_consumer(connection, "readers").await, 0);
    assert_eq!(
        Member::join(connect(2).await, "readers").await.err(),
        Some(GROUP_ID_NOT_FOUND)
    );
    let second = new_queue("second", &[("share_group", "workers")]);
    assert!(client.admin().create_subscription(second).await.is_err());
    assert!(
        client
            .admin()
            .describe_group(&GroupId::parse("workers").unwrap())
            .await
            .is_err()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_administer_a_group_whose_first_member_has_created_its_queue() {
    use wire::alter_share_group_offsets_request as alter;

    let cluster = start(1).await;
    let client = cluster.client().await;
    let connect = async || Connection::open(&cluster.nodes()[0].kafka_address()).await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "b1", "c1"]).await;
    let tool = &mut connect().await;
    assert_eq!(
        configure(tool, "share.auto.offset.reset", "earliest").await,
        0
    );
    assert_ne!(
        configure(tool, "share.isolation.level", "read_uncommitted").await,
        0
    );
    let mut member = Member::join(connect().await, "workers").await.unwrap();
    member.expect(&[(0, 1), (1, 1), (2, 1)]).await;
    assert_eq!(member.acknowledge(0, 1, &[ACCEPT]).await, 0);
    assert_eq!(configure(tool, "share.delivery.count.limit", "3").await, 0);
    assert_eq!(
        describe(&client, "workers.jobs").await.config.max_attempts,
        3
    );

    phase("list and describe");
    let listed = tool
        .ask(5, &wire::ListGroupsRequest::default())
        .await
        .groups;
    assert_eq!(
        (
            listed[0].group_type.as_str(),
            listed[0].group_state.as_str()
        ),
        ("share", "Stable")
    );
    let request =
        wire::ShareGroupDescribeRequest::default().with_group_ids(vec![text("workers").into()]);
    let members = &tool.ask(1, &request).await.groups[0].members;
    assert_eq!(members[0].assignment.topic_partitions[0].partitions, [0]);
    let group =
        wire::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup::default(
        );
    let request = wire::DescribeShareGroupOffsetsRequest::default().with_groups(vec![
        group
            .with_group_id(text("workers").into())
            .with_topics(None),
    ]);
    assert_eq!(
        tool.ask(0, &request).await.groups[0].topics[0].partitions[0].start_offset,
        2
    );

    phase("only an empty group is moved or deleted");
    let partition = alter::AlterShareGroupOffsetsRequestPartition::default().with_start_offset(1);
    let topic = alter::AlterShareGroupOffsetsRequestTopic::default()
        .with_topic_name(topic_name("jobs"))
        .with_partitions(vec![partition]);
    let moving = wire::AlterShareGroupOffsetsRequest::default()
        .with_group_id(text("workers").into())
        .with_topics(vec![topic]);
    let deleting =
        wire::DeleteGroupsRequest::default().with_groups_names(vec![text("workers").into()]);
    assert_eq!(tool.ask(0, &moving).await.error_code, NON_EMPTY_GROUP);
    assert_eq!(
        tool.ask(2, &deleting).await.results[0].error_code,
        NON_EMPTY_GROUP
    );
    assert_eq!(member.heartbeat(-1).await.error_code, 0);
    assert_eq!(
        tool.ask(0, &moving).await.responses[0].partitions[0].error_code,
        0
    );
    member.expect(&[(1, 1), (2, 1)]).await;
    assert_eq!(tool.ask(2, &deleting).await.results[0].error_code, 0);
    assert_eq!(client.admin().list_subscriptions().await.unwrap(), []);
    assert_eq!(
        tool.ask(2, &deleting).await.results[0].error_code,
        GROUP_ID_NOT_FOUND
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_show_and_keep_the_configuration_of_a_declared_queue() {
    const LOCKS: &str = "share.partition.max.record.locks";
    const RENEW: i8 = 4;

    let cluster = start(1).await;
    let client = cluster.client().await;
    let connect = async || Connection::open(&cluster.nodes()[0].kafka_address()).await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a1", "b1"]).await;
    let config = [
        ("share_group", "workers"),
        ("attempt_timeout_ms", "300000"),
        ("max_in_flight", "7"),
    ];
    Worker::of_new_queue(&client, "work", &config).await;
    let tool = &mut connect().await;
    assert_eq!(
        setting(tool, "share.record.lock.duration.ms").await,
        "300000"
    );
    assert_eq!(setting(tool, "share.delivery.count.limit").await, "10");
    assert_eq!(setting(tool, LOCKS).await, "7");

    phase("without its offsets or its group, the queue starts anew");
    let topic =
        wire::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic::default()
            .with_topic_name(topic_name("jobs"));
    let request = wire::DeleteShareGroupOffsetsRequest::default()
        .with_group_id(text("workers").into())
        .with_topics(vec![topic]);
    assert_eq!(tool.ask(0, &request).await.responses[0].error_code, 0);
    let request =
        wire::DeleteGroupsRequest::default().with_groups_names(vec![text("workers").into()]);
    assert_eq!(tool.ask(2, &request).await.results[0].error_code, 0);
    assert_eq!(setting(tool, LOCKS).await, "7");
    publish_jobs(&client, &["c1", "d1"]).await;

    phase("a group with its name is a finding");
    Member::join(connect().await, "work").await.unwrap();
    let doctor = flotilla(&[&cluster.bootstrap_argument(), "doctor"], "").await;
    assert!(
        doctor.stdout.contains("share_group=work"),
        "{}",
        doctor.stdout
    );

    phase("settings take effect, or are refused");
    assert_eq!(
        configure(tool, "errors.deadletterqueue.topic.name", "failed").await,
        INVALID_CONFIG
    );
    assert_eq!(
        configure(tool, "share.renew.acknowledge.enable", "false").await,
        0
    );
    let mut member = Member::join(connect().await, "workers").await.unwrap();
    member.expect(&[(2, 1), (3, 1)]).await;
    assert_eq!(
        member.acknowledge(2, 2, &[RENEW]).await,
        INVALID_RECORD_STATE
    );
    assert_eq!(member.acknowledge(2, 2, &[ACCEPT]).await, 0);
    assert_eq!(configure(tool, LOCKS, "100").await, 0);
    assert_eq!(setting(tool, LOCKS).await, "100");
}
