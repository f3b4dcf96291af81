//! Objects vanish, shrink and rot, before and after their records have left the disks.

use bytes::Bytes;
use futures::TryStreamExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::faulty_store::stores;
use super::model::{Cluster, partition};
use super::ownership::{save, saved_cluster};
use crate::{
    ArchiveStore, Reader, ScrubPosition, Writer, compare, final_end, find_absent, is_mended,
    points, saved_in, scrub_next,
};

struct History {
    random: StdRng,
    cluster: Cluster,
    writer: Writer,
}

async fn keys(store: &ArchiveStore, folder: &'static str) -> Vec<String> {
    let keys = store.list(folder, None).map_ok(|object| object.key);
    keys.try_collect().await.unwrap()
}

/// Returns the earlier content.
async fn replace(store: &ArchiveStore, key: &str, change: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let before = store.get(key, None, Ok).await.unwrap();
    let mut bytes = before.to_vec();
    change(&mut bytes);
    store.delete(&[key.to_owned()]).await.unwrap();
    if !bytes.is_empty() {
        store.create(key, bytes.into()).await.unwrap();
    }
    before
}

async fn scrub(store: &ArchiveStore, writer: &mut Writer) {
    let last = writer.last().unwrap().clone();
    let mut position = Some(ScrubPosition::default());
    while let Some(here) = position {
        let scrubbed = scrub_next(store, &last, here).await.unwrap();
        scrubbed
            .damage
            .into_iter()
            .for_each(|damage| writer.repair(damage));
        position = scrubbed.next;
    }
}

/// `make sim-archive` sets the number of seeds.
#[tokio::test(start_paused = true)]
async fn records_leave_the_disks_only_with_a_good_copy_and_later_losses_are_named() {
    let seeds = std::env::var("FLOTILLA_ARCHIVE_SEEDS").map_or(6, |seeds| seeds.parse().unwrap());
    let mut offloaded = 0;
    for seed in 0..seeds {
        println!("seed {seed}");
        let cluster = Cluster::new(&stores(seed, 0.0).1);
        let mut history = History {
            random: StdRng::seed_from_u64(seed),
            writer: cluster.open_writer().await.unwrap(),
            cluster,
        };
        for _ in 0..30 {
            history.append();
            history.write().await;
            if history.random.random_bool(0.3) {
                history.damage().await;
            }
            if history.random.random_bool(0.4) {
                offloaded += history.offload().await;
            }
        }
        history.assert_losses_are_named().await;
    }
    assert!(offloaded > 50 * seeds);
}

#[tokio::test(start_paused = true)]
async fn only_copy_is_named_as_damaged_until_it_is_put_back() {
    let (mut cluster, mut writer) = saved_cluster().await;
    let store = &cluster.store.clone();
    cluster.logs[0].cut.local_start = 20;
    let key = keys(store, "records").await.remove(0);
    let intact = replace(store, &key, |bytes| bytes.truncate(1)).await;
    for damage in find_absent(store, writer.last().unwrap()).await.unwrap() {
        writer.repair(damage);
    }
    writer.write(&cluster.cut(), &cluster, false).await.unwrap();

    let mut writer = cluster.open_writer().await.unwrap();
    let last = writer.last().unwrap().clone();
    assert_eq!(last.damage[0].key, key);
    assert_eq!(is_mended(store, &last, &last.damage[0]).await, Ok(false));
    replace(store, &key, |bytes| *bytes = intact.into()).await;
    for damage in &last.damage {
        assert_eq!(is_mended(store, &last, damage).await, Ok(true));
        writer.note_mended(damage);
    }
    save(&mut writer, &cluster).await;
    assert_eq!(writer.last().unwrap().damage, []);
}

#[tokio::test(start_paused = true)]
async fn repair_copies_only_the_lost_object() {
    let (mut cluster, mut writer) = saved_cluster().await;
    let store = &cluster.store.clone();
    for _ in 0..10 {
        (0..20).for_each(|now_ms| cluster.logs[0].append(now_ms, None));
        save(&mut writer, &cluster).await;
    }
    let before = keys(store, "records").await;
    replace(store, &before[3], Vec::clear).await;
    for damage in find_absent(store, writer.last().unwrap()).await.unwrap() {
        writer.repair(damage);
    }
    save(&mut writer, &cluster).await;
    assert_eq!(keys(store, "records").await.len(), before.len());
}

#[tokio::test(start_paused = true)]
async fn scrub_leaves_a_partition_that_keeps_growing() {
    let (mut cluster, mut writer) = saved_cluster().await;
    let mut position = ScrubPosition::default();
    for _ in 0..10 {
        let scrubbed = scrub_next(&cluster.store, writer.last().unwrap(), position).await;
        let Some(next) = scrubbed.unwrap().next else {
            return;
        };
        position = next;
        (0..20).for_each(|now_ms| cluster.logs[0].append(now_ms, None));
        save(&mut writer, &cluster).await;
    }
    panic!("the scrub is still at {position:?}");
}

#[tokio::test(start_paused = true)]
async fn patch_is_small_and_survives_the_loss_of_one_base() {
    let (cluster, mut writer) = saved_cluster().await;
    let store = &cluster.store;
    let mut random = StdRng::seed_from_u64(1);
    let mut cut = cluster.cut();
    cut.coordinators = vec![(0..50_000).map(|_| random.random::<u8>()).collect()];
    for _ in 0..5 {
        writer.write(&cut, &cluster, false).await.unwrap();
    }
    let last = writer.last().unwrap().clone();
    let stored = store
        .get(&points::key(last.number), None, Ok)
        .await
        .unwrap();
    assert!(stored.len() < 500, "{}", stored.len());

    replace(store, &last.bases[0].key, Vec::clear).await;
    *store.cached_base().lock() = None;
    assert!(points::read(store, last.number).await.unwrap() == *last);
    scrub(store, &mut writer).await;
    writer.write(&cut, &cluster, false).await.unwrap();
    assert_eq!(
        find_absent(store, writer.last().unwrap()).await,
        Ok(Vec::new())
    );
}

impl History {
    fn append(&mut self) {
        self.cluster.now_ms += 1_000;
        let now_ms = self.cluster.now_ms;
        for log in &mut self.cluster.logs {
            let count = *[0, 1, 1, 12].choose(&mut self.random).unwrap();
            (0..count).for_each(|_| log.append(now_ms, None));
        }
    }

    async fn write(&mut self) {
        let cut = self.cluster.cut();
        self.writer.write(&cut, &self.cluster, true).await.unwrap();
    }

    async fn damage(&mut self) {
        let store = &self.cluster.store;
        let folder = *["records", "packs", "index"]
            .choose(&mut self.random)
            .unwrap();
        let Some(key) = keys(store, folder).await.choose(&mut self.random).cloned() else {
            return;
        };
        let random = &mut self.random;
        replace(store, &key, |bytes| {
            let position = random.random_range(0..bytes.len());
            match random.random_range(0..3) {
                0 => bytes.clear(),
                1 => bytes.truncate(position),
                _ => bytes[position] ^= 1,
            }
        })
        .await;
    }

    /// Returns the number of records that have left the disks.
    async fn offload(&mut self) -> u64 {
        let store = &self.cluster.store.clone();
        let last = self.writer.last().unwrap().clone();
        let mut count = 0;
        for index in 0..self.cluster.logs.len() {
            let saved = saved_in(&last, partition(index)).unwrap();
            let offsets = self.cluster.logs[index].cut.local_start..final_end(saved);
            if offsets.is_empty() {
                continue;
            }
            let compared = compare(
                store,
                &self.cluster,
                partition(index),
                saved,
                offsets.clone(),
            );
            if let Some(damage) = compared.await.unwrap() {
                self.writer.repair(damage);
                continue;
            }
            self.cluster.logs[index].cut.local_start = offsets.end;
            count += offsets.end - offsets.start;
            assert!(self.is_readable(index, offsets.start).await);
        }
        count
    }

    /// Whether the records from this offset on that are only in the archive can be read. None may be wrong.
    async fn is_readable(&self, index: usize, mut offset: u64) -> bool {
        let reader = Reader::new(self.cluster.store.clone(), 10_000);
        let owner = self.cluster.owner();
        let log = &self.cluster.logs[index];
        while offset < log.cut.local_start {
            let read = reader.read(&owner, partition(index), offset..log.cut.local_start, 200);
            let Ok((batches, next)) = read.await else {
                return false;
            };
            assert_eq!(batches, log.committed(offset, next));
            offset = next;
        }
        true
    }

    async fn assert_losses_are_named(&mut self) {
        scrub(&self.cluster.store, &mut self.writer).await;
        self.write().await;
        let last = self.writer.last().unwrap();
        for index in 0..self.cluster.logs.len() {
            let is_named = last
                .damage
                .iter()
                .any(|damage| damage.partition as usize == index);
            assert!(
                is_named || self.is_readable(index, 0).await,
                "partition {index}"
            );
            let end = final_end(saved_in(last, partition(index)).unwrap());
            assert_eq!(
                end, self.cluster.logs[index].cut.end_offset,
                "{:?}",
                last.missing
            );
        }
    }
}
