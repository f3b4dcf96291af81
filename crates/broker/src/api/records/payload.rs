//! Converts the payload of a request to a valid batch.
//!
//! Batches are stored as they are received, so invalid ones must be detected here. The checksum proves only
//! that the bytes were transferred correctly. It does not prove that the record count in the header is correct,
//! that the records can be decompressed, or that they are within the size limit. Therefore, all records are
//! read once. The record count is especially important, because it determines the offsets of the following
//! batches: a wrong count would leave a gap that consumers cannot read.
//!
//! Only the leader checks the records. Followers check only the checksums.

use bytes::Bytes;
use flotilla_batch::limits::{BATCH_DECOMPRESSED_BYTES_MAX, BATCH_RECORDS_MAX};
use flotilla_batch::{
    BatchBuilder, BatchContents, BatchError, Compression, Header, Record, RecordBatch,
    TimestampType,
};
use flotilla_compute::{Share, Turn};
use flotilla_config::TopicConfig;
use flotilla_net::memory::budget;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, RefusedRecord, v1};
use flotilla_types::{
    ErrorCode, MessageId, PartitionIndex, SourcePosition, Timestamp, partition_of_key,
};

use super::appending::BatchRules;
use crate::core::compute::failed;

const NO_KEY: &str =
    "a record has no key, but the topic keeps the newest record of each key: give it a key";
/// Approximate overhead of a record in addition to its key, value and headers, in bytes.
const RECORD_OVERHEAD_BYTES: usize = 64;

/// Memory that the payload uses, in bytes.
pub(crate) fn held_bytes(payload: &Payload) -> usize {
    match payload {
        Payload::Batch(bytes) => bytes.len(),
        Payload::Positioned(positioned) => positioned.batch.len(),
        Payload::Records(records) => records
            .records
            .iter()
            .map(|record| RECORD_OVERHEAD_BYTES + record_bytes(record) + id_bytes(record))
            .sum(),
    }
}

/// Chooses the partition if the request names none: by the key or, without a key, by `turn`.
pub(crate) fn choose_partition(
    payload: &Payload,
    partition_count: u32,
    turn: u32,
) -> Result<PartitionIndex, ApiError> {
    let Payload::Records(records) = payload else {
        return Err(invalid("a request with a batch must specify the partition"));
    };
    let mut routes = records.records.iter().map(routed_by);
    let Some(route) = routes.next() else {
        return Err(no_records());
    };
    if routes.any(|other| other != route) {
        return Err(invalid(
            "the request has no partition, but records with different keys or message ids: \
             specify the partition, or send a separate request for each key",
        ));
    }
    Ok(match route {
        Some(key) => partition_of_key(key, partition_count),
        None => PartitionIndex::new(turn % partition_count),
    })
}

/// The value that determines the partition: the key or, without one, the message id. A retry of a record then
/// goes to the partition that knows its message id.
fn routed_by(record: &v1::Record) -> Option<&[u8]> {
    let id = record.message_id.as_ref().map(String::as_bytes);
    record.key.as_deref().or(id)
}

pub(crate) fn read_message_id(id: &str) -> Result<MessageId, ApiError> {
    MessageId::of(id).map_err(|error| invalid(&error.to_string()))
}

/// Creates the batch to append. `now` is the timestamp of records that have none.
pub(crate) async fn to_batch(
    payload: &Payload,
    config: &TopicConfig,
    rules: BatchRules,
    now: Timestamp,
    share: &Share,
) -> Result<RecordBatch, ApiError> {
    match payload {
        Payload::Records(records) => pack(records.records.iter(), config, now),
        Payload::Batch(bytes) => check(bytes.clone(), config, rules, now, share).await,
        Payload::Positioned(positioned) => {
            check(positioned.batch.clone(), config, rules, now, share).await
        }
    }
}

pub(crate) fn pack<'a>(
    records: impl Iterator<Item = &'a v1::Record>,
    config: &TopicConfig,
    now: Timestamp,
) -> Result<RecordBatch, ApiError> {
    let mut builder = BatchBuilder::new(Compression::None);
    let mut is_empty = true;
    let mut keyless = Vec::new();
    for (position, record) in (0..).zip(records) {
        is_empty = false;
        if config.cleanup_policy.compacts() && record.key.is_none() {
            let message = NO_KEY.to_owned();
            keyless.push(RefusedRecord { position, message });
        }
        check_record_bytes(record_bytes(record), config)?;
        let headers: Vec<Header> = record.headers.iter().cloned().map(Header::from).collect();
        let timestamp = record.timestamp_ms.map_or(now, Timestamp::from_millis);
        builder.push(
            timestamp,
            record.key.as_deref(),
            record.value.as_deref(),
            &headers,
        )?;
    }
    if is_empty {
        return Err(no_records());
    }
    if !keyless.is_empty() {
        return Err(invalid(NO_KEY).with_refused_records(keyless));
    }
    Ok(stamp(builder.build(None)?, config, now))
}

async fn check(
    bytes: Bytes,
    config: &TopicConfig,
    rules: BatchRules,
    now: Timestamp,
    share: &Share,
) -> Result<RecordBatch, ApiError> {
    let batch = RecordBatch::parse(bytes)?;
    let contents = verify(&batch, share).await?;
    rules.check_counts(batch.record_count() as usize, contents.most_headers)?;
    if let Some(kafka) = rules.kafka {
        kafka.check_size(batch.len(), &contents, config)?;
        if kafka.may_refuse(&contents, config, now) {
            kafka.check_records(&unpack(batch.clone(), share).await?, config, now)?;
        }
    } else {
        check_record_bytes(contents.largest_record_bytes, config)?;
        if config.cleanup_policy.compacts() && contents.keyless_count > 0 {
            return Err(invalid(NO_KEY));
        }
    }
    Ok(stamp(batch.normalized(&contents), config, now))
}

fn stamp(batch: RecordBatch, config: &TopicConfig, now: Timestamp) -> RecordBatch {
    match config.timestamp_type {
        TimestampType::Create => batch,
        TimestampType::LogAppend => batch.with_append_time(now),
    }
}

async fn verify(batch: &RecordBatch, share: &Share) -> Result<BatchContents, ApiError> {
    match batch.verify_records_briefly() {
        Some(contents) => Ok(contents?),
        None => walk(batch, share, RecordBatch::verify_records).await,
    }
}

/// Decodes all records of a stored batch.
pub(super) async fn unpack(batch: RecordBatch, share: &Share) -> Result<Vec<Record>, ApiError> {
    match batch.records_briefly() {
        Some(records) => Ok(records?),
        None => walk(&batch, share, RecordBatch::records).await,
    }
}

/// Runs a function that reads all records in the background, so that other tasks are not delayed.
pub(super) async fn walk<T: Send + 'static>(
    batch: &RecordBatch,
    share: &Share,
    read: fn(&RecordBatch) -> Result<T, BatchError>,
) -> Result<T, ApiError> {
    let batch = batch.clone();
    // The place comes first: memory that waits for a busy principal would be missing for all others.
    let turn = Turn::take(share).await;
    let memory = match batch.compression() {
        Compression::None => None,
        _ => Some(
            budget()
                .decompression
                .reserve(BATCH_DECOMPRESSED_BYTES_MAX, None)
                .await,
        ),
    };
    let walked = turn.run(move || {
        let _memory = memory;
        read(&batch)
    });
    Ok(walked.await.map_err(failed)??)
}

pub(crate) fn check_record_bytes(bytes: usize, config: &TopicConfig) -> Result<(), ApiError> {
    let bytes_max = config.max_record_bytes;
    if bytes <= bytes_max as usize {
        return Ok(());
    }
    let message = format!(
        "a record has {bytes} bytes, but the topic's limit is {bytes_max}: \
         send smaller records, or increase max_record_bytes of the topic"
    );
    Err(ApiError::new(ErrorCode::BatchTooLarge, message))
}

/// Size of key, value and headers together. The limits on record sizes apply to this value.
pub(crate) fn record_bytes(record: &v1::Record) -> usize {
    let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter();
    let headers: usize = headers
        .map(|header| header.key.len() + len(&header.value))
        .sum();
    len(&record.key) + len(&record.value) + headers
}

fn id_bytes(record: &v1::Record) -> usize {
    record.message_id.as_ref().map_or(0, String::len)
}

/// Checks everything that does not depend on the topic, before the request is processed.
pub(crate) fn validate(payload: &Payload) -> Result<(), ApiError> {
    let records = match payload {
        Payload::Records(records) => records,
        Payload::Batch(_) => return Ok(()),
        Payload::Positioned(positioned) => return read_position(positioned).map(drop),
    };
    if records.records.len() > BATCH_RECORDS_MAX {
        return Err(invalid(&format!(
            "the request has {} records: send at most {BATCH_RECORDS_MAX} at a time",
            records.records.len()
        )));
    }
    let mut ids = records
        .records
        .iter()
        .filter_map(|record| record.message_id.as_deref());
    let checked = ids.try_for_each(MessageId::check);
    checked.map_err(|error| invalid(&error.to_string()))
}

/// The source position of a batch. Only the owner of a job can have one.
pub(super) fn read_position(positioned: &v1::PositionedBatch) -> Result<SourcePosition, ApiError> {
    let position = SourcePosition::new(positioned.position.clone());
    position.map_err(|error| invalid(&error.to_string()))
}

fn no_records() -> ApiError {
    invalid("the request has no records")
}

fn invalid(message: &str) -> ApiError {
    ApiError::new(ErrorCode::InvalidArgument, message)
}

#[cfg(test)]
#[path = "payload_test.rs"]
mod tests;
