//! Reads what the transactions have left: the records of every replica, and the offsets of the groups.

use std::time::Duration;

use flotilla_checker::history::{
    ClientKind, CommittedRead, CommittedRecords, GroupOffsetRead, NodeNumber, Offset, Transaction,
    TransactionRecord,
};
use flotilla_client::{
    Client, ClientError, FetchOptions, GroupId, NodeId, OffsetSpec, PartitionIndex, ProducerRecord,
    Publication,
};
use tokio::time::{Instant, sleep};

use super::{RETRY_DELAY, ids_of, topic_of};
use crate::payload::encode;
use crate::recorder::ProcessLog;
use crate::workload::context::{LoadedTopic, WorkloadContext};
use crate::workload::{Workload, seen_record};

/// A transaction that is still open this long after its producer has stopped hangs. Several times its timeout.
const END_TIMEOUT: Duration = Duration::from_secs(45);
const FETCH_RECORDS: usize = 50_000;

struct Results {
    client: Client,
    log: ProcessLog,
    topic: LoadedTopic,
    /// When all transactions must have ended.
    ended_by: Instant,
    /// Failed steps are repeated until then.
    deadline: Instant,
}

/// Call it after all producers have stopped. What cannot be read until `deadline` leaves the run without a verdict.
///
/// # Errors
///
/// If a client cannot be created.
pub(crate) async fn read_results(
    workload: Workload,
    context: &WorkloadContext,
    deadline: Instant,
) -> anyhow::Result<()> {
    let mut results = Results {
        client: context.setup_client()?,
        log: context.process(ClientKind::Harness),
        topic: topic_of(workload)?,
        ended_by: Instant::now() + END_TIMEOUT,
        deadline,
    };
    for index in results.topic.indexes() {
        let end = results.append_last(index).await;
        while let Some(end) = end
            && results.read_replicas(index, end).await.is_err()
            && results.may_retry().await
        {}
    }
    for (group, _) in ids_of(workload)? {
        while !read_offset(&results.client, &results.log, &group, true).await
            && results.may_retry().await
        {}
    }
    Ok(())
}

/// Returns whether the read has succeeded.
pub(super) async fn read_offset(
    client: &Client,
    log: &ProcessLog,
    group: &GroupId,
    is_final: bool,
) -> bool {
    let reading = log.begin(GroupOffsetRead {
        group: group.to_string(),
        is_final,
    });
    let admin = client.admin();
    let committed = admin.committed_offsets(group, &[]).await;
    let offset = committed.map(|all| all.first().map(|found| Offset::new(found.offset.get())));
    reading.end_with(offset.as_ref().copied());
    offset.is_ok()
}

impl Results {
    async fn may_retry(&self) -> bool {
        sleep(RETRY_DELAY).await;
        Instant::now() < self.deadline
    }

    /// Appends a record outside of transactions, and returns the offset after it. Readers must get that far.
    async fn append_last(&mut self, index: PartitionIndex) -> Option<Offset> {
        loop {
            let value = self.log.next_value();
            let pending = self.log.begin(Transaction {
                records: vec![TransactionRecord {
                    partition: self.topic.partition(index),
                    value,
                    key: None,
                    offset: None,
                }],
                offset: None,
                commit_sent_at: Some(self.log.now()),
            });
            let record = ProducerRecord::new(self.topic.name.clone(), encode(value));
            let publication = Publication::new(record.partition(index));
            if let Some(Ok(published)) = self.client.publish(vec![publication]).await.pop() {
                pending.ok(());
                return Some(Offset::new(published.offset.get()).next());
            }
            pending.unknown("it was not published");
            if !self.may_retry().await {
                return None;
            }
        }
    }

    async fn read_replicas(&self, index: PartitionIndex, end: Offset) -> Result<(), ClientError> {
        let described = self.client.admin().describe_topic(&self.topic.name).await?;
        let mut partitions = described.partitions.into_iter();
        let found = partitions.find(|partition| partition.index == index);
        for node in found.map(|found| found.replicas).unwrap_or_default() {
            let invoked_at = self.log.now();
            let records = self.read_replica(index, node, end).await?;
            let request = CommittedRead {
                partition: self.topic.partition(index),
                final_of: Some(NodeNumber::new(
                    u32::try_from(node.get()).unwrap_or(u32::MAX),
                )),
            };
            self.log.begin_at(invoked_at, request).ok(records);
        }
        Ok(())
    }

    /// Reads up to `end`, or up to a transaction that hangs.
    async fn read_replica(
        &self,
        index: PartitionIndex,
        node: NodeId,
        end: Offset,
    ) -> Result<CommittedRecords, ClientError> {
        let mut found = CommittedRecords {
            start: Offset::new(0),
            next: Offset::new(0),
            end,
            records: Vec::new(),
        };
        while found.next < end {
            let start = OffsetSpec::Offset(flotilla_client::Offset::new(found.next.get()));
            let mut options = FetchOptions::new(self.topic.name.clone(), index, start);
            (options.records_max, options.replica) = (FETCH_RECORDS, Some(node));
            let fetched = self.client.fetch(options).await?;
            found
                .records
                .extend(fetched.records.iter().map(seen_record));
            let next = Offset::new(fetched.next.get());
            if next > found.next {
                found.next = next;
            } else if Instant::now() < self.ended_by {
                sleep(RETRY_DELAY).await;
            } else {
                break;
            }
        }
        Ok(found)
    }
}
