//! Scheduled messages.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_client::{
    FailedMessage, FailedPage, Header, RedrivenMessages, ScheduledMessage, WaitingMessage,
    WaitingPage,
};
use serde::Serialize;
use utoipa::ToSchema;

/// A message that is published later.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = ScheduledMessage, title = "ScheduledBody")]
pub struct ScheduledBody {
    /// Identifies the scheduled message, to cancel it.
    scheduled_id: String,
    topic: String,
    /// When the message is published, in the format of RFC 3339.
    due: Option<String>,
    /// The message id. Only lists have it and the key, and only if the caller may publish to the topic or consume it.
    #[serde(skip_serializing_if = "Option::is_none")]
    message_id: Option<String>,
    /// The key, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// The key as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    /// True if the key is longer than the 1,024 bytes that are shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_truncated: Option<bool>,
}

/// Scheduled messages, the next ones first.
#[derive(Debug, Serialize, ToSchema)]
pub struct ScheduledListBody {
    messages: Vec<ScheduledBody>,
    /// Number of all waiting messages.
    #[schema(minimum = 0)]
    waiting: u64,
    /// The value of `page` for the next page. Missing on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

/// Scheduled messages that their topics have refused, the oldest first.
#[derive(Debug, Serialize, ToSchema)]
pub struct FailedScheduledListBody {
    messages: Vec<FailedScheduledBody>,
    /// The value of `page` for the next page. Missing on the last page. Other pages can be short, or empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

/// A scheduled message that its topic has refused. It has its value and headers only if the caller may consume the topic.
#[derive(Debug, Serialize, ToSchema)]
struct FailedScheduledBody {
    scheduled_id: String,
    topic: String,
    /// When the message was refused, in the format of RFC 3339.
    failed: Option<String>,
    /// Why it was refused, for people.
    reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_id: Option<String>,
    /// The key, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// The key as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    /// The payload, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// The payload as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    headers: Vec<ScheduledHeaderBody>,
}

/// A header of a scheduled message.
#[derive(Debug, Serialize, ToSchema)]
struct ScheduledHeaderBody {
    key: String,
    /// The value, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// The value as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
}

/// The result of a redrive of scheduled messages.
#[derive(Debug, Serialize, ToSchema)]
pub struct RedrivenScheduledBody {
    #[schema(minimum = 0)]
    published: u64,
    /// Number of messages that were refused again. They stay in the list of failed messages.
    #[schema(minimum = 0)]
    refused: u64,
    /// Why the first of them was refused, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// Present if more messages may match: repeat the request with this value of `page`.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

impl From<&ScheduledMessage> for ScheduledBody {
    fn from(message: &ScheduledMessage) -> Self {
        let is_known = message.due.as_millis() != 0;
        Self {
            scheduled_id: message.id.clone(),
            topic: message.topic.to_string(),
            due: is_known.then(|| message.due.to_rfc_3339()).flatten(),
            message_id: None,
            key: None,
            key_base64: None,
            key_truncated: None,
        }
    }
}

impl From<&WaitingMessage> for ScheduledBody {
    fn from(waiting: &WaitingMessage) -> Self {
        let (key, key_base64) = text_or_base64(waiting.key.as_deref());
        Self {
            message_id: waiting.message_id.clone(),
            key,
            key_base64,
            key_truncated: waiting.is_key_truncated.then_some(true),
            ..Self::from(&waiting.message)
        }
    }
}

impl From<&WaitingPage> for ScheduledListBody {
    fn from(page: &WaitingPage) -> Self {
        Self {
            messages: page.messages.iter().map(ScheduledBody::from).collect(),
            waiting: page.waiting,
            next_page: page.next_page.clone(),
        }
    }
}

impl From<&FailedPage> for FailedScheduledListBody {
    fn from(page: &FailedPage) -> Self {
        Self {
            messages: page.messages.iter().map(failed_body).collect(),
            next_page: page.next_page.clone(),
        }
    }
}

impl From<&RedrivenMessages> for RedrivenScheduledBody {
    fn from(redriven: &RedrivenMessages) -> Self {
        Self {
            published: redriven.published,
            refused: redriven.refused,
            reason: redriven.reason.clone(),
            next_page: redriven.next_page.clone(),
        }
    }
}

fn failed_body(message: &FailedMessage) -> FailedScheduledBody {
    let (key, key_base64) = text_or_base64(message.key.as_deref());
    let (value, value_base64) = text_or_base64(message.value.as_deref());
    FailedScheduledBody {
        scheduled_id: message.scheduled_id.clone(),
        topic: message.topic.to_string(),
        failed: message.failed_at.to_rfc_3339(),
        reason: message.reason.clone(),
        message_id: message.message_id.clone(),
        key,
        key_base64,
        value,
        value_base64,
        headers: message.headers.iter().map(header_body).collect(),
    }
}

fn header_body(header: &Header) -> ScheduledHeaderBody {
    let (value, value_base64) = text_or_base64(header.value.as_deref());
    ScheduledHeaderBody {
        key: header.key.clone(),
        value,
        value_base64,
    }
}

fn text_or_base64(bytes: Option<&[u8]>) -> (Option<String>, Option<String>) {
    let text = bytes.and_then(|bytes| std::str::from_utf8(bytes).ok());
    let binary = bytes.filter(|_| text.is_none());
    (
        text.map(str::to_owned),
        binary.map(|bytes| STANDARD.encode(bytes)),
    )
}
