//! Random histories. Every recovery point equals the cluster at its time for as long as it exists, and so do offloaded records.

use std::collections::BTreeMap;

use futures::StreamExt;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::faulty_store::stores;
use super::model::{CONFIG, Cluster, RETENTION_MS, partition, restored};
use crate::{ArchiveStore, Reader, Round, Writer, final_end, points, saved_in, sweep};

struct History {
    random: StdRng,
    faulty: ArchiveStore,
    intact: ArchiveStore,
    cluster: Cluster,
    writer: Option<Writer>,
    /// The cluster at each recovery point.
    saved: BTreeMap<u64, Cluster>,
}

/// `make sim-archive` sets the number of seeds.
#[tokio::test(start_paused = true)]
async fn archive_has_no_gap_and_no_wrong_byte_with_a_faulty_store() {
    let (seeds, mut point_count) = (
        std::env::var("FLOTILLA_ARCHIVE_SEEDS").map_or(9, |seeds| seeds.parse().unwrap()),
        0,
    );
    for seed in 0..seeds {
        println!("seed {seed}");
        let (faulty, intact) = stores(seed, [0.0, 0.03, 0.1][seed as usize % 3]);
        let (random, cluster) = (StdRng::seed_from_u64(seed), Cluster::new(&faulty));
        let mut history = History {
            random,
            faulty,
            intact,
            cluster,
            writer: None,
            saved: BTreeMap::new(),
        };
        for _ in 0..60 {
            (0..5).for_each(|_| history.change());
            history.write().await;
            match history.random.random_range(0..20) {
                0..4 => history.offload().await,
                4..7 => history.sweep().await,
                7 => history.restore().await,
                8 => history.writer = None,
                _ => {}
            }
        }
        history.sweep().await;
        point_count += history.saved.len() as u64;
    }
    println!("{seeds} seeds, {point_count} recovery points");
    assert!(point_count > seeds * 30);
}

#[tokio::test]
async fn offsets_of_aborted_records_expire_with_the_next_record() {
    let (store, _) = stores(0, 0.0);
    let mut cluster = Cluster::new(&store);
    let mut writer = cluster.open_writer().await.unwrap();
    cluster.logs[0].append(100, Some(1));
    cluster.logs[0].end_transaction(1, false);
    writer.write(&cluster.cut(), &cluster, false).await.unwrap();
    cluster.logs[0].append(100, None);
    writer.write(&cluster.cut(), &cluster, false).await.unwrap();

    let (reader, end) = (Reader::new(store, 10_000), cluster.logs[0].cut.end_offset);
    for (oldest_ms, expected) in [(100, 0), (101, end)] {
        let owner = cluster.owner();
        let expired = reader.expired_end(&owner, partition(0), 0..end, oldest_ms);
        assert_eq!(expired.await, Ok(expected));
    }
}

#[tokio::test]
async fn deleted_records_leave_the_store_after_the_retention() {
    let (store, _) = stores(0, 0.0);
    let mut cluster = Cluster::new(&store);
    let mut writer = cluster.open_writer().await.unwrap();
    cluster.logs.iter_mut().for_each(|log| log.append(0, None));
    for _ in 0..8 {
        writer.write(&cluster.cut(), &cluster, false).await.unwrap();
        sweep(
            &store,
            writer.last().unwrap(),
            cluster.now_ms - RETENTION_MS,
        )
        .await
        .unwrap();
        cluster.logs[0].cut.log_start = 2;
        cluster.now_ms += RETENTION_MS / 4;
    }
    assert_eq!(
        (
            store.list("packs", None).count().await,
            store.list("records", None).count().await
        ),
        (0, 2)
    );
    assert_eq!(points::list(&store, 0).await.unwrap(), [4, 5, 6, 7, 8]);
}

impl History {
    fn change(&mut self) {
        self.cluster.now_ms += 200;
        let (random, now_ms) = (&mut self.random, self.cluster.now_ms);
        let log = &mut self.cluster.logs[random.random_range(0..3)];
        match random.random_range(0..60) {
            0..25 => log.append(now_ms, None),
            25..31 => (0..20).for_each(|_| log.append(now_ms, None)),
            31..41 => log.append(now_ms, Some(random.random_range(0..2))),
            41..56 => log.end_transaction(random.random_range(0..2), random.random()),
            56..59 => {
                log.cut.log_start = random.random_range(log.cut.log_start..=log.cut.end_offset)
            }
            _ => {
                log.batches
                    .retain(|(_, open)| open.is_some() || random.random());
                (log.cut.compaction, log.cut.local_start) = (log.cut.compaction + 1, 0);
            }
        }
    }

    async fn write(&mut self) {
        let cut = self.cluster.cut();
        if self.writer.is_none() {
            self.writer = self.cluster.open_writer().await.ok();
        }
        let Some(writer) = &mut self.writer else {
            return;
        };
        match writer.write(&cut, &self.cluster, false).await {
            Ok(Round::Saved) => {
                let point = writer.last().unwrap();
                assert_eq!(
                    restored(&self.intact, point).await.unwrap(),
                    self.cluster.committed()
                );
                self.saved.insert(point.number, self.cluster.clone());
            }
            Ok(_) => {}
            Err(_) => self.writer = None,
        }
    }

    async fn offload(&mut self) {
        let reader = Reader::new(self.faulty.clone(), 10_000);
        let owner = &self.cluster.owner();
        let Ok(point) = reader.point(owner, |_| true).await else {
            return;
        };
        for (index, log) in self
            .cluster
            .logs
            .iter_mut()
            .enumerate()
            .filter(|(_, log)| log.cut.compaction == 0)
        {
            log.cut.local_start =
                final_end(saved_in(&point, partition(index)).unwrap()).max(log.cut.local_start);
            let mut offset = log.cut.log_start;
            while offset < log.cut.local_start
                && let Ok((batches, next)) = reader
                    .read(owner, partition(index), offset..log.cut.local_start, 200)
                    .await
            {
                assert_eq!(batches, log.committed(offset, next));
                offset = next;
            }
        }
    }

    async fn sweep(&mut self) {
        let oldest_ms = self.cluster.now_ms - RETENTION_MS;
        if let Some(last) = self.writer.as_ref().and_then(Writer::last) {
            let _ = sweep(
                &self.faulty,
                last,
                points::oldest_kept_ms(last, CONFIG.retention),
            )
            .await;
        }
        for (number, cluster) in &self.saved {
            match points::read(&self.intact, *number).await {
                Ok(point) => assert_eq!(
                    restored(&self.intact, &point).await.unwrap(),
                    cluster.committed()
                ),
                Err(error) => assert!(cluster.now_ms < oldest_ms, "{error}"),
            }
        }
        let reader = Reader::new(self.intact.clone(), 10_000);
        for (index, log) in self
            .cluster
            .logs
            .iter()
            .enumerate()
            .filter(|(_, log)| log.cut.log_start < log.cut.local_start)
        {
            reader
                .read(
                    &self.cluster.owner(),
                    partition(index),
                    log.cut.log_start..log.cut.local_start,
                    1,
                )
                .await
                .unwrap();
        }
    }

    /// A new cluster adopts an earlier point, and has no records on its disks.
    async fn restore(&mut self) {
        let Some((number, old)) = self.saved.iter().nth_back(self.random.random_range(0..15))
        else {
            return;
        };
        let (Ok(from), Ok(head)) = (
            points::read(&self.intact, *number).await,
            points::head(&self.intact, 0).await,
        ) else {
            return;
        };
        let successor = self.cluster.successor();
        let own_point = head.number + 1;
        let recovery = points::adopt(&self.intact, head, from, successor)
            .await
            .unwrap();
        (self.cluster, self.writer) = (
            Cluster {
                origin: successor.origin,
                recovery,
                own_point,
                now_ms: successor.now_ms,
                ..old.clone()
            },
            None,
        );
        for log in &mut self.cluster.logs {
            log.abort_all();
            (log.cut.local_start, log.cut.compaction) = (log.cut.end_offset, 0);
        }
    }
}
