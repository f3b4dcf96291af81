//! Changes connectors.

use flotilla_cdc_config::{Properties, PropertyMessage};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{MetadataCommand, MetadataState, Work};
use flotilla_types::{ErrorCode, WorkName};
use tokio::time::Instant;

use super::config::{Activity, Config, check, check_change, check_level};
use super::secrets::seal;
use super::work_id;
use crate::api::owners::{WrittenSecrets, authorize};
use crate::api::stored_work::is_deleted;
use crate::api::work::{CHANGE_TIMEOUT, change_together, wait_until_applied};
use crate::core::compute::compute;
use crate::core::node::Node;
use crate::core::origin::Origin;

pub(super) async fn alter_connector(
    node: &Node,
    request: v1::AlterConnectorRequest,
    name: &WorkName,
    origin: &Origin,
) -> Result<(), ApiError> {
    node.catch_up().await?;
    let state = node.state();
    let work = existing(&state, name)?;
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
    let written = WrittenSecrets::of_connector(&properties, Some(work));
    let keys = node.config.secret_keys.as_ref();
    let sealed = seal(keys, name, properties.clone(), &present.properties);
    let level = state.format_level();
    // What the earlier release has accepted can be paused, and sent again.
    if !sealed.as_ref().is_ok_and(|new| *new == present.properties) {
        check_for(origin, name, &properties).await?;
        check_level(name, &properties, level)?;
        if let Ok(sealed) = &sealed {
            check_change(name, &present, sealed, keys)?;
        }
    }
    let mut config = present.with_properties(sealed?, level);
    if let Some(paused) = request.paused {
        config.activity = Activity::of_request(paused, paused && request.stopped, level);
    }
    if config == present {
        // Programs repeat the same configuration. The capture must not start again each time.
        return Ok(());
    }
    let mut command = config.replacing(name, work);
    authorize(node, &state, origin, &mut command, &written)?;
    let command = MetadataCommand::Work(command);
    let proposed = node
        .propose(&command, Instant::now() + CHANGE_TIMEOUT)
        .await?;
    wait_until_applied(node, &proposed).await;
    tracing::info!(connector = %name, "connector altered");
    Ok(())
}

pub(super) async fn set_activity(
    node: &Node,
    name: &WorkName,
    activity: Activity,
) -> Result<(), ApiError> {
    let changing = change_together(node, |state| {
        let present = existing(state, name)?;
        let config = Config::read(present).with_activity(activity);
        Ok(vec![MetadataCommand::Work(config.replacing(name, present))])
    });
    changing.await.map(drop)
}

/// Like [`check`], in the background.
pub(super) async fn check_for(
    origin: &Origin,
    name: &WorkName,
    properties: &Properties,
) -> Result<Vec<PropertyMessage>, ApiError> {
    let (name, properties) = (name.clone(), properties.clone());
    compute(&origin.share(), move || check(&name, &properties)).await
}

/// A connector that is not deleted.
pub(super) fn existing<'a>(
    state: &'a MetadataState,
    name: &WorkName,
) -> Result<&'a Work, ApiError> {
    let work = state.work().get(&work_id(name.clone()));
    work.filter(|work| !is_deleted(work)).ok_or_else(|| {
        let message = format!("there is no connector {name}");
        ApiError::new(ErrorCode::UnknownConnector, message)
    })
}
