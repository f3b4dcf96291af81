//! What Kafka's tools administer: replicas, leaders, the quorum, settings of groups, users and ACLs that deny.

use std::time::Duration;

use aws_lc_rs::pbkdf2;
use flotilla_client::{AccessQuestion, Admin, ErrorCode, NewTopic, PartitionIndex};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};

use crate::kafka::protocol::{Connection, text, topic_name};
use crate::kafka::security::{begin, plain, scram, step, write};
use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::name;

const TIMEOUT: Duration = Duration::from_secs(30);
/// Types of resources with settings.
const TOPIC: i8 = 2;
const GROUP: i8 = 32;
const SHA_256: i8 = 1;
const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const GROUP_AUTHORIZATION_FAILED: i16 = 30;
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
const INVALID_REPLICATION_FACTOR: i16 = 38;
const INVALID_REPLICA_ASSIGNMENT: i16 = 39;
const INVALID_CONFIG: i16 = 40;
const SASL_AUTHENTICATION_FAILED: i16 = 58;
const ELECTION_NOT_NEEDED: i16 = 84;
const NO_REASSIGNMENT_IN_PROGRESS: i16 = 85;
const RESOURCE_NOT_FOUND: i16 = 91;
const UNACCEPTABLE_CREDENTIAL: i16 = 93;
const INVALID_UPDATE_VERSION: i16 = 95;

#[tokio::test(flavor = "multi_thread")]
async fn tools_move_replicas_elect_leaders_and_describe_the_cluster() {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 3,
        settings: vec![
            ("listen.kafka", String::new()),
            ("broker.leader_balance_ms", "\"off\"".to_owned()),
            ("kafka.reauthenticate_ms", "300".to_owned()),
        ],
    })
    .await;
    let admin = cluster.client().await.admin();
    let topic = NewTopic::new(name("orders"))
        .partitions(1)
        .replication_factor(2);
    admin.create_topic_retrying(topic).await.unwrap();
    let to = &mut Connection::open(&cluster.nodes()[0].kafka_address()).await;
    Box::pin(move_a_replica(to, &admin)).await;
    Box::pin(elect_the_preferred_leader(to, &admin)).await;
    Box::pin(describe_quorum_and_features(to)).await;
    Box::pin(end_a_login(&cluster)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn users_denials_and_group_settings_keep_teams_apart() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let admin = guarded
        .client(&guarded.administrator)
        .await
        .unwrap()
        .admin();
    admin
        .create_topic_retrying(NewTopic::new(name("orders")))
        .await
        .unwrap();
    let rules = [
        "key:* all topic:orders",
        "key:shop all group:shop.*",
        "key:manager alter access",
    ];
    let rules = rules.map(str::to_owned).to_vec();
    admin.change_access_rules(rules, Vec::new()).await.unwrap();
    let shop = admin.create_key_retrying("shop").await.unwrap();
    let manager = admin.create_key_retrying("manager").await.unwrap();
    let cluster = &guarded.cluster;
    Box::pin(manage_a_user(cluster, &manager, &shop)).await;
    Box::pin(configure_a_group(cluster, &shop, &manager)).await;
    Box::pin(deny_writes(cluster, &admin, &manager, &shop)).await;

    phase("a caller that may alter access creates keys, but none for an administrator");
    let as_manager = guarded.client(&manager).await.unwrap();
    let refused = as_manager.admin().create_key("bootstrap").await;
    assert_eq!(refused.unwrap_err().code(), ErrorCode::PermissionDenied);
    as_manager
        .admin()
        .create_key_retrying("another")
        .await
        .unwrap();

    phase("a connection can authenticate again, but only as the same principal");
    let to = &mut plain(cluster, &manager).await.unwrap();
    for (key, is_accepted) in [(&manager, true), (&guarded.administrator, false)] {
        let handshake = wire::SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
        assert_eq!(to.ask(1, &handshake).await.error_code, 0);
        assert_eq!(
            step(to, format!("\0anyone\0{key}")).await.is_ok(),
            is_accepted
        );
    }
    let refused = to.ask(2, &quorum()).await;
    assert_eq!(refused.error_code, CLUSTER_AUTHORIZATION_FAILED);

    phase("a refused reassignment has the error for each partition, too");
    let to = &mut plain(cluster, &shop).await.unwrap();
    let refused = to.ask(1, &reassign("orders", &[(0, None)])).await;
    assert_eq!(refused.error_code, CLUSTER_AUTHORIZATION_FAILED);
    let partition = &refused.responses[0].partitions[0];
    assert_eq!(partition.error_code, CLUSTER_AUTHORIZATION_FAILED);
}

pub(crate) fn reassign(
    topic: &str,
    targets: &[(i32, Option<Vec<i32>>)],
) -> wire::AlterPartitionReassignmentsRequest {
    let partitions = targets.iter().cloned().map(|(index, nodes)| {
        let nodes = nodes.map(|nodes| nodes.into_iter().map(wire::BrokerId).collect());
        ReassignablePartition::default()
            .with_partition_index(index)
            .with_replicas(nodes)
    });
    let topic = ReassignableTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(partitions.collect());
    wire::AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])
}

pub(crate) fn elect(topic: &str) -> wire::ElectLeadersRequest {
    let topic = wire::elect_leaders_request::TopicPartitions::default()
        .with_topic(topic_name(topic))
        .with_partitions(vec![0]);
    wire::ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic]))
}

pub(crate) fn quorum() -> wire::DescribeQuorumRequest {
    let topic = TopicData::default()
        .with_topic_name(topic_name("__cluster_metadata"))
        .with_partitions(vec![PartitionData::default()]);
    wire::DescribeQuorumRequest::default().with_topics(vec![topic])
}

pub(crate) fn set_password(
    user: &str,
    password: &str,
    iterations: u32,
) -> wire::AlterUserScramCredentialsRequest {
    let (salt, mut salted) = (b"some salt".to_vec(), vec![0_u8; 32]);
    let rounds = iterations.try_into().unwrap();
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        rounds,
        &salt,
        password.as_bytes(),
        &mut salted,
    );
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(text(user))
        .with_mechanism(SHA_256)
        .with_iterations(iterations as i32)
        .with_salt(salt.into())
        .with_salted_password(salted.into());
    wire::AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion])
}

async fn replicas(admin: &Admin) -> Vec<i32> {
    let topic = admin.describe_topic(&name("orders")).await.unwrap();
    let nodes = topic.partitions[0].replicas.iter();
    nodes.map(|node| node.get() as i32).collect()
}

async fn move_a_replica(to: &mut Connection, admin: &Admin) {
    phase("each partition of a reassignment has its own outcome");
    let before = replicas(admin).await;
    let other = (1..=3).find(|node| !before.contains(node)).unwrap();
    let target = vec![other, before[0]];
    let (parts, expected): (Vec<_>, Vec<i16>) = [
        ((0, None), NO_REASSIGNMENT_IN_PROGRESS),
        ((7, Some(target.clone())), UNKNOWN_TOPIC_OR_PARTITION),
        ((0, Some(vec![other])), INVALID_REPLICATION_FACTOR),
        ((0, Some(vec![other, 99])), INVALID_REPLICA_ASSIGNMENT),
        ((0, Some(target.clone())), 0),
    ]
    .into_iter()
    .unzip();
    let request = reassign("orders", &parts).with_allow_replication_factor_change(false);
    let response = to.ask(1, &request).await;
    let codes = response.responses[0]
        .partitions
        .iter()
        .map(|one| one.error_code);
    assert_eq!(codes.collect::<Vec<_>>(), expected, "{response:?}");

    let request = wire::ListPartitionReassignmentsRequest::default().with_topics(None);
    until("the replica has moved", TIMEOUT, async || {
        let listed = to.ask(0, &request).await;
        assert_eq!(listed.error_code, 0);
        if let Some(topic) = listed.topics.first() {
            assert_eq!(topic.partitions[0].adding_replicas, [wire::BrokerId(other)]);
            assert_eq!(
                topic.partitions[0].removing_replicas,
                [wire::BrokerId(before[1])]
            );
        }
        (listed.topics.is_empty() && replicas(admin).await == target).then_some(())
    })
    .await;
}

async fn elect_the_preferred_leader(to: &mut Connection, admin: &Admin) {
    phase("an election returns the leadership to the first replica");
    let orders = name("orders");
    let topic = admin.describe_topic(&orders).await.unwrap();
    let second = topic.partitions[0].replicas[1];
    let request = elect("orders");
    let mut outcome = async |version: i16| {
        let response = to.ask(version, &request).await;
        response.replica_election_results[0].partition_result[0].error_code
    };
    until("an election succeeds", TIMEOUT, async || {
        admin
            .transfer_leader(&orders, PartitionIndex::new(0), second)
            .await
            .ok()?;
        (outcome(2).await == 0).then_some(())
    })
    .await;
    until("no election is needed", TIMEOUT, async || {
        (outcome(0).await == ELECTION_NOT_NEEDED).then_some(())
    })
    .await;
}

async fn describe_quorum_and_features(to: &mut Connection) {
    phase("the quorum is the metadata group");
    for version in 0..=2 {
        let described = until("the metadata group has a leader", TIMEOUT, async || {
            let mut topic = to.ask(version, &quorum()).await.topics.pop()?;
            topic.partitions.pop().filter(|one| one.error_code == 0)
        })
        .await;
        assert_eq!(described.current_voters.len(), 3);
        let mut voters = described.current_voters.iter();
        let leader = voters.find(|one| one.replica_id == described.leader_id);
        assert_eq!(leader.unwrap().log_end_offset, described.high_watermark);
    }

    phase("features keep their levels");
    for (level, error) in [(2, 0), (3, INVALID_UPDATE_VERSION)] {
        let update = wire::update_features_request::FeatureUpdateKey::default()
            .with_feature(text("transaction.version"))
            .with_max_version_level(level);
        let request = wire::UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
        for version in 0..=2 {
            assert_eq!(to.ask(version, &request).await.error_code, error);
        }
    }
}

async fn end_a_login(cluster: &Cluster) {
    phase("a client that does not authenticate again is disconnected");
    let mut connection = begin(cluster, "PLAIN").await;
    let request = wire::SaslAuthenticateRequest::default().with_auth_bytes("\0any\0any".into());
    assert_eq!(connection.ask(2, &request).await.session_lifetime_ms, 300);
    let request = wire::ListConfigResourcesRequest::default();
    until("the connection is closed", TIMEOUT, async || {
        connection
            .try_ask(0, &request)
            .await
            .is_none()
            .then_some(())
    })
    .await;
}

async fn manage_a_user(cluster: &Cluster, manager: &str, team: &str) {
    phase(
        "only a caller that may alter access sets passwords, and none for an administrator or an API key",
    );
    let to = &mut plain(cluster, manager).await.unwrap();
    let as_team = &mut plain(cluster, team).await.unwrap();
    let refused = as_team.ask(0, &set_password("ann", "first", 4_096)).await;
    assert_eq!(refused.results[0].error_code, CLUSTER_AUTHORIZATION_FAILED);
    for (user, iterations, error) in [
        ("bootstrap", 4_096, CLUSTER_AUTHORIZATION_FAILED),
        ("shop", 4_096, UNACCEPTABLE_CREDENTIAL),
        ("", 4_096, UNACCEPTABLE_CREDENTIAL),
        ("ann", 1, UNACCEPTABLE_CREDENTIAL),
        ("ann", 5_000, 0),
    ] {
        let response = to.ask(0, &set_password(user, "first", iterations)).await;
        assert_eq!(response.results[0].error_code, error, "{user}");
    }
    let all = wire::DescribeUserScramCredentialsRequest::default();
    let described = to.ask(0, &all).await.results.remove(0);
    assert_eq!(described.user.as_str(), "ann");
    assert_eq!(described.credential_infos[0].iterations, 5_000);

    phase("a user authenticates with its password and mechanism, until the password changes");
    assert!(scram(cluster, 256, "ann", "wrong").await.is_err());
    assert!(scram(cluster, 512, "ann", "first").await.is_err());
    let mut ann = scram(cluster, 256, "ann", "first").await.unwrap();
    assert_eq!(write(&mut ann).await, 0);
    to.ask(0, &set_password("ann", "second", 4_096)).await;
    until("the old password is refused", TIMEOUT, async || {
        (write(&mut ann).await == SASL_AUTHENTICATION_FAILED).then_some(())
    })
    .await;
    assert!(scram(cluster, 256, "ann", "second").await.is_ok());
    let deletion = ScramCredentialDeletion::default()
        .with_name(text("ann"))
        .with_mechanism(SHA_256);
    let request = wire::AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]);
    for error in [0, RESOURCE_NOT_FOUND] {
        assert_eq!(to.ask(0, &request).await.results[0].error_code, error);
    }
    assert!(scram(cluster, 256, "ann", "second").await.is_err());
}

async fn set_heartbeat(to: &mut Connection, value: &str) -> i16 {
    let setting = AlterableConfig::default()
        .with_name(text(HEARTBEAT))
        .with_value(Some(text(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(GROUP)
        .with_resource_name(text("shop.billing"))
        .with_configs(vec![setting]);
    let request = wire::IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    to.ask(1, &request).await.responses[0].error_code
}

async fn configure_a_group(cluster: &Cluster, team: &str, other: &str) {
    phase("only its team sets and sees the settings of a group");
    let to = &mut plain(cluster, team).await.unwrap();
    let as_other = &mut plain(cluster, other).await.unwrap();
    assert_eq!(
        set_heartbeat(as_other, "7000").await,
        GROUP_AUTHORIZATION_FAILED
    );
    assert_eq!(set_heartbeat(to, "1").await, INVALID_CONFIG);
    assert_eq!(set_heartbeat(to, "7000").await, 0);
    let resource = wire::describe_configs_request::DescribeConfigsResource::default()
        .with_resource_type(GROUP)
        .with_resource_name(text("shop.billing"))
        .with_configuration_keys(Some(vec![text(HEARTBEAT)]));
    let request = wire::DescribeConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(
        to.ask(4, &request).await.results[0].configs[0].value,
        Some(text("7000"))
    );
    assert_eq!(
        as_other.ask(4, &request).await.results[0].error_code,
        GROUP_AUTHORIZATION_FAILED
    );
    let request =
        wire::ListConfigResourcesRequest::default().with_resource_types(vec![TOPIC, GROUP]);
    let listed = to.ask(1, &request).await.config_resources;
    let names: Vec<_> = listed
        .iter()
        .map(|one| one.resource_name.as_str())
        .collect();
    assert_eq!(names, ["orders", "shop.billing"]);
    assert_eq!(as_other.ask(1, &request).await.config_resources.len(), 1);

    phase("a member gets the interval of its group");
    let request = wire::ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("shop.billing").into())
        .with_member_id(text("one"))
        .with_rebalance_timeout_ms(10_000)
        .with_subscribed_topic_names(Some(vec![topic_name("orders")]))
        .with_topic_partitions(Some(Vec::new()));
    until("the member has joined", TIMEOUT, async || {
        (to.ask(1, &request).await.heartbeat_interval_ms == 7_000).then_some(())
    })
    .await;
}

async fn deny_writes(cluster: &Cluster, admin: &Admin, manager: &str, team: &str) {
    phase(
        "an ACL that denies overrides a wildcard, on open connections and only for its principal",
    );
    let to = &mut plain(cluster, manager).await.unwrap();
    let as_team = &mut plain(cluster, team).await.unwrap();
    assert_eq!(write(as_team).await, 0);
    let (literal, writing, deny) = (3, 4, 2);
    let acl = wire::create_acls_request::AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("orders"))
        .with_resource_pattern_type(literal)
        .with_principal(text("User:shop"))
        .with_host(text("*"))
        .with_operation(writing)
        .with_permission_type(deny);
    let request = wire::CreateAclsRequest::default().with_creations(vec![acl]);
    assert_eq!(to.ask(3, &request).await.results[0].error_code, 0);
    assert_eq!(write(as_team).await, TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(write(to).await, 0);

    let rule = "key:shop deny-publish topic:orders";
    let question = AccessQuestion {
        principal: Some("key:shop".to_owned()),
        action: "publish".to_owned(),
        resource: "topic:orders".to_owned(),
        ..AccessQuestion::default()
    };
    let tested = admin.test_access(question).await.unwrap();
    assert!(
        !tested.allowed && tested.reason.contains(rule),
        "{tested:?}"
    );
    admin
        .change_access_rules(Vec::new(), vec![rule.to_owned()])
        .await
        .unwrap();
    assert_eq!(write(as_team).await, 0);
}
