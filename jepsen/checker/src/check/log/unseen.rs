//! **unseen.** When everything has been read at the end, no acknowledged record is behind the last record that was
//! read, unless the topic was deleted.
//!
//! Source: Jepsen's Kafka workload, `unseen`, without cases that are a `lost-write`. If a partition was never read,
//! this is not a violation, but the run is incomplete.

use super::lost_write::Kept;
use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct Unseen;

impl Checker for Unseen {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for partition in view.partitions.iter().filter(|found| found.was_read) {
            let bound = partition.read_bound();
            let kept = Kept::of(partition);
            for (record, offset, operation) in partition.unread() {
                if bound.is_some_and(|bound| offset <= bound) {
                    continue;
                }
                findings.count_loss(kept.loss_of(record.value));
                let what = || {
                    let value = record.value;
                    format!(
                        "{value} was acknowledged at offset {offset}, which nobody ever reached"
                    )
                };
                let property = Property::Unseen;
                findings.add(property, Some(partition.name), &[operation], what);
            }
        }
    }
}
