//! One request for metadata to one node.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_protocol::limits::TOPICS_PER_REQUEST_MAX;
use flotilla_protocol::{ApiError, Rpc, WireMessage, call_unary, decode_response, v1};
use flotilla_types::{ErrorCode, TopicName};
use tokio::time;
use tonic::{Request, Response};

use crate::channels::{Channels, read_status};

pub(super) async fn ask(
    channels: &Channels,
    address: &str,
    topics: &BTreeSet<TopicName>,
    timeout: Duration,
) -> Result<Response<v1::GetMetadataResponse>, ApiError> {
    let channel = channels
        .get(address)
        .map_err(|error| ApiError::new(ErrorCode::LeaderNotAvailable, error.to_string()))?;
    // An empty list requests all topics, unless only the nodes are needed.
    let request = v1::GetMetadataRequest {
        nodes_only: topics.is_empty(),
        topics: if topics.len() > TOPICS_PER_REQUEST_MAX {
            Vec::new()
        } else {
            topics.iter().map(TopicName::to_string).collect()
        },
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
