//! Creates, changes and deletes connectors.

use flotilla_cdc_config::Properties;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{MetadataCommand, MetadataState, WorkCommand};
use flotilla_types::{ErrorCode, WorkName};
use tokio::time::Instant;

use super::messages::{Config, check_for};
use super::secrets::seal;
use super::service::ConnectorService;
use super::{questions, topics, work_id};
use crate::api::jobs::JobService;
use crate::api::owners::{WrittenSecrets, authorize};
use crate::api::work::{CHANGE_TIMEOUT, change_with_topics, wait_until_applied};
use crate::core::node::Node;
use crate::core::origin::Origin;

pub(super) async fn create_connector(
    node: &Node,
    name: &WorkName,
    properties: Properties,
    origin: &Origin,
) -> Result<(), ApiError> {
    check_for(origin, name, &properties).await?;
    let keys = node.config.secret_keys.as_ref();
    let config = Config {
        properties: seal(keys, name, properties, &Properties::new())?,
        is_paused: false,
    };
    let create = WorkCommand::Create {
        id: work_id(name.clone()),
        config: config.into_entries(),
        creator: origin.caller().to_string(),
        now: node.now(),
        owner: None,
    };
    let replication_factor = node.default_replication_factor();
    let topics = |state: &MetadataState| topics::to_create(state, name, replication_factor);
    let proposed = change_with_topics(node, origin, &create, topics).await?;
    wait_until_applied(node, &proposed).await;
    tracing::info!(connector = %name, by = %origin.caller(), "connector created");
    Ok(())
}

pub(super) async fn alter_connector(
    node: &Node,
    request: v1::AlterConnectorRequest,
    name: &WorkName,
    origin: &Origin,
) -> Result<(), ApiError> {
    node.catch_up().await?;
    let state = node.state();
    let id = work_id(name.clone());
    let work = state.work().get(&id).ok_or_else(|| unknown(name))?;
    let present = Config::read(work);
    let mut properties = if request.replace {
        Properties::new()
    } else {
        present.properties.clone()
    };
    for key in &request.reset {
        properties.remove(key);
    }
    properties.extend(request.set);
    check_for(origin, name, &properties).await?;
    let written = WrittenSecrets::of_connector(&properties, Some(work));
    let keys = node.config.secret_keys.as_ref();
    let config = Config {
        properties: seal(keys, name, properties, &present.properties)?,
        is_paused: request.paused.unwrap_or(present.is_paused),
    };
    if config == present {
        // Programs repeat the same configuration. The capture must not start again each time.
        return Ok(());
    }
    let mut command = WorkCommand::Configure {
        id,
        version: work.version,
        config: config.into_entries(),
        owner: None,
    };
    authorize(node, &state, origin, &mut command, &written)?;
    let command = MetadataCommand::Work(command);
    let proposed = node
        .propose(&command, Instant::now() + CHANGE_TIMEOUT)
        .await?;
    wait_until_applied(node, &proposed).await;
    tracing::info!(connector = %name, "connector altered");
    Ok(())
}

pub(super) async fn delete_connector(
    service: &ConnectorService,
    name: &WorkName,
    force: bool,
    origin: &Origin,
) -> Result<String, ApiError> {
    let node = &service.node;
    node.catch_up().await?;
    if node.state().work().get(&work_id(name.clone())).is_none() {
        return Err(unknown(name));
    }
    let detail = match drop_slot(&service.jobs, name).await {
        Err(error) if force => {
            format!("the replication slot may be left: {}", error.message)
        }
        dropped => dropped?,
    };
    let topics = |state: &MetadataState| Ok(topics::to_delete(state, name));
    let id = work_id(name.clone());
    let proposed = change_with_topics(node, origin, &WorkCommand::Delete { id }, topics).await?;
    wait_until_applied(node, &proposed).await;
    Ok(detail)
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

pub(super) fn unknown(name: &WorkName) -> ApiError {
    ApiError::new(
        ErrorCode::UnknownConnector,
        format!("there is no connector {name}"),
    )
}
