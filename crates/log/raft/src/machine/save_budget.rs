//! Decides when the state of a partition is saved.
//!
//! A save writes the whole image, which grows with owners and open transactions, and below format level 4 also with message IDs,
//! producers and checkpoints. For appends, it only shortens the replay
//! after a crash. So it waits until applied entries and time have paid for it.

use tokio::time::Instant;

/// Between two rounds of maintenance, there is no save before this many bytes of entries are applied.
const BURST_BYTES: u64 = 8 << 20;
/// This many bytes of applied entries pay for one byte of an image.
const ENTRY_BYTES_PER_IMAGE_BYTE: u64 = 4;
/// Each second that begins with unsaved state pays for this much. An image up to this size is saved in every round.
const IMAGE_BYTES_PER_SECOND: u64 = 16 << 10;

/// What has happened since the last save.
#[derive(Clone, Copy, Debug)]
pub(super) struct SaveBudget {
    /// The size of the last image, as an estimate for the next one.
    price_bytes: u64,
    entry_bytes: u64,
    /// The first round of maintenance that has found unsaved state.
    unsaved_since: Option<Instant>,
}

impl SaveBudget {
    pub(super) const fn after_image(image_bytes: usize) -> Self {
        Self {
            price_bytes: image_bytes as u64,
            entry_bytes: 0,
            unsaved_since: None,
        }
    }

    pub(super) const fn add_entry(&mut self, bytes: usize) {
        self.entry_bytes += bytes as u64;
    }

    /// Makes the next round save the state, whatever its size.
    pub(super) const fn waive(&mut self) {
        self.price_bytes = 0;
    }

    /// Called in each round of maintenance that finds unsaved state.
    pub(super) fn allows_save_in_round(&mut self, now: Instant) -> bool {
        let since = *self.unsaved_since.get_or_insert(now);
        let seconds = now.duration_since(since).as_secs() + 1;
        self.paid_by_entries() + seconds * IMAGE_BYTES_PER_SECOND >= self.price_bytes
    }

    pub(super) const fn allows_save_between_rounds(&self) -> bool {
        self.entry_bytes >= BURST_BYTES && self.paid_by_entries() >= self.price_bytes
    }

    const fn paid_by_entries(&self) -> u64 {
        self.entry_bytes / ENTRY_BYTES_PER_IMAGE_BYTE
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The number of saves in an hour, with one round a second.
    fn saves(image_bytes: usize, entry_bytes_per_second: usize) -> usize {
        let start = Instant::now();
        let mut budget = SaveBudget::after_image(image_bytes);
        let mut saves = 0;
        for second in 0..3_600 {
            budget.add_entry(entry_bytes_per_second);
            if budget.allows_save_in_round(start + Duration::from_secs(second)) {
                budget = SaveBudget::after_image(image_bytes);
                saves += 1;
            }
        }
        saves
    }

    #[test]
    fn waived_budget_saves_a_large_state_in_the_next_round() {
        let mut budget = SaveBudget::after_image(15_000_000);
        budget.waive();
        assert!(!budget.allows_save_between_rounds());
        assert!(budget.allows_save_in_round(Instant::now()));
    }

    #[test]
    fn small_state_is_saved_in_every_round() {
        assert_eq!(saves(10_000, 100), 3_600);
    }

    #[test]
    fn large_state_of_a_quiet_partition_is_saved_rarely() {
        assert_eq!(saves(15_000_000, 1_000), 3);
    }

    #[test]
    fn large_state_of_a_busy_partition_adds_a_quarter_to_the_log() {
        assert_eq!(saves(15_000_000, 15_000_000), 900);
    }

    #[test]
    fn burst_saves_only_a_state_that_it_pays_for() {
        for (image_bytes, entry_bytes, is_saved) in [
            (1_000, 1 << 20, false),
            (1_000, 8 << 20, true),
            (15 << 20, 8 << 20, false),
        ] {
            let mut budget = SaveBudget::after_image(image_bytes);
            budget.add_entry(entry_bytes);
            assert_eq!(budget.allows_save_between_rounds(), is_saved, "{budget:?}");
        }
    }
}
