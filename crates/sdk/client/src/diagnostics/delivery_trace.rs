//! What a subscription has done with one message, as the delivering node tells it.

use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::v1;
use flotilla_protocol::v1::delivery_step::{
    Attempt, DeadLetter, DeadLetterPosition, Kind, Outcome,
};
use flotilla_protocol::v1::trace_delivery_response::State;
use flotilla_types::{TopicName, WorkName};
use tokio::time::Instant;

use super::{MessagePosition, MessageTrace};
use crate::administration::Admin;
use crate::core::Repeat;
use crate::{ClientError, NodeId, Offset, PartitionIndex, PartitionName, Timestamp, deadline};

/// Time for another node to take over the subscription and to reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(25);

/// What a subscription has done with a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryTrace {
    pub state: DeliveryState,
    /// The oldest first.
    pub steps: Vec<DeliveryStep>,
    /// Steps before this time have expired. `None` if none can be missing for that reason.
    pub expired_before: Option<Timestamp>,
    /// Number of steps of this message and of those next to it that were not recorded, because there were too many at a
    /// time.
    pub unrecorded_steps: u64,
}

/// The state of a message in a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryState {
    /// The message is older than the subscription, and was not delivered.
    NotSubscribed,
    /// There was no attempt yet.
    Waiting,
    InFlight,
    WaitingForRetry {
        next_attempt_at: Timestamp,
    },
    Delivered,
    /// The filter of the subscription does not select the message.
    Filtered,
    DeadLettered,
    /// Delivered, dead-lettered or filtered: the steps are not recorded any more.
    Finished,
}

/// An attempt, or the way to the dead-letter topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryStep {
    pub at: Timestamp,
    /// The node that delivered.
    pub node: NodeId,
    /// The dead letter that was delivered again. `None` for the message itself.
    pub redriven: Option<(PartitionIndex, Offset)>,
    pub kind: DeliveryStepKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryStepKind {
    Attempt {
        /// From 1. An attempt that was not sent has the number of the next one.
        number: u32,
        duration: Duration,
        /// HTTP status. `None` if there was no response.
        status: Option<u16>,
        /// Why it failed, or the beginning of the response. Empty after a success.
        detail: String,
        outcome: AttemptOutcome,
    },
    /// The message was stored in the dead-letter topic.
    DeadLetter {
        partition: PartitionIndex,
        offset: Offset,
        reason: String,
    },
}

/// What follows an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptOutcome {
    /// The message is done.
    Acknowledged,
    /// The next attempt may start at this time.
    Retry { at: Timestamp },
    /// The message goes to the dead-letter topic.
    DeadLetter,
}

impl DeliveryState {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NotSubscribed => "not-subscribed",
            Self::Waiting => "waiting",
            Self::InFlight => "in-flight",
            Self::WaitingForRetry { .. } => "waiting-for-retry",
            Self::Delivered => "delivered",
            Self::Filtered => "filtered",
            Self::DeadLettered => "dead-lettered",
            Self::Finished => "finished",
        }
    }
}

impl Admin {
    /// Asks the delivering node of a subscription what it has done with a message. Waits if another node is taking over.
    pub async fn trace_delivery(
        &self,
        subscription: &WorkName,
        message: &MessagePosition,
    ) -> Result<DeliveryTrace, ClientError> {
        let response = self.ask_about(subscription, message).await?;
        Ok(DeliveryTrace::read(response))
    }

    /// Remarks on the filters that do not select a message because they fail for it, for example because of a missing field.
    pub async fn filter_errors(&self, message: &MessageTrace) -> Vec<String> {
        let mut remarks = Vec::new();
        for one in &message.subscriptions {
            let (name, trace) = (&one.subscription, one.trace.as_ref());
            if !trace.is_ok_and(|trace| trace.state == DeliveryState::Filtered) {
                continue;
            }
            let response = self.ask_about(name, &message.position).await;
            let remark = match response.map(|response| response.filter_error) {
                Ok(error) if error.is_empty() => continue,
                Ok(error) => {
                    format!("the filter fails for the message, which counts as false: {error}")
                }
                Err(error) => {
                    format!("it is not known whether the filter is false or fails: {error}")
                }
            };
            remarks.push(format!("subscription {name}: {remark}"));
        }
        remarks
    }

    async fn ask_about(
        &self,
        subscription: &WorkName,
        message: &MessagePosition,
    ) -> Result<v1::TraceDeliveryResponse, ClientError> {
        let request = v1::TraceDeliveryRequest {
            subscription: subscription.to_string(),
            topic: message.source.topic.to_string(),
            partition: message.source.partition.get(),
            offset: message.offset.get(),
            published_at_ms: message.published_at.map(Timestamp::as_millis),
        };
        let deadline = deadline::after(Instant::now(), REPLY_TIMEOUT);
        let response = self
            .core()
            .call_until(deadline, Repeat::IfDefinite, request);
        response.await
    }
}

impl MessagePosition {
    /// Reads the question that the delivering node gets. `None` if it is of another kind.
    pub fn from_question(question: &[u8]) -> Option<Self> {
        let question = v1::TraceDeliveryRequest::from_bytes(question)?;
        let topic = TopicName::parse(&question.topic).ok()?;
        Some(Self {
            source: PartitionName::new(topic, PartitionIndex::new(question.partition)),
            offset: Offset::new(question.offset),
            published_at: question.published_at_ms.map(Timestamp::from_millis),
        })
    }
}

impl DeliveryTrace {
    /// Encodes the reply of the delivering node.
    pub fn to_answer(&self) -> Bytes {
        self.to_reply(None)
    }

    /// Like [`Self::to_answer`], with the error of the filter.
    pub(crate) fn to_reply(&self, filter_error: Option<String>) -> Bytes {
        let (state, next) = match self.state {
            DeliveryState::NotSubscribed => (State::NotSubscribed, None),
            DeliveryState::Waiting => (State::Waiting, None),
            DeliveryState::InFlight => (State::InFlight, None),
            DeliveryState::WaitingForRetry { next_attempt_at } => {
                (State::WaitingForRetry, Some(next_attempt_at.as_millis()))
            }
            DeliveryState::Delivered => (State::Delivered, None),
            DeliveryState::Filtered => (State::Filtered, None),
            DeliveryState::DeadLettered => (State::DeadLettered, None),
            DeliveryState::Finished => (State::Finished, None),
        };
        let response = v1::TraceDeliveryResponse {
            state: state.into(),
            next_attempt_at_ms: next,
            steps: self.steps.iter().map(DeliveryStep::write).collect(),
            expired_before_ms: self.expired_before.map(Timestamp::as_millis),
            unrecorded_steps: self.unrecorded_steps,
            filter_error: filter_error.unwrap_or_default(),
        };
        response.to_bytes()
    }

    fn read(response: v1::TraceDeliveryResponse) -> Self {
        let next = Timestamp::from_millis(response.next_attempt_at_ms.unwrap_or_default());
        Self {
            state: match response.state() {
                State::NotSubscribed => DeliveryState::NotSubscribed,
                State::Waiting => DeliveryState::Waiting,
                State::InFlight => DeliveryState::InFlight,
                State::WaitingForRetry => DeliveryState::WaitingForRetry {
                    next_attempt_at: next,
                },
                State::Delivered => DeliveryState::Delivered,
                State::Filtered => DeliveryState::Filtered,
                State::DeadLettered => DeliveryState::DeadLettered,
                State::Unspecified | State::Finished => DeliveryState::Finished,
            },
            expired_before: response.expired_before_ms.map(Timestamp::from_millis),
            unrecorded_steps: response.unrecorded_steps,
            steps: response
                .steps
                .into_iter()
                .filter_map(DeliveryStep::read)
                .collect(),
        }
    }
}

impl DeliveryStep {
    fn write(&self) -> v1::DeliveryStep {
        let kind = match &self.kind {
            DeliveryStepKind::Attempt {
                number,
                duration,
                status,
                detail,
                outcome,
            } => {
                let (outcome, next_at_ms) = match outcome {
                    AttemptOutcome::Acknowledged => (Outcome::Acknowledged, None),
                    AttemptOutcome::Retry { at } => (Outcome::Retry, Some(at.as_millis())),
                    AttemptOutcome::DeadLetter => (Outcome::DeadLetter, None),
                };
                Kind::Attempt(Attempt {
                    number: *number,
                    duration_ms: u32::try_from(duration.as_millis()).unwrap_or(u32::MAX),
                    status: status.map_or(0, u32::from),
                    detail: detail.clone(),
                    outcome: outcome.into(),
                    next_at_ms,
                })
            }
            DeliveryStepKind::DeadLetter {
                partition,
                offset,
                reason,
            } => Kind::DeadLetter(DeadLetter {
                position: Some(write_position(*partition, *offset)),
                reason: reason.clone(),
            }),
        };
        v1::DeliveryStep {
            at_ms: self.at.as_millis(),
            node: self.node.get(),
            redriven: self
                .redriven
                .map(|(partition, offset)| write_position(partition, offset)),
            kind: Some(kind),
        }
    }

    /// `None` if the step is of a kind that only later releases support.
    fn read(step: v1::DeliveryStep) -> Option<Self> {
        let kind = match step.kind? {
            Kind::Attempt(attempt) => {
                let status = u16::try_from(attempt.status).ok();
                let next_at = Timestamp::from_millis(attempt.next_at_ms.unwrap_or_default());
                let outcome = match attempt.outcome() {
                    Outcome::Acknowledged => AttemptOutcome::Acknowledged,
                    Outcome::Retry => AttemptOutcome::Retry { at: next_at },
                    Outcome::DeadLetter => AttemptOutcome::DeadLetter,
                    Outcome::Unspecified => return None,
                };
                DeliveryStepKind::Attempt {
                    number: attempt.number,
                    duration: Duration::from_millis(attempt.duration_ms.into()),
                    status: status.filter(|status| *status > 0),
                    detail: attempt.detail,
                    outcome,
                }
            }
            Kind::DeadLetter(letter) => {
                let (partition, offset) = read_position(letter.position?);
                DeliveryStepKind::DeadLetter {
                    partition,
                    offset,
                    reason: letter.reason,
                }
            }
        };
        Some(Self {
            at: Timestamp::from_millis(step.at_ms),
            node: NodeId::new(step.node),
            redriven: step.redriven.map(read_position),
            kind,
        })
    }
}

const fn write_position(partition: PartitionIndex, offset: Offset) -> DeadLetterPosition {
    DeadLetterPosition {
        partition: partition.get(),
        offset: offset.get(),
    }
}

const fn read_position(position: DeadLetterPosition) -> (PartitionIndex, Offset) {
    (
        PartitionIndex::new(position.partition),
        Offset::new(position.offset),
    )
}
