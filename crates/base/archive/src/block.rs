//! The blob of an extent. Numbers are big-endian.
//!
//! ```text
//! block = (append time in ms:i64  length:u32  record batch)*
//! ```

use bytes::{Buf, BufMut, Bytes};
use flotilla_batch::RecordBatch;
use flotilla_protocol::v1;
use flotilla_types::Timestamp;

use crate::{ArchiveError, ArchiveStore, Extent, read_blob};

const HEAD_BYTES: usize = 12;

/// A committed batch, byte for byte as its partition has stored it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedBatch {
    pub appended_at: Timestamp,
    pub batch: RecordBatch,
}

impl ArchivedBatch {
    /// Verifies the checksum of the batch.
    pub fn from_message(stored: v1::StoredBatch) -> Result<Self, flotilla_batch::BatchError> {
        let appended_at = Timestamp::from_millis(stored.appended_at_ms);
        Ok(Self {
            appended_at,
            batch: RecordBatch::parse(stored.batch)?,
        })
    }

    pub fn into_message(self) -> v1::StoredBatch {
        v1::StoredBatch {
            appended_at_ms: self.appended_at.as_millis(),
            batch: self.batch.into_bytes(),
        }
    }

    /// The number of records from this offset on. For a compacted batch that begins before it, an upper bound.
    pub fn records_from(&self, offset: u64) -> u64 {
        let offsets = self.batch.end_offset().get().saturating_sub(offset);
        offsets.min(self.batch.record_count().into())
    }
}

pub(crate) fn encode(batches: &[ArchivedBatch]) -> Bytes {
    let mut block =
        Vec::with_capacity(batches.iter().map(|one| HEAD_BYTES + one.batch.len()).sum());
    for ArchivedBatch { appended_at, batch } in batches {
        block.put_i64(appended_at.as_millis());
        block.put_u32(batch.len() as u32);
        block.put_slice(batch.as_bytes());
    }
    block.into()
}

/// The batches of the extent. The block may have others before and after them.
pub(crate) fn decode(
    extent: &Extent,
    mut block: Bytes,
) -> Result<Vec<ArchivedBatch>, ArchiveError> {
    let mut batches = Vec::new();
    while !block.is_empty() {
        let key = extent.blob.as_ref().map_or("", |blob| &blob.key);
        let next = take_batch(&mut block)
            .ok_or_else(|| ArchiveError::damaged(key, "a batch is invalid"))?;
        if next.batch.end_offset().get() > extent.start_offset
            && next.batch.base_offset().get() < extent.end_offset
        {
            batches.push(next);
        }
    }
    Ok(batches)
}

fn take_batch(block: &mut Bytes) -> Option<ArchivedBatch> {
    let appended_at = Timestamp::from_millis(block.try_get_i64().ok()?);
    let length = block.try_get_u32().ok()? as usize;
    let bytes = (length <= block.len()).then(|| block.split_to(length))?;
    Some(ArchivedBatch {
        appended_at,
        batch: RecordBatch::parse_trusted(bytes).ok()?,
    })
}

/// Downloads and verifies an extent that is not a page.
pub async fn read_extent(
    store: &ArchiveStore,
    extent: &Extent,
) -> Result<Vec<ArchivedBatch>, ArchiveError> {
    match &extent.blob {
        Some(blob) => decode(extent, read_blob(store, blob).await?),
        None => Ok(Vec::new()),
    }
}
