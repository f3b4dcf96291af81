//! Detects a slow disk.
//!
//! One slow write is not significant, because disks pause occasionally. On a faulty or overloaded disk, one write
//! after the other is slow. Therefore the total duration of consecutive slow writes is measured. It is discarded if
//! there was no write for a while.

use std::time::Duration;

use parking_lot::Mutex;

/// A write with its sync is slow if it takes longer than this. A hard disk needs about a tenth of it.
const SLOW_WRITE: Duration = Duration::from_millis(200);

/// How long the last writes are considered.
const MEMORY: Duration = Duration::from_secs(10);

/// The current sequence of consecutive slow writes, if there is one.
#[derive(Debug, Default)]
pub(super) struct Slowness(Mutex<Option<Row>>);

#[derive(Clone, Copy, Debug)]
struct Row {
    /// Total duration of the writes.
    took: Duration,
    last_took: Duration,
    /// In the time of the storage clock.
    ended_at: Duration,
}

impl Row {
    fn is_remembered(&self, now: Duration) -> bool {
        now.saturating_sub(self.ended_at) < MEMORY
    }
}

impl Slowness {
    /// Records a write with its start and end time.
    pub(super) fn observe(&self, began: Duration, ended: Duration) {
        let mut row = self.0.lock();
        let took = ended.saturating_sub(began);
        let before = row.filter(|row| row.is_remembered(began));
        *row = (took > SLOW_WRITE).then(|| Row {
            took: took + before.map_or(Duration::ZERO, |row| row.took),
            last_took: took,
            ended_at: ended,
        });
    }

    /// By how much the last write, or the one in progress, has exceeded the usual maximum.
    pub(super) fn delay(&self, now: Duration, waiting: Duration) -> Duration {
        let row = self.0.lock().filter(|row| row.is_remembered(now));
        let took = row.map_or(Duration::ZERO, |row| row.last_took);
        took.max(waiting).saturating_sub(SLOW_WRITE)
    }

    /// The total duration of the slow writes. `waiting` is the duration of the write in progress.
    pub(super) fn lasted(&self, now: Duration, waiting: Duration) -> Duration {
        let row = self.0.lock().filter(|row| row.is_remembered(now));
        let before = row.map_or(Duration::ZERO, |row| row.took);
        if waiting > SLOW_WRITE {
            before + waiting
        } else {
            before
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn only_consecutive_slow_writes_make_a_disk_slow() {
        let slowness = Slowness::default();
        let lasted = |now| slowness.lasted(ms(now), Duration::ZERO);
        slowness.observe(ms(0), ms(500));
        assert_eq!(lasted(500), ms(500));
        slowness.observe(ms(2_000), ms(2_600));
        assert_eq!(lasted(2_600), ms(1_100));
        assert_eq!(lasted(90_000), Duration::ZERO, "it is long ago");
        slowness.observe(ms(90_000), ms(90_300));
        assert_eq!(lasted(90_300), ms(300));
        slowness.observe(ms(90_300), ms(90_301));
        assert_eq!(lasted(90_301), Duration::ZERO);
    }

    #[test]
    fn unfinished_write_counts_as_soon_as_it_is_slow() {
        let slowness = Slowness::default();
        assert_eq!(slowness.lasted(ms(100), ms(100)), Duration::ZERO);
        assert_eq!(slowness.lasted(ms(900), ms(900)), ms(900));
        slowness.observe(ms(0), ms(1_000));
        assert_eq!(slowness.lasted(ms(1_100), ms(100)), ms(1_000));
        assert_eq!(slowness.lasted(ms(1_500), ms(500)), ms(1_500));
    }
}
