//! Recognises the changes that the previous reader of a slot has written of the transaction in which it has stopped.

use flotilla_postgres::pgoutput::Begin;
use flotilla_postgres::{Lsn, TransactionId};

use crate::progress::{Progress, WrittenPart};

/// The number of a transaction is used again after 2^32 others, each of which writes more than 16 bytes of log.
const SAME_NUMBER_BYTES_MIN: u64 = 16 << 32;

pub(in crate::capture) struct Written {
    part: Option<WrittenPart>,
    /// The changes at the position of the part that have arrived.
    seen: u64,
}

impl Written {
    pub(in crate::capture) fn new(progress: &Progress) -> Self {
        let part = progress.control.written;
        Self {
            part: part.filter(|part| part.slot == progress.slot),
            seen: 0,
        }
    }

    pub(in crate::capture) fn has_begin(&self, begin: Begin) -> bool {
        self.part_of(begin.transaction).is_some_and(|part| {
            begin.commit.bytes_since(Lsn::new(part.lsn)) < SAME_NUMBER_BYTES_MIN
        })
    }

    /// Must be called once for each change, in their order.
    pub(in crate::capture) fn has_change(&mut self, transaction: TransactionId, lsn: Lsn) -> bool {
        let Some(part) = self.part_of(transaction) else {
            return false;
        };
        if lsn.get() != part.lsn {
            return lsn.get() < part.lsn;
        }
        self.seen += 1;
        self.seen <= part.changes
    }

    /// The position of a message is its end, so it comes before a change with the same position.
    pub(in crate::capture) fn has_message(&self, transaction: TransactionId, lsn: Lsn) -> bool {
        self.part_of(transaction)
            .is_some_and(|part| lsn.get() <= part.lsn)
    }

    fn part_of(&self, transaction: TransactionId) -> Option<WrittenPart> {
        self.part.filter(|part| part.transaction == transaction.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The rows of a COPY share positions.
        #[test]
        fn exactly_the_changes_up_to_the_offset_are_written(
            steps in prop::collection::vec(0..2_u64, 1..30),
            last in any::<prop::sample::Index>(),
        ) {
            let positions: Vec<_> = (1..=steps.len()).map(|end| 100 + steps[..end].iter().sum::<u64>()).collect();
            let last = last.index(positions.len());
            let lsn = positions[last];
            let changes = positions[..=last].iter().filter(|other| **other == lsn).count() as u64;
            let part = Some(WrittenPart { slot: 0, transaction: 7, lsn, changes });
            let mut written = Written { part, seen: 0 };
            for (index, position) in positions.into_iter().map(Lsn::new).enumerate() {
                prop_assert!(!written.has_change(TransactionId(8), position));
                prop_assert_eq!(written.has_change(TransactionId(7), position), index <= last);
            }
        }
    }
}
