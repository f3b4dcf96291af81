//! CreateTopics and DeleteTopics.

use flotilla_client::admin::{TopicDescription, TopicSettings};
use flotilla_client::{Client, ErrorCode, NewTopic, TopicName};
use flotilla_types::limits::{REPLICATION_FACTOR_MAX, TOPIC_PARTITIONS_MAX};

use super::configs::{read_settings, validate, write_setting};
use super::response_error::{Fault, parse_name, write_fault};
use super::{Call, Exchange, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::mapping::topic_settings::{self, Changes};
use crate::session::topic_ids::to_uuid;

/// The default of the cluster.
const DEFAULT: i32 = -1;

struct Wanted {
    name: String,
    partitions: i32,
    replication_factor: i16,
    has_assignments: bool,
    settings: Result<Changes, Fault>,
}

pub(super) async fn create(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let wanted = request.structures(read_wanted)?;
    let _limit = request.i32()?;
    let only_validates = request.bool()?;
    let mut created = Vec::with_capacity(wanted.len());
    for wanted in wanted {
        let outcome = create_one(client, &wanted, only_validates).await;
        created.push((wanted, outcome));
    }
    answer.i32(0);
    answer.array(created, |answer, (wanted, outcome)| {
        answer.string(&wanted.name);
        let topic = outcome.as_ref().ok().and_then(Option::as_ref);
        if call.version >= 7 {
            answer.uuid(topic.map_or(0, |topic| to_uuid(topic.id)));
        }
        write_fault(answer, outcome.as_ref().err());
        if call.version >= 5 {
            answer.i32(topic.map_or(DEFAULT, |topic| topic.partitions.len() as i32));
            answer.i16(topic.map_or(-1, |topic| topic.replication_factor as i16));
            let settings = topic.zip(wanted.settings.ok()).map(|(topic, settings)| {
                topic_settings::describe(&TopicSettings {
                    values: topic.config.clone(),
                    explicit_keys: settings.set.into_keys().collect(),
                })
            });
            answer.array(settings.unwrap_or_default(), |answer, setting| {
                write_setting(answer, &setting);
                answer.end();
            });
        }
        answer.end();
    });
    answer.end();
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
) -> Result<Option<TopicDescription>, Fault> {
    let name = parse_name(&wanted.name)?;
    if wanted.has_assignments {
        return Err(Fault::chosen_replicas());
    }
    let mut topic = NewTopic::new(name.clone());
    if wanted.partitions != DEFAULT {
        let count = within(wanted.partitions, TOPIC_PARTITIONS_MAX).ok_or_else(|| {
            let message = format!("a topic has 1 to {TOPIC_PARTITIONS_MAX} partitions");
            Fault::new(KafkaError::INVALID_PARTITIONS, message)
        })?;
        topic = topic.partitions(count);
    }
    let factor = i32::from(wanted.replication_factor);
    if factor != DEFAULT {
        let factor = within(factor, REPLICATION_FACTOR_MAX).ok_or_else(|| {
            let message = format!("a partition has 1 to {REPLICATION_FACTOR_MAX} replicas");
            Fault::new(KafkaError::INVALID_REPLICATION_FACTOR, message)
        })?;
        topic = topic.replication_factor(factor);
    }
    let settings = wanted.settings.as_ref().map_err(Fault::clone)?;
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
            Err(Fault::new(KafkaError::TOPIC_ALREADY_EXISTS, message))
        }
        Err(error) if error.code() == ErrorCode::UnknownTopic => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn delete(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let wanted = if call.version >= 6 {
        request.structures(|request| Ok((request.nullable_string()?, request.uuid()?)))?
    } else {
        request.array(|request| Ok((Some(request.string()?), 0)))?
    };
    let mut deleted = Vec::with_capacity(wanted.len());
    for (name, id) in wanted {
        let outcome = delete_one(call, client, (name.as_deref(), id)).await;
        deleted.push((name, id, outcome));
    }
    answer.i32(0);
    answer.array(deleted, |answer, (name, id, outcome)| {
        if call.version >= 6 {
            answer.nullable_string(name.as_deref());
            answer.uuid(id);
        } else {
            answer.string(name.as_deref().unwrap_or_default());
        }
        let fault = outcome.as_ref().err();
        answer.i16(fault.map_or(KafkaError::NONE, |fault| fault.error).0);
        if call.version >= 5 {
            answer.nullable_string(fault.map(|fault| fault.message.as_str()));
        }
        answer.end();
    });
    answer.end();
    Ok(())
}

async fn delete_one(
    call: &Call,
    client: &Client,
    (name, id): (Option<&str>, u128),
) -> Result<(), Fault> {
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
        Fault::new(error, "there is no such topic")
    };
    let name = name.ok_or_else(unknown)?;
    Ok(client.admin().delete_topic(&name).await?)
}
