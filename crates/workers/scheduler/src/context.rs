//! The client, the clock and the job of a dispatcher.

use std::sync::Arc;

use flotilla_client::{Client, JobOwnership, PartitionIndex};
use flotilla_worker::Clock;

/// Everything that a dispatcher gets from its node.
#[derive(Clone)]
pub(crate) struct Context {
    /// Client with the identity of the node.
    pub(crate) client: Client,
    pub(crate) clock: Clock,
    pub(crate) ownership: Arc<JobOwnership>,
    pub(crate) partition: PartitionIndex,
}
