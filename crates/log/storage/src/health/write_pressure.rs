//! Determines whether producers must wait: the journal grows faster than it is sealed, or the disk is almost full.
//!
//! Storage itself refuses nothing, because votes, replication in progress and retention need it. The code that
//! accepts records from producers checks the write pressure first.
//!
//! ```text
//!   journal   0 ───────── budget ──── 5/4 ──────── 3/2 ──────────── 2
//!                         sealer       │            │
//!                         hurries      └ let in     └ held back, what is under way still comes
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::clock::MonotonicClock;
use crate::config::StorageConfig;

/// Whether producers must wait, and the reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WritePressure {
    /// There is enough space for records.
    #[default]
    None,
    /// The journal, or its index in memory, exceeds its limit by half. Producers must wait for the sealer. This
    /// takes a short time, unless sealing fails.
    JournalFull,
    /// The free disk space is below the reserve. Retention or an operator must free some.
    DiskFull,
}

/// Called with the new write pressure.
pub type PressureListener = Box<dyn Fn(WritePressure) + Send + Sync>;

/// The last known state of the journal and the disk, and the resulting pressure.
pub(crate) struct PressureGauge {
    journal_bytes_max: u64,
    index_bytes_max: u64,
    clock: Arc<dyn MonotonicClock>,
    /// The pressure since the last change.
    present: AtomicU8,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    journal_is_full: bool,
    index_is_full: bool,
    disk_is_full: bool,
    /// Since when there has been pressure of any kind without interruption.
    pressed_since: Option<Duration>,
    listeners: Vec<PressureListener>,
}

impl WritePressure {
    const fn from_byte(byte: u8) -> Self {
        match byte {
            0 => Self::None,
            1 => Self::JournalFull,
            _ => Self::DiskFull,
        }
    }
}

impl PressureGauge {
    pub(crate) fn new(config: &StorageConfig, clock: Arc<dyn MonotonicClock>) -> Self {
        Self {
            journal_bytes_max: config.journal_bytes_max,
            index_bytes_max: config.journal_index_bytes_max,
            clock,
            present: AtomicU8::new(WritePressure::None as u8),
            state: Mutex::default(),
        }
    }

    pub(crate) fn present(&self) -> WritePressure {
        WritePressure::from_byte(self.present.load(Ordering::Relaxed))
    }

    /// How long producers have had to wait so far.
    pub(crate) fn pressed_for(&self) -> Duration {
        let pressed_since = self.state.lock().pressed_since;
        pressed_since.map_or(Duration::ZERO, |since| {
            self.clock.now().saturating_sub(since)
        })
    }

    /// Registers a listener and calls it with the current pressure.
    pub(crate) fn listen(&self, listener: PressureListener) {
        let mut state = self.state.lock();
        listener(self.present());
        state.listeners.push(listener);
    }

    pub(crate) fn observe_journal(&self, bytes: u64) {
        self.observe(|state| {
            state.journal_is_full = is_full(state.journal_is_full, bytes, self.journal_bytes_max);
        });
    }

    pub(crate) fn observe_index(&self, bytes: u64) {
        self.observe(|state| {
            state.index_is_full = is_full(state.index_is_full, bytes, self.index_bytes_max);
        });
    }

    pub(crate) fn observe_disk(&self, is_full: bool) {
        self.observe(|state| state.disk_is_full = is_full);
    }

    /// Listeners are called under the lock, so that each of them receives the last change last.
    fn observe(&self, look: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        look(&mut state);
        let pressure = match (
            state.disk_is_full,
            state.journal_is_full || state.index_is_full,
        ) {
            (true, _) => WritePressure::DiskFull,
            (false, true) => WritePressure::JournalFull,
            (false, false) => WritePressure::None,
        };
        if self.present.swap(pressure as u8, Ordering::Relaxed) == pressure as u8 {
            return;
        }
        state.pressed_since = match pressure {
            WritePressure::None => None,
            _ => state.pressed_since.or_else(|| Some(self.clock.now())),
        };
        metrics::gauge!("flotilla_storage_write_pressure").set(f64::from(pressure as u8));
        match pressure {
            WritePressure::None => tracing::info!(
                "there is enough space for records again; requests of producers are accepted"
            ),
            WritePressure::JournalFull => {
                tracing::warn!(
                    "the journal exceeds its size limit; producers must wait for the sealer"
                );
            }
            // The free space monitor logs this with the numbers.
            WritePressure::DiskFull => {}
        }
        for listener in &state.listeners {
            listener(pressure);
        }
    }
}

/// The state begins at half above the limit, and ends at a quarter above it.
const fn is_full(was_full: bool, bytes: u64, bytes_max: u64) -> bool {
    let limit = if was_full {
        bytes_max.saturating_add(bytes_max / 4)
    } else {
        bytes_max.saturating_add(bytes_max / 2)
    };
    bytes > limit
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::rig::ManualClock;

    fn gauge() -> PressureGauge {
        let mut config = StorageConfig::new("data");
        (config.journal_bytes_max, config.journal_index_bytes_max) = (100, 8);
        PressureGauge::new(&config, Arc::new(ManualClock::default()))
    }

    #[test]
    fn producers_wait_from_half_above_the_budget_to_a_quarter_above_it() {
        let gauge = gauge();
        for (bytes, is_full) in [
            (150, false),
            (151, true),
            (126, true),
            (125, false),
            (150, false),
        ] {
            gauge.observe_journal(bytes);
            let full = gauge.present() == WritePressure::JournalFull;
            assert_eq!(full, is_full, "{bytes} bytes");
        }
        gauge.observe_index(13);
        assert_eq!(gauge.present(), WritePressure::JournalFull);
        gauge.observe_index(10);
        assert_eq!(gauge.present(), WritePressure::None);
    }

    #[test]
    fn listeners_get_the_current_pressure_and_every_change() {
        let gauge = gauge();
        gauge.observe_disk(true);
        let heard = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&heard);
        gauge.listen(Box::new(move |pressure| noted.lock().push(pressure)));
        // A full disk is the more serious condition.
        gauge.observe_journal(200);
        gauge.observe_disk(false);
        gauge.observe_journal(190);
        gauge.observe_journal(0);
        let expected = [
            WritePressure::DiskFull,
            WritePressure::JournalFull,
            WritePressure::None,
        ];
        assert_eq!(*heard.lock(), expected);
    }
}
