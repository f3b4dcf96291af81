//! The replicated state of one coordinator, with functions to read it.

use std::collections::{BTreeMap, BTreeSet};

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
    /// The groups that are [in use](Group::is_in_use). It follows from `groups`.
    pub(super) in_use: BTreeSet<GroupId>,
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

    /// The groups that are [in use](Group::is_in_use), by id. Idle groups do not slow this down.
    pub fn groups_in_use(&self) -> impl Iterator<Item = (&GroupId, &Group)> {
        let ids = self.in_use.iter();
        ids.filter_map(|id| self.groups.get_key_value(id))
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

pub(super) fn ids_in_use(groups: &BTreeMap<GroupId, Group>) -> BTreeSet<GroupId> {
    let in_use = groups.iter().filter(|(_, group)| group.is_in_use());
    in_use.map(|(id, _)| id.clone()).collect()
}
