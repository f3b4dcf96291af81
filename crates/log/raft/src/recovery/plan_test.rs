//! Plans for any logs of the three replicas of a partition.

use std::collections::BTreeSet;

use flotilla_state::metadata::{FormatLevel, MetadataCommand, MetadataState, NodeDuty};
use flotilla_state::recovery::Loss;
use flotilla_types::{
    FoundingId, Lineage, NodeAddresses, NodeId, Offset, RaftGroupId, Timestamp, TopicName,
};
use proptest::prelude::*;

use super::inventory::{Contents, Inventory, Replica};
use super::plan::{Plan, log_id};
use crate::machine::StoredRecords;
use crate::type_config::Membership;

const PARTITION: RaftGroupId = RaftGroupId::new(1);

fn metadata() -> MetadataState {
    let mut state = MetadataState::new();
    for id in 1..=3 {
        let _ = state.apply(&MetadataCommand::RegisterNode {
            id: NodeId::new(id),
            lineage: Lineage::first(1),
            addresses: NodeAddresses {
                client: String::new(),
                peer: String::new(),
            },
            duty_if_new: NodeDuty::Active,
            format_level: FormatLevel::CURRENT,
        });
    }
    let _ = state.apply(&MetadataCommand::CreateTopic {
        name: TopicName::parse("orders").unwrap(),
        partitions: 1,
        replication_factor: 3,
        config: Vec::new(),
        is_internal: false,
    });
    state
}

/// A survivor whose log of the partition ends at this term and index, with one record in each entry.
fn survivor(node: u64, last: Option<(u64, u64)>) -> Inventory {
    let replica = |(term, index), contents| Replica {
        committed: None,
        last: log_id(term, index),
        membership: Membership::new_with_defaults(vec![[1, 2, 3].into()], []),
        is_intact: true,
        contents,
    };
    let records = last.map(|last| {
        let records = StoredRecords {
            start: Offset::ZERO,
            committed_end: Offset::ZERO,
            end: Offset::new(last.1),
            appended_at: None,
        };
        (PARTITION, replica(last, Contents::Records(records)))
    });
    let state = replica((1, 9), Contents::State(metadata().encode().into()));
    let replicas = records.into_iter().chain([(RaftGroupId::METADATA, state)]);
    Inventory {
        archived: None,
        node: NodeId::new(node),
        start: Lineage::first(1).current(),
        taken_at: Timestamp::from_millis(node.cast_signed()),
        term: 3,
        replicas: replicas.collect(),
        unusable: BTreeSet::new(),
    }
}

proptest! {
    #[test]
    fn all_survivors_continue_from_the_most_recent_log(
        logs in prop::collection::vec(prop::option::of((1_u64..4, 1_u64..200)), 1..=3),
    ) {
        let mut inventories: Vec<_> = (1..).zip(&logs).map(|(node, last)| survivor(node, *last)).collect();
        for inventory in &inventories {
            prop_assert_eq!(&Inventory::decode(inventory.encode()).unwrap(), inventory);
        }
        let plan = Plan::new(FoundingId::new(7), &inventories).unwrap();
        inventories.reverse();
        prop_assert_eq!(&Plan::new(FoundingId::new(7), &inventories).unwrap(), &plan);

        let (state, how) = (&plan.metadata, &plan.partitions[&PARTITION]);
        prop_assert_eq!(&MetadataState::decode(&state.encode()).unwrap(), state);
        prop_assert_eq!(state.nodes().len(), logs.len());
        prop_assert!(state.is_removed(RaftGroupId::new(2)), "a lost node may have used this ID");
        prop_assert!(how.membership.voter_ids().any(|voter| voter == how.source.get()));
        let members: BTreeSet<_> = how.membership.nodes().map(|(id, ())| NodeId::new(*id)).collect();
        prop_assert_eq!(members, state.placement(PARTITION).unwrap().hosts().collect::<BTreeSet<_>>());

        let survived = state.recoveries()[0].partitions.values().next().unwrap();
        let newest = logs.iter().flatten().max();
        prop_assert_eq!(survived.end.get(), newest.map_or(0, |(_, index)| *index));
        let loss = match logs.iter().flatten().count() {
            0 => Loss::Everything,
            1 => Loss::Tail,
            _ => Loss::Nothing,
        };
        prop_assert_eq!(survived.loss, loss);
    }
}
