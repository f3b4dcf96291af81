//! AddPartitionsToTxn and AddOffsetsToTxn, with which a client of version 1 names the participants of its transaction.

use std::collections::HashMap;

use flotilla_client::Client;
use flotilla_client::internal::group_names::stored_id;
use flotilla_client::internal::kafka_transactions::{
    EnlistRequest, KafkaTransactions, RefusedPartitions, TopicPartitions,
};

use super::{FENCED_SINCE, call_error, read_id, read_producer, refusal_error};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::repeats::merged_distinct;
use crate::handlers::{Call, Handled};

pub(super) async fn partitions(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let mut wanted = read_owner(request)?;
    let topics =
        request.structures(|request| Ok((request.string()?, request.array(Reader::u32)?)))?;
    let topics = merged_distinct(topics).into_iter();
    let topics = topics.map(|(topic, partitions)| TopicPartitions {
        topic,
        topic_id: 0,
        partitions,
    });
    wanted.partitions = topics.collect();
    let (whole, refused) = enlist(call, client, &wanted).await;
    let causes = by_partition(&refused);
    let others = if causes.is_empty() {
        whole
    } else {
        KafkaError::OPERATION_NOT_ATTEMPTED
    };
    response.throttle_time();
    response.array(&wanted.partitions, |response, topic| {
        response.string(&topic.topic);
        response.array(&topic.partitions, |response, index| {
            let cause = causes.get(&(topic.topic.as_str(), *index));
            response.i32(*index as i32);
            response.i16(cause.unwrap_or(&others).0);
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

pub(super) async fn group(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let mut wanted = read_owner(request)?;
    wanted.group_ids.push(stored_id(&request.string()?));
    let (error, _) = enlist(call, client, &wanted).await;
    response.throttle_time();
    response.i16(error.0);
    response.end();
    Ok(())
}

/// Reads the fields with which both requests begin.
fn read_owner(request: &mut Reader) -> Read<EnlistRequest> {
    Ok(EnlistRequest {
        transactional_id: read_id(request)?,
        producer: Some(read_producer(request)?),
        ..EnlistRequest::default()
    })
}

/// Returns the error of the whole request, and the partitions that are its cause.
async fn enlist(
    call: &Call,
    client: &Client,
    wanted: &EnlistRequest,
) -> (KafkaError, Vec<RefusedPartitions>) {
    let enlisted = match KafkaTransactions::new(client).call(wanted).await {
        Ok(enlisted) => enlisted,
        Err(error) => return (call_error(error), Vec::new()),
    };
    let error = refusal_error(enlisted.refusal, call.field_since(FENCED_SINCE));
    if error == KafkaError::NONE {
        call.session.transaction.remember(enlisted.number);
    }
    (error, enlisted.refused)
}

fn by_partition(refused: &[RefusedPartitions]) -> HashMap<(&str, u32), KafkaError> {
    let mut errors = HashMap::new();
    for one in refused {
        if let Some(topic) = &one.partitions {
            let error = KafkaError(one.refusal as i16);
            let indexes = topic.partitions.iter();
            errors.extend(indexes.map(|index| ((topic.topic.as_str(), *index), error)));
        }
    }
    errors
}
