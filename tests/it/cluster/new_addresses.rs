//! All nodes of a cluster get new addresses at once.

use std::time::Duration;

use flotilla_client::NodeId;
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;

use crate::support::topics::{create, name};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Goal: nodes that joined later find each other through the one address in their settings, although the first node has
/// no majority without them.
#[tokio::test(flavor = "multi_thread")]
async fn joined_nodes_return_after_all_addresses_have_changed() {
    let mut cluster = Cluster::start(1).await;
    for _ in 0..2 {
        let id = cluster.start_joining(&[]).await.to_string();
        let args = [
            "cluster",
            "add-node",
            &id,
            "--yes",
            "--wait",
            &cluster.bootstrap_argument(),
        ];
        let added = flotilla(&args, "").await;
        assert_eq!(added.code, Some(0), "{}", added.stderr);
    }
    create(&cluster.client().await, &name("orders"), 3, 3).await;
    let first = cluster.node(NodeId::new(1));
    first
        .wait_for_log("change=ReplaceAllVoters({1, 2, 3})")
        .await;

    phase("all nodes move");
    cluster.kill_all();
    for id in 1..=3 {
        cluster.node_mut(NodeId::new(id)).change_ports();
    }
    cluster.configure(&[]);
    cluster.start_all().await;

    phase("the joined nodes are a majority of their own");
    cluster.node_mut(NodeId::new(1)).kill();
    until("a record is accepted", TIMEOUT, async || {
        let produced = flotilla(&["produce", "orders", &cluster.bootstrap_argument()], "a\n").await;
        (produced.code == Some(0)).then_some(())
    })
    .await;
}
