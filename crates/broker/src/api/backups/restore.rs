//! The steps of a restore that change the metadata. Their rules are in `flotilla_state::metadata`.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::time::Duration;

use flotilla_protocol::limits::IMAGE_PART_BYTES_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::ImagePart;
use flotilla_state::metadata::{
    ArchiveInfo, ArchiveInfoCommand, ArchiveStanding, Graft, MetadataCommand, MetadataOutcome,
    MetadataState, Restore, RestoreCommand, RestorePlan, RestoreScope, RestoreSource,
    RestoredTopic, Topic,
};
use flotilla_types::{ErrorCode, TopicId, TopicName};
use futures::future::BoxFuture;

use super::BackupService;
use super::adoption::{Adoption, Promoting, expired_point, own_point};
use super::staying::{archived_topics, loaded_bytes, require_room};
use super::warnings::{self, Search};
use crate::api::stored_work::PAUSED;
use crate::core::call::LocalCall;
use crate::core::metadata::saving::save_point;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, standing};

const TIMEOUT: Duration = Duration::from_secs(30);
/// How long the last step waits for the first recovery point with the restored topics.
const POINT_TIMEOUT: Duration = Duration::from_secs(20);
/// An import has no recovery point. It has point 0 with this id in its place.
pub(super) const IMPORT_POINT_ID: u64 = u64::from_be_bytes(*b"imported");
/// More schemas than the records of one call can name.
const LOADED_SCHEMA_IDS_MAX: usize = 1 << 18;
const ROOM_ADVICE: &str = "enlarge the disks, restore fewer topics, or give a new cluster the archive as its archive.url. If the \
     records compress well, add --ignore-disk-space";

impl LocalCall for v1::LoadMetadataRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let part = read_part(self.restore_id, self.part)?;
        service.node.catch_up().await?;
        refuse_during_import(&service.node.state())?;
        propose(&service.node, RestoreCommand::Load(part)).await
    }
}

impl LocalCall for v1::FinishRestoreRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        Box::pin(take_over_as_planned(node, self.restore_id)).await?;
        let response = propose(node, RestoreCommand::Finish(self.restore_id)).await?;
        // Records that have stayed in the archive can be read once a point has their topics. Readers retry until then.
        save_point(node, POINT_TIMEOUT).await;
        Ok(response)
    }
}

impl LocalCall for v1::CancelRestoreRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        propose(&service.node, RestoreCommand::Cancel(self.restore_id)).await
    }
}

impl LocalCall for v1::DescribeRestoreRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        service.node.catch_up().await?;
        let state = service.node.state();
        let described = state.unfinished_restore().and_then(|restore| {
            let source = restore.source()?;
            Some(v1::DescribeRestoreResponse {
                restore_id: restore.id(),
                resume_key: source.resume_key,
                point_number: source.point,
                point_id: source.point_id,
            })
        });
        Ok(described.unwrap_or_default())
    }
}

impl LocalCall for v1::BeginRestoreRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        begin_restore(service, &self, None).await
    }
}

pub(crate) fn begin_restore<'a>(
    service: &'a BackupService,
    request: &'a v1::BeginRestoreRequest,
    promoting: Option<&'a Promoting>,
) -> BoxFuture<'a, Result<v1::BeginRestoreResponse, ApiError>> {
    Box::pin(async move {
        let node = &service.node;
        node.catch_up().await?;
        let state = node.state();
        standing::admit_write(&state)?;
        let is_cluster = request.scope() == v1::RestoreScope::Cluster;
        if !is_cluster {
            node.refuse_on_standby()?;
        }
        let restore = require_restore(&state, request.restore_id)?;
        let saved = restore
            .saved()
            .map_err(|rejection| errors::from_metadata_rejection(&rejection))?;
        require_level_for(node, request, &saved).await?;
        let mut plan = plan(node, request, &saved, promoting);
        if restore
            .plan()
            .is_some_and(|begun| !is_same_plan(begun, &plan))
        {
            return Err(ApiError::new(
                ErrorCode::VersionConflict,
                "the restore has begun with another scope, or other topics",
            ));
        }
        // The archive is not touched for a restore that would be refused.
        let after = outcome_of(&state, request.restore_id, &plan)?;
        let point = if is_cluster || (request.may_leave_archived && can_graft(&state)) {
            own_point(node, request.point_number, request.point_id).await?
        } else {
            None
        };
        let archived = point
            .as_ref()
            .map(|point| archived_topics(&plan, &saved, point));
        let archived = archived.unwrap_or_default();
        if restore.plan().is_none() {
            require_room(node, loaded_bytes(request, &plan, &archived), ROOM_ADVICE)?;
        }
        let mut has_adopted_archive = false;
        match point.zip(node.config.archive.as_ref()) {
            Some((point, config)) if is_cluster => {
                let adoption = Adoption::new(node, config);
                let takeover = match promoting {
                    Some(promoting) => promoting.takeover,
                    None => adoption.prepare(&point, request.takes_over).await?,
                };
                match &mut plan.source {
                    // A promotion takes the archive over itself.
                    _ if promoting.is_some() => {}
                    Some(source) if adoption.can_wait(&point, takeover) => {
                        source.takeover = Some(takeover)
                    }
                    Some(_) | None => adoption.take_over(&point, takeover).await?,
                }
                plan.scope = RestoreScope::Cluster(takeover.recovery);
                has_adopted_archive = true;
            }
            None if promoting.is_some() => return Err(expired_point()),
            Some(_) | None => {}
        }
        let searches = request.reports_schemas
            && !request.leaves_subjects
            && after.format_level() >= Topic::SUBJECTS_LEVEL;
        let mut warnings = warnings::all(node, &saved, &after, &plan, request.taken_at_ms);
        let search = match (searches, archived.is_empty()) {
            (false, _) => Search::None,
            (true, false) => Search::LoadedRecords,
            (true, true) => Search::AllRecords,
        };
        warnings.extend(warnings::missing_subjects(&saved, &after, &plan, search));
        let response = v1::BeginRestoreResponse {
            absent_schemas: if searches {
                absent_schemas(&saved, &after)
            } else {
                BTreeMap::new()
            },
            hidden_topics: plan
                .topics
                .iter()
                .map(|topic| restore.hidden_name(topic).to_string())
                .collect(),
            has_adopted_archive,
            archived_topics: archived,
            warnings,
        };
        propose(node, RestoreCommand::Begin(request.restore_id, plan)).await?;
        if !is_cluster && !response.archived_topics.is_empty() {
            add_grafts(node, request, &response.archived_topics).await?;
        }
        Ok(response)
    })
}

/// A new restore cancels an unfinished one, but an import may have copied for days.
fn refuse_during_import(state: &MetadataState) -> Result<(), ApiError> {
    let source = state.unfinished_restore().and_then(Restore::source);
    if source.is_some_and(|source| source.point == 0 && source.point_id == IMPORT_POINT_ID) {
        return Err(ApiError::new(
            ErrorCode::VersionConflict,
            "an import from Kafka is unfinished: finish it, or delete its copy with `flotilla restore --cancel`",
        ));
    }
    Ok(())
}

/// Below these format levels, a restore would lose something of the backup, or ignore the request.
async fn require_level_for(
    node: &Node,
    request: &v1::BeginRestoreRequest,
    saved: &MetadataState,
) -> Result<(), ApiError> {
    if saved
        .access_keys()
        .iter()
        .any(|key| key.old_secret.is_some())
    {
        node.require_key_rotation().await?;
    }
    if saved.uses_subjects() {
        node.require_subjects().await?;
    }
    if saved.uses_kafka_security() {
        node.require_kafka_security().await?;
    }
    if saved.uses_later_subjects() {
        let feature = "a backup with metadata of schemas, key_subjects or value_subjects";
        node.require_later_subjects(feature).await?;
    }
    if request.leaves_subjects {
        if request.scope() == v1::RestoreScope::Cluster {
            return Err(errors::invalid(
                "a whole cluster is restored with its subjects: select topics",
            ));
        }
        node.require_later_subjects("a restore without subjects")
            .await?;
    }
    let versions_max = Topic::schema_versions_max(node.state().format_level());
    if saved
        .topics()
        .any(|topic| topic.schemas.len() > versions_max)
    {
        let feature = "a backup with more than 100 versions of a schema";
        node.require_level(Topic::MANY_SCHEMAS_LEVEL, feature)
            .await?;
    }
    Ok(())
}

/// The schemas for which the caller searches the records.
fn absent_schemas(saved: &MetadataState, after: &MetadataState) -> BTreeMap<u32, String> {
    let absent = after.subjects().schemas_missing_from(saved.subjects());
    absent
        .map(|schema| (schema.id.get(), schema.guid.to_string()))
        .collect()
}

/// Makes the schemas part of the restore that loads this topic.
pub(super) async fn add_schemas(
    node: &Node,
    topic: &TopicName,
    ids: Vec<u32>,
) -> Result<(), ApiError> {
    node.require_later_subjects("restoring the schemas that records name")
        .await?;
    let state = node.state();
    let restore = state.unfinished_restore().filter(|restore| {
        let mut planned = restore.plan().into_iter().flat_map(|plan| &plan.topics);
        planned.any(|planned| restore.hidden_name(planned) == *topic)
    });
    let restore = restore
        .ok_or_else(|| errors::invalid(format!("topic {topic} does not belong to a restore")))?;
    if ids.len() > LOADED_SCHEMA_IDS_MAX {
        return Err(errors::invalid(format!(
            "a call can name at most {LOADED_SCHEMA_IDS_MAX} schemas"
        )));
    }
    propose(node, RestoreCommand::AddSchemas(restore.id(), ids))
        .await
        .map(drop)
}

async fn take_over_as_planned(node: &Node, id: u64) -> Result<(), ApiError> {
    node.catch_up().await?;
    let state = node.state();
    if let Ok(restore) = state.require_restore(id)
        && let Some(plan) = restore.plan()
        && let Some(source) = plan.source
        && let Some(takeover) = source.takeover
    {
        outcome_of(&state, id, plan)?;
        let point = own_point(node, source.point, source.point_id).await?;
        let (point, config) = point
            .zip(node.config.archive.as_ref())
            .ok_or_else(expired_point)?;
        Adoption::new(node, config)
            .take_over(&point, takeover)
            .await?;
    }
    Ok(())
}

fn is_same_plan(begun: &RestorePlan, repeated: &RestorePlan) -> bool {
    let ids = |plan: &RestorePlan| Vec::from_iter(plan.topics.iter().map(|topic| topic.id));
    discriminant(&begun.scope) == discriminant(&repeated.scope)
        && begun.leaves_subjects == repeated.leaves_subjects
        && ids(begun) == ids(repeated)
}

/// The metadata after the restore.
fn outcome_of(
    state: &MetadataState,
    id: u64,
    plan: &RestorePlan,
) -> Result<MetadataState, ApiError> {
    let mut after = state.clone();
    for command in [
        RestoreCommand::Begin(id, plan.clone()),
        RestoreCommand::Finish(id),
    ] {
        if let MetadataOutcome::Rejected(rejection) =
            after.apply(&MetadataCommand::Restore(command)).outcome
        {
            return Err(errors::from_metadata_rejection(&rejection));
        }
    }
    Ok(after)
}

/// Whether the writer of the archive can give a new topic the records of an earlier one.
fn can_graft(state: &MetadataState) -> bool {
    let info = state.archive_info();
    state.format_level() >= ArchiveInfo::LEVEL
        && info.standing == ArchiveStanding::Writing
        && info.start.own_point > 0
}

async fn add_grafts(
    node: &Node,
    request: &v1::BeginRestoreRequest,
    archived: &[u64],
) -> Result<(), ApiError> {
    let state = node.state();
    let restore = require_restore(&state, request.restore_id)?;
    let planned = restore.plan().into_iter().flat_map(|plan| &plan.topics);
    let grafts = planned
        .filter(|topic| archived.contains(&topic.id))
        .filter_map(|topic| {
            Some(Graft {
                topic: state.topic_named(&restore.hidden_name(topic))?.id.get(),
                point: request.point_number,
                point_id: request.point_id,
                saved_topic: topic.id,
            })
        });
    let command = MetadataCommand::ArchiveInfo(ArchiveInfoCommand::AddGrafts(grafts.collect()));
    node.propose_and_apply(&command, TIMEOUT).await
}

pub(super) fn require_restore(state: &MetadataState, id: u64) -> Result<&Restore, ApiError> {
    state
        .require_restore(id)
        .map_err(|rejection| errors::from_metadata_rejection(&rejection))
}

pub(super) fn read_part(restore: u64, part: Option<v1::ImagePart>) -> Result<ImagePart, ApiError> {
    let part = part.filter(|part| (1..=IMAGE_PART_BYTES_MAX).contains(&part.bytes.len()));
    let part = part.ok_or_else(|| {
        errors::invalid(format!(
            "a part of an image must have 1 to {IMAGE_PART_BYTES_MAX} bytes"
        ))
    })?;
    Ok(ImagePart {
        restore,
        position: part.position,
        bytes: part.bytes.into(),
    })
}

pub(super) async fn propose(
    node: &Node,
    command: RestoreCommand,
) -> Result<v1::RestoreStepResponse, ApiError> {
    node.propose_and_apply(&MetadataCommand::Restore(command), TIMEOUT)
        .await?;
    Ok(v1::RestoreStepResponse::default())
}

fn plan(
    node: &Node,
    request: &v1::BeginRestoreRequest,
    saved: &MetadataState,
    promoting: Option<&Promoting>,
) -> RestorePlan {
    let usual = node.default_replication_factor();
    let nodes = usual.max(node.state().active_nodes().count() as u32);
    let topics = request.topics.iter().map(|topic| {
        let old = saved.topic(TopicId::new(topic.id));
        let factor = old.filter(|old| !old.is_internal).map(|old| {
            request
                .replication_factor
                .unwrap_or_else(|| saved.archive_info().wanted_factor(old).min(nodes))
        });
        RestoredTopic {
            id: topic.id,
            name: topic.name.clone(),
            replication_factor: factor.unwrap_or(usual),
            ends: topic.end_offsets.clone(),
            has_offsets: old.is_some_and(|old| old.name.as_str() == topic.name),
        }
    });
    let source = RestoreSource {
        point: request.point_number,
        point_id: request.point_id,
        resume_key: request.resume_key,
        is_complete: request.is_point_complete,
        promotion: promoting.map(|promoting| promoting.promotion),
        takeover: None,
    };
    RestorePlan {
        source: (node.state().format_level() >= ArchiveInfo::LEVEL).then_some(source),
        scope: match request.scope() {
            v1::RestoreScope::Topics => RestoreScope::Topics,
            v1::RestoreScope::TopicsAndAccess => RestoreScope::TopicsAndAccess,
            v1::RestoreScope::Cluster => RestoreScope::Cluster(saved.last_recovery() + 1),
        },
        topics: topics.collect(),
        keeps_expired: request.keeps_expired,
        leaves_subjects: request.leaves_subjects.then_some(true),
        began_at_ms: node.now().as_millis(),
        pauses: [("paused", "true"), (PAUSED, "")]
            .map(|(key, value)| (key.to_owned(), value.to_owned())),
    }
}
