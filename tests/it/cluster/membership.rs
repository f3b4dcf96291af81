//! Nodes join, are drained and are replaced during writes. No record is lost.

use std::time::Duration;

use flotilla_client::{
    Client, ClientError, ClusterDescription, ErrorCode, NodeDuty, NodeId, PlacementChange,
    PlacementGoal, PlacementOptions, ProducerConfig, TopicName,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_until_settled;
use flotilla_harness::workload::{Writing, read_whole, write};
use tokio::sync::watch;
use tokio::{join, select};

use crate::support::raw_api::RawNode;
use crate::support::topics::{create, name};

const RECORD_COUNT: u64 = 20_000;
/// Timeout for the cluster to detect that a node is down.
const VISIBLE_TIMEOUT: Duration = Duration::from_secs(30);

async fn change(client: &Client, goal: PlacementGoal) -> Result<PlacementChange, ClientError> {
    let options = PlacementOptions::default();
    client.admin().change_placement(goal, options).await
}

async fn plan(client: &Client, goal: PlacementGoal) -> Result<PlacementChange, ClientError> {
    let options = PlacementOptions {
        dry_run: true,
        ..PlacementOptions::default()
    };
    client.admin().change_placement(goal, options).await
}

fn is_empty(change: &PlacementChange) -> bool {
    change.duties.is_empty() && change.moves.is_empty()
}

fn duty(cluster: &ClusterDescription, node: NodeId) -> Option<NodeDuty> {
    let mut nodes = cluster.nodes.iter();
    nodes.find(|known| known.id == node).map(|node| node.duty)
}

/// Number of partition replicas on a node.
fn held(cluster: &ClusterDescription, node: NodeId) -> usize {
    let partitions = cluster.partitions.iter();
    let replicas = partitions.flat_map(|partition| &partition.replicas);
    replicas.filter(|replica| replica.node == node).count()
}

async fn wait_until_seen_down(client: &Client, node: NodeId) {
    let what = format!("node {node} is seen to be down");
    until(&what, VISIBLE_TIMEOUT, async || {
        let cluster = client.admin().describe_cluster().await.ok()?;
        let mut nodes = cluster.nodes.iter();
        nodes
            .any(|known| known.id == node && !known.alive)
            .then_some(())
    })
    .await;
}

fn writing(topic: &TopicName) -> Writing {
    Writing {
        topic: topic.clone(),
        producer: 1,
        record_count: RECORD_COUNT,
        value_bytes: 100,
        key_count: 50,
    }
}

/// Writes all records while `story` runs, and then reads them back. `story` receives the number of acknowledged
/// records.
async fn write_during(
    client: &Client,
    topic: &TopicName,
    story: impl AsyncFnOnce(watch::Receiver<u64>),
) {
    let (acknowledged, progress) = watch::channel(0);
    let writing = writing(topic);
    let write = write(client, &writing, ProducerConfig::default(), |count| {
        acknowledged.send_replace(count);
    });
    let (history, ()) = join!(write, story(progress));
    let mut history = history.unwrap();
    phase("read everything back");
    for reading in read_whole(client, topic).await.unwrap() {
        history.note_reading(reading);
    }
    assert_eq!(history.acknowledged_count() as u64, RECORD_COUNT);
    history.assert_promise_kept();
}

/// Goal: a node joins during writes. After it is added, it gets its share of the replicas. Every acknowledged record
/// can be read in order.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_joins_gets_its_share_under_load() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 8, 3).await;

    write_during(&client, &topic, async |mut progress| {
        progress.wait_for(|count| *count > 0).await.unwrap();
        phase("start a fourth node");
        let fourth = cluster.start_joining(&[]).await;
        let described = client.admin().describe_cluster().await.unwrap();
        assert_eq!(duty(&described, fourth), Some(NodeDuty::Spare));
        assert_eq!(held(&described, fourth), 0);

        phase("add it");
        let goal = PlacementGoal::AddNode(fourth);
        let planned = plan(&client, goal).await.unwrap();
        let changed = change(&client, goal).await.unwrap();
        assert_eq!(changed.moves, planned.moves);
        assert!(is_empty(&plan(&client, goal).await.unwrap()), "repeated");
        let settled = wait_until_settled(&client).await;
        assert_eq!(duty(&settled, fourth), Some(NodeDuty::Active));
        for node in &settled.nodes {
            assert_eq!(held(&settled, node.id), 6, "on node {}", node.id);
        }
    })
    .await;
    assert!(is_empty(
        &change(&client, PlacementGoal::Rebalance).await.unwrap()
    ));
}

/// Goal: a node can be drained during writes, stopped and removed without an effect on clients.
#[tokio::test(flavor = "multi_thread")]
async fn drained_node_can_stop_without_effect() {
    let mut cluster = Cluster::start(4).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 8, 3).await;
    let first = NodeId::new(1);

    write_during(&client, &topic, async |mut progress| {
        progress.wait_for(|count| *count > 0).await.unwrap();
        phase("drain node 1, and forget it at once");
        let goal = PlacementGoal::DrainNode(first);
        let changed = change(&client, goal).await.unwrap();
        assert!(!changed.moves.is_empty());
        assert!(is_empty(&change(&client, goal).await.unwrap()), "repeated");
        let settled = wait_until_settled(&client).await;
        assert_eq!(held(&settled, first), 0);
        let node = settled.nodes.iter().find(|node| node.id == first);
        assert!(node.unwrap().is_drained);
        phase("stop it");
        cluster.node_mut(first).stop().await;
    })
    .await;

    wait_until_seen_down(&client, first).await;
    phase("remove it");
    let goal = PlacementGoal::ReplaceNode {
        node: first,
        with: None,
        force: false,
    };
    let changed = change(&client, goal).await.unwrap();
    assert_eq!(changed.moves, []);
    let described = client.admin().describe_cluster().await.unwrap();
    assert_eq!(described.removed_nodes, [first]);
    assert!(is_empty(&change(&client, goal).await.unwrap()), "repeated");
}

/// Goal: a permanently lost node is replaced by another one, which gets its replicas. Every acknowledged record is
/// still there.
#[tokio::test(flavor = "multi_thread")]
async fn dead_node_is_replaced_permanently() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 6, 3).await;
    let dead = NodeId::new(2);

    write_during(&client, &topic, async |mut progress| {
        progress.wait_for(|count| *count > 0).await.unwrap();
        phase("kill node 2, and let another one join");
        cluster.node_mut(dead).kill();
        wait_until_seen_down(&client, dead).await;
        let fourth = cluster.start_joining(&[]).await;
        let goal = PlacementGoal::ReplaceNode {
            node: dead,
            with: Some(fourth),
            force: false,
        };
        let _ = change(&client, goal).await.unwrap();
        let settled = wait_until_settled(&client).await;
        assert_eq!(held(&settled, dead), 0);
        assert_eq!(held(&settled, fourth), 6);
        assert_eq!(settled.removed_nodes, [dead]);
    })
    .await;

    phase("the cluster bears the loss of another node");
    cluster.node_mut(NodeId::new(3)).kill();
    cluster.wait_for_leaders(&client).await;
    let read = read_whole(&client, &topic).await.unwrap();
    assert_eq!(read.len(), 6);
}

/// Goal: a node that has just received replicas returns the leaders of their partitions, even if the replicas have not
/// heard from a leader yet. Otherwise, clients of this node would find no leader while the replicas wait to be filled.
#[tokio::test(flavor = "multi_thread")]
async fn new_node_knows_the_leaders_of_its_incoming_replicas() {
    let mut cluster = Cluster::start_with(ClusterOptions {
        node_count: 3,
        settings: vec![
            // One move at a time, so that most moves have to wait.
            ("broker.moves_max", "1".to_owned()),
            // Leaders are not rebalanced.
            ("broker.leader_balance_ms", "\"off\"".to_owned()),
        ],
    })
    .await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 24, 3).await;
    let dead = NodeId::new(2);
    cluster.node_mut(dead).kill();
    wait_until_seen_down(&client, dead).await;
    cluster.wait_for_leaders(&client).await;
    let fourth = cluster.start_joining(&[]).await;

    phase("give it everything that node 2 had");
    let goal = PlacementGoal::ReplaceNode {
        node: dead,
        with: Some(fourth),
        force: false,
    };
    let _ = change(&client, goal).await.unwrap();
    let newcomer = RawNode::of(cluster.node(fourth));
    let watching = async {
        loop {
            let leaders = newcomer.leaders(&topic).await;
            assert_eq!(leaders.len(), 24);
            assert!(!leaders.contains(&None), "{leaders:?}");
        }
    };
    select! {
        _ = wait_until_settled(&client) => {}
        () = watching => {}
    }
}

/// Goal: replica moves are completed even if the nodes that carry them out are killed.
#[tokio::test(flavor = "multi_thread")]
async fn replica_moves_finish_despite_killed_leaders() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 8, 3).await;

    write_during(&client, &topic, async |mut progress| {
        let fourth = cluster.start_joining(&[]).await;
        let due = RECORD_COUNT / 4;
        progress.wait_for(|count| *count >= due).await.unwrap();
        phase("add a node");
        let _ = change(&client, PlacementGoal::AddNode(fourth))
            .await
            .unwrap();
        let leader = until("the metadata has a leader", VISIBLE_TIMEOUT, async || {
            let described = client.admin().describe_cluster().await.ok()?;
            Some(described.metadata_leader?.node)
        })
        .await;
        for victim in [leader, fourth] {
            phase(format_args!("kill node {victim}, and start it again"));
            cluster.node_mut(victim).kill();
            cluster.start_all().await;
        }
        let settled = wait_until_settled(&client).await;
        for node in &settled.nodes {
            assert_eq!(held(&settled, node.id), 6, "on node {}", node.id);
        }
    })
    .await;
}

/// Goal: impossible placement changes are refused with an error code. The command also suggests a solution.
#[tokio::test(flavor = "multi_thread")]
async fn node_changes_that_would_lose_replicas_are_refused() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;
    let (one, nobody) = (NodeId::new(1), NodeId::new(9));
    let replace = |node, with| PlacementGoal::ReplaceNode {
        node,
        with,
        force: false,
    };
    let refused = [
        (PlacementGoal::DrainNode(one), ErrorCode::NotEnoughNodes),
        (replace(one, None), ErrorCode::InvalidArgument),
        (PlacementGoal::AddNode(nobody), ErrorCode::UnknownNode),
        (PlacementGoal::DrainNode(nobody), ErrorCode::UnknownNode),
        (replace(nobody, None), ErrorCode::UnknownNode),
    ];
    for (goal, code) in refused {
        let error = plan(&client, goal).await.unwrap_err();
        assert_eq!(error.code(), code, "{goal:?}: {error}");
    }
    let outdated = PlacementOptions {
        dry_run: false,
        if_placement_version: Some(0),
    };
    let admin = client.admin();
    let error = admin.change_placement(PlacementGoal::Rebalance, outdated);
    assert_eq!(error.await.unwrap_err().code(), ErrorCode::VersionConflict);

    let bootstrap = cluster.bootstrap_argument();
    let run = async |arguments: &[&str]| {
        let arguments = [&["cluster"], arguments, &[&bootstrap]].concat();
        flotilla(&arguments, "").await
    };
    let drain = run(&["drain", "1", "--dry-run"]).await;
    assert_ne!(drain.code, Some(0));
    assert!(drain.stderr.contains("--join"), "{}", drain.stderr);
    let nothing = run(&["rebalance"]).await;
    assert_eq!(nothing.code, Some(0), "{}", nothing.stderr);
    assert_eq!(nothing.stdout, "nothing to change\n");
    let status = run(&["status"]).await;
    assert!(status.stdout.contains("DUTY"), "{}", status.stdout);
}

#[tokio::test(flavor = "multi_thread")]
async fn replacement_names_the_partitions_that_it_cannot_move() {
    let mut cluster = Cluster::start(4).await;
    let bootstrap = cluster.bootstrap_argument();
    let run = async |line: &str| {
        let words: Vec<_> = line.split(' ').chain([bootstrap.as_str()]).collect();
        flotilla(&words, "").await
    };
    let created = run("topic create pair --replicas 1,4").await;
    assert_eq!(created.code, Some(0), "{}", created.stderr);
    cluster.node_mut(NodeId::new(4)).kill();

    let planned = until("the node is down", VISIBLE_TIMEOUT, async || {
        Some(run("cluster replace 4 --dry-run").await).filter(|plan| plan.code == Some(0))
    });
    let warning = planned.await.stderr;
    assert!(warning.contains("stay unavailable: pair/0."), "{warning}");

    let replaced = run("cluster replace 4 --yes --wait").await;
    let error = replaced.stderr;
    assert_eq!(replaced.code, Some(1), "{error}");
    assert!(error.contains("the removed nodes: pair/0."), "{error}");
}
