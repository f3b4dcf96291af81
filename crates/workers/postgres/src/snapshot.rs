//! Which transactions a query sees.

use std::collections::BTreeSet;

/// The lower 32 bits of a transaction id, as the replication protocol has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId(pub u32);

/// The transactions whose changes a query sees. PostgreSQL writes it as `xmin:xmax:xip`, see `pg_current_snapshot()`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VisibleTransactions {
    /// All transactions before this one have ended.
    oldest_open: u32,
    /// This one and all later ones are not visible.
    first_unseen: u32,
    open: BTreeSet<u32>,
    /// There have been so many transactions that old ones look like later ones.
    has_wrapped: bool,
}

impl VisibleTransactions {
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let mut number = || parts.next()?.parse::<u64>().ok();
        let (oldest_open, first_unseen) = (number()?, number()?);
        let open = parts.next()?.split(',').filter(|id| !id.is_empty());
        let open = open.map(|id| id.parse::<u64>().map(|id| id as u32));
        Some(Self {
            oldest_open: oldest_open as u32,
            first_unseen: first_unseen as u32,
            has_wrapped: first_unseen > u64::from(u32::MAX / 2),
            open: open.collect::<Result<_, _>>().ok()?,
        })
    }

    /// Whether [`sees`](Self::sees) can be wrong about old transactions.
    pub fn has_wrapped(&self) -> bool {
        self.has_wrapped
    }

    /// All transactions that had begun, including those that were open.
    #[must_use]
    pub fn with_open(mut self) -> Self {
        self.open.clear();
        self.oldest_open = self.first_unseen;
        self
    }

    /// Whether all transactions that were open in the earlier snapshot have ended.
    pub fn is_after(&self, earlier: &Self) -> bool {
        !precedes(self.oldest_open, earlier.first_unseen)
    }

    /// Whether the query sees the changes of this transaction, which has been committed.
    pub fn sees(&self, transaction: TransactionId) -> bool {
        let TransactionId(id) = transaction;
        if precedes(id, self.oldest_open) {
            return true;
        }
        precedes(id, self.first_unseen) && !self.open.contains(&id)
    }
}

/// Transaction ids wrap around.
fn precedes(one: u32, other: u32) -> bool {
    (one.wrapping_sub(other) as i32) < 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_and_later_transactions_are_not_seen() {
        let visible = VisibleTransactions::parse("10:20:10,14,15").unwrap();
        let seen = (8..=21).filter(|id| visible.sees(TransactionId(*id)));
        assert!(seen.eq([8, 9, 11, 12, 13, 16, 17, 18, 19]));
        let none_open = VisibleTransactions::parse("5:5:").unwrap();
        assert!(none_open.sees(TransactionId(4)) && !none_open.sees(TransactionId(5)));
        let begun = visible.with_open();
        assert!(begun.sees(TransactionId(14)) && !begun.sees(TransactionId(20)));
    }

    #[test]
    fn a_snapshot_is_after_another_when_its_open_transactions_have_ended() {
        let earlier = VisibleTransactions::parse("10:20:10,14").unwrap();
        for (later, expected) in [("14:25:14,21", false), ("20:25:20", true), ("21:21:", true)] {
            let later = VisibleTransactions::parse(later).unwrap();
            assert_eq!(later.is_after(&earlier), expected, "{later:?}");
        }
    }

    #[test]
    fn ids_that_have_wrapped_around_are_compared_correctly() {
        let text = format!("{0}:{0}:", (3_u64 << 32) + 2);
        let visible = VisibleTransactions::parse(&text).unwrap();
        assert!(visible.sees(TransactionId(u32::MAX)) && visible.sees(TransactionId(1)));
        assert!(!visible.sees(TransactionId(2)));
        assert_eq!(VisibleTransactions::parse("1:2"), None);
    }
}
