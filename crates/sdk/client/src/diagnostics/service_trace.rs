//! What a service has done with a message in its inbox.
//!
//! Instances record no attempts. The state follows from the committed offset of the service, and from its dead letters.

use std::fmt;
use std::time::Duration;

use flotilla_protocol::OffsetSpec;
use flotilla_protocol::services::{
    FROM_HEADER, INSTANCES_PARTITION, TYPE_HEADER, dead_letter_topic, inbox_group, inbox_topic,
    service_of_inbox,
};
use flotilla_types::{ErrorCode, Offset, PartitionIndex, ServiceType, Timestamp, TopicName};
use tokio::time::timeout;

use super::MessagePosition;
use crate::administration::Admin;
use crate::dead_letter::{DEAD_LETTER_ATTEMPTS_HEADER, DEAD_LETTER_REASON_HEADER, text_header};
use crate::fetch::fetch;
use crate::{
    ClientError, ConsumerRecord, FetchOptions, PartitionName, ServiceQuery, ServiceRegistry,
};

/// Timeout for finding the state, which reads the dead letters.
const STATE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceTrace {
    pub to: ServiceType,
    /// `None` if the sender was no service, or if the message is deleted.
    pub from: Option<String>,
    pub message_type: Option<String>,
    pub state: ServiceMessageState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceMessageState {
    /// The service has not committed an offset above the message.
    Waiting,
    /// It was handled, or it was a request whose deadline has passed, or its dead letter was redriven.
    Finished,
    DeadLettered(ServiceDeadLetter),
    /// With the reason.
    Unknown(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceDeadLetter {
    pub position: (PartitionName, Offset),
    pub at: Timestamp,
    pub reason: String,
    pub attempts: Option<u32>,
}

impl Admin {
    /// The inboxes that the caller may see, with their numbers of partitions.
    pub(super) async fn service_topics(&self) -> Vec<(TopicName, usize)> {
        let registry = ServiceRegistry::new(self.core().clone());
        let listed = registry.list(&ServiceQuery::default()).await;
        let services = listed.iter().flat_map(|list| &list.services);
        let inboxes: Vec<_> = services.map(|one| inbox_topic(&one.service)).collect();
        if inboxes.is_empty() {
            return Vec::new();
        }
        let described = self.describe_topics(&inboxes).await.unwrap_or_default();
        let described = described.into_iter();
        described
            .filter_map(|(name, topic)| Some((name, topic.ok()?.partitions.len())))
            .collect()
    }

    /// `None` if the message is in no inbox.
    pub(super) async fn trace_service(
        &self,
        message: &MessagePosition,
        record: Option<&ConsumerRecord>,
    ) -> Option<ServiceTrace> {
        let to = ServiceType::parse(service_of_inbox(message.source.topic.as_str())?).ok()?;
        let state = match timeout(STATE_TIMEOUT, Box::pin(self.state_in(&to, message))).await {
            Ok(Ok(state)) => state,
            Ok(Err(error)) => ServiceMessageState::Unknown(error.to_string()),
            Err(_) => ServiceMessageState::Unknown("its dead letters were not read in time".into()),
        };
        let header = |name| Some(text_header(record?, name)?.to_owned());
        Some(ServiceTrace {
            to,
            from: header(FROM_HEADER),
            message_type: header(TYPE_HEADER),
            state,
        })
    }

    async fn state_in(
        &self,
        service: &ServiceType,
        message: &MessagePosition,
    ) -> Result<ServiceMessageState, ClientError> {
        // First, because a dead letter is stored before the offset is committed.
        let committed = match self.committed_offsets(&inbox_group(service), &[]).await {
            Err(error) if error.code() == ErrorCode::UnknownGroup => Vec::new(),
            committed => committed?,
        };
        let mut committed = committed.iter();
        let is_finished =
            committed.any(|one| one.name == message.source && one.offset > message.offset);
        let topic = dead_letter_topic(service);
        let partitions = match self.describe_topic(&topic).await {
            Err(error) if error.code() == ErrorCode::UnknownTopic => 0,
            described => described?.partitions.len() as u32,
        };
        for partition in (0..partitions).map(PartitionIndex::new) {
            let letters = PartitionName::new(topic.clone(), partition);
            if let Some(letter) = self.find_letter(letters, message).await? {
                return Ok(ServiceMessageState::DeadLettered(letter));
            }
        }
        Ok(if message.source.partition == INSTANCES_PARTITION {
            let reason = "the message is for single instances, which keep their own positions";
            ServiceMessageState::Unknown(reason.to_owned())
        } else if is_finished {
            ServiceMessageState::Finished
        } else {
            ServiceMessageState::Waiting
        })
    }

    async fn find_letter(
        &self,
        letters: PartitionName,
        message: &MessagePosition,
    ) -> Result<Option<ServiceDeadLetter>, ClientError> {
        let mut start = OffsetSpec::Earliest;
        loop {
            let options = FetchOptions::new(letters.topic.clone(), letters.partition, start);
            let fetched = fetch(self.core(), options).await?;
            let found = fetched.records.iter().find(|letter| {
                let origin = MessagePosition::of(letter);
                origin.source == message.source && origin.offset == message.offset
            });
            if found.is_some() || fetched.next >= fetched.high_watermark {
                return Ok(found.map(|letter| ServiceDeadLetter {
                    position: (letters, letter.offset),
                    at: letter.timestamp,
                    reason: text_header(letter, DEAD_LETTER_REASON_HEADER)
                        .unwrap_or_default()
                        .to_owned(),
                    attempts: text_header(letter, DEAD_LETTER_ATTEMPTS_HEADER)
                        .and_then(|count| count.parse().ok()),
                }));
            }
            start = OffsetSpec::Offset(fetched.next);
        }
    }
}

impl ServiceTrace {
    pub(super) fn remark(&self) -> Option<String> {
        match &self.state {
            ServiceMessageState::Unknown(reason) => Some(format!("service {}: {reason}", self.to)),
            _ => None,
        }
    }
}

impl ServiceMessageState {
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Finished => "finished",
            Self::DeadLettered(_) => "dead-lettered",
            Self::Unknown(_) => "unknown",
        }
    }
}

/// As in `user.created from service auth to service profile: waiting`.
impl fmt::Display for ServiceTrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message_type.as_deref().unwrap_or("message"))?;
        if let Some(from) = &self.from {
            write!(f, " from service {from}")?;
        }
        write!(f, " to service {}: {}", self.to, self.state.as_str())
    }
}
