//! Tests whether the requirements for a run are checked.

use super::scenario::{READER, Scenario, orders};
use crate::history::{Action, Nanos};
use crate::{Contract, Demand, Finding, Property, Unmet, Verdict, judge};

fn scenario_of_a_whole_run() -> Scenario {
    let mut scenario = Scenario::default();
    let name = "leader-killed".to_owned();
    scenario.sent((1, 0), 0);
    scenario.event(0, Action::Fault { name });
    scenario.send_unknown((1, 1));
    scenario.fetched(READER, 0, &[(1, 0)]);
    scenario
}

#[test]
fn a_run_that_met_its_contract_is_valid() {
    let scenario = scenario_of_a_whole_run();
    let report = judge(&scenario.history, &Contract::standard());
    assert_eq!(report.verdict, Verdict::Valid, "{report}");
    assert_eq!(report.coverage.acknowledged_records, 1);
    assert_eq!(report.coverage.unknown_changes, 1);
}

#[test]
fn a_run_in_which_nothing_happened_is_unknown() {
    let report = judge(&Scenario::default().history, &Contract::standard());
    assert_eq!(report.verdict, Verdict::Unknown);
    let expected = [
        Unmet::Fault("leader-killed".to_owned()),
        Unmet::AcknowledgedRecord,
        Unmet::UnknownOutcome,
        Unmet::Read,
    ];
    assert_eq!(report.unmet, expected);
}

#[test]
fn violation_makes_an_incomplete_run_invalid() {
    let mut scenario = Scenario::default();
    scenario.sent_many(2);
    scenario.stored(1, 0, &[(1, 0)]);
    let report = judge(&scenario.history, &Contract::standard());
    assert_eq!(report.verdict, Verdict::Invalid);
    assert!(!report.unmet.is_empty());
}

#[test]
fn unread_partition_leaves_the_run_unknown() {
    let mut scenario = Scenario::default();
    scenario.sent((1, 0), 0);
    let report = judge(&scenario.history, &Contract::default());
    assert_eq!(report.verdict, Verdict::Unknown);
    assert_eq!(report.unmet, [Unmet::NeverRead(orders())]);
}

#[test]
fn replicas_that_were_not_read_leave_the_run_unknown() {
    let mut scenario = Scenario::default();
    scenario.sent((1, 0), 0);
    scenario.stored(1, 0, &[(1, 0)]);
    let contract = |replicas| Contract::new([Demand::FinalReads { replicas }]);
    let verdict = |replicas| judge(&scenario.history, &contract(replicas)).verdict;
    assert_eq!(verdict(1), Verdict::Valid);
    assert_eq!(verdict(2), Verdict::Unknown);
}

#[test]
fn untested_recovery_leaves_the_run_unknown() {
    let contract = Contract::new([Demand::RecoveryWithin(Nanos::new(100))]);
    let mut scenario = Scenario::default();
    scenario.sent((1, 0), 0);
    scenario.fetched(READER, 0, &[(1, 0)]);
    let unmet = |scenario: &Scenario| judge(&scenario.history, &contract).unmet;
    assert_eq!(unmet(&scenario), [Unmet::NotHealed]);
    scenario.event(0, Action::Healed);
    let expected = [
        Unmet::NoProduceAfterHealing(orders()),
        Unmet::NoReadAfterHealing(orders()),
    ];
    assert_eq!(unmet(&scenario), expected);
    scenario.sent((1, 1), 1);
    scenario.fetched(READER, 1, &[(1, 1)]);
    assert_eq!(unmet(&scenario), []);
}

#[test]
fn impossible_operation_leaves_the_run_unknown() {
    let mut scenario = Scenario::default();
    scenario.sent((1, 0), 0);
    scenario.fetched(READER, 0, &[(1, 0)]);
    scenario.history.operations_mut()[0].invoked_at = Nanos::new(1_000);
    let report = judge(&scenario.history, &Contract::default());
    let is_broken = |unmet: &Unmet| matches!(unmet, Unmet::BrokenOperation { operation: 0, .. });
    assert!(report.unmet.iter().any(is_broken), "{report}");
}

#[test]
fn findings_are_all_counted_and_the_first_are_shown() {
    let mut scenario = Scenario::default();
    for counter in 0..100 {
        scenario.send_fails((1, counter));
    }
    let values: Vec<_> = (0..100).map(|counter| (1, counter)).collect();
    scenario.fetched(READER, 0, &values);
    let report = judge(&scenario.history, &Contract::default());
    assert_eq!(report.counts[&Property::AbortedRead], 100);
    assert_eq!(report.findings.len(), Finding::SHOWN_MAX);
    let first = report.findings[0].to_string();
    assert_eq!(
        first,
        "orders/0: 1-0 was refused and is read at offset 0 (#0, #100)"
    );
}
