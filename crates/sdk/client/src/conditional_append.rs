//! Appends records only if their partition ends at an expected offset.

use flotilla_protocol::ApiError;
use flotilla_types::{ErrorCode, Offset, PartitionIndex};
use futures::future::BoxFuture;

use crate::core::Core;
use crate::publish::send;
use crate::{ClientError, PartitionName, ProducerRecord, Publication, Published};

pub(crate) fn append_at(
    core: &Core,
    expected: Offset,
    records: Vec<ProducerRecord>,
) -> BoxFuture<'_, Result<Vec<Published>, ClientError>> {
    Box::pin(async move {
        core.config.check_credentials()?;
        let PartitionName { topic, partition } = common_partition(core, &records).await?;
        let count = records.len() as u64;
        let publications = records.into_iter().map(Publication::new).collect();
        let response = send(core, &topic, partition, publications, Some(expected)).await?;
        if response.base_offset != expected.get() {
            let message = format!(
                "a node of an earlier release has ignored the expected offset, and has stored the records at offset {}: \
             upgrade all nodes",
                response.base_offset
            );
            return Err(ApiError::new(ErrorCode::Internal, message).into());
        }
        let published = (0..count).map(|position| Published {
            partition,
            offset: expected.advance(position),
            duplicate: false,
        });
        Ok(published.collect())
    })
}

async fn common_partition(
    core: &Core,
    records: &[ProducerRecord],
) -> Result<PartitionName, ClientError> {
    let Some(first) = records.first() else {
        return Err(ClientError::invalid("a conditional append needs a record"));
    };
    let topic = &first.topic;
    let deadline = core.deadline();
    let view = core.metadata.topic_with(topic, first.partition, deadline);
    let view = view.await?;
    let only = (view.partition_count() == 1).then_some(PartitionIndex::new(0));
    let partition = view.place(topic, first.partition, first.key.as_deref())?;
    let Some(partition) = partition.or(only) else {
        return Err(ClientError::invalid(format!(
            "topic {topic} has several partitions: a conditional append needs a partition or a key"
        )));
    };
    for record in records {
        let placed = view.place(topic, record.partition, record.key.as_deref())?;
        if record.topic != *topic || placed.or(only) != Some(partition) {
            return Err(ClientError::invalid(
                "all records of a conditional append must belong to the same partition",
            ));
        }
    }
    Ok(PartitionName::new(topic.clone(), partition))
}
