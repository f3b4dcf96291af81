//! Builds record batches.

use bytes::Bytes;
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{Offset, Timestamp};

use crate::error::RecordError;
use crate::header::{BatchHeader, TimestampType};
use crate::limits::{BATCH_BYTES_MAX, BATCH_HEADERS_MAX, BATCH_RECORDS_MAX};
use crate::record::NewRecord;
use crate::{BatchError, BatchProducer, Compression, Header, RecordBatch};

/// A batch under construction. Records are appended to one buffer, which is compressed at the end.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    compression: Compression,
    /// Space for the header, followed by the records.
    batch: Vec<u8>,
    record_count: u32,
    header_count: usize,
    /// Base and maximum timestamp. `None` if there are no records.
    timestamps: Option<(Timestamp, Timestamp)>,
}

impl BatchBuilder {
    pub fn new(compression: Compression) -> Self {
        Self {
            compression,
            batch: vec![0; BatchHeader::BYTES],
            record_count: 0,
            header_count: 0,
            timestamps: None,
        }
    }

    pub const fn record_count(&self) -> u32 {
        self.record_count
    }

    /// The current size of the uncompressed batch. Compression can only reduce it.
    pub const fn estimated_bytes(&self) -> usize {
        self.batch.len()
    }

    /// Appends a record. Timestamps need not be ascending. After an error, the builder is unchanged.
    pub fn push(
        &mut self,
        timestamp: Timestamp,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header],
    ) -> Result<(), BatchError> {
        let (base, max) = self.timestamps.unwrap_or((timestamp, timestamp));
        let position = self.record_count;
        let fault = |fault| BatchError::Record { position, fault };
        let record = NewRecord {
            timestamp_delta: timestamp
                .as_millis()
                .checked_sub(base.as_millis())
                .ok_or_else(|| fault(RecordError::Timestamp))?,
            offset_delta: position,
            key,
            value,
            headers,
        };
        if headers.len() > BATCH_HEADERS_MAX - self.header_count {
            return Err(fault(RecordError::HeaderCount));
        }
        if record.payload_bytes() > RECORD_BYTES_MAX {
            return Err(fault(RecordError::TooLarge));
        }
        if position as usize == BATCH_RECORDS_MAX {
            return Err(BatchError::RecordCount {
                record_count: i64::from(position) + 1,
            });
        }
        let bytes = self.batch.len() + record.encoded_len();
        if bytes > BATCH_BYTES_MAX {
            return Err(BatchError::TooLarge {
                bytes,
                bytes_max: BATCH_BYTES_MAX,
            });
        }
        record.encode(&mut self.batch);
        self.record_count += 1;
        self.header_count += headers.len();
        self.timestamps = Some((base, max.max(timestamp)));
        Ok(())
    }

    /// Finishes the batch, with base offset 0 and without a leader epoch. The records are stored uncompressed
    /// if compression does not make them smaller.
    pub fn build(self, producer: Option<BatchProducer>) -> Result<RecordBatch, BatchError> {
        self.finish(producer, false)
    }

    /// Like [`build`](Self::build), for records that belong to the transaction of their producer.
    pub fn build_transactional(self, producer: BatchProducer) -> Result<RecordBatch, BatchError> {
        self.finish(Some(producer), true)
    }

    fn finish(
        self,
        producer: Option<BatchProducer>,
        is_transactional: bool,
    ) -> Result<RecordBatch, BatchError> {
        let Some((base_timestamp, max_timestamp)) = self.timestamps else {
            return Err(BatchError::RecordCount { record_count: 0 });
        };
        producer.map_or(Ok(()), BatchProducer::verify)?;
        let (compression, mut batch) = compress_if_smaller(self.compression, self.batch);
        let header = BatchHeader {
            base_offset: Offset::ZERO,
            leader_epoch: None,
            compression,
            timestamp_type: TimestampType::Create,
            is_transactional,
            base_timestamp,
            max_timestamp,
            producer,
            record_count: self.record_count,
            offset_count: self.record_count,
        };
        header.encode_over(&mut batch);
        Ok(RecordBatch::from_parts(header, Bytes::from(batch)))
    }
}

/// Compresses the records behind the space for the header.
pub(crate) fn compress_if_smaller(
    compression: Compression,
    batch: Vec<u8>,
) -> (Compression, Vec<u8>) {
    if compression == Compression::None {
        return (compression, batch);
    }
    let mut compressed = Vec::with_capacity(batch.len() / 2);
    compressed.resize(BatchHeader::BYTES, 0);
    compression.compress(&batch[BatchHeader::BYTES..], &mut compressed);
    if compressed.len() < batch.len() {
        (compression, compressed)
    } else {
        (Compression::None, batch)
    }
}
