//! Abandoned consumer groups: their expiry, the limit of a coordinator, and their place in surveys.

use std::time::Duration;

use flotilla_client::{
    Admin, ClientError, ErrorCode, GroupConfig, GroupId, Offset, OffsetSpec, PartitionName,
    ProducerRecord, Subscription, Timestamp,
};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_types::partition_of_key;
use futures::{StreamExt, stream};
use kafka_protocol::messages::OffsetCommitRequest;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use super::initial_offsets::wait_for_assignment;
use crate::kafka::protocol::{self, Connection, text, topic_name};
use crate::support::faketime::speed_up_clocks;
use crate::support::topics::{FIRST, create, name, publish_with_ids};

const TIMEOUT: Duration = Duration::from_secs(60);
const COORDINATORS: u32 = 16;
const COORDINATOR_GROUPS_MAX: usize = 10_000;
const END: u64 = 2;
const GROUP_MAX_SIZE_REACHED: i16 = 81;

async fn start(node_count: u64) -> (Cluster, Admin) {
    let cluster = protocol::start(node_count).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    let records = (0..END).map(|_| ProducerRecord::new(name("orders"), "order"));
    publish_with_ids(&client, records.collect()).await;
    (cluster, client.admin())
}

fn groups_of(coordinator: u32) -> impl Iterator<Item = GroupId> {
    (0_u32..)
        .map(move |number| format!("pod-{coordinator}-{number:06}"))
        .filter(move |id| partition_of_key(id.as_bytes(), COORDINATORS).get() == coordinator)
        .map(|id| GroupId::parse(&id).unwrap())
}

async fn commit(admin: &Admin, group: &GroupId, offset: u64) -> Result<(), ClientError> {
    let partition = PartitionName::new(name("orders"), FIRST);
    let offsets = [(partition, Offset::new(offset))].into();
    admin.commit_offsets(group, &offsets).await?.remove(0).1
}

/// Returns the error code.
async fn commit_over_kafka(cluster: &Cluster, group: &GroupId) -> i16 {
    let topic = OffsetCommitRequestTopic::default()
        .with_name(topic_name("orders"))
        .with_partitions(vec![OffsetCommitRequestPartition::default()]);
    let request = OffsetCommitRequest::default()
        .with_group_id(text(group.as_str()).into())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let response = connection.ask(7, &request).await;
    response.topics[0].partitions[0].error_code
}

/// Leaves a group whose only unread record is in a topic that was created after its member had stopped.
async fn await_later_topic(cluster: &Cluster, group: &GroupId) {
    let client = cluster.client().await;
    let topics = Subscription::Topics(vec![name("orders"), name("refunds")]);
    let config = GroupConfig {
        start: OffsetSpec::Latest,
        ..GroupConfig::new(group.clone(), topics)
    };
    let mut consumer = client.group_consumer(config).unwrap();
    wait_for_assignment(&mut consumer, 1).await;
    consumer.close().await.unwrap();
    create(&client, &name("refunds"), 1, 1).await;
    publish_with_ids(
        &client,
        vec![ProducerRecord::new(name("refunds"), "refund")],
    )
    .await;
}

/// Restarts the node with a short expiry and fast clocks, and waits until groups have expired. Returns the others.
async fn expire(cluster: &mut Cluster, policy: &str) -> Vec<GroupId> {
    cluster.kill_all();
    let id = cluster.nodes()[0].id();
    let node = cluster.node_mut(id);
    node.add_environment("FLOTILLA_BROKER_GROUP_EXPIRY_MS", "60000");
    node.add_environment("FLOTILLA_BROKER_GROUP_EXPIRY_POLICY", policy);
    speed_up_clocks(node, 10);
    cluster.start_all().await;
    let has_expired = async || cluster.node(id).log().find("consumer groups have expired");
    until("groups expire", TIMEOUT, has_expired).await;
    let groups = cluster.client().await.admin().list_groups().await.unwrap();
    groups.into_iter().map(|summary| summary.group).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn full_coordinator_evicts_only_groups_without_unread_records() {
    let (mut cluster, admin) = start(1).await;
    let mut groups = groups_of(0);
    let behind = groups.next().unwrap();
    let new = groups.next().unwrap();
    let with_room = groups_of(1).next().unwrap();
    commit(&admin, &behind, END - 1).await.unwrap();
    commit(&admin, &with_room, END).await.unwrap();
    let awaiting = groups.next().unwrap();
    await_later_topic(&cluster, &awaiting).await;
    let abandoned: Vec<_> = groups.take(COORDINATOR_GROUPS_MAX - 2).collect();
    let add = async |group| commit(&admin, group, END).await.unwrap();
    stream::iter(&abandoned).for_each_concurrent(64, add).await;

    phase("the refusal and the finding name the limit and the setting");
    let explains = |text: &str| text.contains("10000") && text.contains("group_expiry_policy");
    let refusal = commit(&admin, &new, END).await.unwrap_err();
    assert_eq!(refusal.code(), ErrorCode::GroupFull);
    assert!(explains(&refusal.to_string()), "{refusal}");
    assert_eq!(
        commit_over_kafka(&cluster, &new).await,
        GROUP_MAX_SIZE_REACHED
    );
    until("doctor warns", TIMEOUT, async || {
        let doctor = flotilla(&["doctor", &cluster.bootstrap_argument()], "").await;
        explains(&doctor.stdout).then_some(())
    })
    .await;

    phase("the expiry makes room");
    let left = expire(&mut cluster, "keep_unread").await;
    assert!(left.contains(&behind) && left.contains(&awaiting) && left.contains(&with_room));
    commit(&admin, &new, END).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unconditional_expiry_deletes_a_group_with_unread_records() {
    let (mut cluster, admin) = start(1).await;
    commit(&admin, &GroupId::parse("billing").unwrap(), 0)
        .await
        .unwrap();
    assert_eq!(expire(&mut cluster, "unconditional").await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn limited_survey_prefers_a_stopped_group_to_newer_ones_without_lag() {
    let (_cluster, admin) = start(3).await;
    let stopped = GroupId::parse("billing").unwrap();
    commit(&admin, &stopped, END - 1).await.unwrap();
    for group in (0..COORDINATORS).flat_map(|coordinator| groups_of(coordinator).take(2)) {
        commit(&admin, &group, END).await.unwrap();
    }
    let now: Timestamp = admin.list_groups_in_detail().await.unwrap()[0]
        .used_at
        .unwrap();
    let mut surveyor = admin.surveyor().limit_idle_groups(1, TIMEOUT);
    // The first survey finds the high watermarks. One during a change of leaders can have more groups.
    let lag = until("the survey selects groups", TIMEOUT, async || {
        let survey = Box::pin(surveyor.survey(now)).await.ok()?;
        let lags = survey.lags.ok()?;
        if lags.len() > 3 || lags.len() as u64 + survey.omitted_lags != 33 {
            return None;
        }
        lags.into_iter().find(|lag| lag.group == stopped)
    })
    .await;
    assert_eq!(lag.records, Some(1));
}
