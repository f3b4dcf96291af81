//! **captured-rows.** The latest event of each captured row describes the row as it is in the table at the end, or its
//! deletion if the table does not contain it.
//!
//! Source: a reader of the topic can rebuild the table.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct CapturedRows;

impl Checker for CapturedRows {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (topic, capture) in &view.captures {
            let Some(result) = capture.result else {
                continue;
            };
            for (id, row) in &capture.rows {
                // Lost changes have their own check.
                let Some((latest, event)) = row.events.last() else {
                    continue;
                };
                let captured = (!latest.is_delete).then_some(latest.version);
                let stored = result.rows.get(id).copied();
                if captured != stored {
                    let version = |version: Option<u64>| {
                        version.map_or_else(|| "no version".to_owned(), |found| found.to_string())
                    };
                    let what = || {
                        let (captured, stored) = (version(captured), version(stored));
                        format!(
                            "{topic} ends with {captured} of row {id}, and the table has {stored}"
                        )
                    };
                    let operations = [capture.operation];
                    let partition = Some(&event.partition);
                    findings.add(Property::CapturedRows, partition, &operations, what);
                }
            }
        }
    }
}
