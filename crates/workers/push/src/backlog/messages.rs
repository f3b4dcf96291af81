//! In-memory cache of open messages.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_client::ConsumerRecord;
use flotilla_client::admin::IdSuffix;
use flotilla_net::memory::{Lease, budget};

use crate::progress::MessagePlace;

/// Size limit of the cache for messages that wait for a retry. Messages beyond it are read again from the topic
/// when they are due.
const WAITING_BYTES_MAX: usize = 16 << 20;
/// The cache is counted against the memory of the node in steps of this size.
const STEP_BYTES: usize = 16 << 10;

/// A message as it was published.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) record: Arc<ConsumerRecord>,
    /// The record as JSON, while it is delivered so. Dead letters have the original.
    pub(crate) decoded: Option<Arc<ConsumerRecord>>,
    /// `None` if the message keeps the id that the first release gave it.
    pub(crate) id_suffix: Option<IdSuffix>,
    /// How often the message was redriven from the dead-letter topic.
    pub(crate) redrives: u32,
}

#[derive(Debug)]
pub(crate) struct Messages {
    kept: BTreeMap<MessagePlace, Message>,
    bytes: usize,
    /// `bytes`, rounded down to whole steps.
    memory: Lease,
}

impl Message {
    /// The record that the endpoint or a worker gets.
    pub(crate) fn delivered(&self) -> &ConsumerRecord {
        self.decoded.as_ref().unwrap_or(&self.record)
    }

    /// The memory that it takes.
    pub(crate) fn size(&self) -> usize {
        let size = |record: &ConsumerRecord| payload_bytes(record) + size_of::<ConsumerRecord>();
        size(&self.record) + self.decoded.as_deref().map_or(0, size)
    }
}

impl Default for Messages {
    fn default() -> Self {
        Self {
            kept: BTreeMap::new(),
            bytes: 0,
            memory: budget().subscriptions.charge(0, None),
        }
    }
}

impl Messages {
    pub(crate) fn insert(&mut self, place: MessagePlace, message: Message) {
        self.bytes += message.size();
        if let Some(before) = self.kept.insert(place, message) {
            self.bytes -= before.size();
        }
        self.count();
    }

    /// Like [`insert`](Self::insert), for a message that has to wait. It is not cached if the cache is full.
    pub(crate) fn insert_waiting(&mut self, place: MessagePlace, message: Message) {
        if !self.is_full() {
            self.insert(place, message);
        }
    }

    pub(crate) fn get(&self, place: MessagePlace) -> Option<&Message> {
        self.kept.get(&place)
    }

    pub(crate) fn remove(&mut self, place: MessagePlace) {
        if let Some(message) = self.kept.remove(&place) {
            self.bytes -= message.size();
            self.count();
        }
    }

    /// Marks a message as waiting. It is removed if the cache is full.
    pub(crate) fn wait(&mut self, place: MessagePlace) {
        if self.is_full() {
            self.remove(place);
        }
    }

    /// Discards the JSON of all messages.
    pub(crate) fn forget_decoded(&mut self) {
        for message in self.kept.values_mut() {
            self.bytes -= message.size();
            message.decoded = None;
            self.bytes += message.size();
        }
        self.count();
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    fn is_full(&self) -> bool {
        self.bytes > WAITING_BYTES_MAX || budget().subscriptions.is_short()
    }

    fn count(&mut self) {
        let bytes = self.bytes / STEP_BYTES * STEP_BYTES;
        if bytes != self.memory.bytes() {
            self.memory.settle(bytes);
        }
    }
}

/// The size of the key, the value and the headers.
pub(crate) fn payload_bytes(record: &ConsumerRecord) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers = record.headers.iter();
    let headers: usize = headers
        .map(|header| header.key.len() + length(&header.value))
        .sum();
    length(&record.key) + length(&record.value) + headers
}
