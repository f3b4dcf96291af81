//! Continuous backup and tiered storage, with a directory as the archive. `make chaos-archive` uses an S3 store.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use flotilla_client::{
    Client, ConsumerRecord, GroupId, NewTopic, Offset, OffsetSpec, PartitionName, ProducerRecord,
    Publication,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Received, Reply};
use flotilla_harness::phase::phase;
use flotilla_protocol::v1::archive_client::ArchiveClient;
use flotilla_protocol::v1::{
    ArchiveState, ArchivedPartition, DescribeArchiveRequest, DescribeArchiveResponse,
};
use tempfile::TempDir;

use super::backup::{run, write};
use crate::push::delivery::{QUICK, publish, read, subscription, text, wait_for_state};
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(60);

async fn start(node_count: u64, archive: &Path) -> Cluster {
    start_with(node_count, archive, &[]).await
}

pub(super) async fn start_with(
    node_count: u64,
    archive: &Path,
    more: &[(&'static str, String)],
) -> Cluster {
    let mut settings = vec![
        ("archive.url", format!("{archive:?}")),
        ("archive.interval_ms", "300".to_owned()),
        ("broker.retention_check_ms", "200".to_owned()),
        ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
    ];
    settings.extend_from_slice(more);
    Cluster::start_with(ClusterOptions {
        node_count,
        settings,
    })
    .await
}

pub(super) async fn wait_for_archive(
    cluster: &Cluster,
    what: &str,
    holds: impl Fn(&DescribeArchiveResponse) -> bool,
) -> DescribeArchiveResponse {
    let address = format!("http://{}", cluster.nodes()[0].client_address());
    let mut client = ArchiveClient::new(
        tonic::transport::Channel::from_shared(address)
            .unwrap()
            .connect_lazy(),
    );
    until(what, TIMEOUT, async || {
        let status = client
            .describe_archive(DescribeArchiveRequest {
                topic: Some("orders".into()),
            })
            .await;
        status.ok().map(tonic::Response::into_inner).filter(&holds)
    })
    .await
}

/// Waits for a recovery point that has begun after this call.
pub(super) async fn wait_for_point(cluster: &Cluster) {
    let mut last = None;
    for _ in 0..3 {
        last = wait_for_archive(cluster, "there is a new point", |now| {
            now.last_point_at_ms > last
        })
        .await
        .last_point_at_ms;
    }
}

async fn wait_for_partition(
    cluster: &Cluster,
    what: &str,
    holds: impl Fn(&ArchivedPartition) -> bool,
) {
    wait_for_archive(cluster, what, |status| {
        status.partitions.first().is_some_and(&holds)
    })
    .await;
}

pub(super) async fn command(cluster: &Cluster, line: &str) -> String {
    let line = format!("{line} {}", cluster.bootstrap_argument());
    let outcome = flotilla(&line.split(' ').collect::<Vec<_>>(), "").await;
    outcome.stdout + &outcome.stderr
}

pub(super) fn order(value: &str) -> ProducerRecord {
    ProducerRecord::new(name("orders"), value.to_owned())
}

pub(super) async fn offsets_and_values(client: &Client, topic: &str) -> Vec<String> {
    let shown = |record: &ConsumerRecord| format!("{} {}", record.offset, text(record));
    read(client, &name(topic)).await.iter().map(shown).collect()
}

/// Goal: after all disks are lost, a smaller cluster goes on with the same offsets, whole transactions, and all positions.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_is_restored_after_all_disks_are_lost() {
    let directory = TempDir::new().unwrap();
    let (archive, orders, billing) = (
        directory.path(),
        &name("orders"),
        GroupId::parse("billing").unwrap(),
    );
    let (mut old, endpoint) = tokio::join!(start(3, archive), Endpoint::accepting());
    let client = &old.client().await;
    create(client, orders, 1, 3).await;
    client
        .admin()
        .create_subscription(subscription("hook", orders, &endpoint, &[]))
        .await
        .unwrap();
    let once = || {
        vec![Publication {
            message_id: Some("first".into()),
            ..Publication::new(order("first"))
        }]
    };
    client.publish(once()).await.remove(0).unwrap();
    let mut writer = client.transactions("writer");
    for value in ["aborted", "committed", "open"] {
        writer.begin().await.unwrap();
        writer.send(order(value)).await.unwrap();
        writer.flush().await.unwrap();
        wait_for_point(&old).await;
        match value {
            "aborted" => writer.abort().await.unwrap(),
            "committed" => writer.commit().await.unwrap(),
            _ => publish(client, vec![order("plain")]).await,
        }
    }
    writer.send(order("open")).await.unwrap();
    writer.flush().await.unwrap();
    let position = BTreeMap::from([(PartitionName::new(orders.clone(), FIRST), Offset::new(2))]);
    client
        .admin()
        .commit_offsets(&billing, &position)
        .await
        .unwrap();
    command(&old, "scheduled publish orders reminder --after 2h").await;
    until("two messages are delivered", TIMEOUT, async || {
        (endpoint.received().len() >= 2).then_some(())
    })
    .await;

    phase("a second cluster leaves the archive alone");
    let new = start(1, archive).await;
    wait_for_archive(&new, "it is refused", |status| {
        status
            .problems
            .iter()
            .any(|one| one.contains("another cluster"))
    })
    .await;
    wait_for_point(&old).await;

    phase("restore");
    old.kill_all();
    let delivered = endpoint.received().len();
    let printed = run(&new, "restore --from", archive, 0).await;
    assert!(
        printed.contains("continues this archive") && printed.contains("subscription hook"),
        "{printed}"
    );
    let (client, mut expected) = (
        &new.client().await,
        vec!["0 first", "2 committed", "4 plain"],
    );
    client.publish(once()).await.remove(0).unwrap();
    assert_eq!(offsets_and_values(client, "orders").await, expected);
    assert!(command(&new, "scheduled list").await.contains("orders"));
    run(&new, "restore --topic orders --as copy --from", archive, 0).await;
    assert_eq!(offsets_and_values(client, "copy").await, expected);
    assert_eq!(endpoint.received().len(), delivered);
    command(&new, "subscription resume hook").await;
    until("the rest is delivered", TIMEOUT, async || {
        (endpoint.received().len() > delivered).then_some(())
    })
    .await;
    assert_eq!(Received::text(&endpoint.received()[delivered]), "plain");

    phase("the new cluster continues the archive, and a deletion is undone");
    publish(client, vec![order("new")]).await;
    expected.push("6 new");
    wait_for_point(&new).await;
    command(&new, "subscription delete hook --yes").await;
    client.admin().delete_topic(orders).await.unwrap();
    wait_for_point(&new).await;
    run(&new, "restore --topic orders --from", archive, 0).await;
    assert_eq!(
        offsets_and_values(&new.client().await, "orders").await,
        expected
    );
    assert_eq!(
        client
            .admin()
            .committed_offsets(&billing, &[])
            .await
            .unwrap()[0]
            .offset
            .get(),
        2
    );
}

/// Goal: records read the same after they have left the disks, even on a rebuilt node. A missing object is an error, and
/// retention applies to the archive.
#[tokio::test(flavor = "multi_thread")]
async fn tiered_topic_is_read_from_the_archive() {
    let directory = TempDir::new().unwrap();
    let (archive, orders) = (directory.path(), &name("orders"));
    let mut cluster = start(3, archive).await;
    let client = &cluster.client().await;
    client
        .admin()
        .create_topic_retrying(NewTopic::new(orders.clone()))
        .await
        .unwrap();
    write(
        client,
        (0..600)
            .map(|number| order(&format!("{number:>10000}")))
            .collect(),
    )
    .await;
    let before = read(client, orders).await;
    let set = async |key: &str, value: &str| {
        client
            .admin()
            .alter_topic(orders, [(key.into(), value.into())].into(), Vec::new())
            .await
            .unwrap()
    };
    set("local_retention_ms", "0").await;
    wait_for_partition(&cluster, "the records have left the disks", |one| {
        one.local_start_offset == 600
    })
    .await;

    phase("missing objects");
    fs::rename(archive.join("records"), archive.join("away")).unwrap();
    let printed = command(&cluster, "consume orders --timeout 2s --count 1").await;
    assert!(printed.contains("is missing"), "{printed}");
    assert!(printed.contains("`archive status`"), "{printed}");
    let printed = command(&cluster, "consume orders --timeout 1s --count 1 -o json").await;
    assert!(printed.contains("CORRUPT_DATA"), "{printed}");
    fs::rename(archive.join("away"), archive.join("records")).unwrap();

    phase("a rebuilt node");
    let node = cluster.node_mut(cluster.nodes()[2].id());
    node.kill();
    node.wipe();
    node.start();
    cluster.wait_ready().await;
    let rebuilt = cluster.nodes()[2].id();
    until("it leads", TIMEOUT, async || {
        client
            .admin()
            .transfer_leader(orders, FIRST, rebuilt)
            .await
            .ok()
    })
    .await;
    assert!(read(&cluster.client().await, orders).await == before);
    let time = before[400].timestamp;
    let found = client
        .admin()
        .list_offsets(orders, &[], OffsetSpec::Timestamp(time))
        .await
        .unwrap()
        .remove(0)
        .offset;
    assert_eq!(
        found.ok(),
        before
            .iter()
            .find(|one| one.timestamp >= time)
            .map(|one| one.offset)
    );

    phase("retention");
    set("retention_bytes", "1048576").await;
    wait_for_partition(&cluster, "the oldest records are deleted", |one| {
        (1..=500).contains(&one.start_offset)
    })
    .await;
    set("retention_ms", "1000").await;
    wait_for_partition(&cluster, "all records are deleted", |one| {
        one.start_offset == 600
    })
    .await;
}

/// Starts a node whose topic `orders` has two records, which have left the disks.
async fn start_with_offloaded(archive: &Path) -> (Cluster, Client) {
    let cluster = start(1, archive).await;
    command(
        &cluster,
        "topic create orders --config local_retention_ms=0",
    )
    .await;
    let client = cluster.client().await;
    publish(&client, vec![order("first"), order("second")]).await;
    wait_for_partition(&cluster, "the records have left the disks", |orders| {
        orders.local_start_offset == 2
    })
    .await;
    (cluster, client)
}

pub(super) async fn wait_for_problem(cluster: &Cluster, text: &str) {
    let is_named = |status: &DescribeArchiveResponse| {
        status.problems.iter().any(|problem| problem.contains(text))
    };
    wait_for_archive(cluster, text, is_named).await;
}

pub(super) async fn wait_until_current(cluster: &Cluster) {
    wait_for_archive(cluster, "it is current", |status| {
        status.state() == ArchiveState::Current
    })
    .await;
}

/// Goal: a cluster whose archive was taken over can only be read and sends no webhooks, until an operator takes the archive back.
#[tokio::test(flavor = "multi_thread")]
async fn takeover_retires_the_old_cluster() {
    let directory = TempDir::new().unwrap();
    let archive = directory.path();
    let (mut old, client) = start_with_offloaded(archive).await;
    let endpoint = Endpoint::accepting().await;
    let hook = subscription("hook", &name("orders"), &endpoint, &[]);
    client.admin().create_subscription(hook).await.unwrap();
    old.kill_all();
    let new = start(1, archive).await;
    run(&new, "restore --take-over --from", archive, 0).await;
    old.start_all().await;
    wait_for_problem(&old, "retired").await;

    let client = &old.client().await;
    let refused = client
        .publish(vec![Publication::new(order("late"))])
        .await
        .remove(0);
    assert!(refused.unwrap_err().to_string().contains("retired"));
    assert_eq!(
        offsets_and_values(client, "orders").await,
        ["0 first", "1 second"]
    );
    old.nodes()[0].wait_for_log("cluster-retired").await;

    phase("the takeover was a mistake");
    command(&old, "archive claim").await;
    wait_until_current(&old).await;
    wait_for_problem(&new, "retired").await;
    publish(client, vec![order("third")]).await;
    let is_delivered = || {
        endpoint
            .received()
            .iter()
            .any(|received| received.text() == "third")
    };
    until("deliveries go on", TIMEOUT, async || {
        is_delivered().then_some(())
    })
    .await;
}

/// Goal: the deletion of a tiered topic is undone with its last records, which stay in the archive, even for two topics at once.
#[tokio::test(flavor = "multi_thread")]
async fn deleted_tiered_topic_is_restored_without_loading_it() {
    let directory = TempDir::new().unwrap();
    let archive = directory.path();
    let (cluster, client) = start_with_offloaded(archive).await;
    command(&cluster, "topic create other").await;
    publish(&client, vec![order("last")]).await;
    until("both are deleted in the archive", TIMEOUT, async || {
        for topic in ["orders", "other"] {
            let _ = client.admin().delete_topic(&name(topic)).await;
        }
        let listed = run(&cluster, "archive deleted-topics --from", archive, 0).await;
        (listed.contains("orders") && listed.contains("other")).then_some(())
    })
    .await;

    run(
        &cluster,
        "restore --topic orders --topic other --from",
        archive,
        0,
    )
    .await;
    let client = &cluster.client().await;
    assert_eq!(
        offsets_and_values(client, "orders").await,
        ["0 first", "1 second", "2 last"]
    );
    client.admin().describe_topic(&name("other")).await.unwrap();
    wait_for_partition(&cluster, "the records are only in the archive", |orders| {
        orders.local_start_offset == 3
    })
    .await;
    let listed = run(&cluster, "archive points --from", archive, 0).await;
    assert!(listed.contains("complete"), "{listed}");
}

/// Goal: after the deletion of a topic is undone, its subscription delivers only what is left, and messages keep their ids.
#[tokio::test(flavor = "multi_thread")]
async fn subscription_continues_in_a_restored_topic() {
    let directory = TempDir::new().unwrap();
    let (archive, orders) = (directory.path(), &name("orders"));
    let refuse_one = |received: &Received| {
        Reply::Status(if received.text() == "refused" {
            500
        } else {
            204
        })
    };
    let (cluster, endpoint) = tokio::join!(start(1, archive), Endpoint::start(refuse_one));
    let client = &cluster.client().await;
    create(client, orders, 1, 1).await;
    let config = [
        QUICK[0],
        QUICK[1],
        ("max_attempts", "1000"),
        ("outage_after", "off"),
    ];
    let hook = subscription("hook", orders, &endpoint, &config);
    client.admin().create_subscription(hook).await.unwrap();
    publish(client, vec![order("refused"), order("first")]).await;
    wait_for_state(client, "hook", "one is delivered", |state| {
        state.delivered == 1
    })
    .await;
    wait_for_point(&cluster).await;
    client.admin().delete_topic(orders).await.unwrap();

    run(&cluster, "restore --topic orders --from", archive, 0).await;
    let client = &cluster.client().await;
    publish(client, vec![order("next")]).await;
    let is_accepted = async |text: &str| endpoint.accepted().contains_key(text).then_some(());
    until("the new one is delivered", TIMEOUT, async || {
        is_accepted("next").await
    })
    .await;
    endpoint.decide(|_| Reply::Status(204));
    until("the refused one is delivered", TIMEOUT, async || {
        is_accepted("refused").await
    })
    .await;
    assert_eq!(Vec::from_iter(endpoint.accepted().into_values()), [1, 1, 1]);
    let received = endpoint.received();
    let ids = BTreeSet::from_iter(
        received
            .iter()
            .map(|received| received.header("webhook-id")),
    );
    assert_eq!(ids.len(), 3, "{ids:?}");
    for id in ids {
        let traced = command(&cluster, &format!("trace {id}")).await;
        assert!(traced.contains("hook"), "{id}: {traced}");
    }
}

/// Goal: the loss of all points stays visible through a restart, until an operator acknowledges it.
#[tokio::test(flavor = "multi_thread")]
async fn emptied_archive_is_reported_until_it_is_acknowledged() {
    let directory = TempDir::new().unwrap();
    let archive = &directory.path().join("archive");
    let mut cluster = start(1, archive).await;
    create(&cluster.client().await, &name("orders"), 1, 1).await;
    wait_for_point(&cluster).await;
    cluster.kill_all();
    fs::remove_dir_all(archive).unwrap();
    for _ in 0..2 {
        cluster.start_all().await;
        wait_for_point(&cluster).await;
        wait_for_problem(&cluster, "were gone").await;
        cluster.kill_all();
    }
    cluster.start_all().await;
    command(&cluster, "archive acknowledge").await;
    wait_until_current(&cluster).await;
}

/// Goal: records that were only in the archive can be read without it after `archive load`, at the same offsets.
#[tokio::test(flavor = "multi_thread")]
async fn offloaded_records_are_brought_back_to_the_disks() {
    let directory = TempDir::new().unwrap();
    let (mut cluster, client) = start_with_offloaded(directory.path()).await;
    assert!(
        command(&cluster, "archive load orders")
            .await
            .contains("is tiered")
    );
    // A node that has started since the offload has never seen the first records on its disk.
    drop(client);
    cluster.kill_all();
    cluster.start_all().await;
    let client = cluster.client().await;
    assert_eq!(offsets_and_values(&client, "orders").await.len(), 2);
    command(&cluster, "topic alter orders --reset local_retention_ms").await;
    publish(&client, vec![order("third")]).await;
    let loaded = command(&cluster, "archive load orders").await;
    assert!(loaded.contains("all records are on the disks"), "{loaded}");
    assert_eq!(offsets_and_values(&client, "orders").await.len(), 3);

    cluster.kill_all();
    fs::remove_dir_all(directory.path()).unwrap();
    cluster.start_all().await;
    assert_eq!(
        offsets_and_values(&cluster.client().await, "orders").await,
        ["0 first", "1 second", "2 third"]
    );
}
