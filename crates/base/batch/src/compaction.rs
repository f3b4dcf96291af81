//! Removes records from stored batches.

use bytes::{Bytes, BytesMut};
use flotilla_types::{Offset, Timestamp};

use crate::builder::compress_if_smaller;
use crate::header::BatchHeader;
use crate::limits::BATCH_BYTES_MAX;
use crate::{BatchBuilder, BatchError, RecordBatch};

/// What compaction needs to know of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredRecord<'a> {
    pub offset: Offset,
    pub key: Option<&'a [u8]>,
    /// The record deletes its key.
    pub is_tombstone: bool,
}

impl RecordBatch {
    /// Calls `visit` with every record.
    pub fn visit_records(&self, mut visit: impl FnMut(StoredRecord<'_>)) -> Result<(), BatchError> {
        self.retain(|record| {
            visit(record);
            false
        })
        .map(drop)
    }

    /// The batch with the records that `keep` accepts, or `None` if it accepts none. They keep their offsets, timestamps
    /// and headers, and the batch keeps its compression, unless that would make it larger. Fails with
    /// [`BatchError::TooLarge`] if the producer has compressed the records so much better that they now exceed the limit.
    pub fn retain(
        &self,
        mut keep: impl FnMut(StoredRecord<'_>) -> bool,
    ) -> Result<Option<Self>, BatchError> {
        let bytes = self.record_bytes()?;
        let mut batch = vec![0; BatchHeader::BYTES];
        let (mut record_count, mut offset_count) = (0, 0);
        let mut max_timestamp = Timestamp::from_millis(i64::MIN);
        self.for_each_record(&bytes, |timestamp, record| {
            let stored = StoredRecord {
                offset: self.offset_of(&record),
                key: record.key,
                is_tombstone: record.key.is_some() && record.value.is_none(),
            };
            if keep(stored) {
                batch.extend_from_slice(record.encoded);
                record_count += 1;
                offset_count = record.offset_delta as u32 + 1;
                max_timestamp = max_timestamp.max(timestamp);
            }
            Ok(())
        })?;
        if record_count == 0 || record_count == self.record_count() {
            return Ok((record_count > 0).then(|| self.clone()));
        }
        let (compression, mut batch) = compress_if_smaller(self.compression(), batch);
        if batch.len() > BATCH_BYTES_MAX {
            return Err(BatchError::TooLarge {
                bytes: batch.len(),
                bytes_max: BATCH_BYTES_MAX,
            });
        }
        let header = BatchHeader {
            compression,
            max_timestamp,
            record_count,
            offset_count,
            ..*self.header()
        };
        header.encode_over(&mut batch);
        Ok(Some(Self::from_parts(header, Bytes::from(batch))))
    }

    /// The same records in batches without gaps, for clients that cannot read them.
    pub fn split_at_gaps(&self) -> Result<Vec<Self>, BatchError> {
        let records = self.records()?;
        let mut parts = Vec::new();
        let mut open: Option<(Offset, BatchBuilder)> = None;
        for record in &records {
            let push = |builder: &mut BatchBuilder| {
                let (key, value) = (record.key.as_deref(), record.value.as_deref());
                builder.push(record.timestamp, key, value, &record.headers)
            };
            if let Some((first, builder)) = &mut open
                && first.advance(builder.record_count().into()) == record.offset
            {
                match push(builder) {
                    Ok(()) => continue,
                    Err(BatchError::TooLarge { .. } | BatchError::RecordCount { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            let mut builder = BatchBuilder::new(self.compression());
            push(&mut builder)?;
            parts.extend(open.replace((record.offset, builder)));
        }
        let parts = parts.into_iter().chain(open).map(|(first, builder)| {
            let mut bytes = BytesMut::new();
            let batch = builder.build(None)?;
            batch.stamp_into(first, self.leader_epoch(), &mut bytes);
            Self::parse_trusted(bytes.freeze())
        });
        parts.collect()
    }
}
