//! **lost-change.** At the end, the topic of a captured table contains an event for every committed change. The event of
//! a row that existed when the capture began may be missing if the row has changed since.
//!
//! Source: a connector writes each change of a table.

use std::collections::BTreeSet;

use crate::check::Checker;
use crate::history::Offset;
use crate::report::{Findings, Property};
use crate::view::{CapturedRow, View};

pub(crate) struct LostChange;

impl Checker for LostChange {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (topic, capture) in &view.captures {
            for (id, row) in &capture.rows {
                if may_be_deleted(view, topic, row) {
                    continue;
                }
                let captured = row.events.iter().map(|(change, _)| *change);
                let captured: BTreeSet<_> = captured.collect();
                let last = row.committed.last();
                for change in &row.committed {
                    let is_replaced = change.version == 0 && last != Some(change);
                    if !captured.contains(change) && !is_replaced {
                        let version = change.version;
                        let what = || format!("{topic} lacks change {version} of row {id}");
                        let partition = row.events.first().map(|(_, event)| &event.partition);
                        let operations = [capture.operation];
                        findings.add(Property::LostChange, partition, &operations, what);
                    }
                }
            }
        }
    }
}

/// Whether a fault has deleted records of the partition that has the events of this row.
fn may_be_deleted(view: &View<'_>, topic: &str, row: &CapturedRow<'_>) -> bool {
    let known = row.events.first().map(|(_, event)| &event.partition);
    view.partitions.iter().any(|partition| {
        partition.name.topic() == topic
            && partition.deleted_below > Offset::new(0)
            && known.is_none_or(|known| known == partition.name)
    })
}
