//! Collects the verdicts of a table, and describes results in words.

use std::collections::BTreeSet;

use flotilla_protocol::v1::key_difference::Kind;
use flotilla_protocol::v1::{
    KeyDifference, TableVerification, VerificationCounts, VerificationOutcome,
};

use super::events::Fields;
use super::keys::Verdict;
use crate::continuity::Remainder;
use crate::limits::VERIFICATION_KEY_BYTES_MAX;

/// Number of fields that are named for a key or in a note.
const FIELDS_LISTED: usize = 5;

/// The verdicts of one table.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) counts: VerificationCounts,
    pub(super) notes: Vec<String>,
    /// Number of differences that an automatic repair must not touch.
    pub(super) spared: u64,
    differences: Vec<KeyDifference>,
    /// Number of keys that may still be listed.
    room: usize,
    not_copied: u64,
    shared: u64,
    maybe_deleted: u64,
    scattered: u64,
    withheld: u64,
    removed: u64,
    truncated: u64,
    lacking_values: FieldCount,
    not_sent: FieldCount,
    defaults: FieldCount,
}

/// A number of rows, and the places of the fields that they are counted for.
#[derive(Default)]
struct FieldCount {
    rows: u64,
    places: BTreeSet<usize>,
}

impl FieldCount {
    fn add(&mut self, places: &[usize]) {
        self.rows += u64::from(!places.is_empty());
        self.places.extend(places);
    }

    fn names(&self, fields: &Fields) -> String {
        let first = self.places.iter().take(FIELDS_LISTED);
        let names = first.map(|place| fields.name(*place));
        let more = (self.places.len() > FIELDS_LISTED).then(|| "others".to_owned());
        names.chain(more).collect::<Vec<_>>().join(", ")
    }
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
            Verdict::Withheld => (&mut self.withheld, None),
            Verdict::Removed => (&mut self.removed, None),
            Verdict::Truncated => (&mut self.truncated, None),
            Verdict::LacksValues(places) => return self.lacking_values.add(places),
            Verdict::StandIns { not_sent, defaults } => {
                self.not_sent.add(not_sent);
                self.defaults.add(defaults);
                (&mut counts.equal, None)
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
    ) -> (TableVerification, Remainder) {
        let large = self.lacking_values.names(fields);
        let unverified = [
            (unwritable, "rows cannot be written as events with a key: see the dead-letter topic".to_owned()),
            (self.shared, "rows have the same key in the topic as another row".to_owned()),
            (self.not_copied, "rows have no event, and the snapshot properties exclude rows that are older than the connector".to_owned()),
            (self.maybe_deleted, "keys have no row, but deletes cannot be recognised in the topic, or not all rows have an event".to_owned()),
            (self.scattered, "keys have records in several partitions, or will have with their next change, whose order consumers do not know: the schema of the key or the number of partitions has changed; delete the topic, and run `connector resnapshot`".to_owned()),
            (self.withheld, "rows differ from their events, which snapshot.select.statement.overrides may explain; `connector resnapshot` writes them with that statement".to_owned()),
            (self.lacking_values.rows, format!("rows have unchanged large values in {large} that no event in the topic contains; `--repair` writes them")),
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
            (
                self.removed,
                "keys have no row, and may be those of removed partitions; with removed.partitions.action=delete, `--repair` deletes them",
            ),
            (
                self.truncated,
                "keys are from before a TRUNCATE; without `t` in skipped.operations, `--repair` deletes them",
            ),
        ];
        for (count, reason) in explained.into_iter().filter(|(count, _)| *count > 0) {
            self.notes.push(format!("not compared: {count} {reason}"));
        }
        self.counts.skipped += self.removed + self.truncated;
        let left = self.remainder();
        self.note_stand_ins(fields);
        // Numbers are in their order then.
        self.differences
            .sort_by(|one, other| (one.key.len(), &one.key).cmp(&(other.key.len(), &other.key)));
        let result = TableVerification {
            table: table.to_owned(),
            topic: topic.to_owned(),
            outcome: outcome(&self.counts, false).into(),
            counts: Some(self.counts),
            notes: self.notes,
            differences: self.differences,
            keys_hidden: false,
        };
        (result, left)
    }

    /// Whether the table has rows that the topic lacks, and that a repair does not write.
    pub(super) fn lacks_rows(&self) -> bool {
        self.counts.expired + self.counts.skipped + self.not_copied + self.withheld > 0
    }

    fn note_stand_ins(&mut self, fields: &Fields) {
        if self.not_sent.rows > 0 {
            self.notes.push(format!(
                "equal only to an earlier event: {} rows have an unchanged large value in {}, for which their latest event has \
                 null or no field; REPLICA IDENTITY FULL prevents that",
                self.not_sent.rows,
                self.not_sent.names(fields)
            ));
        }
        if self.defaults.rows > 0 {
            self.notes.push(format!(
                "equal only apart from NULL: {} rows have NULL in {}, for which their latest event has the default of the \
                 column; `connector doctor` says how to keep NULL",
                self.defaults.rows,
                self.defaults.names(fields)
            ));
        }
    }

    fn remainder(&self) -> Remainder {
        let unknown_rows = self.counts.unverified - self.maybe_deleted + self.counts.expired;
        Remainder {
            is_unfinished: remaining(&self.counts) > self.spared,
            has_spared_keys: self.spared > 0,
            has_uncompared_rows: unknown_rows > 0,
            has_unknown_deletes: self.maybe_deleted > 0,
            has_removed_rows: self.removed > 0,
            has_scattered_keys: self.scattered > 0,
            reason: self.notes.join("; "),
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
    } else if counts.unverified > 0 || counts.expired > 0 || lacks_tables {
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
