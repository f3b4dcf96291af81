//! Creates connectors. One with the name of a deleted connector whose slot still exists takes its place.

use flotilla_cdc_config::{Generation, Properties};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{FormatLevel, MetadataCommand, MetadataState, Work, WorkCommand};
use flotilla_types::{ErrorCode, Timestamp, WorkName};

use super::change::{check_for, existing, set_activity};
use super::config::{Activity, Config, LIFECYCLE_LEVEL, TABLE_GAPS_LEVEL, check_level};
use super::secrets::seal;
use super::service::ConnectorService;
use super::{deletion, messages, offsets, subjects, topics, work_id};
use crate::api::owners::{WrittenSecrets, authorize};
use crate::api::stored_work::is_deleted;
use crate::api::work::change_together;
use crate::core::origin::Origin;

pub(crate) struct NewConnector<'a> {
    /// Secrets are encrypted.
    pub(crate) properties: Properties,
    pub(crate) activity: Activity,
    pub(crate) creator: &'a str,
    pub(crate) now: Timestamp,
    pub(crate) level: FormatLevel,
}

/// The commands that create a connector, except for those about its topic. The first one has the configuration.
pub(crate) fn creation(
    state: &MetadataState,
    name: &WorkName,
    new: NewConnector<'_>,
) -> Result<Vec<WorkCommand>, ApiError> {
    let NewConnector {
        properties,
        activity,
        creator,
        now,
        level,
    } = new;
    let id = work_id(name.clone());
    let Some(present) = state.work().get(&id) else {
        let config = Config {
            properties,
            activity,
            generation: generation_at(level),
        };
        return Ok(vec![WorkCommand::Create {
            id,
            config: config.into_entries(),
            creator: creator.to_owned(),
            now,
            owner: None,
        }]);
    };
    if !is_deleted(present) {
        let message = format!("connector {name} exists: alter it, or choose another name");
        return Err(ApiError::new(ErrorCode::ConnectorExists, message));
    }
    let deleted = Config::read(present);
    let starts_again = deleted.activity == Activity::SlotToDrop;
    let config = Config {
        properties,
        activity,
        generation: match deleted.generation {
            _ if starts_again => generation_at(level),
            Generation::Earlier => Generation::Changed,
            generation => generation,
        },
    };
    let mut commands = vec![config.replacing(name, present)];
    commands.extend(starts_again.then(|| WorkCommand::Request {
        id,
        request: offsets::write_change(None).into(),
    }));
    Ok(commands)
}

/// A new connector has the latest defaults that all nodes know.
fn generation_at(level: FormatLevel) -> Generation {
    if level >= TABLE_GAPS_LEVEL {
        Generation::Current
    } else if level >= LIFECYCLE_LEVEL {
        Generation::Stopping
    } else {
        Generation::Earlier
    }
}

/// Returns the connector without its state.
pub(super) async fn create_connector(
    service: &ConnectorService,
    name: &WorkName,
    request: v1::CreateConnectorRequest,
    origin: &Origin,
) -> Result<v1::Connector, ApiError> {
    let node = &service.node;
    let mut warnings = check_for(origin, name, &request.properties).await?;
    let missing_right = subjects::missing_right(node, origin, name, &request.properties);
    if request.offset.is_some() {
        offsets::require_support(node).await?;
    }
    let level = node.settled_format_level().await;
    check_level(name, &request.properties, level)?;
    let wanted = Activity::of_request(request.paused, request.stopped, level);
    // It must not create a slot before it has its offset.
    let first = match request.offset {
        Some(_) => Activity::Stopped,
        None => wanted,
    };
    let creator = origin.caller().to_string();
    let commands = |state: &MetadataState, properties: &Properties| {
        let new = NewConnector {
            properties: properties.clone(),
            activity: first,
            creator: &creator,
            now: node.now(),
            level,
        };
        let mut commands = creation(state, name, new)?;
        for command in &mut commands {
            authorize(node, state, origin, command, &WrittenSecrets::default())?;
        }
        let mut commands: Vec<_> = commands.into_iter().map(MetadataCommand::Work).collect();
        let replication_factor = node.default_replication_factor();
        commands.extend(topics::to_create(state, name, replication_factor)?);
        Ok::<_, ApiError>(commands)
    };
    if request.dry_run {
        commands(&node.state(), &request.properties)?;
        warnings.extend(missing_right);
        return Ok(v1::Connector {
            name: name.to_string(),
            warnings: messages::warning_messages(warnings),
            properties: request.properties,
            creator,
            created_at_ms: node.now().as_millis(),
            ..v1::Connector::default()
        });
    }
    let keys = node.config.secret_keys.as_ref();
    let sealed = seal(keys, name, request.properties, &Properties::new())?;
    let before = change_together(node, |state| commands(state, &sealed)).await?;
    if let Some(offset) = request.offset {
        if let Err(error) = offsets::change(service, name, Some(offset), origin).await {
            let deleted = before.work().get(&work_id(name.clone()));
            return Err(undo(service, name, deleted, error).await);
        }
        set_activity(node, name, wanted).await?;
    }
    tracing::info!(connector = %name, by = %origin.caller(), "connector created");
    let mut created = service.find(name)?;
    let missing_right = messages::warning_messages(Vec::from_iter(missing_right));
    created.warnings.extend(missing_right);
    Ok(created)
}

/// Takes back the creation of a connector that has never run. `deleted` is the one whose place it has taken.
async fn undo(
    service: &ConnectorService,
    name: &WorkName,
    deleted: Option<&Work>,
    cause: ApiError,
) -> ApiError {
    let undone = match deleted {
        Some(deleted) => change_together(&service.node, |state| {
            let restore = WorkCommand::Configure {
                id: work_id(name.clone()),
                version: existing(state, name)?.version,
                config: Config::read(deleted).into_entries(),
                owner: deleted.owner.clone(),
            };
            Ok(vec![MetadataCommand::Work(restore)])
        })
        .await
        .map(drop),
        None => deletion::remove(&service.node, name, None).await,
    };
    let outcome = match undone {
        Ok(()) => "is not created".to_owned(),
        Err(error) => format!("is left stopped ({})", error.message),
    };
    let message = format!("connector {name} {outcome}: {}", cause.message);
    ApiError::new(cause.code, message)
}
