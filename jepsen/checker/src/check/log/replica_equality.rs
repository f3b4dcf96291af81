//! **replica-equality.** At the end, all replicas of a partition have the same log start offset, the same high
//! watermark, and at each offset the same value and hash. If the partition is compacted, one of them may have records
//! that the other one has removed, because the replicas are read one after the other.
//!
//! Source: the state of a replica depends only on its log, and the logs are equal. NATS's Jepsen suite checks the
//! same as `lost-on-node`.

use super::durable_reads::differ;
use crate::check::Checker;
use crate::history::{SeenRecord, StoredLog};
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct ReplicaEquality;

impl Checker for ReplicaEquality {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for partition in &view.partitions {
            let Some(whole) = partition.whole_log() else {
                continue;
            };
            let is_compacted = partition.drops_deletions.is_some();
            for found in &partition.final_logs {
                let operations = [whole.operation, found.operation];
                if let Some(difference) = first_difference(whole.log, found.log, is_compacted) {
                    let what = || format!("nodes {} and {} {difference}", whole.node, found.node);
                    let property = Property::ReplicaEquality;
                    findings.add(property, Some(partition.name), &operations, what);
                }
            }
        }
    }
}

fn first_difference(one: &StoredLog, other: &StoredLog, is_compacted: bool) -> Option<String> {
    let (start, other_start) = (one.log_start, other.log_start);
    if start != other_start {
        return Some(format!(
            "have logs that start at {start} and at {other_start}"
        ));
    }
    let counterpart = |at: usize, record: &SeenRecord| {
        let records = &other.records;
        let place = if is_compacted {
            let found = records.binary_search_by_key(&record.offset, |other| other.offset);
            found.ok()?
        } else {
            at
        };
        records.get(place)
    };
    for (at, a) in one.records.iter().enumerate() {
        let Some(b) = counterpart(at, a) else {
            continue;
        };
        if (a.offset, a.value) != (b.offset, b.value) || differ(a.hash, b.hash) {
            return Some(format!("differ at offset {}", a.offset.min(b.offset)));
        }
    }
    let (end, other_end) = (one.high_watermark, other.high_watermark);
    (end != other_end).then(|| format!("have logs that end at {end} and at {other_end}"))
}
