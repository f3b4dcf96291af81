use std::collections::BTreeSet;

use flotilla_types::{ErrorCode, FoundingId, Lineage, NodeId, PartitionIndex};
use proptest::prelude::*;

use super::planner_test::{
    Event, all, assert_even, coordinators, event, execute, finish_all, goal, happen, join, node,
    reach, replace, shares, without,
};
use super::zone_rule::ZoneRule;
use crate::metadata::test_commands::{apply, cluster, create, name, register};
use crate::metadata::{
    Assignment, Availability, ChosenReplicas, FormatLevel, Goal, MetadataCommand, MetadataState,
    Plan, PlanError, PlanWarning, ReplicaCommand, ReplicaGoal, Zone,
};

fn nodes(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId::new).collect()
}

/// `-` is no zone.
fn set_zone(state: &mut MetadataState, id: u64, zone: char) {
    let _ = state.apply(&MetadataCommand::Replicas(ReplicaCommand::SetZone {
        node: node(id),
        zone: Zone::parse(&zone.to_string()).filter(|_| zone != '-'),
    }));
}

fn register_zones(state: &mut MetadataState, zones: &str) {
    let _ = state.apply(&MetadataCommand::RaiseFormatLevel {
        level: FormatLevel::CURRENT,
        founding: FoundingId::new(1),
    });
    for (id, zone) in (1..).zip(zones.chars()) {
        set_zone(state, id, zone);
    }
}

/// One node for each character.
fn zoned(zones: &str) -> MetadataState {
    let mut state = cluster(zones.len() as u64);
    register_zones(&mut state, zones);
    state
}

fn internal(topic: &str, replication_factor: u32) -> MetadataCommand {
    MetadataCommand::CreateTopic {
        name: name(topic),
        partitions: 1,
        replication_factor,
        config: Vec::new(),
        is_internal: true,
    }
}

fn chosen(topic: &str, replicas: ChosenReplicas) -> MetadataCommand {
    MetadataCommand::Replicas(ReplicaCommand::CreateTopic {
        name: name(topic),
        replicas,
        config: Vec::new(),
    })
}

fn factor(topic: &str, factor: u32) -> ReplicaGoal {
    ReplicaGoal::Factors([(name(topic), factor)].into())
}

fn assign(topic: &str, index: u32, replicas: Option<&[u64]>) -> Assignment {
    Assignment {
        topic: name(topic),
        index: PartitionIndex::new(index),
        replicas: replicas.map(nodes),
    }
}

fn plan(state: &MetadataState, goal: &ReplicaGoal) -> Result<Plan, PlanError> {
    state.plan_replicas(goal, &Availability::of(&all(state)))
}

fn start(state: &mut MetadataState, goal: &ReplicaGoal) -> Plan {
    let plan = plan(state, goal).unwrap();
    execute(state, &plan);
    plan
}

/// The replication factor of a topic, and the number of replicas that each partition will have.
fn sizes(state: &MetadataState, topic: &str) -> (u32, Vec<usize>) {
    let topic = state.topic_named(&name(topic)).unwrap();
    let counts = topic.partitions.iter().map(|placed| placed.wanted().len());
    (topic.replication_factor, counts.collect())
}

fn keeps_rule(state: &MetadataState) -> bool {
    let rule = ZoneRule::new(state, state.active_nodes());
    let mut placements = state.placements();
    placements.all(|placed| rule.is_kept(placed.wanted()))
}

#[test]
fn default_factors_grow_with_the_cluster_and_chosen_ones_stay() {
    let mut state = zoned("-");
    let counts = ChosenReplicas::Counts {
        partitions: 2,
        replication_factor: 1,
    };
    let commands = [
        create("orders", 2, 1),
        chosen("cache", counts),
        internal("log", 1),
        coordinators(1),
    ];
    for command in commands {
        let _ = apply(&mut state, &command);
    }
    for id in 2..=4 {
        join(&mut state, id);
        let live = all(&state);
        let plan = reach(&mut state, Goal::AddNode(node(id)), &live);
        let count = id.min(3) as usize;
        assert_eq!(sizes(&state, "orders"), (count as u32, vec![count; 2]));
        assert_eq!(sizes(&state, "log"), (count as u32, vec![count]));
        assert_eq!(sizes(&state, "cache"), (1, vec![1; 2]));
        let topics = vec![name("cache")];
        assert!(
            plan.warnings
                .contains(&PlanWarning::SingleReplica { topics })
        );
        assert_even(&state);
    }
    let risks = state.placement_risks(&nodes(&[1, 2, 3]));
    assert!(risks.len() == 2 && risks.iter().all(|risk| risk.is_single));
}

#[test]
fn single_node_moves_to_another_machine() {
    let mut state = zoned("-");
    for command in [create("orders", 2, 1), internal("log", 1), coordinators(1)] {
        let _ = apply(&mut state, &command);
    }
    join(&mut state, 2);
    let live = all(&state);
    let _ = reach(&mut state, Goal::AddNode(node(2)), &live);
    let refused = state.plan(Goal::Drain(node(1)), &live).unwrap_err();
    assert_eq!(refused.code(), ErrorCode::NotEnoughNodes);
    let _ = start(&mut state, &ReplicaGoal::FactorOfAll(1));
    assert_eq!(sizes(&state, "log").0, 2);
    let _ = reach(&mut state, Goal::Drain(node(1)), &live);
    assert!(state.is_drained(node(1)));
}

#[test]
fn shrinking_group_keeps_its_current_replica() {
    let mut state = zoned("---");
    let _ = apply(&mut state, &create("orders", 6, 3));
    let behind = state.placements().map(|one| (one.raft_group, node(1)));
    let availability = Availability {
        live: without(&state, 2),
        behind: behind.collect(),
    };
    let plan = state.plan_replicas(&factor("orders", 1), &availability);
    let moves = plan.unwrap().moves;
    assert!(moves.len() == 6 && moves.iter().all(|one| one.to == [node(3)]));
    let _ = start(&mut state, &factor("orders", 1));
    assert_eq!(shares(&state), [(2, 2); 3]);
}

#[test]
fn reassignments_change_the_factor_and_can_be_cancelled() {
    let mut state = zoned("aabc");
    let replicas = ChosenReplicas::Nodes(vec![nodes(&[4]), nodes(&[2])]);
    let _ = apply(&mut state, &chosen("orders", replicas));
    let first = ReplicaGoal::Reassign(vec![assign("orders", 0, Some(&[4, 1, 2]))]);
    let warnings = start(&mut state, &first).warnings;
    let zone = Zone::parse("a").unwrap();
    assert!(warnings.contains(&PlanWarning::CriticalZone { zone, groups: 1 }));
    assert_eq!(sizes(&state, "orders"), (1, vec![3, 1]));
    let second = ReplicaGoal::Reassign(vec![assign("orders", 1, Some(&[2, 3, 4]))]);
    assert_eq!(start(&mut state, &second).warnings, []);
    assert_eq!(sizes(&state, "orders"), (3, vec![3, 3]));
    let cancel = vec![assign("orders", 0, None), assign("orders", 1, None)];
    let _ = start(&mut state, &ReplicaGoal::Reassign(cancel));
    assert_eq!(sizes(&state, "orders"), (1, vec![1, 1]));
    assert!(state.placements().all(|placed| placed.moving_to.is_none()));
}

#[test]
fn invalid_factors_and_nodes_are_refused() {
    let mut state = zoned("-----");
    let live = without(&state, 5);
    let _ = reach(&mut state, replace(5, None), &live);
    let _ = reach(&mut state, Goal::Drain(node(4)), &live);
    join(&mut state, 6);
    let _ = apply(&mut state, &create("orders", 1, 1));
    let _ = apply(&mut state, &internal("log", 3));
    let to = |replicas: &[u64]| ReplicaGoal::Reassign(vec![assign("orders", 0, Some(replicas))]);
    let twice = ReplicaGoal::Reassign(vec![assign("orders", 0, None); 2]);
    let missing = ReplicaGoal::Reassign(vec![assign("orders", 1, None)]);
    for (goal, words) in [
        (factor("orders", 0), "cannot have 0 replicas"),
        (factor("orders", 4), "the cluster has 3"),
        (ReplicaGoal::FactorOfAll(8), "cannot have 8 replicas"),
        (factor("other", 1), "no topic other"),
        (factor("log", 2), "needs 3 replicas"),
        (to(&[]), "cannot have 0 replicas"),
        (to(&[1, 1]), "node 1 is named twice"),
        (to(&[4]), "node 4 is draining"),
        (to(&[5]), "node 5 is removed"),
        (to(&[6]), "node 6 is spare"),
        (to(&[7]), "no node 7"),
        (twice, "named twice"),
        (missing, "no partition 1"),
    ] {
        let error = plan(&state, &goal).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
    let unequal = state.check_new_replicas(&[nodes(&[1]), nodes(&[1, 2])]);
    assert_eq!(unequal, Err(PlanError::UnequalReplicas));
    let before = state.clone();
    let _ = state.apply(&chosen("new", ChosenReplicas::Nodes(vec![nodes(&[4])])));
    assert_eq!(state, before);
}

#[test]
fn groups_that_were_placed_before_the_zones_are_spread_once() {
    for is_new in [true, false] {
        let mut state = cluster(6);
        for command in [internal("log", 3), create("orders", 4, 3), coordinators(3)] {
            let _ = apply(&mut state, &command);
        }
        for id in (1..=6).filter(|_| !is_new) {
            let _ = apply(
                &mut state,
                &register(id, Lineage::first(1).started_again(2)),
            );
        }
        assert!(!state.needs_upkeep());
        register_zones(&mut state, "aabbcc");
        assert_eq!(state.plan_upkeep(&without(&state, 6)), None);
        let upkeep = state.plan_upkeep(&all(&state)).unwrap();
        execute(&mut state, &upkeep);
        finish_all(&mut state);
        let risks = state.placement_risks(&nodes(&[1, 3, 5]));
        assert_eq!(risks.len(), if is_new { 0 } else { 4 });
        set_zone(&mut state, 1, 'b');
        assert!(!state.needs_upkeep());
    }
}

#[test]
fn lost_nodes_of_a_zone_are_replaced_one_after_the_other() {
    let mut state = zoned("aabbcc");
    let _ = apply(&mut state, &create("orders", 12, 3));
    let live = nodes(&[3, 4, 5, 6]).into_iter().collect();
    for dead in [1, 2] {
        let plan = reach(&mut state, replace(dead, None), &live);
        assert!(matches!(plan.warnings[0], PlanWarning::CriticalZone { .. }));
    }
    join(&mut state, 7);
    set_zone(&mut state, 7, 'a');
    let live = all(&state);
    let plan = reach(&mut state, Goal::AddNode(node(7)), &live);
    assert_eq!(plan.warnings, []);
    assert_eq!(state.partitions_on(node(7)).count(), 12);
}

#[test]
fn metadata_keeps_a_majority_without_any_zone() {
    for (zones, current, wanted) in [
        ("aabbcc", &[1, 2, 3, 4, 5, 6][..], &[1, 2, 3, 4, 5, 6][..]),
        ("aabbcc", &[1, 2, 3], &[1, 3, 5]),
        ("aabc", &[1, 2, 3, 4], &[1, 3, 4]),
        ("aaaabbc", &[1, 2, 3, 4, 5, 6, 7], &[1, 2, 5, 6, 7]),
        ("aabb", &[1, 2, 3], &[1, 2, 3]),
    ] {
        let state = zoned(zones);
        let responding: Vec<_> = all(&state).into_iter().collect();
        for current in [current, wanted] {
            let voters = state.wanted_metadata_voters(&nodes(current), &responding);
            assert_eq!(voters, nodes(wanted), "{zones}");
        }
    }
}

#[derive(Clone, Debug)]
enum Change {
    Other(Event),
    Zone(prop::sample::Index, char),
    Factor(prop::sample::Index, u32),
}

fn change() -> impl Strategy<Value = Change> {
    let index = any::<prop::sample::Index>;
    let zone = prop::sample::select(vec!['a', 'b', 'c', 'd', '-']);
    prop_oneof![
        6 => event().prop_map(Change::Other),
        1 => (index(), zone).prop_map(|(node, zone)| Change::Zone(node, zone)),
        1 => (index(), 1_u32..6).prop_map(|(topic, factor)| Change::Factor(topic, factor)),
    ]
}

/// No single move within the rule makes the replicas more even.
fn assert_as_even_as_allowed(state: &MetadataState) {
    let rule = ZoneRule::new(state, state.active_nodes());
    let loads: Vec<_> = state.active_nodes().zip(shares(state)).collect();
    for (from, (more, _)) in &loads {
        for (to, _) in loads.iter().filter(|(_, (fewer, _))| fewer + 2 <= *more) {
            let mut groups = state.placements().map(|placed| placed.wanted());
            let movable = groups.find(|replicas| {
                replicas.contains(from)
                    && !replicas.contains(to)
                    && rule.allows_move(replicas, *from, *to)
            });
            assert_eq!(movable, None, "{loads:?}");
        }
    }
}

proptest! {
    #[test]
    fn plans_keep_and_repair_the_rule_for_zones(
        zones in "[abc-]{1,7}",
        changes in prop::collection::vec(change(), 1..30),
    ) {
        let mut state = zoned(&zones);
        for (number, change) in changes.iter().enumerate() {
            let was_kept = keeps_rule(&state);
            let names: Vec<_> = state.topics().map(|topic| topic.name.to_string()).collect();
            let goal = match change {
                Change::Zone(index, zone) => {
                    let id = index.index(state.nodes().len()) as u64 + 1;
                    set_zone(&mut state, id, *zone);
                    continue;
                }
                Change::Factor(..) if names.is_empty() => continue,
                Change::Factor(index, count) => factor(&names[index.index(names.len())], *count),
                Change::Other(event) => {
                    let Some(goal) = goal(event, &state) else {
                        happen(event, &mut state, number);
                        prop_assert!(keeps_rule(&state) || !was_kept);
                        continue;
                    };
                    ReplicaGoal::Nodes(goal)
                }
            };
            let Ok(planned) = plan(&state, &goal) else {
                continue;
            };
            let command = planned.command();
            prop_assert_eq!(MetadataCommand::decode(&command.encode()).unwrap(), command);
            execute(&mut state, &planned);
            let rule = ZoneRule::new(&state, state.active_nodes());
            prop_assert!(planned.moves.iter().all(|one| rule.is_kept(&one.to)));
            if matches!(goal, ReplicaGoal::Nodes(goal) if !matches!(goal, Goal::Replace { .. })) {
                prop_assert!(keeps_rule(&state));
                assert_as_even_as_allowed(&state);
            }
            for (id, placed) in state.partitions() {
                let distinct: BTreeSet<_> = placed.wanted().iter().collect();
                let factor = state.topic(id.topic).unwrap().replication_factor;
                prop_assert_eq!(distinct.len(), factor as usize);
            }
            let again = plan(&state, &goal).unwrap();
            prop_assert!(again.is_empty(), "{:?} plans {:?} again", goal, again);
        }
        prop_assert_eq!(MetadataState::decode(&state.encode()).unwrap(), state);
    }

    #[test]
    fn three_zones_leave_every_partition_a_majority(
        more in "[abc]{0,5}",
        partitions in 1_u32..20,
    ) {
        let mut state = zoned(&format!("abc{more}"));
        let _ = apply(&mut state, &create("orders", partitions, 3));
        for placed in state.placements() {
            let zones: BTreeSet<_> = placed.replicas.iter().map(|node| state.zones().of(*node)).collect();
            prop_assert_eq!(zones.len(), 3);
        }
        assert_as_even_as_allowed(&state);
    }
}
