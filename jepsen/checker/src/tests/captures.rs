//! Histories of captured tables: valid ones, and some that violate a guarantee.

use super::bad::{Case, assert_all_found};
use super::good::{self, assert_all_valid};
use super::scenario::{Scenario, orders};
use crate::history::{
    CaptureResult, CapturedEvent, FinalCapture, Offset, RowChange, TopicPartition,
};
use crate::{Contract, Unmet, Verdict, judge};

/// A change of row 1. Every third one is a delete.
fn change(version: u64) -> RowChange {
    RowChange {
        row: 1,
        version,
        is_delete: version % 3 == 2,
    }
}

fn event(offset: u64, version: u64) -> CapturedEvent {
    CapturedEvent {
        partition: orders(),
        offset: Offset::new(offset),
        change: Some(change(version)),
    }
}

fn final_capture() -> FinalCapture {
    FinalCapture {
        topic: "orders".to_owned(),
    }
}

/// The versions from `first` to `last` of row 1 were committed, and the topic has events of these versions.
fn captured(first: u64, last: u64, events: &[u64]) -> CaptureResult {
    let row = Some(change(last)).filter(|last| !last.is_delete);
    let events = (0..).zip(events);
    CaptureResult {
        committed: (first..=last).map(change).collect(),
        rows: row.map(|row| (row.row, row.version)).into_iter().collect(),
        events: events
            .map(|(offset, version)| event(offset, *version))
            .collect(),
    }
}

impl Scenario {
    fn capture_ends(&mut self, result: CaptureResult) {
        self.ok(0, final_capture(), result);
    }
}

#[test]
fn complete_captures_are_valid() {
    assert_all_valid(VALID);
}

const VALID: &[good::Case] = &[
    ("every change of a row", |scenario| {
        scenario.capture_ends(captured(1, 4, &[1, 2, 3, 4]));
    }),
    ("a row that was deleted last", |scenario| {
        scenario.capture_ends(captured(0, 5, &[0, 1, 2, 3, 4, 5]));
    }),
    ("a row that has changed before it was copied", |scenario| {
        scenario.capture_ends(captured(0, 3, &[1, 2, 3]));
    }),
    ("events that a fault has deleted", |scenario| {
        scenario.deleted_below(2);
        scenario.capture_ends(captured(1, 4, &[3, 4]));
    }),
];

#[test]
fn broken_captures_are_found() {
    assert_all_found(BROKEN_CAPTURES);
}

pub(crate) const BROKEN_CAPTURES: &[Case] = &[
    ("a lost change", &["lost-change"], |scenario| {
        scenario.capture_ends(captured(1, 4, &[1, 2, 4]));
    }),
    ("a lost row", &["lost-change"], |scenario| {
        scenario.capture_ends(captured(0, 0, &[]));
    }),
    (
        "a lost change after all others",
        &["captured-rows", "lost-change"],
        |scenario| scenario.capture_ends(captured(1, 4, &[1, 2, 3])),
    ),
    ("a repeated change", &["repeated-change"], |scenario| {
        scenario.capture_ends(captured(1, 4, &[1, 2, 3, 2, 3, 4]));
    }),
    (
        "a change that was rolled back",
        &["captured-rows", "repeated-change"],
        |scenario| scenario.capture_ends(captured(1, 3, &[1, 2, 3, 4])),
    ),
    (
        "a record that is no event",
        &["repeated-change"],
        |scenario| {
            let mut result = captured(1, 1, &[1, 1]);
            result.events[1].change = None;
            scenario.capture_ends(result);
        },
    ),
    ("changes in another order", &["change-order"], |scenario| {
        scenario.capture_ends(captured(1, 4, &[2, 1, 3, 4]));
    }),
    ("a row in two partitions", &["change-order"], |scenario| {
        let mut result = captured(1, 4, &[1, 2, 3, 4]);
        result.events[3].partition = TopicPartition::new("orders", 1);
        scenario.capture_ends(result);
    }),
    (
        "a row that differs from its event",
        &["captured-rows"],
        |scenario| {
            let mut result = captured(1, 3, &[1, 2, 3]);
            result.rows.insert(1, 7);
            scenario.capture_ends(result);
        },
    ),
];

#[test]
fn a_topic_that_was_not_read_leaves_the_run_unknown() {
    let mut scenario = Scenario::default();
    let request = final_capture();
    scenario.next(0, request, |draft, end| draft.failed(end, "timeout"));
    let report = judge(&scenario.history, &Contract::default());
    assert_eq!(report.verdict, Verdict::Unknown, "{report}");
    assert_eq!(report.unmet, [Unmet::NoFinalCapture("orders".to_owned())]);
}

/// One operation of each kind.
pub(crate) fn tell_everything(scenario: &mut Scenario) {
    scenario.capture_ends(captured(0, 3, &[0, 1, 2, 3]));
}
