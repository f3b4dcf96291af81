//! CreateTopics and DeleteTopics.

use flotilla_client::admin::{TopicDescription, TopicSettings};
use flotilla_client::{Client, ErrorCode, NewTopic, TopicName};
use flotilla_types::limits::{REPLICATION_FACTOR_MAX, TOPIC_PARTITIONS_MAX};
use futures::FutureExt;

use super::configs::{read_settings, validate, write_setting};
use super::each_topic::change_all;
use super::response_error::{ResponseError, parse_name, write_error};
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::mapping::topic_settings::{self, Changes};
use crate::session::topic_ids::to_uuid;

/// The default of the cluster.
const DEFAULT: i32 = -1;

struct Wanted {
    name: String,
    partitions: i32,
    replication_factor: i16,
    has_assignments: bool,
    settings: Result<Changes, ResponseError>,
}

pub(super) async fn create(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let wanted = request.structures(read_wanted)?;
    let timeout_ms = request.i32()?;
    let only_validates = request.bool()?;
    let outcomes = change_all(
        &wanted,
        |wanted| &wanted.name,
        |wanted| create_one(client, wanted, only_validates).boxed(),
        timeout_ms,
    )
    .await;
    let created = wanted.into_iter().zip(outcomes);
    response.throttle_time();
    response.array(created, |response, (wanted, outcome)| {
        response.string(&wanted.name);
        let topic = outcome.as_ref().ok().and_then(Option::as_ref);
        if call.version >= 7 {
            response.uuid(topic.map_or(0, |topic| to_uuid(topic.id)));
        }
        write_error(response, outcome.as_ref().err());
        if call.version >= 5 {
            response.i32(topic.map_or(DEFAULT, |topic| topic.partitions.len() as i32));
            response.i16(topic.map_or(-1, |topic| topic.replication_factor as i16));
            let settings = topic.zip(wanted.settings.ok()).map(|(topic, settings)| {
                topic_settings::describe(&TopicSettings {
                    values: topic.config.clone(),
                    explicit_keys: settings.set.into_keys().collect(),
                })
            });
            response.array(settings.unwrap_or_default(), |response, setting| {
                write_setting(response, &setting);
                response.end();
            });
        }
        response.end();
    });
    response.end();
    Ok(())
}

fn read_wanted(request: &mut Reader) -> Read<Wanted> {
    let name = request.string()?;
    let (partitions, replication_factor) = (request.i32()?, request.i16()?);
    let assignments = request.structures(|request| {
        let _partition = request.i32()?;
        request.array(Reader::i32)
    })?;
    let settings = read_settings(request)?;
    Ok(Wanted {
        name,
        partitions,
        replication_factor,
        has_assignments: !assignments.is_empty(),
        settings,
    })
}

/// The number, if it is from 1 to `max`.
fn within(number: i32, max: u32) -> Option<u32> {
    let number = u32::try_from(number).ok();
    number.filter(|number| (1..=max).contains(number))
}

/// Returns no topic if it was only validated.
async fn create_one(
    client: &Client,
    wanted: &Wanted,
    only_validates: bool,
) -> Result<Option<TopicDescription>, ResponseError> {
    let name = parse_name(&wanted.name)?;
    if wanted.has_assignments {
        return Err(ResponseError::chosen_replicas());
    }
    let mut topic = NewTopic::new(name.clone());
    if wanted.partitions != DEFAULT {
        let count = within(wanted.partitions, TOPIC_PARTITIONS_MAX).ok_or_else(|| {
            let message = format!("a topic has 1 to {TOPIC_PARTITIONS_MAX} partitions");
            ResponseError::new(KafkaError::INVALID_PARTITIONS, message)
        })?;
        topic = topic.partitions(count);
    }
    let factor = i32::from(wanted.replication_factor);
    if factor != DEFAULT {
        let factor = within(factor, REPLICATION_FACTOR_MAX).ok_or_else(|| {
            let message = format!("a partition has 1 to {REPLICATION_FACTOR_MAX} replicas");
            ResponseError::new(KafkaError::INVALID_REPLICATION_FACTOR, message)
        })?;
        topic = topic.replication_factor(factor);
    }
    let settings = wanted.settings.as_ref().map_err(ResponseError::clone)?;
    validate(settings)?;
    settings.log_without_effect(name.as_str());
    topic.config.clone_from(&settings.set);
    let admin = client.admin();
    if !only_validates {
        return Ok(Some(admin.create_topic(topic).await?));
    }
    match admin.describe_topic(&name).await {
        Ok(_) => {
            let message = format!("topic {name} exists");
            Err(ResponseError::new(
                KafkaError::TOPIC_ALREADY_EXISTS,
                message,
            ))
        }
        Err(error) if error.code() == ErrorCode::UnknownTopic => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn delete(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let wanted = if call.version >= 6 {
        request.structures(|request| Ok((request.nullable_string()?, request.uuid()?)))?
    } else {
        request.array(|request| Ok((Some(request.string()?), 0)))?
    };
    let timeout_ms = request.i32()?;
    let outcomes = change_all(
        &wanted,
        |topic| topic,
        |(name, id)| delete_one(call, client, name.as_deref(), *id).boxed(),
        timeout_ms,
    )
    .await;
    let deleted = wanted.into_iter().zip(outcomes);
    response.throttle_time();
    response.array(deleted, |response, ((name, id), outcome)| {
        if call.version >= 6 {
            response.nullable_string(name.as_deref());
            response.uuid(id);
        } else {
            response.string(name.as_deref().unwrap_or_default());
        }
        let error = outcome.as_ref().err();
        response.i16(error.map_or(KafkaError::NONE, |error| error.code).0);
        if call.version >= 5 {
            response.error_message(error.map(|error| error.message.as_str()));
        }
        response.end();
    });
    response.end();
    Ok(())
}

async fn delete_one(
    call: &Call,
    client: &Client,
    name: Option<&str>,
    id: u128,
) -> Result<(), ResponseError> {
    let name = match name {
        Some(name) => TopicName::parse(name).ok(),
        None => call.session.topic_names.name_of(client, id).await?,
    };
    let unknown = || {
        let error = if id == 0 {
            KafkaError::UNKNOWN_TOPIC_OR_PARTITION
        } else {
            KafkaError::UNKNOWN_TOPIC_ID
        };
        ResponseError::new(error, "there is no such topic")
    };
    let name = name.ok_or_else(unknown)?;
    Ok(client.admin().delete_topic(&name).await?)
}
