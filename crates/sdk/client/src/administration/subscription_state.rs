//! The state of a subscription, as reported by the node that delivers its messages.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::v1;
use flotilla_protocol::v1::subscription_state::Phase;

use super::{RequestOutcome, SubscriptionAnswer, millis};
use crate::{NodeId, Offset, PartitionIndex, Timestamp};

/// The state of a subscription. It is about one second old.
#[derive(Clone, Debug, PartialEq)]
pub struct SubscriptionState {
    /// The node that delivers the messages.
    pub node: NodeId,
    pub phase: SubscriptionPhase,
    /// Details of the phase, such as the reason why the node cannot deliver. Can be empty.
    pub detail: String,
    pub reported_at: Timestamp,
    /// Number of messages that are neither delivered nor dead-lettered. It is also 0 if it is unknown, unlike that of
    /// [`SubscriptionBacklog`](super::SubscriptionBacklog).
    pub lag_messages: u64,
    /// Age of the oldest of these messages.
    pub lag: Duration,
    /// Estimated time until there is no lag, at the current rate. `None` if the lag does not decrease.
    pub caught_up_in: Option<Duration>,
    /// Number of messages that wait for a retry.
    pub waiting_for_retry: u64,
    pub in_flight: u32,
    /// Current limit for the number of requests in flight.
    pub window: u32,
    /// Number of delivered messages since this node took over the subscription. `refused` and `dead_lettered` also
    /// count from then.
    pub delivered: u64,
    pub refused: u64,
    pub dead_lettered: u64,
    /// Latest attempt first.
    pub last_attempts: Vec<DeliveryAttempt>,
    /// Progress of the current redrive: number of processed messages, and total number of messages.
    pub redrive: Option<(u64, u64)>,
    /// Number of messages that redrives leave in the dead-letter topic, because they were redriven too often or are from another topic.
    pub held_dead_letters: u64,
    /// Replies to the latest test messages and dry runs.
    pub answers: Vec<SubscriptionAnswer>,
    /// For partitions with more than `retention_bytes` of records: every message before this offset is delivered or in
    /// the dead-letter topic, so the records can be deleted.
    pub saved_before: BTreeMap<PartitionIndex, Offset>,
    /// Dead letters that redrives have taken. They stay in the dead-letter topic until they expire. Only the first 32 ranges.
    pub redriven: Vec<(PartitionIndex, Range<Offset>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriptionPhase {
    /// The node reads the progress of the previous node.
    Starting,
    Delivering,
    Paused,
    /// The circuit breaker is open: the endpoint counts as down, or has asked for no requests. Messages keep their attempts.
    BreakerOpen,
    /// The node cannot deliver messages, and keeps retrying.
    Failing,
}

/// One request to the endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryAttempt {
    pub partition: PartitionIndex,
    pub offset: Offset,
    /// Number of the attempt, from 1.
    pub attempt: u32,
    pub at: Timestamp,
    pub duration: Duration,
    /// HTTP status. `None` if there was no response.
    pub status: Option<u16>,
    /// Why the attempt failed, or the beginning of the response. Empty after a success.
    pub detail: String,
}

impl SubscriptionPhase {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Delivering => "delivering",
            Self::Paused => "paused",
            Self::BreakerOpen => "breaker-open",
            Self::Failing => "failing",
        }
    }

    fn read(phase: Phase) -> Self {
        match phase {
            Phase::Unspecified | Phase::Starting => Self::Starting,
            Phase::Delivering => Self::Delivering,
            Phase::Paused => Self::Paused,
            Phase::BreakerOpen => Self::BreakerOpen,
            Phase::Failing => Self::Failing,
        }
    }

    const fn write(self) -> Phase {
        match self {
            Self::Starting => Phase::Starting,
            Self::Delivering => Phase::Delivering,
            Self::Paused => Phase::Paused,
            Self::BreakerOpen => Phase::BreakerOpen,
            Self::Failing => Phase::Failing,
        }
    }
}

impl SubscriptionState {
    /// Encodes the state for [`JobOwnership::report`](crate::JobOwnership::report) of the subscription's job.
    pub fn to_report(&self) -> Bytes {
        self.to_message(&BTreeMap::new()).to_bytes()
    }

    /// The state with the outcomes of requests by their numbers.
    pub(crate) fn to_message(
        &self,
        outcomes: &BTreeMap<u64, RequestOutcome>,
    ) -> v1::SubscriptionState {
        let attempts = self.last_attempts.iter().map(DeliveryAttempt::write);
        let saved = self.saved_before.iter();
        let saved = saved.map(|(partition, offset)| (partition.get(), offset.get()));
        v1::SubscriptionState {
            node: self.node.get(),
            phase: self.phase.write().into(),
            detail: self.detail.clone(),
            reported_at_ms: self.reported_at.as_millis(),
            lag_messages: self.lag_messages,
            lag_ms: millis(self.lag),
            caught_up_in_ms: self.caught_up_in.map(millis),
            waiting_for_retry: self.waiting_for_retry,
            in_flight: self.in_flight,
            window: self.window,
            delivered: self.delivered,
            refused: self.refused,
            dead_lettered: self.dead_lettered,
            last_attempts: attempts.collect(),
            redrive: self
                .redrive
                .map(|(done, total)| v1::RedriveProgress { done, total }),
            held_dead_letters: self.held_dead_letters,
            answers: self.answers.iter().map(SubscriptionAnswer::write).collect(),
            saved_before: saved.collect(),
            redriven: self
                .redriven
                .iter()
                .map(|(partition, offsets)| write_range(*partition, offsets))
                .collect(),
            outcomes: (outcomes.iter())
                .map(|(request, outcome)| outcome.write(*request))
                .collect(),
            ..v1::SubscriptionState::default()
        }
    }

    pub(super) fn read(state: v1::SubscriptionState) -> Self {
        let phase = SubscriptionPhase::read(state.phase());
        let attempts = state.last_attempts.into_iter().map(DeliveryAttempt::read);
        let saved = state.saved_before.into_iter();
        let saved =
            saved.map(|(partition, offset)| (PartitionIndex::new(partition), Offset::new(offset)));
        Self {
            node: NodeId::new(state.node),
            phase,
            detail: state.detail,
            reported_at: Timestamp::from_millis(state.reported_at_ms),
            lag_messages: state.lag_messages,
            lag: Duration::from_millis(state.lag_ms),
            caught_up_in: state.caught_up_in_ms.map(Duration::from_millis),
            waiting_for_retry: state.waiting_for_retry,
            in_flight: state.in_flight,
            window: state.window,
            delivered: state.delivered,
            refused: state.refused,
            dead_lettered: state.dead_lettered,
            last_attempts: attempts.collect(),
            redrive: state
                .redrive
                .map(|progress| (progress.done, progress.total)),
            held_dead_letters: state.held_dead_letters,
            answers: state
                .answers
                .into_iter()
                .filter_map(SubscriptionAnswer::read)
                .collect(),
            saved_before: saved.collect(),
            redriven: state.redriven.iter().map(read_range).collect(),
        }
    }
}

fn write_range(partition: PartitionIndex, offsets: &Range<Offset>) -> v1::DeadLetterRange {
    v1::DeadLetterRange {
        partition: partition.get(),
        start_offset: offsets.start.get(),
        end_offset: offsets.end.get(),
    }
}

fn read_range(range: &v1::DeadLetterRange) -> (PartitionIndex, Range<Offset>) {
    let offsets = Offset::new(range.start_offset)..Offset::new(range.end_offset);
    (PartitionIndex::new(range.partition), offsets)
}

impl DeliveryAttempt {
    fn write(&self) -> v1::DeliveryAttempt {
        v1::DeliveryAttempt {
            partition: self.partition.get(),
            offset: self.offset.get(),
            attempt: self.attempt,
            at_ms: self.at.as_millis(),
            duration_ms: u32::try_from(self.duration.as_millis()).unwrap_or(u32::MAX),
            status: self.status.map_or(0, u32::from),
            detail: self.detail.clone(),
        }
    }

    fn read(attempt: v1::DeliveryAttempt) -> Self {
        let status = u16::try_from(attempt.status).ok();
        Self {
            partition: PartitionIndex::new(attempt.partition),
            offset: Offset::new(attempt.offset),
            attempt: attempt.attempt,
            at: Timestamp::from_millis(attempt.at_ms),
            duration: Duration::from_millis(attempt.duration_ms.into()),
            status: status.filter(|status| *status > 0),
            detail: attempt.detail,
        }
    }
}
