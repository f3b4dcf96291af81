//! A worker for tests.

use std::time::Duration;

use flotilla_client::admin::{NewSubscription, SubscriptionStart};
use flotilla_client::{
    Client, LeasedMessage, ProducerRecord, Queue, ReceiveOptions, Settlement, SettlementOutcome,
};
use flotilla_harness::condition::until;

use crate::push::delivery::{TIMEOUT, publish, work};
use crate::support::interfaces::value;
use crate::support::topics::name;

pub(super) struct Worker {
    pub(super) queue: Queue,
}

/// A queue of the topic `jobs`, from its start.
pub(super) fn new_queue(queue: &str, config: &[(&str, &str)]) -> NewSubscription {
    let mut new = NewSubscription::queue(work(queue), name("jobs"));
    new.config.extend(
        config
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    new.start = SubscriptionStart::Earliest;
    new
}

/// The first letter of each value is its key.
pub(super) async fn publish_jobs(client: &Client, values: &[&str]) {
    for value in values {
        let record =
            ProducerRecord::new(name("jobs"), (*value).to_owned()).key(value[..1].to_owned());
        publish(client, vec![record]).await;
    }
}

pub(super) fn options(messages_max: u32, wait: Duration) -> ReceiveOptions {
    let mut options = ReceiveOptions::default();
    options.messages_max = messages_max;
    options.wait = wait;
    options.worker = "tester".to_owned();
    options
}

impl Worker {
    pub(super) async fn of_new_queue(
        client: &Client,
        queue: &str,
        config: &[(&str, &str)],
    ) -> Self {
        client
            .admin()
            .create_subscription(new_queue(queue, config))
            .await
            .unwrap();
        Self {
            queue: client.queue(work(queue)),
        }
    }

    /// Receives exactly these values, each in this attempt. Returns the messages in the same order.
    pub(super) async fn expect<const N: usize>(
        &self,
        expected: [(&str, u32); N],
    ) -> [LeasedMessage; N] {
        let mut messages = Vec::new();
        until(&format!("{expected:?} are received"), TIMEOUT, async || {
            let received = self
                .queue
                .receive(&options(10, Duration::from_secs(1)))
                .await
                .ok()?;
            messages.extend(received.messages);
            (messages.len() >= N).then_some(())
        })
        .await;
        messages.sort_by_key(|message| value(&message.record));
        let values: Vec<_> = messages
            .iter()
            .map(|message| value(&message.record))
            .collect();
        let found: Vec<_> = values
            .iter()
            .zip(&messages)
            .map(|(value, message)| (value.as_str(), message.attempt))
            .collect();
        assert_eq!(found, expected);
        messages.try_into().unwrap()
    }

    /// Returns why there are no messages.
    pub(super) async fn expect_none(&self) -> String {
        let received = self
            .queue
            .receive(&options(10, Duration::from_millis(100)))
            .await
            .unwrap();
        assert!(received.messages.is_empty(), "{:?}", received.messages);
        received.detail
    }

    pub(super) async fn try_settle(&self, settlement: Settlement) -> SettlementOutcome {
        self.queue.settle(&[settlement]).await.unwrap()[0]
    }

    pub(super) async fn settle(&self, settlement: Settlement) {
        assert_eq!(
            self.try_settle(settlement).await,
            SettlementOutcome::Settled
        );
    }
}
