//! The partitions that a read of a whole topic covers.

use flotilla_client::admin::PartitionOffset;
use flotilla_client::internal::note_stale_read;
use flotilla_client::{Admin, ClientError, OffsetSpec, PartitionIndex, StaleReads, TopicName};

/// Like [`Admin::list_offsets`]. If other partitions are read from copies, those without any reachable replica are left out,
/// and the response says so.
pub(super) async fn list_offsets(
    admin: &Admin,
    topic: &TopicName,
    partitions: &[PartitionIndex],
    spec: OffsetSpec,
) -> Result<Vec<PartitionOffset>, ClientError> {
    let mut listed = admin.list_offsets(topic, partitions, spec).await?;
    if StaleReads::so_far().is_none() || listed.iter().all(|one| one.offset.is_err()) {
        return Ok(listed);
    }
    listed.retain(|one| {
        let error = one.offset.as_ref().err();
        let Some(mut missing) = error.and_then(ClientError::missing_majority).cloned() else {
            return true;
        };
        missing.is_incomplete = true;
        note_stale_read(&missing);
        false
    });
    Ok(listed)
}
