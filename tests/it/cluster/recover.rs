//! `flotilla recover`: the survivors of a lost majority become a new cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flotilla_client::admin::RecordLoss;
use flotilla_client::{
    Client, ConsumerConfig, ErrorCode, GroupId, NodeId, Offset, OffsetSpec, PartitionIndex,
    PartitionName, ProducerRecord, TopicName,
};
use flotilla_harness::cluster::{Cluster, CommandOutcome, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::phase::phase;
use serde_json::Value;

use crate::push::delivery::{TIMEOUT, publish, start_cluster, subscription};
use crate::support::interfaces::values;
use crate::support::topics::{FIRST, create, name, publish_with_ids};

const REFUSED: i32 = 5;
const SURVIVOR: NodeId = NodeId::new(1);

pub(crate) async fn recover(cluster: &Cluster, node: u64, arguments: &str) -> CommandOutcome {
    let directory = cluster.node(NodeId::new(node)).data_dir();
    let settings = directory.with_file_name("flotilla.toml");
    let [directory, settings] = [&directory, &settings].map(|path| path.to_str().unwrap());
    let mut line = vec!["recover", "--config", settings, "--data-dir", directory];
    line.extend(arguments.split(' '));
    flotilla(&line, "").await
}

/// The report of a command that succeeds.
async fn report(cluster: &Cluster, node: u64, arguments: &str) -> Value {
    let outcome = recover(cluster, node, &format!("{arguments} --output json")).await;
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    serde_json::from_str(&outcome.stdout).unwrap()
}

async fn assert_refused(cluster: &Cluster, survivors: &str, reason: &str) {
    let outcome = recover(cluster, 1, &format!("--yes --survivors {survivors}")).await;
    assert_eq!(outcome.code, Some(REFUSED), "{outcome:?}");
    assert!(outcome.stderr.contains(reason), "{outcome:?}");
}

/// The size and the time of the last change of every file.
fn files(directory: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let facts = path.metadata().unwrap();
        if facts.is_dir() {
            found.extend(files(&path));
        }
        found.insert(path, (facts.len(), facts.modified().unwrap()));
    }
    found
}

/// Records with the values `LABEL/PARTITION/NUMBER` for each partition.
fn records(topic: &TopicName, partitions: u32, label: &str, count: u32) -> Vec<ProducerRecord> {
    let records = (0..partitions).flat_map(|index| {
        (0..count).map(move |number| {
            ProducerRecord::new(topic.clone(), format!("{label}/{index}/{number}"))
                .partition(PartitionIndex::new(index))
        })
    });
    records.collect()
}

async fn fill(client: &Client, topic: &TopicName, partitions: u32, label: &str, count: u32) {
    publish_with_ids(client, records(topic, partitions, label, count)).await;
}

/// The nodes with the replicas of each partition.
async fn placement(client: &Client, topic: &TopicName) -> Vec<BTreeSet<u64>> {
    let partitions = client.admin().describe_cluster().await.unwrap().partitions;
    let partitions = partitions.iter().filter(|one| one.topic == *topic);
    partitions
        .map(|one| {
            one.replicas
                .iter()
                .map(|replica| replica.node.get())
                .collect()
        })
        .collect()
}

/// Waits until every replica on a running node has all entries.
async fn wait_until_replicated(cluster: &Cluster, client: &Client) {
    until("all replicas are complete", TIMEOUT, async || {
        let partitions = client.admin().describe_cluster().await.ok()?.partitions;
        let mut replicas = partitions.iter().flat_map(|one| &one.replicas);
        let is_down = |node| !cluster.node(node).is_running();
        let is_complete = replicas.all(|one| one.lag_entries == Some(0) || is_down(one.node));
        is_complete.then_some(())
    })
    .await;
}

async fn assert_refusals_change_nothing(cluster: &mut Cluster) {
    assert_refused(cluster, "1", "a running node uses").await;
    cluster.node_mut(SURVIVOR).kill();
    let before = files(&cluster.node(SURVIVOR).data_dir());
    assert_refused(cluster, "1", "is not in --survivors. If").await;
    cluster.kill_all();
    assert_refused(cluster, "1,2,3", "no recovery is needed").await;
    assert_refused(cluster, "2", "this is node 1").await;
    assert_refused(cluster, "1,9", "node 9 cannot be a survivor").await;
    assert_eq!(recover(cluster, 1, "--survivors 1").await.code, Some(2));
    let planned = report(cluster, 1, "--survivors 1 --dry-run").await;
    let orders = &planned["partitions"].as_array().unwrap();
    let orders = orders.iter().find(|one| one["topic"] == "orders").unwrap();
    assert_eq!(orders["end_offset"], 20, "{orders}");
    assert_eq!(orders["may_lose"], "tail", "{orders}");
    assert_eq!(planned["moved_offsets"].as_array().unwrap().len(), 2);
    assert_eq!(files(&cluster.node(SURVIVOR).data_dir()), before);
}

/// Goal: one of three nodes continues with its records. The partitions of `single` on the other nodes begin again, so
/// a group, a subscription and a running consumer are ahead of them. None of them skips a new record.
#[tokio::test(flavor = "multi_thread")]
async fn one_survivor_keeps_its_records_and_moves_positions_back() {
    let mut cluster = start_cluster(3).await;
    let (client, endpoint) = (cluster.client().await, Endpoint::accepting().await);
    let (orders, single, admin) = (name("orders"), name("single"), client.admin());
    create(&client, &orders, 1, 3).await;
    create(&client, &single, 3, 1).await;
    let hook = subscription("hook", &single, &endpoint, &[]);
    admin.create_subscription(hook).await.unwrap();
    fill(&client, &orders, 1, "old", 20).await;
    // Without message ids, because the test checks the ids that the cluster assigns.
    publish(&client, records(&single, 3, "old", 5)).await;
    let group = GroupId::parse("readers").unwrap();
    let read = |index| {
        (
            PartitionName::new(single.clone(), PartitionIndex::new(index)),
            Offset::new(5),
        )
    };
    admin
        .commit_offsets(&group, &[0, 1, 2].map(read).into())
        .await
        .unwrap();
    let placed = placement(&client, &single).await;
    let lost = placed.iter().position(|nodes| !nodes.contains(&1)).unwrap();
    let mut consumer = client.consumer(ConsumerConfig::default()).unwrap();
    consumer.assign(
        &single,
        PartitionIndex::new(lost as u32),
        OffsetSpec::Earliest,
    );
    assert!(!consumer.poll(9).await.unwrap().is_empty());
    let delivered = async |count| {
        let all = async || (endpoint.accepted().len() == count).then_some(());
        until("all messages are delivered", TIMEOUT, all).await;
    };
    delivered(15).await;
    wait_until_replicated(&cluster, &client).await;

    phase("refusals and the dry run");
    assert_refusals_change_nothing(&mut cluster).await;

    phase("recover");
    let result = async || report(&cluster, 1, "--survivors 1 --yes").await["result"].clone();
    assert_eq!(result().await, "recovered");
    assert_eq!(result().await, "already_recovered");
    cluster.node_mut(SURVIVOR).start();
    cluster.node(SURVIVOR).wait_ready(TIMEOUT).await;
    let client = cluster.client().await;
    publish(&client, records(&single, 3, "new", 8)).await;
    fill(&client, &orders, 1, "new", 1).await;
    let kept = values(&client, &orders, FIRST).await;
    assert_eq!((kept.len(), &*kept[19]), (21, "old/0/19"));
    let committed = admin.committed_offsets(&group, &[]).await.unwrap();
    assert_eq!(committed.iter().map(|one| one.offset.get()).sum::<u64>(), 5);
    let error = until("the consumer fails", TIMEOUT, async || {
        let polled = consumer.poll(9).await.err();
        polled.filter(|error| error.code() == ErrorCode::OffsetOutOfRange)
    });
    assert!(error.await.to_string().contains("continue at offset 0"));
    delivered(15 + 24).await;
    let received = endpoint.received();
    let ids = received.iter().map(|one| one.header("webhook-id"));
    assert_eq!(ids.collect::<BTreeSet<_>>().len(), 15 + 24);

    phase("the smaller cluster works, and says what has happened");
    let later = subscription("later", &orders, &endpoint, &[]);
    client.admin().create_subscription(later).await.unwrap();
    let address = cluster.node(SURVIVOR).client_address();
    let findings = flotilla(&["doctor", "--bootstrap", &address], "")
        .await
        .stdout;
    for expected in ["recovered from a lost majority", "group readers had read"] {
        assert!(findings.contains(expected), "{findings}");
    }
}

/// Goal: if all directories are old copies, no node can be rebuilt. They continue together, and the loss is reported.
#[tokio::test(flavor = "multi_thread")]
async fn old_copies_of_all_nodes_are_recovered_with_a_warning() {
    let mut cluster = Cluster::start(3).await;
    let (client, orders) = (cluster.client().await, name("orders"));
    create(&client, &orders, 1, 3).await;
    fill(&client, &orders, 1, "old", 2).await;
    cluster.kill_all();
    for node in cluster.nodes() {
        fs::write(node.data_dir().join("restored.signal"), "").unwrap();
    }
    assert_refused(&cluster, "1,2,3", "declared as an old copy").await;
    for node in [1, 2, 3] {
        report(&cluster, node, "--survivors 1,2,3 --yes --force").await;
    }
    cluster.start_all().await;
    assert_eq!(values(&client, &orders, FIRST).await.len(), 2);
    let recovery = client.admin().list_recoveries().await.unwrap().remove(0);
    let survived = recovery.partitions.iter().find(|one| one.topic == orders);
    assert_eq!(survived.unwrap().loss, RecordLoss::Tail);
}

/// Goal: two of five nodes continue together. Each partition keeps the longest log of them, even though one was down
/// before the others.
#[tokio::test(flavor = "multi_thread")]
async fn two_survivors_continue_with_the_longest_logs() {
    let mut cluster = Cluster::start(5).await;
    let (client, orders, late) = (cluster.client().await, name("orders"), name("late"));
    create(&client, &orders, 10, 3).await;
    fill(&client, &orders, 10, "first", 2).await;
    wait_until_replicated(&cluster, &client).await;
    cluster.node_mut(SURVIVOR).kill();
    fill(&client, &orders, 10, "second", 3).await;
    create(&client, &late, 1, 5).await;
    fill(&client, &late, 1, "second", 1).await;
    wait_until_replicated(&cluster, &client).await;
    let placed = placement(&client, &orders).await;
    cluster.kill_all();

    phase("recover nodes 1 and 2, one after the other");
    for node in [1, 2] {
        let prepared = report(&cluster, node, "--survivors 1,2 --yes").await;
        assert_eq!(prepared["result"], "prepared");
        cluster.node_mut(NodeId::new(node)).start();
    }
    for node in [1, 2] {
        cluster.node(NodeId::new(node)).wait_ready(TIMEOUT).await;
    }
    let client = cluster.client().await;
    fill(&client, &orders, 10, "third", 1).await;
    let recovery = client.admin().list_recoveries().await.unwrap().remove(0);
    let survived = recovery.partitions.iter().filter(|one| one.topic == orders);
    for (nodes, survived) in placed.iter().zip(survived) {
        let (end, loss) = match (nodes.contains(&1), nodes.contains(&2)) {
            (true, true) => (5, RecordLoss::Nothing),
            (false, true) => (5, RecordLoss::Tail),
            (true, false) => (2, RecordLoss::Tail),
            (false, false) => (0, RecordLoss::Everything),
        };
        assert_eq!(
            (survived.end.get(), survived.loss),
            (end, loss),
            "{nodes:?}"
        );
        let kept = values(&client, &orders, survived.partition).await;
        assert_eq!(kept.len() as u64, end + 1, "{kept:?}");
    }
    assert_eq!(values(&client, &late, FIRST).await, ["second/0/0"]);
    wait_until_replicated(&cluster, &client).await;
}
