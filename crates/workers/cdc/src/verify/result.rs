//! Collects the verdicts of a table, and describes results in words.

use std::collections::BTreeSet;

use flotilla_protocol::v1::key_difference::Kind;
use flotilla_protocol::v1::{
    KeyDifference, TableVerification, VerificationCounts, VerificationOutcome,
};

use super::events::Fields;
use super::keys::Verdict;
use crate::limits::VERIFICATION_KEY_BYTES_MAX;

/// Number of fields that are named for a key or in a note.
const FIELDS_LISTED: usize = 5;

/// The verdicts of one table.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) counts: VerificationCounts,
    pub(super) notes: Vec<String>,
    differences: Vec<KeyDifference>,
    /// Number of keys that may still be listed.
    room: usize,
    not_copied: u64,
    shared: u64,
    maybe_deleted: u64,
    scattered: u64,
    lacking_fields: (u64, BTreeSet<usize>),
    lacking_values: (u64, BTreeSet<usize>),
}

impl Tally {
    pub(super) fn new(room: usize) -> Self {
        Self {
            room,
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, key: &[u8], verdict: &Verdict, fields: &Fields) {
        let counts = &mut self.counts;
        let (count, kind) = match verdict {
            Verdict::Equal => (&mut counts.equal, None),
            Verdict::Missing { .. } => (&mut counts.missing, Some(Kind::Missing)),
            Verdict::Different { .. } => (&mut counts.different, Some(Kind::Different)),
            Verdict::LeftOver => (&mut counts.left_over, Some(Kind::LeftOver)),
            Verdict::Changed => (&mut counts.changed, None),
            Verdict::Expired => (&mut counts.expired, None),
            Verdict::Skipped => (&mut counts.skipped, None),
            Verdict::NotCopied => (&mut self.not_copied, None),
            Verdict::MaybeDeleted => (&mut self.maybe_deleted, None),
            Verdict::Scattered => (&mut self.scattered, None),
            Verdict::Shared(rows) => {
                self.shared += rows - 1;
                (&mut self.shared, None)
            }
            Verdict::LacksFields(places) => {
                self.lacking_fields.1.extend(places);
                (&mut self.lacking_fields.0, None)
            }
            Verdict::LacksValues(places) => {
                self.lacking_values.1.extend(places);
                (&mut self.lacking_values.0, None)
            }
        };
        *count += 1;
        if let Some(kind) = kind.filter(|_| self.differences.len() < self.room) {
            let places = match verdict {
                Verdict::Different { fields, .. } => fields.as_slice(),
                _ => &[],
            };
            let key = &key[..key.len().min(VERIFICATION_KEY_BYTES_MAX)];
            self.differences.push(KeyDifference {
                kind: kind.into(),
                key: String::from_utf8_lossy(key).into_owned(),
                fields: places
                    .iter()
                    .take(FIELDS_LISTED)
                    .map(|place| fields.name(*place))
                    .collect(),
            });
        }
    }

    /// `unwritable` is the number of rows that cannot be written as events.
    pub(super) fn finish(
        mut self,
        table: &str,
        topic: &str,
        fields: &Fields,
        unwritable: u64,
    ) -> TableVerification {
        let names = |places: &BTreeSet<usize>| {
            let names = places
                .iter()
                .take(FIELDS_LISTED)
                .map(|place| fields.name(*place));
            let more = (places.len() > FIELDS_LISTED).then(|| "others".to_owned());
            names.chain(more).collect::<Vec<_>>().join(", ")
        };
        let remedy = "`connector resnapshot` writes all rows again";
        let (absent, large) = (names(&self.lacking_fields.1), names(&self.lacking_values.1));
        let unverified = [
            (unwritable, "rows cannot be written as events with a key: see the dead-letter topic".to_owned()),
            (self.shared, "rows have the same key in the topic as another row".to_owned()),
            (self.not_copied, "rows have no event, and the snapshot properties exclude rows that are older than the connector".to_owned()),
            (self.maybe_deleted, "keys have no row, but deletes cannot be recognised in the topic, or not all rows have an event".to_owned()),
            (self.scattered, "keys have records in several partitions, whose order consumers do not know: the schema of the key or the number of partitions has changed; delete the topic, and run `connector resnapshot`".to_owned()),
            (self.lacking_fields.0, format!("rows have a latest event without the columns {absent}, which were added or renamed since; {remedy}")),
            (self.lacking_values.0, format!("rows have unchanged large values in {large} that no event in the topic contains; {remedy}")),
        ];
        for (count, reason) in unverified.into_iter().filter(|(count, _)| *count > 0) {
            self.counts.unverified += count;
            self.notes.push(format!("not verified: {count} {reason}"));
        }
        let explained = [
            (
                self.counts.changed,
                "keys have changed during the verification, and the topic has their changes",
            ),
            (
                self.counts.expired,
                "rows have no record, in partitions whose oldest records have expired or were deleted",
            ),
            (
                self.counts.skipped,
                "keys can be explained by operations that the connector skips",
            ),
        ];
        for (count, reason) in explained.into_iter().filter(|(count, _)| *count > 0) {
            self.notes.push(format!("not compared: {count} {reason}"));
        }
        // Numbers are in their order then.
        self.differences
            .sort_by(|one, other| (one.key.len(), &one.key).cmp(&(other.key.len(), &other.key)));
        TableVerification {
            table: table.to_owned(),
            topic: topic.to_owned(),
            outcome: outcome(&self.counts, false).into(),
            counts: Some(self.counts),
            notes: self.notes,
            differences: self.differences,
            keys_hidden: false,
        }
    }
}

/// The result for a table that was not compared at all.
pub(super) fn not_verified(
    table: &str,
    outcome: VerificationOutcome,
    reason: &str,
) -> TableVerification {
    TableVerification {
        table: table.to_owned(),
        outcome: outcome.into(),
        notes: vec![format!("not verified: {reason}")],
        ..TableVerification::default()
    }
}

/// Number of the differences that are not repaired.
pub(crate) fn remaining(counts: &VerificationCounts) -> u64 {
    (counts.missing + counts.different + counts.left_over).saturating_sub(counts.repaired)
}

pub(super) fn add(sum: &mut VerificationCounts, counts: &VerificationCounts) {
    sum.rows += counts.rows;
    sum.records += counts.records;
    sum.equal += counts.equal;
    sum.missing += counts.missing;
    sum.different += counts.different;
    sum.left_over += counts.left_over;
    sum.repaired += counts.repaired;
    sum.changed += counts.changed;
    sum.expired += counts.expired;
    sum.skipped += counts.skipped;
    sum.unverified += counts.unverified;
}

pub(super) fn outcome(counts: &VerificationCounts, lacks_tables: bool) -> VerificationOutcome {
    if remaining(counts) > 0 {
        VerificationOutcome::Different
    } else if counts.unverified > 0 || lacks_tables {
        VerificationOutcome::Incomplete
    } else if counts.repaired > 0 {
        VerificationOutcome::Repaired
    } else {
        VerificationOutcome::Equal
    }
}

/// As in `1000 rows, 990 equal, 10 missing`.
pub(super) fn summary(counts: &VerificationCounts, incomplete_tables: usize) -> String {
    let parts = [
        (counts.missing, "missing"),
        (counts.different, "different"),
        (counts.left_over, "left over"),
        (counts.repaired, "repaired"),
        (counts.changed, "changed meanwhile"),
        (counts.expired, "expired"),
        (counts.skipped, "skipped"),
        (counts.unverified, "not verified"),
    ];
    let parts = parts.iter().filter(|(count, _)| *count > 0);
    let mut text = format!("{} rows, {} equal", counts.rows, counts.equal);
    text.extend(parts.map(|(count, name)| format!(", {count} {name}")));
    if incomplete_tables > 0 {
        text += &format!("; tables that are not verified completely: {incomplete_tables}");
    }
    text
}
