//! The owners of jobs whose producers append to this partition. Each of them must append a fencing entry before its
//! first batch.
//!
//! A job has one owner at a time, and each later owner has a greater fencing token. The producer ID of an owner
//! contains its token. A partition accepts its batches only if its token is the one of the last fencing entry for
//! the job. An owner that was paused while another one has started can therefore append nothing, neither to
//! partitions that it has used before nor to others.
//!
//! An owner may start several producers, one after the other. They all begin with the first sequence. To
//! distinguish them, each one is a separate instance: its fencing entry gives it the next epoch, and only batches
//! of the latest instance are accepted. Fencing the latest instance again changes nothing.
//!
//! Owners that are no longer stored remain fenced. For each coordinator, the greatest removed token is kept, and
//! fencing entries with tokens up to it are rejected. An owner that is still active then acquires a new token.
//!
//! An owner can store a source position with each batch. The next owner of the job continues there, so a job with a
//! source position is never removed. If all stored jobs have one, the partition accepts no other job.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_batch::BatchProducer;
use flotilla_types::{
    Defect, FencingToken, JobName, Offset, ProducerEpoch, ProducerId, SourcePosition,
};

use super::Rejection;
use crate::limits::{PARTITION_OWNERS_MAX, PRODUCER_EPOCH_MAX};

/// The last owner of each job, up to a maximum number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct OwnerTable {
    owners: BTreeMap<JobName, Owner>,
    /// Derived from `owners`, as is `by_silence`.
    jobs: BTreeMap<FencingToken, JobName>,
    by_silence: BTreeSet<(Offset, JobName)>,
    /// By coordinator: fencing entries with tokens up to this one are rejected.
    floors: BTreeMap<u8, FencingToken>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) token: FencingToken,
    /// The latest instance of the owner's producer, as chosen by the owner, and its epoch.
    pub(super) instance: u64,
    pub(super) epoch: ProducerEpoch,
    /// The next offset of the log at the time of the owner's last append or fencing entry.
    pub(super) heard_at: Offset,
    /// Kept from owner to owner.
    pub(super) position: Option<SourcePosition>,
}

/// The result of a fencing entry.
pub(super) struct Fenced {
    pub(super) epoch: ProducerEpoch,
    /// The owner that can no longer append.
    pub(super) replaced: Option<FencingToken>,
}

impl Owner {
    /// Makes this instance the latest one and returns its epoch.
    fn start(&mut self, instance: u64) -> Result<ProducerEpoch, Rejection> {
        if self.instance != instance {
            let next = self.epoch.get().saturating_add(1);
            if next > PRODUCER_EPOCH_MAX {
                return Err(Rejection::OwnerFenced { found: self.token });
            }
            self.epoch = ProducerEpoch::new(next);
            self.instance = instance;
        }
        Ok(self.epoch)
    }
}

impl OwnerTable {
    /// Rejects producers of owners that are fenced or have no fencing entry yet.
    pub(super) fn check(&self, producer: BatchProducer) -> Result<(), Rejection> {
        let Some(token) = producer.id.token() else {
            return Ok(());
        };
        if Defect::IgnoreFence.is_planted() {
            return Ok(());
        }
        let job = self.jobs.get(&token);
        let owner = job.and_then(|job| self.owners.get(job));
        match owner {
            None => Err(Rejection::OwnerFenced { found: token }),
            Some(owner) if owner.epoch != producer.epoch => Err(Rejection::ProducerFenced {
                producer: producer.id,
                current: owner.epoch,
                found: producer.epoch,
            }),
            Some(_) => Ok(()),
        }
    }

    /// Makes this instance of the owner's producer the only one that may append for the job.
    pub(super) fn fence(
        &mut self,
        job: &JobName,
        token: FencingToken,
        instance: u64,
        next_offset: Offset,
    ) -> Result<Fenced, Rejection> {
        if let Some(owner) = self.owners.get_mut(job)
            && owner.token == token
        {
            return owner.start(instance).map(|epoch| Fenced {
                epoch,
                replaced: None,
            });
        }
        let known = self.owners.get(job).map(|owner| owner.token);
        let floor = self.floors.get(&token.coordinator()).copied();
        let is_taken = self.jobs.contains_key(&token);
        if !token.is_possible() || is_taken || floor.max(known) >= Some(token) {
            return Err(Rejection::OwnerFenced { found: token });
        }
        if known.is_none() && self.is_full() {
            return Err(Rejection::OwnersFull);
        }
        let position = self.remove(job).and_then(|owner| owner.position);
        self.insert(
            job.clone(),
            Owner {
                token,
                instance,
                epoch: ProducerEpoch::new(0),
                heard_at: next_offset,
                position,
            },
        );
        Ok(Fenced {
            epoch: ProducerEpoch::new(0),
            replaced: known,
        })
    }

    /// Records that the producer of an owner has appended at this offset.
    pub(super) fn record_append(&mut self, producer: ProducerId, offset: Offset) {
        let job = producer.token().and_then(|token| self.jobs.get(&token));
        let Some(job) = job.cloned() else { return };
        if let Some(owner) = self.owners.get_mut(&job) {
            self.by_silence.remove(&(owner.heard_at, job.clone()));
            owner.heard_at = offset;
            self.by_silence.insert((offset, job));
        }
    }

    /// Stores how far the owner of this producer has come.
    pub(super) fn set_position(&mut self, producer: ProducerId, position: &SourcePosition) {
        let job = producer.token().and_then(|token| self.jobs.get(&token));
        if let Some(owner) = job.and_then(|job| self.owners.get_mut(job)) {
            owner.position = Some(position.clone());
        }
    }

    pub(super) fn position(&self, job: &JobName) -> Option<&SourcePosition> {
        self.owners.get(job)?.position.as_ref()
    }

    /// Whether no further job can be stored, because no stored one can be removed.
    fn is_full(&self) -> bool {
        let mut owners = self.owners.values();
        self.owners.len() >= PARTITION_OWNERS_MAX && owners.all(|owner| owner.position.is_some())
    }

    /// If there are too many owners, removes the one that was inactive longest, except the owner of this job
    /// and those with a source position. Returns its token.
    pub(super) fn forget_surplus(&mut self, but_not: &JobName) -> Option<FencingToken> {
        if self.owners.len() <= PARTITION_OWNERS_MAX {
            return None;
        }
        let others = self.by_silence.iter().filter(|(_, job)| job != but_not);
        let mut others = others.filter(|(_, job)| self.position(job).is_none());
        let (_, job) = others.next().cloned()?;
        let token = self.remove(&job)?.token;
        let floor = self.floors.entry(token.coordinator()).or_insert(token);
        *floor = token.max(*floor);
        Some(token)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&JobName, &Owner)> {
        self.owners.iter()
    }

    pub(super) fn floors(&self) -> impl Iterator<Item = FencingToken> {
        self.floors.values().copied()
    }

    /// Restores the output of `iter` and `floors`. Returns `None` if it is inconsistent.
    pub(super) fn restore(
        owners: impl Iterator<Item = (JobName, Owner)>,
        floors: impl Iterator<Item = FencingToken>,
    ) -> Option<Self> {
        let mut table = Self::default();
        for (job, owner) in owners {
            let is_new = !table.owners.contains_key(&job) && !table.jobs.contains_key(&owner.token);
            if !is_new {
                return None;
            }
            table.insert(job, owner);
        }
        for floor in floors {
            if table.floors.insert(floor.coordinator(), floor).is_some() {
                return None;
            }
        }
        Some(table)
    }

    fn insert(&mut self, job: JobName, owner: Owner) {
        self.jobs.insert(owner.token, job.clone());
        self.by_silence.insert((owner.heard_at, job.clone()));
        self.owners.insert(job, owner);
    }

    fn remove(&mut self, job: &JobName) -> Option<Owner> {
        let owner = self.owners.remove(job)?;
        self.jobs.remove(&owner.token);
        self.by_silence.remove(&(owner.heard_at, job.clone()));
        Some(owner)
    }
}
