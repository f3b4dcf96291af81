//! The progress topic, which is created and deleted together with a connector.

use flotilla_protocol::{ApiError, connector_progress_topic};
use flotilla_state::metadata::{MetadataCommand, MetadataState};
use flotilla_types::WorkName;
use flotilla_types::limits::RECORD_BYTES_MAX;

use super::work_id;
use crate::core::errors;

pub(crate) fn to_create(
    state: &MetadataState,
    name: &WorkName,
    replication_factor: u32,
) -> Result<Vec<MetadataCommand>, ApiError> {
    if state.work().get(&work_id(name.clone())).is_some() {
        // That of a deleted connector is used again.
        return Ok(Vec::new());
    }
    let progress = connector_progress_topic(name);
    if state.topic_named(&progress).is_some() {
        return Err(errors::invalid(format!(
            "topic {progress} exists: delete it, or choose another name"
        )));
    }
    Ok(vec![MetadataCommand::CreateTopic {
        name: progress,
        partitions: 1,
        replication_factor,
        config: vec![
            ("retention_ms".to_owned(), "-1".to_owned()),
            ("max_record_bytes".to_owned(), RECORD_BYTES_MAX.to_string()),
        ],
        is_internal: true,
    }])
}

pub(crate) fn to_delete(state: &MetadataState, name: &WorkName) -> Vec<MetadataCommand> {
    let progress = state.topic_named(&connector_progress_topic(name));
    let internal = progress.filter(|topic| topic.is_internal);
    let delete = internal.map(|topic| MetadataCommand::DeleteTopic {
        name: topic.name.clone(),
    });
    delete.into_iter().collect()
}
