//! Scheduled messages.

use flotilla_client::{ScheduledList, ScheduledMessage};
use serde::Serialize;
use utoipa::ToSchema;

/// A message that is published later.
#[derive(Debug, Serialize, ToSchema)]
pub struct ScheduledBody {
    /// Identifies the scheduled message, to cancel it.
    scheduled_id: String,
    topic: String,
    /// When the message is published, in the format of RFC 3339.
    due: Option<String>,
}

/// Scheduled messages, the next ones first.
#[derive(Debug, Serialize, ToSchema)]
pub struct ScheduledListBody {
    messages: Vec<ScheduledBody>,
    /// Number of all waiting messages.
    #[schema(minimum = 0)]
    waiting: u64,
}

impl From<&ScheduledMessage> for ScheduledBody {
    fn from(message: &ScheduledMessage) -> Self {
        let is_known = message.due.as_millis() != 0;
        Self {
            scheduled_id: message.id.clone(),
            topic: message.topic.to_string(),
            due: is_known.then(|| message.due.to_rfc_3339()).flatten(),
        }
    }
}

impl From<&ScheduledList> for ScheduledListBody {
    fn from(list: &ScheduledList) -> Self {
        Self {
            messages: list.messages.iter().map(ScheduledBody::from).collect(),
            waiting: list.waiting,
        }
    }
}
