//! Converts the payload of a request to a batch and starts to append it to the partition.
//!
//! If records have message ids, some or all of them may already be stored. These are removed, and the remaining
//! records are packed into a new batch. This is repeated until none of the records is already stored.

use std::collections::HashMap;

use flotilla_batch::RecordBatch;
use flotilla_compute::Share;
use flotilla_config::TopicConfig;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::{AppendError, Appended, Partition, Submitted, Ticket};
use flotilla_state::limits::PRODUCER_EXPIRY_MS;
use flotilla_state::metadata::FormatLevel;
use flotilla_state::partition::{IdentifiedRecord, IdleLimits};
use flotilla_types::{MessageId, Offset, SourcePosition, Term, Timestamp};

use super::appending::{BatchRules, Terms};
use super::response::{RecordPlace, Stored};
use super::unvalidated::Unvalidated;
use super::validation::SchemasInForce;
use super::{payload, seconds_warning};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::router::Located;

/// From this format level on, a partition saves its message ids by their changes, and can have more of them.
const TABLE_ROWS_LEVEL: FormatLevel = FormatLevel::new(4);

/// The validated content of a request.
pub(crate) enum Submission {
    Batch(RecordBatch),
    /// A batch of a job owner, and the source position that is stored with it.
    Positioned(RecordBatch, SourcePosition),
    /// Records with message ids, and a batch of those that are not known to be stored.
    Identified(IdentifiedRecords, RecordBatch),
}

/// Records of which some have message ids.
pub(crate) struct IdentifiedRecords {
    records: Vec<v1::Record>,
    ids: Vec<Option<MessageId>>,
    slots: Vec<Slot>,
    config: TopicConfig,
    level: FormatLevel,
    is_internal: bool,
}

/// The position of a record, as far as it is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Slot {
    /// Must be stored.
    New,
    /// Already stored.
    Known(Offset),
    /// Has the same message id as an earlier record of the request.
    SameAs(usize),
}

/// A submission that the partition has accepted.
pub(crate) struct Taken {
    ticket: Option<Ticket>,
    slots: Vec<Slot>,
    /// `None` if all records were already stored.
    pub(crate) batch: Option<RecordBatch>,
    term: Term,
}

/// Why a submission has failed.
pub(crate) enum SubmitError {
    Refused(ApiError),
    Append(AppendError),
}

impl Submission {
    /// `now` is the timestamp of records that have none.
    pub(crate) async fn read(
        node: &Node,
        schemas: &SchemasInForce,
        payload: &Payload,
        located: &Located,
        rules: BatchRules,
        now: Timestamp,
        share: &Share,
    ) -> Result<Self, ApiError> {
        if let Payload::Positioned(_) = payload {
            node.require_support("source positions").await?;
        }
        let checks = schemas.of_topic(node, located, share).await?;
        let mut submission = Self::unpack(payload, &located.config, rules, now, share).await?;
        if let Self::Identified(records, _) = &mut submission {
            let state = node.state();
            records.level = state.format_level();
            records.is_internal = state
                .topic(located.topic)
                .is_some_and(|topic| topic.is_internal);
        }
        if let Some(checks) = checks {
            checks
                .validate(node, submission.unvalidated(), share)
                .await?;
        }
        let (Self::Batch(batch) | Self::Identified(_, batch) | Self::Positioned(batch, _)) =
            &submission;
        seconds_warning::check(&located.name, batch.max_timestamp(), now);
        Ok(submission)
    }

    async fn unpack(
        payload: &Payload,
        config: &TopicConfig,
        rules: BatchRules,
        now: Timestamp,
        share: &Share,
    ) -> Result<Self, ApiError> {
        if let Payload::Records(plain) = payload {
            let headers = plain.records.iter().map(|record| record.headers.len());
            rules.check_counts(plain.records.len(), headers.max().unwrap_or_default())?;
        }
        if let Payload::Records(records) = payload
            && config.deduplication_window_ms > 0
            && records
                .records
                .iter()
                .any(|record| record.message_id.is_some())
        {
            let identified = IdentifiedRecords::read(&records.records, config)?;
            // All records are validated, including those that will not be stored again.
            let batch = identified.pack(now)?;
            return Ok(Self::Identified(identified, batch));
        }
        let batch = payload::to_batch(payload, config, rules, now, share).await?;
        match payload {
            Payload::Positioned(positioned) => {
                let producer = batch.producer();
                if producer.and_then(|producer| producer.id.token()).is_none() {
                    return Err(errors::invalid(
                        "a batch with a source position needs the producer id of a job owner: see FenceProducer",
                    ));
                }
                let position = payload::read_position(positioned)?;
                Ok(Self::Positioned(batch, position))
            }
            Payload::Batch(_) | Payload::Records(_) => Ok(Self::Batch(batch)),
        }
    }

    fn unvalidated(&self) -> Unvalidated {
        match self {
            Self::Batch(batch) | Self::Positioned(batch, _) => Unvalidated::Batch(batch.clone()),
            Self::Identified(identified, _) => {
                Unvalidated::Plain(identified.records.as_slice().into())
            }
        }
    }

    pub(crate) async fn submit(
        self,
        partition: Partition,
        terms: Terms,
        now: Timestamp,
    ) -> Result<Taken, SubmitError> {
        let (batch, position) = match self {
            Self::Batch(batch) => (batch, None),
            Self::Positioned(batch, position) => (batch, Some(position)),
            Self::Identified(records, batch) => return records.submit(batch, partition, now).await,
        };
        let ticket = terms
            .submit(&batch, position.as_ref(), &partition, now)
            .await?;
        Ok(Taken {
            ticket: Some(ticket),
            slots: Vec::new(),
            batch: Some(batch),
            term: partition.leadership().epoch.to_term(),
        })
    }
}

impl IdentifiedRecords {
    fn read(records: &[v1::Record], config: &TopicConfig) -> Result<Self, ApiError> {
        let mut ids = Vec::with_capacity(records.len());
        let mut slots = Vec::with_capacity(records.len());
        let mut first = HashMap::new();
        for (number, record) in records.iter().enumerate() {
            let id = record
                .message_id
                .as_deref()
                .map(payload::read_message_id)
                .transpose()?;
            let earlier = id.and_then(|id| first.get(&id).copied());
            slots.push(earlier.map_or(Slot::New, Slot::SameAs));
            if let (Some(id), None) = (id, earlier) {
                first.insert(id, number);
            }
            ids.push(id);
        }
        Ok(Self {
            records: records.to_vec(),
            ids,
            slots,
            config: *config,
            level: FormatLevel::default(),
            is_internal: false,
        })
    }

    /// The indexes of the records to store.
    fn new_records(&self) -> Vec<usize> {
        let slots = self.slots.iter().enumerate();
        let new = slots.filter(|(_, slot)| **slot == Slot::New);
        new.map(|(number, _)| number).collect()
    }

    fn pack(&self, now: Timestamp) -> Result<RecordBatch, ApiError> {
        let records = self.records.iter().zip(&self.slots);
        let new = records.filter(|(_, slot)| **slot == Slot::New);
        payload::pack(new.map(|(record, _)| record), &self.config, now)
    }

    /// A burst of message ids cannot wait for the next round of retention, which would also do this.
    async fn upgrade(&self, partition: &Partition) {
        if self.level < TABLE_ROWS_LEVEL || !partition.needs_upgrade() {
            return;
        }
        let limits = IdleLimits {
            message_id_ms: self.config.deduplication_window_ms,
            producer_ms: PRODUCER_EXPIRY_MS,
        };
        if let Err(error) = partition.forget_idle(limits, partition.clock()).await {
            tracing::debug!(group = %partition.raft_group(), %error, "cannot upgrade the format of a partition");
        }
    }

    /// `batch` contains the records that are not known to be stored.
    async fn submit(
        mut self,
        mut batch: RecordBatch,
        partition: Partition,
        now: Timestamp,
    ) -> Result<Taken, SubmitError> {
        self.upgrade(&partition).await;
        let partition = if self.is_internal {
            partition.with_internal_reserve()
        } else {
            partition
        };
        loop {
            let new = self.new_records();
            let term = partition.leadership().epoch.to_term();
            let identified = (0..).zip(&new).filter_map(|(position, number)| {
                let id = (*self.ids.get(*number)?)?;
                Some(IdentifiedRecord { position, id })
            });
            let identified: Vec<_> = identified.collect();
            let window_ms = self.config.deduplication_window_ms;
            let submitted = partition
                .submit_identified(&batch, window_ms, &identified, now)
                .await;
            match submitted.map_err(SubmitError::Append)? {
                Submitted::Accepted(ticket) => {
                    return Ok(Taken {
                        ticket: Some(ticket),
                        slots: self.slots,
                        batch: Some(batch),
                        term,
                    });
                }
                Submitted::Known(known) => {
                    for known in known {
                        let number = new.get(known.position as usize);
                        if let Some(slot) = number.and_then(|number| self.slots.get_mut(*number)) {
                            *slot = Slot::Known(known.offset);
                        }
                    }
                    if !self.slots.contains(&Slot::New) {
                        return Ok(Taken {
                            ticket: None,
                            slots: self.slots,
                            batch: None,
                            term,
                        });
                    }
                    batch = self.pack(now).map_err(SubmitError::Refused)?;
                }
            }
        }
    }
}

impl Taken {
    /// Waits until the records are stored on a majority of the replicas, and returns their positions.
    pub(crate) async fn wait(self) -> Result<Stored, AppendError> {
        let append_time = self.batch.and_then(|batch| batch.append_time());
        let mut stored = match self.ticket {
            Some(ticket) => Stored::from(ticket.wait().await?),
            None => all_known(&self.slots, self.term),
        };
        stored.records = places(&self.slots, stored.base_offset);
        // The earlier request has stored another time.
        stored.append_time = append_time.filter(|_| !stored.duplicate);
        Ok(stored)
    }
}

fn all_known(slots: &[Slot], term: Term) -> Stored {
    let known = slots.iter().find_map(|slot| match slot {
        Slot::Known(offset) => Some(*offset),
        Slot::New | Slot::SameAs(_) => None,
    });
    let offset = known.unwrap_or(Offset::ZERO);
    Stored::from(Appended {
        base_offset: offset,
        end_offset: offset,
        duplicate: true,
        term,
    })
}

fn places(slots: &[Slot], base_offset: Offset) -> Vec<RecordPlace> {
    let mut next_offset = base_offset;
    let mut places: Vec<RecordPlace> = Vec::with_capacity(slots.len());
    for slot in slots {
        let place = match slot {
            Slot::New => {
                let offset = next_offset;
                next_offset = next_offset.advance(1);
                RecordPlace {
                    offset,
                    duplicate: false,
                }
            }
            Slot::Known(offset) => RecordPlace {
                offset: *offset,
                duplicate: true,
            },
            Slot::SameAs(number) => RecordPlace {
                offset: places
                    .get(*number)
                    .map_or(base_offset, |place| place.offset),
                duplicate: true,
            },
        };
        places.push(place);
    }
    places
}

#[cfg(test)]
mod tests {
    use flotilla_types::ErrorCode;

    use super::*;

    fn records(ids: &[Option<&str>]) -> Vec<v1::Record> {
        let record = |id: &Option<&str>| v1::Record {
            message_id: id.map(str::to_owned),
            ..v1::Record::default()
        };
        ids.iter().map(record).collect()
    }

    #[test]
    fn duplicate_ids_in_one_request_are_stored_once() {
        let ids = [Some("a"), None, Some("b"), Some("a"), None];
        let read = IdentifiedRecords::read(&records(&ids), &TopicConfig::default()).unwrap();
        assert_eq!(read.new_records(), [0, 1, 2, 4]);
        let places = places(&read.slots, Offset::new(7));
        let offsets: Vec<_> = places
            .iter()
            .map(|place| (place.offset.get(), place.duplicate))
            .collect();
        assert_eq!(
            offsets,
            [(7, false), (8, false), (9, false), (7, true), (10, false)]
        );
    }

    #[test]
    fn message_id_length_is_validated() {
        for id in [String::new(), "a".repeat(257)] {
            let records = records(&[Some(&id)]);
            let error = IdentifiedRecords::read(&records, &TopicConfig::default()).err();
            assert_eq!(
                error.map(|error| error.code),
                Some(ErrorCode::InvalidArgument)
            );
        }
    }
}
