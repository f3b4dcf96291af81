//! The checks of a batch that depend on who sends it, and on the releases of the nodes.

use flotilla_batch::limits::BATCH_RECORDS_MAX;
use flotilla_batch::{BatchContents, Record, TimestampType};
use flotilla_config::TopicConfig;
use flotilla_protocol::{ApiError, ErrorReason, RefusedRecord};
use flotilla_state::metadata::{FormatLevel, MetadataState};
use flotilla_types::limits::RECORD_HEADERS_MAX;
use flotilla_types::{ErrorCode, Timestamp, TopicId};

use crate::api::records::arrival::Arrival;

/// Nodes below this format level cannot read batches with more headers or records than our own clients used to send.
const LARGE_COUNTS_LEVEL: FormatLevel = FormatLevel::new(2);
/// Maximum number of records that an error names.
const NAMED_RECORDS_MAX: usize = 1_000;
/// Kafka does not check this timestamp.
const NO_TIMESTAMP: i64 = -1;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchRules {
    allows_large_counts: bool,
    /// `None` for our own clients.
    pub(crate) kafka: Option<KafkaRules>,
}

/// The settings of a topic that apply to Kafka's producers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KafkaRules {
    before_max_ms: i64,
    after_max_ms: i64,
    record_bytes_max: i64,
}

impl BatchRules {
    pub(crate) fn own(state: &MetadataState) -> Self {
        Self {
            allows_large_counts: state.format_level() >= LARGE_COUNTS_LEVEL,
            kafka: None,
        }
    }

    pub(crate) fn of(arrival: &Arrival, state: &MetadataState, topic: TopicId) -> Self {
        if !arrival.kafka_rules {
            return Self::own(state);
        }
        let settings = state.topic(topic).map(|topic| &topic.kafka_settings);
        let limit = |key: &str| -> i64 {
            let value = settings.and_then(|settings| settings.get(key));
            value
                .and_then(|value| value.parse().ok())
                .unwrap_or(i64::MAX)
        };
        let kafka = KafkaRules {
            before_max_ms: limit("kafka.message.timestamp.before.max.ms"),
            after_max_ms: limit("kafka.message.timestamp.after.max.ms"),
            record_bytes_max: limit("kafka.max.decompressed.message.bytes"),
        };
        Self {
            kafka: Some(kafka),
            ..Self::own(state)
        }
    }

    pub(crate) fn check_counts(&self, records: usize, most_headers: usize) -> Result<(), ApiError> {
        let message = if records > BATCH_RECORDS_MAX
            && !(self.allows_large_counts && self.kafka.is_some())
        {
            format!("the batch has {records} records: send at most {BATCH_RECORDS_MAX} at a time")
        } else if most_headers > RECORD_HEADERS_MAX && !self.allows_large_counts {
            format!(
                "a record has {most_headers} headers: the limit is {RECORD_HEADERS_MAX} until all nodes are upgraded"
            )
        } else {
            return Ok(());
        };
        Err(ApiError::new(ErrorCode::BatchMalformed, message))
    }
}

impl KafkaRules {
    /// Kafka limits the batch as it is sent. A larger batch is still accepted if each record is within the limit, as from our
    /// own clients.
    pub(crate) fn check_size(
        &self,
        batch_bytes: usize,
        contents: &BatchContents,
        config: &TopicConfig,
    ) -> Result<(), ApiError> {
        let (record_bytes, bytes_max) = (contents.largest_record_bytes, config.max_record_bytes);
        let message = if batch_bytes.min(record_bytes) > bytes_max as usize {
            format!(
                "the batch has {batch_bytes} bytes, but the topic's limit is {bytes_max}: increase its max.message.bytes"
            )
        } else if record_bytes as i64 > self.record_bytes_max {
            format!(
                "a record has {record_bytes} bytes, which is more than max.decompressed.message.bytes of the topic"
            )
        } else {
            return Ok(());
        };
        Err(ApiError::new(ErrorCode::BatchTooLarge, message))
    }

    /// If not, [`Self::check_records`] need not be called.
    pub(crate) fn may_refuse(
        &self,
        contents: &BatchContents,
        config: &TopicConfig,
        now: Timestamp,
    ) -> bool {
        (config.cleanup_policy.compacts() && contents.keyless_count > 0)
            || self.is_out_of_range(contents.min_timestamp, config, now)
            || self.is_out_of_range(contents.max_timestamp, config, now)
    }

    /// The error names the records, so that the client can tell them from the others of their batch.
    pub(crate) fn check_records(
        &self,
        records: &[Record],
        config: &TopicConfig,
        now: Timestamp,
    ) -> Result<(), ApiError> {
        let (mut refused, mut is_about_time) = (Vec::new(), false);
        for (position, record) in (0..).zip(records) {
            let ms = record.timestamp.as_millis();
            let message = if config.cleanup_policy.compacts() && record.key.is_none() {
                "a record has no key, but the topic is compacted: give it a key".to_owned()
            } else if ms != NO_TIMESTAMP && self.is_out_of_range(record.timestamp, config, now) {
                is_about_time = true;
                format!(
                    "the timestamp {ms} is outside of the topic's message.timestamp.before.max.ms and after.max.ms"
                )
            } else {
                continue;
            };
            refused.push(RefusedRecord { position, message });
            if refused.len() == NAMED_RECORDS_MAX {
                break;
            }
        }
        let Some(first) = refused.first() else {
            return Ok(());
        };
        let error = ApiError::new(ErrorCode::RecordInvalid, first.message.clone());
        let error = match is_about_time {
            true => error.with_reason(ErrorReason::TimestampOutOfRange),
            false => error,
        };
        Err(error.with_refused_records(refused))
    }

    fn is_out_of_range(&self, timestamp: Timestamp, config: &TopicConfig, now: Timestamp) -> bool {
        let (timestamp, now) = (timestamp.as_millis(), now.as_millis());
        config.timestamp_type == TimestampType::Create
            && (now.saturating_sub(timestamp) > self.before_max_ms
                || timestamp.saturating_sub(now) > self.after_max_ms)
    }
}
