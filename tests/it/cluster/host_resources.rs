//! Open files and disk space run short, and the nodes go on.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use flotilla_client::{NodeId, ProducerConfig};
use flotilla_harness::cluster::{Cluster, flotilla, flotilla_binary};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::workload::{Writing, write};
use tokio::net::TcpStream;

use crate::support::topics::{create, name};

const TIMEOUT: Duration = Duration::from_secs(30);
const ONLY: NodeId = NodeId::new(1);

fn records(record_count: u64) -> Writing {
    Writing {
        topic: name("orders"),
        producer: 1,
        record_count,
        value_bytes: 10_000,
        key_count: 10,
    }
}

async fn doctor(cluster: &Cluster) -> String {
    let bootstrap = cluster.bootstrap_argument();
    flotilla(&[&bootstrap, "doctor"], "").await.stdout
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_leave_files_for_storage() {
    const FILES_MAX: usize = 512;
    let mut cluster = Cluster::start(1).await;
    let directory = tempfile::tempdir().unwrap();
    let limited = directory.path().join("flotilla");
    let script = format!(
        "#!/bin/sh\nulimit -n {FILES_MAX}\nexec '{}' \"$@\"\n",
        flotilla_binary().display()
    );
    fs::write(&limited, script).unwrap();
    fs::set_permissions(&limited, fs::Permissions::from_mode(0o755)).unwrap();
    let node = cluster.node_mut(ONLY);
    node.stop().await;
    node.use_binary(limited);
    cluster.start_all().await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    write(&client, &records(1), ProducerConfig::default(), |_| ())
        .await
        .unwrap();

    phase("more clients connect than the node has files");
    let node = cluster.node(ONLY);
    let mut idle = Vec::new();
    for _ in 0..FILES_MAX {
        idle.push(TcpStream::connect(node.text_address()).await.unwrap());
    }
    node.wait_for_log("open files of the node").await;
    let open = fs::read_dir(format!("/proc/{}/fd", node.process_id().unwrap()));
    assert!(open.unwrap().count() < FILES_MAX * 7 / 8);
    assert!(node.is_running());

    phase("they leave, and the shortage is still reported");
    drop(idle);
    until("doctor names the limit", TIMEOUT, async || {
        doctor(&cluster).await.contains("ulimit -n").then_some(())
    })
    .await;
    write(&client, &records(1), ProducerConfig::default(), |_| ())
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_does_not_move_to_a_node_without_space() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    write(&client, &records(100), ProducerConfig::default(), |_| ())
        .await
        .unwrap();

    phase("a node joins that accepts records, but has less than twice its reserve");
    let bootstrap = cluster.bootstrap_argument();
    let free_bytes = client.admin().describe_nodes().await.unwrap()[0].disk_free_bytes;
    let reserve = [(
        "storage.disk_reserve_bytes",
        (free_bytes / 3 * 2).to_string(),
    )];
    let small = cluster.start_joining(&reserve).await.to_string();
    let added = flotilla(&[&bootstrap, "cluster", "add-node", &small, "--yes"], "").await;
    assert_eq!(added.code, Some(0), "{added:?}");
    let command = [
        &bootstrap,
        "cluster",
        "set-replication-factor",
        "2",
        "orders",
        "--yes",
    ];
    let raised = flotilla(&command, "").await;
    assert_eq!(raised.code, Some(0), "{raised:?}");
    until("doctor says why the move waits", TIMEOUT, async || {
        doctor(&cluster)
            .await
            .contains("lacks disk space")
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_stops_when_its_data_directory_disappears() {
    let mut cluster = Cluster::start(1).await;
    let node = cluster.node_mut(ONLY);
    let directory = node.data_dir();
    fs::rename(&directory, directory.with_extension("moved")).unwrap();
    node.wait_for_log("was deleted or moved").await;
    assert!(!node.wait_for_end(TIMEOUT).await.success());
}
