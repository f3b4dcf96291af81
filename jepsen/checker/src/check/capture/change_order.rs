//! **change-order.** The events of a captured row are in one partition, in the order of the commits. A repeated event
//! counts only once.
//!
//! Source: a connector writes the changes of each key in the order of their commits.

use std::collections::BTreeSet;

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct ChangeOrder;

impl Checker for ChangeOrder {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for capture in view.captures.values() {
            for (id, row) in &capture.rows {
                let mut seen = BTreeSet::new();
                let first = row.events.iter();
                let first: Vec<_> = first.filter(|(change, _)| seen.insert(*change)).collect();
                for pair in first.windows(2) {
                    let [(before, at), (after, next)] = pair else {
                        continue;
                    };
                    if at.partition != next.partition || before.version > after.version {
                        let what = || {
                            format!(
                                "change {} of row {id} is at offset {}, and change {} at offset {} of {}",
                                before.version,
                                at.offset,
                                after.version,
                                next.offset,
                                next.partition
                            )
                        };
                        let operations = [capture.operation];
                        let partition = Some(&at.partition);
                        findings.add(Property::ChangeOrder, partition, &operations, what);
                    }
                }
            }
        }
    }
}
