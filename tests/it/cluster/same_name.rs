//! Nodes that start with the name of a cluster that was formed without them.

use std::time::Duration;

use flotilla_client::{NodeId, ProducerConfig};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::workload::{Writing, read_whole, write};

use crate::support::topics::{create, name};

const REFUSAL_TIMEOUT: Duration = Duration::from_secs(20);

/// Goal: two new nodes cannot form a second cluster next to an existing one. A single node has records. Two new nodes
/// are started with a list of all three nodes, of which they are a majority. The first node keeps its cluster and its
/// records, and the new nodes stop with the advice to join.
#[tokio::test(flavor = "multi_thread")]
async fn new_nodes_do_not_form_a_second_cluster_with_the_same_name() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let writing = Writing {
        topic: topic.clone(),
        producer: 1,
        record_count: 1_000,
        value_bytes: 100,
        key_count: 0,
    };
    let written = write(&client, &writing, ProducerConfig::default(), |_| ()).await;
    let mut history = written.unwrap();
    assert_eq!(history.acknowledged_count(), 1_000);

    phase("nodes 2 and 3 are new, and all have a list of three");
    cluster.kill_all();
    cluster.add_founders(2);
    for id in [1, 2, 3].map(NodeId::new) {
        cluster.node_mut(id).start();
    }
    for id in [2, 3].map(NodeId::new) {
        let node = cluster.node_mut(id);
        let ended = node.wait_for_end(REFUSAL_TIMEOUT).await;
        assert_eq!(ended.code(), Some(70), "{}", node.log_tail(20));
        let log = node.log();
        assert!(log.contains("founded without node"), "{log}");
        assert!(log.contains("--join"), "{log}");
    }

    phase("node 1 has everything, even after a restart");
    for _ in 0..2 {
        cluster.wait_ready().await;
        let client = cluster.client().await;
        for reading in read_whole(&client, &topic).await.unwrap() {
            history.note_reading(reading);
        }
        history.assert_promise_kept();
        let node = cluster.node_mut(NodeId::new(1));
        node.kill();
        node.start();
    }
}

/// Goal: two nodes that return with empty disks before the third form a new cluster, which shares nothing with the old
/// one. Both sides report the other, and the old data is not changed.
#[tokio::test(flavor = "multi_thread")]
async fn survivor_and_the_cluster_of_wiped_nodes_refuse_each_other() {
    let [survivor, second, third] = [1, 2, 3].map(NodeId::new);
    let mut cluster = Cluster::start(3).await;
    let all = cluster.bootstrap_argument();
    let (salaries, news) = (name("salaries"), name("news"));
    create(&cluster.client().await, &salaries, 1, 3).await;
    assert_eq!(
        flotilla(&["produce", "salaries", &all], "a\nb\n")
            .await
            .code,
        Some(0)
    );
    cluster.kill_all();

    phase("the old disks of nodes 2 and 3 are not mounted");
    let aside = |id| cluster.node(id).data_dir().with_extension("old");
    let aside = [second, third].map(|id| (id, aside(id)));
    for (id, aside) in &aside {
        std::fs::rename(cluster.node(*id).data_dir(), aside).unwrap();
        cluster.node_mut(*id).start();
    }
    cluster.wait_ready().await;
    cluster.node_mut(survivor).start();
    for id in [survivor, second] {
        let bootstrap = format!("--bootstrap={}", cluster.node(id).client_address());
        until(
            "doctor names the other cluster",
            REFUSAL_TIMEOUT,
            async || {
                let doctor = flotilla(&["doctor", &bootstrap], "").await;
                let is_named = doctor.stdout.contains("another cluster with the same name");
                (is_named && doctor.code == Some(1)).then_some(())
            },
        )
        .await;
    }
    let new = format!("--bootstrap={}", cluster.node(second).client_address());
    let created = flotilla(
        &[
            "topic",
            "create",
            news.as_str(),
            "--replication-factor=2",
            &new,
        ],
        "",
    )
    .await;
    assert_eq!(created.code, Some(0), "{}", created.stderr);
    assert_eq!(flotilla(&["consume", "news", &new], "").await.stdout, "");

    phase("the old disk of node 2 is found");
    for id in [second, third] {
        cluster.node_mut(id).wipe();
    }
    std::fs::rename(&aside[0].1, cluster.node(second).data_dir()).unwrap();
    cluster.start_all().await;
    assert_eq!(
        flotilla(&["consume", "salaries", &all], "").await.stdout,
        "a\nb\n"
    );
}
