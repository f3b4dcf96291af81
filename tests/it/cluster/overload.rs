//! Nodes with many partitions and little processor time recover from restarts.

use std::process::Command;
use std::time::{Duration, Instant};

use flotilla_client::{ApplyOptions, Client, Manifest, PartitionDescription, TopicSpec};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;

use crate::support::topics::name;

/// Without optimisation, a partition needs several times the processor time. Use 3,900 for an optimised node.
const PARTITIONS_VARIABLE: &str = "FLOTILLA_OVERLOAD_PARTITIONS";
const PARTITIONS_DEFAULT: u32 = 1_200;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Restricts this process, and the nodes that it starts, to one core.
fn use_one_core() {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let allowed = status
        .lines()
        .find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    let first = allowed.unwrap().trim().split([',', '-']).next().unwrap();
    let process = std::process::id().to_string();
    let arguments = ["--all-tasks", "--cpu-list", "--pid", first, &process];
    assert!(
        Command::new("taskset")
            .args(arguments)
            .output()
            .unwrap()
            .status
            .success()
    );
}

/// Waits until the metadata and all partitions have a running leader.
async fn wait_recovered(cluster: &Cluster, client: &Client, since: Instant) {
    let is_led = |partition: &PartitionDescription| {
        partition
            .leader
            .is_some_and(|leader| cluster.node(leader.node).is_running())
    };
    until("every group has a leader", RECOVERY_TIMEOUT, async || {
        client.admin().list_topics().await.ok()?;
        let partitions = client.admin().describe_cluster().await.ok()?.partitions;
        partitions.iter().all(is_led).then_some(())
    })
    .await;
    phase(format_args!(
        "all have leaders after {:.1?}",
        since.elapsed()
    ));
}

/// Goal: when elections need more processor time than there is, they are done one after the other, and all succeed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "uses a whole core for a minute: make test-overload"]
async fn overloaded_nodes_elect_all_leaders() {
    let partitions =
        std::env::var(PARTITIONS_VARIABLE).map_or(PARTITIONS_DEFAULT, |text| text.parse().unwrap());
    use_one_core();
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;

    phase(format_args!("create {partitions} partitions at once"));
    let topics = (0..partitions / 4).map(|number| TopicSpec {
        partitions: Some(4),
        ..TopicSpec::new(name(&format!("t{number}")))
    });
    let manifest = Manifest {
        topics: topics.collect(),
        ..Manifest::default()
    };
    let since = Instant::now();
    client
        .admin()
        .apply_manifest(&manifest, &ApplyOptions::default())
        .await
        .unwrap();
    wait_recovered(&cluster, &client, since).await;

    phase("restart a node");
    let (first, second) = (cluster.nodes()[0].id(), cluster.nodes()[1].id());
    let since = Instant::now();
    assert!(cluster.node_mut(first).stop().await.success());
    cluster.start_all().await;
    wait_recovered(&cluster, &client, since).await;

    phase("kill another one");
    let since = Instant::now();
    cluster.node_mut(second).kill();
    wait_recovered(&cluster, &client, since).await;

    phase("start all nodes at the same time");
    cluster.kill_all();
    let since = Instant::now();
    cluster.start_all().await;
    wait_recovered(&cluster, &client, since).await;
}
