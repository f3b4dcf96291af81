//! The steps of a restore that change the metadata. Their rules are in `flotilla_state::metadata`.

use std::time::Duration;

use flotilla_protocol::limits::IMAGE_PART_BYTES_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_secrets::{UnsealError, is_sealed};
use flotilla_state::ImagePart;
use flotilla_state::metadata::{
    ArchiveInfo, ArchiveInfoCommand, ArchiveStanding, Graft, MetadataCommand, MetadataOutcome,
    MetadataState, Restore, RestoreCommand, RestorePlan, RestoreScope, RestoredTopic, WorkKind,
};
use flotilla_types::TopicId;
use tokio::time::Instant;

use super::BackupService;
use super::adoption::{adopt, own_point};
use super::staying::{archived_topics, require_room};
use crate::api::stored_work::{PAUSED, is_deleted};
use crate::core::call::LocalCall;
use crate::core::errors;
use crate::core::metadata::saving::save_point;
use crate::core::node::Node;
use crate::core::origin::Origin;

const TIMEOUT: Duration = Duration::from_secs(30);
/// How long the last step waits for the first recovery point with the restored topics.
const POINT_TIMEOUT: Duration = Duration::from_secs(20);

impl LocalCall for v1::LoadMetadataRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        propose(
            &service.node,
            RestoreCommand::Load(read_part(self.restore_id, self.part)?),
        )
        .await
    }
}

impl LocalCall for v1::FinishRestoreRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = &service.node;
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

impl LocalCall for v1::BeginRestoreRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.catch_up().await?;
        let state = node.state();
        errors::require_unretired(&state)?;
        let restore = require_restore(&state, self.restore_id)?;
        let saved = restore
            .saved()
            .map_err(|rejection| errors::from_metadata_rejection(&rejection))?;
        let mut plan = plan(node, &self, &saved);
        // The archive is not touched for a restore that would be refused.
        let trial = MetadataCommand::Restore(RestoreCommand::Begin(self.restore_id, plan.clone()));
        let mut after = MetadataState::clone(&state);
        if let MetadataOutcome::Rejected(rejection) = after.apply(&trial).outcome {
            return Err(errors::from_metadata_rejection(&rejection));
        }
        let _ = after.apply(&MetadataCommand::Restore(RestoreCommand::Finish(
            self.restore_id,
        )));
        let is_cluster = matches!(plan.scope, RestoreScope::Cluster(_));
        let point = if is_cluster || (self.may_leave_archived && can_graft(&state)) {
            Box::pin(own_point(node, &self)).await?
        } else {
            None
        };
        let archived = point
            .as_ref()
            .map(|point| archived_topics(&plan, &saved, point));
        let archived = archived.unwrap_or_default();
        require_room(node, &self, &plan, &archived)?;
        let adopted = point
            .zip(node.config.archive.as_ref())
            .filter(|_| is_cluster);
        let has_adopted_archive = adopted.is_some();
        if let Some((point, config)) = adopted {
            plan.scope = RestoreScope::Cluster(Box::pin(adopt(node, config, &self, point)).await?);
        }
        let response = v1::BeginRestoreResponse {
            hidden_topics: plan
                .topics
                .iter()
                .map(|topic| restore.hidden_name(topic).to_string())
                .collect(),
            has_adopted_archive,
            archived_topics: archived,
            warnings: [
                topic_warnings(&saved, &plan, self.taken_at_ms),
                access_warnings(&saved, &after, plan.scope),
                added_rules(&state, &after, plan.scope)
                    .into_iter()
                    .collect(),
                work_warnings(node, &saved, plan.scope),
            ]
            .concat(),
        };
        propose(node, RestoreCommand::Begin(self.restore_id, plan)).await?;
        if !is_cluster && !response.archived_topics.is_empty() {
            add_grafts(node, &self, &response.archived_topics).await?;
        }
        Ok(response)
    }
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
    node.propose(&command, Instant::now() + TIMEOUT)
        .await
        .map(drop)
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

async fn propose(
    node: &Node,
    command: RestoreCommand,
) -> Result<v1::RestoreStepResponse, ApiError> {
    let deadline = Instant::now() + TIMEOUT;
    let proposed = node
        .propose(&MetadataCommand::Restore(command), deadline)
        .await?;
    node.wait_for_version(proposed.version, deadline).await?;
    Ok(v1::RestoreStepResponse {})
}

fn plan(node: &Node, request: &v1::BeginRestoreRequest, saved: &MetadataState) -> RestorePlan {
    let usual = node.default_replication_factor();
    let nodes = usual.max(node.state().active_nodes().count() as u32);
    let topics = request.topics.iter().map(|topic| {
        let old = saved.topic(TopicId::new(topic.id));
        let factor = old.filter(|old| !old.is_internal).map(|old| {
            request
                .replication_factor
                .unwrap_or_else(|| old.replication_factor.min(nodes))
        });
        RestoredTopic {
            id: topic.id,
            name: topic.name.clone(),
            replication_factor: factor.unwrap_or(usual),
            ends: topic.end_offsets.clone(),
            has_offsets: old.is_some_and(|old| old.name.as_str() == topic.name),
        }
    });
    RestorePlan {
        scope: match request.scope() {
            v1::RestoreScope::Topics => RestoreScope::Topics,
            v1::RestoreScope::TopicsAndAccess => RestoreScope::TopicsAndAccess,
            v1::RestoreScope::Cluster => RestoreScope::Cluster(saved.last_recovery() + 1),
        },
        topics: topics.collect(),
        keeps_expired: request.keeps_expired,
        began_at_ms: node.now().as_millis(),
        pauses: [("paused", "true"), (PAUSED, "")]
            .map(|(key, value)| (key.to_owned(), value.to_owned())),
    }
}

fn topic_warnings(saved: &MetadataState, plan: &RestorePlan, taken_at_ms: i64) -> Vec<String> {
    let age_ms = u64::try_from(plan.began_at_ms.saturating_sub(taken_at_ms)).unwrap_or(0);
    let (mut smaller, mut expiring) = (Vec::new(), Vec::new());
    for topic in &plan.topics {
        let Some(old) = saved
            .topic(TopicId::new(topic.id))
            .filter(|old| !old.is_internal)
        else {
            continue;
        };
        if topic.replication_factor < old.replication_factor {
            smaller.push(topic.name.clone());
        }
        if !plan.keeps_expired
            && old
                .config
                .retention_ms()
                .is_some_and(|retention_ms| age_ms > retention_ms / 10)
        {
            expiring.push(topic.name.clone());
        }
    }
    let expired = "records keep their age, so retention deletes those that have expired since the backup, unless you restore with \
                   --keep-expired";
    [
        warning("these topics have fewer replicas than before", &smaller),
        warning(expired, &expiring),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn access_warnings(
    saved: &MetadataState,
    after: &MetadataState,
    scope: RestoreScope,
) -> Vec<String> {
    if scope == RestoreScope::Topics {
        return Vec::new();
    }
    let keys = saved
        .access_keys()
        .iter()
        .filter(|key| after.access_keys().named(&key.name) != Some(*key));
    let rules = saved
        .access_rules()
        .iter()
        .filter(|rule| !after.access_rules().contains(rule));
    let quotas = saved
        .quotas()
        .iter()
        .filter(|(subject, limits)| after.quotas().get(subject) != *limits);
    let left_out: [(_, Vec<_>); 3] = [
        ("keys", keys.map(|key| key.name.to_string()).collect()),
        ("access rules", rules.map(ToString::to_string).collect()),
        (
            "quotas",
            quotas.map(|(subject, _)| subject.to_string()).collect(),
        ),
    ];
    let reason = "because this cluster may have removed them, or has others of their names";
    left_out
        .iter()
        .filter_map(|(what, names)| {
            warning(&format!("these {what} are not restored, {reason}"), names)
        })
        .collect()
}

fn added_rules(
    before: &MetadataState,
    after: &MetadataState,
    scope: RestoreScope,
) -> Option<String> {
    let added = after
        .access_rules()
        .iter()
        .filter(|rule| !before.access_rules().contains(rule));
    let added: Vec<_> = added.map(ToString::to_string).collect();
    warning(
        "these access rules are added, even if they were revoked since the backup",
        &added,
    )
    .filter(|_| scope == RestoreScope::TopicsAndAccess)
}

fn work_warnings(node: &Node, saved: &MetadataState, scope: RestoreScope) -> Vec<String> {
    let (own, mut work, mut locked) = (node.state(), Vec::new(), Vec::new());
    let keys = node.config.secret_keys.as_ref();
    let lacks_key = |text: &str| {
        is_sealed(text)
            && keys.is_none_or(|keys| keys.open("", text) == Err(UnsealError::UnknownKey))
    };
    for kind in [WorkKind::Subscription, WorkKind::Connector] {
        for (id, one) in saved
            .work()
            .of_kind(kind)
            .filter(|(id, one)| !is_deleted(one) && own.work().get(id).is_none())
        {
            work.push(format!("{kind} {}", id.name));
            if one
                .config
                .values()
                .flat_map(|value| value.split([' ', ',', '\n', '=']))
                .any(lacks_key)
            {
                locked.push(format!("{kind} {}", id.name));
            }
        }
    }
    let warnings = match scope {
        RestoreScope::Topics => Vec::new(),
        RestoreScope::TopicsAndAccess => vec![warning("not restored", &work)],
        RestoreScope::Cluster(_) => vec![
            warning("paused until you resume them", &work),
            warning(
                "add the key of the saved cluster to secrets.key_file, or set these secrets again",
                &locked,
            ),
        ],
    };
    warnings.into_iter().flatten().collect()
}

fn warning(text: &str, names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| format!("{text}: {}", names.join(", ")))
}
