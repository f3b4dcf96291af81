//! The encoding of partition commands in a log entry.
//!
//! ```text
//!  0        1      2                10
//!  format   kind   timestamp (BE)   body
//!                                   append, resumed append:
//!                                           the stamped record batch, byte for byte
//!                                   trim:   CBOR {0: log start}
//!                                   close:  nothing
//!                                   set clock back: nothing
//!                                   fence:  CBOR {0: job, 1: token, 2: instance}
//!                                   identified append:
//!                                           window u32, count u32, then of each record that has a
//!                                           message id its position u32 and 16 bytes of id (BE),
//!                                           then the stamped record batch
//!                                   positioned append:
//!                                           length u8 and bytes of the source position, then the
//!                                           stamped record batch
//!                                   transactional append:
//!                                           number u64, 1 if any first sequence is accepted or else
//!                                           0, then the stamped record batch
//!                                   end transaction: CBOR {0: number, 1: producer, 2: epoch, 3: commits}
//!                                   restored append: end of the batch before it u64, then the record batch
//!                                   archive, forget idle: CBOR
//!                                   begin compaction: CBOR {0: clean to}
//!                                   forget message id: CBOR {0: offset}
//!                                   rewrite: run, first offset and end offset u64, number of
//!                                           tombstones u32, then of each batch its time of append i64,
//!                                           the time since which its tombstones are known i64, or the
//!                                           least integer, and the stored record batch
//! ```
//!
//! The batch is at the end of its entry, so that a fetch can return it without a copy.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use flotilla_batch::RecordBatch;
use flotilla_batch::limits::BATCH_RECORDS_MAX;
use flotilla_types::{FencingToken, JobName, MessageId, Offset, SourcePosition, Timestamp};
use minicbor::{Decode, Encode};

use super::transactions::body as transactional;
use super::{
    Append, FirstSequence, IdentifiedAppend, IdentifiedRecord, PartitionCommand, PositionedAppend,
    RestoredAppend, Rewrite, RewrittenBatch, Stamp,
};
use crate::transaction::TransactionNumber;
use crate::{DecodeError, wire};

const FORMAT: u8 = 1;
const KIND_APPEND: u8 = 1;
const KIND_TRIM_TO: u8 = 2;
const KIND_CLOSE_SEGMENT: u8 = 3;
const KIND_FENCE: u8 = 4;
const KIND_IDENTIFIED_APPEND: u8 = 5;
const KIND_SET_CLOCK_BACK: u8 = 6;
const KIND_POSITIONED_APPEND: u8 = 7;
const KIND_BEGIN_COMPACTION: u8 = 8;
const KIND_REWRITE: u8 = 9;
const KIND_RESUMED_APPEND: u8 = 10;
const KIND_FORGET_MESSAGE_ID: u8 = 11;
const KIND_TRANSACTIONAL_APPEND: u8 = 12;
const KIND_END_TRANSACTION: u8 = 13;
const KIND_RESTORED_APPEND: u8 = 14;
const KIND_ARCHIVE: u8 = 15;
const KIND_FORGET_IDLE: u8 = 16;
const ENVELOPE_BYTES: usize = 10;
/// Window and count of an identified append.
const IDS_HEAD_BYTES: usize = 8;
/// Position and id of one record.
const ID_BYTES: usize = 20;
const WHAT: &str = "partition command";
/// Run, offsets and tombstones of a rewrite, and the times of each of its batches.
const REWRITE_HEAD_BYTES: usize = 28;
const REWRITTEN_HEAD_BYTES: usize = 16;

#[derive(Encode, Decode)]
struct FenceBody {
    #[n(0)]
    job: String,
    #[n(1)]
    token: u64,
    #[n(2)]
    instance: u64,
}

#[derive(Encode, Decode)]
struct BeginCompactionBody {
    #[n(0)]
    clean_to: u64,
}

#[derive(Encode, Decode)]
struct TrimToBody {
    #[n(0)]
    log_start: u64,
}

#[derive(Encode, Decode)]
struct ForgetMessageIdBody {
    #[n(0)]
    offset: u64,
}

impl PartitionCommand {
    /// Encodes the payload of the log entry. `timestamp` is the clock of the leader, which goes back only with
    /// `SetClockBack`.
    pub fn encode(&self, timestamp: Timestamp) -> Bytes {
        match self {
            Self::Append(append) => encode_stamped(KIND_APPEND, append, timestamp),
            Self::ResumedAppend(append) => encode_stamped(KIND_RESUMED_APPEND, append, timestamp),
            Self::TrimTo { log_start } => {
                let body = TrimToBody {
                    log_start: log_start.get(),
                };
                encode_cbor(KIND_TRIM_TO, body, timestamp)
            }
            Self::BeginCompaction { clean_to } => {
                let body = BeginCompactionBody {
                    clean_to: clean_to.get(),
                };
                encode_cbor(KIND_BEGIN_COMPACTION, body, timestamp)
            }
            Self::ForgetMessageId { offset } => {
                let offset = offset.get();
                encode_cbor(
                    KIND_FORGET_MESSAGE_ID,
                    ForgetMessageIdBody { offset },
                    timestamp,
                )
            }
            Self::TransactionalAppend(append) => {
                let batch = &append.batch;
                let mut out = transactional_envelope(timestamp, append.number, append.first, batch);
                out.put_slice(batch.as_bytes());
                out.freeze()
            }
            Self::EndTransaction(marker) => {
                let body = transactional::marker_body(marker);
                encode_cbor(KIND_END_TRANSACTION, body, timestamp)
            }
            Self::RestoredAppend(append) => encode_restored(append, timestamp),
            Self::Archive(command) => encode_cbor(KIND_ARCHIVE, command, timestamp),
            Self::ForgetIdle(limits) => encode_cbor(KIND_FORGET_IDLE, limits, timestamp),
            Self::Rewrite(rewrite) => encode_rewrite(rewrite, timestamp),
            Self::CloseSegment => envelope(KIND_CLOSE_SEGMENT, timestamp, 0).freeze(),
            Self::SetClockBack => envelope(KIND_SET_CLOCK_BACK, timestamp, 0).freeze(),
            Self::Fence {
                job,
                token,
                instance,
            } => {
                let body = FenceBody {
                    job: job.to_string(),
                    token: token.get(),
                    instance: *instance,
                };
                encode_cbor(KIND_FENCE, body, timestamp)
            }
            Self::IdentifiedAppend(append) => {
                let batch = append.batch.as_bytes();
                let mut out =
                    identified_envelope(timestamp, append.window_ms, &append.records, batch.len());
                out.put_slice(batch);
                out.freeze()
            }
            Self::PositionedAppend(append) => {
                let batch = append.batch.as_bytes();
                let mut out = positioned_envelope(timestamp, &append.position, batch.len());
                out.put_slice(batch);
                out.freeze()
            }
        }
    }

    /// Decodes the output of `encode` or `encode_append`. The batch shares the memory of `payload`. Its checksum is
    /// not verified, because the frame in the log has its own.
    pub fn decode(payload: &Bytes) -> Result<(Timestamp, Self), DecodeError> {
        let (kind, timestamp) = read_envelope(payload)?;
        let body = payload.slice(ENVELOPE_BYTES..);
        let command = match kind {
            KIND_APPEND => Self::Append(Append {
                batch: RecordBatch::parse_trusted(body)?,
            }),
            KIND_RESUMED_APPEND => Self::ResumedAppend(Append {
                batch: RecordBatch::parse_trusted(body)?,
            }),
            KIND_TRIM_TO => {
                let body: TrimToBody = wire::decode_body(WHAT, &body)?;
                Self::TrimTo {
                    log_start: Offset::new(body.log_start),
                }
            }
            KIND_FENCE => {
                let body: FenceBody = wire::decode_body(WHAT, &body)?;
                let job = JobName::parse(&body.job).map_err(|_| DecodeError::Contradiction {
                    what: WHAT,
                    contradiction: "invalid job name",
                })?;
                Self::Fence {
                    job,
                    token: FencingToken::new(body.token),
                    instance: body.instance,
                }
            }
            KIND_IDENTIFIED_APPEND => Self::IdentifiedAppend(read_identified(body)?),
            KIND_POSITIONED_APPEND => {
                let (position, batch) = split_position(body)?;
                let position = SourcePosition::new(position);
                Self::PositionedAppend(PositionedAppend {
                    batch: RecordBatch::parse_trusted(batch)?,
                    position: position.map_err(|_| DecodeError::Contradiction {
                        what: WHAT,
                        contradiction: "the source position is too long",
                    })?,
                })
            }
            KIND_BEGIN_COMPACTION => {
                let body: BeginCompactionBody = wire::decode_body(WHAT, &body)?;
                Self::BeginCompaction {
                    clean_to: Offset::new(body.clean_to),
                }
            }
            KIND_FORGET_MESSAGE_ID => {
                let body: ForgetMessageIdBody = wire::decode_body(WHAT, &body)?;
                let offset = Offset::new(body.offset);
                Self::ForgetMessageId { offset }
            }
            KIND_TRANSACTIONAL_APPEND => {
                Self::TransactionalAppend(transactional::read_append(body)?)
            }
            KIND_END_TRANSACTION => Self::EndTransaction(transactional::read_marker(&body)?),
            KIND_RESTORED_APPEND => Self::RestoredAppend(RestoredAppend::read(body)?),
            KIND_ARCHIVE => Self::Archive(wire::decode_body(WHAT, &body)?),
            KIND_FORGET_IDLE => Self::ForgetIdle(wire::decode_body(WHAT, &body)?),
            KIND_REWRITE => Self::Rewrite(read_rewrite(body)?),
            KIND_CLOSE_SEGMENT if body.is_empty() => Self::CloseSegment,
            KIND_SET_CLOCK_BACK if body.is_empty() => Self::SetClockBack,
            KIND_CLOSE_SEGMENT | KIND_SET_CLOCK_BACK => {
                return Err(DecodeError::TrailingBytes { what: WHAT });
            }
            found => return Err(DecodeError::UnknownKind { found }),
        };
        Ok((timestamp, command))
    }
}

/// Encodes the payload of an append entry. The batch is copied once, and its offsets are set in the copy.
pub fn encode_append(batch: &RecordBatch, stamp: Stamp) -> Bytes {
    let mut out = envelope(KIND_APPEND, stamp.timestamp, batch.len());
    batch.stamp_into(stamp.base_offset, stamp.leader_epoch, &mut out);
    out.freeze()
}

/// Like `encode_append`, for a batch that may continue the sequence of a forgotten producer.
pub fn encode_resumed_append(batch: &RecordBatch, stamp: Stamp) -> Bytes {
    let mut out = envelope(KIND_RESUMED_APPEND, stamp.timestamp, batch.len());
    batch.stamp_into(stamp.base_offset, stamp.leader_epoch, &mut out);
    out.freeze()
}

/// Like `encode_append`, for records with message IDs, which are remembered for `window_ms`.
pub fn encode_identified_append(
    batch: &RecordBatch,
    stamp: Stamp,
    window_ms: u32,
    records: &[IdentifiedRecord],
) -> Bytes {
    let mut out = identified_envelope(stamp.timestamp, window_ms, records, batch.len());
    batch.stamp_into(stamp.base_offset, stamp.leader_epoch, &mut out);
    out.freeze()
}

/// Like `encode_append`, for a batch with a source position.
pub fn encode_positioned_append(
    batch: &RecordBatch,
    stamp: Stamp,
    position: &SourcePosition,
) -> Bytes {
    let mut out = positioned_envelope(stamp.timestamp, position, batch.len());
    batch.stamp_into(stamp.base_offset, stamp.leader_epoch, &mut out);
    out.freeze()
}

/// Like `encode_append`, for a transactional batch.
pub fn encode_transactional_append(
    batch: &RecordBatch,
    stamp: Stamp,
    number: TransactionNumber,
    first: FirstSequence,
) -> Bytes {
    let mut out = transactional_envelope(stamp.timestamp, number, first, batch);
    batch.stamp_into(stamp.base_offset, stamp.leader_epoch, &mut out);
    out.freeze()
}

/// The record batch in the payload of an entry, or `None` if the entry contains another command.
pub fn batch_bytes(entry_payload: &Bytes) -> Option<Bytes> {
    let (kind, _) = read_envelope(entry_payload).ok()?;
    match kind {
        KIND_APPEND | KIND_RESUMED_APPEND => Some(entry_payload.slice(ENVELOPE_BYTES..)),
        KIND_IDENTIFIED_APPEND => {
            let mut body = entry_payload.slice(ENVELOPE_BYTES..);
            let ids = read_ids_head(&mut body).ok()?.1 * ID_BYTES;
            (ids <= body.len()).then(|| body.slice(ids..))
        }
        KIND_POSITIONED_APPEND => {
            let body = entry_payload.slice(ENVELOPE_BYTES..);
            split_position(body).ok().map(|(_, batch)| batch)
        }
        KIND_TRANSACTIONAL_APPEND => {
            let start = ENVELOPE_BYTES + transactional::HEAD_BYTES;
            (start <= entry_payload.len()).then(|| entry_payload.slice(start..))
        }
        KIND_RESTORED_APPEND => {
            let start = ENVELOPE_BYTES + RestoredAppend::HEAD_BYTES;
            (start <= entry_payload.len()).then(|| entry_payload.slice(start..))
        }
        _ => None,
    }
}

/// The batches that compaction has left in an entry, or `None` if the entry contains another command.
pub fn rewritten_batches(payload: &Bytes) -> Result<Option<Vec<RewrittenBatch>>, DecodeError> {
    match read_envelope(payload) {
        Ok((KIND_REWRITE, _)) => {
            let rewrite = read_rewrite(payload.slice(ENVELOPE_BYTES..))?;
            Ok(Some(rewrite.batches))
        }
        _ => Ok(None),
    }
}

/// When the leader proposed the entry. For accepted appends, this time never decreases from entry to entry, unless the
/// clock was set back in between, and it is never later than the append time in the index row of the entry.
pub fn append_time(entry_payload: &[u8]) -> Option<Timestamp> {
    read_envelope(entry_payload).ok().map(|(_, time)| time)
}

fn encode_cbor(kind: u8, body: impl Encode<()>, timestamp: Timestamp) -> Bytes {
    let body = minicbor::to_vec(body).expect("invariant: a vector takes every byte");
    let mut out = envelope(kind, timestamp, body.len());
    out.put_slice(&body);
    out.freeze()
}

fn encode_stamped(kind: u8, append: &Append, timestamp: Timestamp) -> Bytes {
    let batch = append.batch.as_bytes();
    let mut out = envelope(kind, timestamp, batch.len());
    out.put_slice(batch);
    out.freeze()
}

fn encode_restored(append: &RestoredAppend, timestamp: Timestamp) -> Bytes {
    let body_bytes = RestoredAppend::HEAD_BYTES + append.batch.len();
    let mut out = envelope(KIND_RESTORED_APPEND, timestamp, body_bytes);
    out.put_u64(append.from.get());
    out.put_slice(append.batch.as_bytes());
    out.freeze()
}

fn identified_envelope(
    timestamp: Timestamp,
    window_ms: u32,
    records: &[IdentifiedRecord],
    batch_bytes: usize,
) -> BytesMut {
    let body_bytes = IDS_HEAD_BYTES + records.len() * ID_BYTES + batch_bytes;
    let mut out = envelope(KIND_IDENTIFIED_APPEND, timestamp, body_bytes);
    out.put_u32(window_ms);
    out.put_u32(records.len() as u32);
    for record in records {
        out.put_u32(record.position);
        out.put_slice(&record.id.to_bytes());
    }
    out
}

fn positioned_envelope(
    timestamp: Timestamp,
    position: &SourcePosition,
    batch_bytes: usize,
) -> BytesMut {
    let position = position.as_bytes();
    let body_bytes = 1 + position.len() + batch_bytes;
    let mut out = envelope(KIND_POSITIONED_APPEND, timestamp, body_bytes);
    out.put_u8(position.len() as u8);
    out.put_slice(position);
    out
}

fn transactional_envelope(
    timestamp: Timestamp,
    number: TransactionNumber,
    first: FirstSequence,
    batch: &RecordBatch,
) -> BytesMut {
    let body_bytes = transactional::HEAD_BYTES + batch.len();
    let mut out = envelope(KIND_TRANSACTIONAL_APPEND, timestamp, body_bytes);
    transactional::put_head(number, first, &mut out);
    out
}

/// The source position and the batch in the body of a positioned append.
fn split_position(mut body: Bytes) -> Result<(Bytes, Bytes), DecodeError> {
    let truncated = DecodeError::Truncated { what: WHAT };
    let Ok(length) = body.try_get_u8() else {
        return Err(truncated);
    };
    if body.len() < length.into() {
        return Err(truncated);
    }
    let position = body.split_to(length.into());
    Ok((position, body))
}

/// The time window and the number of message IDs.
fn read_ids_head(body: &mut Bytes) -> Result<(u32, usize), DecodeError> {
    let truncated = |_| DecodeError::Truncated { what: WHAT };
    let window_ms = body.try_get_u32().map_err(truncated)?;
    let count = body.try_get_u32().map_err(truncated)? as usize;
    if count > BATCH_RECORDS_MAX {
        return Err(DecodeError::Contradiction {
            what: WHAT,
            contradiction: "it has more message IDs than the maximum number of records in a batch",
        });
    }
    Ok((window_ms, count))
}

fn read_identified(mut body: Bytes) -> Result<IdentifiedAppend, DecodeError> {
    let (window_ms, count) = read_ids_head(&mut body)?;
    if body.len() < count * ID_BYTES {
        return Err(DecodeError::Truncated { what: WHAT });
    }
    let mut records = Vec::with_capacity(count);
    for _ in 0..count {
        let position = body.get_u32();
        let mut id = [0; 16];
        body.copy_to_slice(&mut id);
        let id = MessageId::from_bytes(id);
        records.push(IdentifiedRecord { position, id });
    }
    let batch = RecordBatch::parse_trusted(body)?;
    let has_place = |record: &IdentifiedRecord| record.position < batch.record_count();
    if !records.iter().all(has_place) {
        return Err(DecodeError::Contradiction {
            what: WHAT,
            contradiction: "a message ID refers to a missing record",
        });
    }
    Ok(IdentifiedAppend {
        batch,
        window_ms,
        records,
    })
}

fn encode_rewrite(rewrite: &Rewrite, timestamp: Timestamp) -> Bytes {
    let mut out = envelope(KIND_REWRITE, timestamp, rewrite_bytes(rewrite));
    put_rewrite(rewrite, &mut out);
    out.freeze()
}

fn envelope(kind: u8, timestamp: Timestamp, body_bytes: usize) -> BytesMut {
    let mut out = BytesMut::with_capacity(ENVELOPE_BYTES + body_bytes);
    out.put_u8(FORMAT);
    out.put_u8(kind);
    out.put_i64(timestamp.as_millis());
    out
}

fn read_envelope(payload: &[u8]) -> Result<(u8, Timestamp), DecodeError> {
    let truncated = DecodeError::Truncated { what: WHAT };
    let envelope: &[u8; ENVELOPE_BYTES] = payload.first_chunk().ok_or(truncated)?;
    let [format, kind, timestamp @ ..] = *envelope;
    if format != FORMAT {
        return Err(DecodeError::UnknownFormat {
            what: WHAT,
            found: format,
        });
    }
    Ok((kind, Timestamp::from_millis(i64::from_be_bytes(timestamp))))
}

fn rewrite_bytes(rewrite: &Rewrite) -> usize {
    let batches = rewrite.batches.iter();
    let batch_bytes: usize = batches
        .map(|rewritten| REWRITTEN_HEAD_BYTES + rewritten.batch.len())
        .sum();
    REWRITE_HEAD_BYTES + batch_bytes
}

fn put_rewrite(rewrite: &Rewrite, out: &mut BytesMut) {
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

fn read_rewrite(mut body: Bytes) -> Result<Rewrite, DecodeError> {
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
