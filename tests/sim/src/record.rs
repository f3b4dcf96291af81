//! Records the operations of clients and their results for the checker.

use std::sync::Arc;

use flotilla_batch::BatchProducer;
use flotilla_batch::{BatchBuilder, Compression, Header, RecordBatch};
use flotilla_checker::History;
use flotilla_checker::history::{
    Action, ClientKind, Draft, Nanos, Offset, Operation, ProcessNumber, Produce, RecordKey,
    RecordValue, Request, SeenRecord,
};
use flotilla_types::{RaftGroupId, Timestamp};
use parking_lot::Mutex;

use crate::clients::named;
use crate::node::COMPACTED;
use crate::time::Time;

/// Bytes of padding in each record.
const PADDING: usize = 300;
/// Keys of the compacted partition.
const KEYS: u64 = 40;
/// One in this many records deletes its key.
const DELETION_ONE_IN: u64 = 7;
/// The name of the header with the value of a record that deletes its key.
pub(crate) const VALUE_HEADER: &str = "value";

/// The recorded operations of a run. Clones share them.
#[derive(Clone)]
pub(crate) struct Record {
    operations: Arc<Mutex<Vec<Operation>>>,
    processes: Arc<Mutex<u32>>,
    time: Time,
}

/// A client process. It executes one operation at a time, unless it is a pipelined producer.
pub(crate) struct Process {
    record: Record,
    number: ProcessNumber,
    client: ClientKind,
    values: u64,
}

/// A call without a result yet. If it is dropped, it stays open: it may have taken effect.
pub(crate) struct Pending<Q: Request> {
    draft: Option<Draft<Q>>,
    record: Record,
}

impl Record {
    pub(crate) fn new(time: Time) -> Self {
        Self {
            operations: Arc::default(),
            processes: Arc::default(),
            time,
        }
    }

    /// An empty record for the next cluster. Its processes have new numbers, so no value is sent to both clusters.
    pub(crate) fn successor(&self) -> Self {
        Self {
            operations: Arc::default(),
            ..self.clone()
        }
    }

    pub(crate) fn process(&self) -> Process {
        let mut processes = self.processes.lock();
        let number = ProcessNumber::new(*processes);
        *processes += 1;
        Process {
            record: self.clone(),
            number,
            client: ClientKind::Native,
            values: 0,
        }
    }

    pub(crate) fn event(&self, action: Action) {
        let event = Operation::event(ProcessNumber::new(u32::MAX), self.time.stamp(), action);
        self.operations.lock().push(event);
    }

    pub(crate) fn history(&self) -> History {
        let mut operations = self.operations.lock().clone();
        operations.sort_by_key(|operation| operation.invoked_at);
        operations.into_iter().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.operations.lock().len()
    }
}

impl Process {
    pub(crate) const fn through(mut self, client: ClientKind) -> Self {
        self.client = client;
        self
    }

    pub(crate) const fn number(&self) -> ProcessNumber {
        self.number
    }

    pub(crate) fn now(&self) -> Nanos {
        self.record.time.stamp()
    }

    pub(crate) fn next_value(&mut self) -> RecordValue {
        self.values += 1;
        RecordValue::new(self.number, self.values)
    }

    pub(crate) fn begin<Q: Request>(&self, request: Q) -> Pending<Q> {
        let draft = Operation::call(self.number, self.record.time.stamp(), request);
        Pending {
            draft: Some(draft.through(self.client)),
            record: self.record.clone(),
        }
    }

    pub(crate) fn event(&self, action: Action) {
        let event = Operation::event(self.number, self.record.time.stamp(), action);
        self.record.operations.lock().push(event);
    }
}

impl<Q: Request> Pending<Q> {
    pub(crate) fn amend(&mut self, change: impl FnOnce(&mut Q)) {
        if let Some(draft) = &mut self.draft {
            change(draft.request_mut());
        }
    }

    pub(crate) fn ok(mut self, response: Q::Answer) {
        self.end(|draft, at| draft.ok(at, response));
    }

    pub(crate) fn failed(mut self, reason: &str) {
        self.end(|draft, at| draft.failed(at, reason));
    }

    pub(crate) fn unknown(mut self, reason: &str) {
        self.end(|draft, at| draft.unknown(at, reason));
    }

    fn end(&mut self, end: impl FnOnce(Draft<Q>, Nanos) -> Operation) {
        if let Some(draft) = self.draft.take() {
            let operation = end(draft, self.record.time.stamp());
            self.record.operations.lock().push(operation);
        }
    }
}

impl<Q: Request> Drop for Pending<Q> {
    fn drop(&mut self) {
        self.end(|draft, _| draft.open());
    }
}

/// The key of a record. Only those of the compacted partition have one.
pub(crate) fn key_of(group: RaftGroupId, value: RecordValue) -> Option<RecordKey> {
    let counter = value.counter();
    (group == COMPACTED).then(|| RecordKey {
        number: ((counter + u64::from(value.process().get())) % KEYS) as u32,
        is_deletion: counter.is_multiple_of(DELETION_ONE_IN),
    })
}

/// The request to send these records.
pub(crate) fn produce(group: RaftGroupId, values: &[RecordValue]) -> Produce {
    let records = values.iter().map(|value| (*value, key_of(group, *value)));
    Produce::with_keys(named(group), records)
}

/// Builds a batch of records as clients send it.
pub(crate) fn batch(
    group: RaftGroupId,
    values: &[RecordValue],
    producer: Option<BatchProducer>,
) -> RecordBatch {
    let built = filled(group, values).build(producer);
    built.expect("invariant: the batches of a run are small and not empty")
}

pub(crate) fn transactional_batch(
    group: RaftGroupId,
    values: &[RecordValue],
    producer: BatchProducer,
) -> RecordBatch {
    let built = filled(group, values).build_transactional(producer);
    built.expect("invariant: the batches of a run are small and not empty")
}

fn filled(group: RaftGroupId, values: &[RecordValue]) -> BatchBuilder {
    let mut builder = BatchBuilder::new(Compression::None);
    for value in values {
        let mut text = format!("{value} ").into_bytes();
        text.resize(text.len() + PADDING, b'.');
        let time = Timestamp::from_millis(0);
        let key = key_of(group, *value);
        let name = key.map(|key| key.number.to_be_bytes());
        let name = name.as_ref().map(<[u8; 4]>::as_slice);
        let pushed = if key.is_some_and(|key| key.is_deletion) {
            // A deletion has no value, so a header has what would be there.
            let header = Header {
                key: VALUE_HEADER.to_owned(),
                value: Some(text.into()),
            };
            builder.push(time, name, None, &[header])
        } else {
            builder.push(time, name, Some(&text), &[])
        };
        pushed.expect("invariant: the records of a run are small");
    }
    builder
}

/// Converts a record that was read for the history.
pub(crate) fn seen(offset: flotilla_types::Offset, value: Option<&[u8]>) -> SeenRecord {
    let text = value.map(String::from_utf8_lossy);
    let value = text.and_then(|text| {
        let (value, padding) = text.split_once(' ')?;
        (padding.len() == PADDING).then(|| value.parse().ok())?
    });
    SeenRecord {
        offset: Offset::new(offset.get()),
        value,
        hash: None,
    }
}
