//! Requests of monitors and operators need the rights that they need in Kafka, and describe every replica and node.

use flotilla_client::NewTopic;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};

use crate::kafka::protocol::{
    Connection, TIMEOUT, batch, connect_to_leader, produce, start, text, topic_name,
};
use crate::kafka::security::{plain, write};
use crate::kafka::tools::{elect, reassign};
use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::name;

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const LOG_DIR_NOT_FOUND: i16 = 57;
const ELECTION_NOT_NEEDED: i16 = 84;

pub(crate) fn move_to_directory(topic: &str, path: &str) -> wire::AlterReplicaLogDirsRequest {
    let topic = AlterReplicaLogDirTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(vec![0]);
    let directory = AlterReplicaLogDir::default()
        .with_path(text(path))
        .with_topics(vec![topic]);
    wire::AlterReplicaLogDirsRequest::default().with_dirs(vec![directory])
}

/// A cluster whose topic `orders` has one record.
async fn start_with_orders() -> Guarded {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    let orders = NewTopic::new(name("orders"));
    operator
        .admin()
        .create_topic_retrying(orders)
        .await
        .unwrap();
    let writer = plain(&guarded.cluster, &guarded.administrator).await;
    assert_eq!(write(&mut writer.unwrap()).await, 0);
    guarded
}

/// The connection of a new user that has only this rule.
pub(super) async fn user_with(guarded: &Guarded, user: &str, rule: &str) -> Connection {
    let admin = guarded
        .client(&guarded.administrator)
        .await
        .unwrap()
        .admin();
    let rules = vec![format!("key:{user} {rule}")];
    admin.change_access_rules(rules, Vec::new()).await.unwrap();
    let key = admin.create_key_retrying(user).await.unwrap();
    plain(&guarded.cluster, &key).await.unwrap()
}

/// The error, the offset and the timestamp.
async fn look_up(to: &mut Connection, timestamp: i64) -> (i16, i64, i64) {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name("orders"))
        .with_partitions(vec![partition]);
    let request = wire::ListOffsetsRequest::default().with_topics(vec![topic]);
    let found = to
        .ask(7, &request)
        .await
        .topics
        .remove(0)
        .partitions
        .remove(0);
    (found.error_code, found.offset, found.timestamp)
}

#[tokio::test(flavor = "multi_thread")]
async fn offset_by_time_needs_only_the_right_to_describe() {
    const MAX_TIMESTAMP: i64 = -3;
    let guarded = start_with_orders().await;
    let monitor = &mut user_with(&guarded, "monitor", "describe topic:orders").await;
    let other = &mut user_with(&guarded, "other", "all topic:other").await;
    for timestamp in [1_000, MAX_TIMESTAMP] {
        assert_eq!(look_up(monitor, timestamp).await, (0, 0, 1_700_000_000_000));
        assert_eq!(
            look_up(other, timestamp).await,
            (TOPIC_AUTHORIZATION_FAILED, -1, -1)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn moves_and_elections_need_only_the_right_to_alter_the_cluster() {
    let guarded = start_with_orders().await;
    let to = &mut user_with(&guarded, "balancer", "alter cluster").await;
    let moved = to.ask(0, &reassign("orders", &[(0, Some(vec![1]))])).await;
    assert_eq!(moved.responses[0].partitions[0].error_code, 0, "{moved:?}");
    let elected = to.ask(2, &elect("orders")).await.replica_election_results;
    assert_eq!(
        elected[0].partition_result[0].error_code,
        ELECTION_NOT_NEEDED
    );

    phase("a replica can only be moved to the directory in which it is");
    for (topic, path, error) in [
        ("orders", "data", 0),
        ("orders", "/mnt/other", LOG_DIR_NOT_FOUND),
        ("missing", "data", UNKNOWN_TOPIC_OR_PARTITION),
    ] {
        for version in [1, 2] {
            let moved = to.ask(version, &move_to_directory(topic, path)).await;
            assert_eq!(
                moved.results[0].partitions[0].error_code, error,
                "{topic} {path}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn quota_can_precede_its_user_and_doctor_reports_it_until_then() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let to = &mut plain(&guarded.cluster, &guarded.administrator)
        .await
        .unwrap();
    let entity = EntityData::default()
        .with_entity_type(text("user"))
        .with_entity_name(Some(text("billing")));
    let limit = OpData::default()
        .with_key(text("producer_byte_rate"))
        .with_value(1e6);
    let entry = EntryData::default()
        .with_entity(vec![entity])
        .with_ops(vec![limit]);
    let request = wire::AlterClientQuotasRequest::default().with_entries(vec![entry]);
    let altered = to.ask(1, &request).await;
    assert_eq!(altered.entries[0].error_code, 0, "{altered:?}");
    let expected = "the quota of key:billing is not in full effect";
    let findings = guarded.findings().await;
    assert!(findings.contains(expected), "{findings}");

    user_with(&guarded, "billing", "publish topic:orders").await;
    until("the finding has ended", TIMEOUT, async || {
        (!guarded.findings().await.contains(expected)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_have_sizes_and_a_stopped_node_is_fenced() {
    const RECORD_BYTES: usize = 100_000;
    let mut cluster = start(3).await;
    let (mut leader, topic) = connect_to_leader(&cluster).await;
    let records = batch(&"x".repeat(RECORD_BYTES));
    let written = leader.ask(9, &produce(&topic, 9, records)).await;
    assert_eq!(written.responses[0].partition_responses[0].error_code, 0);
    let request = wire::DescribeLogDirsRequest::default().with_topics(None);
    for node in cluster.nodes() {
        let mut connection = Connection::open(&node.kafka_address()).await;
        until("the node reports its replica", TIMEOUT, async || {
            let topics = connection.ask(4, &request).await.results.remove(0).topics;
            let orders = topics
                .iter()
                .find(|topic| topic.name.as_str() == "orders")?;
            (orders.partitions[0].partition_size >= RECORD_BYTES as i64).then_some(())
        })
        .await;
    }

    phase("a stopped node is listed only on request");
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let mut listed = async |includes_fenced| {
        let request =
            wire::DescribeClusterRequest::default().with_include_fenced_brokers(includes_fenced);
        let brokers = connection.ask(2, &request).await.brokers;
        Vec::from_iter(
            brokers
                .iter()
                .map(|broker| (broker.broker_id.0, broker.is_fenced)),
        )
    };
    until("all nodes are listed", TIMEOUT, async || {
        (listed(false).await.len() == 3).then_some(())
    })
    .await;
    let stopped = cluster.nodes()[2].id();
    cluster.node_mut(stopped).kill();
    until("node 3 is fenced", TIMEOUT, async || {
        (listed(true).await == [(1, false), (2, false), (3, true)]).then_some(())
    })
    .await;
    assert_eq!(listed(false).await, [(1, false), (2, false)]);
}
