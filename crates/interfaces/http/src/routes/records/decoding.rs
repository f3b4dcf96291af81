//! `decode=true`: keys and values that name a schema, as JSON.
//!
//! Each request reads its schemas with the rights of its caller. Requests share no cache.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use flotilla_client::internal::compute_share;
use flotilla_client::{Client, ConsumerRecord};
use flotilla_codec::{
    Decimals, DecodeError, Decoded, Decoder, Part, PayloadError, RecordPart, SchemaKey, Schemas,
};
use flotilla_compute::{Share, is_abandoned};
use flotilla_filter::ValueType;
use serde::Serialize;
use utoipa::ToSchema;

use crate::problem::Problem;

/// Records with further schemas are decoded in the next round.
const ROUND_SCHEMAS_MAX: usize = 64;
/// A round ends with the record that exceeds one of these. A few stored bytes can stand for megabytes of JSON.
const ROUND_JSON_BYTES_MAX: usize = 8 << 20;
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);

/// A key or a value that names a schema. It has either `json` or `error`.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(crate) struct DecodedBody {
    /// The content as JSON text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) json: Option<String>,
    /// The id of the schema, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<u32>,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<&'static str>,
    /// The full name of the Protobuf message, or of the Avro record or branch.
    #[serde(skip_serializing_if = "Option::is_none")]
    message_type: Option<String>,
    /// Why it cannot be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) error: Option<String>,
    /// The nearest error code, such as `UNKNOWN_SCHEMA`. With a retryable one, a later request can decode the record.
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<&'static str>,
    #[serde(skip)]
    decimals: Decimals,
    #[serde(skip)]
    is_wrapped: bool,
}

/// A record, with those of its parts that name a schema.
pub(super) struct DecodedRecord {
    pub(super) record: ConsumerRecord,
    pub(super) key: Option<DecodedBody>,
    pub(super) value: Option<DecodedBody>,
}

#[derive(Clone)]
pub(super) struct RecordDecoder {
    decoder: Decoder,
    share: Share,
}

impl RecordDecoder {
    pub(super) fn if_wanted(client: &Client, decode: Option<bool>) -> Option<Self> {
        (decode == Some(true)).then(|| Self {
            decoder: Decoder::new(client.clone()),
            share: compute_share(client),
        })
    }

    /// The schemas of the first records, and the number of these records, which is at least one if there is any.
    pub(super) async fn load(&self, records: &[ConsumerRecord]) -> (Schemas, usize) {
        let mut keys = BTreeSet::new();
        let mut count = 0;
        for record in records {
            if keys.len() >= ROUND_SCHEMAS_MAX {
                break;
            }
            keys.extend(
                Part::ALL
                    .into_iter()
                    .filter_map(|part| schema_of(record, part)),
            );
            count += 1;
        }
        (self.decoder.load(keys).await, count)
    }

    /// Decodes the first records, at least one. Also returns the others.
    pub(super) async fn decode(
        &self,
        records: Vec<ConsumerRecord>,
    ) -> Result<(Vec<DecodedRecord>, Vec<ConsumerRecord>), Problem> {
        let has_schema = |record| Part::ALL.into_iter().any(|part| names_schema(record, part));
        if !records.iter().any(has_schema) {
            return Ok((
                records.into_iter().map(DecodedRecord::plain).collect(),
                Vec::new(),
            ));
        }
        let (schemas, count) = self.load(&records).await;
        let decoding = flotilla_compute::run(&self.share, move || {
            let began = Instant::now();
            let mut records = records.into_iter();
            let mut decoded = Vec::new();
            let mut bytes = 0;
            for record in records.by_ref().take(count) {
                let record = DecodedRecord::new(record, &schemas);
                bytes += record.json_bytes();
                decoded.push(record);
                if bytes >= ROUND_JSON_BYTES_MAX
                    || began.elapsed() >= ROUND_TIMEOUT
                    || is_abandoned()
                {
                    break;
                }
            }
            (decoded, records.collect())
        });
        Ok(decoding.await?)
    }
}

impl DecodedRecord {
    /// Must not run on a thread that serves requests.
    pub(super) fn new(record: ConsumerRecord, schemas: &Schemas) -> Self {
        let [key, value] = Part::ALL.map(|part| {
            let stored = RecordPart::of(&record, part)?;
            names_schema(&record, part)
                .then(|| schemas.decode(stored.payload, stored.header).into())
        });
        Self { record, key, value }
    }

    pub(super) const fn plain(record: ConsumerRecord) -> Self {
        Self {
            record,
            key: None,
            value: None,
        }
    }

    pub(super) const fn part(&self, part: Part) -> Option<&DecodedBody> {
        match part {
            Part::Key => self.key.as_ref(),
            Part::Value => self.value.as_ref(),
        }
    }

    pub(super) fn json(&self, part: Part) -> Option<&str> {
        self.part(part)?.json.as_deref()
    }

    /// With decimals as numbers. `None` if the part is not decoded.
    pub(super) fn json_for_filter(&self, part: Part) -> Option<Result<String, PayloadError>> {
        let body = self.part(part)?;
        Some(body.decimals.json_for_filter(body.json.as_deref()?))
    }

    pub(super) fn value_type(&self) -> Option<ValueType<'_>> {
        let value = self.value.as_ref()?;
        Some(ValueType {
            name: value.message_type.as_deref()?,
            is_wrapped: value.is_wrapped,
        })
    }

    pub(super) fn json_bytes(&self) -> usize {
        Part::ALL
            .into_iter()
            .filter_map(|part| self.json(part))
            .map(str::len)
            .sum()
    }
}

impl From<Result<Decoded, DecodeError>> for DecodedBody {
    fn from(result: Result<Decoded, DecodeError>) -> Self {
        match result {
            Ok(decoded) => Self {
                json: Some(decoded.json),
                decimals: decoded.decimals,
                is_wrapped: decoded
                    .message_type
                    .as_ref()
                    .is_some_and(|found| found.is_wrapped),
                message_type: decoded.message_type.map(|found| found.name),
                schema_id: Some(decoded.id.get()),
                schema_type: Some(decoded.schema_type.as_str()),
                ..Self::default()
            },
            Err(error) => Self {
                schema_id: match &error {
                    DecodeError::InvalidPayload { id, .. } => Some(id.get()),
                    _ => None,
                },
                error: Some(error.to_string()),
                code: Some(error.code().as_str()),
                ..Self::default()
            },
        }
    }
}

/// Also true if the header that should name the schema is invalid.
pub(super) fn names_schema(record: &ConsumerRecord, part: Part) -> bool {
    RecordPart::of(record, part)
        .is_some_and(|part| part.header.is_some() || part.schema().is_some())
}

fn schema_of(record: &ConsumerRecord, part: Part) -> Option<SchemaKey> {
    RecordPart::of(record, part)?.schema()
}
