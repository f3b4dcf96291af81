//! All known data about the captured rows of one table.

use std::collections::BTreeMap;

use crate::history::{Action, CaptureResult, CapturedEvent, Operation, RowChange};

pub(crate) struct CaptureView<'a> {
    /// The operation that has read the table and the topic.
    pub(crate) operation: usize,
    /// `None` if they could not be read.
    pub(crate) result: Option<&'a CaptureResult>,
    pub(crate) rows: BTreeMap<u64, CapturedRow<'a>>,
}

#[derive(Default)]
pub(crate) struct CapturedRow<'a> {
    /// Sorted by version, which is the order of the commits.
    pub(crate) committed: Vec<RowChange>,
    /// Sorted by partition and offset.
    pub(crate) events: Vec<(RowChange, &'a CapturedEvent)>,
}

/// The captured tables by their topics.
pub(super) fn gather(operations: &[Operation]) -> BTreeMap<&str, CaptureView<'_>> {
    let captures = operations
        .iter()
        .enumerate()
        .filter_map(|(index, operation)| {
            let Action::FinalCapture(call) = &operation.action else {
                return None;
            };
            let result = call.outcome.ok().map(|(_, response)| response);
            let view = CaptureView {
                operation: index,
                result,
                rows: result.map(rows).unwrap_or_default(),
            };
            Some((call.request.topic.as_str(), view))
        });
    captures.collect()
}

fn rows(result: &CaptureResult) -> BTreeMap<u64, CapturedRow<'_>> {
    let mut rows = BTreeMap::<_, CapturedRow<'_>>::new();
    for change in &result.committed {
        rows.entry(change.row).or_default().committed.push(*change);
    }
    for event in &result.events {
        if let Some(change) = event.change {
            let row = rows.entry(change.row).or_default();
            row.events.push((change, event));
        }
    }
    for row in rows.values_mut() {
        row.committed.sort_unstable();
        row.events
            .sort_by_key(|(_, event)| (&event.partition, event.offset));
    }
    rows
}
