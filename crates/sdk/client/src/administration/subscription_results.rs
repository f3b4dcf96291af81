//! Requests to a subscription that the delivering node replies to without changing its progress.

use std::time::Duration;

use flotilla_protocol::v1::subscription_answer::Kind;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, WorkName};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::{Admin, RedriveOptions, SubscriptionRequest};
use crate::ClientError;

/// Interval at which the state of the subscription is checked for the reply.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time for a node to start with the request and to report its reply. A takeover can take place in the meantime.
const REPLY_TIMEOUT: Duration = Duration::from_secs(20);

/// A reply of the delivering node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionAnswer {
    /// Number of the request.
    pub request: u64,
    pub result: SubscriptionResult,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubscriptionResult {
    /// The endpoint's reaction to a test message.
    Test(TestResult),
    /// The number of messages that a redrive would deliver.
    RedriveDryRun { messages: u64 },
}

/// The endpoint's reaction to a test message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestResult {
    pub duration: Duration,
    /// HTTP status. `None` if there was no response.
    pub status: Option<u16>,
    /// The beginning of the response, or why there was none.
    pub detail: String,
}

impl TestResult {
    /// Whether the endpoint has accepted the message.
    pub fn is_success(&self) -> bool {
        self.status.is_some_and(|status| status / 100 == 2)
    }
}

impl Admin {
    /// Sends a test message to the endpoint of a subscription, even if the subscription is paused.
    pub async fn test_subscription(&self, name: &WorkName) -> Result<TestResult, ClientError> {
        match self.ask(name, &SubscriptionRequest::Test).await? {
            SubscriptionResult::Test(result) => Ok(result),
            SubscriptionResult::RedriveDryRun { .. } => Err(ClientError::missing("the result")),
        }
    }

    /// Returns the number of messages that a redrive would deliver.
    pub async fn dry_run_redrive(
        &self,
        name: &WorkName,
        options: RedriveOptions,
    ) -> Result<u64, ClientError> {
        let request = SubscriptionRequest::RedriveDryRun(options);
        match self.ask(name, &request).await? {
            SubscriptionResult::RedriveDryRun { messages } => Ok(messages),
            SubscriptionResult::Test(_) => Err(ClientError::missing("the result")),
        }
    }

    fn ask<'a>(
        &'a self,
        name: &'a WorkName,
        request: &'a SubscriptionRequest,
    ) -> BoxFuture<'a, Result<SubscriptionResult, ClientError>> {
        Box::pin(async move {
            let number = self.request_subscription(name, request).await?;
            let started = Instant::now();
            loop {
                let described = self.describe_subscription(name).await?;
                let replies = described.state.into_iter().flat_map(|state| state.answers);
                if let Some(reply) = replies.into_iter().find(|reply| reply.request == number) {
                    return Ok(reply.result);
                }
                let timeout = described.config.attempt_timeout + REPLY_TIMEOUT;
                if started.elapsed() > timeout {
                    let message = format!(
                        "the node that delivers subscription {name} has not answered within {} s",
                        timeout.as_secs()
                    );
                    return Err(ApiError::new(ErrorCode::Timeout, message).into());
                }
                sleep(POLL_INTERVAL).await;
            }
        })
    }
}

impl SubscriptionAnswer {
    pub(super) fn write(&self) -> v1::SubscriptionAnswer {
        let kind = match &self.result {
            SubscriptionResult::Test(result) => Kind::Test(v1::TestResult {
                duration_ms: u32::try_from(result.duration.as_millis()).unwrap_or(u32::MAX),
                status: result.status.map_or(0, u32::from),
                detail: result.detail.clone(),
            }),
            SubscriptionResult::RedriveDryRun { messages } => Kind::RedriveMessages(*messages),
        };
        v1::SubscriptionAnswer {
            request: self.request,
            kind: Some(kind),
        }
    }

    /// `None` if the reply is of a kind that only later releases support.
    pub(super) fn read(reply: v1::SubscriptionAnswer) -> Option<Self> {
        let result = match reply.kind? {
            Kind::Test(result) => {
                let status = u16::try_from(result.status).ok();
                SubscriptionResult::Test(TestResult {
                    duration: Duration::from_millis(result.duration_ms.into()),
                    status: status.filter(|status| *status > 0),
                    detail: result.detail,
                })
            }
            Kind::RedriveMessages(messages) => SubscriptionResult::RedriveDryRun { messages },
        };
        Some(Self {
            request: reply.request,
            result,
        })
    }
}
