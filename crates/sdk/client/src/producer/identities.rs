//! Producer ids and epochs of an idempotent producer: one for the whole producer, and additional ones for
//! partitions that must start over.
//!
//! A producer that writes for a job owner uses the producer id that belongs to the owner's token. A partition
//! accepts it after a fencing call, whose response contains the epoch. Each producer of the owner gets a
//! different epoch, and a new one each time it starts over.

use std::sync::Arc;

use flotilla_protocol::ApiError;
use flotilla_protocol::v1;
use flotilla_types::{
    ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, SourcePosition, TopicName,
};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout_at};

use super::config::ProducerOwner;
use super::window::Identity;
use crate::ClientError;
use crate::core::{Core, Repeat};

pub(super) struct Identities {
    core: Arc<Core>,
    owner: Option<ProducerOwner>,
    first: Mutex<Arc<OnceCell<Identity>>>,
}

impl Identities {
    pub(super) fn new(core: Arc<Core>, owner: Option<ProducerOwner>) -> Self {
        Self {
            core,
            owner,
            first: Mutex::default(),
        }
    }

    /// The identity for a partition's first batch, or for a restart if the partition has already been used.
    pub(super) async fn next(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        has_begun: bool,
        deadline: Instant,
    ) -> Result<Identity, ClientError> {
        match (&self.owner, has_begun) {
            (Some(owner), _) => {
                let fenced = fence(&self.core, owner, topic, partition, deadline).await?;
                Ok(fenced.0)
            }
            (None, false) => self.first(deadline).await,
            (None, true) => self.another(deadline).await,
        }
    }

    /// Partitions that begin from now on share a new identity.
    pub(super) fn renew_first(&self) {
        *self.first.lock() = Arc::default();
    }

    async fn first(&self, deadline: Instant) -> Result<Identity, ClientError> {
        let allocate = || self.another(deadline);
        let shared = Arc::clone(&self.first.lock());
        let first = timeout_at(deadline, shared.get_or_try_init(allocate)).await;
        // The task that sent the request for this partition may have a later deadline.
        let late = |_| {
            ApiError::new(
                ErrorCode::LeaderNotAvailable,
                "cannot get a producer id: no node answers",
            )
        };
        Ok(*first.map_err(late)??)
    }

    async fn another(&self, deadline: Instant) -> Result<Identity, ClientError> {
        allocate(&self.core, deadline).await
    }
}

/// Allocates a new identity.
pub(super) async fn allocate(core: &Core, deadline: Instant) -> Result<Identity, ClientError> {
    let request = v1::AllocateProducerIdRequest {};
    // A retry may allocate an id that is never used, which is harmless.
    let response = core.call_until(deadline, Repeat::Always, request).await?;
    Ok(Identity {
        id: ProducerId::new(response.producer_id),
        epoch: read_epoch(response.producer_epoch)?,
    })
}

/// Fences all earlier owners of the job, so that only this producer can append to the partition. Also returns the latest
/// source position of the job.
pub(super) async fn fence(
    core: &Core,
    owner: &ProducerOwner,
    topic: &TopicName,
    partition: PartitionIndex,
    deadline: Instant,
) -> Result<(Identity, Option<SourcePosition>), ClientError> {
    let request = v1::FenceProducerRequest {
        topic: topic.to_string(),
        partition: partition.get(),
        job: owner.job.to_string(),
        token: owner.token.get(),
        no_forward: false,
        instance: rand::random(),
    };
    // Fencing an instance again has no effect.
    let fenced = core.call_until(deadline, Repeat::Always, request).await?;
    let identity = Identity {
        id: ProducerId::owned(owner.token),
        epoch: read_epoch(fenced.producer_epoch)?,
    };
    let position = fenced.source_position.map(SourcePosition::new).transpose();
    let position =
        position.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
    Ok((identity, position))
}

fn read_epoch(epoch: u32) -> Result<ProducerEpoch, ApiError> {
    let read = u16::try_from(epoch).map(ProducerEpoch::new);
    read.map_err(|_| {
        let message = format!("producer epoch {epoch} is out of range");
        ApiError::new(ErrorCode::Internal, message)
    })
}
