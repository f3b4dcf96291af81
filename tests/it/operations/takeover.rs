//! Nodes and standbys know beforehand whether they could take over, and clients find the primary.

use std::fs;
use std::path::Path;

use flotilla_client::{ErrorReason, Publication};
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use tempfile::TempDir;

use super::archive::{
    command, offsets_and_values, order, start_with, wait_for_point, wait_until_current,
};
use super::standby::{expect, hand_over, start_standby};
use crate::capture::changes::TIMEOUT;
use crate::push::delivery::publish;

const SECRET: &str = "whsec_bm90IHRvIGJlIGZvdW5kIGFueXdoZXJl";

fn write_secret(node: &Node) {
    let directory = node.data_dir().join("secrets");
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join("webhook"), SECRET).unwrap();
}

async fn subscribe(cluster: &Cluster, endpoint: &Endpoint) {
    command(cluster, "topic create orders").await;
    let line = format!(
        "subscription create billing --topic orders --endpoint {} --signing-secret file:webhook",
        endpoint.url()
    );
    expect(cluster, &line, "created").await;
}

async fn wait_for(cluster: &Cluster, line: &str, holds: impl Fn(&str) -> bool) {
    until(
        &format!("`{line}` prints what is expected"),
        TIMEOUT,
        async || holds(&command(cluster, line).await).then_some(()),
    )
    .await;
}

async fn status_of(cluster: &Cluster, path: &str) -> u16 {
    get(&cluster.nodes()[0].http_address(), path)
        .await
        .unwrap()
        .status
}

fn contains_secret(directory: &Path) -> bool {
    fs::read_dir(directory).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        if path.is_dir() {
            return contains_secret(&path);
        }
        fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(SECRET))
    })
}

/// Goal: a node that lacks a secret is named while the subscription still works, and only the nodes that have it must not stop.
#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_secret_is_named_before_it_is_needed() {
    let settings = vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())];
    let options = ClusterOptions {
        node_count: 3,
        settings,
    };
    let (cluster, endpoint) = tokio::join!(Cluster::start_with(options), Endpoint::accepting());
    cluster.nodes().iter().for_each(write_secret);
    subscribe(&cluster, &endpoint).await;
    expect(&cluster, "cluster can-stop 1 --wait", "can be stopped").await;

    phase("the third node loses its secret");
    let third = &cluster.nodes()[2];
    fs::remove_dir_all(third.data_dir().join("secrets")).unwrap();
    wait_for(&cluster, "doctor", |printed| {
        printed.contains("node 3 cannot run subscription billing")
    })
    .await;
    expect(
        &cluster,
        "cluster can-stop 1 --wait",
        "node 3 cannot take over",
    )
    .await;
    expect(
        &cluster,
        "cluster can-stop 1 --wait --allow-unprepared",
        "can be stopped",
    )
    .await;
    expect(&cluster, "cluster can-stop 3 --wait", "can be stopped").await;
    let metrics = get(&third.http_address(), "/metrics").await.unwrap();
    assert!(metrics.text().contains("flotilla_node_takeover_problems 1"));
    assert_eq!(
        get(&third.http_address(), "/readyz").await.unwrap().status,
        200
    );

    phase("it gets it back");
    write_secret(third);
    wait_for(&cluster, "cluster can-stop 1", |printed| {
        printed.contains("can be stopped")
    })
    .await;
}

/// Goal: a standby names a missing secret and a network that is not allowed. The primary knows its state, and notices its end.
#[tokio::test(flavor = "multi_thread")]
async fn standby_and_primary_know_whether_a_takeover_would_work() {
    let archive = TempDir::new().unwrap();
    let (primary, mut standby, endpoint) = tokio::join!(
        start_with(1, archive.path(), &[]),
        start_standby(archive.path()),
        Endpoint::accepting()
    );
    write_secret(&primary.nodes()[0]);
    subscribe(&primary, &endpoint).await;
    wait_for(&standby, "standby status", |printed| {
        printed.contains("incomplete") && printed.contains("cannot take over subscription billing")
    })
    .await;
    wait_for(&primary, "archive status", |printed| {
        printed.contains("not-ready")
    })
    .await;
    write_secret(&standby.nodes()[0]);
    wait_until_current(&standby).await;
    wait_for(&primary, "archive status", |printed| {
        printed.contains(": ready")
    })
    .await;
    assert!(!contains_secret(archive.path()));

    phase("a network that is not allowed");
    standby.kill_all();
    standby.configure(&[
        ("archive.url", format!("{:?}", archive.path())),
        ("archive.interval_ms", "300".to_owned()),
        ("archive.standby", "true".to_owned()),
    ]);
    standby.start_all().await;
    wait_for(&standby, "standby status", |printed| {
        printed.contains("outbound.allowed_networks")
    })
    .await;

    phase("the standby is gone");
    standby.kill_all();
    wait_for(&primary, "doctor", |printed| {
        printed.contains("a standby has not reported")
    })
    .await;
    command(&primary, "archive acknowledge").await;
    wait_for(&primary, "doctor", |printed| !printed.contains("standby")).await;
}

/// Goal: a problem that arises after the last status of the standby cancels the handover.
#[tokio::test(flavor = "multi_thread")]
async fn handover_is_canceled_if_the_standby_has_just_lost_a_secret() {
    let archive = TempDir::new().unwrap();
    let (primary, standby, endpoint) = tokio::join!(
        start_with(1, archive.path(), &[]),
        start_standby(archive.path()),
        Endpoint::accepting()
    );
    write_secret(&primary.nodes()[0]);
    wait_until_current(&standby).await;
    subscribe(&primary, &endpoint).await;
    let line = format!("cluster handover --yes --to {}", standby.bootstrap()[0]);
    expect(&primary, &line, "cannot take over subscription billing").await;
    publish(&primary.client().await, vec![order("first")]).await;
}

/// Goal: the probe and the role follow a handover to one node and back to three. The topic gets its replicas and records back.
#[tokio::test(flavor = "multi_thread")]
async fn failback_restores_replicas_and_records() {
    let directory = TempDir::new().unwrap();
    let archive = directory.path();
    let (mut east, west) = tokio::join!(start_with(3, archive, &[]), start_standby(archive));
    command(&east, "topic create orders --replication-factor 3").await;
    publish(&east.client().await, vec![order("first")]).await;
    wait_for(&west, "standby status", |printed| {
        printed.contains("fewer replicas")
    })
    .await;
    expect(&west, "consume orders", "this cluster is a standby").await;
    expect(&west, "cluster status", "role: standby").await;
    assert_eq!(
        tokio::join!(status_of(&east, "/primary"), status_of(&west, "/primary")),
        (200, 503)
    );

    phase("hand over");
    assert!(hand_over(&east, &west).await.contains("has everything"));
    assert_eq!(
        tokio::join!(status_of(&east, "/primary"), status_of(&west, "/primary")),
        (503, 200)
    );
    assert_eq!(status_of(&east, "/readyz").await, 200);
    wait_for(&west, "doctor", |printed| {
        printed.contains("archive load --all") && !printed.contains("again")
    })
    .await;
    east.kill_all();

    phase("hand back");
    let east = start_with(3, archive, &[("archive.standby", "true".to_owned())]).await;
    assert!(hand_over(&west, &east).await.contains("has everything"));
    let client = &east.client().await;
    let topic = client
        .admin()
        .describe_topic(&order("").topic)
        .await
        .unwrap();
    assert_eq!(topic.partitions[0].replicas.len(), 3);
    expect(&east, "archive load --all", "are on the disks").await;
    assert!(!command(&east, "doctor").await.contains("archive load"));
    assert_eq!(offsets_and_values(client, "orders").await, ["0 first"]);
}

/// Goal: the first record that reaches a former primary after its restart is refused.
#[tokio::test(flavor = "multi_thread")]
async fn former_primary_acknowledges_nothing_after_a_restart() {
    let archive = TempDir::new().unwrap();
    let (mut primary, standby) = tokio::join!(
        start_with(1, archive.path(), &[]),
        start_standby(archive.path())
    );
    command(&primary, "topic create orders").await;
    wait_for_point(&primary).await;
    let client = primary.client().await;
    primary.kill_all();
    expect(&standby, "standby promote --take-over", "promoted").await;
    let (mut published, ()) = tokio::join!(
        client.publish(vec![Publication::new(order("late"))]),
        primary.start_all()
    );
    assert_eq!(
        published.remove(0).unwrap_err().reason(),
        Some(ErrorReason::ClusterRetired)
    );
}
