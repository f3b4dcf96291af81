//! Histories of queues: valid ones, and some that violate a guarantee. All messages have the same key.

use super::bad::{Case, assert_all_found};
use super::deliveries::delivery;
use super::good::{self, assert_all_valid};
use super::scenario::Scenario;
use crate::history::SettleAction::{self, Accept, Reject, Release, Renew};
use crate::history::SettleOutcome::{self, AlreadyFinished, Refused, Settled};
use crate::history::{Lease, Nanos, Receive, Settle};

const WORKER: u32 = 40;
const LEASE: Nanos = Nanos::new(100);

fn settle(receipt: &str, action: SettleAction) -> Settle {
    let receipt = receipt.to_owned();
    Settle { receipt, action }
}

impl Scenario {
    /// Stores two messages, and leases the first one with the receipt `a`.
    fn queue_begins(&mut self) {
        self.sent_many(2);
        self.stored(1, 0, &[(1, 0), (1, 1)]);
        self.owned_by(5);
        self.leased(0, "a");
    }

    fn leased(&mut self, offset: u64, receipt: &str) {
        let lease = Lease {
            message: delivery(offset, (1, offset)),
            key: Some("key".to_owned()),
            receipt: receipt.to_owned(),
            duration: LEASE,
        };
        self.ok(WORKER, Receive {}, vec![lease]);
    }

    fn settled(&mut self, receipt: &str, action: SettleAction, outcome: SettleOutcome) {
        self.ok(WORKER, settle(receipt, action), outcome);
    }

    /// The second message is a dead letter, and the queue has this owner.
    fn queue_ends(&mut self, token: u64) {
        self.set_now(10_000);
        self.owned_by(token);
        self.owned_by(token);
        self.deliveries_end(0, &[(1, 1)]);
    }
}

#[test]
fn leases_that_a_queue_allows_are_valid() {
    assert_all_valid(VALID);
}

const VALID: &[good::Case] = &[
    ("a release, an expiry and the next message", |scenario| {
        scenario.queue_begins();
        scenario.settled("a", Release, Settled);
        scenario.leased(0, "b");
        scenario.set_now(1_000);
        scenario.leased(0, "c");
        scenario.settled("c", Accept, Settled);
        scenario.leased(1, "d");
        scenario.settled("b", Accept, AlreadyFinished);
        scenario.settled("d", Reject, Settled);
        scenario.queue_ends(5);
    }),
    ("a lease that is lost with its owner", |scenario| {
        scenario.queue_begins();
        scenario.leased(0, "b");
        scenario.next(WORKER, settle("b", Accept), |draft, end| {
            draft.unknown(end, "timeout")
        });
        scenario.queue_ends(6);
    }),
];

#[test]
fn broken_queues_are_found() {
    assert_all_found(BROKEN_QUEUES);
}

pub(crate) const BROKEN_QUEUES: &[Case] = &[
    (
        "a confirmed acceptance",
        &["returned-message"],
        |scenario| {
            scenario.queue_begins();
            scenario.settled("a", Accept, Settled);
            scenario.leased(0, "b");
            scenario.queue_ends(6);
        },
    ),
    ("a refused acceptance", &["lost-delivery"], |scenario| {
        scenario.queue_begins();
        scenario.settled("a", Accept, Refused);
        scenario.queue_ends(6);
    }),
    (
        "a lease that ends early",
        &["overlapping-leases"],
        |scenario| {
            scenario.queue_begins();
            scenario.leased(0, "b");
            scenario.settled("b", Accept, Settled);
            scenario.queue_ends(5);
        },
    ),
    (
        "two leases of a key",
        &["key-order", "overlapping-leases"],
        |scenario| {
            scenario.queue_begins();
            scenario.leased(1, "b");
            scenario.settled("a", Renew, Settled);
            scenario.settled("a", Accept, Settled);
            scenario.queue_ends(6);
        },
    ),
    ("an overtaken retry", &["key-order"], |scenario| {
        scenario.queue_begins();
        scenario.settled("a", Release, Settled);
        scenario.leased(1, "b");
        scenario.settled("b", Reject, Settled);
        scenario.leased(0, "c");
        scenario.settled("c", Accept, Settled);
        scenario.queue_ends(5);
    }),
];
