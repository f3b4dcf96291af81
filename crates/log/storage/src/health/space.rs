//! Monitors the free space on the disk of the data directory. Requests of producers are refused while there is
//! still space for votes, for replication in progress, and for retention, which frees space.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::ballast::Ballast;
use super::write_pressure::PressureGauge;
use crate::config::StorageConfig;
use crate::disk::Disk;

/// The disk of the data directory, and the result of the last measurement.
pub(crate) struct Space {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    pressure: Arc<PressureGauge>,
    ballast: Ballast,
    start_ballast: Ballast,
    meter: Meter,
}

/// Decides whether there is enough space for records.
#[derive(Debug)]
struct Meter {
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
        let space = Self {
            disk,
            directory: config.data_dir.clone(),
            pressure,
            ballast,
            start_ballast,
            meter: Meter::new(config.disk_reserve_bytes, free_bytes),
        };
        space.pressure.observe_disk(!space.accepts_writes());
        space
    }

    pub(crate) const fn pressure(&self) -> &Arc<PressureGauge> {
        &self.pressure
    }

    fn accepts_writes(&self) -> bool {
        self.meter.accepts_writes()
    }

    /// As of the last measurement.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.meter.free_bytes.load(Ordering::Relaxed)
    }

    /// How many bytes must be freed before requests of producers are accepted again.
    pub(crate) fn missing_bytes(&self) -> u64 {
        if self.accepts_writes() {
            0
        } else {
            self.meter
                .comfortable_bytes()
                .saturating_sub(self.free_bytes())
        }
    }

    /// Measures the free space and updates the write pressure.
    pub(crate) fn look(&self) {
        match self.disk.free_bytes(&self.directory) {
            Ok(free_bytes) => {
                self.meter.observe(free_bytes);
                self.pressure.observe_disk(!self.accepts_writes());
            }
            Err(error) => tracing::warn!(%error, "cannot read the free space of the disk"),
        }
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
    fn new(reserve_bytes: u64, free_bytes: u64) -> Self {
        let meter = Self {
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
            if accepts {
                tracing::info!(
                    free_bytes,
                    reserve_bytes,
                    "the disk has enough free space again; requests of producers are accepted"
                );
            } else {
                tracing::error!(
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
        let meter = Meter::new(100, 1_000);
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
        assert!(!Meter::new(100, 99).accepts_writes());
    }
}
