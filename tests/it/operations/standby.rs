//! Standbys, with a directory as the archive. `make chaos-standby` runs them under load, with an S3 store.

use std::fs;
use std::path::{Path, PathBuf};

use flotilla_client::admin::ConnectorPhase;
use flotilla_client::{ErrorReason, NewTopic, ProducerRecord, Publication};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_protocol::v1::ArchiveRole;
use tempfile::TempDir;

use super::archive::{
    command, offsets_and_values, order, start_with, wait_for_archive, wait_for_point,
    wait_until_current,
};
use super::backup::{run, write};
use crate::capture::changes::{TIMEOUT, connect, wait_for_phase, wait_until_equal};
use crate::push::delivery::{publish, read, subscription};
use crate::support::topics::{create, name};

const PRICES: usize = 600;

pub(super) async fn start_standby(archive: &Path) -> Cluster {
    start_with(1, archive, &[("archive.standby", "true".to_owned())]).await
}

pub(super) async fn expect(cluster: &Cluster, line: &str, text: &str) {
    let printed = command(cluster, line).await;
    assert!(printed.contains(text), "{line}: {printed}");
}

async fn wait_for_role(cluster: &Cluster, role: ArchiveRole) {
    wait_for_archive(cluster, role.as_str_name(), |status| status.role() == role).await;
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Starts a primary with one order, and with a topic `prices` that is large enough for objects of its own.
async fn start_with_prices(archive: &Path, cleanup_policy: &str) -> Cluster {
    let primary = start_with(1, archive, &[]).await;
    let client = &primary.client().await;
    create(client, &name("orders"), 1, 1).await;
    command(
        &primary,
        &format!("topic create prices --config cleanup_policy={cleanup_policy}"),
    )
    .await;
    let price = |number| {
        ProducerRecord::new(name("prices"), format!("{number:>10000}")).key(format!("{number}"))
    };
    write(client, (1..PRICES).map(price).collect()).await;
    wait_for_point(&primary).await;
    write(client, vec![price(PRICES)]).await;
    publish(client, vec![order("first")]).await;
    wait_for_point(&primary).await;
    primary
}

/// Damages the first extent of each object, because compaction replaces objects. No listing shows this damage.
fn damage_prices(archive: &Path) {
    for object in files(&archive.join("records")) {
        let mut bytes = fs::read(&object).unwrap();
        bytes[100] ^= 1;
        fs::write(object, bytes).unwrap();
    }
}

pub(super) async fn hand_over(primary: &Cluster, standby: &Cluster) -> String {
    tokio::join!(wait_until_current(primary), wait_until_current(standby));
    command(
        primary,
        &format!("cluster handover --to {}", standby.bootstrap()[0]),
    )
    .await
}

/// Goal: a handover can be canceled until a standby is promoted. One of two standbys then continues with all records and deliveries.
#[tokio::test(flavor = "multi_thread")]
async fn handover_loses_nothing_and_has_one_winner() {
    let directory = TempDir::new().unwrap();
    let archive = directory.path();
    let (primary, first, second, endpoint) = tokio::join!(
        start_with(1, archive, &[]),
        start_standby(archive),
        start_standby(archive),
        Endpoint::accepting()
    );
    let client = &primary.client().await;
    let orders = &name("orders");
    create(client, orders, 1, 1).await;
    client
        .admin()
        .create_subscription(subscription("hook", orders, &endpoint, &[]))
        .await
        .unwrap();
    let refused = first
        .client()
        .await
        .admin()
        .create_topic(NewTopic::new(orders.clone()))
        .await;
    assert_eq!(
        refused.unwrap_err().reason(),
        Some(ErrorReason::ClusterStandby)
    );
    wait_until_current(&primary).await;

    phase("a canceled handover");
    expect(&primary, "cluster handover", "the final point is saved").await;
    let refused = client
        .publish(vec![Publication::new(order("refused"))])
        .await
        .remove(0);
    assert_eq!(
        refused.unwrap_err().reason(),
        Some(ErrorReason::ClusterRetired)
    );
    expect(&primary, "topic create late", "hands over").await;
    expect(&primary, "cluster handover --cancel", "canceled").await;
    expect(&first, "standby promote", "still writes").await;

    phase("two standbys are promoted at once");
    publish(client, vec![order("last")]).await;
    wait_until_current(&primary).await;
    expect(&primary, "cluster handover", "the final point is saved").await;
    let printed: [_; 2] = tokio::join!(
        command(&first, "standby promote"),
        command(&second, "standby promote")
    )
    .into();
    let winner = match printed
        .each_ref()
        .map(|text| text.contains("has everything"))
    {
        [true, false] => &first,
        [false, true] => &second,
        _ => panic!("{printed:?}"),
    };
    expect(&primary, "cluster handover --cancel", "retired").await;
    let client = &winner.client().await;
    publish(client, vec![order("next")]).await;
    assert_eq!(
        offsets_and_values(client, "orders").await,
        ["0 last", "1 next"]
    );
    until("deliveries go on", TIMEOUT, async || {
        (endpoint.received_count() >= 2).then_some(())
    })
    .await;
    assert_eq!(
        Vec::from_iter(endpoint.received().iter().map(|received| received.text())),
        ["last", "next"]
    );
}

/// Goal: after a failover, the database sends again what the last point lacks, and the retired cluster saves its other lost records.
#[tokio::test(flavor = "multi_thread")]
async fn failover_resumes_capture_without_a_gap() {
    let directory = TempDir::new().unwrap();
    let archive = &directory.path().join("archive");
    let (mut primary, standby, postgres) = tokio::join!(
        start_with(1, archive, &[]),
        start_standby(archive),
        Postgres::start()
    );
    let session = postgres.session().await;
    session
        .execute("CREATE TABLE items (id int PRIMARY KEY, v int); INSERT INTO items VALUES (1, 1)")
        .await
        .unwrap();
    let client = &primary.client().await;
    create(client, &name("orders"), 1, 1).await;
    connect(client, &postgres, &[("slot.confirm.after", "archived")]).await;
    wait_until_equal(client, &session, &["items"]).await;
    publish(client, vec![order("saved")]).await;

    phase("the primary writes one more point, and then goes on without any");
    primary.kill_all();
    primary.configure(&[
        ("archive.url", format!("{archive:?}")),
        ("archive.interval_ms", "3600000".to_owned()),
        ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
    ]);
    primary.start_all().await;
    wait_until_current(&primary).await;
    let client = &primary.client().await;
    publish(client, vec![order("lost")]).await;
    session
        .execute("INSERT INTO items VALUES (2, 2); DELETE FROM items WHERE id = 1")
        .await
        .unwrap();
    wait_until_equal(client, &session, &["items"]).await;
    // A stop in order would confirm these changes. The point that it saves is lost.
    let points = files(&archive.join("points"));
    primary.node_mut(primary.nodes()[0].id()).stop().await;
    for point in files(&archive.join("points")) {
        if !points.contains(&point) {
            fs::remove_file(point).unwrap();
        }
    }

    phase("the failover");
    // The standby may have verified the lost point.
    expect(
        &standby,
        "standby promote --take-over --accept-problems",
        "acknowledged before",
    )
    .await;
    let client = &standby.client().await;
    assert_eq!(offsets_and_values(client, "orders").await, ["0 saved"]);
    wait_for_phase(client, ConnectorPhase::Streaming).await;
    wait_until_equal(client, &session, &["items"]).await;
    wait_for_point(&standby).await;

    primary.start_all().await;
    wait_for_role(&primary, ArchiveRole::Retired).await;
    let lost = directory.path().join("lost");
    expect(
        &primary,
        &format!("standby lost-records {}", lost.display()),
        "orders",
    )
    .await;
    let lines = fs::read_to_string(lost.join("orders.jsonl")).unwrap();
    assert!(
        lines.lines().count() == 1 && lines.contains("lost"),
        "{lines}"
    );
}

/// Goal: a handover replaces a damaged object from the disks, and the standby places nothing on a node that is down.
#[tokio::test(flavor = "multi_thread")]
async fn handover_survives_a_damaged_object_and_a_dead_node() {
    let directory = TempDir::new().unwrap();
    let archive = directory.path();
    let primary = start_with_prices(archive, "delete").await;
    create(&primary.client().await, &name("single"), 3, 1).await;
    let mut standby = start_with(3, archive, &[("archive.standby", "true".to_owned())]).await;
    wait_until_current(&standby).await;
    // This is refused, but only when all nodes have agreed on the format level.
    expect(&standby, "archive check", "is a standby").await;
    standby.node_mut(standby.nodes()[2].id()).kill();
    damage_prices(archive);

    let printed = hand_over(&primary, &standby).await;
    assert!(printed.contains("has everything"), "{printed}");
    let client = &standby.client_after_failover().await;
    assert_eq!(read(client, &name("prices")).await.len(), PRICES);
    create(client, &name("later"), 3, 1).await;
    for topic in ["single", "later"] {
        assert!(read(client, &name(topic)).await.is_empty());
    }
}

/// Goal: if the standby fails after the primary has closed, the primary accepts writes again.
#[tokio::test(flavor = "multi_thread")]
async fn failed_promotion_cancels_its_handover() {
    let directory = TempDir::new().unwrap();
    let archive = directory.path();
    let (primary, standby) = tokio::join!(
        start_with_prices(archive, "compact"),
        start_standby(archive)
    );
    expect(&primary, "cluster handover", "the final point is saved").await;
    damage_prices(archive);

    let printed = command(
        &primary,
        &format!("cluster handover --to {}", standby.bootstrap()[0]),
    )
    .await;
    assert!(
        printed.contains("prices/0") && printed.contains("the primary accepts writes"),
        "{printed}"
    );
    publish(&primary.client().await, vec![order("second")]).await;
}

/// Goal: neither a restore nor a promotion that meets damage retires the primary. An accepted loss is small, and both clusters name it.
#[tokio::test(flavor = "multi_thread")]
async fn damage_is_confined_to_its_records_and_named() {
    let directory = TempDir::new().unwrap();
    let archive = &directory.path().join("archive");
    let mut primary = start_with_prices(archive, "compact").await;
    primary.kill_all();
    damage_prices(archive);
    let standby = start_standby(archive).await;
    let point_count = files(&archive.join("points")).len();
    run(&standby, "restore --take-over --from", archive, 1).await;
    expect(&standby, "standby promote --take-over", "--accept-problems").await;
    assert_eq!(files(&archive.join("points")).len(), point_count);
    let checked = run(
        &standby,
        "restore --check --skip-damaged --from",
        archive,
        6,
    )
    .await;
    assert!(checked.contains("prices/0"), "{checked}");

    phase("the loss is accepted, and the metadata is lost too");
    fs::remove_dir_all(archive.join("metadata")).unwrap();
    let loss = "lacks records of partition prices/0";
    expect(
        &standby,
        "standby promote --take-over --accept-problems",
        loss,
    )
    .await;
    expect(&standby, "standby promote", loss).await;
    let client = &standby.client().await;
    publish(client, vec![order("second")]).await;
    assert_eq!(
        offsets_and_values(client, "orders").await,
        ["0 first", "1 second"]
    );
    assert!((1..PRICES).contains(&read(client, &name("prices")).await.len()));
    wait_until_current(&standby).await;

    primary.start_all().await;
    wait_for_role(&primary, ArchiveRole::Retired).await;
    let printed = run(
        &primary,
        "standby lost-records",
        &directory.path().join("lost"),
        6,
    )
    .await;
    assert!(printed.contains(loss), "{printed}");
}

/// Goal: a missing object is named even if the promotion would not read it.
#[tokio::test(flavor = "multi_thread")]
async fn promotion_is_refused_until_a_missing_object_is_back() {
    let directory = TempDir::new().unwrap();
    let archive = directory.path();
    let (mut primary, standby) =
        tokio::join!(start_with_prices(archive, "delete"), start_standby(archive));
    primary.kill_all();
    fs::rename(archive.join("records"), archive.join("away")).unwrap();
    expect(
        &standby,
        "standby promote",
        "the archive lacks records of partition prices/0",
    )
    .await;
    fs::rename(archive.join("away"), archive.join("records")).unwrap();
    expect(&standby, "standby promote", "promoted:").await;
    assert_eq!(
        read(&standby.client().await, &name("prices")).await.len(),
        PRICES
    );
}
