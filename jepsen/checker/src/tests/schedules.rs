//! Histories of scheduled messages: valid ones, and some that violate a guarantee.

use super::bad::{Case, assert_all_found};
use super::good::{self, assert_all_valid};
use super::scenario::{Scenario, Value, orders, value};
use crate::history::{
    CancelScheduled, FinalSchedule, Offset, PublishedRecord, Schedule, ScheduleResult, Scheduled,
};
use crate::{Contract, Unmet, Verdict, judge};

/// When all messages are due, in milliseconds.
const DUE_MS: i64 = 5_000;
const CLOCK_DIFFERENCE_MS: i64 = 10;

fn schedule(of: Value) -> Schedule {
    Schedule {
        partition: orders(),
        value: value(of),
        message_id: Some("a".to_owned()),
        due_ms: Some(DUE_MS),
    }
}

fn final_schedule() -> FinalSchedule {
    FinalSchedule {
        topic: "orders".to_owned(),
        clock_difference_ms: CLOCK_DIFFERENCE_MS,
    }
}

impl Scenario {
    fn scheduled(&mut self, of: Value) {
        let due_ms = Some(DUE_MS);
        self.ok(of.0, schedule(of), Scheduled { due_ms });
    }

    fn schedule_unknown(&mut self, of: Value) {
        let request = schedule(of);
        self.next(of.0, request, |draft, end| draft.unknown(end, "timeout"));
    }

    fn schedule_fails(&mut self, of: Value) {
        let request = schedule(of);
        self.next(of.0, request, |draft, end| draft.failed(end, "refused"));
    }

    fn canceled(&mut self, of: Value) {
        self.ok(of.0, CancelScheduled { value: value(of) }, ());
    }

    /// The topic has these messages at the end, published with these delays in milliseconds.
    fn schedule_ends(&mut self, waiting: u64, published: &[(Value, i64)]) {
        let records = (0..).zip(published).map(|(offset, (of, delay_ms))| {
            let offset = Offset::new(offset);
            PublishedRecord {
                partition: orders(),
                offset,
                value: Some(value(*of)),
                timestamp_ms: DUE_MS + delay_ms,
            }
        });
        let result = ScheduleResult {
            waiting,
            records: records.collect(),
        };
        self.ok(0, final_schedule(), result);
    }
}

#[test]
fn schedules_that_were_kept_are_valid() {
    assert_all_valid(VALID);
}

const VALID: &[good::Case] = &[
    ("messages that were published once", |scenario| {
        scenario.scheduled((1, 0));
        scenario.scheduled((1, 1));
        scenario.schedule_ends(0, &[((1, 1), 0), ((1, 0), 700)]);
    }),
    ("messages whose fate is unknown", |scenario| {
        scenario.schedule_unknown((1, 0));
        scenario.schedule_unknown((1, 1));
        scenario.schedule_ends(0, &[((1, 1), 5)]);
    }),
    ("a retry that came too late", |scenario| {
        scenario.schedule_unknown((1, 0));
        scenario.schedule_fails((1, 0));
        scenario.schedule_ends(0, &[((1, 0), 5)]);
    }),
    ("a message that was canceled", |scenario| {
        scenario.scheduled((1, 0));
        scenario.canceled((1, 0));
        scenario.schedule_ends(0, &[]);
    }),
    ("a cancellation that was refused", |scenario| {
        scenario.scheduled((1, 0));
        let request = CancelScheduled {
            value: value((1, 0)),
        };
        scenario.next(1, request, |draft, end| draft.failed(end, "published"));
        scenario.schedule_ends(0, &[((1, 0), 0)]);
    }),
    ("a message that was deleted", |scenario| {
        scenario.scheduled((1, 0));
        scenario.deleted_below(1);
        scenario.schedule_ends(0, &[]);
    }),
    ("clocks that differ a little", |scenario| {
        scenario.scheduled((1, 0));
        scenario.schedule_ends(0, &[((1, 0), -CLOCK_DIFFERENCE_MS)]);
    }),
];

#[test]
fn broken_schedules_are_found() {
    assert_all_found(BROKEN_SCHEDULES);
}

pub(crate) const BROKEN_SCHEDULES: &[Case] = &[
    (
        "a message that was never published",
        &["scheduled-once"],
        |scenario| {
            scenario.scheduled((1, 0));
            scenario.scheduled((1, 1));
            scenario.schedule_ends(0, &[((1, 0), 0)]);
        },
    ),
    (
        "a message that was published twice",
        &["scheduled-once"],
        |scenario| {
            scenario.schedule_unknown((1, 0));
            scenario.schedule_ends(0, &[((1, 0), 0), ((1, 0), 3)]);
        },
    ),
    (
        "a refused message that was published",
        &["scheduled-once"],
        |scenario| {
            scenario.schedule_fails((1, 0));
            scenario.schedule_ends(0, &[((1, 0), 0)]);
        },
    ),
    (
        "a message that was never scheduled",
        &["scheduled-once"],
        |scenario| scenario.schedule_ends(0, &[((7, 7), 0)]),
    ),
    (
        "a message that was published too early",
        &["scheduled-early"],
        |scenario| {
            scenario.scheduled((1, 0));
            scenario.schedule_ends(0, &[((1, 0), -CLOCK_DIFFERENCE_MS - 1)]);
        },
    ),
    (
        "a canceled message that was published",
        &["canceled-message"],
        |scenario| {
            scenario.scheduled((1, 0));
            scenario.canceled((1, 0));
            scenario.schedule_ends(0, &[((1, 0), 0)]);
        },
    ),
];

#[test]
fn waiting_messages_leave_the_run_unknown() {
    let unmet = |end: fn(&mut Scenario)| {
        let mut scenario = Scenario::default();
        scenario.scheduled((1, 0));
        end(&mut scenario);
        let report = judge(&scenario.history, &Contract::default());
        assert_eq!(report.verdict, Verdict::Unknown, "{report}");
        report.unmet
    };
    let topic = "orders".to_owned();
    let waiting = unmet(|scenario| scenario.schedule_ends(1, &[]));
    let expected = Unmet::WaitingMessages {
        topic: topic.clone(),
        waiting: 1,
    };
    assert_eq!(waiting, [expected]);
    assert_eq!(unmet(|_| {}), [Unmet::NoFinalSchedule(topic)]);
}

#[test]
fn report_shows_the_lateness_of_messages() {
    let mut scenario = Scenario::default();
    let values: Vec<_> = (0..200).map(|counter| (1, counter)).collect();
    values.iter().for_each(|of| scenario.scheduled(*of));
    let published: Vec<_> = values.iter().copied().zip(1..).collect();
    scenario.schedule_ends(0, &published);
    let report = judge(&scenario.history, &Contract::default());
    let expected =
        "200 scheduled messages published, 100 ms late (p50), 198 ms (p99), 200 ms (max)";
    assert!(report.to_string().contains(expected), "{report}");
}

/// One operation of each kind.
pub(crate) fn tell_everything(scenario: &mut Scenario) {
    scenario.scheduled((8, 0));
    scenario.canceled((8, 0));
    scenario.schedule_ends(3, &[((8, 1), 0)]);
}
