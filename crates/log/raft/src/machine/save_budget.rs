//! Decides when the state of a partition is saved.
//!
//! A save writes the whole image, which grows with message IDs, producers and checkpoints. It only shortens the replay after a
//! crash, so it waits until applied entries and time have paid for it. A small image is paid for by one round of maintenance.

/// Between two rounds of maintenance, there is no save before this many bytes of entries are applied.
const BURST_BYTES: u64 = 8 << 20;
/// This many bytes of applied entries pay for one byte of an image.
const ENTRY_BYTES_PER_IMAGE_BYTE: u64 = 4;
/// Each round in which the state is unsaved pays for this much, so that a quiet partition is saved, too.
const IMAGE_BYTES_PER_ROUND: u64 = 16 << 10;

/// What has happened since the last save.
#[derive(Clone, Copy, Debug)]
pub(super) struct SaveBudget {
    /// The size of the last image, as an estimate for the next one.
    image_bytes: u64,
    entry_bytes: u64,
    rounds: u64,
}

impl SaveBudget {
    pub(super) const fn after_image(image_bytes: usize) -> Self {
        Self {
            image_bytes: image_bytes as u64,
            entry_bytes: 0,
            rounds: 0,
        }
    }

    pub(super) const fn add_entry(&mut self, bytes: usize) {
        self.entry_bytes += bytes as u64;
    }

    pub(super) const fn add_round(&mut self) {
        self.rounds += 1;
    }

    pub(super) const fn allows_save(&self) -> bool {
        let by_entries = self.entry_bytes / ENTRY_BYTES_PER_IMAGE_BYTE;
        by_entries + self.rounds * IMAGE_BYTES_PER_ROUND >= self.image_bytes
    }

    pub(super) const fn allows_save_between_rounds(&self) -> bool {
        self.entry_bytes >= BURST_BYTES && self.allows_save()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of saves in 3,600 rounds.
    fn saves(image_bytes: usize, entry_bytes_per_round: usize) -> usize {
        let mut budget = SaveBudget::after_image(image_bytes);
        let mut saves = 0;
        for _ in 0..3_600 {
            budget.add_entry(entry_bytes_per_round);
            budget.add_round();
            if budget.allows_save() {
                budget = SaveBudget::after_image(image_bytes);
                saves += 1;
            }
        }
        saves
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
