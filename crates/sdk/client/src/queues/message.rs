//! The messages that a worker has received.

use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{Offset, PartitionIndex, Timestamp, TopicName};

use super::{Settlement, SettlementOutcome};
use crate::{ClientError, ConsumerRecord, Header};

/// The result of one call.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Received {
    pub messages: Vec<LeasedMessage>,
    /// How long their leases last, unless they are renewed.
    pub lease: Duration,
    /// Of the settlements in the call, in their order.
    pub outcomes: Vec<SettlementOutcome>,
    /// Why the queue gives out no messages, for example because it is paused. Empty if it does.
    pub detail: String,
}

/// A message that a worker holds. Its methods build the argument of [`Queue::settle`](super::Queue::settle).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LeasedMessage {
    /// Names the lease.
    pub receipt: String,
    /// The same in all attempts, and for no other message.
    pub id: String,
    /// From 1.
    pub attempt: u32,
    /// The message may have crashed a worker, and this is its last attempt. Run it while no other message is leased.
    pub is_alone: bool,
    pub record: ConsumerRecord,
}

impl Received {
    pub(super) fn read(response: v1::ReceiveResponse) -> Result<Self, ClientError> {
        let outcomes = response.outcomes().map(SettlementOutcome::read).collect();
        let messages = response.messages.into_iter().map(LeasedMessage::read);
        Ok(Self {
            messages: messages.collect::<Result<_, _>>()?,
            lease: Duration::from_millis(response.lease_ms.into()),
            outcomes,
            detail: response.detail,
        })
    }
}

impl LeasedMessage {
    pub fn accept(&self) -> Settlement {
        Settlement::accept(&self.receipt)
    }

    pub fn release(&self) -> Settlement {
        Settlement::release(&self.receipt)
    }

    pub fn defer(&self) -> Settlement {
        Settlement::defer(&self.receipt)
    }

    pub fn reject(&self) -> Settlement {
        Settlement::reject(&self.receipt)
    }

    pub fn renew(&self) -> Settlement {
        Settlement::renew(&self.receipt)
    }

    pub(super) fn read(message: v1::LeasedMessage) -> Result<Self, ClientError> {
        let record = ConsumerRecord {
            topic: TopicName::parse(&message.topic).map_err(ApiError::from)?,
            partition: PartitionIndex::new(message.partition),
            offset: Offset::new(message.offset),
            timestamp: Timestamp::from_millis(message.timestamp_ms),
            key: message.key,
            value: message.value,
            headers: message.headers.into_iter().map(Header::from).collect(),
        };
        Ok(Self {
            receipt: message.receipt,
            id: message.id,
            attempt: message.attempt,
            is_alone: message.alone,
            record,
        })
    }
}
