//! Evaluates the filter of a subscription. Messages that it does not select are acknowledged without a request.
//!
//! Only brief evaluations run on the threads that serve requests. All others run in the pool of `flotilla-compute`, in
//! the share of the subscription's owner.

use std::sync::Arc;

use flotilla_compute::Share;
use flotilla_filter::{Evaluation, Filter};
use flotilla_selection::{Decision, evaluate_in_background, facts};
use flotilla_worker::Tasks;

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
    Evaluated(Evaluation),
    /// The filter has selected this message in the background.
    SelectedEarlier,
    /// The evaluation takes long. [`Filtering::next`] returns the result.
    Pending,
}

/// The result of an evaluation in the background.
pub(crate) struct Filtered {
    pub(crate) operation: Operation,
    pub(crate) message: Message,
    pub(crate) decision: Decision,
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
        if let Some(evaluation) = filter.evaluate_briefly(&facts(&message.record)) {
            return Check::Evaluated(evaluation);
        }
        let operation = backlog.begin(place);
        let (share, filter, message) = (self.share.clone(), Arc::clone(filter), message.clone());
        self.tasks.spawn(async move {
            let evaluated =
                evaluate_in_background(&share, filter, Arc::clone(&message.record)).await;
            Filtered {
                operation,
                message,
                decision: evaluated.into(),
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
