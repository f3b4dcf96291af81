//! **dense.** The log of a replica contains a record at every offset from its log start offset to its high
//! watermark, in order, and no others. It starts at 0 or, if records were deleted, at most at the offset up to
//! which they were deleted. If the partition is compacted, a record may be missing if there is a newer one with the same
//! key, and a deletion if deletions are removed.
//!
//! Source: "offsets are dense and never assigned twice".

use crate::check::Checker;
use crate::history::Offset;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct Dense;

impl Checker for Dense {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for partition in &view.partitions {
            for found in &partition.final_logs {
                let mut add = |what: &dyn Fn() -> String| {
                    let operations = [found.operation];
                    findings.add(Property::Dense, Some(partition.name), &operations, what);
                };
                let node = found.node;
                let mut next = found.log.log_start;
                let deleted_below = partition.deleted_below;
                if next > deleted_below {
                    add(&|| {
                        format!(
                            "on node {node} the log starts at {next}, and nothing from {deleted_below} \
                             on was deleted"
                        )
                    });
                }
                for record in &found.log.records {
                    let offset = record.offset;
                    if offset < next || partition.must_have(next..offset) {
                        add(&|| {
                            format!("on node {node} offset {offset} stands where {next} should")
                        });
                    }
                    next = offset.next();
                }
                let end: Offset = found.log.high_watermark;
                if next > end || partition.must_have(next..end) {
                    add(&|| format!("on node {node} records end at {next} and the log at {end}"));
                }
            }
        }
    }
}
