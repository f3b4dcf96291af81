//! Decides whether the records of a partition are equal in both clusters.
//!
//! Each cluster compacts a topic at its own times. A record that only one of them has is therefore a difference only if it is the
//! last one of its key. A tombstone that only one has is a difference if both have an earlier value, which takes a second pass to find.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, RandomState};

use flotilla_batch::Record;

use crate::limits::KAFKA_IMPORT_COMPACTED_KEYS_MAX;

/// The records at one offset.
#[derive(Clone, Debug)]
pub(crate) enum Pair {
    Both(Record, Record),
    OnlyInKafka(Record),
    OnlyHere(Record),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Mismatch {
    Content,
    OnlyInKafka,
    OnlyHere,
    /// The comparison has reached its limit.
    Undecided,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) equal: u64,
    pub(crate) different: u64,
    /// The lowest offset that differs.
    pub(crate) first: Option<(u64, Mismatch)>,
}

pub(crate) struct Comparison {
    is_compacted: bool,
    verdict: Verdict,
    hasher: RandomState,
    /// By the hash of their key: records that only one side has, and that the other side has not superseded yet.
    unexplained: HashMap<(u64, Mismatch), u64>,
    /// By the hash of their key: the offsets of tombstones that only one side has.
    single_tombstones: HashMap<u64, (u64, Mismatch)>,
}

impl Comparison {
    pub(crate) fn new(is_compacted: bool) -> Self {
        Self {
            is_compacted,
            verdict: Verdict::default(),
            hasher: RandomState::new(),
            unexplained: HashMap::new(),
            single_tombstones: HashMap::new(),
        }
    }

    pub(crate) fn add(&mut self, pair: &Pair) {
        match pair {
            Pair::Both(original, copy) => {
                if original == copy {
                    self.verdict.equal += 1;
                } else {
                    self.verdict.add(original.offset.get(), Mismatch::Content);
                }
                self.explain(original, Mismatch::OnlyInKafka);
                self.explain(original, Mismatch::OnlyHere);
            }
            Pair::OnlyInKafka(record) => self.add_single(record, Mismatch::OnlyInKafka),
            Pair::OnlyHere(record) => self.add_single(record, Mismatch::OnlyHere),
        }
    }

    pub(crate) fn needs_second_pass(&self) -> bool {
        !self.single_tombstones.is_empty()
    }

    /// Compaction removes a tombstone only after the earlier values of its key.
    pub(crate) fn add_again(&mut self, pair: &Pair) {
        if let Pair::Both(record, _) = pair
            && record.value.is_some()
            && let Some(key) = &record.key
            && let Entry::Occupied(tombstone) =
                self.single_tombstones.entry(self.hasher.hash_one(key))
            && record.offset.get() < tombstone.get().0
        {
            let (offset, side) = tombstone.remove();
            self.verdict.add(offset, side);
        }
    }

    /// Whether records that were written here after the import could explain a difference.
    pub(crate) fn has_unexplained(&self) -> bool {
        !self.unexplained.is_empty()
    }

    /// Notes a record that was written here after the import.
    pub(crate) fn add_later(&mut self, record: &Record) {
        self.explain(record, Mismatch::OnlyInKafka);
    }

    pub(crate) fn verdict(mut self) -> Verdict {
        for ((_, mismatch), offset) in self.unexplained {
            self.verdict.add(offset, mismatch);
        }
        self.verdict
    }

    fn add_single(&mut self, record: &Record, side: Mismatch) {
        let offset = record.offset.get();
        let Some(key) = record.key.as_ref().filter(|_| self.is_compacted) else {
            // Kafka's compaction also removes records without a key.
            if !(self.is_compacted && side == Mismatch::OnlyHere) {
                self.verdict.add(offset, side);
            }
            return;
        };
        let hash = self.hasher.hash_one(key);
        self.unexplained.remove(&(hash, side));
        if self.unexplained.len() + self.single_tombstones.len() >= KAFKA_IMPORT_COMPACTED_KEYS_MAX
        {
            self.verdict.add(offset, Mismatch::Undecided);
        } else if record.value.is_none() {
            self.single_tombstones.insert(hash, (offset, side));
        } else {
            if side == Mismatch::OnlyInKafka {
                // This cluster may have compacted the partition since the earlier record was read.
                self.unexplained.remove(&(hash, Mismatch::OnlyHere));
            }
            self.unexplained.insert((hash, side), offset);
        }
    }

    fn explain(&mut self, superseding: &Record, side: Mismatch) {
        if let Some(key) = &superseding.key
            && self.has_unexplained()
        {
            self.unexplained.remove(&(self.hasher.hash_one(key), side));
        }
    }
}

impl Verdict {
    fn add(&mut self, offset: u64, mismatch: Mismatch) {
        self.different += 1;
        let new = (offset, mismatch);
        self.first = Some(self.first.map_or(new, |first| first.min(new)));
    }
}

impl Mismatch {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Content => "has another key, value, header or timestamp here",
            Self::OnlyInKafka => "exists only in Kafka",
            Self::OnlyHere => "exists only here",
            Self::Undecided => {
                "cannot be compared, because one side has compacted too many keys that the other still has"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_batch::Header;
    use flotilla_types::{Offset, Timestamp};

    use super::*;

    fn record(offset: u64, key: &'static str, value: Option<&'static str>) -> Record {
        Record {
            offset: Offset::new(offset),
            timestamp: Timestamp::from_millis(1),
            key: Some(key.into()),
            value: value.map(Into::into),
            headers: Vec::new(),
        }
    }

    fn first_difference(is_compacted: bool, pairs: &[Pair]) -> Option<(u64, Mismatch)> {
        let mut comparison = Comparison::new(is_compacted);
        for pair in pairs {
            comparison.add(pair);
        }
        for pair in pairs {
            comparison.add_again(pair);
        }
        comparison.verdict().first
    }

    #[test]
    fn missing_tombstone_is_a_difference_if_both_have_an_earlier_value() {
        let both = |offset| {
            Pair::Both(
                record(offset, "a", Some("1")),
                record(offset, "a", Some("1")),
            )
        };
        let tombstone = Pair::OnlyInKafka(record(1, "a", None));
        assert_eq!(
            first_difference(true, &[both(0), tombstone.clone()]),
            Some((1, Mismatch::OnlyInKafka))
        );
        assert_eq!(first_difference(true, &[tombstone, both(2)]), None);
    }

    #[test]
    fn compaction_during_the_comparison_is_no_difference() {
        let mut comparison = Comparison::new(true);
        comparison.add(&Pair::OnlyHere(record(0, "a", Some("1"))));
        comparison.add(&Pair::OnlyInKafka(record(1, "a", Some("2"))));
        comparison.add_later(&record(2, "a", Some("3")));
        assert_eq!(comparison.verdict().first, None);
    }

    #[test]
    fn each_field_of_a_record_is_compared() {
        let changes: [fn(&mut Record); 5] = [
            |record| record.key = None,
            |record| record.value = Some("".into()),
            |record| record.value = None,
            |record| record.timestamp = Timestamp::from_millis(2),
            |record| {
                record.headers.push(Header {
                    key: String::new(),
                    value: None,
                })
            },
        ];
        for change in changes {
            let original = record(4, "a", Some("1"));
            let mut copy = original.clone();
            change(&mut copy);
            assert_eq!(
                first_difference(true, &[Pair::Both(original, copy)]),
                Some((4, Mismatch::Content))
            );
        }
    }

    #[test]
    fn only_compaction_explains_a_missing_record() {
        let pairs = [
            Pair::OnlyHere(record(0, "a", Some("1"))),
            Pair::OnlyInKafka(record(1, "b", Some("1"))),
            Pair::OnlyInKafka(record(2, "b", None)),
            Pair::Both(record(3, "a", Some("2")), record(3, "a", Some("2"))),
        ];
        assert_eq!(first_difference(true, &pairs), None);
        assert_eq!(
            first_difference(false, &pairs),
            Some((0, Mismatch::OnlyHere))
        );
    }

    #[test]
    fn missed_tombstone_and_missing_last_value_are_differences() {
        let revived = Pair::OnlyHere(record(0, "a", Some("1")));
        let tombstone = Pair::OnlyInKafka(record(1, "a", None));
        assert_eq!(
            first_difference(true, &[revived, tombstone]),
            Some((0, Mismatch::OnlyHere))
        );
        let lost = Pair::OnlyInKafka(record(5, "a", Some("1")));
        assert_eq!(
            first_difference(true, &[lost]),
            Some((5, Mismatch::OnlyInKafka))
        );
    }
}
