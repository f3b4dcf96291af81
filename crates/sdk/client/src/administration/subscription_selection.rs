//! What has become of the messages of a subscription, and where its filter has failed.

use flotilla_protocol::v1;
use flotilla_types::{SchemaId, Timestamp};

use crate::{Offset, PartitionIndex};

/// What the filter and the decoding of a subscription have done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SelectionStatus {
    /// `None` while no node reports them.
    pub totals: Option<MessageTotals>,
    /// The latest failure of the present filter.
    pub filter_failure: Option<FilterFailure>,
    /// Number of keys that begin like encoded ones, but were passed on unchanged, since the node took over.
    pub undecoded_keys: u64,
    /// The schemas of the values that were decoded last.
    pub schema_ids: Vec<SchemaId>,
}

/// The finished messages of the topic. The numbers hold when another node takes over. Redrives do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MessageTotals {
    pub delivered: u64,
    /// The filter was false.
    pub filtered: u64,
    /// The filter has failed, and the message was skipped.
    pub undecided: u64,
    pub dead_lettered: u64,
}

/// A message for which the filter was neither true nor false.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FilterFailure {
    pub partition: PartitionIndex,
    pub offset: Offset,
    /// Whether the position is in the dead-letter topic.
    pub is_redriven: bool,
    pub at: Timestamp,
    /// Shown only to callers that may consume the topic.
    pub error: String,
}

impl SelectionStatus {
    pub(super) fn read(state: &v1::SubscriptionState) -> Self {
        Self {
            totals: state.totals.map(|totals| MessageTotals {
                delivered: totals.delivered,
                filtered: totals.filtered,
                undecided: totals.undecided,
                dead_lettered: totals.dead_lettered,
            }),
            filter_failure: state.filter_failure.as_ref().map(|failure| FilterFailure {
                partition: PartitionIndex::new(failure.partition),
                offset: Offset::new(failure.offset),
                is_redriven: failure.redriven,
                at: Timestamp::from_millis(failure.at_ms),
                error: failure.error.clone(),
            }),
            undecoded_keys: state.undecoded_keys,
            schema_ids: state
                .schema_ids
                .iter()
                .copied()
                .map(SchemaId::new)
                .collect(),
        }
    }
}
