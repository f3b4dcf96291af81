//! DescribeTransactions and ListTransactions. Clients ask all nodes for their transactions and expect each one once, so a
//! node lists those that a hash attributes to it.

use std::collections::HashSet;

use flotilla_client::internal::group_names::unescape;
use flotilla_client::internal::kafka_transactions::{
    DescribeTransactionRequest, DescribeTransactionResponse, KafkaTransactions,
    ListTransactionsRequest, TransactionState, TransactionSummary,
};
use flotilla_client::{Client, ErrorCode};

use super::{call_error, to_stored, write_producer};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::cluster::{Brokers, number};
use crate::handlers::concurrent::{self, LARGE_PARTS_MAX};
use crate::handlers::groups::coordinator::node_of;
use crate::handlers::repeats::distinct;
use crate::handlers::{Call, Handled};

/// Kafka's names of states. No transaction has the last two here.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "PrepareEpochFence",
    "Dead",
];

pub(super) async fn each(client: &Client, request: &mut Reader, response: &mut Writer) -> Handled {
    let ids = distinct(request.array(Reader::string)?);
    let described = concurrent::each(&ids, LARGE_PARTS_MAX, |id| {
        Box::pin(async move {
            let transactional_id = to_stored(id);
            let wanted = DescribeTransactionRequest { transactional_id };
            match KafkaTransactions::new(client).call(&wanted).await {
                Ok(found) => (id, KafkaError(found.refusal as i16), found),
                Err(error) => (
                    id,
                    call_error(error),
                    DescribeTransactionResponse::default(),
                ),
            }
        })
    });
    response.throttle_time();
    response.array(described.await, |response, (id, error, found)| {
        let summary = found.summary.as_ref();
        response.i16(error.0);
        response.string(id);
        response.string(summary.map_or("", state_name));
        response.i32(summary.map_or(0, |summary| summary.timeout_ms as i32));
        let opened_at_ms = summary.and_then(|summary| summary.opened_at_ms);
        response.i64(opened_at_ms.unwrap_or(-1));
        write_producer(response, summary.and_then(|summary| summary.producer));
        response.array(&found.partitions, |response, topic| {
            response.string(&topic.topic);
            response.indexes(&topic.partitions);
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

pub(super) async fn list(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let states = distinct(request.array(Reader::string)?);
    let producers: HashSet<_> = request.array(Reader::i64)?.into_iter().collect();
    let mut wanted = ListTransactionsRequest::default();
    if call.version >= 1 {
        wanted.older_than_ms = u64::try_from(request.i64()?).ok();
    }
    if call.version >= 2 {
        wanted.id_pattern = request.nullable_string()?.unwrap_or_default();
    }
    let is_any_state = states.is_empty();
    let (known, unknown): (Vec<_>, Vec<_>) = states
        .iter()
        .map(String::as_str)
        .partition(|state| STATES.contains(state));
    let (error, mut listed) = match listed_here(call, client, &wanted).await {
        Ok(listed) => (KafkaError::NONE, listed),
        Err(error) => (error, Vec::new()),
    };
    listed.retain(|one| {
        (is_any_state || known.contains(&state_name(one)))
            && (producers.is_empty() || producers.contains(&producer_id(one)))
    });
    response.throttle_time();
    response.i16(error.0);
    response.array(unknown, |response, state| response.string(state));
    response.array(&listed, |response, one| {
        response.string(&unescape(&one.transactional_id));
        response.i64(producer_id(one));
        response.string(state_name(one));
        response.end();
    });
    response.end();
    Ok(())
}

async fn listed_here(
    call: &Call,
    client: &Client,
    wanted: &ListTransactionsRequest,
) -> Result<Vec<TransactionSummary>, KafkaError> {
    let brokers = Brokers::read(call, client).await.map_err(call_error)?;
    let mut listed = match KafkaTransactions::new(client).call(wanted).await {
        Ok(listed) => listed.transactions,
        // A cluster without support for transactions has none.
        Err(error) if error.code() == ErrorCode::ConfigInvalid => Vec::new(),
        Err(error) if error.code() == ErrorCode::InvalidArgument => {
            return Err(KafkaError::INVALID_REGULAR_EXPRESSION);
        }
        Err(error) => return Err(call_error(error)),
    };
    let here = number(call.session.config.node);
    listed
        .retain(|one| node_of(&brokers, &one.transactional_id).is_some_and(|node| node.id == here));
    Ok(listed)
}

fn producer_id(summary: &TransactionSummary) -> i64 {
    summary.producer.map_or(-1, |producer| producer.id as i64)
}

fn state_name(summary: &TransactionSummary) -> &'static str {
    match summary.state() {
        TransactionState::Empty => "Empty",
        TransactionState::Open => "Ongoing",
        TransactionState::Committing => "PrepareCommit",
        TransactionState::Aborting => "PrepareAbort",
        TransactionState::Committed => "CompleteCommit",
        TransactionState::Aborted => "CompleteAbort",
    }
}
