//! The list of jobs and their owners.

use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{FencingToken, JobName, MemberId, Timestamp};

use crate::ClientError;
use crate::core::{Core, Repeat};

/// An entry in the list of jobs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobDescription {
    pub job: JobName,
    /// Token of the current owner, or of the last one.
    pub token: FencingToken,
    /// `None` if the job has no owner.
    pub owner: Option<JobOwner>,
    /// What the owner has reported last: see [`JobOwnership::report`](crate::JobOwnership::report).
    pub report: Option<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobOwner {
    pub id: MemberId,
    /// Name of the client program.
    pub client_name: String,
    /// The ownership ends if it is not renewed for this time.
    pub session_timeout: Duration,
    /// By the coordinator's clock.
    pub acquired_at: Timestamp,
}

pub(super) async fn list(
    core: &Core,
    request: v1::ListJobsRequest,
) -> Result<Vec<JobDescription>, ClientError> {
    let response = core.call(Repeat::ReadOnly, request).await?;
    response.jobs.into_iter().map(read_job).collect()
}

fn read_job(job: v1::Job) -> Result<JobDescription, ClientError> {
    Ok(JobDescription {
        job: JobName::parse(&job.name).map_err(ApiError::from)?,
        token: FencingToken::new(job.token),
        owner: job.owner.map(read_owner).transpose()?,
        report: job.report,
    })
}

fn read_owner(owner: v1::JobOwner) -> Result<JobOwner, ClientError> {
    Ok(JobOwner {
        id: MemberId::parse(&owner.owner_id).map_err(ApiError::from)?,
        client_name: owner.client_name,
        session_timeout: Duration::from_millis(owner.session_timeout_ms.into()),
        acquired_at: Timestamp::from_millis(owner.acquired_at_ms),
    })
}
