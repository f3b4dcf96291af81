//! A whole transaction in one call.

use std::cell::Cell;

use flotilla_client::{
    Client, ErrorCode, ErrorReason, GroupOffsets, Offset, PartitionName, Transaction,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use futures::future::join_all;

use super::fixture::{TIMEOUT, billing, committed, expect_values, record};
use crate::support::interfaces::{places, values};
use crate::support::topics::{FIRST, create, name};

const WRITERS: usize = 4;
const COMMITS_PER_WRITER: usize = 4;

fn to_both(id: &str, value: &str) -> Transaction {
    Transaction::new(id)
        .record(record("orders", value))
        .record(record("payments", value))
}

fn read_up_to(offset: u64) -> GroupOffsets {
    let partition = PartitionName::new(name("orders"), FIRST);
    GroupOffsets::new(&billing(), [(partition, Offset::new(offset))])
}

/// Repeats the call until it succeeds, and returns whether it was a duplicate.
async fn insist(client: &Client, transaction: Transaction) -> bool {
    until("the transaction commits", TIMEOUT, async || {
        let committed = client.commit(transaction.clone()).await.ok()?;
        Some(committed.duplicate)
    })
    .await
}

/// Goal: a call takes effect completely or not at all, and at most one call with an id takes effect.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_is_atomic_and_takes_effect_once() {
    let cluster = Cluster::start(1).await;
    let client = &cluster.client().await;
    for topic in ["orders", "payments", "large"] {
        create(client, &name(topic), 1, 1).await;
    }

    phase("records and offsets are readable when the call returns");
    let first = to_both("first", "1").record(record("orders", "2"));
    let first = client.commit(first.offsets(read_up_to(0))).await.unwrap();
    let offsets: Vec<_> = first.records.iter().map(|one| one.offset.get()).collect();
    assert_eq!((first.duplicate, offsets), (false, vec![0, 0, 1]));
    assert_eq!(values(client, &name("orders"), FIRST).await, ["1", "2"]);
    assert_eq!(committed(client).await, [0]);

    phase("a repetition changes nothing");
    let again = to_both("first", "3").offsets(read_up_to(2));
    assert!(client.commit(again).await.unwrap().duplicate);
    assert_eq!(committed(client).await, [0]);

    phase("one refused part aborts all, and the id remains usable");
    let (admin, payments) = (client.admin(), name("payments"));
    let schema = admin.register_schema(&payments, r#"{"type":"number"}"#, None);
    schema.await.unwrap();
    let unknown_topic = to_both("second", "4").record(record("missing", "4"));
    let against_schema = to_both("second", "true").offsets(read_up_to(1));
    let beyond_end = to_both("second", "4").offsets(read_up_to(99));
    for (transaction, code) in [
        (unknown_topic, ErrorCode::UnknownTopic),
        (against_schema, ErrorCode::RecordInvalid),
        (beyond_end, ErrorCode::OffsetOutOfRange),
        (Transaction::new("second"), ErrorCode::InvalidArgument),
        (to_both("a/b", "4"), ErrorCode::InvalidArgument),
    ] {
        let error = client.commit(transaction).await.unwrap_err();
        assert_eq!((error.code(), error.is_definite()), (code, true), "{error}");
    }
    assert_eq!(committed(client).await, [0]);
    let second = client.commit(to_both("second", "5")).await.unwrap();
    assert!(!second.duplicate);

    phase("concurrent calls with one id");
    let calls = (0..6).map(|_| insist(client, to_both("third", "6")));
    let duplicates = join_all(calls).await;
    assert_eq!(duplicates.iter().filter(|is_one| !**is_one).count(), 1);
    expect_values(client, "orders", &["1", "2", "5", "6"]).await;
    expect_values(client, "payments", &["1", "5", "6"]).await;

    phase("a producer cannot erase the memory of an id, nor can its id be taken for a duplicate");
    let error = client.transactions("first").begin().await.unwrap_err();
    assert_eq!(error.reason(), Some(ErrorReason::InvalidTransactionState));
    client.transactions("writer").begin().await.unwrap();
    let error = client.commit(to_both("writer", "7")).await.unwrap_err();
    assert_eq!(error.reason(), Some(ErrorReason::InvalidTransactionState));

    phase("an oversized record is refused before any record is written");
    let oversized = Transaction::new("large")
        .record(record("large", "small"))
        .record(record("large", &"x".repeat(1_100_000)));
    let error = client.commit(oversized).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::BatchTooLarge);

    phase("several batches for one partition keep their order");
    let large = ["a", "b", "c"].map(|letter| letter.repeat(400_000));
    let mut transaction = Transaction::new("large");
    transaction.records = large.iter().map(|value| record("large", value)).collect();
    let stored = client.commit(transaction).await.unwrap();
    assert_eq!(stored.records[0].offset.get(), 0);
    assert!(values(client, &name("large"), FIRST).await == large);
}

/// Goal: calls that are repeated after the crash of a node, and concurrently, store each record once.
#[tokio::test(flavor = "multi_thread")]
async fn commits_survive_a_killed_node() {
    let mut cluster = Cluster::start(3).await;
    let client = &cluster.client().await;
    for topic in ["orders", "payments"] {
        create(client, &name(topic), 2, 3).await;
    }
    let done = &Cell::new(0);
    let writers = (0..WRITERS).map(|writer| async move {
        for number in 0..COMMITS_PER_WRITER {
            let id = format!("order-{writer}-{number}");
            let twice = [to_both(&id, &id), to_both(&id, &id)];
            join_all(twice.map(|transaction| insist(client, transaction))).await;
            done.set(done.get() + 1);
        }
    });
    let kill = async {
        until("some calls have committed", TIMEOUT, async || {
            (done.get() >= WRITERS).then_some(())
        })
        .await;
        let first = cluster.nodes()[0].id();
        cluster.node_mut(first).kill();
    };
    tokio::join!(join_all(writers), kill);

    for topic in ["orders", "payments"] {
        until("each record is there once", TIMEOUT, async || {
            let stored = places(client, &name(topic), 2).await;
            (stored.len() == WRITERS * COMMITS_PER_WRITER).then_some(())
        })
        .await;
    }
}
