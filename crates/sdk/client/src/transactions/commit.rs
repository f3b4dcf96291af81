//! A whole transaction in one call.

use flotilla_protocol::v1;
use flotilla_types::{Offset, PartitionIndex};
use futures::future::BoxFuture;

use super::RESPONSE_TIMEOUT;
use crate::core::{Call, Core, Repeat};
use crate::{ClientError, GroupOffsets, ProducerRecord, Publication, Published};

/// The content of [`Client::commit`](crate::Client::commit).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction {
    /// A new id for each transaction, and the same for all of its attempts. It has the form of a group id.
    pub id: String,
    /// At most 100,000, with 16 MiB in total. Records for the same partition are stored in this order.
    pub records: Vec<ProducerRecord>,
    pub offsets: Option<GroupOffsets>,
}

/// The result of [`Client::commit`](crate::Client::commit).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Committed {
    /// Whether an earlier attempt with this id has committed, possibly one of the client's own retries.
    pub duplicate: bool,
    /// In the order of the transaction. Empty for a duplicate.
    pub records: Vec<Published>,
}

impl Transaction {
    /// An empty transaction.
    pub fn new(id: impl Into<String>) -> Self {
        Self {
            id: id.into(),
            records: Vec::new(),
            offsets: None,
        }
    }

    #[must_use]
    pub fn record(mut self, record: ProducerRecord) -> Self {
        self.records.push(record);
        self
    }

    #[must_use]
    pub fn offsets(mut self, offsets: GroupOffsets) -> Self {
        self.offsets = Some(offsets);
        self
    }
}

pub(crate) fn commit(
    core: &Core,
    transaction: Transaction,
) -> BoxFuture<'_, Result<Committed, ClientError>> {
    Box::pin(async move {
        core.config.check_credentials()?;
        let records = transaction.records.into_iter();
        let records = records.map(|record| v1::AddressedRecord {
            topic: record.topic.to_string(),
            partition: record.partition.map(PartitionIndex::get),
            record: Some(Publication::new(record).into_message()),
        });
        let request = v1::CommitRequest {
            transactional_id: transaction.id,
            records: records.collect(),
            offsets: transaction.offsets.map(GroupOffsets::into_message),
        };
        let call = Call::new(&request);
        // The call has its own copy of the payloads.
        drop(request);
        let response = core
            .call_slow(RESPONSE_TIMEOUT, Repeat::Always, call)
            .await?;
        let records = response.records.iter().map(|record| Published {
            partition: PartitionIndex::new(record.partition),
            offset: Offset::new(record.offset),
            duplicate: false,
        });
        Ok(Committed {
            duplicate: response.duplicate,
            records: records.collect(),
        })
    })
}
