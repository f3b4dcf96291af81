//! Why the topic of one table may lack changes, and what follows from each cause.

use minicbor::{Decode, Encode};

/// The numbers are permanent. Release 04de259 knows those up to 9. Of several causes, the first one names the gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Cause {
    #[n(0)]
    Replaced,
    #[n(1)]
    Skipped,
    #[n(2)]
    Unpublished,
    #[n(3)]
    PublicationChanged,
    #[n(4)]
    Retyped,
    #[n(5)]
    Unlogged,
    #[n(6)]
    PartitionAttached,
    #[n(7)]
    PartitionRemoved,
    #[n(8)]
    PartitionTruncated,
    #[n(9)]
    DeletedEarly,
    #[n(10)]
    NewFile,
    #[n(11)]
    NewPartition,
    #[n(12)]
    PartitionChanged,
    #[n(13)]
    ColumnsChanged,
    #[n(14)]
    KeysShifted,
    #[n(15)]
    NewCopy,
    #[n(16)]
    KeyChanged,
    #[n(18)]
    NewTable,
    #[n(19)]
    RowMoved,
    /// It is never saved, see [`TableGap::cause`](super::TableGap::cause).
    #[n(20)]
    TopicDeleted,
}

/// One row of the table of causes.
pub(super) struct Facts {
    lacks: Lacks,
    pub(super) scope: Scope,
    pub(super) stop: Stop,
    pub(super) begin: Begin,
    pub(super) wait: Wait,
    text: &'static str,
}

/// What the topic may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lacks {
    Rows,
    Deletes,
    RowsAndDeletes,
    /// No row has changed, but its event would be another one now.
    NoChange,
}

/// The tables for which a cause is a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    All,
    /// The event of a row of an outbox is written once.
    NoOutboxes,
    /// Those whose deletes have events.
    WithDeletes,
    /// The same, unless `removed.partitions.action` is `ignore`.
    WithRemovals,
    /// No outboxes, and only with `gap.action=repair`.
    Repaired,
}

/// Whether it stops a connector with `gap.action=stop`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Never,
    Always,
    /// No change is lost, so a copy that is in progress starts again.
    UnlessCopying,
    /// Not with `removed.partitions.action=delete`.
    UnlessDeleting,
}

/// How the repair of a table begins. An outbox cannot be compared, so a serious cause always copies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Begin {
    Compare,
    Copy,
    /// See [`Policy::forgets_new_tables`](super::Policy::forgets_new_tables).
    CopyIfForgotten,
}

/// What has to end before a comparison sees all that is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    No,
    OpenTransactions,
}

impl Cause {
    #[rustfmt::skip]
    pub(super) fn facts(self) -> Facts {
        let (lacks, scope, stop, begin, wait, text) = match self {
            Self::Replaced           => (Lacks::RowsAndDeletes, Scope::WithDeletes,  Stop::Always,         Begin::Copy,            Wait::No,
                "replaced by another table with this name"),
            Self::Skipped            => (Lacks::RowsAndDeletes, Scope::All,          Stop::Always,         Begin::CopyIfForgotten, Wait::No,
                "not selected or under another name while rows were changed or to be copied"),
            Self::Unpublished        => (Lacks::RowsAndDeletes, Scope::All,          Stop::Always,         Begin::CopyIfForgotten, Wait::OpenTransactions,
                "not in the publication for some time, or with another row filter or column list"),
            Self::PublicationChanged => (Lacks::RowsAndDeletes, Scope::All,          Stop::Always,         Begin::Compare,         Wait::OpenTransactions,
                "the options of the publication were changed"),
            Self::Retyped            => (Lacks::Rows,           Scope::NoOutboxes,   Stop::UnlessCopying,  Begin::Compare,         Wait::No,
                "ALTER TABLE has written all rows again, possibly with other values"),
            Self::Unlogged           => (Lacks::RowsAndDeletes, Scope::All,          Stop::Always,         Begin::Compare,         Wait::No,
                "unlogged for some time, or written again by ALTER TABLE"),
            Self::PartitionAttached  => (Lacks::Rows,           Scope::All,          Stop::UnlessCopying,  Begin::Compare,         Wait::No,
                "a partition with rows was attached"),
            Self::PartitionRemoved   => (Lacks::Deletes,        Scope::WithRemovals, Stop::UnlessDeleting, Begin::Compare,         Wait::No,
                "a partition was detached or dropped; removed.partitions.action=ignore allows that"),
            Self::PartitionTruncated => (Lacks::Deletes,        Scope::WithRemovals, Stop::Always,         Begin::Compare,         Wait::No,
                "a partition was truncated; removed.partitions.action=ignore allows that"),
            Self::DeletedEarly       => (Lacks::Rows,           Scope::All,          Stop::Always,         Begin::Compare,         Wait::No,
                "rows of the new outbox were deleted before it was published"),
            Self::NewFile            => (Lacks::RowsAndDeletes, Scope::All,          Stop::Never,          Begin::Compare,         Wait::No,
                "rows were written again or their partition was attached again, and they may have changed"),
            Self::NewPartition       => (Lacks::Rows,           Scope::All,          Stop::Never,          Begin::Compare,         Wait::No,
                "a new partition may have had rows before it was attached"),
            Self::PartitionChanged   => (Lacks::Deletes,        Scope::WithRemovals, Stop::Never,          Begin::Compare,         Wait::No,
                "a partition may have been truncated, or removed with rows"),
            Self::ColumnsChanged     => (Lacks::NoChange,       Scope::Repaired,     Stop::Never,          Begin::Compare,         Wait::No,
                "a column has got another name, type or value without a change of its rows"),
            Self::KeysShifted        => (Lacks::Rows,           Scope::All,          Stop::Never,          Begin::Compare,         Wait::No,
                "two rows have had the same deferrable key within a transaction"),
            Self::NewCopy            => (Lacks::Deletes,        Scope::All,          Stop::Never,          Begin::Compare,         Wait::No,
                "a copy has no events for rows that were deleted during a gap"),
            Self::KeyChanged         => (Lacks::RowsAndDeletes, Scope::Repaired,     Stop::Never,          Begin::Compare,         Wait::No,
                "the primary key has other columns, names or types, or the replica identity has changed"),
            Self::NewTable           => (Lacks::NoChange,       Scope::Repaired,     Stop::Never,          Begin::Compare,         Wait::No,
                "it is new, and its columns may have changed since its first rows"),
            Self::RowMoved           => (Lacks::Rows,           Scope::All,          Stop::Never,          Begin::Compare,         Wait::No,
                "a row with a large value has got another key while the table was copied"),
            Self::TopicDeleted       => (Lacks::RowsAndDeletes, Scope::All,          Stop::Never,          Begin::Compare,         Wait::No,
                "its topic was deleted"),
        };
        Facts { lacks, scope, stop, begin, wait, text }
    }

    pub(super) fn as_str(self) -> &'static str {
        self.facts().text
    }

    pub(super) fn loses_rows(self) -> bool {
        matches!(self.facts().lacks, Lacks::Rows | Lacks::RowsAndDeletes)
    }

    pub(super) fn loses_deletes(self) -> bool {
        matches!(self.facts().lacks, Lacks::Deletes | Lacks::RowsAndDeletes)
    }

    /// Whether it can stop a connector. The others are mostly harmless, and only mark their table.
    pub(super) fn is_serious(self) -> bool {
        self.facts().stop != Stop::Never
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// All causes, with the numbers under which they are saved.
    fn causes() -> Vec<(u8, Cause)> {
        let decode = |number: u8| {
            let bytes = minicbor::to_vec(number).unwrap();
            let cause: Cause = minicbor::decode(&bytes).ok()?;
            Some((number, cause))
        };
        (0..=u8::MAX).filter_map(decode).collect()
    }

    #[test]
    fn only_the_causes_of_release_04de259_stop() {
        let serious = causes().into_iter().filter(|(_, cause)| cause.is_serious());
        let numbers: Vec<u8> = serious.map(|(number, _)| number).collect();
        assert_eq!(numbers, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    }

    #[test]
    fn a_mild_cause_starts_no_copy_and_names_no_serious_gap() {
        for (_, mild) in causes()
            .into_iter()
            .filter(|(_, cause)| !cause.is_serious())
        {
            assert_eq!(mild.facts().begin, Begin::Compare, "{mild:?}");
            assert!(
                causes()
                    .iter()
                    .all(|(_, other)| !other.is_serious() || *other < mild)
            );
        }
    }

    #[test]
    fn a_cause_that_loses_no_change_marks_no_outbox() {
        for (_, cause) in causes() {
            if cause.facts().lacks == Lacks::NoChange {
                assert_eq!(cause.facts().scope, Scope::Repaired, "{cause:?}");
            }
        }
    }

    #[test]
    fn ignoring_removed_partitions_hides_no_missing_rows() {
        for (_, cause) in causes() {
            if cause.facts().scope == Scope::WithRemovals {
                assert!(!cause.loses_rows(), "{cause:?}");
            }
        }
    }

    #[test]
    fn each_cause_has_its_own_text() {
        let texts: BTreeSet<_> = causes().iter().map(|(_, cause)| cause.as_str()).collect();
        assert_eq!(texts.len(), causes().len());
    }
}
