//! **newest-of-key.** At the end, no replica of a compacted partition has an older record of a key without the newest one
//! that is known: it returns neither an old value nor one that was deleted.
//!
//! Source: a consumer that reads a compacted topic from the start ends with the newest value of each key.

use std::collections::HashMap;

use crate::check::Checker;
use crate::history::Offset;
use crate::report::{Findings, Property};
use crate::view::{PartitionView, View};

pub(crate) struct NewestOfKey;

impl Checker for NewestOfKey {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let compacted = view.partitions.iter();
        for partition in compacted.filter(|partition| partition.drops_deletions.is_some()) {
            let newest = newest_records(partition);
            for found in &partition.final_logs {
                let records = found.log.records.iter();
                let kept = records.filter_map(|seen| {
                    let record = partition.record_of(seen.value?)?;
                    let key = partition.key_of(&partition.records[record])?;
                    Some((key.number, seen.offset))
                });
                // The last record of each key.
                for (key, offset) in kept.collect::<HashMap<_, _>>() {
                    let Some((newest, is_deletion, operation)) = newest.get(&key) else {
                        continue;
                    };
                    if offset < *newest {
                        let what = || {
                            let fate = if *is_deletion { "deleted" } else { "replaced" };
                            format!(
                                "on node {} key {key} has the record at {offset}, which was {fate} at {newest}",
                                found.node
                            )
                        };
                        let operations = [*operation, found.operation];
                        let property = Property::NewestOfKey;
                        findings.add(property, Some(partition.name), &operations, what);
                    }
                }
            }
        }
    }
}

/// The offset of the newest record of each key, whether it deletes the key, and an operation that shows it.
fn newest_records(partition: &PartitionView<'_>) -> HashMap<u32, (Offset, bool, usize)> {
    let entries = partition.log.iter();
    let keyed = entries.filter_map(|entry| {
        let key = partition.key_of(&partition.records[entry.record?])?;
        let newest = (entry.offset, key.is_deletion, entry.operation);
        Some((key.number, newest))
    });
    keyed.collect()
}
