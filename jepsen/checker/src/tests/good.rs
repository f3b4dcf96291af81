//! Unusual but valid histories.

use std::collections::BTreeSet;

use super::scenario::{
    READER, Scenario, at, commit, orders, seen, send, send_guarded, send_with_id, stamp, value,
};
use crate::history::{
    Action, AssignedBy, CommittedOffsetRead, CreateTopic, DeleteTopic, FencingToken, Fetch,
    Fetched, JobAcquire, JobAcquired, ListTopics, Offset, Produce, Produced, TailRead,
    TopicPartition,
};
use crate::{Contract, Verdict, judge};

pub(crate) type Case = (&'static str, fn(&mut Scenario));

#[track_caller]
pub(crate) fn assert_all_valid(cases: &[Case]) {
    for (name, tell) in cases {
        let mut scenario = Scenario::default();
        tell(&mut scenario);
        let report = judge(&scenario.history, &Contract::default());
        assert_eq!(report.verdict, Verdict::Valid, "{name}\n{report}");
    }
}

#[test]
fn unusual_logs_are_valid() {
    assert_all_valid(ODD_LOGS);
}

const ODD_LOGS: &[Case] = &[
    ("nothing happened", |_| {}),
    ("a record that overtakes before an upgrade", |scenario| {
        scenario.overtaken();
        scenario.event(0, Action::Upgraded);
    }),
    ("an unknown send that was stored", |scenario| {
        scenario.sent((1, 0), 0);
        scenario.send_unknown((1, 1));
        scenario.sent((1, 2), 2);
        scenario.stored(1, 0, &[(1, 0), (1, 1), (1, 2)]);
    }),
    ("an unknown send that was not stored", |scenario| {
        scenario.sent((1, 0), 0);
        scenario.send_unknown((1, 1));
        scenario.sent((1, 2), 1);
        scenario.stored(1, 0, &[(1, 0), (1, 2)]);
    }),
    ("an unknown send that was stored late", |scenario| {
        scenario.send_unknown((1, 0));
        scenario.sent((1, 1), 0);
        scenario.fetched(READER, 0, &[(1, 1)]);
        scenario.fetched(READER, 1, &[(1, 0)]);
        scenario.stored(1, 0, &[(1, 1), (1, 0)]);
    }),
    ("a send that never ended and was stored", |scenario| {
        scenario.next(1, send((1, 0)), |draft, _| draft.open());
        scenario.stored(1, 0, &[(1, 0)]);
    }),
    ("a refused send", |scenario| {
        scenario.send_fails((1, 0));
        scenario.sent((1, 1), 0);
        scenario.stored(1, 0, &[(1, 1)]);
    }),
    ("two producers interleaved", |scenario| {
        scenario.between(1, 0..40, send((1, 0)), at(1));
        scenario.between(2, 5..30, send((2, 0)), at(0));
        scenario.between(1, 50..90, send((1, 1)), at(3));
        scenario.between(2, 55..80, send((2, 1)), at(2));
        scenario.stored(1, 0, &[(2, 0), (1, 0), (2, 1), (1, 1)]);
    }),
    (
        "a batch with records of another producer behind it",
        |scenario| {
            let batch = Produce::new(orders(), [value((1, 0)), value((1, 1))]);
            scenario.ok(1, batch, Produced::from(Offset::new(0), 2));
            scenario.sent((2, 0), 2);
            scenario.stored(1, 0, &[(1, 0), (1, 1), (2, 0)]);
        },
    ),
    ("three replicas that agree", |scenario| {
        scenario.sent_many(3);
        for node in 1..=3 {
            scenario.stored(node, 0, &[(1, 0), (1, 1), (1, 2)]);
        }
    }),
    ("a log start moved by retention", |scenario| {
        scenario.sent_many(4);
        scenario.fetched(READER, 0, &[(1, 0)]);
        scenario.fetched(READER, 3, &[(1, 3)]);
        scenario.stored(1, 3, &[(1, 3)]);
    }),
    ("tails that are up to date", |scenario| {
        scenario.tail(0);
        scenario.sent((1, 0), 0);
        scenario.tail(1);
        scenario.send_unknown((1, 1));
        scenario.tail(2);
        scenario.stored(1, 0, &[(1, 0), (1, 1)]);
    }),
];

#[test]
fn unusual_producers_and_consumers_are_valid() {
    assert_all_valid(ODD_PRODUCERS_AND_CONSUMERS);
}

const ODD_PRODUCERS_AND_CONSUMERS: &[Case] = &[
    ("a retry that was suppressed", |scenario| {
        let first = send((1, 0)).stamped(stamp(9, 0, 0));
        scenario.next(1, first, |draft, end| draft.unknown(end, "timeout"));
        scenario.sent((2, 0), 1);
        scenario.sent_stamped((1, 0), stamp(9, 0, 0), at(0).again());
        scenario.sent_stamped((1, 1), stamp(9, 0, 1), at(2));
        scenario.stored(1, 0, &[(1, 0), (2, 0), (1, 1)]);
    }),
    ("a producer with a new epoch", |scenario| {
        scenario.sent_stamped((1, 0), stamp(9, 0, 0), at(0));
        scenario.sent_stamped((1, 1), stamp(9, 1, 0), at(1));
        scenario.stored(1, 0, &[(1, 0), (1, 1)]);
    }),
    ("a message id that was sent by two", |scenario| {
        scenario.ok(1, send_with_id((1, 0), "a"), at(0));
        scenario.ok(2, send_with_id((2, 0), "a"), at(0).again());
        scenario.ok(1, send_with_id((1, 1), "b"), at(1));
        scenario.stored(1, 0, &[(1, 0), (1, 1)]);
    }),
    ("a message id whose answer was lost", |scenario| {
        let request = send_with_id((1, 0), "a");
        scenario.next(1, request, |draft, end| draft.unknown(end, "timeout"));
        scenario.ok(1, send_with_id((1, 0), "a"), at(0).again());
        scenario.stored(1, 0, &[(1, 0)]);
    }),
    ("a consumer that reads again after a seek", |scenario| {
        scenario.sent_many(3);
        scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
        scenario.seek(READER, 0);
        scenario.fetched(READER, 0, &[(1, 0), (1, 1), (1, 2)]);
    }),
    ("a consumer that seeks forward", |scenario| {
        scenario.sent_many(3);
        scenario.fetched(READER + 1, 0, &[(1, 0), (1, 1), (1, 2)]);
        scenario.fetched(READER, 0, &[(1, 0)]);
        scenario.seek(READER, 2);
        scenario.fetched(READER, 2, &[(1, 2)]);
    }),
    ("a consumer that crashed", |scenario| {
        scenario.sent_many(2);
        scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
        scenario.event(READER, Action::Crash);
        scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
    }),
    (
        "a consumer that gave a partition up and took it again",
        |scenario| {
            scenario.sent_many(2);
            scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
            scenario.assign(READER, &[TopicPartition::new("other", 0)]);
            scenario.assign(READER, &[orders()]);
            scenario.fetched(READER, 0, &[(1, 0), (1, 1)]);
        },
    ),
    ("a rebalance in the middle of an answer", |scenario| {
        scenario.sent_many(3);
        scenario.fetched(READER + 1, 0, &[(1, 0), (1, 1), (1, 2)]);
        let mut response = Fetched::of(orders(), vec![seen(2, (1, 2)), seen(0, (1, 0))]);
        response.rebalanced = [orders()].into();
        let assigned_by = AssignedBy::Subscribe;
        scenario.ok(READER, Fetch { assigned_by }, response);
        scenario.fetched(READER, 0, &[(1, 0)]);
    }),
    ("an owner of a job who is succeeded", |scenario| {
        scenario.acquired(1, 5);
        scenario.ok(1, send_guarded((1, 0), 5), at(0));
        scenario.acquired(2, 9);
        let late = send_guarded((1, 1), 5);
        scenario.next(1, late, |draft, end| draft.failed(end, "fenced"));
        scenario.ok(2, send_guarded((2, 0), 9), at(1));
        scenario.stored(1, 0, &[(1, 0), (2, 0)]);
    }),
];

#[test]
fn unusual_groups_and_topics_are_valid() {
    assert_all_valid(ODD_GROUPS_AND_TOPICS);
}

const ODD_GROUPS_AND_TOPICS: &[Case] = &[
    ("a rebalance in the middle", |scenario| {
        scenario.sent_many(4);
        scenario.granted(3, 1);
        scenario.fetched(3, 0, &[(1, 0), (1, 1), (1, 2)]);
        scenario.done(3, 0, 2);
        scenario.committed(3, 1, 2);
        scenario.revoked(3, 1);
        scenario.granted(4, 2);
        scenario.read_committed(4, Some(2));
        scenario.fetched(4, 2, &[(1, 2), (1, 3)]);
        scenario.done(4, 2, 4);
        scenario.next(3, commit(1, 3), |draft, end| draft.failed(end, "fenced"));
        scenario.committed(4, 2, 4);
        scenario.granted(3, 3);
        scenario.fetched(3, 0, &[(1, 0)]);
    }),
    ("an unknown commit that was stored", |scenario| {
        scenario.read_committed(4, None);
        scenario.done(3, 0, 6);
        scenario.committed(3, 1, 4);
        scenario.next(3, commit(1, 6), |draft, end| draft.unknown(end, "timeout"));
        scenario.read_committed(4, Some(4));
        scenario.read_committed(4, Some(6));
    }),
    (
        "an unknown commit that is stored after others",
        |scenario| {
            scenario.done(3, 0, 9);
            scenario.next(3, commit(1, 5), |draft, end| draft.unknown(end, "timeout"));
            scenario.committed(3, 1, 5);
            scenario.committed(3, 1, 6);
            scenario.read_committed(4, Some(5));
        },
    ),
    ("a partition that a rebalance took away", |scenario| {
        scenario.sent_many(2);
        scenario.fetched(3, 0, &[(1, 0), (1, 1)]);
        scenario.revoked(3, 1);
        scenario.fetched(3, 0, &[(1, 0), (1, 1)]);
    }),
    ("an owner of a job who asks again", |scenario| {
        scenario.acquired(1, 5);
        scenario.acquired(1, 5);
    }),
    ("a commit that overlaps a read", |scenario| {
        scenario.done(3, 0, 9);
        scenario.between(3, 20..60, commit(1, 5), ());
        scenario.read_committed(4, Some(5));
    }),
    ("commits of a successor that began earlier", |scenario| {
        scenario.done(3, 0, 9);
        scenario.committed(3, 1, 6);
        scenario.committed(4, 2, 5);
        scenario.read_committed(4, Some(5));
    }),
    (
        "a group that begins where retention left the log",
        |scenario| {
            scenario.sent_many(4);
            scenario.stored(1, 2, &[(1, 2), (1, 3)]);
            scenario.done(3, 2, 4);
            scenario.committed(3, 1, 4);
        },
    ),
    ("topics that come and go", |scenario| {
        scenario.listed(&["from-before"]);
        scenario.created("a");
        scenario.listed(&["a"]);
        scenario.deleted("a");
        scenario.listed(&[]);
        scenario.created("a");
        scenario.listed(&["a"]);
    }),
    ("records that went with their topic", |scenario| {
        scenario.created("orders");
        scenario.sent_many(3);
        scenario.fetched(READER, 0, &[(1, 0)]);
        scenario.deleted("orders");
    }),
    ("a list that overlaps a deletion", |scenario| {
        let topic = || "a".to_owned();
        let deletion = DeleteTopic { topic: topic() };
        scenario.created("a");
        scenario.between(1, 20..90, deletion, ());
        let listed = [topic()].into();
        let list = ListTopics {};
        scenario.between(2, 30..40, list, listed);
        scenario.listed(&[]);
    }),
    ("an unknown deletion that comes late", |scenario| {
        let topic = "a".to_owned();
        let deletion = DeleteTopic { topic };
        scenario.created("a");
        scenario.next(1, deletion, |draft, end| draft.unknown(end, "timeout"));
        scenario.listed(&["a"]);
        scenario.listed(&[]);
    }),
];

#[test]
fn operations_that_share_an_instant_are_concurrent() {
    assert_all_valid(AT_ONE_MOMENT);
}

const AT_ONE_MOMENT: &[Case] = &[
    ("an acknowledgement and a send", |scenario| {
        scenario.between(1, 0..10, send((1, 0)), at(1));
        scenario.between(2, 10..20, send((2, 0)), at(0));
        scenario.stored(1, 0, &[(2, 0), (1, 0)]);
    }),
    ("an acknowledgement and a read of the tail", |scenario| {
        let partition = orders();
        scenario.between(1, 0..10, send((1, 0)), at(0));
        scenario.between(READER, 10..20, TailRead { partition }, Offset::new(0));
        scenario.stored(1, 0, &[(1, 0)]);
    }),
    ("a read of the tail and a send", |scenario| {
        let partition = orders();
        scenario.between(READER, 0..10, TailRead { partition }, Offset::new(1));
        scenario.between(1, 10..20, send((1, 0)), at(0));
        scenario.stored(1, 0, &[(1, 0)]);
    }),
    ("a fetch and the send of what it has", |scenario| {
        let assigned_by = AssignedBy::Assign;
        let response = Fetched::of(orders(), vec![seen(0, (1, 0))]);
        scenario.between(READER, 0..10, Fetch { assigned_by }, response);
        scenario.between(1, 10..20, send((1, 0)), at(0));
    }),
    ("an offset commit and a read of it", |scenario| {
        scenario.done(3, 0, 9);
        scenario.between(3, 10..20, commit(1, 5), ());
        let request = || CommittedOffsetRead {
            group: "billing".to_owned(),
            partition: orders(),
        };
        scenario.between(4, 20..30, request(), None);
        scenario.between(5, 5..10, request(), Some(Offset::new(5)));
    }),
    ("two offset commits and a read of the first", |scenario| {
        scenario.done(3, 0, 9);
        scenario.between(3, 10..20, commit(1, 5), ());
        scenario.between(3, 20..30, commit(1, 4), ());
        scenario.read_committed(4, Some(5));
    }),
    ("a later generation and an offset commit", |scenario| {
        scenario.done(3, 0, 9);
        scenario.between(4, 10..20, commit(2, 5), ());
        scenario.between(3, 20..30, commit(1, 5), ());
    }),
    ("two owners of a job", |scenario| {
        let acquire = || JobAcquire {
            job: "billing".to_owned(),
        };
        let token = |token| JobAcquired {
            token: FencingToken::new(token),
        };
        scenario.between(1, 0..10, acquire(), token(2));
        scenario.between(2, 10..20, acquire(), token(1));
    }),
    ("a creation, a deletion and lists", |scenario| {
        let topic = || "a".to_owned();
        let (none, one) = (BTreeSet::new(), BTreeSet::from([topic()]));
        scenario.between(1, 0..10, CreateTopic { topic: topic() }, ());
        scenario.between(2, 10..20, ListTopics {}, none.clone());
        scenario.between(1, 30..40, DeleteTopic { topic: topic() }, ());
        scenario.between(2, 22..30, ListTopics {}, none);
        scenario.between(2, 40..50, ListTopics {}, one);
    }),
    ("a deletion and a creation", |scenario| {
        let topic = || "a".to_owned();
        scenario.between(1, 0..10, DeleteTopic { topic: topic() }, ());
        scenario.between(2, 10..20, CreateTopic { topic: topic() }, ());
        scenario.listed(&[]);
    }),
];
