//! Finds the oldest record that a consumer has not read.

use flotilla_protocol::{OffsetSpec, v1};
use flotilla_types::{ErrorCode, Offset, PartitionIndex, Timestamp, TopicName};

use super::Admin;
use crate::core::Repeat;
use crate::fetch::fetch;
use crate::{ClientError, FetchOptions};

/// The result of [`Admin::first_record`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FirstRecord {
    pub offset: Offset,
    /// By the clock of the cluster. Nodes of an earlier release tell only the timestamp of the record.
    pub appended_at: Timestamp,
}

impl Admin {
    /// The first record that can still be read from `offset` on. `None` if there is none.
    pub async fn first_record(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        offset: Offset,
    ) -> Result<Option<FirstRecord>, ClientError> {
        let request = v1::FindRecordRequest {
            topic: topic.to_string(),
            partition: partition.get(),
            offset: offset.get(),
            lists_append_times: false,
        };
        match self.core.call(Repeat::ReadOnly, request).await {
            Ok(response) => Ok(response.record.map(|record| FirstRecord {
                offset: Offset::new(record.offset),
                appended_at: Timestamp::from_millis(record.append_time_ms),
            })),
            // A node of an earlier release does not know the call.
            Err(error) if error.code() == ErrorCode::InvalidArgument => {
                let options = FetchOptions {
                    records_max: 1,
                    bytes_max: 1,
                    ..FetchOptions::new(topic.clone(), partition, OffsetSpec::Offset(offset))
                };
                let fetched = fetch(&self.core, options).await?;
                Ok(fetched.records.first().map(|record| FirstRecord {
                    offset: record.offset,
                    appended_at: record.timestamp,
                }))
            }
            Err(error) => Err(error),
        }
    }
}
