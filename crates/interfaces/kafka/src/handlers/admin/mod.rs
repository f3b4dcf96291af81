//! The requests with which tools administer replicas, leaders, users and the cluster.

mod config_resources;
mod elections;
mod features;
pub(super) mod group_settings;
mod placements;
mod quorum;
mod reassignments;
mod users;

use std::time::Duration;

use flotilla_client::Client;
use flotilla_client::internal::may;
use tokio::time::Instant;

pub(super) use self::placements::Placements;
use super::response_error::ResponseError;
use super::{Call, Handled};
use crate::codec::apis::Api;
use crate::codec::errors::KafkaError;
use crate::codec::reader::{ReadError, Reader};
use crate::codec::writer::Writer;

/// Kafka's default for these requests, and the longest time in which one starts changes.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    match call.facts.api {
        Api::AlterPartitionReassignments => {
            reassignments::alter(call, client, request, response).await
        }
        Api::ListPartitionReassignments => {
            reassignments::list(call, client, request, response).await
        }
        Api::ElectLeaders => elections::elect(call, client, request, response).await,
        Api::DescribeQuorum => quorum::describe(call, client, request, response).await,
        Api::UpdateFeatures => features::update(call, client, request, response).await,
        Api::ListConfigResources => config_resources::list(call, client, request, response).await,
        Api::DescribeUserScramCredentials => users::describe(client, request, response).await,
        Api::AlterUserScramCredentials => users::alter(client, request, response).await,
        _ => Err(ReadError::Malformed.into()),
    }
}

/// For a request that may need no call that checks this right.
pub(super) async fn require_alter_cluster(client: &Client) -> Result<(), ResponseError> {
    if may(&client.admin(), "alter", "cluster").await? {
        return Ok(());
    }
    let message = "the caller may not alter the cluster";
    Err(ResponseError::new(
        KafkaError::CLUSTER_AUTHORIZATION_FAILED,
        message,
    ))
}

/// The time after which a request starts no further change.
#[derive(Clone, Copy)]
struct Deadline(Instant);

impl Deadline {
    /// Clients send 0 or less to set no limit.
    fn after(timeout_ms: i32) -> Self {
        let wanted = u64::try_from(timeout_ms).ok().filter(|wanted| *wanted > 0);
        Self(Instant::now() + wanted.map_or(TIMEOUT, Duration::from_millis).min(TIMEOUT))
    }

    fn check(self) -> Result<(), ResponseError> {
        if Instant::now() < self.0 {
            return Ok(());
        }
        let message = "the time of the request was over before this change began: repeat it";
        Err(ResponseError::new(KafkaError::REQUEST_TIMED_OUT, message))
    }
}
