//! Determines leadership transfers, so that each group is led by its preferred leader.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{NodeId, RaftGroupId};

use crate::metadata::MetadataState;

/// A leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderTransfer {
    pub raft_group: RaftGroupId,
    pub from: NodeId,
    pub to: NodeId,
}

impl MetadataState {
    /// The transfers after which every partition and coordinator is led by its preferred leader. Groups without a
    /// known leader, and groups whose preferred leader is not in `live`, are skipped.
    pub fn leader_transfers(
        &self,
        leaders: &BTreeMap<RaftGroupId, NodeId>,
        live: &BTreeSet<NodeId>,
    ) -> Vec<LeaderTransfer> {
        let transfers = self.placements().filter_map(|placed| {
            let from = *leaders.get(&placed.raft_group)?;
            let to = placed.preferred_leader();
            (from != to && live.contains(&to)).then_some(LeaderTransfer {
                raft_group: placed.raft_group,
                from,
                to,
            })
        });
        transfers.collect()
    }
}
