//! Acknowledges messages that the filter of the subscription does not select, without a request.

use std::sync::Arc;

use flotilla_client::ConsumerRecord;
use flotilla_filter::{Facts, Filter};
use tokio::task::spawn_blocking;

use super::Delivery;
use crate::backlog::messages::Message;
use crate::progress::ledger::MessagePlace;

/// Messages from this size on, in bytes, are filtered on another thread, because they take long to parse.
const LARGE_BYTES: usize = 64 << 10;
/// Maximum number of large messages that are filtered concurrently.
const FILTERING_MAX: usize = 4;

/// A large message, and whether the filter selects it.
pub(super) struct Filtered {
    place: MessagePlace,
    number: u64,
    is_selected: bool,
}

impl Delivery {
    /// Whether an attempt can start now. A message that the filter does not select is finished. A large message is filtered
    /// first, and is due again afterwards.
    pub(super) fn is_selected(&mut self, place: MessagePlace, message: &Message) -> bool {
        let Some(filter) = self.filter.clone() else {
            return true;
        };
        let bytes = message.record.value.as_ref().map_or(0, bytes::Bytes::len);
        if bytes < LARGE_BYTES {
            let is_selected = accepts(&filter, &message.record);
            self.window.note_filtered(is_selected);
            return is_selected || self.finish_unselected(place);
        }
        if self.selected.remove(&place) {
            return true;
        }
        let (number, record) = (self.begin(place), Arc::clone(&message.record));
        self.filtering.spawn(async move {
            let accepted = spawn_blocking(move || accepts(&filter, &record)).await;
            Filtered {
                place,
                number,
                // A message is rather delivered than lost.
                is_selected: accepted.unwrap_or(true),
            }
        });
        false
    }

    pub(super) fn is_filtering(&self) -> bool {
        self.filtering.len() >= FILTERING_MAX
    }

    pub(super) fn on_filtered(&mut self, filtered: &Filtered) {
        let place = filtered.place;
        if !self.end(place, filtered.number) {
            return;
        }
        self.window.note_filtered(filtered.is_selected);
        if filtered.is_selected {
            self.selected.insert(place);
            self.attempt_again(place, 0);
        } else {
            self.finish_unselected(place);
        }
    }

    /// Finishes a message that is about to expire if the filter does not select it. Returns whether the filter selects it.
    pub(super) fn keeps_expiring(&mut self, place: MessagePlace, message: &Message) -> bool {
        let filter = self.filter.as_ref();
        filter.is_none_or(|filter| accepts(filter, &message.record))
            || self.finish_unselected(place)
    }

    /// Returns false, because no attempt follows.
    fn finish_unselected(&mut self, place: MessagePlace) -> bool {
        self.report.note_filtered();
        self.finish(place);
        false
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
