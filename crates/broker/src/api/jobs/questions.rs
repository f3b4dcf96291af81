//! Passes questions to the owner of a job, and its replies back.
//!
//! The leader of the job's coordinator keeps questions and replies in memory. If it changes, callers and owner ask the new
//! leader again, so an owner may receive a question twice.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::limits::JOB_WAIT_MS_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, FencingToken, JobName, MemberId};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;

use super::ownership::{is_ours, session_of};
use super::service::JobService;
use crate::core::call::{
    Access, Audit, Call, CoordinatorCall, RESPONSE_TIMEOUT, ToCoordinator, not_leader,
    remaining_wait_ms,
};
use crate::core::errors;
use crate::core::node::{Node, shutting_down};
use crate::core::origin::Origin;
use crate::limits::{JOB_QUESTION_BYTES_MAX, JOB_QUESTIONS_MAX, JOB_RESPONSE_BYTES_MAX};

/// The open questions to the owners of jobs whose coordinators this node leads.
#[derive(Default)]
pub(crate) struct Questions {
    jobs: Mutex<HashMap<JobName, Open>>,
}

#[derive(Default)]
struct Open {
    /// Questions that the owner has not taken yet.
    waiting: VecDeque<v1::Question>,
    replies: HashMap<u64, oneshot::Sender<Bytes>>,
    arrived: Arc<Notify>,
}

/// A new entry replaces those for which neither a caller nor an owner waits.
fn open_for<'a>(jobs: &'a mut HashMap<JobName, Open>, job: &JobName) -> &'a mut Open {
    if !jobs.contains_key(job) {
        jobs.retain(|_, open| !open.replies.is_empty() || Arc::strong_count(&open.arrived) > 1);
    }
    jobs.entry(job.clone()).or_default()
}

/// Removes a question when its caller no longer waits.
struct Asking<'a> {
    questions: &'a Questions,
    job: &'a JobName,
    number: u64,
}

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        let mut jobs = self.questions.jobs.lock();
        if let Some(open) = jobs.get_mut(self.job) {
            open.replies.remove(&self.number);
            open.waiting.retain(|waiting| waiting.number != self.number);
        }
    }
}

impl Questions {
    fn ask<'a>(
        &'a self,
        job: &'a JobName,
        question: Bytes,
    ) -> Result<(Asking<'a>, oneshot::Receiver<Bytes>), ApiError> {
        let (reply, replied) = oneshot::channel();
        // A reply to an earlier leader must not match.
        let number = rand::random();
        let mut jobs = self.jobs.lock();
        let open = open_for(&mut jobs, job);
        if open.replies.len() >= JOB_QUESTIONS_MAX {
            let message = format!("job {job} has too many unanswered questions: retry later");
            return Err(ApiError::new(ErrorCode::Overloaded, message));
        }
        open.replies.insert(number, reply);
        open.waiting.push_back(v1::Question { number, question });
        open.arrived.notify_one();
        let asking = Asking {
            questions: self,
            job,
            number,
        };
        Ok((asking, replied))
    }

    async fn take(&self, job: &JobName) -> Vec<v1::Question> {
        loop {
            let arrived = {
                let mut jobs = self.jobs.lock();
                let open = open_for(&mut jobs, job);
                if !open.waiting.is_empty() {
                    return open.waiting.drain(..).collect();
                }
                Arc::clone(&open.arrived)
            };
            arrived.notified().await;
        }
    }

    fn reply(&self, job: &JobName, number: u64, reply: Bytes) {
        let mut jobs = self.jobs.lock();
        let waiting = jobs
            .get_mut(job)
            .and_then(|open| open.replies.remove(&number));
        if let Some(waiting) = waiting {
            // Fails if the caller no longer waits.
            let _ = waiting.send(reply);
        }
    }
}

/// Waits for `outcome` while this node leads the coordinator. `None` after `wait_ms`.
async fn while_leading<T>(
    node: &Node,
    coordinator: &Coordinator,
    wait_ms: u32,
    outcome: impl Future<Output = T>,
) -> Result<Option<T>, ApiError> {
    tokio::select! {
        outcome = timeout(Duration::from_millis(wait_ms.into()), outcome) => Ok(outcome.ok()),
        () = node.stop.cancelled() => Err(shutting_down()),
        _ = coordinator.wait_leadership(|now| now.leader != Some(node.id)) => {
            Err(not_leader(node, coordinator.leadership()))
        }
    }
}

fn check_wait(wait_ms: u32) -> Result<(), ApiError> {
    if wait_ms <= JOB_WAIT_MS_MAX {
        return Ok(());
    }
    Err(errors::invalid(format!(
        "max_wait_ms is {wait_ms}, but must be at most {JOB_WAIT_MS_MAX}"
    )))
}

fn check_bytes(what: &str, bytes: &Bytes, bytes_max: usize) -> Result<(), ApiError> {
    if bytes.len() <= bytes_max {
        return Ok(());
    }
    let bytes = bytes.len();
    Err(errors::invalid(format!(
        "{what} has {bytes} bytes, but {bytes_max} is the maximum"
    )))
}

impl Call for v1::AskOwnerRequest {
    type Service = JobService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Own, Resource::Job(&self.job))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::AskOwnerRequest {
    type Subject = JobName;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;

    fn subject(&self) -> &str {
        &self.job
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(self.max_wait_ms.min(JOB_WAIT_MS_MAX).into()) + RESPONSE_TIMEOUT
    }

    fn note_waited(&mut self, waited: Duration) {
        self.max_wait_ms = remaining_wait_ms(self.max_wait_ms, waited);
    }

    async fn handle(
        self,
        service: &JobService,
        coordinator: &Coordinator,
        job: JobName,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        check_wait(self.max_wait_ms)?;
        check_bytes("the question", &self.question, JOB_QUESTION_BYTES_MAX)?;
        let (_asking, replied) = service.questions.ask(&job, self.question)?;
        let replied = while_leading(node, coordinator, self.max_wait_ms, replied).await?;
        let Some(Ok(reply)) = replied else {
            let message =
                format!("the owner of job {job} has not answered in time: retry the request");
            return Err(ApiError::new(ErrorCode::Timeout, message));
        };
        Ok(v1::AskOwnerResponse { answer: reply })
    }
}

impl Call for v1::TakeQuestionsRequest {
    type Service = JobService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Own, Resource::Job(&self.job))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::TakeQuestionsRequest {
    type Subject = JobName;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;

    fn subject(&self) -> &str {
        &self.job
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(self.max_wait_ms.min(JOB_WAIT_MS_MAX).into()) + RESPONSE_TIMEOUT
    }

    fn note_waited(&mut self, waited: Duration) {
        self.max_wait_ms = remaining_wait_ms(self.max_wait_ms, waited);
    }

    async fn handle(
        self,
        service: &JobService,
        coordinator: &Coordinator,
        job: JobName,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        check_wait(self.max_wait_ms)?;
        let owner = MemberId::parse(&self.owner_id)?;
        let token = FencingToken::new(self.token);
        let is_owner = is_ours(node, coordinator, token)?
            && session_of(coordinator, &job, &owner, token.count()).is_some();
        if !is_owner {
            return Err(errors::stale_token(&job, token));
        }
        let taken = service.questions.take(&job);
        let taken = while_leading(node, coordinator, self.max_wait_ms, taken).await?;
        Ok(v1::TakeQuestionsResponse {
            questions: taken.unwrap_or_default(),
        })
    }
}

impl Call for v1::AnswerQuestionRequest {
    type Service = JobService;
    type Route = ToCoordinator;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Own, Resource::Job(&self.job))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::AnswerQuestionRequest {
    type Subject = JobName;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;

    fn subject(&self) -> &str {
        &self.job
    }

    async fn handle(
        self,
        service: &JobService,
        _: &Coordinator,
        job: JobName,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        check_bytes("the answer", &self.answer, JOB_RESPONSE_BYTES_MAX)?;
        service.questions.reply(&job, self.number, self.answer);
        Ok(v1::AnswerQuestionResponse {})
    }
}
