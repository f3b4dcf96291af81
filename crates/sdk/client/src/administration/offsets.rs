//! Looks up the offsets of the start or the end of a log, or of a timestamp.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_types::{Offset, PartitionIndex, TopicName};

use super::Admin;
use crate::ClientError;
use crate::core::Repeat;

/// How long a node may take. It waits 5 seconds for partitions without a leader.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);

/// The result of [`Admin::list_offsets`] for one partition.
#[derive(Clone, Debug)]
pub struct PartitionOffset {
    pub partition: PartitionIndex,
    pub offset: Result<Offset, ClientError>,
}

/// A deletion of records that exceed `retention_bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SizeDeletion {
    /// It waits until subscriptions have delivered or saved their messages.
    WhenSaved,
    /// It comes soon, because the partition is much larger.
    InAnyCase,
}

impl Admin {
    /// Resolves `spec` to an offset in each of the given partitions, or in all partitions if none is given.
    /// Each partition has its own outcome.
    pub async fn list_offsets(
        &self,
        topic: &TopicName,
        partitions: &[PartitionIndex],
        spec: OffsetSpec,
    ) -> Result<Vec<PartitionOffset>, ClientError> {
        let request = v1::ListOffsetsRequest {
            topic: topic.to_string(),
            partitions: partitions.iter().map(|index| index.get()).collect(),
            spec: Some(spec.into()),
            ..v1::ListOffsetsRequest::default()
        };
        let offsets = self.ask_for_offsets(request).await?;
        Ok(offsets.into_iter().map(read_offset).collect())
    }

    /// Like [`list_offsets`](Self::list_offsets) for all partitions, without waiting for those that have no leader at
    /// present.
    pub async fn list_available_offsets(
        &self,
        topic: &TopicName,
        spec: OffsetSpec,
    ) -> Result<Vec<PartitionOffset>, ClientError> {
        let request = v1::ListOffsetsRequest {
            topic: topic.to_string(),
            spec: Some(spec.into()),
            available_only: true,
            ..v1::ListOffsetsRequest::default()
        };
        let offsets = self.ask_for_offsets(request).await?;
        Ok(offsets.into_iter().map(read_offset).collect())
    }

    /// The log start offsets after the next deletion by `retention_bytes`, for the partitions that are larger than that.
    /// Partitions without a leader are left out.
    pub async fn list_offsets_after_deletion(
        &self,
        topic: &TopicName,
        deletion: SizeDeletion,
    ) -> Result<BTreeMap<PartitionIndex, Offset>, ClientError> {
        let request = v1::ListOffsetsRequest {
            topic: topic.to_string(),
            spec: Some(OffsetSpec::Earliest.into()),
            after_deletion: true,
            without_waiting: deletion == SizeDeletion::InAnyCase,
            available_only: true,
            ..v1::ListOffsetsRequest::default()
        };
        let offsets = self.ask_for_offsets(request).await?.into_iter();
        let offsets = offsets.filter_map(|listed| {
            Some((
                PartitionIndex::new(listed.partition),
                Offset::new(listed.offset?),
            ))
        });
        Ok(offsets.collect())
    }

    async fn ask_for_offsets(
        &self,
        mut request: v1::ListOffsetsRequest,
    ) -> Result<Vec<v1::PartitionOffset>, ClientError> {
        request.isolation = self.core.isolation.into();
        let response = self
            .core
            .call_slow(RESPONSE_TIMEOUT, Repeat::ReadOnly, request)
            .await?;
        Ok(response.offsets)
    }
}

fn read_offset(response: v1::PartitionOffset) -> PartitionOffset {
    let offset = match (response.error, response.offset) {
        (Some(error), _) => Err(ApiError::from(error).into()),
        (None, Some(offset)) => Ok(Offset::new(offset)),
        (None, None) => Err(ClientError::missing("an offset")),
    };
    PartitionOffset {
        partition: PartitionIndex::new(response.partition),
        offset,
    }
}
