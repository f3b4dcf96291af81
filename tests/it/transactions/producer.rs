//! The Rust client's producer of transactions.

use std::time::Duration;

use flotilla_client::admin::TransactionState;
use flotilla_client::{ErrorCode, GroupConfig, PartitionIndex, Subscription};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;

use super::fixture::{TIMEOUT, billing, committed, expect_values, open, record};
use crate::push::delivery::publish;
use crate::support::interfaces::{value, values};
use crate::support::topics::{FIRST, create, name};

/// Goal: results and offsets commit together, and no transaction commits after a failure, a timeout or a successor.
#[tokio::test(flavor = "multi_thread")]
async fn a_producer_commits_only_complete_transactions() {
    let cluster = Cluster::start(1).await;
    let client = &cluster.client().await;
    for topic in ["orders", "invoices"] {
        create(client, &name(topic), 1, 1).await;
    }
    publish(client, vec![record("orders", "1")]).await;
    let mut transactions = client.transactions("billing-1");

    phase("read, process, and abort; then again, and commit");
    for commits in [false, true] {
        let config = GroupConfig {
            auto_commit: None,
            ..GroupConfig::new(billing(), Subscription::Topics(vec![name("orders")]))
        };
        let mut consumer = client.group_consumer(config).unwrap();
        let orders = consumer.poll(10).await.unwrap();
        open(&mut transactions, "invoices", &value(&orders[0])).await;
        let offsets = consumer.offsets().unwrap();
        transactions.commit_offsets(offsets).await.unwrap();
        assert!(values(client, &name("invoices"), FIRST).await.is_empty());
        // The group got its start offset together with the partition.
        assert_eq!(committed(client).await, [0]);
        if commits {
            transactions.commit().await.unwrap();
        } else {
            transactions.abort().await.unwrap();
        }
        consumer.leave().await.unwrap();
    }
    assert_eq!(committed(client).await, [1]);
    assert_eq!(values(client, &name("invoices"), FIRST).await, ["1"]);
    expect_values(&client.with_uncommitted_reads(), "invoices", &["1", "1"]).await;

    phase("calls out of turn, and a transaction that lacks a record");
    transactions.commit().await.unwrap_err();
    transactions.begin().await.unwrap();
    transactions.commit().await.unwrap();
    open(&mut transactions, "invoices", "incomplete").await;
    transactions.begin().await.unwrap_err();
    let misplaced = record("invoices", "2").partition(PartitionIndex::new(7));
    transactions.send(misplaced).await.unwrap_err();
    transactions.commit().await.unwrap_err();
    transactions.abort().await.unwrap();

    phase("a successor fences the producer");
    open(&mut transactions, "invoices", "fenced").await;
    let successor = client.transactions("billing-1");
    let mut successor = successor.timeout(Duration::from_millis(1_500));
    open(&mut successor, "invoices", "late").await;
    let error = transactions.commit().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::ProducerFenced);
    let error = transactions.abort().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::ProducerFenced);

    phase("after a timeout, the producer aborts and continues");
    let admin = client.admin();
    until("the transaction times out", TIMEOUT, async || {
        let described = admin.describe_transaction("billing-1").await.unwrap();
        (described.summary.state == TransactionState::Aborted).then_some(())
    })
    .await;
    let error = successor.commit().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::ProducerFenced);
    successor.abort().await.unwrap();
    successor.begin().await.unwrap();
    successor.send(record("invoices", "2")).await.unwrap();
    successor.commit().await.unwrap();
    expect_values(client, "invoices", &["1", "2"]).await;
}
