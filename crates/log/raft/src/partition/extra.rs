//! The kinds of log entries that append a batch.

use bytes::Bytes;
use flotilla_batch::RecordBatch;
use flotilla_state::partition::{
    FirstSequence, IdentifiedRecord, Stamp, encode_append, encode_identified_append,
    encode_positioned_append, encode_resumed_append, encode_transactional_append,
};
use flotilla_state::transaction::TransactionNumber;
use flotilla_types::SourcePosition;

/// What is stored in the same entry as a batch.
#[derive(Clone, Copy)]
pub(super) enum Extra<'a> {
    None,
    /// Message IDs, and for how many milliseconds they are remembered.
    Ids(u32, &'a [IdentifiedRecord]),
    Position(&'a SourcePosition),
    /// That the producer may start at any sequence.
    Resumed,
    /// The transaction of the batch, and the sequences at which its producer may start.
    Transaction(TransactionNumber, FirstSequence),
}

impl Extra<'_> {
    /// The payload of the entry.
    pub(super) fn encode(self, batch: &RecordBatch, stamp: Stamp) -> Bytes {
        match self {
            Self::None => encode_append(batch, stamp),
            Self::Resumed => encode_resumed_append(batch, stamp),
            Self::Transaction(number, first) => {
                encode_transactional_append(batch, stamp, number, first)
            }
            Self::Ids(window_ms, records) => {
                encode_identified_append(batch, stamp, window_ms, records)
            }
            Self::Position(position) => encode_positioned_append(batch, stamp, position),
        }
    }
}
