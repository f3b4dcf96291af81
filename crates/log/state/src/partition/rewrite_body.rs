//! The body of the command with which compaction appends what it has left.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use flotilla_batch::RecordBatch;
use flotilla_types::{Offset, Timestamp};

use super::{Rewrite, RewrittenBatch};
use crate::DecodeError;

const WHAT: &str = "partition command";
/// Run, offsets and tombstones of a rewrite, and the times of each of its batches.
const REWRITE_HEAD_BYTES: usize = 28;
const REWRITTEN_HEAD_BYTES: usize = 16;

pub(super) fn rewrite_bytes(rewrite: &Rewrite) -> usize {
    let batches = rewrite.batches.iter();
    let batch_bytes: usize = batches
        .map(|rewritten| REWRITTEN_HEAD_BYTES + rewritten.batch.len())
        .sum();
    REWRITE_HEAD_BYTES + batch_bytes
}

pub(super) fn put_rewrite(rewrite: &Rewrite, out: &mut BytesMut) {
    out.put_u64(rewrite.run);
    out.put_u64(rewrite.from.get());
    out.put_u64(rewrite.to.get());
    out.put_u32(rewrite.tombstone_count);
    for rewritten in &rewrite.batches {
        let settled_at = rewritten.settled_at.map(Timestamp::as_millis);
        out.put_i64(rewritten.appended_at.as_millis());
        out.put_i64(settled_at.unwrap_or(i64::MIN));
        out.put_slice(rewritten.batch.as_bytes());
    }
}

pub(super) fn read_rewrite(mut body: Bytes) -> Result<Rewrite, DecodeError> {
    let truncated = || DecodeError::Truncated { what: WHAT };
    if body.len() < REWRITE_HEAD_BYTES {
        return Err(truncated());
    }
    let mut rewrite = Rewrite {
        run: body.get_u64(),
        from: Offset::new(body.get_u64()),
        to: Offset::new(body.get_u64()),
        tombstone_count: body.get_u32(),
        batches: Vec::new(),
    };
    while !body.is_empty() {
        if body.len() < REWRITTEN_HEAD_BYTES {
            return Err(truncated());
        }
        let appended_at = Timestamp::from_millis(body.get_i64());
        let settled_at = Some(body.get_i64()).filter(|time| *time != i64::MIN);
        let head = body.first_chunk().ok_or_else(truncated)?;
        let batch_bytes = RecordBatch::declared_bytes(head)?;
        if body.len() < batch_bytes {
            return Err(truncated());
        }
        rewrite.batches.push(RewrittenBatch {
            appended_at,
            settled_at: settled_at.map(Timestamp::from_millis),
            batch: RecordBatch::parse_trusted(body.split_to(batch_bytes))?,
        });
    }
    Ok(rewrite)
}
