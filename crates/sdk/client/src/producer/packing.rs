//! Batches from the records of other batches.

use flotilla_batch::{BatchBuilder, BatchError, Compression, Record, RecordBatch};
use flotilla_protocol::RefusedRecord;

pub(super) fn pack(
    compression: Compression,
    records: &[Record],
) -> Result<BatchBuilder, BatchError> {
    let mut batch = BatchBuilder::new(compression);
    for record in records {
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        batch.push(record.timestamp, key, value, &record.headers)?;
    }
    Ok(batch)
}

/// The records of `batch` that are not in `refused`. `None` if `refused` does not name records of this batch in
/// ascending order.
pub(super) fn without(batch: &RecordBatch, refused: &[RefusedRecord]) -> Option<BatchBuilder> {
    let is_ascending = refused.is_sorted_by(|left, right| left.position < right.position);
    if !is_ascending || refused.last()?.position >= batch.record_count() {
        return None;
    }
    let is_kept = |position: &u32| {
        let found = refused.binary_search_by_key(position, |record| record.position);
        found.is_err()
    };
    let records = (0..).zip(batch.records().ok()?);
    let kept = records.filter(|(position, _)| is_kept(position));
    let kept: Vec<_> = kept.map(|(_, record)| record).collect();
    pack(batch.compression(), &kept).ok()
}
