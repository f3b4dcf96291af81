//! Histories of subscriptions: valid ones, and some that violate a guarantee.

use super::bad::{Case, assert_all_found};
use super::good::{self, assert_all_valid};
use super::scenario::{Story, Value, orders, value};
use crate::history::{
    Action, Delivery, DeliveryOwner, DeliveryResult, FencingToken, FinalDeliveries, Offset,
    TopicPartition,
};
use crate::{Contract, Unmet, Verdict, judge};

const ENDPOINT: u32 = 40;

fn delivery(offset: u64, of: Value) -> Delivery {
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

impl Story {
    fn delivered(&mut self, offset: u64, of: Value) {
        self.ok(ENDPOINT, delivery(offset, of), ());
    }

    fn refused(&mut self, offset: u64, of: Value) {
        let request = delivery(offset, of);
        self.next(ENDPOINT, request, |draft, end| draft.failed(end, "500"));
    }

    fn owned_by(&mut self, token: u64) {
        let owner = DeliveryOwner {
            subscription: "billing".to_owned(),
            token: FencingToken::new(token),
        };
        self.event(0, Action::DeliveryOwner(owner));
    }

    fn deliveries_end(&mut self, open: u64, dead_letters: &[Value]) {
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
    ("a refused message that is delivered later", |story| {
        story.sent_many(2);
        story.stored(1, 0, &[(1, 0), (1, 1)]);
        story.refused(0, (1, 0));
        story.delivered(1, (1, 1));
        story.delivered(0, (1, 0));
        story.deliveries_end(0, &[]);
    }),
    ("a message that is a dead letter", |story| {
        story.sent_many(1);
        story.stored(1, 0, &[(1, 0)]);
        story.refused(0, (1, 0));
        story.deliveries_end(0, &[(1, 0)]);
    }),
    ("deliveries that a new owner repeats", |story| {
        story.owned_by(5);
        story.sent_many(2);
        story.stored(1, 0, &[(1, 0), (1, 1)]);
        story.delivered(0, (1, 0));
        story.delivered(1, (1, 1));
        story.owned_by(8);
        story.delivered(0, (1, 0));
        story.delivered(1, (1, 1));
        story.deliveries_end(0, &[]);
    }),
    ("an unknown send that was not stored", |story| {
        story.send_unknown((1, 0));
        story.sent((1, 1), 0);
        story.stored(1, 0, &[(1, 1)]);
        story.delivered(0, (1, 1));
        story.deliveries_end(0, &[]);
    }),
    ("a message that was deleted before its delivery", |story| {
        story.sent_many(2);
        story.stored(1, 1, &[(1, 1)]);
        story.delivered(1, (1, 1));
        story.deliveries_end(0, &[]);
    }),
    ("a dead letter that was deleted", |story| {
        story.sent_many(1);
        story.stored(1, 0, &[(1, 0)]);
        story.refused(0, (1, 0));
        let deleted = Action::RecordsDeleted {
            partition: TopicPartition::new("billing_errors", 0),
            below: Offset::new(1),
        };
        story.event(0, deleted);
        story.deliveries_end(0, &[]);
    }),
];

#[test]
fn broken_deliveries_are_found() {
    assert_all_found(BROKEN_DELIVERIES);
}

pub(crate) const BROKEN_DELIVERIES: &[Case] = &[
    ("a message that never came", &["lost-delivery"], |story| {
        story.sent_many(2);
        story.stored(1, 0, &[(1, 0), (1, 1)]);
        story.delivered(0, (1, 0));
        story.deliveries_end(0, &[]);
    }),
    (
        "a message that was only refused",
        &["lost-delivery"],
        |story| {
            story.sent_many(1);
            story.stored(1, 0, &[(1, 0)]);
            story.refused(0, (1, 0));
            story.deliveries_end(0, &[]);
        },
    ),
    (
        "more missing messages than open ones",
        &["lost-delivery"],
        |story| {
            story.sent_many(2);
            story.stored(1, 0, &[(1, 0), (1, 1)]);
            story.deliveries_end(1, &[]);
        },
    ),
    (
        "a repeated delivery without a new owner",
        &["repeated-delivery"],
        |story| {
            story.owned_by(5);
            story.sent_many(1);
            story.stored(1, 0, &[(1, 0)]);
            story.delivered(0, (1, 0));
            story.delivered(0, (1, 0));
            story.deliveries_end(0, &[]);
        },
    ),
    (
        "more repeated deliveries than a new owner explains",
        &["repeated-delivery"],
        |story| {
            story.owned_by(5);
            story.owned_by(6);
            story.sent_many(1);
            story.stored(1, 0, &[(1, 0)]);
            for _ in 0..4 {
                story.delivered(0, (1, 0));
            }
            story.deliveries_end(0, &[]);
        },
    ),
    (
        "a delivery that was never sent",
        &["invented-delivery"],
        |story| {
            story.sent_many(1);
            story.stored(1, 0, &[(1, 0)]);
            story.delivered(0, (1, 0));
            story.delivered(1, (7, 7));
            story.deliveries_end(0, &[]);
        },
    ),
    (
        "a delivery with the offset of another message",
        &["invented-delivery"],
        |story| {
            story.sent_many(2);
            story.stored(1, 0, &[(1, 0), (1, 1)]);
            story.delivered(0, (1, 1));
            story.delivered(1, (1, 1));
            story.deliveries_end(0, &[]);
        },
    ),
    (
        "a dead letter that was never sent",
        &["invented-delivery"],
        |story| {
            story.sent_many(1);
            story.stored(1, 0, &[(1, 0)]);
            story.delivered(0, (1, 0));
            story.deliveries_end(0, &[(7, 7)]);
        },
    ),
];

#[test]
fn open_deliveries_leave_the_run_unknown() {
    let unmet = |end: fn(&mut Story)| {
        let mut story = Story::default();
        story.sent_many(1);
        story.stored(1, 0, &[(1, 0)]);
        story.refused(0, (1, 0));
        end(&mut story);
        let report = judge(&story.history, &Contract::default());
        assert_eq!(report.verdict, Verdict::Unknown, "{report}");
        report.unmet
    };
    let subscription = "billing".to_owned();
    let open = unmet(|story| story.deliveries_end(1, &[]));
    assert_eq!(
        open,
        [Unmet::OpenDeliveries {
            subscription: subscription.clone(),
            open: 1
        }]
    );
    let unread = unmet(|story| {
        let request = final_deliveries();
        story.next(0, request, |draft, end| draft.failed(end, "timeout"));
    });
    assert_eq!(unread, [Unmet::NoFinalDeliveries(subscription)]);
}

/// One operation of each kind.
pub(crate) fn tell_everything(story: &mut Story) {
    story.owned_by(5);
    story.refused(0, (1, 0));
    story.delivered(0, (1, 0));
    story.deliveries_end(3, &[(2, 0)]);
}
