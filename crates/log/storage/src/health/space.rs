//! Monitors the free space on the disks of the data directory and the journal. Requests of producers are refused while there is
//! still space for votes, for replication in progress, and for retention, which frees space.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::ballast::Ballast;
use super::write_pressure::PressureGauge;
use crate::config::StorageConfig;
use crate::disk::Disk;

/// The reserve on a volume that has only the journal, in files.
const JOURNAL_RESERVE_FILES: u64 = 2;

/// The disks of a store, and the result of the last measurement. Methods are about that of the data directory, unless they say otherwise.
pub(crate) struct Space {
    disk: Arc<dyn Disk>,
    pressure: Arc<PressureGauge>,
    ballast: Ballast,
    start_ballast: Ballast,
    meter: Meter,
    /// `None` if the journal is in the data directory.
    journal_meter: Option<Meter>,
}

/// Decides whether there is enough space for records.
#[derive(Debug)]
struct Meter {
    directory: PathBuf,
    reserve_bytes: u64,
    free_bytes: AtomicU64,
    accepts_writes: AtomicBool,
}

impl Space {
    pub(crate) fn new(
        config: &StorageConfig,
        disk: Arc<dyn Disk>,
        pressure: Arc<PressureGauge>,
        [ballast, start_ballast]: [Ballast; 2],
        free_bytes: u64,
    ) -> Self {
        let journal_reserve_bytes = JOURNAL_RESERVE_FILES * config.journal_file_bytes;
        let journal_meter = |directory| Meter::new(directory, journal_reserve_bytes, u64::MAX);
        let space = Self {
            disk,
            pressure,
            ballast,
            start_ballast,
            meter: Meter::new(&config.data_dir, config.disk_reserve_bytes, free_bytes),
            journal_meter: config.journal_dir.as_deref().map(journal_meter),
        };
        space.measure(space.journal_meter.iter());
        space
    }

    pub(crate) const fn pressure(&self) -> &Arc<PressureGauge> {
        &self.pressure
    }

    fn meters(&self) -> impl Iterator<Item = &Meter> {
        std::iter::once(&self.meter).chain(&self.journal_meter)
    }

    /// A directory whose disk is too full for records, and its free bytes.
    pub(crate) fn full_directory(&self) -> Option<(&Path, u64)> {
        let full = self.meters().find(|meter| !meter.accepts_writes())?;
        Some((&full.directory, full.free_bytes()))
    }

    /// As of the last measurement.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.meter.free_bytes()
    }

    /// How many bytes must be freed before requests of producers are accepted again.
    pub(crate) fn missing_bytes(&self) -> u64 {
        self.meter.missing_bytes()
    }

    /// The same for the disk of the journal.
    pub(crate) fn missing_journal_bytes(&self) -> u64 {
        let meter = self.journal_meter.as_ref().unwrap_or(&self.meter);
        meter.missing_bytes()
    }

    /// Measures the free space of both disks, and updates the write pressure.
    pub(crate) fn look(&self) {
        self.measure(self.meters());
    }

    fn measure<'a>(&self, meters: impl Iterator<Item = &'a Meter>) {
        for meter in meters {
            match self.disk.free_bytes(&meter.directory) {
                Ok(free_bytes) => meter.observe(free_bytes),
                Err(error) => {
                    let directory = meter.directory.display();
                    tracing::warn!(%directory, %error, "cannot read the free space of the disk");
                }
            }
        }
        self.pressure.observe_disk(self.full_directory().is_some());
    }

    /// Whether this many bytes can be written now.
    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        self.look();
        self.free_bytes() >= bytes
    }

    /// Like `has_room_for`, for operations that must succeed on a full disk: uses the reserved space if necessary.
    pub(crate) fn finds_room_for(&self, bytes: u64) -> bool {
        self.has_room_for(bytes) || (self.release_ballast() && self.has_room_for(bytes))
    }

    /// Frees the reserved space. Returns false if there is none.
    pub(crate) fn release_ballast(&self) -> bool {
        let is_released = self.ballast.release();
        if is_released {
            let bytes = self.ballast.bytes();
            tracing::warn!(
                bytes,
                "the disk is full; using the reserved space. Free some disk space"
            );
        }
        is_released
    }

    /// Reserves space for a full disk again, if there is enough.
    pub(crate) fn restore_ballast(&self) {
        let mut needed = self.meter.comfortable_bytes();
        for ballast in [&self.ballast, &self.start_ballast] {
            needed = needed.saturating_add(ballast.bytes());
            if self.free_bytes() >= needed {
                ballast.restore();
            }
        }
    }
}

impl Meter {
    fn new(directory: &Path, reserve_bytes: u64, free_bytes: u64) -> Self {
        let meter = Self {
            directory: directory.to_owned(),
            reserve_bytes,
            free_bytes: AtomicU64::new(free_bytes),
            accepts_writes: AtomicBool::new(true),
        };
        meter.observe(free_bytes);
        meter
    }

    fn accepts_writes(&self) -> bool {
        self.accepts_writes.load(Ordering::Relaxed)
    }

    fn free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    fn missing_bytes(&self) -> u64 {
        if self.accepts_writes() {
            0
        } else {
            self.comfortable_bytes().saturating_sub(self.free_bytes())
        }
    }

    /// Requests are accepted again only when the free space exceeds the reserve by a quarter. Otherwise the state
    /// could change with each segment.
    const fn comfortable_bytes(&self) -> u64 {
        self.reserve_bytes.saturating_add(self.reserve_bytes / 4)
    }

    fn observe(&self, free_bytes: u64) {
        self.free_bytes.store(free_bytes, Ordering::Relaxed);
        let accepts = if self.accepts_writes() {
            free_bytes >= self.reserve_bytes
        } else {
            free_bytes >= self.comfortable_bytes()
        };
        if self.accepts_writes.swap(accepts, Ordering::Relaxed) != accepts {
            let reserve_bytes = self.reserve_bytes;
            let directory = self.directory.display();
            if accepts {
                tracing::info!(
                    %directory,
                    free_bytes,
                    reserve_bytes,
                    "the disk has enough free space again; requests of producers are accepted"
                );
            } else {
                tracing::error!(
                    %directory,
                    free_bytes,
                    reserve_bytes,
                    "the disk is almost full; requests of producers are refused until there is more free space"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_stop_at_the_reserve_and_resume_a_quarter_above_it() {
        let meter = Meter::new(Path::new("data"), 100, 1_000);
        for (free, accepts) in [
            (100, true),
            (99, false),
            (124, false),
            (125, true),
            (101, true),
        ] {
            meter.observe(free);
            assert_eq!(meter.accepts_writes(), accepts, "{free} bytes free");
        }
    }

    #[test]
    fn a_full_disk_is_refused_from_the_start() {
        assert!(!Meter::new(Path::new("data"), 100, 99).accepts_writes());
    }
}
