//! Deletes connectors, and drops or keeps their replication slots.

use flotilla_cdc_config::Lifecycle;
use flotilla_protocol::{ApiError, OffsetReply, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{FormatLevel, MetadataCommand, Work, WorkCommand};
use flotilla_types::{ErrorCode, WorkName};

use super::change::{existing, set_activity};
use super::config::{Activity, Config, LIFECYCLE_LEVEL};
use super::service::ConnectorService;
use super::{messages, questions, topics, work_id};
use crate::api::jobs::JobService;
use crate::api::stored_work::is_deleted;
use crate::api::work::change_together;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Returns what was done in the database.
pub(super) async fn delete_connector(
    service: &ConnectorService,
    name: &WorkName,
    request: &v1::DeleteConnectorRequest,
) -> Result<String, ApiError> {
    let node = &service.node;
    node.catch_up().await?;
    let state = node.state();
    if keeping(name, existing(&state, name)?, state.format_level())?.is_some() {
        return keep_slot(service, name).await;
    }
    let detail = match drop_slot(&service.jobs, name).await {
        Err(error) if request.force => {
            format!("the replication slot may be left: {}", error.message)
        }
        Err(_) if request.drop_later && state.format_level() >= LIFECYCLE_LEVEL => {
            set_activity(node, name, Activity::SlotToDrop).await?;
            return Ok("the replication slot is dropped when that is possible".to_owned());
        }
        dropped => dropped?,
    };
    remove(node, name, None).await?;
    Ok(detail)
}

/// The command that deletes a connector if its slot is to be kept. `None` if the slot has to be dropped.
pub(crate) fn keeping(
    name: &WorkName,
    present: &Work,
    level: FormatLevel,
) -> Result<Option<WorkCommand>, ApiError> {
    let config = Config::read(present);
    if !Lifecycle::keeps_slot(&config.properties) {
        return Ok(None);
    }
    if level < LIFECYCLE_LEVEL {
        let message = format!(
            "connector {name} is not deleted, because it has slot.drop.on.stop=false, and not all nodes can keep a slot \
             yet: upgrade the nodes of the earlier release, or remove this property to drop the slot"
        );
        return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
    }
    let deleted = config.with_activity(Activity::SlotKept);
    Ok(Some(deleted.replacing(name, present)))
}

/// Returns when the capture has ended, unless no node answers.
async fn keep_slot(service: &ConnectorService, name: &WorkName) -> Result<String, ApiError> {
    let node = &service.node;
    set_activity(node, name, Activity::SlotKept).await?;
    let state = node.state();
    // The node that captures also removes a deleted connector without a slot.
    if let Some(deleted) = state.work().get(&work_id(name.clone())) {
        let reply = questions::offset(&service.jobs, name, deleted.version, None).await;
        if !matches!(reply, Ok(OffsetReply::NoSlot)) {
            return Ok(format!(
                "kept the replication slot, because slot.drop.on.stop is false: create the connector again to continue, \
                 or run `flotilla connector drop-slot {name}`"
            ));
        }
        remove(node, name, Some(deleted.version)).await?;
    }
    Ok("dropped nothing, because the connector has not created a replication slot".to_owned())
}

/// Drops the replication slot of a connector that will be deleted. Returns what happened.
pub(crate) async fn drop_slot(jobs: &JobService, name: &WorkName) -> Result<String, ApiError> {
    questions::drop_slot(jobs, name).await.map_err(|error| {
        let message = format!(
            "connector {name} is not deleted, because its replication slot could not be dropped: {}. Delete it \
             with force to leave the slot in the database",
            error.message
        );
        ApiError::new(error.code, message)
    })
}

/// Removes a connector and its progress from the metadata. With `version`, only if it has not been configured since.
pub(super) async fn remove(
    node: &Node,
    name: &WorkName,
    version: Option<u64>,
) -> Result<(), ApiError> {
    let removing = change_together(node, |state| {
        let id = work_id(name.clone());
        let present = state.work().get(&id);
        let is_meant = |work: &&Work| version.is_none_or(|version| version == work.version);
        let Some(present) = present.filter(is_meant) else {
            return Ok(Vec::new());
        };
        // It changes nothing, and fails if another change comes first.
        let unchanged = Config::read(present).replacing(name, present);
        let guard = version.map(|_| unchanged);
        let commands = guard.into_iter().chain([WorkCommand::Delete { id }]);
        let commands = commands.map(MetadataCommand::Work);
        Ok(commands.chain(topics::to_delete(state, name)).collect())
    });
    removing.await.map(drop)
}

impl Call for v1::DropKeptSlotRequest {
    type Service = ConnectorService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Delete, Resource::Connector(&self.name))
    }

    fn audit(&self) -> Audit {
        let change = Change::new("DropKeptSlot", Resource::Job(&self.name));
        Audit::Entry(change.with("force", self.force))
    }
}

impl LocalCall for v1::DropKeptSlotRequest {
    async fn handle(
        self,
        service: &ConnectorService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (node, name) = (&service.node, messages::read_name(&self.name)?);
        node.catch_up().await?;
        let state = node.state();
        let work = state.work().get(&work_id(name.clone()));
        let deleted = work.filter(|work| is_deleted(work)).ok_or_else(|| {
            let message = format!(
                "no deleted connector {name} has left a replication slot: `flotilla doctor` lists those that have"
            );
            ApiError::new(ErrorCode::UnknownConnector, message)
        })?;
        let detail = match questions::drop_slot(&service.jobs, &name).await {
            Ok(detail) => detail,
            Err(error) if self.force => {
                format!("the replication slot may be left: {}", error.message)
            }
            Err(error) => {
                let message = format!(
                    "the replication slot of deleted connector {name} could not be dropped: {}. Use force to leave it in \
                     the database",
                    error.message
                );
                return Err(ApiError::new(error.code, message));
            }
        };
        remove(node, &name, Some(deleted.version)).await?;
        tracing::info!(connector = %name, by = %origin.caller(), detail, "kept slot dropped");
        Ok(v1::DropKeptSlotResponse { detail })
    }
}
