//! Changes that cannot be written to their topic.
//!
//! A dead letter is never cut. A value that is too large for one is divided among several, with the header `part`.

mod backlog;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use flotilla_cdc_config::OnError;
use flotilla_client::admin::NewTopic;
use flotilla_client::{
    Client, ClientError, ErrorCode, PartitionIndex, Producer, ProducerConfig, ProducerRecord,
    TopicName,
};
use flotilla_types::ErrorChain;
use flotilla_types::limits::RECORD_BYTES_MAX;
use parking_lot::Mutex;

use self::backlog::Backlog;
use crate::access::TopicAccess;
use crate::event::Event;

/// Additional size of a dead letter, for the cause of the failure.
const REASON_BYTES_MAX: usize = 4 << 10;
/// Size of the parts of a value. The topic can have any limit, so they are halved while the first one is refused.
const PART_BYTES_MAX: usize = 512 << 10;
const PART_BYTES_MIN: usize = 4 << 10;

pub(crate) struct DeadLetters {
    access: TopicAccess,
    producer: Producer,
    /// `None` if the connector stops at the first change that cannot be written.
    topic: Option<(TopicName, Backlog)>,
    /// Records that their topics have refused since the last call of [`Self::take_refused`].
    refused: Mutex<BTreeSet<RecordMark>>,
}

/// Recognises the record of an event. Different records can have the same mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordMark(u64);

impl DeadLetters {
    pub(crate) fn new(
        client: &Client,
        access: &TopicAccess,
        on_error: &OnError,
    ) -> Result<Self, String> {
        let access = access.for_dead_letters();
        let topic = match on_error {
            OnError::Stop => None,
            OnError::DeadLetter { topic } => {
                let topic = TopicName::parse(topic).map_err(|error| error.to_string())?;
                Some((topic.clone(), Backlog::watch(access.admin(), topic)))
            }
        };
        let producer = client.producer(ProducerConfig::default());
        Ok(Self {
            producer: producer.map_err(|error| error.to_string())?,
            access,
            topic,
            refused: Mutex::default(),
        })
    }

    /// For the state, as long as the topic has dead letters.
    pub(crate) fn warning(&self) -> Option<String> {
        let (topic, backlog) = self.topic.as_ref()?;
        (!backlog.is_empty()).then(|| {
            format!(
                "some changes have no event, because they could not be written: read them and the reasons in topic {topic}. \
                 Remove the cause, copy the rows again with `flotilla connector resnapshot`, and then delete that topic"
            )
        })
    }

    /// Like [`Self::store`], for a record that its topic has refused.
    pub(crate) async fn store_refused(
        &self,
        record: ProducerRecord,
        reason: &str,
    ) -> Result<(), String> {
        let mark = RecordMark::new(record.topic.as_str(), &record.key, &record.value);
        self.store(&[record], reason).await?;
        self.refused.lock().insert(mark);
        Ok(())
    }

    pub(crate) fn take_refused(&self) -> BTreeSet<RecordMark> {
        std::mem::take(&mut self.refused.lock())
    }

    /// Writes the records with the reason for the refusal. Returns why that is not possible.
    pub(crate) async fn store(
        &self,
        records: &[ProducerRecord],
        reason: &str,
    ) -> Result<(), String> {
        let Some((topic, backlog)) = &self.topic else {
            return Err(format!(
                "a change cannot be written, and errors.tolerance is none: {reason}"
            ));
        };
        let allowed = self.access.require_publish(topic).await;
        allowed.map_err(|error| format!("cannot write a dead letter: {error}"))?;
        let mut reason = reason.to_owned();
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        for record in records {
            let mut letter = record.clone();
            letter.topic = topic.clone();
            letter.partition = None;
            let letter = letter
                .header("error", reason.clone())
                .header("topic", record.topic.to_string());
            let sent = self.send_whole(letter).await;
            sent.map_err(|error| format!("cannot write a dead letter: {}", ErrorChain(&error)))?;
            backlog.note_letter();
        }
        tracing::warn!(%topic, reason, "a change was written to the dead-letter topic");
        Ok(())
    }

    /// In one record if the topic takes that, and otherwise in parts.
    async fn send_whole(&self, mut letter: ProducerRecord) -> Result<(), ClientError> {
        let mut sent = self.send(letter.clone()).await;
        let value = letter.value.take().unwrap_or_default();
        let mut size = PART_BYTES_MAX.min(value.len().div_ceil(2));
        let part = |index: usize, size: usize| {
            let mut part = letter.clone();
            part.value = Some(value.slice(index * size..value.len().min((index + 1) * size)));
            // Parts stay together, also without a key.
            part.partition = Some(PartitionIndex::new(0));
            part.header(
                "part",
                format!("{}/{}", index + 1, value.len().div_ceil(size)),
            )
        };
        let is_refusal = |error: &ClientError| error.code().concerns_a_record();
        while size >= PART_BYTES_MIN && sent.as_ref().is_err_and(is_refusal) {
            sent = self.send(part(0, size)).await;
            if sent.is_ok() {
                for index in 1..value.len().div_ceil(size) {
                    self.send(part(index, size)).await?;
                }
            }
            size /= 2;
        }
        sent
    }

    async fn send(&self, letter: ProducerRecord) -> Result<(), ClientError> {
        match self.produce(letter.clone()).await {
            Err(error) if error.code() == ErrorCode::UnknownTopic => {
                let topic = NewTopic::new(letter.topic.clone()).partitions(1);
                let topic = topic.config("max_record_bytes", RECORD_BYTES_MAX.to_string());
                match self.access.admin().create_topic(topic).await {
                    Err(error) if error.code() != ErrorCode::TopicExists => Err(error),
                    _ => self.produce(letter).await,
                }
            }
            sent => sent,
        }
    }

    async fn produce(&self, letter: ProducerRecord) -> Result<(), ClientError> {
        self.producer.send(letter).await?.await.map(drop)
    }
}

impl RecordMark {
    pub(crate) fn of_event(event: &Event) -> Self {
        Self::new(&event.topic, &event.key, &event.value)
    }

    fn new(topic: &str, key: &Option<Bytes>, value: &Option<Bytes>) -> Self {
        let mut hasher = DefaultHasher::new();
        (topic, key, value).hash(&mut hasher);
        Self(hasher.finish())
    }
}
