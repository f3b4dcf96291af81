//! Transactions that are one call of the Rust client.

use anyhow::{Context, ensure};
use flotilla_client::{Client, GroupId, TopicName, Transaction};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{RETRY_DELAY, Writes};

/// One in this many transactions is sent again after its success.
const AGAIN_ONE_IN: u64 = 5;

pub(super) struct OneCall {
    pub(super) client: Client,
    pub(super) topic: TopicName,
    pub(super) group: GroupId,
    pub(super) stop: CancellationToken,
    /// The next transaction. Nothing of it is sent before its commit.
    pub(super) writes: Option<Writes>,
}

impl OneCall {
    /// Repeats the call until it succeeds, so that no attempt can commit after a later transaction.
    pub(super) async fn commit(&mut self) -> anyhow::Result<()> {
        let writes = self.writes.take().context("nothing was written")?;
        let is_repeated = writes.offset.is_multiple_of(AGAIN_ONE_IN);
        let mut transaction = Transaction::new(format!("{}-{}", self.group, writes.offset));
        let (records, offsets) = writes.into_native(&self.topic, &self.group);
        (transaction.records, transaction.offsets) = (records, Some(offsets));
        while let Err(error) = self.client.commit(transaction.clone()).await {
            ensure!(!self.stop.is_cancelled(), error);
            sleep(RETRY_DELAY).await;
        }
        if is_repeated {
            // If this stores the records again, the checks find them twice.
            let _ = self.client.commit(transaction).await;
        }
        Ok(())
    }
}
