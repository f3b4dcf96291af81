//! Jobs: exclusive ownership of a task, so that only one process at a time performs it.
//!
//! ```text
//!   coordinator ◄── AcquireJob ── Jobs::acquire ──► JobOwnership ──► the application
//!               ◄── RenewJob ──── renewal task ───► lost ─┘
//! ```
//!
//! The coordinator decides which process owns a job. This module tracks how long an ownership is valid.

mod acquisition;
mod config;
mod list;
mod ownership;
mod questions;
mod renewal;

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1::ListJobsRequest;
use flotilla_types::{FencingToken, JobName, MemberId};
use tokio::time::Instant;

pub use config::JobConfig;
pub use list::{JobDescription, JobOwner};
pub use ownership::JobOwnership;
pub use questions::JobQuestion;

use crate::ClientError;
use crate::core::Core;
use crate::deadline;

/// Acquires jobs and lists them. Cheap to clone.
///
/// ```no_run
/// # use flotilla_client::*;
/// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// let config = JobConfig::new(JobName::parse("nightly-export")?);
/// let ownership = client.jobs().acquire(config).await?; // one process at a time comes here
/// tokio::select! {
///     () = export(ownership.token()) => ownership.release().await?,
///     () = ownership.lost() => println!("another process may do it by now"),
/// }
/// # async fn export(_: FencingToken) {}
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Jobs {
    core: Arc<Core>,
}

/// Identifies an ownership.
#[derive(Clone, Debug)]
struct Claim {
    job: JobName,
    owner: MemberId,
    token: FencingToken,
}

impl Jobs {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self { core }
    }

    /// Waits until this process owns the job. Fails only with errors that are not retryable, for example
    /// `COORDINATOR_FULL`.
    ///
    /// If the call is cancelled, the job may stay unavailable to other processes until the session timeout has
    /// passed.
    pub async fn acquire(&self, config: JobConfig) -> Result<JobOwnership, ClientError> {
        loop {
            let acquired = self.acquire_within(config.clone(), Duration::MAX).await?;
            if let Some(ownership) = acquired {
                return Ok(ownership);
            }
        }
    }

    /// Like [`acquire`](Self::acquire), with a maximum wait time. At least one attempt is made. `None` if
    /// another process still owns the job.
    pub async fn acquire_within(
        &self,
        config: JobConfig,
        timeout: Duration,
    ) -> Result<Option<JobOwnership>, ClientError> {
        config.validate()?;
        let deadline = deadline::after(Instant::now(), timeout);
        let acquired = acquisition::acquire(&self.core, &config, deadline).await?;
        Ok(acquired.map(|acquired| JobOwnership::start(Arc::clone(&self.core), acquired)))
    }

    /// Lists all jobs, with and without an owner, sorted by name.
    pub async fn list(&self) -> Result<Vec<JobDescription>, ClientError> {
        list::list(&self.core, ListJobsRequest::default()).await
    }

    /// Lists the jobs that have an owner, sorted by name.
    pub async fn list_owned(&self) -> Result<Vec<JobDescription>, ClientError> {
        let mut jobs = list::list(&self.core, ListJobsRequest { owned_only: true }).await?;
        // Nodes of earlier releases list all.
        jobs.retain(|job| job.owner.is_some());
        Ok(jobs)
    }
}
