//! Evaluates the filter of a subscription. Messages that it does not select are acknowledged without a request.
//!
//! Only brief evaluations run on the threads that serve requests. All others run in the pool of `flotilla-compute`, in
//! the share of the subscription's owner.

use std::sync::Arc;

use flotilla_client::ConsumerRecord;
use flotilla_compute::{Share, is_abandoned};
use flotilla_filter::{Facts, Filter, OverBudget};
use flotilla_worker::Tasks;
use tokio::task::coop::consume_budget;

use crate::backlog::{Backlog, Message, Operation};
use crate::progress::MessagePlace;

/// Maximum number of messages of one subscription that are filtered in the background, or wait for that.
const FILTERING_MAX: usize = 4;

pub(crate) struct Filtering {
    share: Share,
    tasks: Tasks<Filtered>,
}

/// The result of [`Filtering::check`].
pub(crate) enum Check {
    Evaluated {
        is_selected: bool,
    },
    /// The filter has selected this message in the background.
    SelectedEarlier,
    /// The evaluation takes long. [`Filtering::next`] returns the result.
    Pending,
}

/// The result of an evaluation in the background.
pub(crate) struct Filtered {
    pub(crate) operation: Operation,
    pub(crate) message: Message,
    pub(crate) is_selected: Result<bool, OverBudget>,
}

impl Filtering {
    pub(crate) fn new(share: Share) -> Self {
        let tasks = Tasks::new();
        Self { share, tasks }
    }

    /// Evaluates the filter for a message that is due.
    pub(crate) fn check(
        &mut self,
        filter: &Arc<Filter>,
        place: MessagePlace,
        message: &Message,
        backlog: &mut Backlog,
    ) -> Check {
        if backlog.take_selected(place) {
            return Check::SelectedEarlier;
        }
        if let Some(is_selected) = filter.evaluate_briefly(&facts(&message.record)) {
            return Check::Evaluated { is_selected };
        }
        let operation = backlog.begin(place);
        let (share, filter, message) = (self.share.clone(), Arc::clone(filter), message.clone());
        self.tasks.spawn(async move {
            let is_selected = in_background(&share, filter, Arc::clone(&message.record)).await;
            Filtered {
                operation,
                message,
                is_selected,
            }
        });
        Check::Pending
    }

    pub(crate) fn is_full(&self) -> bool {
        self.tasks.len() >= FILTERING_MAX
    }

    /// The next result, or `None` if no message is being filtered. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Filtered> {
        self.tasks.join_next().await
    }
}

/// Whether the filter selects a record. Lets other tasks run, even if it is called for many records in a row.
pub(crate) async fn selects(
    share: &Share,
    filter: &Arc<Filter>,
    record: &Arc<ConsumerRecord>,
) -> Result<bool, OverBudget> {
    consume_budget().await;
    match filter.evaluate_briefly(&facts(record)) {
        Some(is_selected) => Ok(is_selected),
        None => in_background(share, Arc::clone(filter), Arc::clone(record)).await,
    }
}

/// Why the filter fails for a record, if it does.
pub(crate) async fn error_for(
    share: &Share,
    filter: Arc<Filter>,
    record: Arc<ConsumerRecord>,
) -> Option<String> {
    let evaluate = move || filter.error_for(&facts(&record), is_abandoned);
    flotilla_compute::run(share, evaluate).await.unwrap_or(None)
}

async fn in_background(
    share: &Share,
    filter: Arc<Filter>,
    record: Arc<ConsumerRecord>,
) -> Result<bool, OverBudget> {
    let evaluate = move || filter.evaluate_until(&facts(&record), is_abandoned);
    let evaluated = flotilla_compute::run(share, evaluate);
    // Delivering a message is better than losing it.
    evaluated.await.unwrap_or(Ok(true))
}

pub(crate) fn facts(record: &ConsumerRecord) -> Facts<'_> {
    Facts {
        topic: record.topic.as_str(),
        partition: record.partition.get(),
        offset: record.offset.get(),
        publish_time: record.timestamp,
        key: record.key.as_deref(),
        headers: &record.headers,
        value: record.value.as_deref(),
    }
}
