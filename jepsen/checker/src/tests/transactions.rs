//! Histories of transactions and of conditional appends: valid ones, and some that violate a guarantee.

use super::bad::{Case, assert_all_found};
use super::good::{self, assert_all_valid};
use super::scenario::{READER, READERS, Scenario, Value, at, orders, seen, send, value};
use crate::history::{
    CommittedRead, CommittedRecords, GroupOffset, GroupOffsetRead, Nanos, NodeNumber, Offset,
    Produce, Transaction, TransactionRecord,
};
use crate::{Contract, Demand, Unmet, judge};

const GROUP: &str = "billing";

/// Each record has its counter as offset. The commit may have been sent at any time.
fn transaction(counters: &[u64]) -> Transaction {
    let record = |counter: &u64| TransactionRecord {
        partition: orders(),
        value: value((1, *counter)),
        key: None,
        offset: Some(Offset::new(*counter)),
    };
    Transaction {
        records: counters.iter().map(record).collect(),
        offset: None,
        commit_sent_at: Some(Nanos::new(0)),
    }
}

fn with_offset(counters: &[u64], offset: u64) -> Transaction {
    let mut request = transaction(counters);
    request.offset = Some(GroupOffset {
        group: GROUP.to_owned(),
        offset: Offset::new(offset),
    });
    request
}

fn with_key(counter: u64) -> Transaction {
    let mut request = transaction(&[counter]);
    request.records[0].key = Some(7);
    request
}

fn aborted(scenario: &mut Scenario, request: Transaction) {
    scenario.next(1, request, |draft, end| draft.failed(end, "aborted"));
}

fn undecided(scenario: &mut Scenario, request: Transaction) {
    scenario.next(1, request, |draft, end| draft.unknown(end, "timeout"));
}

/// A read of a log that ends at `end`, from its start to its end.
fn found(counters: &[u64], end: u64) -> CommittedRecords {
    let records = counters.iter().map(|counter| seen(*counter, (1, *counter)));
    CommittedRecords {
        start: Offset::new(0),
        next: Offset::new(end),
        end: Offset::new(end),
        records: records.collect(),
    }
}

fn read(scenario: &mut Scenario, records: CommittedRecords) {
    let request = CommittedRead {
        partition: orders(),
        final_of: None,
    };
    scenario.ok(READER, request, records);
}

fn stored(scenario: &mut Scenario, node: u32, records: CommittedRecords) {
    let request = CommittedRead {
        partition: orders(),
        final_of: Some(NodeNumber::new(node)),
    };
    scenario.ok(READERS + node, request, records);
}

fn read_offset(scenario: &mut Scenario, is_final: bool, offset: Option<u64>) {
    let group = GROUP.to_owned();
    let request = GroupOffsetRead { group, is_final };
    scenario.ok(READER, request, offset.map(Offset::new));
}

fn expecting(of: Value, end: u64) -> Produce {
    send(of).expecting(Offset::new(end))
}

fn conflict(scenario: &mut Scenario, of: Value, end: u64) {
    scenario.next(of.0, expecting(of, end), |draft, at| {
        draft.failed(at, Produce::CONFLICT)
    });
}

#[test]
fn valid_transactions_pass() {
    assert_all_valid(GOOD);
}

#[test]
fn violations_of_transactions_are_found() {
    assert_all_found(BROKEN_TRANSACTIONS);
}

#[test]
fn results_that_were_not_read_leave_the_run_unknown() {
    let mut scenario = Scenario::default();
    scenario.ok(1, with_offset(&[0], 1), ());
    let contract = Contract::new([Demand::FinalReads { replicas: 1 }]);
    let unread = Unmet::FinalReads {
        partition: orders(),
        replicas: 0,
        demanded: 1,
    };
    let expected = [Unmet::NoFinalOffset(GROUP.to_owned()), unread];
    assert_eq!(judge(&scenario.history, &contract).unmet, expected);
}

const GOOD: &[good::Case] = &[
    ("commits and an abort", |scenario| {
        scenario.ok(1, with_offset(&[0, 2], 1), ());
        aborted(scenario, with_offset(&[1, 3], 2));
        read(scenario, found(&[0, 2], 4));
        stored(scenario, 1, found(&[0, 2], 4));
        read_offset(scenario, true, Some(1));
    }),
    ("unknown outcomes of both kinds", |scenario| {
        undecided(scenario, with_offset(&[0, 1], 1));
        read(scenario, found(&[0, 1], 2));
        // Participants get their markers one after the other.
        read_offset(scenario, false, None);
        undecided(scenario, with_offset(&[2, 3], 2));
        stored(scenario, 1, found(&[0, 1], 4));
        read_offset(scenario, true, Some(1));
    }),
    ("a part is deleted", |scenario| {
        scenario.ok(1, transaction(&[0, 1]), ());
        let mut rest = found(&[1], 2);
        rest.start = Offset::new(1);
        stored(scenario, 1, rest);
    }),
    ("one replica has compacted a record", |scenario| {
        scenario.ok(1, with_key(0), ());
        scenario.ok(1, with_key(1), ());
        stored(scenario, 1, found(&[0, 1], 2));
        stored(scenario, 2, found(&[1], 2));
    }),
    ("one of two conditional appends wins", |scenario| {
        scenario.ok(1, expecting((1, 0), 0), at(0));
        conflict(scenario, (2, 0), 0);
        conflict(scenario, (2, 1), 5);
        scenario.stored(1, 0, &[(1, 0)]);
    }),
];

pub(crate) const BROKEN_TRANSACTIONS: &[Case] = &[
    ("an aborted read", &["uncommitted-read"], |scenario| {
        aborted(scenario, transaction(&[0]));
        read(scenario, found(&[0], 1));
    }),
    (
        "a read before the commit",
        &["uncommitted-read"],
        |scenario| {
            read(scenario, found(&[0], 1));
            let mut late = transaction(&[0]);
            late.commit_sent_at = Some(Nanos::new(12));
            scenario.ok(1, late, ());
        },
    ),
    ("a record of nobody", &["uncommitted-read"], |scenario| {
        read(scenario, found(&[0], 1));
    }),
    ("a lost commit", &["lost-transaction"], |scenario| {
        scenario.ok(1, transaction(&[0, 1]), ());
        stored(scenario, 1, found(&[], 2));
    }),
    (
        "an aborted record replaces a key",
        &["lost-transaction"],
        |scenario| {
            scenario.ok(1, with_key(0), ());
            aborted(scenario, with_key(1));
            stored(scenario, 1, found(&[], 2));
        },
    ),
    ("half of a transaction", &["torn-transaction"], |scenario| {
        undecided(scenario, transaction(&[0, 1]));
        stored(scenario, 1, found(&[1], 2));
    }),
    (
        "an offset without its records",
        &["torn-transaction"],
        |scenario| {
            undecided(scenario, with_offset(&[0], 1));
            stored(scenario, 1, found(&[], 1));
            read_offset(scenario, true, Some(1));
        },
    ),
    (
        "records without their offset",
        &["transaction-offsets"],
        |scenario| {
            undecided(scenario, with_offset(&[0], 1));
            stored(scenario, 1, found(&[0], 1));
            read_offset(scenario, true, None);
        },
    ),
    ("an aborted offset", &["transaction-offsets"], |scenario| {
        aborted(scenario, with_offset(&[], 1));
        read_offset(scenario, true, Some(1));
    }),
    (
        "an offset after its commit returns",
        &["transaction-offsets"],
        |scenario| {
            scenario.ok(1, with_offset(&[], 1), ());
            read_offset(scenario, false, None);
            read_offset(scenario, true, Some(1));
        },
    ),
    (
        "a transaction stays open",
        &["hanging-transaction"],
        |scenario| {
            aborted(scenario, transaction(&[0]));
            let mut blocked = found(&[], 1);
            blocked.next = Offset::new(0);
            stored(scenario, 1, blocked);
        },
    ),
    ("a reader skips a record", &["read-agreement"], |scenario| {
        scenario.ok(1, transaction(&[0, 1]), ());
        read(scenario, found(&[1], 2));
        stored(scenario, 1, found(&[0, 1], 2));
    }),
    (
        "a record is stored twice",
        &["read-agreement"],
        |scenario| {
            scenario.ok(1, transaction(&[0]), ());
            let mut twice = found(&[0], 2);
            twice.records.push(seen(1, (1, 0)));
            stored(scenario, 1, twice);
        },
    ),
    (
        "replicas differ",
        &["read-agreement", "torn-transaction"],
        |scenario| {
            undecided(scenario, transaction(&[0]));
            stored(scenario, 1, found(&[0], 1));
            stored(scenario, 2, found(&[], 1));
        },
    ),
    (
        "two conditional appends win",
        &["conditional-append"],
        |scenario| {
            scenario.ok(1, expecting((1, 0), 0), at(0));
            scenario.ok(2, expecting((2, 0), 0), at(1));
            scenario.stored(1, 0, &[(1, 0), (2, 0)]);
        },
    ),
    (
        "a condition holds and is refused",
        &["conditional-append"],
        |scenario| {
            scenario.ok(1, expecting((1, 0), 0), at(0));
            conflict(scenario, (2, 0), 1);
            scenario.ok(1, expecting((1, 1), 1), at(1));
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
        },
    ),
];
