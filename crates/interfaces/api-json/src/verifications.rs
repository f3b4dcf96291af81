//! Comparisons of the tables of a connector with their topics.

use flotilla_client::Timestamp;
use flotilla_client::admin::{TableVerification, Verification, VerificationCounts};
use serde::Serialize;
use utoipa::ToSchema;

/// A comparison of the tables of a connector with their topics.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Verification, title = "VerificationBody")]
pub struct VerificationBody {
    id: String,
    /// `running`, `equal`, `repaired`, `incomplete`, `different`, `failed` or `refused`.
    outcome: &'static str,
    /// What it does at present, why it has failed or was refused, or a summary of its result.
    detail: String,
    repair: bool,
    /// The connector has started it: on its schedule, or after a new copy.
    automatic: bool,
    started_at: Option<String>,
    finished_at: Option<String>,
    counts: VerificationCountsBody,
    /// The tables that are done. Only the node that has run the verification knows them.
    tables: Vec<TableVerificationBody>,
    /// Number of tables that did not fit into the response. Those that are equal are left out first.
    tables_omitted: u32,
}

/// All fields but `rows` and `records` count keys.
#[derive(Debug, Serialize, ToSchema)]
struct VerificationCountsBody {
    /// Rows that were read from the database.
    rows: u64,
    /// Records that were read from topics.
    records: u64,
    equal: u64,
    /// The table has the row, and the topic does not.
    missing: u64,
    /// The topic has other values.
    different: u64,
    /// The topic has the row, and the table does not.
    left_over: u64,
    /// Those of the three that the topic now has an event for.
    repaired: u64,
    /// They changed during the verification, and the topic has the change.
    changed: u64,
    /// Rows without a record, in partitions whose oldest records were deleted.
    expired: u64,
    /// An operation that the connector does not write explains the difference.
    skipped: u64,
    /// They cannot be compared. The notes of the table say why.
    unverified: u64,
}

#[derive(Debug, Serialize, ToSchema)]
struct TableVerificationBody {
    #[schema(example = "public.orders")]
    table: String,
    /// Empty if it is not known.
    topic: String,
    /// `equal`, `repaired`, `incomplete`, `different`, or `refused` for an outbox.
    outcome: &'static str,
    counts: VerificationCountsBody,
    /// What was not compared or not repaired, and why.
    notes: Vec<String>,
    /// A verification lists up to 1,000 keys.
    differences: Vec<KeyDifferenceBody>,
    /// There are keys that the caller may not see, because it may not consume the topic.
    keys_hidden: bool,
}

#[derive(Debug, Serialize, ToSchema)]
struct KeyDifferenceBody {
    /// `missing`, `different` or `left_over`.
    kind: &'static str,
    /// The key of the record, without its schema.
    key: String,
    /// The first fields of the event whose values differ.
    fields: Vec<String>,
}

impl From<&Verification> for VerificationBody {
    fn from(verification: &Verification) -> Self {
        Self {
            id: verification.id.clone(),
            outcome: verification.outcome.as_str(),
            detail: verification.detail.clone(),
            repair: verification.repairs,
            automatic: verification.is_automatic,
            started_at: verification.started_at.to_rfc_3339(),
            finished_at: verification.finished_at.and_then(Timestamp::to_rfc_3339),
            counts: verification.counts.into(),
            tables: verification.tables.iter().map(Into::into).collect(),
            tables_omitted: verification.tables_omitted,
        }
    }
}

impl From<VerificationCounts> for VerificationCountsBody {
    fn from(counts: VerificationCounts) -> Self {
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

impl From<&TableVerification> for TableVerificationBody {
    fn from(table: &TableVerification) -> Self {
        let differences = table.differences.iter().map(|one| KeyDifferenceBody {
            kind: one.kind.as_str(),
            key: one.key.clone(),
            fields: one.fields.clone(),
        });
        Self {
            table: table.table.clone(),
            topic: table.topic.clone(),
            outcome: table.outcome.as_str(),
            counts: table.counts.into(),
            notes: table.notes.clone(),
            differences: differences.collect(),
            keys_hidden: table.has_hidden_keys,
        }
    }
}
