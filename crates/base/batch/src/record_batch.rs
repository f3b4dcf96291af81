//! An encoded record batch, which is validated once and then forwarded as bytes.

use std::fmt;

use bytes::{Bytes, BytesMut};
use flotilla_types::{LeaderEpoch, Offset, Timestamp};

use crate::checksum::ChecksumCheck;
use crate::cursor::Cursor;
use crate::error::RecordError;
use crate::header::{BatchHeader, TimestampType};
use crate::limits::{BATCH_DECOMPRESSED_BYTES_MAX, BATCH_HEADERS_MAX};
use crate::record::RawRecord;
use crate::{BatchError, BatchProducer, Compression, Record};

/// The largest records that are read briefly, in bytes, and their largest compressed form. They take about a millisecond.
const BRIEF_BYTES: usize = 1 << 20;
const BRIEF_COMPRESSED_BYTES: usize = 64 << 10;

/// A Kafka RecordBatch v2 with a valid header. Clones share the bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct RecordBatch {
    header: BatchHeader,
    bytes: Bytes,
}

/// Properties of a batch that are known after all of its records were read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchContents {
    /// Size of the largest record (key, value and headers together), in bytes.
    pub largest_record_bytes: usize,
    /// Number of records without a key.
    pub keyless_count: u32,
    /// Number of headers of the record that has the most.
    pub most_headers: usize,
    pub min_timestamp: Timestamp,
    /// Maximum timestamp of the records, regardless of the header.
    pub max_timestamp: Timestamp,
}

impl RecordBatch {
    /// Size of the header before the records, in bytes.
    pub const HEADER_BYTES: usize = BatchHeader::BYTES;

    /// Parses exactly one batch. Validates the header and the checksum, but does not decompress the records. Between its
    /// records there may be gaps, which [`verify_records`](Self::verify_records) refuses.
    pub fn parse(bytes: Bytes) -> Result<Self, BatchError> {
        let header = BatchHeader::decode(&bytes, ChecksumCheck::Compute)?;
        Ok(Self { header, bytes })
    }

    /// Removes the first batch from a sequence of batches and [parses](Self::parse) it. `None` if `bytes` is
    /// empty. After an error, `bytes` is unchanged.
    pub fn parse_first(bytes: &mut Bytes) -> Result<Option<Self>, BatchError> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let batch_len = BatchHeader::decode_batch_len(bytes)?;
        let batch = Self::parse(bytes.slice(..batch_len.min(bytes.len())))?;
        let _ = bytes.split_to(batch_len);
        Ok(Some(batch))
    }

    /// The total length of a batch according to its header, `head`.
    pub fn declared_bytes(head: &[u8; Self::HEADER_BYTES]) -> Result<usize, BatchError> {
        BatchHeader::decode_batch_len(head)
    }

    /// Like [`Self::parse`], but without checking the checksum, for bytes that another checksum has protected
    /// since they were parsed.
    pub fn parse_trusted(bytes: Bytes) -> Result<Self, BatchError> {
        let header = BatchHeader::decode(&bytes, ChecksumCheck::Skip)?;
        Ok(Self { header, bytes })
    }

    pub(crate) const fn from_parts(header: BatchHeader, bytes: Bytes) -> Self {
        Self { header, bytes }
    }

    pub const fn as_bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// Length of the whole batch, in bytes.
    #[expect(
        clippy::len_without_is_empty,
        reason = "a batch has at least one record"
    )]
    pub const fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Offset of the first record.
    pub const fn base_offset(&self) -> Offset {
        self.header.base_offset
    }

    /// Offset after the last record.
    pub const fn end_offset(&self) -> Offset {
        self.header
            .base_offset
            .advance(self.header.offset_count as u64)
    }

    /// Epoch of the leader that wrote the batch to its log. 0, which no leader has, if no leader has done so
    /// yet.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.header.leader_epoch.unwrap_or(LeaderEpoch::new(0))
    }

    /// Whether compaction has removed records between the first and the last offset.
    pub const fn has_gaps(&self) -> bool {
        self.header.offset_count != self.header.record_count
    }

    /// At least 1.
    pub const fn record_count(&self) -> u32 {
        self.header.record_count
    }

    /// The timestamp that the timestamps of the records are relative to. Normally that of the first record.
    pub const fn base_timestamp(&self) -> Timestamp {
        self.header.base_timestamp
    }

    pub const fn max_timestamp(&self) -> Timestamp {
        self.header.max_timestamp
    }

    /// The timestamp of all records, if it is the time at which they were appended.
    pub fn append_time(&self) -> Option<Timestamp> {
        let is_stamped = self.header.timestamp_type == TimestampType::LogAppend;
        is_stamped.then_some(self.header.max_timestamp)
    }

    pub const fn compression(&self) -> Compression {
        self.header.compression
    }

    /// The idempotent producer that wrote the batch, if any.
    pub const fn producer(&self) -> Option<BatchProducer> {
        self.header.producer
    }

    /// Whether the records belong to a transaction. Such a batch has a producer.
    pub const fn is_transactional(&self) -> bool {
        self.header.is_transactional
    }

    /// The batch without the transactional attribute, for readers that refuse it and for copies of committed records.
    #[must_use]
    pub fn without_transaction(self) -> Self {
        if !self.header.is_transactional {
            return self;
        }
        self.with_header(BatchHeader {
            is_transactional: false,
            ..self.header
        })
    }

    /// Appends the batch to `out` with the given base offset and leader epoch. The checksum does not cover
    /// these fields and stays valid.
    pub fn stamp_into(&self, base_offset: Offset, leader_epoch: LeaderEpoch, out: &mut BytesMut) {
        let start = out.len();
        out.extend_from_slice(&self.bytes);
        BatchHeader::stamp_over(&mut out[start..], base_offset, leader_epoch);
    }

    /// Decodes all records. The records of an uncompressed batch share its memory.
    pub fn records(&self) -> Result<Vec<Record>, BatchError> {
        self.records_in(self.record_bytes()?)
    }

    /// The result of [`records`](Self::records), if it takes so little time that any thread can compute it.
    pub fn records_briefly(&self) -> Option<Result<Vec<Record>, BatchError>> {
        let bytes = self.brief_record_bytes()?;
        Some(bytes.and_then(|bytes| self.records_in(bytes)))
    }

    fn records_in(&self, bytes: Bytes) -> Result<Vec<Record>, BatchError> {
        let mut records = Vec::with_capacity(self.record_count_within(&bytes)?);
        self.for_each_record(&bytes, |timestamp, record| {
            records.push(Record {
                offset: self.offset_of(&record),
                timestamp,
                key: record.key.map(|key| bytes.slice_ref(key)),
                value: record.value.map(|value| bytes.slice_ref(value)),
                headers: record.headers.to_headers(&bytes),
            });
            Ok(())
        })?;
        Ok(records)
    }

    /// Checks all records of a produced batch without keeping them. If this succeeds, every consumer can read the batch.
    pub fn verify_records(&self) -> Result<BatchContents, BatchError> {
        self.verify_records_in(self.record_bytes())
    }

    /// The result of [`verify_records`](Self::verify_records), if it takes so little time that any thread can compute it.
    pub fn verify_records_briefly(&self) -> Option<Result<BatchContents, BatchError>> {
        Some(self.verify_records_in(self.brief_record_bytes()?))
    }

    fn verify_records_in(
        &self,
        bytes: Result<Bytes, BatchError>,
    ) -> Result<BatchContents, BatchError> {
        if self.has_gaps() {
            return Err(BatchError::LastOffsetDelta {
                last_offset_delta: self.header.offset_count as i32 - 1,
                record_count: self.header.record_count,
            });
        }
        let bytes = bytes?;
        let mut contents = BatchContents {
            largest_record_bytes: 0,
            keyless_count: 0,
            most_headers: 0,
            min_timestamp: Timestamp::from_millis(i64::MAX),
            max_timestamp: Timestamp::from_millis(i64::MIN),
        };
        self.for_each_record(&bytes, |timestamp, record| {
            let record_bytes = record.payload_bytes();
            contents.largest_record_bytes = contents.largest_record_bytes.max(record_bytes);
            contents.keyless_count += u32::from(record.key.is_none());
            contents.most_headers = contents.most_headers.max(record.headers.count());
            contents.min_timestamp = contents.min_timestamp.min(timestamp);
            contents.max_timestamp = contents.max_timestamp.max(timestamp);
            Ok(())
        })?;
        Ok(contents)
    }

    /// The batch in the form in which it is stored. Some producers write arbitrary values as the maximum
    /// timestamp, or in the producer fields of a batch without a producer id. These fields are corrected, as in
    /// Kafka, so that records can be found by timestamp and every reader accepts the header. Nothing is copied
    /// if the header is already correct.
    #[must_use]
    pub fn normalized(self, contents: &BatchContents) -> Self {
        let header = BatchHeader {
            max_timestamp: contents.max_timestamp,
            ..self.header
        };
        let has_clean_producer = header.producer.is_some() || self.bytes[43..57] == [0xff; 14];
        if header == self.header && has_clean_producer {
            return self;
        }
        self.with_header(header)
    }

    /// The batch in which all records have this timestamp. The records themselves are not encoded again.
    #[must_use]
    pub fn with_append_time(self, time: Timestamp) -> Self {
        self.with_header(BatchHeader {
            timestamp_type: TimestampType::LogAppend,
            max_timestamp: time,
            ..self.header
        })
    }

    fn with_header(&self, header: BatchHeader) -> Self {
        let mut bytes = BytesMut::from(&self.bytes[..]);
        header.encode_over(&mut bytes);
        Self::from_parts(header, bytes.freeze())
    }

    pub(crate) const fn header(&self) -> &BatchHeader {
        &self.header
    }

    pub(crate) fn offset_of(&self, record: &RawRecord<'_>) -> Offset {
        let delta = u64::try_from(record.offset_delta).unwrap_or_default();
        self.header.base_offset.advance(delta)
    }

    pub(crate) fn record_bytes(&self) -> Result<Bytes, BatchError> {
        self.record_bytes_within(BATCH_DECOMPRESSED_BYTES_MAX)
    }

    /// `None` if the records are large. The size of a compressed batch does not tell, so this is found out by trying.
    fn brief_record_bytes(&self) -> Option<Result<Bytes, BatchError>> {
        let stored_max = match self.header.compression {
            Compression::None => BRIEF_BYTES,
            _ => BRIEF_COMPRESSED_BYTES,
        };
        if self.bytes.len() > stored_max {
            return None;
        }
        let bytes = self.record_bytes_within(BRIEF_BYTES);
        (!matches!(bytes, Err(BatchError::DecompressedTooLarge { .. }))).then_some(bytes)
    }

    fn record_bytes_within(&self, bytes_max: usize) -> Result<Bytes, BatchError> {
        let stored = self.bytes.slice(Self::HEADER_BYTES..);
        match self.header.compression {
            Compression::None => Ok(stored),
            compression => compression
                .decompress_within(&stored, bytes_max)
                .map(Bytes::from),
        }
    }

    /// The record count, after checking that this many records can fit into the given bytes.
    fn record_count_within(&self, bytes: &[u8]) -> Result<usize, BatchError> {
        let record_count = self.header.record_count;
        if record_count as usize > bytes.len() / RawRecord::BYTES_MIN {
            return Err(BatchError::RecordCount {
                record_count: record_count.into(),
            });
        }
        Ok(record_count as usize)
    }

    /// Calls `visit` with every record and its timestamp. Checks that the number of records matches the header,
    /// that they are numbered in order, and that no bytes follow them.
    pub(crate) fn for_each_record<'a>(
        &self,
        bytes: &'a [u8],
        mut visit: impl FnMut(Timestamp, RawRecord<'a>) -> Result<(), RecordError>,
    ) -> Result<(), BatchError> {
        let mut cursor = Cursor::new(bytes);
        let mut header_count = 0;
        // The later records need offsets as well. Without gaps, each record therefore has exactly one possible offset.
        let gap_max = i64::from(self.header.offset_count - self.header.record_count);
        let mut next_delta = 0;
        for position in 0..self.header.record_count {
            let mut visit_next = || {
                let record = RawRecord::decode(&mut cursor)?;
                let delta = i64::from(record.offset_delta);
                if delta < next_delta || delta > i64::from(position) + gap_max {
                    return Err(RecordError::OffsetDelta);
                }
                next_delta = delta + 1;
                header_count += record.headers.count();
                if header_count > BATCH_HEADERS_MAX {
                    return Err(RecordError::HeaderCount);
                }
                visit(self.timestamp_of(&record)?, record)
            };
            visit_next().map_err(|fault| BatchError::Record { position, fault })?;
        }
        if !cursor.is_at_end() {
            return Err(BatchError::TrailingRecordBytes {
                trailing_bytes: cursor.remaining(),
            });
        }
        Ok(())
    }

    fn timestamp_of(&self, record: &RawRecord<'_>) -> Result<Timestamp, RecordError> {
        match self.header.timestamp_type {
            TimestampType::LogAppend => Ok(self.header.max_timestamp),
            TimestampType::Create => self
                .header
                .base_timestamp
                .as_millis()
                .checked_add(record.timestamp_delta)
                .map(Timestamp::from_millis)
                .ok_or(RecordError::Timestamp),
        }
    }
}

impl fmt::Debug for RecordBatch {
    /// Prints only the header and the size: the records can be large and confidential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordBatch")
            .field("header", &self.header)
            .field("bytes", &self.bytes.len())
            .finish()
    }
}
