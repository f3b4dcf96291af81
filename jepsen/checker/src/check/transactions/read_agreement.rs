//! **read-agreement.** All reads of committed records agree, whichever replica serves them: an offset has one value, a
//! value has one offset, and no read skips a record that another one returns, unless compaction may have removed it.
//!
//! Source: the records that a replica returns depend only on its log, even after a restart, a rebuild or a compaction.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct ReadAgreement;

impl Checker for ReadAgreement {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (partition, log) in &view.transactions.partitions {
            let mut add = |operations: [usize; 2], what: &dyn Fn() -> String| {
                findings.add(Property::ReadAgreement, Some(partition), &operations, what);
            };
            let (mut values, mut offsets) = (BTreeMap::new(), HashMap::new());
            for read in &log.reads {
                for seen in &read.found.records {
                    let (offset, operation) = (seen.offset, read.operation);
                    let (value, other) = *values.entry(offset).or_insert((seen.value, operation));
                    if value != seen.value {
                        add([other, operation], &|| {
                            format!("offset {offset} has two values")
                        });
                    }
                    let (first, other) = *offsets.entry(seen.value).or_insert((offset, operation));
                    if first != offset {
                        add([other, operation], &|| {
                            format!("offsets {first} and {offset} have the same value")
                        });
                    }
                }
            }
            for read in &log.reads {
                let found = read.found;
                let returned: HashSet<_> = found.records.iter().map(|seen| seen.offset).collect();
                let covered = found.start..found.next.max(found.start);
                for (offset, (value, other)) in values.range(covered) {
                    let sender = view.transactions.sender_of(*value);
                    let key = sender.and_then(|(_, record)| record.key);
                    if !returned.contains(offset) && !log.is_replaced(key, Some(*offset)) {
                        add([*other, read.operation], &|| {
                            format!("one read returns offset {offset}, and another one skips it")
                        });
                    }
                }
            }
        }
    }
}
