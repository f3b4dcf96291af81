//! The records of a request before their validation, and the error that names the invalid ones.

use std::sync::Arc;

use flotilla_batch::{Compression, Header, Record, RecordBatch};
use flotilla_protocol::{ApiError, RefusedRecord, v1};
use flotilla_types::{ErrorCode, Offset, Timestamp};

use super::payload::record_bytes;

/// Longest list of the refused records of a request, in bytes of its messages.
const REFUSED_BYTES_MAX: usize = 256 << 10;

#[derive(Clone)]
pub(super) enum Unvalidated {
    Batch(RecordBatch),
    Plain(Arc<[v1::Record]>),
}

/// The invalid records of a request.
pub(super) struct Refusals {
    record_count: usize,
    /// Describes the first one.
    message: Option<String>,
    refused: Vec<RefusedRecord>,
    bytes: usize,
}

impl Unvalidated {
    pub(super) fn bytes(&self) -> usize {
        match self {
            // The size is unknown until the batch is decompressed.
            Self::Batch(batch) if batch.compression() != Compression::None => usize::MAX,
            Self::Batch(batch) => batch.len(),
            Self::Plain(records) => records.iter().map(record_bytes).sum(),
        }
    }

    pub(super) fn records(&self) -> Result<Vec<Record>, ApiError> {
        match self {
            Self::Batch(batch) => Ok(batch.records()?),
            Self::Plain(records) => Ok(records.iter().map(unplaced).collect()),
        }
    }
}

impl Refusals {
    pub(super) fn new(record_count: usize) -> Self {
        Self {
            record_count,
            message: None,
            refused: Vec::new(),
            bytes: 0,
        }
    }

    /// `predicate` continues a sentence that begins with "the record".
    pub(super) fn add(&mut self, position: u32, predicate: &str) {
        let message = format!("the record {predicate}");
        if self.record_count == 1 {
            self.message = Some(message);
            return;
        }
        self.message
            .get_or_insert_with(|| format!("record {position} {predicate}"));
        self.bytes += message.len();
        self.refused.push(RefusedRecord { position, message });
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes > REFUSED_BYTES_MAX
    }

    pub(super) fn into_result(self) -> Result<(), ApiError> {
        let Some(message) = self.message else {
            return Ok(());
        };
        Err(ApiError::new(ErrorCode::RecordInvalid, message).with_refused_records(self.refused))
    }
}

/// A record without its offset and its timestamp.
fn unplaced(record: &v1::Record) -> Record {
    let headers = record.headers.iter().map(|header| Header {
        key: header.key.clone(),
        value: header.value.clone(),
    });
    Record {
        offset: Offset::new(0),
        timestamp: Timestamp::from_millis(0),
        key: record.key.clone(),
        value: record.value.clone(),
        headers: headers.collect(),
    }
}
