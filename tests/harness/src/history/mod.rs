//! The history of a test. `flotilla-checker` checks it against the guarantees.
//!
//! ```text
//!   producers ── sent, with its fate ──┐
//!                                      ├── History ── translation ── flotilla-checker ── violations
//!   consumers ── readings ─────────────┘
//! ```
//!
//! Every record contains a unique [`RecordId`] in its value. A history is independent of the implementation of the
//! cluster: the checks use only the responses that clients received.

mod keys_stay_together;
mod record_id;
#[cfg(test)]
mod samples;
mod translation;
#[cfg(test)]
mod violations_test;

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use flotilla_checker::{Contract, Demand, Report, judge};
use flotilla_types::{Offset, PartitionIndex};

pub use record_id::RecordId;
use translation::Translation;

/// The records of one topic that were sent, and the readings of its partitions.
#[derive(Clone, Debug, Default)]
pub struct History {
    sent: BTreeMap<RecordId, Sent>,
    readings: Vec<Reading>,
}

/// A record that a producer tried to write. Each producer sends its records in the order of their numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sent {
    pub key: Option<Bytes>,
    pub fate: Fate,
}

/// Outcome of a record, as reported to the producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Acknowledged {
        partition: PartitionIndex,
        offset: Offset,
    },
    /// The record was definitely not stored.
    Refused,
    /// The record may have been stored.
    Unknown,
}

/// The records that one consumer received from one partition, in the order of their arrival.
#[derive(Clone, Debug)]
pub struct Reading {
    pub partition: PartitionIndex,
    pub extent: Extent,
    pub records: Vec<Seen>,
}

/// The part of a partition that a reading covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// From the first record to the high watermark, after the last acknowledgement.
    Whole,
    /// Any part of the log, at any time.
    Part,
}

/// A record that a consumer received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub offset: Offset,
    /// `None` if the test did not write this value.
    pub id: Option<RecordId>,
    pub key: Option<Bytes>,
}

/// A violated guarantee, with its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    invariant: &'static str,
    what: String,
}

impl History {
    /// # Panics
    ///
    /// If the history already contains a record with this ID.
    pub fn note_sent(&mut self, id: RecordId, sent: Sent) {
        let before = self.sent.insert(id, sent);
        assert!(before.is_none(), "{id} was sent twice by the test itself");
    }

    pub fn note_reading(&mut self, reading: Reading) {
        self.readings.push(reading);
    }

    /// Adds the history of another part of the same test.
    pub fn merge(&mut self, other: Self) {
        for (id, sent) in other.sent {
            self.note_sent(id, sent);
        }
        self.readings.extend(other.readings);
    }

    pub fn acknowledged_count(&self) -> usize {
        let is_acknowledged = |sent: &&Sent| matches!(sent.fate, Fate::Acknowledged { .. });
        self.sent.values().filter(is_acknowledged).count()
    }

    /// The first violations of each guarantee in each partition.
    pub fn violations(&self) -> Vec<Violation> {
        // Without a whole reading, lost records would go unnoticed.
        let contract = Contract::new([Demand::FinalReads { replicas: 1 }]);
        let mut violations = keys_stay_together::check(self);
        // One partition at a time needs less memory.
        for partition in Translation::new(self).into_histories() {
            violations.extend(Violation::all_of(&judge(&partition, &contract)));
        }
        violations
    }

    /// # Panics
    ///
    /// If a guarantee was violated. The message lists the first violations.
    #[track_caller]
    pub fn assert_promise_kept(&self) {
        const SHOWN: usize = 20;
        let violations = self.violations();
        let lines: Vec<_> = violations
            .iter()
            .take(SHOWN)
            .map(Violation::to_string)
            .collect();
        let count = violations.len();
        assert!(
            violations.is_empty(),
            "at least {count} violations:\n{}\n",
            lines.join("\n")
        );
    }
}

impl Violation {
    fn all_of(report: &Report) -> Vec<Self> {
        let findings = report.findings.iter().map(|finding| Self {
            invariant: finding.property.name(),
            what: format!("{finding}, 1 of {}", report.counts[&finding.property]),
        });
        let unmet = report.unmet.iter().map(|unmet| Self {
            invariant: "not covered",
            what: unmet.to_string(),
        });
        findings.chain(unmet).collect()
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)
    }
}
