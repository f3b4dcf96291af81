//! The outcomes of commands for jobs.

use flotilla_types::{ErrorCode, JobName, MemberId};

use crate::limits::COORDINATOR_JOBS_MAX;

/// The outcome of one command. `Rejected` and `Stale` mean that nothing has changed.
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    /// The caller is the owner. The token has this counter value.
    Acquired {
        token_count: u64,
    },
    /// The ownership has ended.
    Ended,
    /// The ownership had already ended, or the job was acquired again. Nothing has changed.
    Stale,
    JobsExpired {
        count: usize,
    },
    Rejected(JobRejection),
}

/// Why a command was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JobRejection {
    #[error(
        "cannot create job {job}: its coordinator already has the maximum of {COORDINATOR_JOBS_MAX} jobs"
    )]
    CoordinatorFull { job: JobName },
    #[error("job {job} is owned by {owner}{}", named(client_name))]
    JobHeld {
        job: JobName,
        owner: MemberId,
        client_name: String,
    },
}

impl JobRejection {
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::CoordinatorFull { .. } => ErrorCode::CoordinatorFull,
            Self::JobHeld { .. } => ErrorCode::JobHeld,
        }
    }
}

/// The name of the program, if it has sent one.
fn named(client_name: &str) -> String {
    if client_name.is_empty() {
        String::new()
    } else {
        format!(" ({client_name})")
    }
}
