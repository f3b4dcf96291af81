//! The gap of a table whose changes are captured, and what ends it.
//!
//! ```text
//!   cause ──► comparison, with repairs ──┬──► whole
//!                                        ├──► copy, if some rows cannot be compared ──► whole
//!                                        └──► an operator copies the table, or accepts the gap
//! ```

use minicbor::{Decode, Encode};

use super::Cause;

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct TableGap {
    /// The latest one, as earlier releases can read it.
    #[n(0)]
    pub(super) saved_cause: Cause,
    /// Where it was found. A comparison ends only the gap that it has begun with.
    #[n(1)]
    pub(crate) position: u64,
    #[n(2)]
    pub(crate) lacks_rows: bool,
    #[n(3)]
    pub(crate) lacks_deletes: bool,
    /// A copy has begun after the latest cause.
    #[n(4)]
    pub(crate) is_copied: bool,
    /// The transactions before this one can still commit changes that the stream lacks.
    #[n(5)]
    pub(crate) waits_for: Option<u64>,
    #[n(6)]
    #[cbor(default)]
    pub(super) is_topic_deleted: bool,
}

/// What a comparison of a table with its topic has left open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Remainder {
    /// Differences are not repaired, or the comparison has not ended. The next one may succeed.
    pub(crate) is_unfinished: bool,
    pub(crate) has_uncompared_rows: bool,
    /// Keys differ that only a repair on request may touch.
    pub(crate) has_spared_keys: bool,
    /// Deletes cannot be recognised or written.
    pub(crate) has_unknown_deletes: bool,
    /// Keys without a row may be those of a removed partition, and were kept.
    pub(crate) has_removed_rows: bool,
    /// The events of a key are in several partitions. Only a new topic mends that.
    pub(crate) has_scattered_keys: bool,
    /// The same in words.
    pub(crate) reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remedy {
    None,
    Retry,
    Copy,
    Operator,
}

impl TableGap {
    /// All rows are copied again, which leaves the deletes.
    pub(crate) const AFTER_COPY: Self = Self {
        saved_cause: Cause::NewCopy,
        position: 0,
        lacks_rows: false,
        lacks_deletes: true,
        is_copied: true,
        waits_for: None,
        is_topic_deleted: false,
    };

    /// Includes what an `earlier` gap that is still open lacks.
    pub(crate) fn new(cause: Cause, position: u64, earlier: Option<&Self>) -> Self {
        let is_topic_deleted = cause == Cause::TopicDeleted;
        Self {
            saved_cause: if is_topic_deleted {
                Cause::Skipped
            } else {
                cause
            },
            is_topic_deleted,
            position,
            lacks_rows: cause.loses_rows() || earlier.is_some_and(|gap| gap.lacks_rows),
            lacks_deletes: cause.loses_deletes() || earlier.is_some_and(|gap| gap.lacks_deletes),
            is_copied: false,
            waits_for: earlier.and_then(|gap| gap.waits_for),
        }
    }

    /// The latest one. Release 0.3.0 cannot read a progress with [`Cause::TopicDeleted`], so that has a field of its own.
    pub(crate) fn cause(&self) -> Cause {
        if self.is_topic_deleted {
            Cause::TopicDeleted
        } else {
            self.saved_cause
        }
    }

    /// The same gap once a copy has begun.
    #[must_use]
    pub(crate) fn with_copy(&self) -> Self {
        Self {
            lacks_rows: false,
            is_copied: true,
            ..*self
        }
    }

    /// The same gap once a comparison has done what it can, and a copy has begun.
    #[must_use]
    pub(crate) fn with_last_copy(&self, left: &Remainder) -> Self {
        Self {
            lacks_deletes: left.has_spared_keys || (self.lacks_deletes && left.has_removed_rows),
            ..self.with_copy()
        }
    }

    /// If not, the gap ends with its copy.
    pub(crate) fn needs_comparison(&self) -> bool {
        !self.is_copied || self.lacks_deletes
    }

    /// Whether a comparison would see all that is missing. The transactions before `ended` have ended.
    pub(crate) fn is_ripe(&self, ended: Option<u64>) -> bool {
        self.waits_for <= ended
    }

    pub(crate) fn remedy(&self, left: &Remainder, may_copy: bool) -> Remedy {
        let has_unknown_deletes =
            left.has_removed_rows || (left.has_unknown_deletes && !self.is_copied);
        let needs_copy = self.lacks_rows && left.has_uncompared_rows;
        if left.is_unfinished {
            Remedy::Retry
        } else if needs_copy && may_copy && !left.has_scattered_keys {
            Remedy::Copy
        } else if needs_copy
            || left.has_scattered_keys
            || left.has_spared_keys
            || (self.lacks_deletes && has_unknown_deletes)
        {
            Remedy::Operator
        } else {
            Remedy::None
        }
    }
}

impl Remainder {
    pub(crate) fn unfinished(reason: &str) -> Self {
        Self {
            is_unfinished: true,
            reason: reason.to_owned(),
            ..Self::default()
        }
    }

    /// For a table that can never be compared.
    pub(crate) fn everything(reason: &str) -> Self {
        Self {
            has_uncompared_rows: true,
            has_unknown_deletes: true,
            reason: reason.to_owned(),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_ends_only_if_what_it_lacks_was_compared() {
        let keyless = Remainder::everything("");
        let removed = Remainder {
            has_removed_rows: true,
            ..Remainder::default()
        };
        for (cause, left, expected) in [
            (Cause::Unpublished, &Remainder::default(), Remedy::None),
            (Cause::Retyped, &Remainder::unfinished(""), Remedy::Retry),
            (Cause::Retyped, &keyless, Remedy::Copy),
            (Cause::ColumnsChanged, &keyless, Remedy::None),
            (Cause::PartitionRemoved, &keyless, Remedy::Operator),
            (Cause::Retyped, &removed, Remedy::None),
            (Cause::Unpublished, &removed, Remedy::Operator),
        ] {
            let gap = TableGap::new(cause, 1, None);
            assert_eq!(gap.remedy(left, true), expected, "{cause:?}: {left:?}");
        }
        let retyped = TableGap::new(Cause::Retyped, 1, None);
        assert_eq!(retyped.remedy(&keyless, false), Remedy::Operator);
        assert!(!retyped.with_last_copy(&keyless).needs_comparison());
        assert_eq!(TableGap::AFTER_COPY.remedy(&keyless, true), Remedy::None);
    }

    #[test]
    fn deleted_topic_is_saved_with_a_cause_of_earlier_releases() {
        #[derive(Decode)]
        struct Released(#[n(0)] u8);
        let gap = TableGap::new(Cause::TopicDeleted, 1, None).with_copy();
        let bytes = minicbor::to_vec(&gap).unwrap();
        assert_eq!(minicbor::decode::<Released>(&bytes).unwrap().0, 1);
        let read: TableGap = minicbor::decode(&bytes).unwrap();
        assert_eq!(read.cause(), Cause::TopicDeleted);
    }

    #[test]
    fn a_harmless_cause_does_not_hide_an_earlier_one() {
        let first = TableGap {
            waits_for: Some(9),
            ..TableGap::new(Cause::Unpublished, 1, None)
        };
        let second = TableGap::new(Cause::ColumnsChanged, 2, Some(&first));
        assert!(second.lacks_rows && second.lacks_deletes);
        assert!(!second.is_ripe(Some(8)) && second.is_ripe(Some(9)));
    }
}
