//! Consumer groups through Kafka's protocol, in all versions. `make test-kafka` tests them with Kafka's own clients.

use std::time::Duration;

use flotilla_client::{GroupId, Offset, PartitionName};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic,
};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::protocol::StrBytes;

use crate::kafka::protocol::{Connection, describe, start, text, topic_name};
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(30);
const NOT_COORDINATOR: i16 = 16;
const UNKNOWN_MEMBER_ID: i16 = 25;
const REBALANCE_IN_PROGRESS: i16 = 27;
const MEMBER_ID_REQUIRED: i16 = 79;

/// A member of a classic group. It sends the newest version of each request up to `version`.
struct Member {
    connection: Connection,
    version: i16,
    group: wire::GroupId,
    id: StrBytes,
    generation: i32,
}

impl Member {
    async fn connect(address: &str, group: &str, version: i16) -> Self {
        Self {
            connection: Connection::open(address).await,
            version,
            group: text(group).into(),
            id: text(""),
            generation: -1,
        }
    }

    /// Joins and gets its assignment. The leader assigns each member its id.
    async fn join(&mut self) -> i16 {
        let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
        let request = wire::JoinGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_session_timeout_ms(60_000)
            .with_rebalance_timeout_ms(4_000)
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol]);
        let joined = until("the member has joined", TIMEOUT, async || {
            let request = request.clone().with_member_id(self.id.clone());
            let joined = self.connection.ask(self.version, &request).await;
            if [0, MEMBER_ID_REQUIRED].contains(&joined.error_code) {
                self.id = joined.member_id.clone();
            }
            (![MEMBER_ID_REQUIRED, NOT_COORDINATOR].contains(&joined.error_code)).then_some(joined)
        })
        .await;
        if joined.error_code != 0 {
            return joined.error_code;
        }
        self.generation = joined.generation_id;
        let shares = joined.members.into_iter().map(|member| {
            SyncGroupRequestAssignment::default()
                .with_assignment(member.member_id.clone().into_bytes())
                .with_member_id(member.member_id)
        });
        let request = wire::SyncGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.id.clone())
            .with_generation_id(self.generation)
            .with_assignments(shares.collect());
        let synced = self.connection.ask(self.version.min(5), &request).await;
        assert_eq!(synced.assignment, self.id.as_str(), "{synced:?}");
        synced.error_code
    }

    async fn heartbeat(&mut self) -> i16 {
        let request = wire::HeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.id.clone())
            .with_generation_id(self.generation);
        until("the coordinator answers", TIMEOUT, async || {
            let response = self.connection.ask(self.version.min(4), &request).await;
            Some(response.error_code).filter(|error| *error != NOT_COORDINATOR)
        })
        .await
    }

    async fn commit(&mut self, offset: i64) -> i16 {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic_name("orders"))
            .with_partitions(vec![partition]);
        let request = wire::OffsetCommitRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.id.clone())
            .with_generation_id_or_member_epoch(self.generation)
            .with_topics(vec![topic]);
        self.connection
            .ask(self.version.max(2), &request)
            .await
            .topics[0]
            .partitions[0]
            .error_code
    }

    async fn committed(&mut self) -> i64 {
        let request = wire::OffsetFetchRequest::default();
        if self.version >= 8 {
            let group = OffsetFetchRequestGroup::default()
                .with_group_id(self.group.clone())
                .with_topics(None);
            let response = self
                .connection
                .ask(self.version, &request.with_groups(vec![group]))
                .await;
            return response.groups[0].topics[0].partitions[0].committed_offset;
        }
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic_name("orders"))
            .with_partition_indexes(vec![0]);
        let request = request
            .with_group_id(self.group.clone())
            .with_topics(Some(vec![topic]));
        self.connection
            .ask(self.version.max(1), &request)
            .await
            .topics[0]
            .partitions[0]
            .committed_offset
    }

    async fn leave(&mut self) -> i16 {
        let request = wire::LeaveGroupRequest::default().with_group_id(self.group.clone());
        let request = match self.version {
            ..3 => request.with_member_id(self.id.clone()),
            _ => request.with_members(vec![
                MemberIdentity::default().with_member_id(self.id.clone()),
            ]),
        };
        self.connection
            .ask(self.version.min(5), &request)
            .await
            .error_code
    }
}

async fn start_with_orders(node_count: u32) -> Cluster {
    let cluster = start(node_count.into()).await;
    create(&cluster.client().await, &name("orders"), 2, node_count).await;
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    until(
        "all nodes have registered their addresses",
        TIMEOUT,
        async || {
            let known = connection
                .ask(0, &wire::DescribeClusterRequest::default())
                .await;
            (known.brokers.len() == node_count as usize).then_some(())
        },
    )
    .await;
    cluster
}

/// Goal: a group goes through its whole life in every version, with an id that our own groups could not have.
#[tokio::test(flavor = "multi_thread")]
async fn a_classic_group_works_in_every_version() {
    let cluster = start_with_orders(1).await;
    let address = cluster.nodes()[0].kafka_address();
    let mut tool = Connection::open(&address).await;
    for version in 0..=9 {
        phase(format_args!("version {version}"));
        let mut member = Member::connect(&address, "shop: billing", version).await;
        let find = wire::FindCoordinatorRequest::default();
        let port = match version {
            ..4 => tool.ask(version, &find.with_key(text("g"))).await.port,
            _ => {
                tool.ask(version.min(6), &find.with_coordinator_keys(vec![text("g")]))
                    .await
                    .coordinators[0]
                    .port
            }
        };
        assert_eq!(address, format!("127.0.0.1:{port}"));
        assert_eq!(
            [
                member.join().await,
                member.heartbeat().await,
                member.commit(7).await
            ],
            [0; 3]
        );
        assert_eq!(member.committed().await, 7);
        let listed = tool
            .ask(version.min(5), &wire::ListGroupsRequest::default())
            .await;
        assert_eq!(listed.groups[0].group_id, member.group);
        let request =
            wire::DescribeGroupsRequest::default().with_groups(vec![member.group.clone()]);
        let described = &tool.ask(version.min(6), &request).await.groups[0];
        assert_eq!(
            (
                described.group_state.as_str(),
                &described.members[0].member_id
            ),
            ("Stable", &member.id)
        );
        assert_eq!(member.leave().await, 0);
        let request = wire::DeleteGroupsRequest::default().with_groups_names(vec![member.group]);
        assert_eq!(
            tool.ask(version.min(2), &request).await.results[0].error_code,
            0
        );
    }

    phase("a transactional id has a coordinator, too");
    let find = wire::FindCoordinatorRequest::default()
        .with_key(text("t"))
        .with_key_type(1);
    assert_eq!(tool.ask(3, &find).await.error_code, 0);
}

/// Goal: members and offsets survive the kill of the coordinator without a rebalance. A member that responds too late is
/// removed and cannot commit. Our own client sees and changes the same offsets.
#[tokio::test(flavor = "multi_thread")]
async fn a_classic_group_survives_its_coordinator_and_fences_late_members() {
    let mut cluster = start_with_orders(3).await;
    let (admin, group) = (
        cluster.client().await.admin(),
        GroupId::parse("billing").unwrap(),
    );
    let offsets = [(PartitionName::new(name("orders"), FIRST), Offset::ZERO)].into();
    admin.commit_offsets(&group, &offsets).await.unwrap();
    let coordinator = admin.describe_group(&group).await.unwrap().coordinator;
    let mut addresses = cluster.nodes().iter().map(|node| node.kafka_address());
    let address = addresses
        .find(|other| *other != cluster.node(coordinator).kafka_address())
        .unwrap();
    let mut first = Member::connect(&address, "billing", 9).await;
    assert_eq!(first.committed().await, 0);
    assert_eq!([first.join().await, first.commit(5).await], [0; 2]);

    phase("kill the coordinator");
    cluster.node_mut(coordinator).kill();
    assert_eq!((first.heartbeat().await, first.committed().await), (0, 5));

    phase("a second member joins, and the first one does not join again");
    let mut second = Member::connect(&address, "billing", 9).await;
    let told = until("the rebalance begins", TIMEOUT, async || {
        Some(first.heartbeat().await).filter(|error| *error != 0)
    });
    assert_eq!(
        tokio::join!(second.join(), told),
        (0, REBALANCE_IN_PROGRESS)
    );
    assert_eq!(second.commit(9).await, 0);
    assert_eq!(
        [first.commit(6).await, first.join().await],
        [UNKNOWN_MEMBER_ID; 2]
    );
    let described = admin.describe_group(&group).await.unwrap();
    assert_eq!(
        (described.members.len(), described.offsets[0].offset.get()),
        (1, 9)
    );
}

/// Goal: in the consumer protocol, a member gets a partition only after the previous one has given it up.
#[tokio::test(flavor = "multi_thread")]
async fn a_partition_moves_after_its_consumer_has_released_it() {
    let cluster = start_with_orders(1).await;
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let topic = describe(&mut connection, 12).await.topic_id;
    let mut heartbeat = async |member: &str, epoch: i32, owned: &[i32]| {
        let owned = wire::consumer_group_heartbeat_request::TopicPartitions::default()
            .with_topic_id(topic)
            .with_partitions(owned.to_vec());
        let request = wire::ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text("billing").into())
            .with_member_id(text(member))
            .with_member_epoch(epoch)
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(vec![topic_name("orders")]))
            .with_topic_partitions(Some(vec![owned]));
        let response = connection.ask(1, &request).await;
        assert_eq!(response.error_code, 0, "{response:?}");
        let topics = response.assignment.unwrap().topic_partitions.into_iter();
        (
            response.member_epoch,
            Vec::from_iter(topics.flat_map(|topic| topic.partitions)),
        )
    };
    let (first, all) = heartbeat("a+/", 0, &[]).await;
    assert_eq!(all, [0, 1]);
    let (second, _) = heartbeat("b", 0, &[]).await;
    let (first, kept) = heartbeat("a+/", first, &all).await;
    assert_eq!(kept.len(), 1);
    assert!(heartbeat("b", second, &[]).await.1.is_empty());
    heartbeat("a+/", first, &kept).await;
    assert_eq!(heartbeat("b", second, &[]).await.1, [1 - kept[0]]);
}
