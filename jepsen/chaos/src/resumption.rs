//! Checks whether all clients work again after the end of all faults, and whether each workload has done its task
//! at all.
//!
//! The history alone is not sufficient. For example, a client that cannot join a group reads nothing, so its reads
//! contain no error.

use std::fmt;
use std::time::Duration;

use flotilla_checker::history::{Action, AssignedBy, ClientKind, Nanos, Operation, SettleOutcome};
use tokio::time::{Instant, sleep};

use crate::recorder::Recorder;
use crate::workload::Workload;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Operations whose average interval was longer are not awaited, because they may not occur within the timeout.
const INTERVAL_MAX: Duration = Duration::from_secs(5);

/// The kinds of successful operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    Produce,
    ProduceOverKafka,
    AppendConditionally,
    PublishOverHttp,
    Read,
    ReadAsMember(ClientKind),
    ReadTail,
    CommitOffset,
    AcquireJob,
    CreateTopic,
    DeleteTopic,
    Deliver,
    Settle(ClientKind),
    Schedule,
    Transact(ClientKind),
    ReadCommitted(ClientKind),
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Produce => "producing",
            Self::ProduceOverKafka => "producing with a client of Kafka",
            Self::AppendConditionally => "appending at an expected offset",
            Self::PublishOverHttp => "publishing over HTTP",
            Self::Read => "reading",
            Self::ReadAsMember(client) => return write!(f, "reading in a group ({client:?})"),
            Self::ReadTail => "asking for the end of a log",
            Self::CommitOffset => "committing offsets",
            Self::AcquireJob => "acquiring jobs",
            Self::CreateTopic => "creating topics",
            Self::DeleteTopic => "deleting topics",
            Self::Schedule => "scheduling messages",
            Self::Deliver => "receiving messages of a subscription",
            Self::Settle(client) => return write!(f, "settling messages of a queue ({client:?})"),
            Self::Transact(client) => return write!(f, "transactions ({client:?})"),
            Self::ReadCommitted(client) => return write!(f, "reading their records ({client:?})"),
        })
    }
}

/// Waits until every operation that was frequent before `healed_at` has succeeded again, and until every main
/// operation of these workloads has succeeded at least once. Returns those that have not when `timeout` has passed.
pub(crate) async fn wait_until_resumed(
    recorder: &Recorder,
    workloads: &[Workload],
    healed_at: Nanos,
    timeout: Duration,
) -> Vec<Work> {
    let end = Instant::now() + timeout;
    let often = Duration::from_nanos(healed_at.get()).as_secs() / INTERVAL_MAX.as_secs();
    let mut left = recorder.successes(Nanos::new(0), work_of);
    for work in workloads.iter().flat_map(|workload| work_in(*workload)) {
        left.entry(*work).or_insert(u64::MAX);
    }
    left.retain(|_, count| *count >= often.max(1));
    loop {
        let done = recorder.successes(healed_at, work_of);
        left.retain(|work, _| !done.contains_key(work));
        if left.is_empty() || Instant::now() >= end {
            return left.into_keys().collect();
        }
        sleep(POLL_INTERVAL).await;
    }
}

const fn work_in(workload: Workload) -> &'static [Work] {
    match workload {
        Workload::Assigned | Workload::Compacted => &[Work::Produce, Work::Read],
        Workload::Conditional => &[Work::AppendConditionally, Work::Read],
        Workload::Idempotent | Workload::Pipelined | Workload::Steady | Workload::Services => {
            &[Work::Produce]
        }
        Workload::Groups => &[
            Work::Produce,
            Work::ReadAsMember(ClientKind::Native),
            Work::CommitOffset,
        ],
        Workload::Jobs => &[Work::Produce, Work::AcquireJob],
        Workload::Kafka => &[
            Work::ProduceOverKafka,
            Work::ReadAsMember(ClientKind::Kafka),
        ],
        Workload::Http => &[Work::PublishOverHttp],
        Workload::Tail => &[Work::Produce, Work::ReadTail],
        Workload::Transactions => &[
            Work::Transact(ClientKind::Native),
            Work::Transact(ClientKind::OneCall),
            Work::ReadCommitted(ClientKind::Native),
        ],
        Workload::KafkaTransactions => &[
            Work::Transact(ClientKind::Kafka),
            Work::Transact(ClientKind::KafkaRequests),
            Work::ReadCommitted(ClientKind::Kafka),
        ],
        Workload::Subscriptions => &[Work::Produce, Work::Deliver],
        Workload::Queues => &[Work::Produce, Work::Settle(ClientKind::Native)],
        Workload::ShareGroups => &[Work::Produce, Work::Settle(ClientKind::Kafka)],
        Workload::Scheduled => &[Work::Schedule],
        // The final reads wait for all changes.
        Workload::Capture => &[],
        Workload::Topics => &[Work::CreateTopic, Work::DeleteTopic],
    }
}

fn work_of(operation: &Operation) -> Option<Work> {
    Some(match &operation.action {
        Action::Produce(_) if operation.client == ClientKind::Http => Work::PublishOverHttp,
        Action::Produce(_) if operation.client == ClientKind::Kafka => Work::ProduceOverKafka,
        Action::Produce(call) if call.request.expected_offset.is_some() => {
            Work::AppendConditionally
        }
        Action::Produce(_) => Work::Produce,
        Action::Fetch(call) => {
            let (_, fetched) = call.outcome.ok()?;
            let assigned_by = call.request.assigned_by;
            (!fetched.records.is_empty()).then_some(match assigned_by {
                AssignedBy::Assign => Work::Read,
                AssignedBy::Subscribe => Work::ReadAsMember(operation.client),
            })?
        }
        Action::TailRead(_) => Work::ReadTail,
        Action::OffsetCommit(_) => Work::CommitOffset,
        Action::JobAcquire(_) => Work::AcquireJob,
        Action::CreateTopic(_) => Work::CreateTopic,
        Action::DeleteTopic(_) => Work::DeleteTopic,
        Action::Delivery(_) => Work::Deliver,
        Action::Settle(call) => {
            let (_, outcome) = call.outcome.ok()?;
            (*outcome == SettleOutcome::Settled).then_some(Work::Settle(operation.client))?
        }
        Action::Schedule(_) => Work::Schedule,
        Action::Transaction(_) => Work::Transact(operation.client),
        Action::CommittedRead(call) => {
            let (_, found) = call.outcome.ok()?;
            (!found.records.is_empty()).then_some(Work::ReadCommitted(operation.client))?
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use flotilla_checker::history::{DeleteTopic, TailRead, TopicPartition};
    use flotilla_checker::history::{Offset, Request};

    use super::*;

    fn succeed<Q: Request>(recorder: &Recorder, request: Q, response: Q::Answer) {
        recorder
            .process(ClientKind::Native)
            .begin(request)
            .ok(response);
    }

    fn tail_read() -> TailRead {
        TailRead {
            partition: TopicPartition::new("orders", 0),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn work_that_does_not_resume_is_reported() {
        let recorder = Recorder::new();
        let topic = "orders".to_owned();
        succeed(&recorder, tail_read(), Offset::new(0));
        succeed(&recorder, DeleteTopic { topic }, ());
        let healed_at = recorder.now();
        succeed(&recorder, tail_read(), Offset::new(0));
        let timeout = Duration::from_secs(60);
        let left = wait_until_resumed(&recorder, &[Workload::Tail], healed_at, timeout).await;
        assert_eq!(left, [Work::Produce, Work::DeleteTopic]);
    }
}
