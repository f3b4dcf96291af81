//! Copies some partitions of one leader for a short time: fetch, store, and fetch again.

use std::slice::from_ref;
use std::time::Duration;

use flotilla_batch::BatchError;
use flotilla_batch::limits::BATCH_BYTES_MAX;
use futures::future::join_all;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use super::partition::{Extent, PartitionCopy};
use super::throttle::Throttle;
use crate::error::ImportError;
use crate::source::{
    Bound, ByPartition, FetchPosition, FetchedPartition, KafkaCode, Metadata, Source, SourceError,
    take_partition,
};
use crate::target::Target;

/// After this time, a lane begins no further fetch.
const SLICE: Duration = Duration::from_secs(1);
const CONCURRENT_PROOFS: usize = 8;
/// The sum of the largest batches of the partitions whose continuity is being proven. A proof holds about three of them.
pub(super) const PROOF_MEBIBYTES_MAX: u64 = 16;
const CONCURRENT_LOADS: usize = 32;

/// What the lanes of a round share.
pub(super) struct Round<'a> {
    pub(super) source: &'a Source,
    pub(super) target: &'a Target,
    pub(super) metadata: &'a Metadata,
    pub(super) throttle: &'a Throttle,
    pub(super) skips_deleted: bool,
    /// Bounds the number of responses in memory.
    pub(super) running_lanes: Semaphore,
    pub(super) proof_mebibytes: Semaphore,
}

/// Partitions with the same leader, each with its leader epoch.
pub(super) struct Lane<'a> {
    pub(super) address: &'a str,
    pub(super) partitions: Vec<(&'a mut PartitionCopy, i32)>,
}

impl Lane<'_> {
    /// A partition with an error is left out for the rest of the round, and must prove its continuity again.
    pub(super) async fn run(mut self, round: &Round<'_>) -> Vec<ImportError> {
        let _permit = round.running_lanes.acquire().await;
        let mut errors = Vec::new();
        if let Err(error) = self.copy(round, &mut errors).await {
            errors.push(error);
            // A broker that has restarted can have lost records.
            for (copy, _) in &mut self.partitions {
                copy.proven_epoch = None;
            }
        }
        errors
    }

    async fn copy(
        &mut self,
        round: &Round<'_>,
        errors: &mut Vec<ImportError>,
    ) -> Result<(), ImportError> {
        self.prove_continuity(round, errors).await?;
        let deadline = Instant::now() + SLICE;
        loop {
            self.partitions
                .retain(|(copy, epoch)| copy.proven_epoch == Some(*epoch));
            if self.partitions.is_empty() {
                return Ok(());
            }
            // A broker fills its response in this order, so each partition gets its turn.
            self.partitions.sort_by_key(|(copy, _)| copy.advanced_at);
            let sent_at_ms = round.target.now_ms();
            let response = self.fetch(round).await?;
            let bytes = response
                .values()
                .flatten()
                .map(|fetched| fetched.records.len())
                .sum();
            self.store(round, response, sent_at_ms, errors).await;
            sleep_until(round.throttle.pay(bytes, Instant::now())).await;
            self.partitions.retain(|(copy, _)| copy.is_behind());
            if bytes == 0 || Instant::now() >= deadline {
                return Ok(());
            }
        }
    }

    async fn prove_continuity(
        &mut self,
        round: &Round<'_>,
        errors: &mut Vec<ImportError>,
    ) -> Result<(), ImportError> {
        let mut unproven = Vec::new();
        let mut partitions = Vec::new();
        for (copy, epoch) in &mut self.partitions {
            if copy.proven_epoch != Some(*epoch) {
                partitions.push(copy.partition.clone());
                unproven.push((&mut **copy, *epoch));
            }
        }
        let starts = round
            .source
            .offsets(round.metadata, &partitions, Bound::Start)
            .await?;
        let ends = round
            .source
            .offsets(round.metadata, &partitions, Bound::End)
            .await?;
        for unproven in unproven.chunks_mut(CONCURRENT_PROOFS) {
            let mut proofs = Vec::new();
            for (copy, epoch) in unproven {
                let extent = Extent {
                    start: starts[&copy.partition],
                    end: ends[&copy.partition],
                };
                proofs.push(async move {
                    let mebibytes = (copy.batch_bytes_max >> 20).clamp(1, PROOF_MEBIBYTES_MAX);
                    let _permit = round.proof_mebibytes.acquire_many(mebibytes as u32).await;
                    copy.prove_continuity(
                        round.source,
                        round.metadata,
                        round.target,
                        extent,
                        round.skips_deleted,
                    )
                    .await?;
                    copy.proven_epoch = Some(*epoch);
                    Ok(())
                });
            }
            errors.extend(join_all(proofs).await.into_iter().filter_map(Result::err));
            // The copy ends, and with a full disk each further proof would wait for its timeout.
            if !errors.iter().all(ImportError::is_transient) {
                break;
            }
        }
        Ok(())
    }

    async fn fetch(&self, round: &Round<'_>) -> Result<ByPartition<FetchedPartition>, ImportError> {
        let mut positions = Vec::new();
        for (copy, epoch) in &self.partitions {
            positions.push(FetchPosition {
                partition: copy.partition.clone(),
                offset: copy.state.position,
                leader_epoch: *epoch,
            });
        }
        let too_large = match round
            .source
            .fetch(self.address, &positions, round.throttle.fetch_bytes())
            .await
        {
            Err(error @ SourceError::TooLarge { .. }) => error,
            response => return Ok(response?),
        };
        // Only a single batch can make a response so large.
        for position in positions {
            if let Err(SourceError::TooLarge { bytes, .. }) = round
                .source
                .fetch(self.address, from_ref(&position), 2)
                .await
            {
                return Err(ImportError::BadBatch {
                    partition: position.partition,
                    offset: position.offset,
                    error: BatchError::TooLarge {
                        bytes,
                        bytes_max: BATCH_BYTES_MAX,
                    },
                });
            }
        }
        Err(too_large.into())
    }

    async fn store(
        &mut self,
        round: &Round<'_>,
        mut response: ByPartition<FetchedPartition>,
        sent_at_ms: i64,
        errors: &mut Vec<ImportError>,
    ) {
        let loads = &Semaphore::new(CONCURRENT_LOADS);
        let mut stores = Vec::new();
        for (copy, _) in &mut self.partitions {
            let fetched = take_partition(&mut response, &copy.partition);
            stores.push(async move {
                let _permit = loads.acquire().await;
                let error = match fetched {
                    Ok(fetched) => Some(
                        Box::pin(copy.store(round.target, fetched, sent_at_ms))
                            .await
                            .err()?,
                    ),
                    // The proof of continuity finds out which end of the log has passed the position.
                    Err(error) if error.code() == Some(KafkaCode::OFFSET_OUT_OF_RANGE) => None,
                    Err(error) => Some(error.into()),
                };
                copy.proven_epoch = None;
                error
            });
        }
        errors.extend(join_all(stores).await.into_iter().flatten());
    }
}
