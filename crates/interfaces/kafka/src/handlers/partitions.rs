//! CreatePartitions: more partitions for existing topics.

use flotilla_client::{Client, NodeId};
use flotilla_types::limits::TOPIC_PARTITIONS_MAX;
use futures::FutureExt;

use super::Handled;
use super::each_topic::change_all;
use super::response_error::{ResponseError, parse_name, write_error};
use super::topics::read_replicas;
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;

pub(super) async fn create(
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let wanted = request.array(|request| {
        let (name, count) = (request.string()?, request.i32()?);
        let assignments = request.nullable_array(|request| {
            let replicas = read_replicas(request)?;
            request.end()?;
            Ok(replicas)
        })?;
        request.end()?;
        Ok((name, count, assignments))
    })?;
    let timeout_ms = request.i32()?;
    let only_validates = request.bool()?;
    let created = change_all(
        &wanted,
        |(name, ..)| name,
        |(name, count, replicas)| {
            create_for(client, name, *count, replicas.as_deref(), only_validates).boxed()
        },
        timeout_ms,
    )
    .await;
    response.throttle_time();
    response.array(created, |response, ((name, ..), outcome)| {
        response.string(name);
        write_error(response, outcome.as_ref().err());
        response.end();
    });
    response.end();
    Ok(())
}

async fn create_for(
    client: &Client,
    name: &str,
    count: i32,
    replicas: Option<&[Vec<NodeId>]>,
    only_validates: bool,
) -> Result<(), ResponseError> {
    let invalid = |message: &str| ResponseError::new(KafkaError::INVALID_PARTITIONS, message);
    let name = parse_name(name).map_err(|error| {
        ResponseError::new(KafkaError::UNKNOWN_TOPIC_OR_PARTITION, error.message)
    })?;
    let count = u32::try_from(count).map_err(|_| invalid("invalid number of partitions"))?;
    let admin = client.admin();
    let current = admin.describe_topic(&name).await?.partitions.len();
    if count as usize <= current {
        let message =
            format!("the topic has {current} partitions already, and their number can only grow");
        return Err(invalid(&message));
    }
    if count > TOPIC_PARTITIONS_MAX {
        return Err(invalid(&format!(
            "a topic has at most {TOPIC_PARTITIONS_MAX} partitions"
        )));
    }
    let assigned = match (replicas, only_validates) {
        (None, true) => return Ok(admin.validate_add_partitions(&name, count).await?),
        (None, false) => return Ok(admin.add_partitions(&name, count).await.map(drop)?),
        (Some(replicas), true) => {
            admin
                .validate_assigned_partitions(&name, count, replicas)
                .await
        }
        (Some(replicas), false) => admin
            .add_assigned_partitions(&name, count, replicas)
            .await
            .map(drop),
    };
    assigned.map_err(ResponseError::of_assignment)
}
