//! Other clusters, other writers, older disks and lost objects.

use futures::TryStreamExt;
use proptest::prelude::*;

use super::faulty_store::stores;
use super::model::{CONFIG, Cluster, partition, restored};
use crate::points::Author;
use crate::{
    ArchiveError, Extent, Reader, Round, Writer, WriterConfig, block, compare, find_absent, points,
};

pub(super) async fn save(writer: &mut Writer, cluster: &Cluster) {
    assert_eq!(
        writer.write(&cluster.cut(), cluster, false).await,
        Ok(Round::Saved)
    );
    assert_eq!(
        restored(&cluster.store, writer.last().unwrap()).await,
        Ok(cluster.committed())
    );
}

pub(super) async fn saved_cluster() -> (Cluster, Writer) {
    let mut cluster = Cluster::new(&stores(0, 0.0).1);
    (0..10).for_each(|now_ms| cluster.logs[0].append(now_ms, None));
    let mut writer = cluster.open_writer().await.unwrap();
    save(&mut writer, &cluster).await;
    (cluster, writer)
}

#[tokio::test(start_paused = true)]
async fn takeover_passes_a_point_that_was_damaged_in_its_upload() {
    let (old, _) = saved_cluster().await;
    let store = &old.store;
    let head = points::head(store, 0).await.unwrap();
    let from = head.point.clone().unwrap();
    store
        .create(&points::key(2), "damaged".into())
        .await
        .unwrap();

    assert_eq!(
        points::adopt(store, head, from, old.successor()).await,
        Ok(1)
    );
    let fork = points::head(store, 0).await.unwrap().point.unwrap();
    assert_eq!((fork.origin, &fork.forks[..]), (2, &[3][..]));
    assert_eq!(restored(store, &fork).await, Ok(old.committed()));
}

#[tokio::test]
async fn two_clusters_never_write_to_one_archive() {
    let (old, mut writer) = saved_cluster().await;
    let (store, new) = (
        &old.store,
        Cluster {
            origin: 2,
            ..old.clone()
        },
    );
    assert_eq!(new.open_writer().await.err(), Some(ArchiveError::Foreign));
    assert!(
        Writer::open(
            store.clone(),
            WriterConfig {
                interval: None,
                ..CONFIG
            },
            points::head(store, 0).await.unwrap(),
            &old.cut()
        )
        .await
        .is_err()
    );
    points::adopt(
        store,
        points::head(store, 0).await.unwrap(),
        points::read(store, 1).await.unwrap(),
        old.successor(),
    )
    .await
    .unwrap();
    assert!(matches!(
        writer.write(&old.cut(), &old, false).await,
        Err(ArchiveError::Conflict { .. })
    ));
    assert_eq!(old.open_writer().await.err(), Some(ArchiveError::Foreign));
    let last = points::head(store, 0).await.unwrap().point.unwrap();
    assert_eq!(old.owner().author_of(&last), Author::Successor);
    assert_eq!(
        new.open_writer().await.err(),
        Some(ArchiveError::Superseded)
    );
}

#[tokio::test]
async fn log_that_has_assigned_offsets_again_is_copied_again() {
    let mut cluster = Cluster::new(&saved_cluster().await.0.store);
    (100..120).for_each(|now_ms| cluster.logs[0].append(now_ms, None));
    save(&mut cluster.open_writer().await.unwrap(), &cluster).await;
}

#[tokio::test]
async fn missing_object_is_an_error_until_it_is_copied_again() {
    let (cluster, mut writer) = saved_cluster().await;
    let (store, point) = (&cluster.store, writer.last().unwrap().clone());
    store
        .delete(
            &store
                .list("records", None)
                .map_ok(|object| object.key)
                .try_collect::<Vec<_>>()
                .await
                .unwrap(),
        )
        .await
        .unwrap();
    assert!(matches!(
        restored(store, &point).await,
        Err(ArchiveError::Missing { .. })
    ));
    for damage in find_absent(store, &point).await.unwrap() {
        writer.repair(damage);
    }
    save(&mut writer, &cluster).await;
}

#[tokio::test]
async fn emptied_archive_begins_again_unless_it_had_the_only_copy() {
    let (mut cluster, mut writer) = saved_cluster().await;
    cluster.store.delete(&[points::key(1)]).await.unwrap();
    let written = writer.write(&cluster.cut(), &cluster, false).await;
    assert!(matches!(written, Err(ArchiveError::Missing { .. })));
    cluster.logs[0].cut.local_start = 2;
    assert_eq!(
        cluster.open_writer().await.err(),
        Some(ArchiveError::Emptied)
    );
    cluster.logs[0].cut.log_start = 2;
    save(&mut cluster.open_writer().await.unwrap(), &cluster).await;
}

#[tokio::test]
async fn lost_object_does_not_hold_up_later_records() {
    let (mut cluster, mut writer) = saved_cluster().await;
    cluster.logs[1].append(0, None);
    save(&mut writer, &cluster).await;
    cluster.logs[1].cut.local_start = 2;
    let packs: Vec<_> = cluster
        .store
        .list("packs", None)
        .map_ok(|object| object.key)
        .try_collect::<Vec<_>>()
        .await
        .unwrap();
    cluster.store.delete(&packs).await.unwrap();
    (0..20).for_each(|now_ms| cluster.logs[1].append(now_ms, None));
    assert_eq!(
        writer.write(&cluster.cut(), &cluster, false).await,
        Ok(Round::Saved)
    );
    let absent = find_absent(&cluster.store, writer.last().unwrap())
        .await
        .unwrap();
    assert_eq!(absent[0].key, packs[0]);
    cluster.logs[1].cut.log_start = 2;
    save(&mut writer, &cluster).await;
}

#[tokio::test]
async fn unavailable_partition_keeps_its_records_and_is_named() {
    let (mut cluster, mut writer) = saved_cluster().await;
    cluster.logs[0].cut.is_unavailable = true;
    assert!(matches!(
        writer.write(&cluster.cut(), &cluster, false).await,
        Ok(Round::Incomplete(_))
    ));
    assert_eq!(
        writer.write(&cluster.cut(), &cluster, true).await,
        Ok(Round::Saved)
    );
    let point = writer.last().unwrap();
    assert!(point.missing[0].contains("orders/0 from offset 20"));
    assert_eq!(
        restored(&cluster.store, point).await,
        Ok(cluster.committed())
    );
}

#[tokio::test]
async fn twins_stop_each_other_and_read_only_their_own_records() {
    let (mut original, mut writer) = saved_cluster().await;
    let store = &original.store.clone();
    let mut twin = original.clone();
    let config = WriterConfig {
        id: Some(2),
        ..CONFIG
    };
    let head = points::head(store, 0).await.unwrap();
    let mut twin_writer = Writer::open(store.clone(), config, head, &twin.cut())
        .await
        .unwrap();
    twin.logs[0].append(77, None);
    save(&mut twin_writer, &twin).await;
    original.logs[0].append(88, None);
    let written = writer.write(&original.cut(), &original, false).await;
    assert!(matches!(written, Err(ArchiveError::Conflict { .. })));

    let head = points::head(store, 0).await.unwrap();
    let foreign = head.point.clone().unwrap();
    assert_eq!(original.owner().author_of(&foreign), Author::Twin);
    let differs = compare(
        store,
        &original,
        partition(0),
        &foreign.topics[&7].partitions[0],
        0..22,
    )
    .await;
    assert!(differs.unwrap().is_some());
    points::contest(store, head).await.unwrap();
    let written = twin_writer.write(&twin.cut(), &twin, false).await;
    assert!(matches!(written, Err(ArchiveError::Conflict { .. })));
    let reader = Reader::new(store.clone(), 10_000);
    let read = reader
        .read(&original.owner(), partition(0), 20..22, 1_000)
        .await;
    assert_eq!(read, Err(ArchiveError::NotArchived { offset: 20 }));

    let mut head = points::head(store, 0).await.unwrap();
    let own = points::last_own(store, &original.owner()).await.unwrap();
    let other = std::mem::replace(&mut head.point, own).unwrap();
    let mut writer = Writer::open(store.clone(), CONFIG, head, &original.cut())
        .await
        .unwrap();
    writer.supersede(&other, original.origin);
    original.now_ms = 100;
    save(&mut writer, &original).await;
    let numbers = points::list(store, 0).await.unwrap();
    let found = points::at_time(store, &numbers, writer.last().unwrap(), 50).await;
    assert_eq!(found.unwrap().unwrap().point.number, 1);
}

proptest! {
    #[test]
    fn arbitrary_bytes_are_no_block(bytes in prop::collection::vec(any::<u8>(), 1..200)) {
        prop_assert!(block::decode(&Extent::default(), bytes.into()).is_err());
    }
}
