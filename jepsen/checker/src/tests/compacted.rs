//! Histories of compacted topics: valid ones, and some that violate a guarantee.

use super::bad::{Case, assert_all_found};
use super::good::{self, assert_all_valid};
use super::scenario::{READER, Scenario, Value, at, orders, seen, value};
use crate::history::{Action, Offset, Produce, RecordKey, StoredLog};

fn put(of: Value, number: u32) -> Produce {
    keyed(of, number, false)
}

fn delete(of: Value, number: u32) -> Produce {
    keyed(of, number, true)
}

fn keyed(of: Value, number: u32, is_deletion: bool) -> Produce {
    let key = RecordKey {
        number,
        is_deletion,
    };
    Produce::with_keys(orders(), [(value(of), Some(key))])
}

impl Scenario {
    fn compacted(&mut self, drops_deletions: bool) {
        let partition = orders();
        let event = Action::Compacted {
            partition,
            drops_deletions,
        };
        self.event(0, event);
    }

    /// Two values of key 7 at offsets 0 and 1, and one of key 8 at offset 2.
    fn three_values(&mut self) {
        self.compacted(false);
        self.ok(1, put((1, 0), 7), at(0));
        self.ok(1, put((1, 1), 7), at(1));
        self.ok(1, put((1, 2), 8), at(2));
    }

    /// The final log of a node up to offset 3, with what compaction has left.
    fn left(&mut self, node: u32, records: &[(u64, Value)]) {
        let records = records.iter().map(|(offset, of)| seen(*offset, *of));
        let log = StoredLog {
            log_start: Offset::new(0),
            high_watermark: Offset::new(3),
            records: records.collect(),
        };
        self.stored_log(node, log);
    }
}

#[test]
fn logs_without_their_old_values_are_valid() {
    assert_all_valid(VALID);
}

const VALID: &[good::Case] = &[
    (
        "replicas that were read before and after a compaction",
        |scenario| {
            scenario.three_values();
            scenario.left(1, &[(0, (1, 0)), (1, (1, 1)), (2, (1, 2))]);
            scenario.left(2, &[(1, (1, 1)), (2, (1, 2))]);
        },
    ),
    ("a reader that skips what was replaced", |scenario| {
        scenario.compacted(false);
        scenario.ok(1, put((1, 0), 8), at(0));
        scenario.ok(1, put((1, 1), 7), at(1));
        scenario.ok(1, put((1, 2), 7), at(2));
        scenario.fetched(READER, 0, &[(1, 0)]);
        scenario.fetched(READER, 2, &[(1, 2)]);
        scenario.left(1, &[(0, (1, 0)), (2, (1, 2))]);
    }),
    ("a deletion that was removed", |scenario| {
        scenario.compacted(true);
        scenario.ok(1, put((1, 0), 7), at(0));
        scenario.ok(1, delete((1, 1), 7), at(1));
        scenario.ok(1, put((1, 2), 8), at(2));
        scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
        scenario.left(1, &[(2, (1, 2))]);
    }),
    ("an unknown deletion that nobody saw", |scenario| {
        scenario.compacted(true);
        scenario.ok(1, put((1, 0), 7), at(0));
        scenario.next(1, delete((1, 1), 7), |draft, end| {
            draft.unknown(end, "timeout")
        });
        scenario.ok(1, put((1, 2), 8), at(2));
        scenario.left(1, &[(2, (1, 2))]);
    }),
];

#[test]
fn broken_compactions_are_found() {
    assert_all_found(BROKEN_COMPACTIONS);
}

pub(crate) const BROKEN_COMPACTIONS: &[Case] = &[
    (
        "an old value without its successor",
        &["dense", "newest-of-key"],
        |scenario| {
            scenario.three_values();
            scenario.left(1, &[(1, (1, 1)), (2, (1, 2))]);
            scenario.left(2, &[(0, (1, 0)), (2, (1, 2))]);
        },
    ),
    (
        "a deletion that was undone",
        &["newest-of-key"],
        |scenario| {
            scenario.compacted(true);
            scenario.ok(1, put((1, 0), 7), at(0));
            scenario.ok(1, delete((1, 1), 7), at(1));
            scenario.ok(1, put((1, 2), 8), at(2));
            scenario.left(1, &[(0, (1, 0)), (2, (1, 2))]);
        },
    ),
    (
        "a deletion that was removed too early",
        &["dense", "lost-write"],
        |scenario| {
            scenario.compacted(false);
            scenario.ok(1, put((1, 0), 7), at(0));
            scenario.ok(1, delete((1, 1), 7), at(1));
            scenario.ok(1, put((1, 2), 8), at(2));
            scenario.left(1, &[(2, (1, 2))]);
        },
    ),
    (
        "a reader that skips the newest value",
        &["poll-skip"],
        |scenario| {
            scenario.compacted(false);
            scenario.ok(1, put((1, 0), 8), at(0));
            scenario.ok(1, put((1, 1), 7), at(1));
            scenario.ok(1, put((1, 2), 8), at(2));
            scenario.fetched(READER, 0, &[(1, 0)]);
            scenario.fetched(READER, 2, &[(1, 2)]);
            scenario.left(1, &[(1, (1, 1)), (2, (1, 2))]);
        },
    ),
    (
        "a reader that skips a value before it is replaced",
        &["poll-skip"],
        |scenario| {
            scenario.compacted(false);
            scenario.ok(1, put((1, 0), 8), at(0));
            scenario.ok(1, put((1, 1), 7), at(1));
            scenario.ok(1, put((1, 2), 8), at(2));
            scenario.fetched(READER, 0, &[(1, 0)]);
            scenario.fetched(READER, 2, &[(1, 2)]);
            scenario.ok(1, put((1, 3), 7), at(3));
            scenario.stored_log(
                1,
                StoredLog {
                    log_start: Offset::new(0),
                    high_watermark: Offset::new(4),
                    records: vec![seen(2, (1, 2)), seen(3, (1, 3))],
                },
            );
        },
    ),
];

/// One operation of each kind.
pub(crate) fn tell_everything(scenario: &mut Scenario) {
    scenario.compacted(true);
    scenario.ok(9, delete((9, 0), 1), at(9));
}
