//! What the tests of transactions share.

use std::time::Duration;

use flotilla_client::{Client, GroupId, ProducerRecord, Transactions};
use flotilla_harness::condition::until;

use crate::support::interfaces::values;
use crate::support::topics::{FIRST, name};

pub(super) const TIMEOUT: Duration = Duration::from_secs(40);

pub(super) fn record(topic: &str, value: &str) -> ProducerRecord {
    ProducerRecord::new(name(topic), value.to_owned())
}

pub(super) fn billing() -> GroupId {
    GroupId::parse("billing").unwrap()
}

/// The committed offsets of the group `billing`.
pub(super) async fn committed(client: &Client) -> Vec<u64> {
    let (admin, group) = (client.admin(), billing());
    let offsets = admin.committed_offsets(&group, &[]).await.unwrap();
    offsets.iter().map(|one| one.offset.get()).collect()
}

/// Begins a transaction, and stores one record in it.
pub(super) async fn open(transactions: &mut Transactions, topic: &str, value: &str) {
    transactions.begin().await.unwrap();
    transactions.send(record(topic, value)).await.unwrap();
    transactions.flush().await.unwrap();
}

/// Waits until the first partition has exactly these values.
pub(super) async fn expect_values(client: &Client, topic: &str, expected: &[&str]) {
    let what = format!("{topic} has {expected:?}");
    until(&what, TIMEOUT, async || {
        (values(client, &name(topic), FIRST).await == expected).then_some(())
    })
    .await;
}
