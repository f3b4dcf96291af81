//! Disks and the archive repair each other, and damage without a copy is confined to its records.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use flotilla_client::{GroupId, ProducerRecord};
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use tempfile::TempDir;

use super::archive::{command, start_with, wait_for_archive, wait_for_point, wait_until_current};
use super::backup::write;
use crate::capture::changes::TIMEOUT;
use crate::cluster::recover::recover;
use crate::log::damaged_replica::small_segments;
use crate::support::topics::name;

const RECORDS: usize = 1_000;
/// A record that has left the journal.
const OLD: usize = 100;

fn mark(number: usize) -> String {
    format!("order-{number:05}")
}

async fn start_without_archive(node_count: u64) -> Cluster {
    let mut settings = small_segments();
    settings.push(("broker.retention_check_ms", "200".to_owned()));
    Cluster::start_with(ClusterOptions {
        node_count,
        settings,
    })
    .await
}

/// Writes records of 4 KB to the topic `orders`, in batches of 10. Each key has one record.
async fn add(cluster: &Cluster, numbers: Range<usize>) {
    let client = &cluster.client().await;
    let record = |number| {
        let value = format!("{}{}", mark(number), ".".repeat(4_000));
        ProducerRecord::new(name("orders"), value).key(number.to_string())
    };
    for first in numbers.clone().step_by(10) {
        write(
            client,
            (first..numbers.end.min(first + 10)).map(record).collect(),
        )
        .await;
    }
}

async fn fill(cluster: &Cluster, options: &str) {
    command(cluster, &format!("topic create orders {options}")).await;
    add(cluster, 0..RECORDS).await;
}

/// The files of a directory that have this record, with its position.
fn places(directory: &Path, number: usize) -> Vec<(PathBuf, u64)> {
    let mark = mark(number);
    let files = fs::read_dir(directory).into_iter().flatten();
    let place = |path: PathBuf| {
        let bytes = fs::read(&path).ok()?;
        let position = bytes
            .windows(mark.len())
            .position(|one| one == mark.as_bytes())?;
        Some((path, position as u64))
    };
    files.filter_map(|file| place(file.ok()?.path())).collect()
}

async fn sealed_places(node: &Node, number: usize) -> Vec<(PathBuf, u64)> {
    let tables = node.data_dir().join("tables");
    until("the record is sealed", TIMEOUT, async || {
        Some(places(&tables, number)).filter(|places| !places.is_empty())
    })
    .await
}

fn damage(places: &[(PathBuf, u64)]) {
    assert!(!places.is_empty());
    for (path, position) in places {
        let file = fs::OpenOptions::new().write(true).open(path).unwrap();
        file.write_all_at(b"X", *position).unwrap();
    }
}

/// Damages a record while its node is down, so that no cache has it.
async fn damage_disk(cluster: &mut Cluster, nth_node: usize, number: usize) {
    let id = cluster.nodes()[nth_node].id();
    sealed_places(cluster.node(id), number).await;
    cluster.node_mut(id).stop().await;
    damage(&sealed_places(cluster.node(id), number).await);
    cluster.start_all().await;
}

/// The numbers of the records from an offset on, and the error at which the reading has stopped.
async fn consume(cluster: &Cluster, from: usize) -> (Vec<usize>, String) {
    let line = format!(
        "consume orders --partition 0 --from {from} {}",
        cluster.bootstrap_argument()
    );
    let outcome = flotilla(&line.split(' ').collect::<Vec<_>>(), "").await;
    let number = |line: &str| line["order-".len()..mark(0).len()].parse().unwrap();
    (outcome.stdout.lines().map(number).collect(), outcome.stderr)
}

async fn assert_has(cluster: &Cluster, numbers: impl IntoIterator<Item = usize>) {
    let (read, error) = consume(cluster, 0).await;
    assert_eq!(read, Vec::from_iter(numbers), "{error}");
}

/// The offsets that an error names.
fn named_offsets(error: &str) -> Range<usize> {
    let (_, rest) = error
        .split_once("the records at offsets ")
        .unwrap_or_else(|| panic!("{error}"));
    let words: Vec<_> = rest.split(' ').collect();
    words[0].parse().unwrap()..words[2].parse::<usize>().unwrap() + 1
}

async fn wait_for_finding(cluster: &Cluster, text: &str) {
    until(&format!("doctor says {text}"), TIMEOUT, async || {
        command(cluster, "doctor")
            .await
            .contains(text)
            .then_some(())
    })
    .await;
}

/// Waits until a node has found damage, and no longer has any.
async fn wait_until_repaired(cluster: &Cluster, nth_node: usize) {
    let node = &cluster.nodes()[nth_node];
    node.wait_for_log("stored entries are damaged").await;
    until("the damage has ended", TIMEOUT, async || {
        let metrics = get(&node.http_address(), "/metrics").await.ok()?;
        let has = |line| metrics.text().contains(line);
        let is_whole = has("flotilla_storage_damaged_groups 0")
            && !has("flotilla_storage_damage_found_total 0");
        let doctor = command(cluster, "doctor").await;
        (is_whole && !doctor.contains("damaged")).then_some(())
    })
    .await;
}

async fn check_passes(archive: &Path) -> bool {
    let outcome = flotilla(
        &["restore", "--check", "--from", archive.to_str().unwrap()],
        "",
    )
    .await;
    outcome.stdout.contains("checked")
}

/// Goal: a single replica with a flipped bit, and then with a lost file, keeps all records. Afterwards it needs no archive for them.
#[tokio::test(flavor = "multi_thread")]
async fn only_replica_is_repaired_from_the_archive() {
    for policy in ["delete", "compact"] {
        let archive = TempDir::new().unwrap();
        let mut cluster = start_with(1, archive.path(), &small_segments()).await;
        fill(&cluster, &format!("--config cleanup_policy={policy}")).await;
        wait_for_point(&cluster).await;

        phase(format_args!("{policy}: a flipped bit"));
        damage_disk(&mut cluster, 0, OLD).await;
        add(&cluster, RECORDS..RECORDS + 10).await;
        assert_has(&cluster, 0..RECORDS + 10).await;
        wait_until_repaired(&cluster, 0).await;
        wait_for_point(&cluster).await;

        phase(format_args!("{policy}: a lost file"));
        let id = cluster.nodes()[0].id();
        sealed_places(cluster.node(id), 0).await;
        cluster.node_mut(id).stop().await;
        for (file, _) in sealed_places(cluster.node(id), 0).await {
            fs::remove_file(file).unwrap();
        }
        cluster.start_all().await;
        assert_has(&cluster, 0..RECORDS + 10).await;
        wait_until_repaired(&cluster, 0).await;

        phase(format_args!("{policy}: without the archive"));
        cluster.kill_all();
        fs::remove_dir_all(archive.path().join("records")).unwrap();
        cluster.start_all().await;
        assert_has(&cluster, 0..RECORDS + 10).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_records_of_a_tiered_topic_leave_the_disk() {
    let archive = TempDir::new().unwrap();
    let mut cluster = start_with(1, archive.path(), &small_segments()).await;
    fill(&cluster, "--config local_retention_ms=3600000").await;
    wait_for_point(&cluster).await;
    damage_disk(&mut cluster, 0, OLD).await;
    wait_until_repaired(&cluster, 0).await;
    assert_has(&cluster, 0..RECORDS).await;
    wait_for_archive(&cluster, "the records are offloaded", |status| {
        status
            .partitions
            .first()
            .is_some_and(|first| first.local_start_offset > OLD as u64)
    })
    .await;
}

/// Goal: each of two replicas is repaired from the other one.
#[tokio::test(flavor = "multi_thread")]
async fn one_of_two_replicas_is_repaired_from_the_other() {
    let mut cluster = start_without_archive(3).await;
    fill(&cluster, "--replicas 1,2").await;
    for nth_node in [0, 1] {
        damage_disk(&mut cluster, nth_node, OLD).await;
        wait_until_repaired(&cluster, nth_node).await;
        assert_has(&cluster, 0..RECORDS).await;
    }
}

/// Goal: without a copy, only the batch with the damage is unreadable, and it is named across a restart. New replicas wait until it is
/// given up, and then get all other records.
#[tokio::test(flavor = "multi_thread")]
async fn records_without_a_copy_are_named_and_can_be_given_up() {
    let mut cluster = start_without_archive(3).await;
    fill(&cluster, "--replicas 1").await;
    damage_disk(&mut cluster, 0, OLD).await;
    let (before, error) = consume(&cluster, 0).await;
    let lost = named_offsets(&error);
    assert!(lost.contains(&OLD) && lost.len() <= 30, "{error}");
    assert_eq!(before, Vec::from_iter(0..lost.start));
    add(&cluster, RECORDS..RECORDS + 10).await;
    assert_eq!(
        consume(&cluster, lost.end).await.0,
        Vec::from_iter(lost.end..RECORDS + 10)
    );
    wait_for_finding(
        &cluster,
        &format!("offsets {} to {}", lost.start, lost.end - 1),
    )
    .await;

    phase("add replicas");
    command(&cluster, "topic alter orders --replication-factor 3 --yes").await;
    let refused = command(
        &cluster,
        "topic give-up orders --partition 0 --offset 0 --yes",
    )
    .await;
    assert!(
        refused.contains("no record is lost at offset 0"),
        "{refused}"
    );
    wait_for_finding(&cluster, "topic give-up").await;

    phase("give the records up");
    let line = format!(
        "topic give-up orders --partition 0 --offset {} --yes",
        lost.start
    );
    let printed = command(&cluster, &line).await;
    assert!(
        printed.contains(&format!("offsets {} to {}", lost.start, lost.end - 1)),
        "{printed}"
    );
    let kept = || (0..lost.start).chain(lost.end..RECORDS + 10);
    assert_has(&cluster, kept()).await;
    wait_until_repaired(&cluster, 0).await;
    let first = cluster.nodes()[0].id();
    until("the first node is not needed", TIMEOUT, async || {
        let printed = command(&cluster, &format!("cluster can-stop {first}")).await;
        printed.contains("can be stopped").then_some(())
    })
    .await;
    cluster.node_mut(first).stop().await;
    assert_has(&cluster, kept()).await;
}

/// Goal: `doctor` names each damaged place until it is given up, and only then says that the partition is repaired.
#[tokio::test(flavor = "multi_thread")]
async fn two_damaged_places_are_given_up_one_after_the_other() {
    let mut cluster = start_without_archive(1).await;
    fill(&cluster, "--partitions 1").await;
    damage_disk(&mut cluster, 0, OLD).await;
    damage_disk(&mut cluster, 0, 3 * OLD).await;
    let first = named_offsets(&consume(&cluster, 0).await.1);
    let second = named_offsets(&consume(&cluster, first.end).await.1);
    let give_up = async |lost: &Range<usize>| {
        let line = format!(
            "topic give-up orders --partition 0 --offset {} --yes",
            lost.start
        );
        command(&cluster, &line).await
    };
    give_up(&second).await;
    wait_for_finding(
        &cluster,
        &format!("offsets {} to {}", first.start, first.end - 1),
    )
    .await;
    give_up(&first).await;
    wait_until_repaired(&cluster, 0).await;
    let is_kept = |number: &usize| !first.contains(number) && !second.contains(number);
    assert_has(&cluster, (0..RECORDS).filter(is_kept)).await;
}

/// Goal: the records of a lost file count as lag, and the file is not deleted when it comes back.
#[tokio::test(flavor = "multi_thread")]
async fn lost_file_counts_as_lag_and_is_kept_when_it_returns() {
    let mut cluster = start_without_archive(1).await;
    fill(&cluster, "--partitions 1").await;
    command(
        &cluster,
        &format!("consume orders --group billing --count {OLD}"),
    )
    .await;
    let id = cluster.nodes()[0].id();
    sealed_places(cluster.node(id), OLD).await;
    cluster.node_mut(id).stop().await;
    let (file, _) = sealed_places(cluster.node(id), OLD).await.remove(0);
    let content = fs::read(&file).unwrap();
    fs::remove_file(&file).unwrap();
    cluster.start_all().await;
    let admin = cluster.client().await.admin();
    let lags = admin
        .group_lag(&GroupId::parse("billing").unwrap())
        .await
        .unwrap();
    assert_eq!(lags[0].records, Some((RECORDS - OLD) as u64));
    cluster.node_mut(id).stop().await;
    fs::write(&file, content).unwrap();
    cluster.start_all().await;
    assert_eq!(
        places(&cluster.node(id).data_dir().join("damaged"), OLD).len(),
        1
    );
}

/// Goal: a replica that serves without one of its files keeps its other records when the other nodes are lost.
#[tokio::test(flavor = "multi_thread")]
async fn recovery_keeps_a_replica_with_a_lost_file() {
    let mut cluster = start_without_archive(3).await;
    fill(&cluster, "--replicas 1").await;
    let id = cluster.nodes()[0].id();
    sealed_places(cluster.node(id), OLD).await;
    cluster.node_mut(id).stop().await;
    for (file, _) in sealed_places(cluster.node(id), OLD).await {
        fs::remove_file(file).unwrap();
    }
    cluster.start_all().await;
    let lost = named_offsets(&consume(&cluster, 0).await.1);
    add(&cluster, RECORDS..RECORDS + 10).await;
    cluster.kill_all();
    recover(&cluster, id.get(), "--survivors 1 --yes").await;
    cluster.node_mut(id).start();
    cluster.node(id).wait_ready(TIMEOUT).await;
    let (read, error) = consume(&cluster, lost.end).await;
    assert_eq!(read, Vec::from_iter(lost.end..RECORDS + 10), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_object_with_the_only_copy_can_be_given_up() {
    let archive = TempDir::new().unwrap();
    let mut cluster = start_with(1, archive.path(), &[]).await;
    fill(&cluster, "--config local_retention_ms=0").await;
    wait_for_archive(&cluster, "the records are offloaded", |status| {
        status
            .partitions
            .first()
            .is_some_and(|first| first.local_start_offset == RECORDS as u64)
    })
    .await;
    cluster.kill_all();
    damage(&places(&archive.path().join("records"), OLD));
    cluster.start_all().await;
    let lost = named_offsets(&consume(&cluster, 0).await.1);
    assert!(lost.contains(&OLD) && lost.end < RECORDS, "{lost:?}");
    command(
        &cluster,
        &format!("topic give-up orders --partition 0 --offset {OLD} --yes"),
    )
    .await;
    assert_has(&cluster, (0..lost.start).chain(lost.end..RECORDS)).await;
    until("the archive is whole", TIMEOUT, async || {
        check_passes(archive.path()).await.then_some(())
    })
    .await;
    wait_until_current(&cluster).await;
    assert_has(&cluster, (0..lost.start).chain(lost.end..RECORDS)).await;
}

/// Goal: a flipped bit, which no listing shows, is mended after a check by the cluster, and after one without it.
#[tokio::test(flavor = "multi_thread")]
async fn each_check_has_a_damaged_object_copied_again() {
    let archive = TempDir::new().unwrap();
    let records = archive.path().join("records");
    let cluster = start_with(1, archive.path(), &[]).await;
    fill(&cluster, "--partitions 1").await;
    wait_for_point(&cluster).await;
    let wait_for_copy = async || {
        until("the record is copied again", TIMEOUT, async || {
            (!places(&records, OLD).is_empty()).then_some(())
        })
        .await;
        wait_for_point(&cluster).await;
        assert!(check_passes(archive.path()).await);
    };
    damage(&places(&records, OLD));
    command(&cluster, "archive check").await;
    wait_for_copy().await;
    damage(&places(&records, OLD));
    assert!(!check_passes(archive.path()).await);
    wait_for_copy().await;
}

/// Goal: a partition whose only replica is lost continues after its archived records, which come back to the disk.
#[tokio::test(flavor = "multi_thread")]
async fn recovery_continues_a_lost_partition_from_the_archive() {
    let archive = TempDir::new().unwrap();
    let mut cluster = start_with(3, archive.path(), &[]).await;
    fill(&cluster, "--replicas 3").await;
    command(&cluster, "consume orders --group billing --count 600").await;
    wait_for_point(&cluster).await;
    cluster.kill_all();
    let survivor = cluster.nodes()[0].id();
    let printed = recover(&cluster, survivor.get(), "--survivors 1 --yes").await;
    let printed = printed.stdout + &printed.stderr;
    assert!(
        printed.contains("records from offset 1000 on; the archive has those from 0"),
        "{printed}"
    );
    cluster.node_mut(survivor).start();
    cluster.node(survivor).wait_ready(TIMEOUT).await;
    add(&cluster, RECORDS..RECORDS + 10).await;
    assert_has(&cluster, 0..RECORDS + 10).await;
    let next = command(&cluster, "consume orders --group billing --count 1").await;
    assert!(
        next.starts_with(&mark(600)),
        "{}",
        &next[..next.len().min(200)]
    );
    wait_for_archive(&cluster, "the disk has all records", |status| {
        let first = status.partitions.first();
        first
            .is_some_and(|first| first.local_start_offset == 0 && first.end_offset > RECORDS as u64)
    })
    .await;
    wait_until_current(&cluster).await;
    assert!(check_passes(archive.path()).await);
}
