//! **message-id.** All records that were sent to a partition with the same message ID are stored at one offset,
//! independent of their sender and value. Every response contains this offset.
//!
//! Source: a record with a message ID is stored once within the deduplication window. A run is shorter than this
//! window.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct MessageId;

impl Checker for MessageId {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for partition in &view.partitions {
            let stored = partition.log.iter().filter_map(|entry| {
                let record = &partition.records[entry.record?];
                let attempt = partition.attempts_of(record).first()?;
                Some((attempt.message_id?, entry.offset, attempt.operation))
            });
            let responded = partition.attempts.iter().filter_map(|attempt| {
                let (_, offset) = attempt.fate.responded()?;
                Some((attempt.message_id?, offset, attempt.operation))
            });
            let mut places: Vec<_> = stored.chain(responded).collect();
            places.sort_unstable();
            places.dedup_by_key(|(id, offset, _)| (*id, *offset));
            for same in places.chunk_by(|a, b| a.0 == b.0) {
                if let [(id, one, first), (_, other, second), ..] = same {
                    let what = || format!("the message id {id:?} is at {one} and at {other}");
                    let operations = [*first, *second];
                    let property = Property::MessageId;
                    findings.add(property, Some(partition.name), &operations, what);
                }
            }
        }
    }
}
