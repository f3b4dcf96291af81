//! What a kind of work has to provide, and what it gets.

use std::sync::Arc;

use flotilla_client::{JobOwnership, TopicName};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// A kind of work.
pub trait Work: Send + Sync + 'static {
    /// Configuration of one job.
    type Config: Clone + PartialEq + Send + Sync + 'static;

    /// Does the work until `assignment.stop` is cancelled or the ownership is lost. If it returns earlier, it is
    /// restarted after a short delay.
    fn run(
        self: Arc<Self>,
        assignment: Assignment<Self::Config>,
    ) -> impl Future<Output = ()> + Send;

    /// The topic whose first partition has the [`Journal`](crate::Journal) of a job that users configure. Only such work is
    /// parked if it stops nodes.
    fn progress_topic(_config: &Self::Config) -> Option<TopicName> {
        None
    }

    /// How many more nodes than usual may stop before the job is parked.
    fn extra_stops(_config: &Self::Config) -> u32 {
        0
    }

    /// Reports that the job is parked, and does what its deletion needs, until it is dropped. It must not start the work.
    fn show_parked(
        &self,
        _assignment: Assignment<Self::Config>,
        _reason: String,
    ) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }
}

/// A job assigned to this node.
#[derive(Clone)]
pub struct Assignment<C> {
    /// Updated while the work is running.
    pub config: watch::Receiver<C>,
    pub ownership: Arc<JobOwnership>,
    pub stop: CancellationToken,
}
