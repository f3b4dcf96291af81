//! The space that deleted entries still occupy. It returns when their files are deleted or rewritten.

use crate::health::usage::Usage;

/// Less than this is not worth the attention of an operator.
const EXCESSIVE_BYTES_MIN: u64 = 128 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeadSpace {
    /// Includes the framing of live leftovers.
    pub dead_bytes: u64,
    /// The sealed entries that are still needed.
    pub live_bytes: u64,
}

impl DeadSpace {
    pub(crate) const fn new(usage: &Usage, leftover_file_bytes: u64) -> Self {
        Self {
            dead_bytes: usage.segment_dead_bytes
                + leftover_file_bytes.saturating_sub(usage.leftover_bytes),
            live_bytes: usage.segment_bytes - usage.segment_dead_bytes + usage.leftover_bytes,
        }
    }

    /// Whether the files have more than one and a half times the size of their live data.
    pub const fn is_excessive(&self) -> bool {
        self.dead_bytes >= EXCESSIVE_BYTES_MIN && self.dead_bytes > self.live_bytes / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_space_is_excessive_if_it_is_large_and_a_large_share() {
        for (dead_mib, live_mib, is_excessive) in
            [(100, 1, false), (1_475, 1, true), (1_475, 20_000, false)]
        {
            let space = DeadSpace {
                dead_bytes: dead_mib << 20,
                live_bytes: live_mib << 20,
            };
            assert_eq!(space.is_excessive(), is_excessive, "{space:?}");
        }
    }
}
