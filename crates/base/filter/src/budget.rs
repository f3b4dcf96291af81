//! The steps and the memory that one evaluation has left.

use cel::common::types::{CelBytes, CelList, CelMap, CelString};
use cel::common::value::Val;

use crate::OverBudget;
use crate::limits::FILTER_MEMORY_BYTES_MAX;

/// The memory of one value, and the length of a string that counts as one more value.
pub(crate) const VALUE_BYTES: u64 = 64;

/// Number of steps between two questions whether the result is still needed.
const POLL_STEPS: u64 = 16_384;

pub(crate) struct Budget {
    steps_max: u64,
    is_abandoned: fn() -> bool,
    steps: u64,
    /// The bytes that are held outside of all loops, and by the current iteration of each enclosing loop.
    held: Vec<u64>,
    /// It stays set, because CEL ignores some errors, such as that in `error || true`.
    exceeded: Option<OverBudget>,
}

impl Budget {
    pub(crate) fn new(steps_max: u64, is_abandoned: fn() -> bool) -> Self {
        Self {
            steps_max,
            is_abandoned,
            steps: 0,
            held: Vec::new(),
            exceeded: None,
        }
    }

    pub(crate) fn check(&self) -> Result<(), OverBudget> {
        self.exceeded.map_or(Ok(()), Err)
    }

    pub(crate) fn spend(&mut self, steps: u64) {
        let before = self.steps;
        self.steps = before.saturating_add(steps);
        let polls = self.steps / POLL_STEPS != before / POLL_STEPS;
        if self.steps > self.steps_max || (polls && (self.is_abandoned)()) {
            let steps_max = self.steps_max;
            self.exceeded.get_or_insert(OverBudget::Steps { steps_max });
        }
    }

    /// Accounts for a copy of this size that is made inside `depth` loops.
    pub(crate) fn hold(&mut self, depth: usize, size: u64) {
        // Deeper loops have ended.
        self.held.resize(depth + 1, 0);
        self.held[depth] += size * VALUE_BYTES;
        let bytes_max = FILTER_MEMORY_BYTES_MAX;
        if self.held.iter().sum::<u64>() > bytes_max {
            self.exceeded
                .get_or_insert(OverBudget::Memory { bytes_max });
        }
    }

    /// Releases the copies that were made inside `depth` or more loops.
    pub(crate) fn release(&mut self, depth: usize) {
        self.held.truncate(depth);
    }
}

/// The number of steps that it takes to read or copy a value.
pub(crate) fn size(value: &dyn Val) -> u64 {
    if let Some(text) = value.downcast_ref::<CelString<'_>>() {
        text_size(text.inner().len())
    } else if let Some(list) = value.downcast_ref::<CelList<'_>>() {
        let elements = list.inner().iter();
        1 + elements.map(|element| size(element.as_ref())).sum::<u64>()
    } else if let Some(map) = value.downcast_ref::<CelMap<'_>>() {
        let entries = map.inner().iter();
        let sizes = entries.map(|(key, value)| size(key.inner()) + size(value.as_ref()));
        1 + sizes.sum::<u64>()
    } else if let Some(bytes) = value.downcast_ref::<CelBytes<'_>>() {
        text_size(bytes.inner().len())
    } else {
        1
    }
}

pub(crate) fn text_size(bytes: usize) -> u64 {
    1 + bytes as u64 / VALUE_BYTES
}
