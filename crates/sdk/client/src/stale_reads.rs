//! Tells a program that some of its reads were served without a majority.

use std::sync::Arc;

use flotilla_protocol::MissingMajority;
use parking_lot::Mutex;

tokio::task_local! {
    static CURRENT: StaleReads;
}

/// Finds out whether reads may be behind.
///
/// If the client finds no node that reaches a majority, fetches, lists and descriptions return what a remaining node has. All of
/// it is committed, but newer records and changes may be missing. [`Client::with_confirmed_reads`](crate::Client::with_confirmed_reads)
/// makes such reads fail instead.
///
/// ```no_run
/// # use flotilla_client::*;
/// # async fn example(client: &Client) -> Result<(), ClientError> {
/// let stale = StaleReads::default();
/// let topics = stale.observe(client.admin().list_topics()).await?;
/// if let Some(missing) = stale.get() {
///     eprintln!("the {} topics may not be all: {missing}", topics.len());
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct StaleReads(Arc<Mutex<Option<MissingMajority>>>);

impl StaleReads {
    /// Runs `work`, and observes its reads. A partition that `work` assigns to a consumer is observed until it is unassigned.
    pub fn observe<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), work)
    }

    /// Set if a read may be behind.
    pub fn get(&self) -> Option<MissingMajority> {
        self.0.lock().clone()
    }

    /// Like [`get`](Self::get), from inside the observed work.
    pub fn so_far() -> Option<MissingMajority> {
        CURRENT.try_with(Self::get).ok().flatten()
    }

    /// Reports a read to the observer of this task, if there is one.
    pub(crate) fn note(missing: &MissingMajority) {
        let _ = CURRENT.try_with(|current| {
            let mut noted = current.0.lock();
            noted.get_or_insert_with(|| missing.clone()).merge(missing);
        });
    }

    /// The observer of this task, for a task that it starts.
    pub(crate) fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }
}
