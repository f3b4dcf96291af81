//! Copies the committed batches into the hidden topics, and follows the source.
//!
//! It works in rounds of about a second. Each one checks the identity of the topics, and runs lanes for the current leaders.

mod lane;
mod partition;
mod throttle;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::time::Duration;

use flotilla_types::ErrorChain;
use futures::future::join_all;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use self::lane::{Lane, PROOF_MEBIBYTES_MAX, Round};
use self::partition::PartitionCopy;
use self::throttle::Throttle;
use crate::error::ImportError;
use crate::import::Import;
use crate::observer::{Observer, Progress};
use crate::partition::Partition;

const LANES_PER_BROKER: usize = 2;
const RUNNING_LANES_MAX: usize = 6;
const IDLE_DELAY: Duration = Duration::from_millis(250);
const SAVE_INTERVAL: Duration = Duration::from_secs(2);
/// A partition that does not advance for so long is reported.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub struct CopyOptions {
    /// Otherwise the copy ends when it has what was committed at its start.
    pub follows: bool,
    pub bytes_per_second: Option<NonZeroUsize>,
    /// Whether to go on after Kafka has deleted records that were not copied yet.
    pub skips_deleted: bool,
    /// For how long transient errors are retried.
    pub retry_timeout: Duration,
}

struct Copier<'a> {
    import: &'a mut Import,
    options: CopyOptions,
    observer: &'a mut dyn Observer,
    /// In the order of the state.
    partitions: Vec<PartitionCopy>,
    throttle: Throttle,
    /// The open transactions that the user knows of.
    reported: BTreeSet<(Partition, u64)>,
}

pub async fn copy(
    import: &mut Import,
    options: CopyOptions,
    observer: &mut dyn Observer,
) -> Result<Progress, ImportError> {
    import.require_hidden().await?;
    import.update_settings().await?;
    catch_up(import, options, observer).await
}

/// Copies with the settings that the state has.
pub(crate) async fn catch_up(
    import: &mut Import,
    options: CopyOptions,
    observer: &mut dyn Observer,
) -> Result<Progress, ImportError> {
    let mut partitions = Vec::new();
    for topic in &import.state.topics {
        for (partition, state) in topic.each_partition() {
            partitions.push(PartitionCopy::new(topic, partition, state));
        }
    }
    let mut copier = Copier {
        import,
        options,
        observer,
        partitions,
        throttle: Throttle::new(options.bytes_per_second, Instant::now()),
        reported: BTreeSet::new(),
    };
    let outcome = Box::pin(copier.run()).await;
    let saved = copier.import.save();
    outcome.and(saved).map(|()| copier.progress())
}

impl Copier<'_> {
    async fn run(&mut self) -> Result<(), ImportError> {
        let mut saved_at = Instant::now();
        let mut failing_since = None;
        loop {
            let before = self.progress();
            let outcome = self.run_round().await;
            self.publish();
            let progress = Progress {
                is_failing: outcome.is_err(),
                ..self.progress()
            };
            self.observer.progress(progress);
            match outcome {
                Ok(()) => {
                    if failing_since.take().is_some() {
                        self.observer.note("the copy continues");
                    }
                }
                Err(error) if !error.is_transient() => return Err(error),
                Err(error) => {
                    if failing_since.is_none() {
                        self.observer
                            .note(&format!("trying again: {}", ErrorChain(&error)));
                    }
                    if failing_since.get_or_insert_with(Instant::now).elapsed()
                        >= self.options.retry_timeout
                    {
                        return Err(error);
                    }
                }
            }
            if !self.options.follows
                && self.partitions.iter().all(PartitionCopy::has_reached_goal)
                && failing_since.is_none()
            {
                self.report_open_transactions(Duration::ZERO);
                return Ok(());
            }
            self.report_open_transactions(STALL_TIMEOUT);
            if saved_at.elapsed() >= SAVE_INTERVAL {
                self.import.save()?;
                saved_at = Instant::now();
            }
            if self.progress() == before || !self.partitions.iter().any(PartitionCopy::is_behind) {
                sleep(IDLE_DELAY).await;
            }
        }
    }

    /// Returns the most serious error.
    async fn run_round(&mut self) -> Result<(), ImportError> {
        let import = &*self.import;
        // Without new records, no other call would notice that the copy is gone.
        import.require_hidden().await?;
        let metadata = import
            .source
            .metadata(Some(&import.state.topic_names()))
            .await?;
        import.state.check_identity(&metadata)?;

        let mut errors = Vec::new();
        let mut lanes = BTreeMap::new();
        for (nth, copy) in self.partitions.iter_mut().enumerate() {
            if !self.options.follows && copy.has_reached_goal() {
                continue;
            }
            match metadata.leader(&copy.partition) {
                Ok(leader) => {
                    let lane = lanes
                        .entry((leader.address, nth % LANES_PER_BROKER))
                        .or_insert_with(|| Lane {
                            address: leader.address,
                            partitions: Vec::new(),
                        });
                    lane.partitions.push((copy, leader.epoch));
                }
                Err(error) => errors.push(error.into()),
            }
        }
        let round = Round {
            source: &import.source,
            target: &import.target,
            metadata: &metadata,
            throttle: &self.throttle,
            skips_deleted: self.options.skips_deleted,
            running_lanes: Semaphore::new(RUNNING_LANES_MAX),
            proof_mebibytes: Semaphore::new(PROOF_MEBIBYTES_MAX as usize),
        };
        let started_at = Instant::now();
        let mut running = Vec::new();
        for lane in lanes.into_values() {
            running.push(Box::pin(lane.run(&round)));
        }
        errors.extend(join_all(running).await.into_iter().flatten());
        errors.extend(self.stall(started_at));
        errors
            .into_iter()
            .min_by_key(ImportError::is_transient)
            .map_or(Ok(()), Err)
    }

    /// An error if a partition is behind, and none has advanced for long. A single one may be waiting for its turn.
    fn stall(&self, now: Instant) -> Option<ImportError> {
        let behind = self
            .partitions
            .iter()
            .filter(|copy| copy.is_behind() || copy.goal.is_none());
        let unfinished = behind.filter(|copy| self.options.follows || !copy.has_reached_goal());
        let latest = unfinished.max_by_key(|copy| copy.advanced_at)?;
        let is_stalled = now.saturating_duration_since(latest.advanced_at) >= STALL_TIMEOUT;
        is_stalled.then(|| ImportError::Stalled {
            cluster: "Kafka",
            partition: latest.partition.clone(),
            offset: latest.state.position,
        })
    }

    /// Passes the results of a round on to the state and to the user.
    fn publish(&mut self) {
        let topics = self.import.state.topics.iter_mut();
        for (state, copy) in topics
            .flat_map(|topic| &mut topic.partitions)
            .zip(&mut self.partitions)
        {
            *state = copy.state;
            for note in copy.notes.drain(..) {
                self.observer.note(&note);
            }
        }
    }

    fn report_open_transactions(&mut self, age_min: Duration) {
        for copy in &self.partitions {
            let offset = copy.state.position;
            let is_held = offset == copy.stable_end
                && offset < copy.source_end
                && copy.advanced_at.elapsed() >= age_min;
            if is_held && self.reported.insert((copy.partition.clone(), offset)) {
                let note = format!(
                    "warning: an open transaction holds the copy of partition {} at offset {offset}",
                    copy.partition
                );
                self.observer.note(&note);
            }
        }
    }

    fn progress(&self) -> Progress {
        let mut total = Progress::default();
        for copy in &self.partitions {
            total.records += copy.copied.records;
            total.bytes += copy.copied.bytes;
            total.lag = total
                .lag
                .saturating_add(copy.source_end.saturating_sub(copy.state.position));
        }
        total
    }
}
