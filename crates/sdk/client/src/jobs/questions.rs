//! Questions to the owner of a job, and its replies.

use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::limits::JOB_WAIT_MS_MAX;
use flotilla_protocol::v1;
use flotilla_types::JobName;
use tokio::time::Instant;

use super::{Claim, Jobs};
use crate::core::{Call, Core, Repeat};
use crate::{ClientError, deadline};

/// How long a node waits for a question or a reply at a time.
const WAIT_AT_A_TIME: Duration = Duration::from_secs(20);

/// A question to the owner of a job. The owner can receive the same question twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobQuestion {
    pub question: Bytes,
    number: u64,
}

impl Jobs {
    /// Asks the owner of a job a question of up to 64 KiB, in a form that it understands, and returns its reply. Waits until
    /// the job has an owner that replies, at most `timeout`. The caller needs the right to own the job.
    pub async fn ask_owner(
        &self,
        job: &JobName,
        question: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, ClientError> {
        let deadline = deadline::after(Instant::now(), timeout);
        let call = Call::per_attempt(|left| v1::AskOwnerRequest {
            job: job.to_string(),
            question: question.clone(),
            max_wait_ms: wait_ms(left),
        });
        let response = self.core.call_until(deadline, Repeat::Always, call);
        Ok(response.await?.answer)
    }
}

/// Waits for questions. Empty if there are none for a while.
pub(super) async fn take(core: &Core, claim: &Claim) -> Result<Vec<JobQuestion>, ClientError> {
    let request = v1::TakeQuestionsRequest {
        job: claim.job.to_string(),
        owner_id: claim.owner.to_string(),
        token: claim.token.get(),
        max_wait_ms: WAIT_AT_A_TIME.as_millis() as u32,
    };
    let timeout = WAIT_AT_A_TIME + core.config.attempt_timeout;
    let taken = core.attempt_nth(0, timeout, request).await?;
    let questions = taken.questions.into_iter();
    let questions = questions.map(|question| JobQuestion {
        question: question.question,
        number: question.number,
    });
    Ok(questions.collect())
}

pub(super) async fn reply(
    core: &Core,
    claim: &Claim,
    question: &JobQuestion,
    reply: Bytes,
) -> Result<(), ClientError> {
    let request = v1::AnswerQuestionRequest {
        job: claim.job.to_string(),
        number: question.number,
        answer: reply,
    };
    core.call(Repeat::Always, request).await.map(drop)
}

/// Leaves time for the response.
fn wait_ms(left: Duration) -> u32 {
    let wait_ms = (left - left / 10).as_millis();
    wait_ms.min(JOB_WAIT_MS_MAX.into()) as u32
}
