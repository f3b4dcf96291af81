//! The settings of groups, for the requests that describe and alter settings.

use flotilla_client::internal::group_names::{name_of, stored_id};
use flotilla_client::internal::kafka_admin::{
    ConfigureGroupRequest, KafkaAdmin, ListGroupSettingsRequest,
};
use flotilla_client::internal::share_groups::QUEUE_LEASES_MAX;
use flotilla_client::{Client, ClientError, ErrorCode};

use crate::codec::errors::KafkaError;
use crate::handlers::groups::consumer::{HEARTBEAT_INTERVAL_MS, SESSION_TIMEOUT_MS};
use crate::handlers::response_error::ResponseError;
use crate::mapping::group_values::Notation;
use crate::mapping::setting::{Setting, Source};
use crate::mapping::topic_settings::Operation;

/// The kind of resource.
pub(in crate::handlers) const GROUP: i8 = 32;

/// A setting. The cluster stores each as a number.
struct GroupSetting {
    name: &'static str,
    /// The name of its default in Kafka's brokers.
    of_broker: Option<&'static str>,
    default: u32,
    notation: Notation,
}

const SETTINGS: [GroupSetting; 10] = [
    number(
        "consumer.heartbeat.interval.ms",
        "group.consumer.heartbeat.interval.ms",
        HEARTBEAT_INTERVAL_MS as u32,
    ),
    number(
        "consumer.session.timeout.ms",
        "group.consumer.session.timeout.ms",
        SESSION_TIMEOUT_MS,
    ),
    GroupSetting {
        name: "share.auto.offset.reset",
        of_broker: None,
        default: 0,
        notation: Notation::OffsetReset,
    },
    number(
        "share.delivery.count.limit",
        "group.share.delivery.count.limit",
        5,
    ),
    number(
        "share.heartbeat.interval.ms",
        "group.share.heartbeat.interval.ms",
        5_000,
    ),
    GroupSetting {
        name: "share.isolation.level",
        of_broker: None,
        default: 1,
        notation: Notation::Isolation,
    },
    number(
        "share.partition.max.record.locks",
        "group.share.partition.max.record.locks",
        QUEUE_LEASES_MAX as u32,
    ),
    number(
        "share.record.lock.duration.ms",
        "group.share.record.lock.duration.ms",
        30_000,
    ),
    GroupSetting {
        name: "share.renew.acknowledge.enable",
        of_broker: None,
        default: 1,
        notation: Notation::Boolean,
    },
    number(
        "share.session.timeout.ms",
        "group.share.session.timeout.ms",
        45_000,
    ),
];

const fn number(name: &'static str, of_broker: &'static str, default: u32) -> GroupSetting {
    GroupSetting {
        name,
        of_broker: Some(of_broker),
        default,
        notation: Notation::Number,
    }
}

pub(in crate::handlers) async fn describe(
    client: &Client,
    group: &str,
) -> Result<Vec<Setting>, ResponseError> {
    let request = ListGroupSettingsRequest {
        group_id: Some(id_of(group)?),
    };
    let listed = KafkaAdmin::new(client).read(&request).await;
    let group = listed.map_err(refused)?.groups.pop().unwrap_or_default();
    let settings = SETTINGS.iter().map(|setting| {
        let own = group.settings.get(setting.name).copied();
        let notation = setting.notation;
        Setting {
            name: setting.name,
            value: notation.print(own.unwrap_or(setting.default)),
            value_type: notation.value_type(),
            source: own.map_or(Source::Default, |_| Source::Group),
            default: setting
                .of_broker
                .map(|name| (name, notation.print(setting.default))),
            cluster_default: None,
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
        if name.starts_with("errors.deadletterqueue.") {
            let message = format!(
                "leave out {name}: each queue of a share group always stores its dead letters, with their payload, in the topic \
                 QUEUE_errors. `flotilla subscription list` shows the queues"
            );
            return Err(ResponseError::new(KafkaError::INVALID_CONFIG, message));
        }
        // The cluster refuses an unknown name.
        let setting = SETTINGS.iter().find(|setting| setting.name == name);
        let notation = setting.map_or(Notation::Number, |setting| setting.notation);
        match operation {
            Operation::Reset => request.reset.push(name.clone()),
            Operation::Set(value) if let Some(value) = notation.parse(value.trim()) => {
                request.set.insert(name.clone(), value);
            }
            _ => {
                let message = match setting {
                    Some(_) => {
                        format!("{name} cannot have this value: use {}", notation.expected())
                    }
                    None => format!("a group has no setting {name}"),
                };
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
        .extend(SETTINGS.map(|setting| setting.name.to_owned()));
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
