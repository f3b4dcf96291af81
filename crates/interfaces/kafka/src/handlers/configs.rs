//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs: the settings of topics. Those of nodes are in their own files.

use flotilla_client::Client;
use flotilla_config::TopicConfig;
use futures::FutureExt;

use super::each_topic::{NO_TIMEOUT, change_all};
use super::repeats::merged;
use super::response_error::{ResponseError, parse_name, write_error};
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::mapping::topic_settings::{self, Changes, Setting};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// Where a value comes from.
const TOPIC_CONFIG: i8 = 1;
const DEFAULT_CONFIG: i8 = 5;
const UNKNOWN_TYPE: i8 = 0;
/// What to do with a setting.
const SET: i8 = 0;
const DELETE: i8 = 1;

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let resources = request.structures(|request| {
        let resource = (request.i8()?, request.string()?);
        Ok((resource, vec![request.array(Reader::string)?]))
    })?;
    let creates_topics = call.session.config.creates_topics;
    let mut described = Vec::with_capacity(resources.len());
    for ((kind, name), key_lists) in merged(resources) {
        let mut settings = describe_one(client, kind, &name, creates_topics).await;
        // An empty list means all settings.
        if let (Ok(settings), false) = (&mut settings, key_lists.iter().any(Vec::is_empty)) {
            settings.retain(|setting| key_lists.iter().flatten().any(|key| key == setting.name));
        }
        described.push((kind, name, settings));
    }
    response.throttle_time();
    response.array(described, |response, (kind, name, settings)| {
        write_error(response, settings.as_ref().err());
        response.i8(kind);
        response.string(&name);
        response.array(settings.unwrap_or_default(), |response, setting| {
            write_setting(response, &setting);
            response.empty_array(); // synonyms
            if call.version >= 3 {
                response.i8(UNKNOWN_TYPE);
                response.nullable_string(None);
            }
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

/// Name, value and source, as in the responses of several requests.
pub(super) fn write_setting(response: &mut Writer, setting: &Setting) {
    response.string(setting.name);
    response.nullable_string(Some(&setting.value));
    let is_read_only = false;
    response.bool(is_read_only);
    response.i8(if setting.is_default {
        DEFAULT_CONFIG
    } else {
        TOPIC_CONFIG
    });
    let is_sensitive = false;
    response.bool(is_sensitive);
}

async fn describe_one(
    client: &Client,
    kind: i8,
    name: &str,
    creates_topics: bool,
) -> Result<Vec<Setting>, ResponseError> {
    match kind {
        TOPIC => {
            let name = parse_name(name)?;
            let settings = client.admin().topic_settings(&name).await?;
            Ok(topic_settings::describe(&settings))
        }
        BROKER => Ok(broker_settings(creates_topics)),
        _ => Err(unknown_kind()),
    }
}

/// The settings that tools read. The other settings of a node have no counterpart in Kafka.
fn broker_settings(creates_topics: bool) -> Vec<Setting> {
    let setting = |name, value: &str| Setting {
        name,
        value: value.to_owned(),
        is_default: true,
    };
    vec![
        setting(
            "auto.create.topics.enable",
            if creates_topics { "true" } else { "false" },
        ),
        setting("num.partitions", "1"),
    ]
}

fn unknown_kind() -> ResponseError {
    let message = "only topics have settings that can be read and changed here";
    ResponseError::new(KafkaError::INVALID_REQUEST, message)
}

/// Changes the named settings.
pub(super) async fn alter(client: &Client, request: &mut Reader, response: &mut Writer) -> Handled {
    change(client, request, response, |request| {
        let settings = request.structures(|request| {
            Ok((request.string()?, request.i8()?, request.nullable_string()?))
        })?;
        let mut changes = Changes::default();
        let added = settings
            .iter()
            .try_for_each(|(name, operation, value)| match *operation {
                SET => changes.add(name, value.as_deref()),
                DELETE => changes.add(name, None),
                _ => Err(format!("{name} can only be set or deleted")),
            });
        Ok(added.map(|()| changes).map_err(invalid))
    })
    .await
}

/// Sets the named settings, and resets all others.
pub(super) async fn replace(
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    change(client, request, response, |request| {
        let mut changes = read_settings(request)?;
        changes.iter_mut().for_each(Changes::reset_others);
        Ok(changes)
    })
    .await
}

/// Reads a list of names and values.
pub(super) fn read_settings(request: &mut Reader) -> Read<Result<Changes, ResponseError>> {
    let settings =
        request.structures(|request| Ok((request.string()?, request.nullable_string()?)))?;
    let mut changes = Changes::default();
    let added = settings
        .iter()
        .try_for_each(|(name, value)| changes.add(name, value.as_deref()));
    Ok(added.map(|()| changes).map_err(invalid))
}

/// Checks the values without a topic.
pub(super) fn validate(changes: &Changes) -> Result<(), ResponseError> {
    let mut config = TopicConfig::default();
    let mut set = changes.set.iter();
    let checked = set.try_for_each(|(key, value)| config.set(key, value));
    checked.map_err(|error| invalid(error.to_string()))
}

fn invalid(message: String) -> ResponseError {
    ResponseError::new(KafkaError::INVALID_CONFIG, message)
}

async fn change(
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
    read_changes: fn(&mut Reader) -> Read<Result<Changes, ResponseError>>,
) -> Handled {
    let resources = request
        .structures(|request| Ok((request.i8()?, request.string()?, read_changes(request)?)))?;
    let only_validates = request.bool()?;
    let outcomes = change_all(
        &resources,
        |(_, name, _)| name,
        |(kind, name, changes)| match (*kind, changes) {
            (TOPIC, Ok(changes)) => change_topic(client, name, changes, only_validates).boxed(),
            (TOPIC, Err(error)) => std::future::ready(Err(error.clone())).boxed(),
            _ => std::future::ready(Err(unknown_kind())).boxed(),
        },
        NO_TIMEOUT,
    )
    .await;
    let altered = resources.into_iter().zip(outcomes);
    response.throttle_time();
    response.array(altered, |response, ((kind, name, _), outcome)| {
        write_error(response, outcome.as_ref().err());
        response.i8(kind);
        response.string(&name);
        response.end();
    });
    response.end();
    Ok(())
}

async fn change_topic(
    client: &Client,
    name: &str,
    changes: &Changes,
    only_validates: bool,
) -> Result<(), ResponseError> {
    let name = parse_name(name)?;
    validate(changes)?;
    changes.log_without_effect(name.as_str());
    let admin = client.admin();
    if only_validates || changes.set.is_empty() && changes.reset.is_empty() {
        admin.describe_topic(&name).await?;
    } else {
        admin
            .alter_topic(&name, changes.set.clone(), changes.reset.clone())
            .await?;
    }
    Ok(())
}
