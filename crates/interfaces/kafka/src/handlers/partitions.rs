//! CreatePartitions: more partitions for existing topics.

use flotilla_client::Client;
use futures::FutureExt;

use super::Handled;
use super::each_topic::change_all;
use super::response_error::{ResponseError, parse_name, write_error};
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
            request.array(Reader::i32)?;
            request.end()
        })?;
        request.end()?;
        Ok((name, count, assignments.is_some()))
    })?;
    let timeout_ms = request.i32()?;
    let only_validates = request.bool()?;
    let outcomes = change_all(
        &wanted,
        |(name, ..)| name,
        |(name, count, has_assignments)| {
            if *has_assignments {
                std::future::ready(Err(ResponseError::chosen_replicas())).boxed()
            } else {
                create_for(client, name, *count, only_validates).boxed()
            }
        },
        timeout_ms,
    )
    .await;
    let created = wanted.into_iter().zip(outcomes);
    response.throttle_time();
    response.array(created, |response, ((name, ..), outcome)| {
        response.string(&name);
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
    only_validates: bool,
) -> Result<(), ResponseError> {
    let invalid = |message: &str| ResponseError::new(KafkaError::INVALID_PARTITIONS, message);
    let name = parse_name(name)?;
    let count = u32::try_from(count).map_err(|_| invalid("invalid number of partitions"))?;
    let admin = client.admin();
    let current = admin.describe_topic(&name).await?.partitions.len();
    if count as usize <= current {
        let message =
            format!("the topic has {current} partitions already, and their number can only grow");
        return Err(invalid(&message));
    }
    if !only_validates {
        admin.add_partitions(&name, count).await?;
    }
    Ok(())
}
