//! Converts fetch responses for clients that cannot read batches with gaps, which compaction leaves, or transactional ones.

use std::collections::VecDeque;

use bytes::Bytes;
use flotilla_batch::{BatchFormat, RecordBatch};
use flotilla_compute::Share;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::Offset;

use super::payload;
use super::plain_responses::take_batch;
use crate::limits::GRPC_RECEIVED_BYTES_DEFAULT;

/// Size from which on a response is full, in bytes. Batches become larger when they are divided.
const FULL_BYTES: usize = GRPC_RECEIVED_BYTES_DEFAULT / 2;

/// Replaces each transactional batch by a plain copy.
pub(super) fn clear_transactional(batches: &mut [Bytes]) -> Result<(), ApiError> {
    for bytes in batches {
        if BatchFormat::peek(bytes).is_some_and(BatchFormat::is_transactional) {
            // The stored checksum is verified first, so that the new one does not hide damage.
            let batch = RecordBatch::parse(bytes.clone())?;
            *bytes = batch.without_transaction().into_bytes();
        }
    }
    Ok(())
}

/// Replaces each batch with gaps by several batches without them. Returns at least one response.
pub(super) async fn divide(
    mut response: v1::FetchResponse,
    share: &Share,
) -> Result<VecDeque<v1::FetchResponse>, ApiError> {
    let mut batches = VecDeque::new();
    while !response.batches.is_empty() {
        let batch = take_batch(&mut response)?;
        if batch.has_gaps() {
            batches.extend(payload::walk(&batch, share, RecordBatch::split_at_gaps).await?);
        } else {
            batches.push_back(batch);
        }
    }
    let mut responses = VecDeque::new();
    loop {
        let mut full = Vec::new();
        let mut bytes = 0;
        while bytes < FULL_BYTES
            && let Some(batch) = batches.pop_front()
        {
            bytes += batch.len();
            full.push(batch.into_bytes());
        }
        let next = batches.front().map(RecordBatch::base_offset);
        let next_offset = next.map_or(response.next_offset, Offset::get);
        responses.push_back(v1::FetchResponse {
            batches: full.into_iter().collect(),
            next_offset,
            ..response.clone()
        });
        if next.is_none() {
            return Ok(responses);
        }
        response.start_offset = next_offset;
    }
}
