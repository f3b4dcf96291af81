//! Writes individual records, each with an optional message id and its own outcome.
//!
//! The records of one partition are sent in one request, and the node packs them into a batch. A node can
//! recognise a retry only by message ids. Therefore, a request whose outcome is unknown is retried only if
//! every record in it has a message id.

use std::collections::{BTreeMap, HashMap, VecDeque};

use bytes::Bytes;
use flotilla_batch::limits::{BATCH_BYTES_MAX, BATCH_RECORDS_MAX};
use flotilla_batch::{BatchError, Header};
use flotilla_protocol::limits::PACKED_BATCH_BYTES_MAX;
use flotilla_protocol::v1;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_types::limits::PRODUCE_TIMEOUT_MS_MAX;
use flotilla_types::{MessageId, Offset, PartitionIndex, TopicName};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;

use crate::core::{Call, Core, Repeat};
use crate::{ClientError, MESSAGE_ID_HEADER, ProducerRecord};

/// Maximum overhead of a batch, and of a record and a header in addition to the size that [`ProducerRecord`]
/// calculates, in bytes.
const BATCH_OVERHEAD_BYTES: usize = 61;
const RECORD_OVERHEAD_BYTES: usize = 20;
const HEADER_OVERHEAD_BYTES: usize = 6;
const PART_BYTES_MAX: usize = PACKED_BATCH_BYTES_MAX - BATCH_OVERHEAD_BYTES;

/// A record with an optional message id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    pub record: ProducerRecord,
    pub message_id: Option<String>,
}

/// The position of a published record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Published {
    pub partition: PartitionIndex,
    pub offset: Offset,
    /// Whether a record with the same message id was already stored. The offset is that of the stored record.
    pub duplicate: bool,
}

impl Publication {
    /// A record with this value, without a key and a message id.
    pub fn to(topic: TopicName, value: impl Into<Bytes>) -> Self {
        Self::new(ProducerRecord::new(topic, value))
    }

    /// A record without a message id.
    pub fn new(record: ProducerRecord) -> Self {
        Self {
            record,
            message_id: None,
        }
    }

    /// Sets the message id, 1 to 256 bytes. Of all records with the same id in a partition, only the first is
    /// stored, for as long as the topic's `deduplication_window_ms` specifies. A record without a key is
    /// written to the partition that its id determines. The id is also stored as the header `message-id`.
    #[must_use]
    pub fn message_id(mut self, id: impl Into<String>) -> Self {
        self.message_id = Some(id.into());
        self
    }

    /// Consumers and subscriptions find the message id in this header.
    fn with_id_header(mut self) -> Self {
        let headers = &mut self.record.headers;
        let has_header = headers.iter().any(|header| header.key == MESSAGE_ID_HEADER);
        if let Some(id) = self.message_id.as_ref().filter(|_| !has_header) {
            headers.push(Header {
                key: MESSAGE_ID_HEADER.to_owned(),
                value: Some(id.clone().into()),
            });
        }
        self
    }

    /// The key or id that determines the partition, unless the partition is set.
    fn routed_by(&self) -> Option<&[u8]> {
        let id = self.message_id.as_ref().map(String::as_bytes);
        self.record.key.as_deref().or(id)
    }

    pub(crate) fn into_message(self) -> v1::Record {
        let headers = self.record.headers.into_iter();
        v1::Record {
            key: self.record.key,
            value: self.record.value,
            headers: headers.map(v1::Header::from).collect(),
            timestamp_ms: self.record.timestamp.map(|time| time.as_millis()),
            message_id: self.message_id,
        }
    }
}

type Outcome = Result<Published, ClientError>;

pub(crate) fn publish(core: &Core, publications: Vec<Publication>) -> BoxFuture<'_, Vec<Outcome>> {
    Box::pin(async move {
        let mut outcomes: Vec<Option<Outcome>> = Vec::new();
        let mut requests: BTreeMap<(TopicName, PartitionIndex), Vec<(usize, Publication)>> =
            BTreeMap::new();
        let mut placed_keys = HashMap::new();
        for (number, publication) in publications.into_iter().enumerate() {
            let publication = publication.with_id_header();
            match choose_partition(core, &publication).await {
                Ok(mut partition) => {
                    // Partitions can be added during this loop, and the requests have no order among each other.
                    if let (None, Some(key)) =
                        (publication.record.partition, &publication.record.key)
                    {
                        let placed =
                            placed_keys.entry((publication.record.topic.clone(), key.clone()));
                        partition = *placed.or_insert(partition);
                    }
                    let key = (publication.record.topic.clone(), partition);
                    requests.entry(key).or_default().push((number, publication));
                    outcomes.push(None);
                }
                Err(error) => outcomes.push(Some(Err(error))),
            }
        }
        let mut sending: FuturesUnordered<_> = requests
            .into_iter()
            .map(|((topic, partition), publications)| {
                send_in_order(core, topic, partition, in_parts(publications))
            })
            .collect();
        while let Some(responses) = sending.next().await {
            for (number, outcome) in responses {
                if let Some(place) = outcomes.get_mut(number) {
                    *place = Some(outcome);
                }
            }
        }
        let missing = || Err(ClientError::missing("the place of a record"));
        outcomes
            .into_iter()
            .map(|outcome| outcome.unwrap_or_else(missing))
            .collect()
    })
}

pub(crate) fn publish_one(core: &Core, publication: Publication) -> BoxFuture<'_, Outcome> {
    Box::pin(async move {
        let mut outcomes = publish(core, vec![publication]).await;
        let missing = || Err(ClientError::missing("the place of the record"));
        outcomes.pop().unwrap_or_else(missing)
    })
}

pub(crate) fn choose_partition<'a>(
    core: &'a Core,
    publication: &'a Publication,
) -> BoxFuture<'a, Result<PartitionIndex, ClientError>> {
    Box::pin(async move {
        core.config.check_credentials()?;
        if let Some(id) = &publication.message_id {
            MessageId::check(id).map_err(|error| ClientError::invalid(error.to_string()))?;
        }
        // The size is an estimate, so the limit of a record is left to the node.
        if publication.bytes() > BATCH_BYTES_MAX {
            let bytes = publication.bytes();
            let bytes_max = BATCH_BYTES_MAX;
            return Err(BatchError::TooLarge { bytes, bytes_max }.into());
        }
        let (topic, partition) = (&publication.record.topic, publication.record.partition);
        let view = core.metadata.topic_with(topic, partition, core.deadline());
        let view = view.await?;
        let placed = view.place(topic, partition, publication.routed_by())?;
        Ok(placed.unwrap_or_else(|| view.any_partition()))
    })
}

impl Publication {
    /// Approximate size in a request.
    fn bytes(&self) -> usize {
        self.record.bytes() + self.message_id.as_ref().map_or(0, String::len)
    }

    /// Maximum size in a batch.
    pub(crate) fn packed_bytes(&self) -> usize {
        let headers = self.record.headers.len() * HEADER_OVERHEAD_BYTES;
        RECORD_OVERHEAD_BYTES + headers + self.record.bytes()
    }
}

/// Splits the records into parts that each fit into one batch. Every reader can receive such a batch, unless it
/// contains a single record.
fn in_parts(publications: Vec<(usize, Publication)>) -> Vec<Vec<(usize, Publication)>> {
    let mut parts: Vec<Vec<_>> = Vec::new();
    let mut room = 0;
    for (number, publication) in publications {
        let bytes = publication.packed_bytes();
        match parts.last_mut() {
            Some(part) if bytes <= room && part.len() < BATCH_RECORDS_MAX => {
                room -= bytes;
                part.push((number, publication));
            }
            _ => {
                room = PART_BYTES_MAX.saturating_sub(bytes);
                parts.push(vec![(number, publication)]);
            }
        }
    }
    parts
}

/// Sends the parts in order. If a whole part is refused, the reason may be a single record: the part is then
/// split into halves and sent again.
async fn send_in_order(
    core: &Core,
    topic: TopicName,
    partition: PartitionIndex,
    parts: Vec<Vec<(usize, Publication)>>,
) -> Vec<(usize, Outcome)> {
    let mut outcomes = Vec::new();
    let mut waiting: VecDeque<_> = parts.into();
    while let Some(mut part) = waiting.pop_front() {
        let records = part.iter().map(|(_, publication)| publication.clone());
        let response = send(core, &topic, partition, records.collect(), None).await;
        let may_be_one =
            |error: &ClientError| error.is_definite() && error.code().concerns_a_record();
        if part.len() > 1 && response.as_ref().is_err_and(may_be_one) {
            let second_half = part.split_off(part.len() / 2);
            waiting.push_front(second_half);
            waiting.push_front(part);
            continue;
        }
        let numbers = part.into_iter().map(|(number, _)| number);
        outcomes.extend(numbers.zip(0_u32..).map(|(number, position)| {
            let outcome = response.clone();
            (
                number,
                outcome.and_then(|response| published(&response, partition, position)),
            )
        }));
    }
    outcomes
}

pub(crate) async fn send(
    core: &Core,
    topic: &TopicName,
    partition: PartitionIndex,
    publications: Vec<Publication>,
    expected: Option<Offset>,
) -> Result<v1::ProduceResponse, ClientError> {
    let all_identified = publications.iter().all(|one| one.message_id.is_some());
    let repeat = if all_identified {
        Repeat::Always
    } else {
        Repeat::IfDefinite
    };
    let records = publications.into_iter().map(Publication::into_message);
    let records = v1::PlainRecords {
        records: records.collect(),
    };
    let deadline = core.deadline();
    let call = Call::per_attempt(|timeout| {
        let timeout_ms = timeout.as_millis().clamp(1, PRODUCE_TIMEOUT_MS_MAX.into());
        v1::ProduceRequest {
            topic: topic.to_string(),
            partition: Some(partition.get()),
            timeout_ms: timeout_ms as u32,
            expected_offset: expected.map(Offset::get),
            payload: Some(Payload::Records(records.clone())),
            ..v1::ProduceRequest::default()
        }
    });
    core.call_until(deadline, repeat, call).await
}

fn published(response: &v1::ProduceResponse, partition: PartitionIndex, position: u32) -> Outcome {
    let (offset, duplicate) = match response.records.get(position as usize) {
        Some(place) => (Offset::new(place.offset), place.duplicate),
        None if response.records.is_empty() => {
            let base_offset = Offset::new(response.base_offset);
            (base_offset.advance(position.into()), response.duplicate)
        }
        None => return Err(ClientError::missing("the place of a record")),
    };
    Ok(Published {
        partition,
        offset,
        duplicate,
    })
}

#[cfg(test)]
mod tests {
    use flotilla_batch::{BatchBuilder, Compression};
    use flotilla_types::Timestamp;

    use super::*;

    /// Publications of these many bytes each.
    fn publications(count: usize, value_bytes: usize) -> Vec<(usize, Publication)> {
        let value = vec![7; value_bytes];
        let header = Header {
            key: String::new(),
            value: None,
        };
        let record = ProducerRecord {
            headers: vec![header; 3],
            ..ProducerRecord::new(TopicName::parse("orders").unwrap(), value)
        };
        (0..count)
            .map(|number| (number, Publication::new(record.clone())))
            .collect()
    }

    fn batch_bytes(part: &[(usize, Publication)]) -> usize {
        let mut builder = BatchBuilder::new(Compression::None);
        for (number, Publication { record, .. }) in part {
            let timestamp = Timestamp::from_millis(*number as i64 * 1_000_000);
            let (key, value) = (record.key.as_deref(), record.value.as_deref());
            let pushed = builder.push(timestamp, key, value, &record.headers);
            pushed.unwrap();
        }
        builder.build(None).unwrap().len()
    }

    #[test]
    fn parts_stay_within_the_batch_size_limit() {
        for (count, value_bytes) in [(1_000, 6_000), (90_000, 0), (1_000, 1_100)] {
            let parts = in_parts(publications(count, value_bytes));
            let numbers = parts.iter().flatten().map(|(number, _)| *number);
            assert!(numbers.eq(0..count), "all, in order");
            for part in &parts {
                assert!(batch_bytes(part) < PACKED_BATCH_BYTES_MAX);
            }
        }
    }

    #[test]
    fn large_record_gets_its_own_part() {
        let mut records = publications(2, 10);
        records.insert(1, publications(1, 3 << 20).remove(0));
        let parts = in_parts(records);
        assert_eq!(parts.iter().map(Vec::len).collect::<Vec<_>>(), [1, 1, 1]);
    }
}
