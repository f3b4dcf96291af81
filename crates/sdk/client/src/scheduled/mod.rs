//! Scheduled messages.

mod failed;
mod search;

use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_protocol::v1::schedule_message_request::Due;
use flotilla_types::{Timestamp, TopicName};
use futures::future::BoxFuture;

use crate::core::{Call, Core, Repeat};
use crate::{Admin, ApiError, ClientError, Publication};

pub use failed::{DiscardedMessages, FailedMessage, FailedPage, RedrivenMessages};
pub use search::{CanceledMessages, ScheduledFilter, WaitingMessage, WaitingPage};

/// A message that is published later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledMessage {
    /// Identifies the message, for [`Admin::cancel_scheduled`].
    pub id: String,
    pub topic: TopicName,
    /// When it is published.
    pub due: Timestamp,
}

/// The result of scheduling a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheduled {
    pub message: ScheduledMessage,
    /// Whether a message with the same message id was already scheduled. Id and time are those of the first one. The time
    /// is 0 if that message no longer waits and its time is not stored any more.
    pub duplicate: bool,
}

/// The result of [`Client::schedule`](crate::Client::schedule).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduleOutcome {
    pub scheduled: Scheduled,
    /// Whether the message is a duplicate of one that has another value.
    pub has_other_value: bool,
}

/// The next scheduled messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledList {
    /// The next ones first.
    pub messages: Vec<ScheduledMessage>,
    /// Number of all waiting messages.
    pub waiting: u64,
}

impl Admin {
    /// Lists waiting messages of one topic or of all, at most `limit`, up to 1,000. [`Admin::find_scheduled`] also searches
    /// and has pages.
    pub async fn list_scheduled(
        &self,
        topic: Option<&TopicName>,
        limit: u32,
    ) -> Result<ScheduledList, ClientError> {
        let filter = ScheduledFilter::of_topic(topic.cloned());
        let page = self.find_scheduled(&filter, limit, None).await?;
        let messages = page.messages.into_iter().map(|waiting| waiting.message);
        Ok(ScheduledList {
            messages: messages.collect(),
            waiting: page.waiting,
        })
    }

    /// Cancels a scheduled message. Fails with `UNKNOWN_SCHEDULED_MESSAGE` if it was already published.
    pub async fn cancel_scheduled(&self, id: &str) -> Result<(), ClientError> {
        let request = v1::CancelScheduledMessageRequest {
            scheduled_id: id.to_owned(),
        };
        self.core()
            .call(Repeat::IfDefinite, request)
            .await
            .map(drop)
    }
}

pub(crate) fn schedule(
    core: &Core,
    publication: Publication,
    due: When,
    call_id: Option<String>,
) -> BoxFuture<'_, Result<ScheduleOutcome, ClientError>> {
    Box::pin(async move {
        core.config.check_credentials()?;
        let topic = publication.record.topic.clone();
        // A node recognises a retry by the message id.
        let repeat = match publication.message_id {
            Some(_) => Repeat::Always,
            None => Repeat::IfDefinite,
        };
        let request = v1::ScheduleMessageRequest {
            topic: topic.to_string(),
            partition: publication
                .record
                .partition
                .map(|partition| partition.get()),
            record: Some(publication.into_message()),
            due: Some(match due {
                When::At(at) => Due::AtMs(at.as_millis()),
                When::After(delay) => {
                    Due::AfterMs(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX))
                }
            }),
            call_id: Some(call_id.unwrap_or_else(|| format!("{:016x}", rand::random::<u64>()))),
        };
        let call = Call::new(&request);
        // The call has its own copy of the payloads.
        drop(request);
        let scheduled = core.call(repeat, call).await?;
        let message = ScheduledMessage {
            id: scheduled.scheduled_id,
            topic,
            due: Timestamp::from_millis(scheduled.due_ms),
        };
        Ok(ScheduleOutcome {
            scheduled: Scheduled {
                message,
                duplicate: scheduled.duplicate,
            },
            has_other_value: scheduled.has_other_value,
        })
    })
}

/// When a message is published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum When {
    At(Timestamp),
    After(Duration),
}

fn read(message: v1::ScheduledMessage) -> Result<ScheduledMessage, ClientError> {
    Ok(ScheduledMessage {
        id: message.scheduled_id,
        topic: TopicName::parse(&message.topic).map_err(ApiError::from)?,
        due: Timestamp::from_millis(message.due_ms),
    })
}
