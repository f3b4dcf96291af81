//! Waits after the final reads until the nodes have done the work that clients left to them: deliver messages,
//! publish scheduled ones, capture changes, and end transactions. Records the results.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_checker::history::{
    Action, CaptureResult, ClientKind, Delivery, DeliveryResult, FinalCapture, FinalDeliveries,
    FinalSchedule, Offset, PublishedRecord, RecordValue, RowChange, ScheduleResult, TopicPartition,
};
use flotilla_client::admin::SubscriptionState;
use flotilla_client::{
    Client, ClientError, ConsumerRecord, PartitionIndex, Timestamp, TopicName, WorkName,
    dead_letter_topic,
};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::accounting::Account;
use crate::captured::CapturedTopic;
use crate::fault::FaultKind;
use crate::final_phase::read_each;
use crate::payload::decode;
use crate::recorder::Recorder;
use crate::workload::{
    FILTERING_SUBSCRIPTION, REPEATED_MAX, SUBSCRIPTION, Workload, WorkloadContext, queues,
    services, transactions,
};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A subscription reports its state every second. The first reports may be older than the last message.
const REPORTS: usize = 3;
/// How much the clocks of two nodes can differ before one of them uses the time of the others, as defined by
/// `TOLERANCE_MS` in `flotilla-broker`.
const CLOCK_DIFFERENCE_MS: i64 = 10_000;

/// Waits for the nodes until `timeout` has passed.
///
/// # Errors
///
/// If a client cannot be created.
pub(crate) async fn run(
    context: &WorkloadContext,
    recorder: &Recorder,
    workloads: &[Workload],
    faults: &[FaultKind],
    timeout: Duration,
) -> anyhow::Result<()> {
    let completion = Completion {
        client: context.client()?,
        recorder: recorder.clone(),
        deadline: Instant::now() + timeout,
    };
    let has = |workload| workloads.contains(&workload);
    if has(Workload::Subscriptions) {
        completion
            .end_deliveries(
                WorkName::parse(SUBSCRIPTION)?,
                Workload::Subscriptions,
                REPEATED_MAX,
            )
            .await;
    }
    for workload in [Workload::Queues, Workload::ShareGroups] {
        if has(workload) {
            let queue = queues::name(workload)?;
            let mut workers = JoinSet::new();
            queues::start_workers(&queue, context, &CancellationToken::new(), &mut workers)?;
            completion.end_deliveries(queue, workload, 0).await;
            // This records their open calls.
            workers.shutdown().await;
        }
    }
    if has(Workload::Scheduled) {
        let has_wrong_clocks = faults.contains(&FaultKind::ClockJump);
        let topic = TopicName::parse(Workload::Scheduled.name())?;
        completion
            .end_schedule(topic, i64::from(has_wrong_clocks) * CLOCK_DIFFERENCE_MS)
            .await;
    }
    if has(Workload::Services) {
        completion.end_services(context).await?;
    }
    for workload in [Workload::Transactions, Workload::KafkaTransactions] {
        if has(workload) {
            Box::pin(transactions::read_results(
                workload,
                context,
                completion.deadline,
            ))
            .await?;
        }
    }
    if has(Workload::Capture) {
        for topic in CapturedTopic::ALL {
            completion.end_capture(topic, context).await;
        }
    }
    Ok(())
}

/// Compares the totals of each subscription with its topic, after [`run`]. Returns the differences. No node may have run an earlier
/// release, which does not count.
///
/// # Errors
/// If a client cannot be created.
pub(crate) async fn check_totals(
    context: &WorkloadContext,
    recorder: &Recorder,
    workloads: &[Workload],
    timeout: Duration,
    mut say: impl FnMut(&str) + Send,
) -> anyhow::Result<Vec<String>> {
    let completion = Completion {
        client: context.client()?,
        recorder: recorder.clone(),
        deadline: Instant::now() + timeout,
    };
    let mut differences = Vec::new();
    if !completion.deleted_partitions().is_empty() {
        say("the totals of subscriptions are not checked, because a fault has deleted records");
        return Ok(differences);
    }
    let mut names = Vec::new();
    for &workload in workloads {
        if workload == Workload::Subscriptions {
            names.push(WorkName::parse(SUBSCRIPTION)?);
            names.push(WorkName::parse(FILTERING_SUBSCRIPTION)?);
        } else if matches!(workload, Workload::Queues | Workload::ShareGroups) {
            names.push(queues::name(workload)?);
        }
    }
    for name in names {
        match completion.accounts(&name).await {
            Some((reported, expected)) if reported == expected => {
                say(&format!(
                    "subscription {name} has counted exactly: {reported:?}"
                ));
            }
            Some((reported, expected)) => differences.push(format!(
                "subscription {name} reports {reported:?}, but its topic has {expected:?}"
            )),
            None => differences.push(format!(
                "subscription {name} has not finished its messages, so its totals are unknown"
            )),
        }
    }
    Ok(differences)
}

struct Completion {
    client: Client,
    recorder: Recorder,
    deadline: Instant,
}

impl Completion {
    async fn end_deliveries(&self, name: WorkName, workload: Workload, repeated_max: usize) {
        let letters = dead_letter_topic(&name);
        let log = self.recorder.process(ClientKind::Harness);
        let pending = log.begin(FinalDeliveries {
            subscription: name.to_string(),
            topic: workload.name().to_owned(),
            dead_letter_topic: letters.to_string(),
            repeated_max,
        });
        let open = self.open_deliveries(&name).await;
        match (open, self.read_topic(&letters).await) {
            (Some(open), Ok(letters)) => pending.ok(DeliveryResult {
                open,
                dead_letters: letters.into_iter().map(|letter| letter.value).collect(),
            }),
            (None, _) => pending.failed("no node has reported the state of the subscription"),
            (_, Err(error)) => pending.failed(&error.to_string()),
        }
    }

    /// Runs an instance until nothing waits. Handlers do not know offsets, so their deliveries are recorded here, once each.
    async fn end_services(&self, context: &WorkloadContext) -> anyhow::Result<()> {
        let (service, messages) = (services::service()?, self.client.service_messages());
        let _instance = services::start_instance(context).await?;
        let inbox = loop {
            match messages.inbox_status(&service).await {
                Ok(Some(inbox)) if inbox.waiting == 0 || !self.has_time() => break inbox,
                _ => anyhow::ensure!(
                    self.has_time(),
                    "the inbox of the service cannot be described"
                ),
            }
            sleep(POLL_INTERVAL).await;
        };
        let log = self.recorder.process(ClientKind::Harness);
        for record in self.read_topic(&inbox.topic).await? {
            if record
                .value
                .is_some_and(|value| services::is_handled(context, value))
            {
                let (partition, offset, value) = (record.partition, record.offset, record.value);
                log.begin(Delivery {
                    subscription: service.to_string(),
                    partition,
                    offset,
                    value,
                    attempt: 1,
                })
                .ok(());
            }
        }
        let pending = log.begin(FinalDeliveries {
            subscription: service.to_string(),
            topic: inbox.topic.to_string(),
            dead_letter_topic: inbox.dead_letter_topic.to_string(),
            repeated_max: 0,
        });
        pending.ok(DeliveryResult {
            open: inbox.waiting,
            dead_letters: Vec::new(),
        });
        Ok(())
    }

    /// Waits until all messages are delivered. Returns the number of the others when the deadline has passed, or `None`
    /// if it is unknown.
    async fn open_deliveries(&self, name: &WorkName) -> Option<u64> {
        let mut open = None;
        let mut reports: Vec<Timestamp> = Vec::new();
        while self.has_time() && reports.len() < REPORTS {
            if let Some(state) = self.state_of(name).await {
                open = Some(state.lag_messages);
                if state.lag_messages > 0 {
                    reports.clear();
                } else if !reports.contains(&state.reported_at) {
                    reports.push(state.reported_at);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        open
    }

    /// What a subscription reports and what its topic has, as soon as these are equal, or else at the deadline.
    async fn accounts(&self, name: &WorkName) -> Option<(Account, Account)> {
        let mut latest = None;
        loop {
            let admin = self.client.admin();
            if let Ok(subscription) = admin.describe_subscription_with_details(name).await
                && let Some(reported) = Account::reported(&subscription)
                && let Ok(records) = self.read_partitions(&subscription.work.topic).await
            {
                latest = Some((reported, Account::expected(&subscription, &records)));
            }
            let is_exact = latest.is_some_and(|(reported, expected)| reported == expected);
            if is_exact || !self.has_time() {
                return latest;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn state_of(&self, name: &WorkName) -> Option<SubscriptionState> {
        let described = self.client.admin().describe_subscription(name).await;
        described.ok()?.state
    }

    async fn end_schedule(&self, topic: TopicName, clock_difference_ms: i64) {
        let log = self.recorder.process(ClientKind::Harness);
        let pending = log.begin(FinalSchedule {
            topic: topic.to_string(),
            clock_difference_ms,
        });
        let expected = self.scheduled_values();
        let ended = loop {
            let ended = self.schedule_result(&topic).await;
            let is_complete = ended.as_ref().is_ok_and(|result| {
                let values = result.records.iter().filter_map(|record| record.value);
                result.waiting == 0 && expected.is_subset(&values.collect())
            });
            if is_complete || !self.has_time() {
                break ended;
            }
            sleep(POLL_INTERVAL).await;
        };
        pending.end_with(ended.as_ref().cloned());
    }

    async fn end_capture(&self, topic: CapturedTopic, context: &WorkloadContext) {
        let log = self.recorder.process(ClientKind::Harness);
        let pending = log.begin(FinalCapture {
            topic: topic.name().to_owned(),
        });
        let deleted = self.deleted_partitions();
        loop {
            let read = topic.read(context).await;
            let is_complete = read
                .as_ref()
                .is_ok_and(|result| is_captured(result, topic.name(), &deleted));
            if is_complete || !self.has_time() {
                return match read {
                    Ok(result) => pending.ok(result),
                    Err(error) => pending.failed(&format!("{error:#}")),
                };
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The messages that must be in the topic: they were acknowledged, no client tried to cancel them, and no fault has
    /// deleted records of their partition.
    fn scheduled_values(&self) -> BTreeSet<RecordValue> {
        let (history, deleted) = (self.recorder.history(), self.deleted_partitions());
        let (mut scheduled, mut canceled) = (BTreeMap::new(), BTreeSet::new());
        for operation in history.operations() {
            match &operation.action {
                Action::Schedule(call) if call.outcome.ok().is_some() => {
                    scheduled.insert(call.request.value, &call.request.partition);
                }
                Action::CancelScheduled(call) => {
                    canceled.insert(call.request.value);
                }
                _ => {}
            }
        }
        scheduled
            .retain(|value, partition| !canceled.contains(value) && !deleted.contains(partition));
        scheduled.into_keys().collect()
    }

    /// The partitions in which a fault has deleted records.
    fn deleted_partitions(&self) -> BTreeSet<TopicPartition> {
        let history = self.recorder.history();
        let actions = history
            .operations()
            .iter()
            .map(|operation| &operation.action);
        let deleted = actions.filter_map(|action| match action {
            Action::RecordsDeleted { partition, .. } => Some(partition.clone()),
            _ => None,
        });
        deleted.collect()
    }

    async fn schedule_result(&self, topic: &TopicName) -> Result<ScheduleResult, ClientError> {
        // The number of waiting messages must not be newer than the records.
        let listed = self.client.admin().list_scheduled(Some(topic), 1).await?;
        Ok(ScheduleResult {
            waiting: listed.waiting,
            records: self.read_topic(topic).await?,
        })
    }

    /// Reads all records of a topic. Tries again until the deadline.
    async fn read_topic(&self, topic: &TopicName) -> Result<Vec<PublishedRecord>, ClientError> {
        loop {
            let read = self.read_partitions(topic).await;
            if read.is_ok() || !self.has_time() {
                return read;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn read_partitions(
        &self,
        topic: &TopicName,
    ) -> Result<Vec<PublishedRecord>, ClientError> {
        let mut records = Vec::new();
        for index in 0..self.client.partition_count(topic).await? {
            let read = |record: &ConsumerRecord| {
                records.push(PublishedRecord {
                    partition: TopicPartition::new(topic.as_str(), index),
                    offset: Offset::new(record.offset.get()),
                    value: record.value.as_deref().and_then(decode),
                    timestamp_ms: record.timestamp.as_millis(),
                });
            };
            read_each(&self.client, topic, PartitionIndex::new(index), None, read).await?;
        }
        Ok(records)
    }

    fn has_time(&self) -> bool {
        Instant::now() < self.deadline
    }
}

/// Whether the topic has an event for the latest change of each row, unless a fault may have deleted it.
fn is_captured(result: &CaptureResult, topic: &str, deleted: &BTreeSet<TopicPartition>) -> bool {
    let mut events = BTreeSet::new();
    let mut rows = BTreeSet::new();
    for event in &result.events {
        if let Some(change) = event.change {
            events.insert(change);
            rows.insert(change.row);
        }
    }
    let mut latest = BTreeMap::<u64, RowChange>::new();
    for change in &result.committed {
        let found = latest.entry(change.row).or_insert(*change);
        *found = (*found).max(*change);
    }
    // A fault deletes the oldest records. So it has not deleted the latest change of a row that still has an event.
    let has_deletions = deleted.iter().any(|partition| partition.topic() == topic);
    let may_be_deleted = |row: &u64| has_deletions && !rows.contains(row);
    latest
        .values()
        .all(|change| events.contains(change) || may_be_deleted(&change.row))
}

#[cfg(test)]
mod tests {
    use flotilla_checker::history::CapturedEvent;

    use super::*;

    #[test]
    fn deletion_does_not_excuse_changes_after_a_remaining_event() {
        let partition = TopicPartition::new("rows", 0);
        let change = |version| RowChange {
            row: 7,
            version,
            is_delete: false,
        };
        let with_event = |version: Option<u64>| CaptureResult {
            committed: vec![change(1), change(2), change(3)],
            rows: BTreeMap::from([(7, 3)]),
            events: Vec::from_iter(version.map(|version| CapturedEvent {
                partition: partition.clone(),
                offset: Offset::new(version),
                change: Some(change(version)),
            })),
        };
        let deleted = BTreeSet::from([partition.clone()]);

        assert!(!is_captured(&with_event(Some(2)), "rows", &deleted));
        assert!(is_captured(&with_event(Some(3)), "rows", &deleted));
        assert!(is_captured(&with_event(None), "rows", &deleted));
        assert!(!is_captured(&with_event(None), "rows", &BTreeSet::new()));
    }
}
