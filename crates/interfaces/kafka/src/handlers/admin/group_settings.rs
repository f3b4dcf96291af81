//! The settings of groups, for the requests that describe and alter settings.

use flotilla_client::internal::group_names::{name_of, stored_id};
use flotilla_client::internal::kafka_admin::{
    ConfigureGroupRequest, KafkaAdmin, ListGroupSettingsRequest,
};
use flotilla_client::{Client, ClientError, ErrorCode};

use crate::codec::errors::KafkaError;
use crate::handlers::groups::consumer::{HEARTBEAT_INTERVAL_MS, SESSION_TIMEOUT_MS};
use crate::handlers::response_error::ResponseError;
use crate::mapping::setting::{Setting, Source, ValueType};
use crate::mapping::topic_settings::Operation;

/// The kind of resource.
pub(in crate::handlers) const GROUP: i8 = 32;

/// The name of each setting, that of its default in Kafka's brokers, and the default.
const SETTINGS: [(&str, &str, u32); 2] = [
    (
        "consumer.heartbeat.interval.ms",
        "group.consumer.heartbeat.interval.ms",
        HEARTBEAT_INTERVAL_MS as u32,
    ),
    (
        "consumer.session.timeout.ms",
        "group.consumer.session.timeout.ms",
        SESSION_TIMEOUT_MS,
    ),
];

pub(in crate::handlers) async fn describe(
    client: &Client,
    group: &str,
) -> Result<Vec<Setting>, ResponseError> {
    let request = ListGroupSettingsRequest {
        group_id: Some(id_of(group)?),
    };
    let listed = KafkaAdmin::new(client).read(&request).await;
    let group = listed.map_err(refused)?.groups.pop().unwrap_or_default();
    let settings = SETTINGS.into_iter().map(|(name, of_broker, default)| {
        let own = group.settings.get(name).copied();
        Setting {
            name,
            value: own.unwrap_or(default).to_string(),
            value_type: ValueType::Int,
            source: own.map_or(Source::Default, |_| Source::Group),
            default: Some((of_broker, default.to_string())),
            has_effect: true,
        }
    });
    Ok(settings.collect())
}

/// The call that makes these changes, and no others.
pub(in crate::handlers) fn changes(
    group: &str,
    operations: &[(String, Operation)],
) -> Result<ConfigureGroupRequest, ResponseError> {
    let mut request = ConfigureGroupRequest {
        group_id: id_of(group)?,
        ..ConfigureGroupRequest::default()
    };
    for (name, operation) in operations {
        match operation {
            Operation::Reset => request.reset.push(name.clone()),
            Operation::Set(value) if let Ok(value) = value.trim().parse::<u32>() => {
                request.set.insert(name.clone(), value);
            }
            _ => {
                let message = format!(
                    "{name} cannot have this value: the settings of groups are numbers of milliseconds"
                );
                return Err(ResponseError::new(KafkaError::INVALID_CONFIG, message));
            }
        }
    }
    Ok(request)
}

/// Resets all settings that the call does not set.
pub(in crate::handlers) fn reset_others(request: &mut ConfigureGroupRequest) {
    request
        .reset
        .extend(SETTINGS.map(|(name, ..)| name.to_owned()));
}

pub(in crate::handlers) async fn change(
    client: &Client,
    request: &ConfigureGroupRequest,
) -> Result<(), ResponseError> {
    let changed = KafkaAdmin::new(client).change(request).await;
    changed.map(drop).map_err(refused)
}

/// The groups with settings of their own.
pub(super) async fn configured_groups(client: &Client) -> Result<Vec<String>, ResponseError> {
    let request = ListGroupSettingsRequest { group_id: None };
    let groups = KafkaAdmin::new(client).read(&request).await?.groups;
    Ok(groups
        .iter()
        .map(|group| name_of(&group.group_id, None))
        .collect())
}

fn id_of(group: &str) -> Result<String, ResponseError> {
    if group.is_empty() {
        return Err(ResponseError::new(
            KafkaError::INVALID_REQUEST,
            "name a group",
        ));
    }
    Ok(stored_id(group))
}

fn refused(error: ClientError) -> ResponseError {
    match error.code() {
        ErrorCode::PermissionDenied => {
            ResponseError::new(KafkaError::GROUP_AUTHORIZATION_FAILED, error.to_string())
        }
        _ => error.into(),
    }
}
