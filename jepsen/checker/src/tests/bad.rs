//! Histories that violate one guarantee. Only this violation is reported, unless it implies another one.

use std::collections::BTreeSet;

use super::captures::BROKEN_CAPTURES;
use super::compacted::BROKEN_COMPACTIONS;
use super::deliveries::BROKEN_DELIVERIES;
use super::queues::BROKEN_QUEUES;
use super::scenario::{
    READER, Scenario, Value, at, commit, orders, place, seen, send, send_guarded, send_with_id,
    stamp, value,
};
use super::schedules::BROKEN_SCHEDULES;
use super::transactions::BROKEN_TRANSACTIONS;
use crate::history::{
    Action, Assign, AssignedBy, CreateTopic, Fetch, Fetched, Nanos, Offset, Produce, Produced,
    RecordHash, StoredLog, TailRead,
};
use crate::{Contract, Demand, Loss, Property, Report, Verdict, judge};

/// A description, the properties that are reported as violated, and the history.
pub(crate) type Case = (&'static str, &'static [&'static str], fn(&mut Scenario));

fn report(tell: fn(&mut Scenario)) -> Report {
    let mut scenario = Scenario::default();
    tell(&mut scenario);
    let contract = Contract::new([Demand::RecoveryWithin(Nanos::new(1_000))]);
    judge(&scenario.history, &contract)
}

#[track_caller]
pub(crate) fn assert_all_found(cases: &[Case]) {
    for (name, expected, tell) in cases {
        let report = report(*tell);
        let found: Vec<_> = report.counts.keys().map(|found| found.name()).collect();
        assert_eq!(found, *expected, "{name}\n{report}");
        assert_eq!(report.verdict, Verdict::Invalid, "{name}");
    }
}

#[test]
fn broken_logs_are_found() {
    assert_all_found(BROKEN_LOGS);
}

const BROKEN_LOGS: &[Case] = &[
    (
        "an offset with two values",
        &["inconsistent-offsets"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.send_unknown((2, 0));
            scenario.fetched(READER, 0, &[(1, 0)]);
            scenario.fetched(READER + 1, 0, &[(2, 0)]);
        },
    ),
    (
        "an offset that was acknowledged for two records",
        &["inconsistent-offsets"],
        |scenario| {
            scenario.between(1, 0..9, send((1, 0)), at(0));
            scenario.between(2, 0..9, send((2, 0)), at(0));
            scenario.fetched(READER, 0, &[(1, 0)]);
            scenario.fetched(READER + 1, 0, &[(2, 0)]);
        },
    ),
    (
        "a record that is stored twice",
        &["duplicate"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.send_unknown((1, 1));
            scenario.send_unknown((1, 2));
            scenario.stored(1, 0, &[(1, 0), (1, 1), (1, 1)]);
        },
    ),
    (
        "a refused record that is read",
        &["aborted-read"],
        |scenario| {
            scenario.send_fails((1, 0));
            scenario.fetched(READER, 0, &[(1, 0)]);
        },
    ),
    (
        "a refused record that is stored",
        &["aborted-read"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.send_fails((1, 1));
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
        },
    ),
    ("a value that nobody sent", &["invented-read"], |scenario| {
        scenario.sent((1, 0), 0);
        scenario.fetched(READER, 0, &[(1, 0), (7, 7)]);
    }),
    ("a damaged value", &["invented-read"], |scenario| {
        scenario.sent((1, 0), 0);
        let mut damaged = seen(1, (1, 1));
        damaged.value = None;
        scenario.fetched_records(READER, vec![seen(0, (1, 0)), damaged]);
    }),
    ("a hole in a replica", &["dense"], |scenario| {
        let offsets = [(0, (1, 0)), (2, (1, 2))];
        scenario.sent((1, 0), 0);
        scenario.send_unknown((1, 2));
        scenario.stored_log(1, log(3, &offsets));
    }),
    (
        "a replica that ends before its high watermark",
        &["dense"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.stored_log(1, log(2, &[(0, (1, 0))]));
        },
    ),
    (
        "a lost record in the middle",
        &["dense", "lost-write"],
        |scenario| {
            scenario.sent_many(3);
            scenario.stored_log(1, log(3, &[(0, (1, 0)), (2, (1, 2))]));
        },
    ),
    (
        "a lost record that no consumer was given",
        &["lost-write", "poll-skip"],
        |scenario| {
            scenario.sent_many(3);
            scenario.fetched(READER, 0, &[(1, 0)]);
            scenario.fetched(READER, 2, &[(1, 2)]);
        },
    ),
    ("a lost first record", &["lost-write"], |scenario| {
        scenario.sent_many(2);
        scenario.fetched(READER, 1, &[(1, 1)]);
    }),
    ("a lost end of the log", &["unseen"], |scenario| {
        scenario.sent_many(3);
        scenario.stored(1, 0, &[(1, 0), (1, 1)]);
    }),
    ("a log that is gone", &["unseen"], |scenario| {
        scenario.sent_many(3);
        scenario.stored(1, 0, &[]);
    }),
    (
        "a record that was read and is gone",
        &["durable-reads"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.send_unknown((1, 1));
            scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
            scenario.stored(1, 0, &[(1, 0)]);
        },
    ),
    (
        "a record whose hash changed",
        &["durable-reads"],
        |scenario| {
            scenario.sent((1, 0), 0);
            let mut damaged = seen(0, (1, 0));
            damaged.hash = Some(RecordHash::new(1));
            scenario.fetched_records(READER, vec![damaged]);
            scenario.stored(1, 0, &[(1, 0)]);
        },
    ),
    (
        "a replica that lacks the end",
        &["replica-equality"],
        |scenario| {
            scenario.sent_many(2);
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
            scenario.stored(2, 0, &[(1, 0)]);
        },
    ),
    (
        "a replica that lacks the start",
        &["replica-equality"],
        |scenario| {
            scenario.sent_many(3);
            scenario.stored(1, 0, &[(1, 0), (1, 1), (1, 2)]);
            scenario.stored(2, 2, &[(1, 2)]);
        },
    ),
    (
        "a log whose start is gone though nothing was deleted",
        &["dense", "lost-write"],
        |scenario| {
            scenario.sent_many(2);
            scenario.stored_log(1, log_from(1, 2, &[(1, (1, 1))]));
        },
    ),
    (
        "a log of which more is gone than was deleted",
        &["dense", "lost-write"],
        |scenario| {
            scenario.sent_many(3);
            scenario.deleted_below(1);
            scenario.stored_log(1, log_from(2, 3, &[(2, (1, 2))]));
        },
    ),
    (
        "a replica with another hash",
        &["replica-equality"],
        |scenario| {
            scenario.sent((1, 0), 0);
            let mut log = log(1, &[(0, (1, 0))]);
            log.records[0].hash = Some(RecordHash::new(1));
            scenario.stored(1, 0, &[(1, 0)]);
            scenario.stored_log(2, log);
        },
    ),
    (
        "two replicas that went apart",
        &["inconsistent-offsets", "replica-equality"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.send_unknown((1, 1));
            scenario.send_unknown((2, 0));
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
            scenario.stored(2, 0, &[(1, 0), (2, 0)]);
        },
    ),
];

fn log(high_watermark: u64, records: &[(u64, Value)]) -> StoredLog {
    log_from(0, high_watermark, records)
}

fn log_from(log_start: u64, high_watermark: u64, records: &[(u64, Value)]) -> StoredLog {
    StoredLog {
        log_start: Offset::new(log_start),
        high_watermark: Offset::new(high_watermark),
        records: records
            .iter()
            .map(|(offset, of)| seen(*offset, *of))
            .collect(),
    }
}

#[test]
fn broken_orders_are_found() {
    assert_all_found(BROKEN_ORDERS);
}

const BROKEN_ORDERS: &[Case] = &[
    (
        "a record that overtakes the retry of a refused one",
        &["send-order"],
        Scenario::overtaken,
    ),
    (
        "a record that overtakes another one after an upgrade",
        &["send-order"],
        |scenario| {
            scenario.event(0, Action::Upgraded);
            scenario.overtaken();
        },
    ),
    ("an answer with a hole", &["int-poll-skip"], |scenario| {
        scenario.sent_many(3);
        scenario.fetched(READER + 1, 0, &[(1, 0), (1, 1), (1, 2)]);
        scenario.fetched_records(READER, vec![seen(0, (1, 0)), seen(2, (1, 2))]);
    }),
    (
        "an answer that goes back",
        &["int-nonmonotonic-poll"],
        |scenario| {
            scenario.sent_many(2);
            scenario.fetched_records(READER, vec![seen(1, (1, 1)), seen(0, (1, 0))]);
        },
    ),
    (
        "an answer that repeats a record",
        &["int-nonmonotonic-poll"],
        |scenario| {
            scenario.sent_many(1);
            scenario.fetched_records(READER, vec![seen(0, (1, 0)), seen(0, (1, 0))]);
        },
    ),
    ("a consumer that skips", &["poll-skip"], |scenario| {
        scenario.sent_many(3);
        scenario.fetched(READER + 1, 0, &[(1, 0), (1, 1), (1, 2)]);
        scenario.fetched(READER, 0, &[(1, 0)]);
        scenario.fetched(READER, 2, &[(1, 2)]);
    }),
    (
        "a consumer that goes back",
        &["nonmonotonic-poll"],
        |scenario| {
            scenario.sent_many(2);
            scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
            scenario.fetched(READER, 1, &[(1, 1)]);
        },
    ),
    (
        "a consumer that skips what it kept over an assign",
        &["poll-skip"],
        |scenario| {
            scenario.sent_many(3);
            scenario.fetched(READER + 1, 0, &[(1, 0), (1, 1), (1, 2)]);
            scenario.fetched(READER, 0, &[(1, 0)]);
            let partitions = [orders()].into();
            scenario.ok(READER, Assign { partitions }, ());
            scenario.fetched(READER, 2, &[(1, 2)]);
        },
    ),
    (
        "a batch that is turned round",
        &["int-nonmonotonic-send"],
        |scenario| {
            let places = vec![place(1), place(0)];
            let request = Produce::new(orders(), [value((1, 0)), value((1, 1))]);
            scenario.ok(1, request, Produced { places });
            scenario.fetched(READER, 0, &[(1, 1), (1, 0)]);
        },
    ),
    (
        "overlapping sends of a process that are turned round",
        &["nonmonotonic-send"],
        |scenario| {
            scenario.between(1, 0..20, send((1, 0)), at(1));
            scenario.between(1, 5..25, send((1, 1)), at(0));
            scenario.fetched(READER, 0, &[(1, 1), (1, 0)]);
        },
    ),
    (
        "a record before one that was acknowledged earlier",
        &["real-time-order"],
        |scenario| {
            scenario.sent((1, 0), 1);
            scenario.sent((2, 0), 0);
            scenario.fetched(READER, 0, &[(2, 0), (1, 0)]);
        },
    ),
    (
        "a record too early, with one behind it that came late",
        &["real-time-order"],
        |scenario| {
            scenario.between(1, 0..10, send((1, 0)), at(2));
            scenario.between(2, 0..100, send((2, 0)), at(1));
            scenario.between(3, 50..60, send((3, 0)), at(0));
            scenario.stored(1, 0, &[(3, 0), (2, 0), (1, 0)]);
        },
    ),
    (
        "sends of a process that are turned round",
        &["nonmonotonic-send", "real-time-order"],
        |scenario| {
            scenario.sent((1, 0), 1);
            scenario.sent((1, 1), 0);
            scenario.fetched(READER, 0, &[(1, 1), (1, 0)]);
        },
    ),
    (
        "a record that is read before it is sent",
        &["cycle"],
        |scenario| {
            scenario.fetched(READER, 0, &[(1, 0)]);
            scenario.send_unknown((1, 0));
        },
    ),
    (
        "a record below one that was read before it was sent",
        &["cycle"],
        |scenario| {
            scenario.between(1, 0..900, send((1, 0)), at(1));
            scenario.between(READER, 100..110, fetch(), fetched(1, (1, 0)));
            scenario.between(2, 200..210, send((2, 0)), at(0));
            scenario.between(READER + 1, 910..920, fetch(), fetched(0, (2, 0)));
        },
    ),
    ("a tail that is behind", &["fresh-tail"], |scenario| {
        scenario.sent_many(2);
        scenario.tail(1);
        scenario.stored(1, 0, &[(1, 0), (1, 1)]);
    }),
    ("a tail that goes back", &["fresh-tail"], |scenario| {
        scenario.sent((1, 0), 0);
        scenario.send_unknown((1, 1));
        scenario.tail(2);
        scenario.tail(1);
        scenario.stored(1, 0, &[(1, 0)]);
    }),
    (
        "a tail behind what a consumer saw",
        &["fresh-tail"],
        |scenario| {
            scenario.send_unknown((1, 0));
            scenario.fetched(READER, 0, &[(1, 0)]);
            scenario.tail(0);
        },
    ),
    ("a tail from the future", &["fresh-tail"], |scenario| {
        scenario.send_unknown((2, 0));
        scenario.tail(1);
        scenario.sent((1, 0), 0);
        scenario.stored(1, 0, &[(1, 0)]);
    }),
    (
        "a tail that covers more than was sent",
        &["fresh-tail"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.tail(5);
            scenario.stored(1, 0, &[(1, 0)]);
        },
    ),
];

fn fetch() -> Fetch {
    Fetch {
        assigned_by: AssignedBy::Assign,
    }
}

fn fetched(offset: u64, of: Value) -> Fetched {
    Fetched::of(orders(), vec![seen(offset, of)])
}

#[test]
fn broken_producers_are_found() {
    assert_all_found(BROKEN_PRODUCERS);
}

const BROKEN_PRODUCERS: &[Case] = &[
    (
        "a retry that is stored again",
        &["duplicate", "idempotent-producer"],
        |scenario| {
            scenario.next(1, send((1, 0)).stamped(stamp(9, 0, 0)), |draft, end| {
                draft.unknown(end, "timeout")
            });
            scenario.sent_stamped((1, 0), stamp(9, 0, 0), at(1));
            scenario.stored(1, 0, &[(1, 0), (1, 0)]);
        },
    ),
    (
        "one sequence for two records",
        &["idempotent-producer"],
        |scenario| {
            scenario.sent_stamped((1, 0), stamp(9, 0, 0), at(0));
            scenario.sent_stamped((1, 1), stamp(9, 0, 0), at(1));
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
        },
    ),
    (
        "a gap in the sequences",
        &["idempotent-producer"],
        |scenario| {
            scenario.sent_stamped((1, 0), stamp(9, 0, 0), at(0));
            scenario.sent_stamped((1, 2), stamp(9, 0, 2), at(1));
            scenario.stored(1, 0, &[(1, 0), (1, 2)]);
        },
    ),
    (
        "an old epoch after a new one",
        &["idempotent-producer"],
        |scenario| {
            scenario.sent_stamped((1, 0), stamp(9, 1, 0), at(0));
            scenario.sent_stamped((2, 0), stamp(9, 0, 0), at(1));
            scenario.stored(1, 0, &[(1, 0), (2, 0)]);
        },
    ),
    (
        "a message id that is stored twice",
        &["message-id"],
        |scenario| {
            scenario.ok(1, send_with_id((1, 0), "a"), at(0));
            scenario.ok(2, send_with_id((2, 0), "a"), at(1));
            scenario.stored(1, 0, &[(1, 0), (2, 0)]);
        },
    ),
    (
        "a message id with a wrong answer",
        &["message-id"],
        |scenario| {
            scenario.ok(1, send_with_id((1, 0), "a"), at(0));
            scenario.sent((1, 1), 1);
            scenario.ok(2, send_with_id((2, 0), "a"), at(1).again());
            scenario.stored(1, 0, &[(1, 0), (1, 1)]);
        },
    ),
    (
        "a job with a smaller token",
        &["fencing-token"],
        |scenario| {
            scenario.acquired(1, 5);
            scenario.acquired(2, 4);
        },
    ),
    (
        "a token for two processes",
        &["fencing-token"],
        |scenario| {
            scenario.acquired(1, 5);
            scenario.acquired(2, 5);
        },
    ),
    (
        "a write of an owner that was succeeded",
        &["guarded-write"],
        |scenario| {
            scenario.ok(1, send_guarded((1, 0), 5), at(0));
            scenario.ok(2, send_guarded((2, 0), 8), at(1));
            scenario.ok(1, send_guarded((1, 1), 5), at(2));
            scenario.stored(1, 0, &[(1, 0), (2, 0), (1, 1)]);
        },
    ),
];

#[test]
fn broken_groups_are_found() {
    assert_all_found(BROKEN_GROUPS);
}

const BROKEN_GROUPS: &[Case] = &[
    (
        "a commit of an old generation",
        &["old-generation"],
        |scenario| {
            scenario.done(3, 0, 9);
            scenario.committed(4, 2, 5);
            scenario.committed(3, 1, 6);
        },
    ),
    (
        "a commit after a later grant",
        &["old-generation"],
        |scenario| {
            scenario.done(3, 0, 9);
            scenario.granted(3, 1);
            scenario.granted(4, 2);
            scenario.committed(3, 1, 6);
        },
    ),
    (
        "a commit that goes back",
        &["offset-commit-back"],
        |scenario| {
            scenario.done(3, 0, 9);
            scenario.committed(3, 1, 6);
            scenario.committed(3, 1, 4);
        },
    ),
    (
        "a committed offset that is forgotten",
        &["committed-offset"],
        |scenario| {
            scenario.done(3, 0, 9);
            scenario.committed(3, 1, 6);
            scenario.read_committed(4, None);
        },
    ),
    (
        "a committed offset that is out of date",
        &["committed-offset"],
        |scenario| {
            scenario.done(3, 0, 9);
            scenario.committed(3, 1, 4);
            scenario.committed(3, 1, 6);
            scenario.read_committed(4, Some(4));
        },
    ),
    (
        "a committed offset that nobody committed",
        &["committed-offset"],
        |scenario| {
            scenario.done(3, 0, 9);
            scenario.committed(3, 1, 6);
            scenario.read_committed(4, Some(7));
        },
    ),
    (
        "a refused commit that is read",
        &["committed-offset"],
        |scenario| {
            scenario.done(3, 0, 9);
            scenario.next(3, commit(1, 6), |draft, end| draft.failed(end, "fenced"));
            scenario.read_committed(4, Some(6));
        },
    ),
    (
        "records that a rebalance skipped",
        &["group-coverage"],
        |scenario| {
            scenario.done(3, 0, 4);
            scenario.committed(3, 1, 4);
            scenario.done(4, 5, 9);
            scenario.committed(4, 2, 9);
        },
    ),
    (
        "a commit before the work",
        &["group-coverage"],
        |scenario| {
            scenario.committed(3, 1, 4);
            scenario.done(3, 0, 4);
        },
    ),
];

#[test]
fn broken_administration_and_recovery_are_found() {
    assert_all_found(BROKEN_ADMINISTRATION_AND_RECOVERY);
}

const BROKEN_ADMINISTRATION_AND_RECOVERY: &[Case] = &[
    (
        "a created topic that is not there",
        &["created-topic"],
        |scenario| {
            scenario.created("orders");
            scenario.listed(&["other"]);
        },
    ),
    (
        "a deleted topic that is there again",
        &["deleted-topic"],
        |scenario| {
            scenario.created("orders");
            scenario.deleted("orders");
            scenario.listed(&["orders"]);
        },
    ),
    (
        "a topic whose creation was refused",
        &["deleted-topic"],
        |scenario| {
            let topic = "orders".to_owned();
            scenario.next(1, CreateTopic { topic }, |draft, at| draft.failed(at, "no"));
            scenario.listed(&["orders"]);
        },
    ),
    (
        "a topic that a deletion took twice",
        &["created-topic"],
        |scenario| {
            scenario.created("orders");
            scenario.deleted("orders");
            scenario.created("orders");
            scenario.listed(&[]);
        },
    ),
    (
        "a creation that outlives a deletion",
        &["deleted-topic"],
        |scenario| {
            let topic = "orders".to_owned();
            scenario.ok(1, CreateTopic { topic }, ());
            scenario.listed(&["orders"]);
            scenario.deleted("orders");
            scenario.listed(&[]);
            scenario.listed(&["orders"]);
        },
    ),
    (
        "a partition that takes nothing after healing",
        &["recovery"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.event(0, Action::Healed);
            scenario.send_unknown((1, 1));
            scenario.send_fails((1, 2));
            scenario.fetched(READER, 0, &[(1, 0)]);
        },
    ),
    (
        "a partition that shows nothing in time",
        &["recovery"],
        |scenario| {
            scenario.sent((1, 0), 0);
            scenario.event(0, Action::Healed);
            scenario.sent((1, 1), 1);
            let tail = TailRead {
                partition: orders(),
            };
            scenario.between(READER, 40..5_000, tail, Offset::new(2));
            scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
        },
    ),
];

#[test]
fn losses_are_classified_by_their_place() {
    // Process 1 sends five records, of which only the second and the fourth are kept.
    let report = report(|scenario| {
        scenario.sent_many(5);
        scenario.stored_log(1, log(5, &[(1, (1, 1)), (3, (1, 3))]));
    });
    let losses: Vec<_> = report.losses.into_iter().collect();
    let expected = [(Loss::Prefix, 1), (Loss::Middle, 1), (Loss::Postfix, 1)];
    assert_eq!(losses, expected);
}

#[test]
fn every_property_has_a_violating_history() {
    let tables = [
        BROKEN_LOGS,
        BROKEN_ORDERS,
        BROKEN_PRODUCERS,
        BROKEN_GROUPS,
        BROKEN_ADMINISTRATION_AND_RECOVERY,
        BROKEN_DELIVERIES,
        BROKEN_QUEUES,
        BROKEN_SCHEDULES,
        BROKEN_CAPTURES,
        BROKEN_COMPACTIONS,
        BROKEN_TRANSACTIONS,
    ];
    let broken: BTreeSet<_> = tables
        .into_iter()
        .flatten()
        .flat_map(|(_, expected, _)| expected.iter().copied())
        .collect();
    let all = Property::ALL.map(Property::name);
    assert_eq!(broken, all.into());
}
