//! Applies commands to the work of a cluster. A command is validated completely before it changes anything.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Work, WorkCommand, WorkId, WorkTable};
use crate::limits::{WORK_CONFIG_BYTES_MAX, WORK_MAX, WORK_REQUESTS_MAX};
use crate::metadata::apply::Effect;
use crate::metadata::{MetadataChange, MetadataOutcome, MetadataRejection};

impl WorkTable {
    pub(in crate::metadata) fn apply(&mut self, command: &WorkCommand) -> Effect {
        let next = self.version.saturating_add(1);
        match command {
            WorkCommand::Create {
                id,
                config,
                creator,
                now,
                owner,
            } => {
                let work = Work {
                    config: config.clone().into(),
                    version: next,
                    creator: creator.clone(),
                    owner: owner.clone(),
                    created_at: *now,
                    requests: BTreeMap::new(),
                };
                self.add(id, work)?;
            }
            WorkCommand::Configure {
                id,
                version,
                config,
                owner,
            } => {
                refuse_large(config)?;
                let work = self.require_version(id, *version)?;
                if *work.config == *config {
                    return Ok(unchanged(*version));
                }
                work.config = config.clone().into();
                work.version = next;
                if owner.is_some() {
                    work.owner.clone_from(owner);
                }
            }
            WorkCommand::Delete { id } => {
                self.require(id)?;
                self.work.remove(id);
            }
            WorkCommand::Request { id, request } => {
                add_request(id, self.require(id)?, next, request)?;
            }
            WorkCommand::FinishRequest { id, number } => {
                let work = self.work.get_mut(id);
                if work.and_then(|work| work.requests.remove(number)).is_none() {
                    return Ok(unchanged(self.version));
                }
            }
            WorkCommand::Transfer {
                id,
                version,
                owner,
                request,
            } => {
                let work = self.require_version(id, *version)?;
                if let Some(request) = request {
                    add_request(id, work, next, request)?;
                }
                work.owner = Some(owner.clone());
            }
        }
        self.version = next;
        let outcome = MetadataOutcome::WorkChanged { version: next };
        Ok((outcome, Some(MetadataChange::Work)))
    }

    fn add(&mut self, id: &WorkId, work: Work) -> Result<(), MetadataRejection> {
        if self.work.contains_key(id) {
            return Err(MetadataRejection::WorkExists { id: id.clone() });
        }
        if self.work.len() >= WORK_MAX {
            return Err(MetadataRejection::TooMuchWork);
        }
        refuse_large(&work.config)?;
        self.work.insert(id.clone(), work);
        Ok(())
    }

    fn require(&mut self, id: &WorkId) -> Result<&mut Work, MetadataRejection> {
        let work = self.work.get_mut(id);
        work.ok_or_else(|| MetadataRejection::UnknownWork { id: id.clone() })
    }

    fn require_version(
        &mut self,
        id: &WorkId,
        version: u64,
    ) -> Result<&mut Work, MetadataRejection> {
        let work = self.require(id)?;
        if work.version != version {
            return Err(MetadataRejection::WorkChanged { id: id.clone() });
        }
        Ok(work)
    }
}

fn add_request(
    id: &WorkId,
    work: &mut Work,
    number: u64,
    request: &Arc<str>,
) -> Result<(), MetadataRejection> {
    if work.requests.len() >= WORK_REQUESTS_MAX {
        return Err(MetadataRejection::TooManyWorkRequests { id: id.clone() });
    }
    work.requests.insert(number, Arc::clone(request));
    Ok(())
}

fn unchanged(version: u64) -> (MetadataOutcome, Option<MetadataChange>) {
    (MetadataOutcome::WorkChanged { version }, None)
}

fn refuse_large(config: &BTreeMap<String, String>) -> Result<(), MetadataRejection> {
    let bytes = config.iter().map(|(key, value)| key.len() + value.len());
    let bytes = bytes.sum();
    if bytes > WORK_CONFIG_BYTES_MAX {
        return Err(MetadataRejection::WorkConfigTooLarge { bytes });
    }
    Ok(())
}
