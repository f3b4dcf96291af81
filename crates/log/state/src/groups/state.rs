//! The replicated state of one coordinator, with functions to read it.

use std::collections::BTreeMap;

use flotilla_types::{GroupId, Timestamp};

use super::Group;
use super::jobs::Jobs;
use super::services::Services;
use super::transactions::{EndedNumbers, Transactions};
use crate::image_parts::ImageParts;

/// The state of a coordinator. All replicas have the same state after the same entries. Initially it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CoordinatorState {
    /// The number of joins of all groups so far. It is kept when groups are deleted. A command that expires a
    /// member of a deleted group can therefore not affect a different member.
    pub(super) joins: u64,
    pub(super) groups: BTreeMap<GroupId, Group>,
    pub(super) jobs: Jobs,
    pub(super) services: Services,
    pub(super) transactions: Transactions,
    pub(super) ended: EndedNumbers,
    /// The time of the last search for unused groups.
    pub(super) swept_at: Option<Timestamp>,
    /// The image of a restore that has not arrived completely.
    pub(super) restoring: Option<ImageParts>,
    /// The random number of the last restore.
    pub(super) restored: Option<u64>,
}

impl CoordinatorState {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn group(&self, id: &GroupId) -> Option<&Group> {
        self.groups.get(id)
    }

    /// By id.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = (&GroupId, &Group)> {
        self.groups.iter()
    }

    pub fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    pub fn services(&self) -> &Services {
        &self.services
    }

    pub fn transactions(&self) -> &Transactions {
        &self.transactions
    }
}
