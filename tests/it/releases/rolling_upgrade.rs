//! Nodes of the previous and the current release in one cluster under load.
//!
//! These tests need the binary of the previous release. `make test-upgrade` runs them.

use std::env;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_client::{Client, GroupId, NodeId, OffsetSpec, ProducerConfig, TopicName};
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node, flotilla, flotilla_binary};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::group_worker::{Processed, Worker};
use flotilla_harness::history::History;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::{wait_for_leader, wait_until_caught_up};
use flotilla_harness::workload::{Writing, read_whole, write};
use tempfile::TempDir;

use crate::kafka::protocol::connect_to_leader;
use crate::log::forgotten_producers::{numbered, send};
use crate::support::raw_api::RawNode;
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(60);
/// The format level of this release. The previous release can have the same one.
pub(super) const FORMAT_LEVEL: u32 = 4;

pub(super) fn released_binary() -> PathBuf {
    let path = env::var_os("FLOTILLA_RELEASED_BIN");
    path.expect("FLOTILLA_RELEASED_BIN names the binary of the last release")
        .into()
}

pub(super) fn released_format_level() -> u32 {
    let level = env::var("FLOTILLA_RELEASED_LEVEL");
    level
        .expect("FLOTILLA_RELEASED_LEVEL is the format level of that binary")
        .parse()
        .unwrap()
}

async fn start_released() -> Cluster {
    start_released_with(Vec::new()).await
}

async fn start_released_with(settings: Vec<(&'static str, String)>) -> Cluster {
    let options = ClusterOptions {
        node_count: 3,
        settings,
    };
    Cluster::start_prepared(options, |node| node.use_binary(released_binary())).await
}

/// Writes until `stop` is set. The history contains every record.
async fn write_until(
    client: Client,
    topic: TopicName,
    producer: u32,
    stop: Arc<AtomicBool>,
) -> History {
    let mut history = History::default();
    let mut producer = producer * 1_000;
    while !stop.load(Ordering::Relaxed) {
        producer += 1;
        let writing = Writing {
            topic: topic.clone(),
            producer,
            record_count: 500,
            value_bytes: 100,
            key_count: 10,
        };
        let written = write(&client, &writing, ProducerConfig::default(), |_| ()).await;
        history.merge(written.unwrap());
    }
    history
}

/// Creates a topic through every node, with a profile that contains a setting which format level 0 does not have.
/// The first node also applies a file with such a topic.
async fn create_by_profile(cluster: &Cluster, name: &str) {
    for node in cluster.nodes() {
        let bootstrap = format!("--bootstrap={}", node.client_address());
        let topic = format!("kbroker-{name}-{}", node.id());
        let arguments = [
            "topic",
            "create",
            &topic,
            "--profile",
            "kbroker",
            &bootstrap,
        ];
        let created = flotilla(&arguments, "").await;
        assert_eq!(created.code, Some(0), "{}", created.stderr);
    }
    let bootstrap = format!("--bootstrap={}", cluster.nodes()[0].client_address());
    let file = format!("topics: [{{name: applied-{name}, profile: kbroker}}]");
    let applied = flotilla(&["apply", "-f", "-", "--yes", &bootstrap], &file).await;
    assert_eq!(applied.code, Some(0), "{}", applied.stderr);
}

/// Returns at once if the previous release already has the format level of this one.
pub(super) async fn wait_until_level_is_raised(cluster: &Cluster) {
    if released_format_level() == FORMAT_LEVEL {
        return;
    }
    let level = format!("level={FORMAT_LEVEL}");
    let uses_new_formats = |node: &Node| {
        let log = node.log();
        let mut lines = log.lines();
        lines.any(|line| line.contains("the cluster now uses its formats") && line.contains(&level))
    };
    until("the format level is raised", TIMEOUT, async || {
        cluster.nodes().iter().any(uses_new_formats).then_some(())
    })
    .await;
}

/// Goal: nodes are upgraded one by one while clients write and a group reads. No acknowledged record is lost, the
/// group skips nothing, and topics can be created at any time.
async fn upgrade(order: [u64; 3]) {
    let mut cluster = start_released().await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 6, 3).await;
    let stop = Arc::new(AtomicBool::new(false));
    let writing = tokio::spawn(write_until(client.clone(), topic.clone(), 1, stop.clone()));
    let (group, processed) = (GroupId::parse("billing").unwrap(), Processed::default());
    let worker = Worker::start(&client, &group, &topic, &processed);

    for id in order.map(NodeId::new) {
        phase(format_args!("upgrade node {id}"));
        let node = cluster.node_mut(id);
        assert!(node.stop().await.success(), "{}", node.log_tail(20));
        node.use_binary(flotilla_binary());
        cluster.start_all().await;
        wait_until_caught_up(&client, &topic, id).await;
        create(&client, &name(&format!("beside-{id}")), 3, 3).await;
        create_by_profile(&cluster, &id.to_string()).await;
    }
    phase("all nodes run this release");
    wait_until_level_is_raised(&cluster).await;
    if released_format_level() == 0 {
        let log = cluster.node(NodeId::new(order[0])).log();
        assert!(log.contains("of the topic's profile is left out"));
    }

    let early = format!("topic:kbroker-{0}-{0}", order[0]);
    until(
        "the audit log has a change from the mixed cluster",
        TIMEOUT,
        async || {
            let audit = flotilla(
                &["consume", "_flotilla.audit", &cluster.bootstrap_argument()],
                "",
            )
            .await;
            audit.stdout.contains(&early).then_some(())
        },
    )
    .await;

    stop.store(true, Ordering::Relaxed);
    let mut history = writing.await.unwrap();
    for reading in read_whole(&client, &topic).await.unwrap() {
        history.note_reading(reading);
    }
    history.assert_promise_kept();
    let count = history.acknowledged_count();
    until("the group has read everything", TIMEOUT, async || {
        (processed.distinct() >= count).then_some(())
    })
    .await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn rolling_upgrade_in_ascending_order_loses_nothing() {
    upgrade([1, 2, 3]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn rolling_upgrade_in_descending_order_loses_nothing() {
    upgrade([3, 2, 1]).await;
}

/// Goal: nodes can be downgraded until the format level is raised: while one node runs the last release, or at any
/// time if both releases have the same level.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn unfinished_upgrade_can_be_rolled_back() {
    let mut cluster = start_released().await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 6, 3).await;
    let upgraded_count = if released_format_level() == FORMAT_LEVEL {
        3
    } else {
        2
    };
    for binary in [flotilla_binary(), released_binary()] {
        for id in (1..=upgraded_count).map(NodeId::new) {
            phase(format_args!("node {id} runs {}", binary.display()));
            let node = cluster.node_mut(id);
            assert!(node.stop().await.success(), "{}", node.log_tail(20));
            node.use_binary(binary.clone());
            cluster.start_all().await;
            wait_until_caught_up(&client, &topic, id).await;
        }
    }
    let writing = Writing {
        topic: topic.clone(),
        producer: 1,
        record_count: 1_000,
        value_bytes: 100,
        key_count: 10,
    };
    let written = write(&client, &writing, ProducerConfig::default(), |_| ()).await;
    assert_eq!(written.unwrap().acknowledged_count(), 1_000);
}

/// Goal: a Kafka producer that a partition does not know is refused as long as a replica would refuse it, and accepted
/// afterwards. All replicas have the same records, even after a restart.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn forgotten_producer_continues_only_after_the_upgrade() {
    const UNKNOWN_PRODUCER_ID: i16 = 59;
    if released_format_level() != 1 {
        // Level 0 has no port for Kafka's clients, and level 2 already accepts such a producer.
        return;
    }
    let mut cluster = start_released_with(vec![("listen.kafka", String::new())]).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let restart = async |cluster: &mut Cluster, id, binary| {
        let node = cluster.node_mut(id);
        assert!(node.stop().await.success(), "{}", node.log_tail(20));
        node.use_binary(binary);
        cluster.start_all().await;
        wait_until_caught_up(&client, &topic, id).await;
    };
    let outcome_of = async |cluster: &Cluster, producer, sequence| {
        until("the leader responds", TIMEOUT, async || {
            let (mut leader, _) = connect_to_leader(cluster).await;
            let outcome = send(&mut leader, &[numbered(producer, 0, sequence)]).await[0];
            matches!(outcome.0, 0 | UNKNOWN_PRODUCER_ID).then_some(outcome)
        })
        .await
    };

    phase("the leader runs this release, and a follower the last one");
    // The leadership returns to the preferred leader, which has it now.
    let preferred = wait_for_leader(&client, &topic, FIRST).await;
    let mut others = (1..=3).map(NodeId::new).filter(|id| *id != preferred);
    let (second, last) = (others.next().unwrap(), others.next().unwrap());
    restart(&mut cluster, second, flotilla_binary()).await;
    restart(&mut cluster, preferred, flotilla_binary()).await;
    until("an upgraded node leads", TIMEOUT, async || {
        let (code, _, log_start) = outcome_of(&cluster, 1, 7).await;
        assert_eq!(code, UNKNOWN_PRODUCER_ID);
        (log_start == 0).then_some(())
    })
    .await;
    assert_eq!(outcome_of(&cluster, 2, 0).await.1, 0);

    phase("all nodes run this release");
    restart(&mut cluster, last, flotilla_binary()).await;
    until("the producer continues", TIMEOUT, async || {
        (outcome_of(&cluster, 1, 7).await == (0, 1, 0)).then_some(())
    })
    .await;
    cluster.kill_all();
    cluster.start_all().await;
    assert_eq!(outcome_of(&cluster, 1, 7).await, (0, 1, 0));
    assert_eq!(outcome_of(&cluster, 1, 8).await, (0, 2, 0));
    for node in cluster.nodes() {
        until("the replica has all records", TIMEOUT, async || {
            let records = RawNode::of(node)
                .read(&topic, FIRST, OffsetSpec::Earliest)
                .await;
            (records.ok()?.len() == 3).then_some(())
        })
        .await;
    }
}

/// Goal: a subscription that reads an internal topic through a wildcard goes on after the upgrade, until that rule is revoked.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn subscription_keeps_the_reach_of_its_wildcard() {
    if released_format_level() >= 2 {
        // From that release on, a new subscription cannot read an internal topic through a wildcard.
        return;
    }
    let directory = TempDir::with_prefix("flotilla-key-").unwrap();
    let file = directory.path().join("bootstrap.key");
    let root = flotilla(&["key", "generate"], "").await.stdout;
    std::fs::write(&file, &root).unwrap();
    let mut cluster = start_released_with(vec![
        ("auth.enabled", "true".to_owned()),
        ("auth.bootstrap_key_file", format!("{file:?}")),
        ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
    ])
    .await;
    let bootstrap = cluster.bootstrap_argument();
    let run = async |key: &str, line: &str| {
        let words = line.split(' ').chain([&bootstrap, "--token", key.trim()]);
        flotilla(&words.collect::<Vec<_>>(), "").await
    };
    let key = run(&root, "key create audit").await.stdout;
    run(&root, "acl grant key:audit consume topic:_*").await;
    run(&root, "acl grant key:audit all group:audit").await;
    let endpoint = Endpoint::accepting().await;
    let line = format!(
        "subscription create audit --topic _flotilla.audit --endpoint {}",
        endpoint.url()
    );
    until("the subscription is created", TIMEOUT, async || {
        (run(&key, &line).await.code == Some(0)).then_some(())
    })
    .await;

    phase("all nodes are upgraded");
    for id in [1, 2, 3].map(NodeId::new) {
        cluster.node_mut(id).stop().await;
        cluster.node_mut(id).use_binary(flotilla_binary());
    }
    cluster.start_all().await;
    wait_until_level_is_raised(&cluster).await;
    run(&root, "key create after-the-upgrade").await;
    until("the new entry is delivered", TIMEOUT, async || {
        let mut entries = endpoint.accepted().into_keys();
        entries.find(|entry| entry.contains("after-the-upgrade"))
    })
    .await;
    let doctor = run(&root, "doctor").await.stdout;
    assert!(
        doctor.contains("key:audit consume topic:_flotilla.audit"),
        "{doctor}"
    );

    phase("the rule is revoked");
    let revoked = run(&root, "acl revoke key:audit consume topic:_*").await;
    assert!(
        revoked.stderr.contains("subscription audit will stop"),
        "{}",
        revoked.stderr
    );
    until("the subscription has stopped", TIMEOUT, async || {
        let doctor = run(&root, "doctor").await.stdout;
        doctor
            .contains("subscription audit is stopped")
            .then_some(())
    })
    .await;
}

/// Goal: an ACL that the last release cannot read is not stored while one of its nodes remains.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn acls_are_stored_only_after_the_upgrade() {
    let mut cluster = start_released().await;
    let first = format!("--bootstrap={}", cluster.bootstrap()[0]);
    let grant = async || {
        flotilla(
            &[
                "acl",
                "grant",
                "User:billing",
                "Read",
                "Topic:orders",
                &first,
            ],
            "",
        )
        .await
    };
    for id in [1, 2, 3].map(NodeId::new) {
        if id.get() == 3 {
            let refusal = grant().await.stderr;
            assert!(refusal.contains("not all nodes support"), "{refusal}");
        }
        cluster.node_mut(id).stop().await;
        cluster.node_mut(id).use_binary(flotilla_binary());
        cluster.start_all().await;
    }
    wait_until_level_is_raised(&cluster).await;
    assert_eq!(grant().await.code, Some(0));
}
