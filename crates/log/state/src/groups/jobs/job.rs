//! The jobs of one coordinator and their owners.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{JobName, MemberId, Timestamp};

use super::{JobCommand, JobRejection};
use crate::limits::COORDINATOR_JOBS_MAX;

/// The jobs of one coordinator. Initially there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Jobs {
    /// The number of acquisitions of all jobs so far. Tokens are taken from this counter. It is kept when jobs are
    /// deleted, so a job that is created again starts with a greater token.
    pub(super) acquisitions: u64,
    pub(super) jobs: BTreeMap<JobName, Job>,
    /// Derived from `jobs`: those with an owner.
    pub(super) owned: BTreeSet<JobName>,
}

/// A job. It exists from its first owner until it expires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The counter value of the token of the current owner, or of the last one.
    pub token_count: u64,
    pub owner: Option<JobOwner>,
    /// When the ownership last began or ended.
    pub changed_at: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobOwner {
    pub id: MemberId,
    pub client_name: String,
    pub session_timeout_ms: u32,
    /// When it became the owner.
    pub acquired_at: Timestamp,
    /// The number of this owner's last acquisition, counted over all acquisitions at this coordinator. It is
    /// unique. The first acquisition is the token. The number differs from the token if the owner has acquired the
    /// job again.
    pub acquired: u64,
}

impl Jobs {
    pub fn job(&self, name: &JobName) -> Option<&Job> {
        self.jobs.get(name)
    }

    /// By name.
    pub fn jobs(&self) -> impl ExactSizeIterator<Item = (&JobName, &Job)> {
        self.jobs.iter()
    }

    /// The jobs with an owner, by name. The time does not depend on the number of the others.
    pub fn owned(&self) -> impl ExactSizeIterator<Item = (&JobName, &Job)> {
        self.owned.iter().map(|name| (name, &self.jobs[name]))
    }

    /// If the coordinator is full, the command that deletes the older half of the jobs without an owner.
    pub fn plan_eviction(&self) -> Option<JobCommand> {
        if self.jobs.len() < COORDINATOR_JOBS_MAX {
            return None;
        }
        let free = self.jobs.values().filter(|job| job.owner.is_none());
        let mut released: Vec<_> = free.map(|job| job.changed_at).collect();
        released.sort_unstable();
        Some(JobCommand::ExpireJobs {
            now: released[released.len().checked_sub(1)? / 2],
            idle_ms: 0,
        })
    }

    /// The owner of a job, if it has this token.
    pub fn owner(&self, name: &JobName, owner: &MemberId, token_count: u64) -> Option<&JobOwner> {
        let job = self.jobs.get(name)?;
        let owned = job.owner.as_ref().filter(|known| known.id == *owner);
        owned.filter(|_| job.token_count == token_count)
    }

    /// The reason for which `owner` cannot acquire the job now, if it has another owner.
    pub fn held_by_another(&self, name: &JobName, owner: &MemberId) -> Option<JobRejection> {
        let known = self.jobs.get(name)?.owner.as_ref()?;
        (known.id != *owner).then(|| JobRejection::JobHeld {
            job: name.clone(),
            owner: known.id.clone(),
            client_name: known.client_name.clone(),
        })
    }
}
