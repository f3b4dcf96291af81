//! A node advertises the address of another cluster, as two containers without settings do.

use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};

async fn run(cluster: &Cluster, line: &str, input: &str) -> String {
    let bootstrap = cluster.bootstrap_argument();
    let words: Vec<_> = line.split(' ').chain([bootstrap.as_str()]).collect();
    let outcome = flotilla(&words, input).await;
    assert_eq!(outcome.code, Some(0), "{line}: {}", outcome.stderr);
    outcome.stdout
}

#[tokio::test(flavor = "multi_thread")]
async fn records_stay_in_the_cluster_of_the_bootstrap_address() {
    let other = Cluster::start(1).await;
    let address = format!("\"{}\"", other.nodes()[0].client_address());
    let meant = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![("advertise.client", address)],
    })
    .await;
    for cluster in [&other, &meant] {
        run(cluster, "topic create orders", "").await;
    }

    run(&meant, "produce orders", "first\n").await;
    assert_eq!(run(&other, "consume orders", "").await, "");
    assert_eq!(run(&meant, "consume orders", "").await, "first\n");
    let read = run(&meant, "consume orders --group billing --count 1", "").await;
    assert_eq!(read, "first\n");
    assert!(!run(&other, "group list", "").await.contains("billing"));
}
