//! The clock of the clients inside of the node, which sets the timestamps of the records that its interfaces and workers write.
//!
//! The clock of a client is a plain function, so the cluster time reaches it through a static. A process runs one node.

use std::sync::OnceLock;

use flotilla_broker::{Broker, Clock, SystemClock};
use flotilla_types::Timestamp;

static CLUSTER_TIME: OnceLock<Box<dyn Fn() -> Timestamp + Send + Sync>> = OnceLock::new();

/// From now on, [`now`] returns the cluster time of this broker.
pub(super) fn follow(broker: &Broker) {
    CLUSTER_TIME.get_or_init(|| Box::new(broker.clock()));
}

pub(super) fn now() -> Timestamp {
    CLUSTER_TIME
        .get()
        .map_or_else(|| SystemClock.now(), |clock| clock())
}
