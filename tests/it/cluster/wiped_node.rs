//! A node loses its disk, or starts with an old copy of its data.

use std::fs;
use std::path::Path;
use std::time::Duration;

use flotilla_client::{NodeId, ProducerConfig, TopicName};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::history::History;
use flotilla_harness::http::{HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use flotilla_harness::workload::{Writing, read_whole, write};
use tempfile::TempDir;

use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::{create, name};

const FIRST: NodeId = NodeId::new(1);
/// The node that loses data.
const FORGETFUL: NodeId = NodeId::new(2);
const THIRD: NodeId = NodeId::new(3);
const TIMEOUT: Duration = Duration::from_secs(30);

async fn write_some(cluster: &Cluster, topic: &TopicName) -> History {
    let writing = Writing {
        topic: topic.clone(),
        producer: 1,
        record_count: 1_000,
        value_bytes: 100,
        key_count: 10,
    };
    let client = cluster.client().await;
    let written = write(&client, &writing, ProducerConfig::default(), |_| ()).await;
    let history = written.unwrap();
    assert_eq!(history.acknowledged_count(), 1_000);
    history
}

async fn wait_until_rebuilt(cluster: &Cluster) {
    cluster.wait_ready().await;
    let address = cluster.node(FORGETFUL).http_address();
    until("all replicas are rebuilt", TIMEOUT, async || {
        let health = get(&address, "/health").await.ok()?;
        health
            .text()
            .contains("no replica is damaged")
            .then_some(())
    })
    .await;
}

/// Reads the topic, and creates another one, while only the rebuilt node and node 3 run.
async fn assert_serves_without_first(
    cluster: &mut Cluster,
    topic: &TopicName,
    mut history: History,
) {
    cluster.node_mut(FIRST).kill();
    let client = cluster.client().await;
    cluster.wait_for_leaders(&client).await;
    for reading in read_whole(&client, topic).await.unwrap() {
        history.note_reading(reading);
    }
    history.assert_promise_kept();
    let later = name("later");
    until("the node votes for the metadata", TIMEOUT, async || {
        let args = [
            "topic",
            "create",
            "later",
            "--if-not-exists",
            &cluster.bootstrap_argument(),
        ];
        (flotilla(&args, "").await.code == Some(0)).then_some(())
    })
    .await;
    write_some(cluster, &later).await;
}

async fn assert_refused(cluster: &mut Cluster) {
    let node = cluster.node_mut(FORGETFUL);
    let ended = node.wait_for_end(TIMEOUT).await;
    assert_eq!(ended.code(), Some(70), "{}", node.log_tail(20));
    let log = node.log_tail(3);
    assert!(
        log.contains("is an old copy") && log.contains("restored.signal"),
        "{log}"
    );
}

/// Goal: a wiped node does not help a node that lacks acknowledged records to a majority. It is rebuilt when the node
/// with these records is back, and then counts for majorities again.
#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_is_rebuilt_only_through_a_majority_with_its_data() {
    let mut cluster = Cluster::start(3).await;
    let topic = name("orders");
    create(&cluster.client().await, &topic, 3, 3).await;
    cluster.node_mut(THIRD).kill();
    let history = write_some(&cluster, &topic).await;

    phase("only node 1 has the records, and it is down");
    cluster.node_mut(FIRST).kill();
    cluster.node_mut(FORGETFUL).wipe();
    cluster.node_mut(THIRD).start();
    cluster.node_mut(FORGETFUL).start();
    let node = cluster.node(FORGETFUL);
    node.wait_for_log("a majority of the other nodes must admit it")
        .await;
    let ready = get(&cluster.node(THIRD).http_address(), "/readyz").await;
    assert!(!ready.is_ok_and(|response| response.status == 200));

    phase("node 1 returns");
    cluster.start_all().await;
    wait_until_rebuilt(&cluster).await;

    phase("the rebuilt directory is accepted after a restart");
    cluster.node_mut(FORGETFUL).kill();
    cluster.start_all().await;
    assert_serves_without_first(&mut cluster, &topic, history).await;
}

/// Goal: a wiped node that waits for the others does not claim that the cluster is empty, or that a key is unknown.
#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_makes_no_claims_before_it_has_the_metadata() {
    let mut guarded = Guarded::start(3).await;
    let client = guarded.client(&guarded.administrator).await.unwrap();
    let team = client.admin().create_key_retrying("team").await.unwrap();
    guarded.cluster.kill_all();
    let node = guarded.cluster.node_mut(FORGETFUL);
    node.wipe();
    node.start();
    let address = node.http_address();
    for (key, reason) in [
        (&team, "as far as this node knows"),
        (&guarded.administrator, "has a new data directory"),
    ] {
        let request = HttpRequest::get("/v1/groups");
        let request = request.header("authorization", format!("Bearer {key}"));
        until(reason, TIMEOUT, async || {
            let response = ask(&address, &request).await.ok()?;
            assert!(response.status >= 500, "{}", response.text());
            response.text().contains(reason).then_some(())
        })
        .await;
    }
}

/// Goal: a partition with two replicas has no majority without the lost one. It is reported, and the other one is read.
#[tokio::test(flavor = "multi_thread")]
async fn remaining_one_of_two_replicas_is_read_as_a_copy() {
    let mut cluster = Cluster::start(3).await;
    let topic = name("pairs");
    create(&cluster.client().await, &topic, 3, 2).await;
    write_some(&cluster, &topic).await;
    cluster.node_mut(FORGETFUL).kill();
    cluster.node_mut(FORGETFUL).wipe();
    cluster.start_all().await;
    let bootstrap = cluster.bootstrap_argument();
    until("the copies are read", TIMEOUT, async || {
        let read = flotilla(&["consume", "pairs", &bootstrap], "").await;
        (read.code == Some(0) && read.stderr.contains("node 2 is missing")).then_some(())
    })
    .await;
    let status = flotilla(&["cluster", "status", &bootstrap], "").await;
    assert!(status.stdout.contains("2 without a leader"), "{status:?}");
}

/// Goal: a copy from before the last start of the node lacks later acknowledged records. It is refused at every
/// attempt, until the operator declares it. Then it is rebuilt.
#[tokio::test(flavor = "multi_thread")]
async fn old_copy_is_refused_until_it_is_declared() {
    let mut cluster = Cluster::start(3).await;
    let topic = name("orders");
    create(&cluster.client().await, &topic, 3, 3).await;
    let node = cluster.node_mut(FORGETFUL);
    node.kill();
    let copies = TempDir::new().unwrap();
    copy_directory(&node.data_dir(), copies.path());

    phase("the node goes on, and acknowledges records");
    cluster.start_all().await;
    let history = write_some(&cluster, &topic).await;

    phase("the old copy is put back");
    let node = cluster.node_mut(FORGETFUL);
    node.wipe();
    copy_directory(copies.path(), &node.data_dir());
    node.start();
    assert_refused(&mut cluster).await;

    phase("all nodes start again, the old copy for the second time");
    cluster.kill_all();
    for node in [FIRST, FORGETFUL, THIRD] {
        cluster.node_mut(node).start();
    }
    assert_refused(&mut cluster).await;

    phase("the operator declares the copy");
    let signal = cluster.node(FORGETFUL).data_dir().join("restored.signal");
    fs::write(&signal, "").unwrap();
    cluster.start_all().await;
    assert!(!signal.exists());
    wait_until_rebuilt(&cluster).await;
    assert_serves_without_first(&mut cluster, &topic, history).await;
}

/// Goal: a declared copy that has the registered start, but no data yet, does not pass for a node that has never voted.
#[tokio::test(flavor = "multi_thread")]
async fn declared_copy_from_before_the_first_record_is_rebuilt() {
    let mut cluster = Cluster::start(3).await;
    cluster.kill_all();
    for node in [FIRST, FORGETFUL, THIRD] {
        cluster.node_mut(node).wipe();
    }

    phase("the copy is taken while the node waits for the others");
    let node = cluster.node_mut(FORGETFUL);
    let waits = |log: String| log.matches("a majority of cluster.nodes").count();
    let before = waits(node.log());
    node.start();
    until("the node waits", TIMEOUT, async || {
        (waits(node.log()) > before).then_some(())
    })
    .await;
    let copies = TempDir::new().unwrap();
    node.pause();
    copy_directory(&node.data_dir(), copies.path());
    node.resume();
    cluster.start_all().await;
    let topic = name("orders");
    create(&cluster.client().await, &topic, 3, 3).await;
    let history = write_some(&cluster, &topic).await;

    phase("the copy is put back");
    let node = cluster.node_mut(FORGETFUL);
    node.wipe();
    copy_directory(copies.path(), &node.data_dir());
    fs::write(node.data_dir().join("restored.signal"), "").unwrap();
    node.start();
    node.wait_for_log("rebuilding it from the other nodes")
        .await;
    wait_until_rebuilt(&cluster).await;
    assert_serves_without_first(&mut cluster, &topic, history).await;
}

/// Goal: an empty directory with the ID of a running node does not take its place.
#[tokio::test(flavor = "multi_thread")]
async fn second_process_with_the_id_of_a_running_node_is_refused() {
    let cluster = Cluster::start(3).await;
    let directory = TempDir::new().unwrap();
    let mut args = vec![
        "server".to_owned(),
        format!("--node-id={FORGETFUL}"),
        format!("--data-dir={}", directory.path().display()),
        format!("--join={}", cluster.node(FIRST).peer_address()),
    ];
    for port in ["client", "peer", "http", "text"] {
        args.push(format!(
            "--set=listen.{port}={}",
            flotilla_harness::cluster::next_port()
        ));
    }
    let args: Vec<_> = args.iter().map(String::as_str).collect();
    let second = flotilla(&args, "").await;
    assert_eq!(second.code, Some(70), "{}", second.stderr);
    assert!(
        second.stderr.contains("another process with the node ID 2"),
        "{}",
        second.stderr
    );
    let args = [
        "cluster",
        "status",
        "--check",
        &cluster.bootstrap_argument(),
    ];
    assert_eq!(flotilla(&args, "").await.code, Some(0));
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_directory(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
