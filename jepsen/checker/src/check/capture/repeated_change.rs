//! **repeated-change.** The topic of a captured table contains no change twice, and none that was not committed.
//!
//! Source: a connector writes each change exactly once.

use std::collections::BTreeMap;

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct RepeatedChange;

impl Checker for RepeatedChange {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let property = Property::RepeatedChange;
        for capture in view.captures.values() {
            let operations = [capture.operation];
            for (id, row) in &capture.rows {
                let mut first = BTreeMap::new();
                for (change, event) in &row.events {
                    let (version, offset) = (change.version, event.offset);
                    let partition = Some(&event.partition);
                    if row.committed.binary_search(change).is_err() {
                        let what = || {
                            format!(
                                "offset {offset} is change {version} of row {id}, which was never committed"
                            )
                        };
                        findings.add(property, partition, &operations, what);
                    } else if let Some(first) = first.insert(version, offset) {
                        let what = || {
                            format!(
                                "change {version} of row {id} is at offsets {first} and {offset}"
                            )
                        };
                        findings.add(property, partition, &operations, what);
                    }
                }
            }
            let events = capture.result.into_iter().flat_map(|result| &result.events);
            for event in events.filter(|event| event.change.is_none()) {
                let what = || format!("offset {} is not an event of the table", event.offset);
                findings.add(property, Some(&event.partition), &operations, what);
            }
        }
    }
}
