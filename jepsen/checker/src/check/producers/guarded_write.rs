//! **guarded-write.** In offset order, the fencing tokens of the records that are written for a job never decrease.
//!
//! Source: an owner appends a fencing entry to a partition before its first batch. From then on, the partition
//! accepts nothing from earlier owners.

use std::collections::HashMap;

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct GuardedWrite;

impl Checker for GuardedWrite {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for partition in &view.partitions {
            let mut newest = HashMap::new();
            for entry in &partition.log {
                let Some(record) = entry.record.map(|record| &partition.records[record]) else {
                    continue;
                };
                let first = partition.attempts_of(record).first();
                let Some(guard) = first.and_then(|attempt| attempt.guard) else {
                    continue;
                };
                let known = newest
                    .entry(guard.job.as_str())
                    .or_insert((guard.token, record.operation));
                if guard.token < known.0 {
                    let operations = [known.1, record.operation];
                    let what = || {
                        let (job, old, new) = (&guard.job, guard.token, known.0);
                        let offset = entry.offset;
                        format!("at offset {offset} job {job} writes with {old} after {new}")
                    };
                    let property = Property::GuardedWrite;
                    findings.add(property, Some(partition.name), &operations, what);
                }
                *known = (*known).max((guard.token, record.operation));
            }
        }
    }
}
