//! Asks one node for metadata.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_protocol::limits::TOPICS_PER_REQUEST_MAX;
use flotilla_protocol::{ApiError, Rpc, WireMessage, call_unary, decode_response, v1};
use flotilla_types::{ErrorCode, TopicName};
use futures::future::try_join_all;
use tokio::time;
use tonic::{Request, Response};

use crate::channels::{Channels, read_status};

/// Many topics take several requests. The list of all topics cannot replace them, because it lacks the internal ones.
pub(super) async fn ask(
    channels: &Channels,
    address: &str,
    topics: &BTreeSet<TopicName>,
    timeout: Duration,
) -> Result<Response<v1::GetMetadataResponse>, ApiError> {
    let names: Vec<_> = topics.iter().map(TopicName::to_string).collect();
    let mut parts = names.chunks(TOPICS_PER_REQUEST_MAX);
    let first = ask_once(channels, address, parts.next().unwrap_or_default(), timeout);
    let further = try_join_all(parts.map(|part| ask_once(channels, address, part, timeout)));
    let (mut response, further) = tokio::try_join!(first, further)?;
    for part in further {
        response.get_mut().topics.extend(part.into_inner().topics);
    }
    Ok(response)
}

async fn ask_once(
    channels: &Channels,
    address: &str,
    topics: &[String],
    timeout: Duration,
) -> Result<Response<v1::GetMetadataResponse>, ApiError> {
    let channel = channels
        .get(address)
        .map_err(|error| ApiError::new(ErrorCode::LeaderNotAvailable, error.to_string()))?;
    // An empty list requests all topics, unless only the nodes are needed.
    let request = v1::GetMetadataRequest {
        nodes_only: topics.is_empty(),
        topics: topics.to_vec(),
    };
    let request = Request::new(request.to_bytes());
    let response = call_unary(channel, v1::GetMetadataRequest::METHOD, request);
    match time::timeout(timeout, response).await {
        Ok(Ok(response)) => Ok(decode_response(response)?),
        Ok(Err(status)) => Err(read_status(address, &status)),
        Err(_) => Err(ApiError::new(
            ErrorCode::Timeout,
            format!("node {address} does not answer"),
        )),
    }
}
