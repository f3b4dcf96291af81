//! Which records of one partition are finished.

use std::collections::BTreeSet;

use flotilla_client::Offset;

/// Records are taken in order, and finished in any order.
#[derive(Debug)]
pub(super) struct Ledger {
    open: BTreeSet<Offset>,
    next: Offset,
}

impl Ledger {
    pub(super) const fn starting_at(next: Offset) -> Self {
        Self {
            open: BTreeSet::new(),
            next,
        }
    }

    /// The offset after the last record that was taken.
    pub(super) const fn next(&self) -> Offset {
        self.next
    }

    pub(super) fn take(&mut self, offset: Offset) {
        self.open.insert(offset);
        self.next = offset.advance(1);
    }

    pub(super) fn finish(&mut self, offset: Offset) {
        self.open.remove(&offset);
    }

    /// All records below this offset are finished.
    pub(super) fn position(&self) -> Offset {
        self.open.first().copied().unwrap_or(self.next)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_position_is_the_first_unfinished_record(order in Just((0..20_u64).collect::<Vec<_>>()).prop_shuffle()) {
            let mut ledger = Ledger::starting_at(Offset::ZERO);
            (0..20).for_each(|offset| ledger.take(Offset::new(offset)));
            for (nth, offset) in order.iter().enumerate() {
                ledger.finish(Offset::new(*offset));
                prop_assert_eq!(ledger.position().get(), order[nth + 1..].iter().copied().min().unwrap_or(20));
            }
        }
    }
}
