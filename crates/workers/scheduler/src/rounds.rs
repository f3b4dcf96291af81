//! Publishes due messages in rounds: up to 1,000 messages to one partition of their topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use flotilla_client::{
    Client, ClientError, ErrorCode, Header, Offset, PartitionIndex, ProducerRecord, Publication,
    SourceWriter, TopicId, TopicName,
};
use flotilla_protocol::internal::v1::WaitingMessage;
use flotilla_protocol::limits::PACKED_BATCH_BYTES_MAX;
use flotilla_protocol::{ApiError, InternalUse, SCHEDULED_ID_HEADER, ScheduleQueue};

use crate::context::Context;
use crate::index::{Id, Round};
use crate::position::RoundPosition;
use crate::{payloads, refused};

pub(crate) const MESSAGES_MAX: usize = 1_000;
const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);

/// Messages that are due at about the same time, by the partition that they go to.
pub(crate) struct Prepared {
    pub(crate) rounds: Vec<(Round, Records)>,
    /// Messages whose records cannot be found.
    pub(crate) lost: Vec<Id>,
}

/// The records of a round, in its order. `None` if a record cannot be found.
pub(crate) type Records = Vec<Option<DueRecord>>;

#[derive(Clone)]
pub(crate) struct DueRecord {
    pub(crate) record: ProducerRecord,
    pub(crate) queue: ScheduleQueue,
}

/// Reads due messages of one topic and chooses their partitions.
pub(crate) async fn prepare(
    client: Client,
    source: PartitionIndex,
    topic: TopicName,
    due: Vec<(Id, Offset)>,
) -> (TopicName, Result<Prepared, ClientError>) {
    let prepared = async {
        let offsets = due.iter().map(|(_, offset)| *offset);
        let mut found = payloads::read(&client, source, offsets.collect()).await?;
        let mut rounds: BTreeMap<PartitionIndex, (Vec<(Id, Offset)>, Records)> = BTreeMap::new();
        let mut lost = Vec::new();
        let mut placed_keys = BTreeMap::new();
        for (id, offset) in due {
            let message = found.remove(&offset);
            let stored = message.as_ref().and_then(|message| message.record.as_ref());
            let message_id = stored.and_then(|record| record.message_id.clone());
            let due = message.and_then(|message| due_record(source, id, message));
            let Some(DueRecord { record, queue }) = due else {
                lost.push(id);
                continue;
            };
            // Without a key, the message id determines the partition.
            let publication = Publication { record, message_id };
            let mut partition = match client.partition_of(&publication).await {
                Err(error) if error.is_retryable() => return Err(error),
                // Publishing fails for the same reason, and the message becomes a dead letter.
                Err(_) => PartitionIndex::new(0),
                Ok(partition) => partition,
            };
            // Partitions can be added during this loop, and the rounds have no order among each other.
            if let (None, Some(key)) = (publication.record.partition, &publication.record.key) {
                partition = *placed_keys.entry(key.clone()).or_insert(partition);
            }
            let (messages, records) = rounds.entry(partition).or_default();
            messages.push((id, offset));
            let record = publication.record;
            records.push(Some(DueRecord { record, queue }));
        }
        let rounds = rounds.into_iter().map(|(partition, (messages, records))| {
            let round = Round {
                topic: topic.clone(),
                partition,
                messages,
            };
            (round, records)
        });
        Ok(Prepared {
            rounds: rounds.collect(),
            lost,
        })
    };
    let prepared = prepared.await;
    (topic, prepared)
}

/// A round whose start is stored.
pub(crate) struct Publishing {
    pub(crate) number: u64,
    pub(crate) round: Round,
    /// `None` if another node has started the round.
    pub(crate) records: Option<Records>,
    /// From an earlier round to the same partition.
    pub(crate) writer: Option<SourceWriter>,
    pub(crate) refused: u64,
    /// When the first message was due. `None` if another node has started the round.
    pub(crate) due_ms: Option<i64>,
}

/// Publishes all messages of a round. Retries until it succeeds. An error means that another node owns the job.
pub(crate) async fn publish(
    context: Context,
    mut publishing: Publishing,
) -> Result<Publishing, ClientError> {
    let mut delay = RETRY_DELAY_MIN;
    loop {
        let Err(error) = publishing.attempt(&context).await else {
            return Ok(publishing);
        };
        if error.code() == ErrorCode::ProducerFenced {
            return Err(error);
        }
        let round = &publishing.round;
        let (topic, partition) = (&round.topic, round.partition);
        tracing::warn!(%topic, %partition, %error, "cannot publish scheduled messages yet: trying again");
        // It is unknown what the partition has. A new writer finds out.
        publishing.writer = None;
        tokio::time::sleep(delay).await;
        delay = (delay * 2).min(RETRY_DELAY_MAX);
    }
}

impl Publishing {
    async fn attempt(&mut self, context: &Context) -> Result<(), ClientError> {
        let source = context.partition;
        let records = match self.records.take() {
            Some(records) => records,
            None => self.read(&context.client, source).await?,
        };
        let records = self.records.insert(records);
        let topic = self.round.topic.clone();
        let mut writer = match self.writer.take() {
            Some(writer) => Ok(writer),
            // Earlier releases let clients write the waiting messages, and choose any target.
            None if InternalUse::is_written_by_nodes(topic.as_str()) => {
                let message = format!("topic {topic} is internal, and takes no scheduled messages");
                Err(ApiError::new(ErrorCode::InvalidArgument, message).into())
            }
            None => {
                let owner = context.ownership.producer_owner();
                let opened = context
                    .client
                    .source_writer(&owner, topic, self.round.partition);
                opened.await
            }
        };
        if let Err(error) = &writer
            && !is_refusal(error.code())
        {
            return writer.map(drop);
        }
        // After the writer is bound to a topic, so that it is this one or an earlier one.
        let deleted = match &writer {
            Ok(_) => deleted_topics(&context.client, &self.round.topic, records).await?,
            Err(_) => BTreeSet::new(),
        };
        let is_orphan =
            |due: &DueRecord| due.queue.topic_id.is_some_and(|id| deleted.contains(&id));
        let position = writer.as_ref().ok().and_then(SourceWriter::position);
        let position = position.and_then(RoundPosition::read);
        let mut done = position.map_or(0, |position| position.done_of(self.number));
        // After a refusal, each record is sent alone, to find out which one is refused.
        let mut together_max = if deleted.is_empty() { MESSAGES_MAX } else { 1 };
        while done < records.len() {
            let end = batch_end(records, done, together_max);
            let mut due = records[done..end].iter().flatten();
            let batch: Vec<_> = due.clone().map(|due| due.record.clone()).collect();
            let position = RoundPosition {
                round: self.number,
                done: end as u32,
            };
            let appended = match &mut writer {
                _ if batch.is_empty() => Ok(()),
                _ if due.clone().any(is_orphan) => Err(replaced(&self.round.topic)),
                Ok(writer) => writer.append(&batch, position.write()).await.map(drop),
                Err(error) => Err(error.clone()),
            };
            match appended {
                Ok(()) => done = end,
                Err(error) if !is_refusal(error.code()) => return Err(error),
                Err(_) if batch.len() > 1 => together_max = 1,
                Err(error) => {
                    let (id, _) = self.round.messages[done];
                    if let Some(due) = due.next() {
                        let id = scheduled_id(source, id);
                        refused::write(
                            &context.client,
                            &id,
                            due.record.clone(),
                            &due.queue,
                            &error,
                        )
                        .await?;
                        self.refused += 1;
                    }
                    done = end;
                }
            }
        }
        self.writer = writer.ok();
        Ok(())
    }

    async fn read(&self, client: &Client, source: PartitionIndex) -> Result<Records, ClientError> {
        let offsets = self.round.messages.iter().map(|(_, offset)| *offset);
        let mut found = payloads::read(client, source, offsets.collect()).await?;
        let records = self.round.messages.iter().map(|(id, offset)| {
            let message = found.remove(offset)?;
            due_record(source, *id, message)
        });
        Ok(records.collect())
    }
}

/// The topics of these messages that are neither the present topic with this name nor restored as that one.
async fn deleted_topics(
    client: &Client,
    name: &TopicName,
    records: &[Option<DueRecord>],
) -> Result<BTreeSet<TopicId>, ClientError> {
    let ids = records
        .iter()
        .flatten()
        .filter_map(|due| due.queue.topic_id);
    let mut ids: BTreeSet<_> = ids.collect();
    if !ids.is_empty() {
        ids.remove(&client.admin().describe_topic(name).await?.id);
    }
    if !ids.is_empty() {
        let history = client.admin().topic_recoveries(name).await?;
        ids.retain(|id| history.inherited_end(*id, PartitionIndex::new(0)).is_none());
    }
    Ok(ids)
}

fn replaced(topic: &TopicName) -> ClientError {
    let message = format!(
        "topic {topic} was deleted after the message was scheduled, and another topic has its name: redrive the message if it \
         belongs there"
    );
    ApiError::new(ErrorCode::UnknownTopic, message).into()
}

/// Whether the topic would refuse the record again.
fn is_refusal(code: ErrorCode) -> bool {
    let concerns_the_topic = matches!(
        code,
        ErrorCode::SchemaRequired | ErrorCode::UnknownPartition | ErrorCode::UnknownTopic
    );
    concerns_the_topic || code.concerns_a_record()
}

/// The end of a batch that every client can receive, unless a single record is larger.
fn batch_end(records: &[Option<DueRecord>], start: usize, count_max: usize) -> usize {
    let mut bytes = 0;
    let fits = records[start..]
        .iter()
        .take(count_max)
        .take_while(|record| {
            bytes += record.as_ref().map_or(0, |due| record_bytes(&due.record));
            bytes < PACKED_BATCH_BYTES_MAX / 2
        });
    start + fits.count().max(1)
}

fn record_bytes(record: &ProducerRecord) -> usize {
    let bytes = [&record.key, &record.value].into_iter().flatten();
    let headers = record.headers.iter();
    let headers =
        headers.map(|header| header.key.len() + header.value.as_ref().map_or(0, Bytes::len));
    bytes.map(Bytes::len).chain(headers).sum()
}

pub(crate) fn scheduled_id(source: PartitionIndex, id: Id) -> String {
    format!("{source}-{id}")
}

fn due_record(source: PartitionIndex, id: Id, message: WaitingMessage) -> Option<DueRecord> {
    let queue = ScheduleQueue::of(&message)?;
    let record = message.record?;
    let headers = record.headers.into_iter().map(Header::from);
    let id = Header {
        key: SCHEDULED_ID_HEADER.to_owned(),
        value: Some(scheduled_id(source, id).into()),
    };
    let record = ProducerRecord {
        topic: queue.topic.clone(),
        partition: message.partition.map(PartitionIndex::new),
        key: record.key,
        value: record.value,
        headers: headers.chain([id]).collect(),
        timestamp: None,
    };
    Some(DueRecord { record, queue })
}
