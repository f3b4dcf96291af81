//! Creates operations: `Operation::call(process, invoked_at, request).ok(completed_at, response)`.

use std::collections::BTreeSet;

use super::{
    Action, Assign, Call, CancelScheduled, CaptureResult, ClientKind, CommittedOffsetRead,
    CommittedRead, CommittedRecords, CreateTopic, DeleteTopic, Delivery, DeliveryResult, Fetch,
    Fetched, FinalCapture, FinalDeliveries, FinalRead, FinalSchedule, GroupOffsetRead, JobAcquire,
    JobAcquired, JobRelease, Lease, ListTopics, Nanos, Offset, OffsetCommit, Operation, Outcome,
    Place, ProcessNumber, Produce, Produced, ProducerStamp, Receive, RecordKey, RecordValue,
    Schedule, ScheduleResult, Scheduled, Seek, SeenRecord, SentRecord, Settle, SettleOutcome,
    StoredLog, Subscribe, TailRead, TopicPartition, Transaction,
};

/// The request of a call, with the type of its response.
pub trait Request: Sized {
    type Answer;

    fn into_action(self, outcome: Outcome<Self::Answer>) -> Action;
}

/// A call that does not have an outcome yet.
#[derive(Clone, Debug)]
#[must_use]
pub struct Draft<Q> {
    process: ProcessNumber,
    client: ClientKind,
    invoked_at: Nanos,
    request: Q,
}

impl Operation {
    /// A call through the native client. [`Draft::through`] sets another one.
    pub const fn call<Q: Request>(
        process: ProcessNumber,
        invoked_at: Nanos,
        request: Q,
    ) -> Draft<Q> {
        Draft {
            process,
            client: ClientKind::Native,
            invoked_at,
            request,
        }
    }

    /// An event, which takes no time.
    pub const fn event(process: ProcessNumber, at: Nanos, action: Action) -> Self {
        Self {
            process,
            client: ClientKind::Harness,
            invoked_at: at,
            action,
        }
    }
}

impl<Q: Request> Draft<Q> {
    pub const fn through(mut self, client: ClientKind) -> Self {
        self.client = client;
        self
    }

    /// For a call whose request grows while it runs.
    pub const fn request_mut(&mut self) -> &mut Q {
        &mut self.request
    }

    pub fn ok(self, at: Nanos, response: Q::Answer) -> Operation {
        self.ended(Outcome::Ok { at, response })
    }

    pub fn failed(self, at: Nanos, reason: &str) -> Operation {
        let reason = reason.to_owned();
        self.ended(Outcome::Failed { at, reason })
    }

    pub fn unknown(self, at: Nanos, reason: &str) -> Operation {
        let reason = reason.to_owned();
        self.ended(Outcome::Unknown { at, reason })
    }

    pub fn open(self) -> Operation {
        self.ended(Outcome::Open)
    }

    fn ended(self, outcome: Outcome<Q::Answer>) -> Operation {
        Operation {
            process: self.process,
            client: self.client,
            invoked_at: self.invoked_at,
            action: self.request.into_action(outcome),
        }
    }
}

impl Produce {
    /// The reason of a failure because the log did not end at the expected offset.
    pub const CONFLICT: &'static str = "the log ends elsewhere";

    pub fn new(partition: TopicPartition, values: impl IntoIterator<Item = RecordValue>) -> Self {
        Self::with_keys(partition, values.into_iter().map(|value| (value, None)))
    }

    /// Records of a compacted topic have keys.
    pub fn with_keys(
        partition: TopicPartition,
        records: impl IntoIterator<Item = (RecordValue, Option<RecordKey>)>,
    ) -> Self {
        let record = |(value, key)| SentRecord {
            value,
            message_id: None,
            key,
        };
        Self {
            partition,
            records: records.into_iter().map(record).collect(),
            producer: None,
            guard: None,
            expected_offset: None,
        }
    }

    #[must_use]
    pub const fn stamped(mut self, stamp: ProducerStamp) -> Self {
        self.producer = Some(stamp);
        self
    }

    #[must_use]
    pub const fn expecting(mut self, end: Offset) -> Self {
        self.expected_offset = Some(end);
        self
    }
}

impl Produced {
    /// New records at consecutive offsets, starting at `base_offset`.
    pub fn from(base_offset: Offset, count: usize) -> Self {
        let place = |at: u64| Place {
            offset: Offset::new(base_offset.get().saturating_add(at)),
            is_duplicate: false,
        };
        Self {
            places: (0..).map(place).take(count).collect(),
        }
    }

    /// The same places, marked as duplicates: the records were already stored there.
    #[must_use]
    pub fn again(mut self) -> Self {
        for place in &mut self.places {
            place.is_duplicate = true;
        }
        self
    }
}

impl Fetched {
    pub fn of(partition: TopicPartition, records: Vec<SeenRecord>) -> Self {
        Self {
            records: [(partition, records)].into(),
            rebalanced: BTreeSet::new(),
        }
    }
}

macro_rules! requests {
    ($($request:ident => $response:ty,)*) => {$(
        impl Request for $request {
            type Answer = $response;

            fn into_action(self, outcome: Outcome<Self::Answer>) -> Action {
                Action::$request(Call {
                    request: self,
                    outcome,
                })
            }
        }
    )*};
}

requests! {
    Produce => Produced,
    Assign => (),
    Subscribe => (),
    Seek => (),
    Fetch => Fetched,
    TailRead => Offset,
    FinalRead => StoredLog,
    OffsetCommit => (),
    CommittedOffsetRead => Option<Offset>,
    JobAcquire => JobAcquired,
    JobRelease => (),
    CreateTopic => (),
    DeleteTopic => (),
    ListTopics => BTreeSet<String>,
    Delivery => (),
    FinalDeliveries => DeliveryResult,
    Receive => Vec<Lease>,
    Settle => SettleOutcome,
    Schedule => Scheduled,
    CancelScheduled => (),
    FinalSchedule => ScheduleResult,
    FinalCapture => CaptureResult,
    Transaction => (),
    CommittedRead => CommittedRecords,
    GroupOffsetRead => Option<Offset>,
}
