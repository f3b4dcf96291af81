//! The recovery points that are saved before a deletion and before a stop.

use std::fs;
use std::path::Path;
use std::time::Duration;

use flotilla_client::{ErrorReason, Publication};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use tempfile::TempDir;
use tokio::sync::watch;

use super::archive::{offsets_and_values, order, wait_until_current};
use super::backup::run;
use crate::push::delivery::publish;
use crate::support::topics::{create, name};

const TIMEOUT: Duration = Duration::from_secs(60);

/// After its first point, the cluster writes only those that something asks for.
async fn start(node_count: u32, archive: &Path) -> Cluster {
    let settings = vec![
        ("archive.url", format!("{archive:?}")),
        ("archive.interval_ms", "3600000".to_owned()),
    ];
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: node_count.into(),
        settings,
    })
    .await;
    wait_until_current(&cluster).await;
    create(&cluster.client().await, &name("orders"), 1, node_count).await;
    cluster
}

/// Goal: the restore of a topic that was deleted while it was in use has every acknowledged record.
#[tokio::test(flavor = "multi_thread")]
async fn deletion_saves_every_acknowledged_record() {
    let directory = TempDir::new().unwrap();
    let cluster = start(3, directory.path()).await;
    let client = &cluster.client().await;
    let (acknowledged, mut count) = watch::channel(0);
    let publishing = async {
        while client.publish(vec![Publication::new(order("next"))]).await[0].is_ok() {
            acknowledged.send_modify(|count| *count += 1);
        }
    };
    let deleting = async {
        count.wait_for(|count| *count >= 10).await.unwrap();
        client.admin().delete_topic(&name("orders")).await.unwrap();
    };
    tokio::join!(publishing, deleting);

    run(
        &cluster,
        "restore --topic orders --from",
        directory.path(),
        0,
    )
    .await;
    let restored = offsets_and_values(&cluster.client().await, "orders").await;
    assert!(restored.len() >= *count.borrow());
}

/// Goal: without a working archive, a deletion is refused once, and the topic accepts records until it is repeated.
#[tokio::test(flavor = "multi_thread")]
async fn deletion_without_a_last_point_must_be_repeated() {
    let directory = TempDir::new().unwrap();
    let archive = &directory.path().join("archive");
    let cluster = start(1, archive).await;
    let client = &cluster.client().await;
    fs::rename(archive, directory.path().join("away")).unwrap();
    fs::write(archive, "no directory").unwrap();

    let refused = client.admin().delete_topic(&name("orders")).await;
    assert_eq!(
        refused.unwrap_err().reason(),
        Some(ErrorReason::ArchiveUnavailable)
    );
    until("the topic is open again", TIMEOUT, async || {
        client
            .publish(vec![Publication::new(order("late"))])
            .await
            .remove(0)
            .ok()
    })
    .await;
    client.admin().delete_topic(&name("orders")).await.unwrap();
}

/// Goal: only the node whose stop ends the majority waits for a point, and that point has every record.
#[tokio::test(flavor = "multi_thread")]
async fn stop_that_ends_the_majority_saves_a_point() {
    let directory = TempDir::new().unwrap();
    let (mut cluster, restored) = tokio::join!(start(3, directory.path()), Cluster::start(1));
    cluster.node_mut(cluster.nodes()[2].id()).stop().await;
    assert!(!cluster.nodes()[2].log().contains("last recovery point"));
    wait_until_current(&cluster).await;
    publish(&cluster.client_after_failover().await, vec![order("last")]).await;
    cluster.node_mut(cluster.nodes()[1].id()).stop().await;

    run(&restored, "restore --from", directory.path(), 0).await;
    assert_eq!(
        offsets_and_values(&restored.client().await, "orders").await,
        ["0 last"]
    );
}
