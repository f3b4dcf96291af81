//! The clients, the clock and the names that all parts of a delivery use.

use flotilla_client::admin::DetailedSubscription;
use flotilla_client::{Client, Timestamp, TopicName};
use flotilla_net::OutboundClient;
use flotilla_otlp::Tracer;
use flotilla_selection::Decider;
use flotilla_types::WorkName;
use flotilla_worker::Clock;
use tokio::sync::watch;

use crate::progress::{FormerIds, Origin};

pub(crate) type OwnedSubscription = DetailedSubscription;

/// Does not change while a delivery runs.
pub(crate) struct Context {
    pub(crate) subscription: WorkName,
    pub(crate) topic: TopicName,
    pub(crate) dead_letters: TopicName,
    /// Client with the identity of the node.
    pub(crate) node_client: Client,
    /// Client with the identity of the subscription's owner.
    pub(crate) client: Client,
    pub(crate) decider: Decider,
    /// The subscription with the latest decision about the rights of its owner.
    pub(crate) access: watch::Receiver<OwnedSubscription>,
    /// The messages whose ids have no suffix. `None` until all nodes are upgraded: then none has one.
    pub(crate) former_ids: Option<FormerIds>,
    pub(crate) outbound: OutboundClient,
    pub(crate) tracer: Option<Tracer>,
    pub(crate) clock: Clock,
    pub(crate) deletion_clock: Clock,
}

impl Context {
    /// The cluster time.
    pub(crate) fn now(&self) -> Timestamp {
        (self.clock)()
    }

    /// The time by which retention deletes records. It ignores recent jumps of the clocks.
    pub(crate) fn deletion_time(&self) -> Timestamp {
        (self.deletion_clock)()
    }

    /// Waits while the owner lacks a right that the subscription needs.
    pub(crate) async fn wait_for_access(&self) {
        let mut access = self.access.clone();
        let is_closed = access
            .wait_for(|latest| latest.owner.refusal.is_none())
            .await
            .is_err();
        if is_closed {
            std::future::pending::<()>().await;
        }
    }

    /// Returns the client and the topic name for an origin.
    pub(crate) fn read_from(&self, origin: Origin) -> (Client, TopicName) {
        match origin {
            Origin::Topic => (self.client.clone(), self.topic.clone()),
            Origin::DeadLetters => (self.node_client.clone(), self.dead_letters.clone()),
        }
    }
}
