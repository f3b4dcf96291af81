//! Health tells the truth: about replicas that are behind, nodes that must not be stopped, the lag of consumers, and the
//! conditions of a node.

use std::fs;
use std::time::Duration;

use flotilla_client::admin::ReplicaState;
use flotilla_client::{
    Client, ClientConfig, GroupId, NodeId, Offset, PartitionName, ProducerConfig, ProducerRecord,
    Publication, Routing, Timestamp,
};
use flotilla_harness::cluster::{Certificates, Cluster, ClusterOptions, CommandOutcome, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_for_leader;
use kafka_protocol::messages::MetadataRequest;
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::kafka::protocol::Connection;
use crate::support::topics::{FIRST, create, name, publish_with_ids};

const TIMEOUT: Duration = Duration::from_secs(30);
const THIRD: NodeId = NodeId::new(3);

async fn command(cluster: &Cluster, line: &str) -> CommandOutcome {
    let bootstrap = cluster.bootstrap_argument();
    let words: Vec<_> = line.split(' ').chain([bootstrap.as_str()]).collect();
    flotilla(&words, "").await
}

async fn publish(client: &Client, record: ProducerRecord) {
    client
        .publish(vec![Publication::new(record)])
        .await
        .remove(0)
        .unwrap();
}

/// Goal: a replica that lacks few entries but many bytes is behind for every interface, and no other node may be stopped.
#[tokio::test(flavor = "multi_thread")]
async fn replica_that_lacks_few_large_entries_is_not_healthy() {
    let settings = [
        ("raft.catch_up_bytes_per_second", "65536"),
        ("storage.tail_cache_bytes", "1048576"),
        ("listen.kafka", "\"on\""),
    ];
    let settings = settings.map(|(key, value)| (key, value.to_owned())).into();
    let mut cluster = Cluster::start_with(ClusterOptions {
        node_count: 3,
        settings,
    })
    .await;
    let (client, topic) = (cluster.client().await, name("orders"));
    create(&client, &topic, 1, 3).await;
    let waited = command(&cluster, "cluster can-stop 3 --wait").await;
    assert_eq!(waited.code, Some(0), "{}", waited.stdout);
    assert_ne!(command(&cluster, "cluster can-stop 9").await.code, Some(0));

    phase("node 3 misses twelve entries");
    cluster.node_mut(THIRD).stop().await;
    for _ in 0..12 {
        let value: Vec<u8> = rand::random_iter().take(512 << 10).collect();
        publish_with_ids(&client, vec![ProducerRecord::new(topic.clone(), value)]).await;
    }
    let refused = command(&cluster, "cluster can-stop 2").await;
    assert!(
        refused.code == Some(1) && refused.stdout.contains("node 3 is down"),
        "{}",
        refused.stdout
    );
    cluster.start_all().await;
    let admin = client.admin();
    until("the replica is behind", TIMEOUT, async || {
        let described = admin.describe_cluster().await.ok()?;
        let replication = admin.describe_replication(&described).await.ok()?;
        let group = replication
            .under_replicated(&described)
            .find(|one| one.topic == topic)?
            .raft_group;
        let replica = *replication.replica(group, THIRD)?;
        (replica.state == ReplicaState::Behind
            && replica.bytes > Some(2 << 20)
            && replica.time.is_some())
        .then_some(())
    })
    .await;
    // This check is up to four seconds old.
    let http = cluster.node(THIRD).http_address();
    until("the node is degraded", TIMEOUT, async || {
        let health = get(&http, "/health").await.ok()?.json();
        (health["status"] == "degraded").then_some(())
    })
    .await;
    assert_eq!(
        command(&cluster, "cluster status --check").await.code,
        Some(1)
    );
    assert!(
        command(&cluster, "doctor")
            .await
            .stdout
            .contains("lags behind")
    );
    let refused = get(&http, "/v1/cluster/nodes/2/can-stop").await.unwrap();
    assert!(
        refused.status == 409 && refused.text().contains("orders/0"),
        "{}",
        refused.text()
    );
    let mut kafka = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    until(
        "Kafka's clients see two current replicas",
        TIMEOUT,
        async || {
            let metadata = kafka
                .ask(9, &MetadataRequest::default().with_topics(None))
                .await;
            let partition = &metadata.topics[0].partitions[0];
            (metadata.brokers.len() == 3 && partition.isr_nodes.len() == 2).then_some(())
        },
    )
    .await;

    phase("the node that is behind can be stopped, unless it has the only replica of something");
    assert_eq!(
        command(&cluster, "cluster can-stop 3 --wait").await.code,
        Some(0)
    );
    create(&client, &name("scratch"), 3, 1).await;
    let refused = command(&cluster, "cluster can-stop 3 --wait").await;
    assert!(
        refused.code == Some(1) && refused.stdout.contains("scratch/"),
        "{}",
        refused.stdout
    );
    assert_eq!(
        command(&cluster, "cluster can-stop 3 --wait --allow-unreplicated")
            .await
            .code,
        Some(0)
    );
}

/// Goal: writes continue soon after a leader hangs, directly and through another node, even if it had the only replica of
/// another partition of the same producer.
#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_when_a_leader_hangs() {
    let mut cluster = Cluster::start(3).await;
    let (client, topic) = (cluster.client().await, name("orders"));
    create(&client, &topic, 1, 3).await;
    create(&client, &name("scratch"), 3, 1).await;
    let leader = wait_for_leader(&client, &topic, FIRST).await;
    let other = cluster
        .nodes()
        .iter()
        .find(|node| node.id() != leader)
        .unwrap();
    let through = ClientConfig {
        routing: Routing::ThroughBootstrap,
        ..ClientConfig::new([other.client_address()])
    };
    let through = Client::connect(through).await.unwrap();
    let producers =
        [client, through].map(|client| client.producer(ProducerConfig::default()).unwrap());
    let write = async |topic: &str| {
        let writes = producers.iter().map(async |producer| {
            let delivery = producer.send(ProducerRecord::new(name(topic), "x")).await;
            delivery.unwrap().await.unwrap();
        });
        futures::future::join_all(writes).await;
    };
    write("scratch").await;
    write("orders").await;
    cluster.node_mut(leader).pause();
    let hung_at = Instant::now();
    write("orders").await;
    phase(format_args!("writes paused for {:?}", hung_at.elapsed()));
    // Less than the six seconds after which connections notice it, with room for a busy machine.
    assert!(hung_at.elapsed() < Duration::from_secs(5));
}

/// Goal: the lag of a group counts the records that are left, and the time since they were appended. A port without free
/// connections is a finding.
#[tokio::test(flavor = "multi_thread")]
async fn lag_ignores_timestamps_and_deleted_records() {
    let settings = vec![("text.connections_max", "1".to_owned())];
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings,
    })
    .await;
    let (client, topic) = (cluster.client().await, name("orders"));
    create(&client, &topic, 1, 1).await;
    for _ in 0..5 {
        let replayed =
            ProducerRecord::new(topic.clone(), "x").timestamp(Timestamp::from_millis(1_000));
        publish(&client, replayed).await;
    }
    let (admin, group) = (client.admin(), GroupId::parse("billing").unwrap());
    let offsets = [(PartitionName::new(topic.clone(), FIRST), Offset::new(1))].into();
    admin.commit_offsets(&group, &offsets).await.unwrap();
    let now = ClientConfig::new([""]).clock;
    for (deleted, records) in [(0, 4), (3, 2), (5, 0)] {
        admin
            .delete_records(&topic, FIRST, Some(Offset::new(deleted)))
            .await
            .unwrap();
        let described = admin.group_lag(&group).await.unwrap().remove(0);
        let survey = Box::pin(admin.surveyor().survey(now())).await.unwrap();
        let surveyed = survey.lags.unwrap().remove(0);
        for (count, time) in [
            (described.records, described.time),
            (surveyed.records, surveyed.time),
        ] {
            assert_eq!(count, Some(records));
            assert!(time.unwrap() < Duration::from_secs(300), "{time:?}");
        }
    }

    phase("the text port refuses a connection");
    let node = &cluster.nodes()[0];
    let _held = TcpStream::connect(node.text_address()).await.unwrap();
    let _refused = TcpStream::connect(node.text_address()).await.unwrap();
    until(
        "doctor names the port and the client",
        TIMEOUT,
        async || {
            let printed = command(&cluster, "doctor").await.stdout;
            (printed.contains("listen.text") && printed.contains("held 1 of them")).then_some(())
        },
    )
    .await;
    let metrics = get(&node.http_address(), "/metrics").await.unwrap().text();
    assert!(metrics.contains(r#"flotilla_node_conditions{kind="connections-exhausted"} 1"#));
    assert_eq!(
        command(&cluster, "cluster can-stop 1 --wait").await.code,
        Some(1)
    );
}

/// Goal: a certificate that a node refuses, and a node of another authority, are conditions until they are repaired.
#[tokio::test(flavor = "multi_thread")]
async fn problems_with_certificates_are_conditions() {
    let settings = vec![("tls.reload_ms", "20".to_owned())];
    let cluster = &mut Cluster::start_encrypted(
        ClusterOptions {
            node_count: 3,
            settings,
        },
        &[],
    )
    .await;
    let config = ClientConfig {
        bootstrap: vec![cluster.nodes()[0].client_address()],
        routing: Routing::ThroughBootstrap,
        ..cluster.client_config()
    };
    let admin = Client::connect(config).await.unwrap().admin();
    let wait_for = async |expected: &[&str]| {
        until("the nodes have these conditions", TIMEOUT, async || {
            let conditions = admin.list_node_conditions().await.ok()?;
            conditions
                .iter()
                .map(|one| &one.kind)
                .eq(expected)
                .then_some(())
        })
        .await;
    };
    let files = cluster.certificates().node(THIRD);
    let key = fs::read(&files.key).unwrap();
    fs::write(&files.key, "no key").unwrap();
    wait_for(&["certificate-refused"]).await;
    fs::write(&files.key, key).unwrap();
    wait_for(&[]).await;

    phase("node 3 starts with certificates of another authority");
    let directory = tempfile::tempdir().unwrap();
    let foreign = Certificates::make(directory.path(), 3, &[]).await;
    let (files, third) = (foreign.node(THIRD), cluster.node_mut(THIRD));
    third.kill();
    third.add_environment(
        "FLOTILLA_TLS_CERTIFICATE_FILE",
        files.certificate.to_str().unwrap(),
    );
    third.add_environment("FLOTILLA_TLS_KEY_FILE", files.key.to_str().unwrap());
    third.add_environment(
        "FLOTILLA_TLS_CA_FILE",
        foreign.authority().to_str().unwrap(),
    );
    third.start();
    wait_for(&["peer-not-trusted", "peer-not-trusted"]).await;
    until("its own log has the cause", TIMEOUT, async || {
        third.log().contains("TLS with node 1").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ready_node_touches_its_file_and_reports_its_commit() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "kept").unwrap();
    let modified = || fs::metadata(&file).unwrap().modified().unwrap();
    let before = modified();
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![("node.ready_file", format!("{:?}", file.path()))],
    })
    .await;
    until("the file is touched", TIMEOUT, async || {
        (modified() > before).then_some(())
    })
    .await;
    assert_eq!(fs::read_to_string(&file).unwrap(), "kept");

    let printed = flotilla(&["--version"], "").await.stdout;
    let version = printed.trim().strip_prefix("flotilla ").unwrap();
    let release = concat!(env!("CARGO_PKG_VERSION"), "+");
    assert!(version.starts_with(release), "{version}");
    let log = cluster.nodes()[0].log();
    assert!(log.contains(version), "{log}");
}
