//! Decides for each key whether a table and its topic agree. This is a state machine without I/O.

use std::collections::HashMap;

use super::entry::{Content, Entry, Stamp};
use crate::verify::events::{
    ABSENT, DEFAULT, Deletes, FLAGS, NOT_SENT, NULL, OR_NULL, UNCHANGED, checksums,
};

/// What can explain a difference.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// For each partition, its end before the first row was read.
    pub(crate) began_at: Vec<u64>,
    /// For each partition, the first offset that it still has. Earlier records may have been read before they expired.
    pub(crate) log_start: Vec<u64>,
    /// The latest truncate in the topic.
    pub(crate) truncate: Option<Stamp>,
    /// The latest truncate for which the connector has written nothing.
    pub(crate) skipped_truncate: Option<Stamp>,
    /// When the table has last lost a partition whose rows stay in the topic.
    pub(crate) removal: Option<Stamp>,
    /// Copies read the table with a statement of the user, which can withhold rows and values.
    pub(crate) has_statement: bool,
    /// A large value that no event has is a difference, so that it is repaired.
    pub(crate) needs_large_values: bool,
    pub(crate) skips_inserts: bool,
    pub(crate) skips_updates: bool,
    pub(crate) deletes: Deletes,
    /// The connector has had to copy all rows that were older than itself.
    pub(crate) is_copied: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Equal,
    /// Equal, but the latest event has something else in place of the values of these fields.
    StandIns {
        /// Null, or no field, for an unchanged large value.
        not_sent: Vec<usize>,
        /// The default of the column for NULL.
        defaults: Vec<usize>,
    },
    Missing {
        chunk: u32,
    },
    /// With the places of the fields that differ.
    Different {
        chunk: u32,
        fields: Vec<usize>,
    },
    LeftOver,
    Changed,
    Expired,
    Skipped,
    /// The row has no record, and the connector was told not to copy it.
    NotCopied,
    /// The table has no such row, and has lost a partition since its latest record.
    Removed,
    /// The same for a truncate that has no event.
    Truncated,
    /// The topic differs from the table, which the statement of the copy may explain.
    Withheld,
    /// No event has these large values.
    LacksValues(Vec<usize>),
    /// This many rows have the key.
    Shared(u64),
    /// The table has no such row, but its delete would not be recognised.
    MaybeDeleted,
    /// The latest record is right, but another partition has an older one or gets the next one. Consumers can read these in any order.
    Scattered,
}

/// The keys of one range.
pub(crate) struct Comparison<'a> {
    rules: &'a Rules,
    keys: HashMap<Box<[u8]>, Key>,
}

#[derive(Default)]
struct Key {
    row: Option<TableRow>,
    row_count: u64,
    latest: Option<(Stamp, State)>,
    /// The latest update that has given its row another key.
    moved: Option<Stamp>,
    /// The latest record that is about another table or database.
    unrelated: Option<Stamp>,
    /// It has a record that was written during the verification.
    is_changed: bool,
    /// It has records in several partitions.
    is_scattered: bool,
}

struct TableRow {
    chunk: u32,
    partition: u32,
    checksums: Box<[u8]>,
}

enum State {
    Row(Box<[u8]>),
    Deleted,
    Unreadable,
}

impl Rules {
    fn is_new(&self, stamp: &Stamp) -> bool {
        stamp.offset >= offset_of(&self.began_at, stamp.partition)
    }
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(rules: &'a Rules, capacity: usize) -> Self {
        Self {
            rules,
            keys: HashMap::with_capacity(capacity),
        }
    }

    /// The records of each partition must be added in their order.
    pub(crate) fn add(&mut self, entry: &Entry<'_>) {
        match self.keys.get_mut(entry.key()) {
            Some(key) => key.add(entry, self.rules),
            None => {
                let mut key = Key::default();
                key.add(entry, self.rules);
                self.keys.insert(entry.key().into(), key);
            }
        }
    }

    /// Whether another program may have written the last record of the key.
    pub(crate) fn may_be_foreign(&self, key: &[u8]) -> bool {
        self.keys.get(key).is_some_and(|key| {
            key.is_taken_over()
                || key
                    .latest
                    .as_ref()
                    .is_some_and(|(stamp, _)| stamp.may_be_foreign)
        })
    }

    /// Keys that neither side has a row for are left out.
    pub(crate) fn verdicts(&self) -> impl Iterator<Item = (&[u8], Verdict)> {
        let keys = self.keys.iter();
        keys.filter_map(|(name, key)| Some((&**name, key.verdict(self.rules)?)))
    }
}

impl Key {
    fn add(&mut self, entry: &Entry<'_>, rules: &Rules) {
        let (stamp, content) = match *entry {
            Entry::Row {
                chunk,
                partition,
                checksums,
                ..
            } => {
                let checksums = checksums.into();
                self.row = Some(TableRow {
                    chunk,
                    partition,
                    checksums,
                });
                self.row_count += 1;
                return;
            }
            Entry::Record { stamp, content, .. } => (stamp, content),
        };
        self.is_changed |= rules.is_new(&stamp) && content != Content::Unrelated;
        if stamp.offset < offset_of(&rules.log_start, stamp.partition) {
            return;
        }
        let state = match content {
            Content::Moved => {
                if self.moved.is_none_or(|moved| stamp.is_after(&moved)) {
                    self.moved = Some(stamp);
                }
                return;
            }
            Content::Unrelated => {
                if self.unrelated.is_none_or(|known| stamp.is_after(&known)) {
                    self.unrelated = Some(stamp);
                }
                return;
            }
            Content::Checksums(checksums) => State::Row(self.completed(checksums)),
            Content::Deleted => State::Deleted,
            Content::Unreadable => State::Unreadable,
        };
        let latest = self.latest.as_ref().map(|(latest, _)| *latest);
        self.is_scattered |= latest.is_some_and(|latest| latest.partition != stamp.partition);
        if latest.is_none_or(|latest| stamp.is_after(&latest)) {
            self.latest = Some((stamp, state));
        }
    }

    /// Whether its last record is about another table or database.
    fn is_taken_over(&self) -> bool {
        let own = self.latest.as_ref();
        self.unrelated
            .is_some_and(|other| own.is_none_or(|(own, _)| other.is_after(own)))
    }

    /// With the large values of the previous event in place of unchanged ones, as a consumer keeps them.
    fn completed(&self, new: &[u8]) -> Box<[u8]> {
        let is_unchanged = |checksum: u32| checksum & !FLAGS == UNCHANGED;
        match &self.latest {
            Some((_, State::Row(old))) if checksums(new).any(is_unchanged) => {
                let mut old = checksums(old);
                let merged = checksums(new).map(|checksum| match old.next() {
                    Some(old) if is_unchanged(checksum) && old != ABSENT => {
                        old | (checksum & FLAGS)
                    }
                    _ => checksum,
                });
                merged.flat_map(u32::to_le_bytes).collect()
            }
            _ => new.into(),
        }
    }

    fn verdict(&self, rules: &Rules) -> Option<Verdict> {
        let removals = [self.moved, rules.truncate].into_iter().flatten();
        let live = self.latest.as_ref().filter(|(stamp, state)| {
            !matches!(state, State::Deleted)
                && removals.clone().all(|removal| stamp.is_after(&removal))
        });
        let verdict = match (&self.row, live) {
            (None, _) if self.is_taken_over() => return None,
            (None, None) if self.is_scattered => Verdict::Scattered,
            (None, None) => return None,
            _ if self.row_count > 1 => Verdict::Shared(self.row_count),
            (Some(row), None) => self.without_record(row, rules),
            (Some(row), Some((stamp, state))) => match compare(row, stamp, state, rules) {
                Verdict::Equal | Verdict::StandIns { .. }
                    if self.is_scattered || stamp.partition != row.partition =>
                {
                    Verdict::Scattered
                }
                verdict => verdict,
            },
            (None, Some((stamp, _))) => without_row(stamp, rules),
        };
        let is_changed = self.is_changed
            || rules
                .truncate
                .is_some_and(|truncate| rules.is_new(&truncate));
        Some(match verdict {
            Verdict::Equal | Verdict::StandIns { .. } => verdict,
            _ if is_changed => Verdict::Changed,
            Verdict::Missing { .. } | Verdict::Different { .. } if rules.has_statement => {
                Verdict::Withheld
            }
            _ => verdict,
        })
    }

    fn without_record(&self, row: &TableRow, rules: &Rules) -> Verdict {
        let has_none = self.latest.is_none();
        if rules.skips_inserts {
            Verdict::Skipped
        } else if has_none && offset_of(&rules.log_start, row.partition) > 0 {
            Verdict::Expired
        } else if has_none && !rules.is_copied {
            Verdict::NotCopied
        } else {
            Verdict::Missing { chunk: row.chunk }
        }
    }
}

fn without_row(stamp: &Stamp, rules: &Rules) -> Verdict {
    match rules.deletes {
        Deletes::Skipped => Verdict::Skipped,
        _ if is_before(stamp, rules.skipped_truncate) => Verdict::Truncated,
        _ if is_before(stamp, rules.removal) => Verdict::Removed,
        Deletes::Unrecognisable => Verdict::MaybeDeleted,
        Deletes::Written => Verdict::LeftOver,
    }
}

fn compare(row: &TableRow, stamp: &Stamp, state: &State, rules: &Rules) -> Verdict {
    let mut different = Vec::new();
    let mut unchanged = Vec::new();
    let mut not_sent = Vec::new();
    let mut defaults = Vec::new();
    if let State::Row(record) = state {
        let mut record = checksums(record);
        for (place, expected) in checksums(&row.checksums).enumerate() {
            let expected = expected & !FLAGS;
            let found = record.next().unwrap_or(ABSENT);
            let has = |flag: u32| found & flag != 0;
            match found & !FLAGS {
                _ if expected == ABSENT => {}
                found if expected == NULL && (found == NULL || has(OR_NULL)) => {
                    defaults.extend(has(DEFAULT).then_some(place));
                }
                found if found == expected => not_sent.extend(has(NOT_SENT).then_some(place)),
                // The column was added after the event.
                ABSENT if expected == NULL => {}
                UNCHANGED if !rules.needs_large_values => unchanged.push(place),
                _ => different.push(place),
            }
        }
    }
    if !different.is_empty() || matches!(state, State::Unreadable) {
        let hides_removal =
            rules.deletes == Deletes::Skipped || is_before(stamp, rules.skipped_truncate);
        if rules.skips_updates || (rules.skips_inserts && hides_removal) {
            return Verdict::Skipped;
        }
        Verdict::Different {
            chunk: row.chunk,
            fields: different,
        }
    } else if !unchanged.is_empty() {
        Verdict::LacksValues(unchanged)
    } else if !not_sent.is_empty() || !defaults.is_empty() {
        Verdict::StandIns { not_sent, defaults }
    } else {
        Verdict::Equal
    }
}

fn is_before(stamp: &Stamp, moment: Option<Stamp>) -> bool {
    moment.is_some_and(|moment| !stamp.is_later_than(&moment))
}

/// Partitions that were added during the verification were empty before.
fn offset_of(offsets: &[u64], partition: u32) -> u64 {
    offsets.get(partition as usize).copied().unwrap_or_default()
}
