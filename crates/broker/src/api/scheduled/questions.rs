//! Asks the owners of the jobs that publish scheduled messages.

use flotilla_protocol::internal::v1::schedule_question::Question;
use flotilla_protocol::internal::v1::{ScheduleAnswer, ScheduleQuestion};
use flotilla_protocol::{ApiError, schedule_job, v1};
use flotilla_types::{ErrorCode, PartitionIndex};

use crate::api::jobs::JobService;
use crate::core::call::route;
use crate::core::origin::Origin;

/// Long enough for another node to take over the job.
pub(super) const REPLY_TIMEOUT_MS: u32 = 15_000;

pub(super) async fn ask(
    jobs: &JobService,
    partition: PartitionIndex,
    question: Question,
    timeout_ms: u32,
) -> Result<ScheduleAnswer, ApiError> {
    let question = ScheduleQuestion {
        question: Some(question),
    };
    let request = v1::AskOwnerRequest {
        job: schedule_job(partition).to_string(),
        question: question.to_bytes(),
        max_wait_ms: timeout_ms,
    };
    let response = route(jobs, request, Origin::default()).await?;
    ScheduleAnswer::from_bytes(response.answer).ok_or_else(|| {
        let message = "the job for scheduled messages has answered something else";
        ApiError::new(ErrorCode::Internal, message)
    })
}
