//! The final phase after all faults have ended: appends one more record to every partition, and reads all records
//! from each replica.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_checker::history::{ClientKind, FinalRead, NodeNumber, Offset, SeenRecord, StoredLog};
use flotilla_client::{
    Client, ClientError, ConsumerRecord, FetchOptions, NodeId, OffsetSpec, PartitionIndex,
    TopicName,
};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout_at};

use crate::recorder::{ProcessLog, Recorder};
use crate::workload::{LoadedTopic, WorkloadContext, append_one, seen_record};

const RETRY_DELAY: Duration = Duration::from_millis(200);
const FETCH_BYTES: usize = 4 << 20;
const FETCH_RECORDS: usize = 50_000;
/// Number of partitions that are read concurrently.
const AT_A_TIME: usize = 6;
/// Timeout for the append and the first complete read of a partition that has no problems.
const FIRST_TIMEOUT: Duration = Duration::from_secs(20);

/// Appends a record to every partition and reads its complete log from one replica. Then reads the other replicas.
/// Failed steps are repeated until `timeout` has passed.
///
/// # Errors
///
/// If a client cannot be created.
pub(crate) async fn run(
    context: &WorkloadContext,
    recorder: &Recorder,
    timeout: Duration,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + timeout;
    let mut readings = Vec::new();
    for topic in context.topics() {
        for index in topic.indexes() {
            readings.push(Reading {
                client: context.client()?,
                log: recorder.process(ClientKind::Harness),
                topic: topic.clone(),
                index,
                read: BTreeSet::new(),
                left: None,
                obstacle: "it was not read in time".to_owned(),
            });
        }
    }
    // Each partition has its own timeout, so that one that is unavailable does not prevent the others from being
    // read.
    for group in readings.chunks_mut(AT_A_TIME) {
        let first = group.iter_mut().map(|reading| async move {
            let end = deadline.min(Instant::now() + FIRST_TIMEOUT);
            append_one(context, &reading.topic, reading.index, end).await?;
            reading.read(Extent::One, end).await;
            anyhow::Ok(())
        });
        for outcome in join_all(first).await {
            outcome?;
        }
    }
    for group in readings.chunks_mut(AT_A_TIME) {
        let all = group.iter_mut().map(async |reading| {
            reading.read(Extent::All, deadline).await;
            reading.give_up();
        });
        join_all(all).await;
    }
    Ok(())
}

/// The final reads of one partition.
struct Reading {
    client: Client,
    log: ProcessLog,
    topic: LoadedTopic,
    index: PartitionIndex,
    /// The replicas that have been read.
    read: BTreeSet<NodeId>,
    /// The remaining replicas, the next one first. `None` until the replicas are known.
    left: Option<Vec<NodeId>>,
    /// Why the last step failed.
    obstacle: String,
}

/// How many replicas are to be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extent {
    /// Any one of them.
    One,
    All,
}

impl Reading {
    /// Reads replicas until `extent` is reached or `end` has passed.
    async fn read(&mut self, extent: Extent, end: Instant) {
        while Instant::now() < end && !self.is_done(extent) {
            if let Ok(Err(error)) = timeout_at(end, self.step()).await {
                self.obstacle = error.to_string();
                sleep(RETRY_DELAY).await;
            }
        }
    }

    fn is_done(&self, extent: Extent) -> bool {
        match extent {
            Extent::One => !self.read.is_empty(),
            Extent::All => self.left.as_ref().is_some_and(Vec::is_empty),
        }
    }

    /// Records a failure for each replica that could not be read, or a single one if the replicas are not known.
    fn give_up(&mut self) {
        let unknown = || vec![NodeId::new(0)];
        for node in self.left.take().unwrap_or_else(unknown) {
            let pending = self.log.begin(self.request(node));
            pending.failed(&self.obstacle);
        }
    }

    /// Reads the next replica. If that fails, the others are tried first before it is read again.
    async fn step(&mut self) -> Result<(), ClientError> {
        let described = self.client.admin().describe_topic(&self.topic.name).await?;
        let mut partitions = described.partitions.into_iter();
        let found = partitions.find(|partition| partition.index == self.index);
        // Replicas may still be moving to other nodes.
        let mut replicas = found.map(|found| found.replicas).unwrap_or_default();
        replicas.retain(|node| !self.read.contains(node));
        let before = self.left.take().unwrap_or_default();
        replicas.sort_by_key(|node| before.iter().position(|left| left == node));
        let next = replicas.first().copied();
        replicas.rotate_left(usize::from(next.is_some()));
        self.left = Some(replicas);
        let Some(next) = next else { return Ok(()) };

        let invoked_at = self.log.now();
        let stored = read_whole(&self.client, &self.topic.name, self.index, Some(next)).await?;
        let pending = self.log.begin_at(invoked_at, self.request(next));
        pending.ok(stored);
        self.read.insert(next);
        self.left
            .iter_mut()
            .for_each(|left| left.retain(|node| *node != next));
        Ok(())
    }

    fn request(&self, node: NodeId) -> FinalRead {
        FinalRead {
            node: NodeNumber::new(u32::try_from(node.get()).unwrap_or(u32::MAX)),
            partition: self.topic.partition(self.index),
        }
    }
}

/// Reads the complete log of a partition from this replica or, if it is `None`, from any.
pub(crate) async fn read_whole(
    client: &Client,
    topic: &TopicName,
    partition: PartitionIndex,
    replica: Option<NodeId>,
) -> Result<StoredLog, ClientError> {
    let mut records: Vec<SeenRecord> = Vec::new();
    let read = |record: &ConsumerRecord| records.push(seen_record(record));
    let (log_start, high_watermark) = read_each(client, topic, partition, replica, read).await?;
    Ok(StoredLog {
        log_start,
        high_watermark,
        records,
    })
}

/// As [`read_whole`], but passes each record to `read`. Returns the log start and the high watermark.
pub(crate) async fn read_each(
    client: &Client,
    topic: &TopicName,
    partition: PartitionIndex,
    replica: Option<NodeId>,
    mut read: impl FnMut(&ConsumerRecord),
) -> Result<(Offset, Offset), ClientError> {
    let mut start = OffsetSpec::Earliest;
    let mut log_start = None;
    loop {
        let mut options = FetchOptions::new(topic.clone(), partition, start);
        (options.records_max, options.bytes_max) = (FETCH_RECORDS, FETCH_BYTES);
        options.replica = replica;
        let fetched = client.fetch(options).await?;
        let log_start = *log_start.get_or_insert(fetched.log_start);
        fetched.records.iter().for_each(&mut read);
        if fetched.next >= fetched.high_watermark {
            let high_watermark = Offset::new(fetched.high_watermark.get());
            return Ok((Offset::new(log_start.get()), high_watermark));
        }
        start = OffsetSpec::Offset(fetched.next);
    }
}
