//! The progress and the result of a verification.

use flotilla_protocol::v1;
use flotilla_protocol::v1::key_difference::Kind;

use crate::Timestamp;

/// A comparison of the tables of a connector with their topics.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verification {
    pub id: String,
    pub outcome: VerificationOutcome,
    /// What it does at present, why it has failed or was refused, or a summary of its result.
    pub detail: String,
    pub repairs: bool,
    /// The connector has started it: on its schedule, or after a new copy.
    pub is_automatic: bool,
    pub started_at: Timestamp,
    pub finished_at: Option<Timestamp>,
    /// Of all tables.
    pub counts: VerificationCounts,
    /// The tables that are done. Only the node that has run the verification knows them.
    pub tables: Vec<TableVerification>,
    /// Number of tables that did not fit into the response. Those that are equal are left out first.
    pub tables_omitted: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VerificationOutcome {
    Running,
    /// There is no difference.
    Equal,
    /// There were differences, and all are repaired.
    Repaired,
    /// No difference is left, but some tables or rows cannot be compared.
    Incomplete,
    Different,
    /// It has ended early, or was cancelled.
    Failed,
    /// A table is an outbox, or is not captured.
    Refused,
}

/// All fields but the first two count keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct VerificationCounts {
    /// Rows that were read from the database.
    pub rows: u64,
    /// Records that were read from topics.
    pub records: u64,
    pub equal: u64,
    pub missing: u64,
    pub different: u64,
    pub left_over: u64,
    /// Those of the three kinds of differences that the topic now has an event for.
    pub repaired: u64,
    /// They changed during the verification, and the topic has the change.
    pub changed: u64,
    /// Rows without a record, in partitions whose oldest records were deleted.
    pub expired: u64,
    /// An operation that the connector does not write explains the difference.
    pub skipped: u64,
    /// They cannot be compared. The notes of the table say why.
    pub unverified: u64,
}

/// The result for one table.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableVerification {
    /// As in `public.orders`.
    pub table: String,
    /// Empty if it is not known.
    pub topic: String,
    pub outcome: VerificationOutcome,
    pub counts: VerificationCounts,
    /// What was not compared or not repaired, and why.
    pub notes: Vec<String>,
    /// A verification lists up to 1,000 keys.
    pub differences: Vec<KeyDifference>,
    /// There are keys that the caller may not see, because it may not consume the topic.
    pub has_hidden_keys: bool,
}

/// A key for which a table and its topic differ.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyDifference {
    pub kind: DifferenceKind,
    /// The key of the record, without its schema.
    pub key: String,
    /// The first fields of the event whose values differ.
    pub fields: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DifferenceKind {
    /// The table has the row, and the topic does not.
    Missing,
    /// The topic has other values.
    Different,
    /// The topic has the row, and the table does not.
    LeftOver,
}

impl Verification {
    pub(crate) fn read(verification: v1::Verification) -> Self {
        let outcome = VerificationOutcome::read(verification.outcome());
        let tables = verification.tables.into_iter();
        Self {
            id: verification.id,
            outcome,
            detail: verification.detail,
            repairs: verification.repair,
            is_automatic: verification.automatic,
            started_at: Timestamp::from_millis(verification.started_at_ms),
            finished_at: verification.finished_at_ms.map(Timestamp::from_millis),
            counts: VerificationCounts::read(verification.counts.unwrap_or_default()),
            tables: tables.map(TableVerification::read).collect(),
            tables_omitted: verification.tables_omitted,
        }
    }
}

impl VerificationOutcome {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Equal => "equal",
            Self::Repaired => "repaired",
            Self::Incomplete => "incomplete",
            Self::Different => "different",
            Self::Failed => "failed",
            Self::Refused => "refused",
        }
    }

    fn read(outcome: v1::VerificationOutcome) -> Self {
        match outcome {
            v1::VerificationOutcome::Running => Self::Running,
            v1::VerificationOutcome::Equal => Self::Equal,
            v1::VerificationOutcome::Repaired => Self::Repaired,
            v1::VerificationOutcome::Incomplete => Self::Incomplete,
            v1::VerificationOutcome::Different => Self::Different,
            v1::VerificationOutcome::Refused => Self::Refused,
            v1::VerificationOutcome::Failed | v1::VerificationOutcome::Unspecified => Self::Failed,
        }
    }
}

impl VerificationCounts {
    /// Number of keys that are missing, different or left over, including those that were repaired.
    pub const fn differences(&self) -> u64 {
        self.missing + self.different + self.left_over
    }

    fn read(counts: v1::VerificationCounts) -> Self {
        Self {
            rows: counts.rows,
            records: counts.records,
            equal: counts.equal,
            missing: counts.missing,
            different: counts.different,
            left_over: counts.left_over,
            repaired: counts.repaired,
            changed: counts.changed,
            expired: counts.expired,
            skipped: counts.skipped,
            unverified: counts.unverified,
        }
    }
}

impl TableVerification {
    fn read(table: v1::TableVerification) -> Self {
        let outcome = VerificationOutcome::read(table.outcome());
        let differences = table.differences.into_iter().map(|one| KeyDifference {
            kind: match one.kind() {
                Kind::Missing => DifferenceKind::Missing,
                Kind::Different | Kind::Unspecified => DifferenceKind::Different,
                Kind::LeftOver => DifferenceKind::LeftOver,
            },
            key: one.key,
            fields: one.fields,
        });
        Self {
            table: table.table,
            topic: table.topic,
            outcome,
            counts: VerificationCounts::read(table.counts.unwrap_or_default()),
            notes: table.notes,
            differences: differences.collect(),
            has_hidden_keys: table.keys_hidden,
        }
    }
}

impl DifferenceKind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Different => "different",
            Self::LeftOver => "left_over",
        }
    }
}
