//! Evaluates the filter of a subscription. Messages that it does not select are acknowledged without a request.

use std::sync::Arc;

use flotilla_client::ConsumerRecord;
use flotilla_filter::{Facts, Filter};
use tokio::task::{JoinSet, spawn_blocking};

use crate::backlog::{Backlog, Message, Operation};
use crate::progress::MessagePlace;

/// Messages from this size on, in bytes, are filtered on another thread, because they take long to parse.
const LARGE_BYTES: usize = 64 << 10;
/// Maximum number of large messages that are filtered concurrently.
const FILTERING_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct Filtering {
    tasks: JoinSet<Filtered>,
}

/// The result of [`Filtering::check`].
pub(crate) enum Check {
    Evaluated {
        is_selected: bool,
    },
    /// The filter has selected this large message before.
    SelectedEarlier,
    /// The message is large. [`Filtering::next`] returns the result.
    Pending,
}

/// A large message, and whether the filter selects it.
pub(crate) struct Filtered {
    pub(crate) operation: Operation,
    pub(crate) is_selected: bool,
}

impl Filtering {
    /// Evaluates the filter for a message that is due.
    pub(crate) fn check(
        &mut self,
        filter: &Arc<Filter>,
        place: MessagePlace,
        message: &Message,
        backlog: &mut Backlog,
    ) -> Check {
        let bytes = message.record.value.as_ref().map_or(0, bytes::Bytes::len);
        if bytes < LARGE_BYTES {
            let is_selected = accepts(filter, &message.record);
            return Check::Evaluated { is_selected };
        }
        if backlog.take_selected(place) {
            return Check::SelectedEarlier;
        }
        let operation = backlog.begin(place);
        let (filter, record) = (Arc::clone(filter), Arc::clone(&message.record));
        self.tasks.spawn(async move {
            let accepted = spawn_blocking(move || accepts(&filter, &record)).await;
            Filtered {
                operation,
                // Delivering a message is better than losing it.
                is_selected: accepted.unwrap_or(true),
            }
        });
        Check::Pending
    }

    pub(crate) fn is_full(&self) -> bool {
        self.tasks.len() >= FILTERING_MAX
    }

    /// The next result, or `None` if no message is being filtered. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Filtered> {
        self.tasks.join_next().await?.ok()
    }
}

pub(crate) fn accepts(filter: &Filter, record: &ConsumerRecord) -> bool {
    filter.accepts(&Facts {
        topic: record.topic.as_str(),
        partition: record.partition.get(),
        offset: record.offset.get(),
        publish_time: record.timestamp,
        key: record.key.as_deref(),
        headers: &record.headers,
        value: record.value.as_deref(),
    })
}
