//! All kinds of operations in a history.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{
    Assign, Call, CancelScheduled, CaptureResult, CommittedOffsetRead, CommittedRead,
    CommittedRecords, CreateTopic, DeleteTopic, Delivery, DeliveryOwner, DeliveryResult, Fetch,
    Fetched, FinalCapture, FinalDeliveries, FinalRead, FinalSchedule, GroupAssigned,
    GroupOffsetRead, GroupRevoked, JobAcquire, JobAcquired, JobRelease, Lease, ListTopics, Offset,
    OffsetCommit, Outcome, ProcessedRange, Produce, Produced, Receive, Schedule, ScheduleResult,
    Scheduled, Seek, Settle, SettleOutcome, StoredLog, Subscribe, TailRead, TopicPartition,
    Transaction,
};

/// The kind of an operation. A call takes time and has an outcome. An event has neither.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Produce(Call<Produce, Produced>),
    Assign(Call<Assign, ()>),
    Subscribe(Call<Subscribe, ()>),
    Seek(Call<Seek, ()>),
    Fetch(Call<Fetch, Fetched>),
    TailRead(Call<TailRead, Offset>),
    FinalRead(Call<FinalRead, StoredLog>),
    OffsetCommit(Call<OffsetCommit, ()>),
    CommittedOffsetRead(Call<CommittedOffsetRead, Option<Offset>>),
    JobAcquire(Call<JobAcquire, JobAcquired>),
    JobRelease(Call<JobRelease, ()>),
    CreateTopic(Call<CreateTopic, ()>),
    DeleteTopic(Call<DeleteTopic, ()>),
    ListTopics(Call<ListTopics, BTreeSet<String>>),
    Delivery(Call<Delivery, ()>),
    FinalDeliveries(Call<FinalDeliveries, DeliveryResult>),
    Receive(Call<Receive, Vec<Lease>>),
    Settle(Call<Settle, SettleOutcome>),
    Schedule(Call<Schedule, Scheduled>),
    CancelScheduled(Call<CancelScheduled, ()>),
    FinalSchedule(Call<FinalSchedule, ScheduleResult>),
    FinalCapture(Call<FinalCapture, CaptureResult>),
    Transaction(Call<Transaction, ()>),
    CommittedRead(Call<CommittedRead, CommittedRecords>),
    GroupOffsetRead(Call<GroupOffsetRead, Option<Offset>>),
    /// Event: a node was seen to deliver the messages of a subscription.
    DeliveryOwner(DeliveryOwner),
    /// Event: partitions were assigned to a member.
    GroupAssigned(GroupAssigned),
    /// Event: a member lost partitions.
    GroupRevoked(GroupRevoked),
    /// Event: a member has processed records.
    ProcessedRange(ProcessedRange),
    /// Event: records of this partition below this offset were deleted, or may be deleted at any time. All others are
    /// kept.
    RecordsDeleted {
        partition: TopicPartition,
        below: Offset,
    },
    /// Event: from now on, records of this partition are removed when there is a newer one with the same key. Records that
    /// delete a key are removed, too, if `drops_deletions` is set.
    Compacted {
        partition: TopicPartition,
        drops_deletions: bool,
    },
    /// Event: the client was replaced with a new one, and its positions were lost.
    Crash,
    /// Event: the injection of a fault begins. It can take seconds, and can fail.
    Injecting,
    /// Event: a fault was injected. The harness chooses the name, such as `leader-killed`.
    Fault {
        name: String,
    },
    /// Event: all faults have ended.
    Healed,
    /// Event: the last node of an earlier release has been upgraded.
    Upgraded,
}

impl Action {
    /// The outcome of the call without its response. `None` for an event.
    pub fn outcome(&self) -> Option<Outcome<()>> {
        let outcome = match self {
            Self::Produce(call) => call.outcome.kind(),
            Self::Fetch(call) => call.outcome.kind(),
            Self::TailRead(call) => call.outcome.kind(),
            Self::FinalRead(call) => call.outcome.kind(),
            Self::CommittedOffsetRead(call) => call.outcome.kind(),
            Self::JobAcquire(call) => call.outcome.kind(),
            Self::ListTopics(call) => call.outcome.kind(),
            Self::FinalDeliveries(call) => call.outcome.kind(),
            Self::Receive(call) => call.outcome.kind(),
            Self::Settle(call) => call.outcome.kind(),
            Self::Schedule(call) => call.outcome.kind(),
            Self::FinalSchedule(call) => call.outcome.kind(),
            Self::FinalCapture(call) => call.outcome.kind(),
            Self::CommittedRead(call) => call.outcome.kind(),
            Self::GroupOffsetRead(call) => call.outcome.kind(),
            Self::Transaction(call) => call.outcome.clone(),
            Self::Assign(call) => call.outcome.clone(),
            Self::Subscribe(call) => call.outcome.clone(),
            Self::Seek(call) => call.outcome.clone(),
            Self::OffsetCommit(call) => call.outcome.clone(),
            Self::JobRelease(call) => call.outcome.clone(),
            Self::CreateTopic(call) => call.outcome.clone(),
            Self::DeleteTopic(call) => call.outcome.clone(),
            Self::Delivery(call) => call.outcome.clone(),
            Self::CancelScheduled(call) => call.outcome.clone(),
            Self::DeliveryOwner(_)
            | Self::GroupAssigned(_)
            | Self::GroupRevoked(_)
            | Self::ProcessedRange(_)
            | Self::RecordsDeleted { .. }
            | Self::Compacted { .. }
            | Self::Crash
            | Self::Injecting
            | Self::Fault { .. }
            | Self::Healed
            | Self::Upgraded => return None,
        };
        Some(outcome)
    }
}
