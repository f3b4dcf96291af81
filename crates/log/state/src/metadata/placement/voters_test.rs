use flotilla_types::{Lineage, NodeId};
use proptest::prelude::*;

use crate::metadata::test_commands::{apply, cluster, register};
use crate::metadata::{MetadataCommand, MetadataState, NodeDuty};

fn give(state: &mut MetadataState, duties: &[(u64, NodeDuty)]) {
    let duties = duties.iter().map(|(id, duty)| (NodeId::new(*id), *duty));
    let command = MetadataCommand::ChangePlacement {
        placement_version: state.placement_version(),
        duties: duties.collect(),
        moves: Vec::new(),
    };
    let _ = apply(state, &command);
}

/// While all nodes respond.
fn wanted(state: &MetadataState, current: &[u64]) -> Vec<u64> {
    let all: Vec<_> = state.nodes().map(|node| node.id.get()).collect();
    wanted_of(state, current, &all)
}

fn wanted_of(state: &MetadataState, current: &[u64], responding: &[u64]) -> Vec<u64> {
    let [current, responding] = [current, responding]
        .map(|nodes| nodes.iter().copied().map(NodeId::new).collect::<Vec<_>>());
    let wanted = state.wanted_metadata_voters(&current, &responding);
    wanted.into_iter().map(NodeId::get).collect()
}

#[test]
fn eligible_voters_are_kept() {
    let mut state = cluster(5);
    assert_eq!(wanted(&state, &[3, 4, 5]), [3, 4, 5]);
    give(&mut state, &[(4, NodeDuty::Spare)]);
    assert_eq!(wanted(&state, &[3, 4, 5]), [3, 4, 5]);
    // Nodes 6 and 7 found the cluster too, and have not registered yet.
    assert_eq!(wanted(&state, &[1, 2, 5, 6, 7]), [1, 2, 5, 6, 7]);
}

#[test]
fn active_nodes_take_the_place_of_voters_that_leave() {
    let mut state = cluster(5);
    give(&mut state, &[(4, NodeDuty::Spare), (2, NodeDuty::Draining)]);
    assert_eq!(wanted(&state, &[1, 2, 3]), [1, 3, 5]);
    give(&mut state, &[(5, NodeDuty::Removed)]);
    assert_eq!(wanted(&state, &[1, 3, 5]), [1, 3]);
    let _ = state.apply(&register(6, Lineage::first(1)));
    assert_eq!(wanted(&state, &[1, 3]), [1, 3, 6]);
}

#[test]
fn unresponsive_node_is_the_last_choice_as_a_voter() {
    let mut state = cluster(5);
    give(&mut state, &[(3, NodeDuty::Draining)]);
    assert_eq!(wanted_of(&state, &[1, 2, 3], &[1, 2, 3, 5]), [1, 2, 5]);
    // Then it keeps the vote that it got.
    assert_eq!(wanted_of(&state, &[1, 2, 5], &[1, 2, 4]), [1, 2, 5]);
    give(&mut state, &[(5, NodeDuty::Spare)]);
    assert_eq!(wanted_of(&state, &[1, 2, 3], &[1, 2, 3]), [1, 2, 4]);
}

#[test]
fn a_lone_founder_gets_two_more_voters() {
    assert_eq!(wanted(&cluster(1), &[1]), [1]);
    assert_eq!(wanted(&cluster(2), &[1]), [1, 2]);
    assert_eq!(wanted(&cluster(5), &[1]), [1, 2, 3]);
}

#[test]
fn set_of_voters_is_never_empty() {
    let mut state = cluster(1);
    give(&mut state, &[(1, NodeDuty::Draining)]);
    assert_eq!(wanted(&state, &[1]), [1]);
}

proptest! {
    #[test]
    fn wanted_voters_are_stable(
        duties in prop::collection::vec(0_usize..4, 1..9),
        current in prop::collection::btree_set(1_u64..9, 1..6),
    ) {
        let kinds = [
            NodeDuty::Active,
            NodeDuty::Spare,
            NodeDuty::Draining,
            NodeDuty::Removed,
        ];
        let mut state = cluster(duties.len() as u64);
        let duties: Vec<_> = (1..).zip(duties.iter().map(|kind| kinds[*kind])).collect();
        if duties.iter().any(|(_, duty)| *duty != NodeDuty::Active) {
            give(&mut state, &duties);
        }
        let current: Vec<_> = current.into_iter().collect();
        let voters = wanted(&state, &current);
        prop_assert!(!voters.is_empty());
        prop_assert_eq!(wanted(&state, &voters), voters);
    }
}
