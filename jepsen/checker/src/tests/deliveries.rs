//! Histories of subscriptions: valid ones, and some that violate a guarantee.

use super::bad::{Case, assert_all_found};
use super::good::{self, assert_all_valid};
use super::scenario::{Scenario, Value, orders, value};
use crate::history::{
    Action, Delivery, DeliveryOwner, DeliveryResult, FencingToken, FinalDeliveries, Offset,
    TopicPartition,
};
use crate::{Contract, Unmet, Verdict, judge};

const ENDPOINT: u32 = 40;

pub(super) fn delivery(offset: u64, of: Value) -> Delivery {
    Delivery {
        subscription: "billing".to_owned(),
        partition: orders(),
        offset: Offset::new(offset),
        value: Some(value(of)),
        attempt: 1,
    }
}

fn final_deliveries() -> FinalDeliveries {
    FinalDeliveries {
        subscription: "billing".to_owned(),
        topic: "orders".to_owned(),
        dead_letter_topic: "billing_errors".to_owned(),
        repeated_max: 2,
    }
}

impl Scenario {
    fn delivered(&mut self, offset: u64, of: Value) {
        self.ok(ENDPOINT, delivery(offset, of), ());
    }

    fn refused(&mut self, offset: u64, of: Value) {
        let request = delivery(offset, of);
        self.next(ENDPOINT, request, |draft, end| draft.failed(end, "500"));
    }

    pub(super) fn owned_by(&mut self, token: u64) {
        let owner = DeliveryOwner {
            subscription: "billing".to_owned(),
            token: FencingToken::new(token),
        };
        self.event(0, Action::DeliveryOwner(owner));
    }

    pub(super) fn deliveries_end(&mut self, open: u64, dead_letters: &[Value]) {
        let dead_letters = dead_letters.iter().map(|of| Some(value(*of)));
        let result = DeliveryResult {
            open,
            dead_letters: dead_letters.collect(),
        };
        self.ok(0, final_deliveries(), result);
    }
}

#[test]
fn deliveries_that_a_subscription_allows_are_valid() {
    assert_all_valid(VALID);
}

const VALID: &[good::Case] = &[
    ("a refused message that is delivered later", |scenario| {
        scenario.sent_many(2);
        scenario.stored(1, 0, &[(1, 0), (1, 1)]);
        scenario.refused(0, (1, 0));
        scenario.delivered(1, (1, 1));
        scenario.delivered(0, (1, 0));
        scenario.deliveries_end(0, &[]);
    }),
    ("a message that is a dead letter", |scenario| {
        scenario.sent_many(1);
        scenario.stored(1, 0, &[(1, 0)]);
        scenario.refused(0, (1, 0));
        scenario.deliveries_end(0, &[(1, 0)]);
    }),
    ("deliveries that a new owner repeats", |scenario| {
        scenario.owned_by(5);
        scenario.sent_many(2);
        scenario.stored(1, 0, &[(1, 0), (1, 1)]);
        scenario.delivered(0, (1, 0));
        scenario.delivered(1, (1, 1));
        scenario.owned_by(8);
        scenario.delivered(0, (1, 0));
        scenario.delivered(1, (1, 1));
        scenario.deliveries_end(0, &[]);
    }),
    ("an unknown send that was not stored", |scenario| {
        scenario.send_unknown((1, 0));
        scenario.sent((1, 1), 0);
        scenario.stored(1, 0, &[(1, 1)]);
        scenario.delivered(0, (1, 1));
        scenario.deliveries_end(0, &[]);
    }),
    (
        "a message that was deleted before its delivery",
        |scenario| {
            scenario.sent_many(2);
            scenario.stored(1, 1, &[(1, 1)]);
            scenario.delivered(1, (1, 1));
            scenario.deliveries_end(0, &[]);
        },
    ),
    ("a dead letter that was deleted", |scenario| {
        scenario.sent_many(1);
        scenario.stored(1, 0, &[(1, 0)]);
        scenario.refused(0, (1, 0));
        let deleted = Action::RecordsDeleted {
            partition: TopicPartition::new("billing_errors", 0),
            below: Offset::new(1),
        };
        scenario.event(0, deleted);
        scenario.deliveries_end(0, &[]);
    }),
];

#[test]
fn broken_deliveries_are_found() {
    assert_all_found(BROKEN_DELIVERIES);
}

pub(crate) const BROKEN_DELIVERIES: &[Case] = &[
    (
        "a message that never came",
        &["lost-delivery"],
        |scenario| {
            scenario.sent_many(2);
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
            scenario.delivered(0, (1, 0));
            scenario.deliveries_end(0, &[]);
        },
    ),
    (
        "a message that was only refused",
        &["lost-delivery"],
        |scenario| {
            scenario.sent_many(1);
            scenario.stored(1, 0, &[(1, 0)]);
            scenario.refused(0, (1, 0));
            scenario.deliveries_end(0, &[]);
        },
    ),
    (
        "more missing messages than open ones",
        &["lost-delivery"],
        |scenario| {
            scenario.sent_many(2);
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
            scenario.deliveries_end(1, &[]);
        },
    ),
    (
        "a repeated delivery without a new owner",
        &["repeated-delivery"],
        |scenario| {
            scenario.owned_by(5);
            scenario.sent_many(1);
            scenario.stored(1, 0, &[(1, 0)]);
            scenario.delivered(0, (1, 0));
            scenario.delivered(0, (1, 0));
            scenario.deliveries_end(0, &[]);
        },
    ),
    (
        "more repeated deliveries than a new owner explains",
        &["repeated-delivery"],
        |scenario| {
            scenario.owned_by(5);
            scenario.owned_by(6);
            scenario.sent_many(1);
            scenario.stored(1, 0, &[(1, 0)]);
            for _ in 0..4 {
                scenario.delivered(0, (1, 0));
            }
            scenario.deliveries_end(0, &[]);
        },
    ),
    (
        "a delivery that was never sent",
        &["invented-delivery"],
        |scenario| {
            scenario.sent_many(1);
            scenario.stored(1, 0, &[(1, 0)]);
            scenario.delivered(0, (1, 0));
            scenario.delivered(1, (7, 7));
            scenario.deliveries_end(0, &[]);
        },
    ),
    (
        "a delivery with the offset of another message",
        &["invented-delivery"],
        |scenario| {
            scenario.sent_many(2);
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
            scenario.delivered(0, (1, 1));
            scenario.delivered(1, (1, 1));
            scenario.deliveries_end(0, &[]);
        },
    ),
    (
        "a dead letter that was never sent",
        &["invented-delivery"],
        |scenario| {
            scenario.sent_many(1);
            scenario.stored(1, 0, &[(1, 0)]);
            scenario.delivered(0, (1, 0));
            scenario.deliveries_end(0, &[(7, 7)]);
        },
    ),
];

#[test]
fn open_deliveries_leave_the_run_unknown() {
    let unmet = |end: fn(&mut Scenario)| {
        let mut scenario = Scenario::default();
        scenario.sent_many(1);
        scenario.stored(1, 0, &[(1, 0)]);
        scenario.refused(0, (1, 0));
        end(&mut scenario);
        let report = judge(&scenario.history, &Contract::default());
        assert_eq!(report.verdict, Verdict::Unknown, "{report}");
        report.unmet
    };
    let subscription = "billing".to_owned();
    let open = unmet(|scenario| scenario.deliveries_end(1, &[]));
    assert_eq!(
        open,
        [Unmet::OpenDeliveries {
            subscription: subscription.clone(),
            open: 1
        }]
    );
    let unread = unmet(|scenario| {
        let request = final_deliveries();
        scenario.next(0, request, |draft, end| draft.failed(end, "timeout"));
    });
    assert_eq!(unread, [Unmet::NoFinalDeliveries(subscription)]);
}

/// One operation of each kind.
pub(crate) fn tell_everything(scenario: &mut Scenario) {
    scenario.owned_by(5);
    scenario.refused(0, (1, 0));
    scenario.delivered(0, (1, 0));
    scenario.deliveries_end(3, &[(2, 0)]);
}
