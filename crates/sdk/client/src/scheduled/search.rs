//! Finds and cancels waiting messages by their message id or key.

use bytes::Bytes;
use flotilla_protocol::v1;
use flotilla_types::TopicName;

use super::{ScheduledMessage, read};
use crate::core::{Call, Repeat};
use crate::{Admin, ClientError};

/// Selects scheduled messages. A message must match all fields that are set. The default selects all messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledFilter {
    pub topic: Option<TopicName>,
    pub message_id: Option<String>,
    pub key: Option<Bytes>,
}

/// A waiting message. Its message id and key are present only if the caller may publish to the topic or consume it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingMessage {
    pub message: ScheduledMessage,
    pub message_id: Option<String>,
    pub key: Option<Bytes>,
    /// Whether `key` has only the first 1,024 bytes of the key.
    pub is_key_truncated: bool,
}

/// A page of waiting messages, the next ones first.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingPage {
    pub messages: Vec<WaitingMessage>,
    /// Number of the matching messages on all pages.
    pub waiting: u64,
    /// `None` on the last page.
    pub next_page: Option<String>,
}

/// The result of [`Admin::cancel_matching_scheduled`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CanceledMessages {
    pub scheduled_ids: Vec<String>,
    /// Whether more messages match, so that the call must be repeated.
    pub has_more: bool,
}

impl ScheduledFilter {
    /// Selects the messages of a topic, or of all topics.
    pub fn of_topic(topic: impl Into<Option<TopicName>>) -> Self {
        Self {
            topic: topic.into(),
            ..Self::default()
        }
    }

    #[must_use]
    pub fn message_id(mut self, id: impl Into<String>) -> Self {
        self.message_id = Some(id.into());
        self
    }

    #[must_use]
    pub fn key(mut self, key: impl Into<Bytes>) -> Self {
        self.key = Some(key.into());
        self
    }

    pub(super) fn topic_text(&self) -> String {
        let topic = self.topic.as_ref();
        topic.map(TopicName::to_string).unwrap_or_default()
    }
}

impl Admin {
    /// Lists the waiting messages that match, at most `limit`, up to 1,000. `page` is `next_page` of the previous result.
    pub async fn find_scheduled(
        &self,
        filter: &ScheduledFilter,
        limit: u32,
        page: Option<&str>,
    ) -> Result<WaitingPage, ClientError> {
        let request = v1::ListScheduledMessagesRequest {
            topic: filter.topic_text(),
            limit,
            message_id: filter.message_id.clone(),
            key: filter.key.clone(),
            page: page.unwrap_or_default().to_owned(),
        };
        let listed = self
            .core()
            .call(Repeat::ReadOnly, Call::new(&request))
            .await?;
        let is_search = request.message_id.is_some() || request.key.is_some();
        if (is_search || !request.page.is_empty()) && !listed.supports_search {
            return Err(ClientError::invalid(
                "the node does not support searches and pages of scheduled messages: upgrade it",
            ));
        }
        let messages = listed.messages.into_iter().map(|mut message| {
            Ok(WaitingMessage {
                message_id: message.message_id.take(),
                key: message.key.take(),
                is_key_truncated: message.is_key_truncated,
                message: read(message)?,
            })
        });
        Ok(WaitingPage {
            messages: messages.collect::<Result<_, ClientError>>()?,
            waiting: listed.waiting,
            next_page: Some(listed.next_page).filter(|page| !page.is_empty()),
        })
    }

    /// Cancels up to 1,000 waiting messages. The filter needs a topic, and a message id or a key. Fails with
    /// `UNKNOWN_SCHEDULED_MESSAGE` if no message matches.
    pub async fn cancel_matching_scheduled(
        &self,
        filter: &ScheduledFilter,
    ) -> Result<CanceledMessages, ClientError> {
        self.cancel_selected(filter, false).await
    }

    /// Cancels up to 1,000 waiting messages of a topic, which may be deleted. Fails with `UNKNOWN_SCHEDULED_MESSAGE` if no
    /// message waits.
    pub async fn cancel_all_scheduled(
        &self,
        topic: &TopicName,
    ) -> Result<CanceledMessages, ClientError> {
        let filter = ScheduledFilter::of_topic(topic.clone());
        self.cancel_selected(&filter, true).await
    }

    async fn cancel_selected(
        &self,
        filter: &ScheduledFilter,
        all: bool,
    ) -> Result<CanceledMessages, ClientError> {
        if filter.topic.is_none() {
            return Err(ClientError::invalid(
                "messages are canceled by message id or key within one topic: name the topic",
            ));
        }
        let request = v1::CancelMatchingMessagesRequest {
            topic: filter.topic_text(),
            message_id: filter.message_id.clone(),
            key: filter.key.clone(),
            all,
        };
        let canceled = self.core().call(Repeat::IfDefinite, request).await?;
        Ok(CanceledMessages {
            scheduled_ids: canceled.scheduled_ids,
            has_more: canceled.has_more,
        })
    }
}
