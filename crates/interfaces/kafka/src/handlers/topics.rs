//! CreateTopics and DeleteTopics.

use flotilla_client::admin::TopicDescription;
use flotilla_client::{Client, ErrorCode, NewTopic, NodeId, TopicName};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::{AclOperation, AclPurpose};
use flotilla_types::limits::{REPLICATION_FACTOR_MAX, TOPIC_PARTITIONS_MAX};
use futures::FutureExt;

use super::acl_checks;
use super::configs::{Defaults, Operations, read_settings, write_setting};
use super::each_topic::change_all;
use super::response_error::{ResponseError, code_of, parse_name, write_error};
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::mapping::setting::Setting;
use crate::mapping::topic_settings::{self, Changes};
use crate::session::topic_ids::to_uuid;

/// The default of the cluster.
const DEFAULT: i32 = -1;

/// Kafka's internal topics. A tool that found an ordinary topic of such a name would conclude that there are no groups or
/// transactions.
const RESERVED: [&str; 4] = [
    "__cluster_metadata",
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
];

struct Wanted {
    name: String,
    partitions: i32,
    replication_factor: i16,
    /// The index and the replicas of each partition, if the client chooses them.
    assignments: Vec<(i32, Vec<NodeId>)>,
    settings: Operations,
}

/// A new topic with its settings.
type Created = (TopicDescription, Vec<Setting>);

pub(super) fn is_reserved(name: &TopicName) -> bool {
    RESERVED.contains(&name.as_str())
}

/// A negative id becomes one that no node has.
pub(super) fn read_replicas(request: &mut Reader) -> Read<Vec<NodeId>> {
    request.array(|request| Ok(NodeId::new(request.i32()? as u64)))
}

pub(super) async fn create(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let wanted = request.structures(read_wanted)?;
    let timeout_ms = request.i32()?;
    let only_validates = call.version >= 1 && request.bool()?;
    let defaults = &Defaults::default();
    let created = change_all(
        &wanted,
        |wanted| &wanted.name,
        |wanted| create_one(call, client, wanted, defaults, only_validates).boxed(),
        timeout_ms,
    )
    .await;
    if call.version >= 2 {
        response.throttle_time();
    }
    response.array(created, |response, (wanted, outcome)| {
        response.string(&wanted.name);
        let created = outcome.as_ref().ok().and_then(Option::as_ref);
        let topic = created.map(|(topic, _)| topic);
        if call.version >= 7 {
            response.uuid(topic.map_or(0, |topic| to_uuid(topic.id)));
        }
        if call.version >= 1 {
            write_error(response, outcome.as_ref().err());
        } else {
            response.i16(code_of(&outcome));
        }
        if call.version >= 5
            && outcome.is_ok()
            && acl_checks::require(
                call,
                AclOperation::DescribeConfigs,
                AclTarget::Topic(&wanted.name),
            )
            .is_err()
        {
            return write_hidden_settings(response);
        }
        if call.version >= 5 {
            response.i32(topic.map_or(DEFAULT, |topic| topic.partitions.len() as i32));
            response.i16(topic.map_or(-1, |topic| topic.replication_factor as i16));
            let settings = created.map(|(_, settings)| settings.as_slice());
            response.array(settings.unwrap_or_default(), |response, setting| {
                let is_read_only = false;
                write_setting(call, response, setting, is_read_only);
                response.end();
            });
        }
        response.end();
    });
    response.end();
    Ok(())
}

/// The end of the result for a topic whose creator may not read its settings.
fn write_hidden_settings(response: &mut Writer) {
    response.i32(DEFAULT);
    response.i16(-1);
    response.empty_array();
    response.end_with_tags(&[|field| field.i16(KafkaError::TOPIC_AUTHORIZATION_FAILED.0)]);
}

fn read_wanted(request: &mut Reader) -> Read<Wanted> {
    Ok(Wanted {
        name: request.string()?,
        partitions: request.i32()?,
        replication_factor: request.i16()?,
        assignments: request.structures(|request| Ok((request.i32()?, read_replicas(request)?)))?,
        settings: read_settings(request)?,
    })
}

/// The number, if it is from 1 to `max`.
fn within(number: i32, max: u32) -> Option<u32> {
    let number = u32::try_from(number).ok();
    number.filter(|number| (1..=max).contains(number))
}

/// Returns no topic if it was only validated.
async fn create_one(
    call: &Call,
    client: &Client,
    wanted: &Wanted,
    defaults: &Defaults,
    only_validates: bool,
) -> Result<Option<Created>, ResponseError> {
    let mut topic = NewTopic::new(parse_name(&wanted.name)?);
    if is_reserved(&topic.name) {
        let message = "the name belongs to an internal topic of Kafka, which does not exist here";
        return Err(ResponseError::new(KafkaError::INVALID_REQUEST, message));
    }
    let changes = Changes::of(&wanted.settings, &[]);
    let changes =
        changes.map_err(|message| ResponseError::new(KafkaError::INVALID_CONFIG, message))?;
    topic.config.clone_from(&changes.set);
    let defaults = defaults.read(client).await?;
    let admin = client.admin();
    let created = if wanted.assignments.is_empty() {
        let topic = with_counts(topic, wanted, call.session.config.default_partitions)?;
        if only_validates {
            admin.validate_create_topic(topic).await?;
            return Ok(None);
        }
        admin.create_topic(topic).await?
    } else {
        let replicas = chosen_replicas(wanted)?;
        if only_validates {
            let validated = admin.validate_assigned_topic(topic, &replicas).await;
            return validated
                .map(|()| None)
                .map_err(ResponseError::of_assignment);
        }
        let created = admin.create_assigned_topic(topic, &replicas).await;
        created.map_err(ResponseError::of_assignment)?.topic
    };
    changes.log_without_effect(&wanted.name);
    let keys: Vec<_> = changes.set.into_keys().collect();
    let settings = topic_settings::describe(&created, &keys, defaults);
    Ok(Some((created, settings)))
}

fn with_counts(
    topic: NewTopic,
    wanted: &Wanted,
    default_partitions: u32,
) -> Result<NewTopic, ResponseError> {
    let topic = topic.partitions(match wanted.partitions {
        DEFAULT => default_partitions,
        count => within(count, TOPIC_PARTITIONS_MAX).ok_or_else(|| {
            let message = format!("a topic has 1 to {TOPIC_PARTITIONS_MAX} partitions");
            ResponseError::new(KafkaError::INVALID_PARTITIONS, message)
        })?,
    });
    let factor = i32::from(wanted.replication_factor);
    if factor == DEFAULT {
        return Ok(topic);
    }
    let factor = within(factor, REPLICATION_FACTOR_MAX).ok_or_else(|| {
        let message = format!("a partition has 1 to {REPLICATION_FACTOR_MAX} replicas");
        ResponseError::new(KafkaError::INVALID_REPLICATION_FACTOR, message)
    })?;
    Ok(topic.replication_factor(factor))
}

/// In the order of the partitions.
fn chosen_replicas(wanted: &Wanted) -> Result<Vec<Vec<NodeId>>, ResponseError> {
    if (wanted.partitions, i32::from(wanted.replication_factor)) != (DEFAULT, DEFAULT) {
        let message =
            "with chosen replicas, the number of partitions and the replication factor must be -1";
        return Err(ResponseError::new(KafkaError::INVALID_REQUEST, message));
    }
    let mut sorted = wanted.assignments.clone();
    sorted.sort_by_key(|(index, _)| *index);
    if sorted
        .iter()
        .zip(0..)
        .any(|((index, _), expected)| *index != expected)
    {
        let message = "the partitions must be numbered from 0, without gaps or repeats";
        return Err(ResponseError::new(
            KafkaError::INVALID_REPLICA_ASSIGNMENT,
            message,
        ));
    }
    Ok(sorted.into_iter().map(|(_, replicas)| replicas).collect())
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
    let deleted = change_all(
        &wanted,
        |topic| topic,
        |(name, id)| delete_one(call, client, name.as_deref(), *id).boxed(),
        timeout_ms,
    )
    .await;
    let mut results = Vec::new();
    for ((name, id), outcome) in deleted {
        let name = match (name, &outcome) {
            (Some(name), _) => Some(name.clone()),
            (None, Ok(found)) => Some(found.to_string()),
            (None, Err(error)) if error.code == KafkaError::TOPIC_AUTHORIZATION_FAILED => {
                describable_name(call, client, *id).await
            }
            (None, Err(_)) => None,
        };
        results.push((name, *id, outcome));
    }
    if call.version >= 1 {
        response.throttle_time();
    }
    response.array(results, |response, (name, id, outcome)| {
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

async fn describable_name(call: &Call, client: &Client, id: u128) -> Option<String> {
    match acl_checks::topic_name(call, client, id).await {
        Ok(Some(name))
            if acl_checks::allow(
                call,
                AclOperation::Describe,
                AclTarget::Topic(name.as_str()),
            ) =>
        {
            Some(name.to_string())
        }
        _ => None,
    }
}

async fn delete_one(
    call: &Call,
    client: &Client,
    name: Option<&str>,
    id: u128,
) -> Result<TopicName, ResponseError> {
    if name.is_some() == (id != 0) {
        let message = "a topic needs either a name or an id";
        return Err(ResponseError::new(KafkaError::INVALID_REQUEST, message));
    }
    let name = match name {
        Some(name) => TopicName::parse(name).ok(),
        None => acl_checks::topic_name(call, client, id).await?,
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
    let topic = AclTarget::Topic(name.as_str());
    if id != 0 {
        // The name comes from a cache, and may belong to a new topic by now.
        match client.admin().describe_topic(&name).await {
            Ok(present) if to_uuid(present.id) == id => {}
            Err(error) if error.code() != ErrorCode::UnknownTopic => return Err(error.into()),
            _ => return Err(unknown()),
        }
    } else if acl_checks::allow(call, AclOperation::Delete, topic)
        && !acl_checks::allow(call, AclOperation::Delete, AclTarget::Cluster)
    {
        acl_checks::require(call, AclOperation::Describe, topic)?;
    } else if acl_checks::allow(call, AclOperation::Describe, topic) {
        // As in Kafka, a caller that may know it hears first that the topic is missing.
        call.session
            .client(AclPurpose::Plain)
            .await?
            .admin()
            .describe_topic(&name)
            .await?;
    }
    client.admin().delete_topic(&name).await?;
    Ok(name)
}
