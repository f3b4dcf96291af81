//! Scheduled messages that their topics have refused.

use bytes::Bytes;
use flotilla_batch::Header;
use flotilla_protocol::v1;
use flotilla_types::{Timestamp, TopicName};

use super::ScheduledFilter;
use crate::core::Repeat;
use crate::{Admin, ApiError, ClientError};

/// A scheduled message that its topic has refused.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedMessage {
    pub scheduled_id: String,
    pub topic: TopicName,
    pub failed_at: Timestamp,
    /// Why it was refused, for people.
    pub reason: String,
    pub message_id: Option<String>,
    pub key: Option<Bytes>,
    /// The value and the headers are present only if the caller may consume the topic.
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

/// A page of failed messages, the oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedPage {
    pub messages: Vec<FailedMessage>,
    /// `None` on the last page. Other pages can have fewer messages than the limit, or none.
    pub next_page: Option<String>,
}

/// The result of [`Admin::redrive_scheduled`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RedrivenMessages {
    pub published: u64,
    /// Number of messages that were refused again. They stay in the list of failed messages.
    pub refused: u64,
    /// Why the first of them was refused.
    pub reason: Option<String>,
    /// Present if more messages may match: repeat the call with this page.
    pub next_page: Option<String>,
}

/// The result of [`Admin::discard_failed_scheduled`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiscardedMessages {
    pub discarded: u64,
    /// Present if more messages may match: repeat the call with this page.
    pub next_page: Option<String>,
}

impl Admin {
    /// Lists the failed messages that match and were not redriven, at most `limit`, up to 1,000. `page` is `next_page` of the
    /// previous result.
    pub async fn list_failed_scheduled(
        &self,
        filter: &ScheduledFilter,
        limit: u32,
        page: Option<&str>,
    ) -> Result<FailedPage, ClientError> {
        let request = v1::ListFailedMessagesRequest {
            filter: Some(write_filter(filter, None)),
            limit,
            page: page.unwrap_or_default().to_owned(),
        };
        let listed = self.core().call(Repeat::ReadOnly, request).await?;
        let messages = listed.messages.into_iter().map(read);
        Ok(FailedPage {
            messages: messages.collect::<Result<_, _>>()?,
            next_page: unless_empty(listed.next_page),
        })
    }

    /// Publishes the next failed messages that match, or only the one with this scheduled id. `page` is `next_page` of the
    /// previous result.
    pub async fn redrive_scheduled(
        &self,
        filter: &ScheduledFilter,
        scheduled_id: Option<&str>,
        page: Option<&str>,
    ) -> Result<RedrivenMessages, ClientError> {
        let request = v1::RedriveFailedMessagesRequest {
            filter: Some(write_filter(filter, scheduled_id)),
            page: page.unwrap_or_default().to_owned(),
        };
        let redriven = self.core().call(Repeat::IfDefinite, request).await?;
        Ok(RedrivenMessages {
            published: redriven.published.into(),
            refused: redriven.refused.into(),
            reason: unless_empty(redriven.reason),
            next_page: unless_empty(redriven.next_page),
        })
    }

    /// Like [`Admin::redrive_scheduled`], but the messages are not published. It needs a topic or a scheduled id.
    pub async fn discard_failed_scheduled(
        &self,
        filter: &ScheduledFilter,
        scheduled_id: Option<&str>,
        page: Option<&str>,
    ) -> Result<DiscardedMessages, ClientError> {
        let request = v1::DiscardFailedMessagesRequest {
            filter: Some(write_filter(filter, scheduled_id)),
            page: page.unwrap_or_default().to_owned(),
        };
        let response = self.core().call(Repeat::IfDefinite, request).await?;
        Ok(DiscardedMessages {
            discarded: response.discarded.into(),
            next_page: unless_empty(response.next_page),
        })
    }
}

fn write_filter(filter: &ScheduledFilter, scheduled_id: Option<&str>) -> v1::FailedMessageFilter {
    v1::FailedMessageFilter {
        topic: filter.topic_text(),
        message_id: filter.message_id.clone(),
        key: filter.key.clone(),
        scheduled_id: scheduled_id.map(str::to_owned),
    }
}

fn read(message: v1::FailedMessage) -> Result<FailedMessage, ClientError> {
    Ok(FailedMessage {
        scheduled_id: message.scheduled_id,
        topic: TopicName::parse(&message.topic).map_err(ApiError::from)?,
        failed_at: Timestamp::from_millis(message.failed_ms),
        reason: message.reason,
        message_id: message.message_id,
        key: message.key,
        value: message.value,
        headers: message.headers.into_iter().map(Header::from).collect(),
    })
}

fn unless_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}
