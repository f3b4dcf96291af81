//! Histories of queues: valid ones, and some that violate a guarantee. All messages have the same key.

use super::bad::{Case, assert_all_found};
use super::deliveries::delivery;
use super::good::{self, assert_all_valid};
use super::scenario::Scenario;
use crate::history::SettleAction::{self, Accept, Defer, Reject, Release, Renew};
use crate::history::SettleOutcome::{self, AlreadyFinished, Refused, Settled};
use crate::history::{Action, Delivery, Lease, Nanos, Receive, Settle};

const WORKER: u32 = 40;
const LEASE: Nanos = Nanos::new(100);

fn settle(receipt: &str, action: SettleAction) -> Settle {
    let receipt = receipt.to_owned();
    Settle { receipt, action }
}

fn lease(offset: u64, receipt: &str, attempt: u32) -> Lease {
    Lease {
        message: Delivery {
            attempt,
            ..delivery(offset, (1, offset))
        },
        key: Some("key".to_owned()),
        receipt: receipt.to_owned(),
        duration: LEASE,
        is_last_attempt: false,
    }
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
        self.ok(WORKER, Receive {}, vec![lease(offset, receipt, 1)]);
    }

    /// Leases the first message again with the receipt `b`, and accepts it.
    fn runs_again(&mut self, attempt: u32) {
        self.ok(WORKER, Receive {}, vec![lease(0, "b", attempt)]);
        self.settled("b", Accept, Settled);
    }

    /// Accepts the first message late, after another worker has had it.
    fn accepted_after_another_run(&mut self) {
        self.set_now(1_000);
        self.leased(0, "b");
        self.set_now(2_000);
        self.settled("a", Accept, Settled);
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
    ("a deferral that uses no attempt", |scenario| {
        scenario.queue_begins();
        scenario.settled("a", Defer, Settled);
        scenario.runs_again(1);
        scenario.queue_ends(5);
    }),
    ("a release that uses one attempt", |scenario| {
        scenario.queue_begins();
        scenario.settled("a", Release, Settled);
        scenario.runs_again(2);
        scenario.queue_ends(5);
    }),
    ("a late acceptance", |scenario| {
        scenario.queue_begins();
        scenario.set_now(1_000);
        scenario.settled("a", Accept, Settled);
        scenario.queue_ends(5);
    }),
    (
        "a late acceptance at an owner that cannot know of another run",
        |scenario| {
            scenario.queue_begins();
            scenario.accepted_after_another_run();
            scenario.queue_ends(6);
        },
    ),
    (
        "a late acceptance that is refused during another run",
        |scenario| {
            scenario.queue_begins();
            scenario.set_now(1_000);
            scenario.leased(0, "b");
            scenario.settled("a", Accept, Refused);
            scenario.settled("b", Accept, Settled);
            scenario.queue_ends(5);
        },
    ),
    (
        "a repeated run and a lost attempt during a fault",
        |scenario| {
            scenario.queue_begins();
            scenario.event(0, Action::Injecting);
            scenario.settled("a", Accept, Refused);
            scenario.runs_again(3);
            scenario.queue_ends(6);
        },
    ),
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
    (
        "a late acceptance after another run",
        &["overlapping-leases"],
        |scenario| {
            scenario.queue_begins();
            scenario.accepted_after_another_run();
            scenario.queue_ends(5);
        },
    ),
    (
        "a late acceptance that is refused without another run",
        &["repeated-run"],
        |scenario| {
            scenario.queue_begins();
            scenario.set_now(1_000);
            scenario.settled("a", Accept, Refused);
            scenario.runs_again(2);
            scenario.queue_ends(5);
        },
    ),
    (
        "a slow job that runs again in spite of its renewals",
        &["repeated-run"],
        |scenario| {
            scenario.queue_begins();
            scenario.set_now(1_000);
            scenario.ok(WORKER, Receive {}, vec![lease(0, "slow", 2)]);
            scenario.set_now(1_060);
            scenario.settled("slow", Renew, Settled);
            scenario.set_now(1_110);
            scenario.runs_again(3);
            scenario.settled("slow", Accept, AlreadyFinished);
            scenario.queue_ends(5);
        },
    ),
    (
        "a repeated run long after a fault",
        &["repeated-run"],
        |scenario| {
            scenario.event(0, Action::Injecting);
            scenario.event(0, Action::Healed);
            scenario.set_now(6_000_000_000);
            scenario.queue_begins();
            scenario.settled("a", Accept, Refused);
            scenario.runs_again(2);
            scenario.deliveries_end(0, &[(1, 1)]);
        },
    ),
    (
        "a deferral that uses an attempt",
        &["lost-attempt"],
        |scenario| {
            scenario.queue_begins();
            scenario.settled("a", Defer, Settled);
            scenario.runs_again(2);
            scenario.queue_ends(5);
        },
    ),
    (
        "an attempt that no worker got",
        &["lost-attempt"],
        |scenario| {
            scenario.queue_begins();
            scenario.settled("a", Accept, Settled);
            scenario.ok(WORKER, Receive {}, vec![lease(1, "b", 2)]);
            scenario.queue_ends(5);
        },
    ),
    ("a last attempt in a batch", &["last-attempt"], |scenario| {
        scenario.queue_begins();
        scenario.settled("a", Release, Settled);
        let mut batch = vec![lease(0, "b", 2), lease(1, "c", 1)];
        batch[0].is_last_attempt = true;
        batch[1].key = None;
        scenario.ok(WORKER, Receive {}, batch);
        scenario.settled("b", Accept, Settled);
        scenario.queue_ends(5);
    }),
];
