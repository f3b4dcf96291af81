//! On the leader of the metadata: writes recovery points, and deletes old ones.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{
    Absent, ArchiveError, Point, Round, Writer, WriterConfig, find_absent, sweep,
};
use flotilla_protocol::v1;
use flotilla_state::metadata::MetadataState;
use flotilla_types::Timestamp;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};

use crate::api::Api;
use crate::api::archive::Progress;
use crate::api::backups::take_cut;
use crate::core::archive::memory_bytes;
use crate::core::call::ApiService;
use crate::core::config::ArchiveConfig;

/// Without a complete cut for this long, incomplete recovery points are better than none. Elections take less time.
const COMPLETENESS_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The last point before a lost majority is kept this long, because it may have the only copy of records.
const LOSS_RETENTION_MS: u64 = 7 * 24 * 3_600_000;
/// A sweep after a failure waits at most this long.
const SWEEP_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The state of one leadership.
struct Archiver<'a> {
    api: &'a Api,
    config: &'a ArchiveConfig,
    /// What the last sweep has not found, until a round has copied it again.
    absent: Mutex<Absent>,
    /// Starts a sweep, because a round has missed an object.
    loss: Notify,
}

pub(super) async fn run(api: &Api) {
    let (node, Some(config)) = (&api.node, &api.node.config.archive) else {
        return;
    };
    while let Some(leadership) = node
        .metadata
        .wait_leadership(|now| now.leader == Some(node.id))
        .await
    {
        api.archive.progress.lock().began_at = Some(Instant::now());
        let archiver = Archiver {
            api,
            config,
            absent: Mutex::default(),
            loss: Notify::new(),
        };
        tokio::select! {
            () = archiver.write_points() => {}
            () = archiver.sweep_regularly() => {}
            changed = node.metadata.wait_leadership(|now| *now != leadership) => if changed.is_none() { return },
        }
        *api.archive.progress.lock() = Progress::default();
    }
}

impl Archiver<'_> {
    async fn write_points(&self) {
        let (mut writer, mut incomplete_since) = (None, None);
        loop {
            let (began, interval) = (Instant::now(), self.config.interval);
            let accepts_incomplete =
                incomplete_since.is_some_and(|since| began >= since + COMPLETENESS_TIMEOUT);
            let round = self.round(&mut writer, accepts_incomplete).await;
            let delay = {
                let mut progress = self.api.archive.progress.lock();
                progress.error = round.as_ref().err().cloned();
                match round {
                    Ok(Round::Saved) => {
                        progress.missing = progress.last.as_ref().map(|last| last.missing.clone());
                        incomplete_since.take_if(|_| progress.missing == Some(Vec::new()));
                        interval
                    }
                    Ok(Round::Incomplete(_)) => {
                        incomplete_since.get_or_insert(began);
                        RETRY_DELAY.min(interval)
                    }
                    Ok(Round::Unfinished) => Duration::ZERO,
                    Err(_) => COMPLETENESS_TIMEOUT.min(interval),
                }
            };
            sleep_until(began + delay).await;
        }
    }

    async fn round(
        &self,
        writer: &mut Option<Writer>,
        accepts_incomplete: bool,
    ) -> Result<Round, String> {
        let backups = &*self.api.backups;
        backups
            .check_available()
            .await
            .map_err(|error| error.message)?;
        let cut = take_cut(backups).await.map_err(|error| error.message)?;
        self.note(writer.as_ref(), &cut);
        let written = async {
            let mut open = match writer.take() {
                Some(open) => open,
                None => Writer::open(self.config.store.clone(), self.writer_config(), &cut).await?,
            };
            self.note(Some(&open), &cut);
            let repaired = self.absent.lock().clone();
            open.repair(&repaired);
            let round = open.write(&cut, backups, accepts_incomplete).await?;
            self.forget(&repaired);
            self.note(Some(writer.insert(open)), &cut);
            Ok(round)
        };
        written.await.map_err(|error: ArchiveError| {
            if error.is_loss() {
                self.loss.notify_one();
            }
            error.to_string()
        })
    }

    /// A sweep may have found more during the repair.
    fn forget(&self, repaired: &Absent) {
        let mut absent = self.absent.lock();
        if *absent == *repaired {
            *absent = Absent::default();
        }
    }

    fn writer_config(&self) -> WriterConfig {
        WriterConfig {
            interval: Some(self.config.interval),
            retention: self.config.retention,
            memory_bytes: memory_bytes(),
            is_selection: false,
        }
    }

    fn note(&self, writer: Option<&Writer>, cut: &v1::Cut) {
        let mut progress = self.api.archive.progress.lock();
        if let Some(writer) = writer {
            progress.last = writer.last().cloned();
        }
        progress.waiting_bytes = Writer::waiting_bytes(progress.last.as_deref(), cut);
    }

    async fn sweep_regularly(&self) {
        let interval = (self.config.retention / 4).max(self.config.interval);
        let (mut delay, mut known) = (RETRY_DELAY, Absent::default());
        loop {
            let _ = timeout(delay, self.loss.notified()).await;
            let swept = self.sweep(&mut known).await;
            delay = match swept {
                Ok(false) => RETRY_DELAY,
                Ok(true) => interval,
                Err(_) => interval.min(SWEEP_RETRY_DELAY),
            };
            if swept != Ok(false) {
                let error = swept
                    .err()
                    .map(|error| format!("the check of the archive has failed: {error}"));
                self.api.archive.progress.lock().sweep_error = error;
            }
        }
    }

    /// Returns false if this is not the time for it: only a cluster that has just written a point knows that it owns the archive.
    async fn sweep(&self, known: &mut Absent) -> Result<bool, ArchiveError> {
        let (node, store) = (&self.api.node, &self.config.store);
        let Some(last) = self.confirmed_point() else {
            return Ok(false);
        };
        let absent = find_absent(store, &last).await?;
        let missing = absent.key.clone();
        // What is still absent after a repair is not on the disks either.
        if std::mem::replace(known, absent.clone()) != absent {
            *self.absent.lock() = absent;
        }
        if let Some(last) = self
            .confirmed_point()
            .filter(|_| node.agreed_time.is_agreed())
        {
            let now = node
                .deletion_time()
                .get()
                .min(Timestamp::from_millis(last.written_at_ms));
            let oldest = now.minus_millis(self.config.retention.as_millis() as u64);
            let oldest = recent_loss(&node.state(), now).map_or(oldest, |loss| loss.min(oldest));
            sweep(store, &last, oldest.as_millis()).await?;
        }
        missing.map_or(Ok(true), |key| Err(ArchiveError::Missing { key }))
    }

    fn confirmed_point(&self) -> Option<Arc<Point>> {
        let progress = self.api.archive.progress.lock();
        progress
            .last
            .clone()
            .filter(|_| progress.missing.is_some() && progress.error.is_none())
    }
}

/// The time of the first recent recovery from a lost majority.
fn recent_loss(state: &MetadataState, now: Timestamp) -> Option<Timestamp> {
    let recoveries = state
        .recoveries()
        .iter()
        .filter(|one| !one.survivors.is_empty());
    recoveries
        .map(|one| one.at)
        .find(|at| *at > now.minus_millis(LOSS_RETENTION_MS))
}
