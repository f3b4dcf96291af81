//! The decisions of an operator about the archive.

use flotilla_archive::reports;
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_state::access::Resource;
use flotilla_state::metadata::{ArchiveInfoCommand, ArchiveStanding, MetadataCommand, Topic};
use flotilla_types::{ErrorCode, TopicName};
use futures::future::try_join_all;

use super::{ArchiveService, TIMEOUT, unloaded_topics, writer_unavailable};
use crate::api::backups::require_room;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Number of loads that are proposed at the same time.
const PROPOSALS_MAX: usize = 64;

impl Call for v1::ControlArchiveRequest {
    type Service = ArchiveService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Administrator
    }

    fn audit(&self) -> Audit {
        let change = Change::new("ControlArchive", Resource::Cluster);
        let topic = Some(&self.topic).filter(|topic| !topic.is_empty());
        Audit::Entry(
            change
                .with("action", self.action().as_str_name())
                .with_some("topic", topic),
        )
    }
}

impl LocalCall for v1::ControlArchiveRequest {
    async fn handle(
        self,
        service: &ArchiveService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        service.require_level().await?;
        if let Some(response) = service.ask_writer(self.clone(), &origin).await? {
            return Ok(response);
        }
        node.refuse_on_standby()?;
        node.catch_up().await?;
        match self.action() {
            v1::ArchiveAction::Check => {
                require_archive(node)?;
                service.check_wanted.notify_one();
                service.progress.lock().check_percent.get_or_insert(0);
                service.verification_wanted.notify_one();
            }
            v1::ArchiveAction::Claim => claim(node).await?,
            v1::ArchiveAction::Acknowledge => acknowledge(service).await?,
            v1::ArchiveAction::HandOver => hand_over(service).await?,
            v1::ArchiveAction::CancelHandover => {
                record(node, ArchiveInfoCommand::CancelHandover).await?
            }
            v1::ArchiveAction::Load => load(service, &self.topic).await?,
            v1::ArchiveAction::LoadAll => load_all(service).await?,
            v1::ArchiveAction::Unspecified => return Err(errors::invalid("the action is unknown")),
        }
        Ok(v1::ControlArchiveResponse {})
    }
}

/// Does nothing for a cluster that writes: a claim must not wait for a twin that comes later.
async fn claim(node: &Node) -> Result<(), ApiError> {
    let standing = match node.archive {
        _ if node.state().standing() == ArchiveStanding::Writing => return Ok(()),
        Some(_) => ArchiveStanding::Claiming,
        None => ArchiveStanding::Writing,
    };
    record(node, ArchiveInfoCommand::SetStanding(standing)).await
}

async fn acknowledge(service: &ArchiveService) -> Result<(), ApiError> {
    let node = &service.node;
    record(node, ArchiveInfoCommand::SetLoss(None)).await?;
    let Some(archive) = &node.archive else {
        return Ok(());
    };
    let standbys = service.progress.lock().standbys.clone();
    for gone in standbys.iter().filter(|standby| standby.is_gone) {
        let deleted = reports::delete(&archive.store, gone.id).await;
        deleted.map_err(|error| {
            refusal(format!(
                "the report of a standby cannot be deleted: {error}"
            ))
            .with_reason(ErrorReason::ArchiveUnavailable)
        })?;
        service
            .progress
            .lock()
            .standbys
            .retain(|standby| standby.id != gone.id);
    }
    Ok(())
}

async fn hand_over(service: &ArchiveService) -> Result<(), ApiError> {
    let node = &service.node;
    require_archive(node)?;
    let state = node.state();
    if matches!(
        state.standing(),
        ArchiveStanding::Checking
            | ArchiveStanding::Draining
            | ArchiveStanding::Closing
            | ArchiveStanding::Closed
            | ArchiveStanding::Retired
    ) {
        return Ok(());
    }
    if state.unfinished_restore().is_some() {
        return Err(refusal(
            "a restore is unfinished: wait for it, or run `flotilla restore --cancel`",
        ));
    }
    let archive = service.describe_here(None, &Origin::default());
    match archive.state() {
        v1::ArchiveState::Current if state.standing() == ArchiveStanding::Writing => {}
        v1::ArchiveState::Current | v1::ArchiveState::Starting => return Err(writer_unavailable()),
        _ => {
            return Err(refusal(format!(
                "a handover needs an archive that is current: {}",
                archive.problems.join("; ")
            )));
        }
    }
    service.progress.lock().takeover = None;
    record(
        node,
        ArchiveInfoCommand::Advance(ArchiveStanding::Writing, ArchiveStanding::Checking),
    )
    .await
}

async fn load(service: &ArchiveService, name: &str) -> Result<(), ApiError> {
    let node = &service.node;
    require_archive(node)?;
    let name = TopicName::parse(name)?;
    let state = node.state();
    let Some(topic) = state.topic_named(&name) else {
        return Err(ApiError::new(
            ErrorCode::UnknownTopic,
            format!("topic {name} does not exist"),
        ));
    };
    if topic.local_retention().is_some() {
        return Err(refusal(format!(
            "topic {name} is tiered, so its records would leave the disks again: unset its local retention with `flotilla topic alter`"
        )));
    }
    let bytes = service.progress.lock().unloaded_bytes(topic.id);
    let advice = "enlarge the disks, or delete old records with `flotilla topic delete-records`";
    begin_loads(node, &[(topic, bytes.unwrap_or(0))], advice).await
}

async fn load_all(service: &ArchiveService) -> Result<(), ApiError> {
    let node = &service.node;
    require_archive(node)?;
    let state = node.state();
    let topics = {
        let progress = service.progress.lock();
        if progress.last.is_none() {
            return Err(writer_unavailable());
        }
        unloaded_topics(&state, &progress)
    };
    let advice = "enlarge the disks, or load single topics with `flotilla archive load TOPIC`";
    begin_loads(node, &topics, advice).await
}

/// Begins none unless all fit. Topics whose load has begun before have used a part of their room.
async fn begin_loads(node: &Node, topics: &[(&Topic, u64)], advice: &str) -> Result<(), ApiError> {
    let state = node.state();
    let loads = &state.archive_info().loads;
    let new = || {
        topics
            .iter()
            .filter(|(topic, _)| !loads.contains(&topic.id.get()))
    };
    let replica_bytes =
        new().map(|(topic, bytes)| bytes.saturating_mul(topic.replication_factor.into()));
    require_room(node, replica_bytes.fold(0, u64::saturating_add), advice)?;
    let ids: Vec<_> = new().map(|(topic, _)| topic.id.get()).collect();
    for ids in ids.chunks(PROPOSALS_MAX) {
        let proposals = ids
            .iter()
            .map(|id| record(node, ArchiveInfoCommand::AddLoad(*id)));
        try_join_all(proposals).await?;
    }
    Ok(())
}

fn require_archive(node: &Node) -> Result<(), ApiError> {
    match node.archive {
        Some(_) => Ok(()),
        None => Err(refusal("there is no archive: set archive.url on all nodes")
            .with_reason(ErrorReason::ArchiveUnavailable)),
    }
}

fn refusal(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::ConfigInvalid, message)
}

/// The next point follows at once.
async fn record(node: &Node, command: ArchiveInfoCommand) -> Result<(), ApiError> {
    node.propose_and_apply(&MetadataCommand::ArchiveInfo(command), TIMEOUT)
        .await?;
    if let Some(archive) = &node.archive {
        archive.requests.hurry();
    }
    Ok(())
}
