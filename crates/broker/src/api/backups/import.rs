//! Begins a restore whose records come from another broker. The node makes the metadata that a backup would have.

use std::sync::Arc;

use flotilla_protocol::limits::IMAGE_PART_BYTES_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::ImagePart;
use flotilla_state::metadata::{
    ArchiveInfo, MetadataCommand, MetadataOutcome, MetadataState, RestoreCommand, RestorePlan,
    RestoreScope, RestoreSource, RestoredTopic,
};
use flotilla_types::ErrorCode;

use super::BackupService;
use super::restore::{IMPORT_POINT_ID, propose, require_restore};
use super::staying::require_room;
use crate::api::topics::TopicService;
use crate::core::call::LocalCall;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, standing};

const ROOM_ADVICE: &str = "enlarge the disks, or import fewer topics";

impl LocalCall for v1::BeginImportRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        Box::pin(begin_import(&service.node, &self)).await
    }
}

async fn begin_import(
    node: &Arc<Node>,
    request: &v1::BeginImportRequest,
) -> Result<v1::BeginImportResponse, ApiError> {
    let id = request.restore_id;
    if request.topics.is_empty() {
        return Err(errors::invalid("an import needs at least one topic"));
    }
    node.require_level(ArchiveInfo::LEVEL, "an import").await?;
    node.catch_up().await?;
    let state = node.state();
    standing::admit_write(&state)?;
    node.refuse_on_standby()?;
    match state.unfinished_restore() {
        Some(restore) if restore.id() != id => {
            return Err(ApiError::new(
                ErrorCode::VersionConflict,
                "another restore or import is unfinished: finish it, or delete its copy with `flotilla restore --cancel`",
            ));
        }
        Some(restore) if restore.plan().is_some() => return describe(&state, request),
        Some(_) | None => {}
    }

    let saved = saved_metadata(node, request).await?;
    let plan = plan(node, request, &saved);
    let replica_bytes = request
        .topics
        .iter()
        .zip(&plan.topics)
        .map(|(topic, planned)| {
            topic
                .bytes
                .saturating_mul(planned.replication_factor.into())
        });
    require_room(
        node,
        replica_bytes.fold(0, u64::saturating_add),
        ROOM_ADVICE,
    )?;

    let mut commands = load_commands(id, &saved.encode());
    commands.push(RestoreCommand::Begin(id, plan));
    let mut after = MetadataState::clone(&state);
    for command in &commands {
        apply(&mut after, &MetadataCommand::Restore(command.clone()))?;
    }
    if !request.dry_run {
        for command in commands {
            propose(node, command).await?;
        }
    }
    describe(&after, request)
}

/// A state that has only the requested topics.
async fn saved_metadata(
    node: &Arc<Node>,
    request: &v1::BeginImportRequest,
) -> Result<MetadataState, ApiError> {
    let topics = TopicService::new(Arc::clone(node));
    let mut saved = node.state().with_only_nodes();
    for topic in &request.topics {
        let creation = v1::CreateTopicRequest {
            name: topic.name.clone(),
            partitions: Some(topic.partitions),
            replication_factor: request.replication_factor,
            config: topic.config.clone(),
        };
        let checked = topics.checked_creation(creation).await;
        let added = checked.and_then(|command| apply(&mut saved, &command));
        added.map_err(|error| {
            ApiError::new(
                error.code,
                format!("topic {}: {}", topic.name, error.message),
            )
        })?;
    }
    Ok(saved)
}

fn plan(node: &Node, request: &v1::BeginImportRequest, saved: &MetadataState) -> RestorePlan {
    let mut topics: Vec<_> = saved
        .topics()
        .map(|topic| RestoredTopic {
            id: topic.id.get(),
            name: topic.name.to_string(),
            replication_factor: topic.replication_factor,
            ends: vec![0; topic.partitions.len()],
            has_offsets: false,
        })
        .collect();
    // The ids follow the order of the request.
    topics.sort_by_key(|topic| topic.id);
    RestorePlan {
        scope: RestoreScope::Topics,
        topics,
        keeps_expired: false,
        began_at_ms: node.now().as_millis(),
        pauses: Default::default(),
        source: Some(RestoreSource {
            point: 0,
            point_id: IMPORT_POINT_ID,
            resume_key: request.restore_id,
            is_complete: true,
            promotion: None,
            takeover: None,
        }),
        leaves_subjects: None,
    }
}

fn load_commands(id: u64, image: &[u8]) -> Vec<RestoreCommand> {
    let parts = image.chunks(IMAGE_PART_BYTES_MAX).enumerate();
    let commands = parts.map(|(nth, bytes)| {
        RestoreCommand::Load(ImagePart {
            restore: id,
            position: (nth * IMAGE_PART_BYTES_MAX) as u64,
            bytes: bytes.to_vec(),
        })
    });
    commands.collect()
}

fn apply(state: &mut MetadataState, command: &MetadataCommand) -> Result<(), ApiError> {
    match state.apply(command).outcome {
        MetadataOutcome::Rejected(rejection) => Err(errors::from_metadata_rejection(&rejection)),
        _ => Ok(()),
    }
}

/// The response for a state in which the import has begun.
fn describe(
    state: &MetadataState,
    request: &v1::BeginImportRequest,
) -> Result<v1::BeginImportResponse, ApiError> {
    let restore = require_restore(state, request.restore_id)?;
    let planned = restore.plan().map_or(&[][..], |plan| &plan.topics);
    let requested = request.topics.iter().map(|topic| &topic.name);
    if !planned.iter().map(|topic| &topic.name).eq(requested) {
        return Err(ApiError::new(
            ErrorCode::VersionConflict,
            "the import has begun with other topics",
        ));
    }
    let names = planned
        .iter()
        .map(|topic| restore.hidden_name(topic).to_string());
    Ok(v1::BeginImportResponse {
        hidden_topics: names.collect(),
    })
}
