//! Asks the node that delivers what it has done with a message.

use flotilla_protocol::{ApiError, progress_topic, v1};
use flotilla_types::{ErrorCode, WorkName};

use crate::api::jobs::JobService;
use crate::core::call::route;
use crate::core::origin::Origin;

/// How long one owner may take to reply.
const REPLY_TIMEOUT_MS: u32 = 5_000;
/// A question is lost together with the owner that has taken it. These are enough for another node to take over.
const ATTEMPTS_MAX: u32 = 4;

pub(super) async fn trace(
    jobs: &JobService,
    subscription: &WorkName,
    question: &v1::TraceDeliveryRequest,
) -> Result<v1::TraceDeliveryResponse, ApiError> {
    let request = v1::AskOwnerRequest {
        job: progress_topic(subscription).to_string(),
        question: question.to_bytes(),
        max_wait_ms: REPLY_TIMEOUT_MS,
    };
    for _ in 0..ATTEMPTS_MAX {
        let reply = match route(jobs, request.clone(), Origin::default()).await {
            Ok(response) => response.answer,
            Err(error) if error.code == ErrorCode::Timeout => continue,
            Err(error) => return Err(error),
        };
        return v1::TraceDeliveryResponse::from_bytes(&reply).ok_or_else(|| {
            let message = "the node that delivers has answered something else";
            ApiError::new(ErrorCode::Internal, message)
        });
    }
    let message = format!("no node delivers subscription {subscription} at the moment");
    Err(ApiError::new(ErrorCode::Timeout, message))
}
