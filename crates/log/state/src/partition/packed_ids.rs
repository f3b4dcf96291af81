//! Message IDs in rows and images, from format level 4 on.
//!
//! A sequence of CBOR values, three for each ID: its bytes, and the differences of its offset and of its append time to those
//! of the previous ID. Most IDs take 19 bytes.

use flotilla_types::{MessageId, Offset, Timestamp};
use minicbor::bytes::ByteArray;
use minicbor::{Decoder, Encoder};

use super::message_ids::{MessageIds, Remembered};
use crate::{DecodeError, wire};

const WHAT: &str = "message IDs";

pub(super) fn encode(ids: impl Iterator<Item = (MessageId, Remembered)>) -> Vec<u8> {
    let mut encoder = Encoder::new(Vec::new());
    let mut offset = 0;
    let mut time_ms = 0;
    for (id, record) in ids {
        encoder
            .bytes(&id.to_bytes())
            .and_then(|out| out.u64(record.offset.get().wrapping_sub(offset)))
            .and_then(|out| out.i64(record.appended_at.as_millis().wrapping_sub(time_ms)))
            .expect("invariant: writing to a vector cannot fail");
        offset = record.offset.get();
        time_ms = record.appended_at.as_millis();
    }
    encoder.into_writer()
}

/// Adds the IDs to those of a partition that ends at `end`.
pub(super) fn decode(bytes: &[u8], end: Offset, ids: &mut MessageIds) -> Result<(), DecodeError> {
    let malformed = |source| DecodeError::Structure { what: WHAT, source };
    let mut decoder = Decoder::new(bytes);
    let mut offset = 0_u64;
    let mut time_ms = 0_i64;
    while decoder.position() < bytes.len() {
        let id: ByteArray<16> = decoder.decode().map_err(malformed)?;
        offset = offset.wrapping_add(decoder.u64().map_err(malformed)?);
        time_ms = time_ms.wrapping_add(decoder.i64().map_err(malformed)?);
        wire::ensure(
            WHAT,
            offset < end.get(),
            "a message ID exceeds the log end offset",
        )?;
        let record = Remembered {
            offset: Offset::new(offset),
            appended_at: Timestamp::from_millis(time_ms),
        };
        ids.remember(MessageId::from_bytes(id.into()), record);
    }
    Ok(())
}
