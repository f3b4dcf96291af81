//! One attempt to send a record.

use crate::history::{
    JobGuard, Nanos, Offset, ProcessNumber, ProducerEpoch, ProducerId, RecordKey, RecordValue,
    Sequence,
};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt<'a> {
    pub(crate) value: RecordValue,
    pub(crate) operation: usize,
    /// Index of the record in its batch.
    pub(crate) nth: usize,
    pub(crate) process: ProcessNumber,
    pub(crate) invoked_at: Nanos,
    pub(crate) fate: Fate,
    pub(crate) stamp: Option<(ProducerId, ProducerEpoch, Sequence)>,
    pub(crate) message_id: Option<&'a str>,
    pub(crate) guard: Option<&'a JobGuard>,
    pub(crate) key: Option<RecordKey>,
}

/// Result that the producer received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Acknowledged {
        at: Nanos,
        offset: Offset,
        is_duplicate: bool,
    },
    /// Another record with the same message ID is stored instead.
    Replaced {
        at: Nanos,
        offset: Offset,
    },
    Failed,
    Unknown,
}

impl Fate {
    /// The offset in the response, and the time of the response. The offset is that of the record, or of the one that
    /// is stored instead.
    pub(crate) const fn responded(self) -> Option<(Nanos, Offset)> {
        match self {
            Self::Acknowledged { at, offset, .. } | Self::Replaced { at, offset } => {
                Some((at, offset))
            }
            Self::Failed | Self::Unknown => None,
        }
    }
}
