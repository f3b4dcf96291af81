//! Decides what happens to a record whose schemas are loaded. This does no I/O.

use bytes::Bytes;
use flotilla_client::{ConsumerRecord, Decoding, Header};
use flotilla_codec::{DecodeError, FramingError, MessageType, Part, RecordPart, Schemas};
use flotilla_compute::is_abandoned;
use flotilla_filter::{Evaluation, Facts, Filter, KeyFormat, OverBudget, ValueType};
use flotilla_json::check_readable;

use crate::key_subject::KeySubject;
use crate::{Rules, facts};

const CONTENT_TYPE: &str = "content-type";
/// The Protobuf message, or the Avro record or branch, of a value that is delivered as JSON.
const MESSAGE_TYPE: &str = "flotilla-message-type";
/// The headers that describe the encoded value.
const FORMAT_HEADERS: [&str; 5] = [
    CONTENT_TYPE,
    MESSAGE_TYPE,
    "ce_datacontenttype",
    "ce-datacontenttype",
    Part::Value.header_name(),
];

#[derive(Debug)]
pub enum Decision {
    Selected {
        /// Is delivered instead of the record.
        decoded: Option<Box<ConsumerRecord>>,
        /// The key begins like an encoded one, but stays as it is.
        has_undecoded_key: bool,
    },
    Unselected,
    /// The filter has failed with this error.
    Undecided(String),
    OverBudget(OverBudget),
    /// The record is the cause, so it becomes a dead letter.
    Undecodable(PartError),
    /// The record is not the cause, so it waits.
    Held(PartError),
}

#[derive(Debug, thiserror::Error)]
#[error("the {part} cannot be decoded: {error}")]
pub struct PartError {
    part: Part,
    error: DecodeError,
}

/// The parts of a record that were decoded.
struct Json {
    key: Option<JsonPart>,
    value: Option<JsonPart>,
    /// Why the key is taken for plain data.
    key_error: Option<PartError>,
}

struct JsonPart {
    delivered: Bytes,
    /// Only if the filter reads the part.
    filtered: Option<String>,
    message_type: Option<MessageType>,
}

impl Decision {
    const AS_STORED: Self = Self::Selected {
        decoded: None,
        has_undecoded_key: false,
    };

    pub(crate) fn of(
        record: &ConsumerRecord,
        rules: &Rules,
        schemas: &Schemas,
        key_subject: &KeySubject,
    ) -> Self {
        let mut json = match (decode(record, rules, schemas, key_subject), &rules.filter) {
            (Ok(json), _) => json,
            (Err(error), Some(filter)) if rules.decoding == Decoding::None => {
                return Self::of_undecoded(record, filter, error);
            }
            (Err(error), _) => return Self::of_error(error),
        };
        let has_undecoded_key = json.key_error.is_some();
        if let Some(filter) = &rules.filter {
            let key_error = json.key_error.take();
            let facts = json.facts(record);
            match (filter.evaluate(&facts, is_abandoned), key_error) {
                (Ok(Evaluation::True), _) => {}
                // The filter may have selected the message by its decoded key.
                (Ok(_), Some(error))
                    if filter.reads_key()
                        && filter.evaluate_without_key(&facts, is_abandoned) != Some(false) =>
                {
                    return Self::of_error(error);
                }
                (other, _) => return other.into(),
            }
        }
        let is_changed =
            rules.decoding == Decoding::Body && (json.key.is_some() || json.value.is_some());
        Self::Selected {
            decoded: is_changed.then(|| Box::new(json.into_record(record))),
            has_undecoded_key,
        }
    }

    /// Without `decode`, the value can be plain data that only looks like a frame. It is delivered if the filter selects it as
    /// such, but dropped only if the filter does not need the value for that.
    fn of_undecoded(record: &ConsumerRecord, filter: &Filter, error: PartError) -> Self {
        let facts = facts(record);
        // Plain data can also have the id of another team's schema.
        let can_be_plain = error.error.is_about_record() || error.is_denied();
        let is_selected_as_plain =
            || can_be_plain && filter.evaluate(&facts, is_abandoned) == Ok(Evaluation::True);
        match filter.evaluate_without_message(&facts, is_abandoned) {
            Some(false) => Self::Unselected,
            Some(true) => Self::AS_STORED,
            None if is_selected_as_plain() => Self::AS_STORED,
            None if can_be_plain => Self::Undecodable(error),
            None => Self::Held(error),
        }
    }

    fn of_error(error: PartError) -> Self {
        if error.error.is_about_record() {
            Self::Undecodable(error)
        } else {
            Self::Held(error)
        }
    }
}

impl From<Result<Evaluation, OverBudget>> for Decision {
    /// For a record that is delivered as it is stored.
    fn from(result: Result<Evaluation, OverBudget>) -> Self {
        match result {
            Ok(Evaluation::True) => Self::AS_STORED,
            Ok(Evaluation::False) => Self::Unselected,
            Ok(Evaluation::Undecided(error)) => Self::Undecided(error),
            Err(error) => Self::OverBudget(error),
        }
    }
}

impl PartError {
    pub const fn is_denied(&self) -> bool {
        matches!(self.error, DecodeError::Denied { .. })
    }
}

impl Json {
    fn facts<'a>(&'a self, record: &'a ConsumerRecord) -> Facts<'a> {
        let mut facts = facts(record);
        if let Some(key) = &self.key {
            facts.key = Some(key.for_filter());
            facts.key_format = KeyFormat::Json;
        }
        if let Some(value) = &self.value {
            facts.value = Some(value.for_filter());
            facts.value_type = value.message_type.as_ref().map(|found| ValueType {
                name: &found.name,
                is_wrapped: found.is_wrapped,
            });
        }
        facts
    }

    /// The headers that name schemas are left out, because a deserializer would apply them to the JSON.
    fn into_record(self, original: &ConsumerRecord) -> ConsumerRecord {
        let mut record = original.clone();
        let headers = &mut record.headers;
        if let Some(key) = self.key {
            record.key = Some(key.delivered);
            headers.retain(|header| header.key != Part::Key.header_name());
        }
        if let Some(value) = self.value {
            record.value = Some(value.delivered);
            headers.retain(|header| {
                !FORMAT_HEADERS
                    .iter()
                    .any(|name| name.eq_ignore_ascii_case(&header.key))
            });
            headers.push(Header {
                key: CONTENT_TYPE.to_owned(),
                value: Some(Bytes::from_static(b"application/json")),
            });
            headers.extend(value.message_type.map(|found| Header {
                key: MESSAGE_TYPE.to_owned(),
                value: Some(found.name.into()),
            }));
        }
        record
    }
}

impl JsonPart {
    fn for_filter(&self) -> &[u8] {
        self.filtered
            .as_ref()
            .map_or(&self.delivered, String::as_bytes)
    }
}

fn decode(
    record: &ConsumerRecord,
    rules: &Rules,
    schemas: &Schemas,
    key_subject: &KeySubject,
) -> Result<Json, PartError> {
    let of_part = |part| match rules.decoded_part(record, part) {
        Some(found) => decode_part(found, rules.filter_reads(part), schemas)
            .map_err(|error| PartError { part, error }),
        None => Ok(None),
    };
    let value = of_part(Part::Value)?;
    let (key, key_error) = match of_part(Part::Key) {
        Ok(key) => (key, None),
        Err(error) => (None, Some(excuse_key(record, rules, key_subject, error)?)),
    };
    Ok(Json {
        key,
        value,
        key_error,
    })
}

/// Succeeds if a key that cannot be decoded can be plain data: a number of 8 bytes often begins like an encoded key.
fn excuse_key(
    record: &ConsumerRecord,
    rules: &Rules,
    key_subject: &KeySubject,
    failure: PartError,
) -> Result<PartError, PartError> {
    let key = RecordPart::of(record, Part::Key);
    let Some(schema) = key
        .filter(|key| key.header.is_none())
        .and_then(RecordPart::schema)
    else {
        return Err(failure);
    };
    match (&failure.error, key_subject) {
        (DecodeError::UnknownSchema { .. }, _) if !rules.filter_reads(Part::Key) => Ok(failure),
        (DecodeError::Unavailable { .. }, _) | (_, KeySubject::Present) => Err(failure),
        (_, KeySubject::Absent) => Ok(failure),
        (_, KeySubject::Unknown(error)) => Err(PartError {
            part: Part::Key,
            error: DecodeError::Unavailable {
                schema,
                error: error.clone(),
            },
        }),
    }
}

/// `None` if the part stays as it is.
fn decode_part(
    found: RecordPart<'_>,
    is_read_by_filter: bool,
    schemas: &Schemas,
) -> Result<Option<JsonPart>, DecodeError> {
    if found.schema().is_none() {
        if found.header.is_none() && is_json(found.payload) {
            return Ok(None);
        }
        found.framed()?;
        return Err(FramingError::Prefix.into());
    }
    let decoded = schemas.decode(found.payload, found.header)?;
    let filtered = is_read_by_filter.then(|| decoded.json_for_filter());
    Ok(Some(JsonPart {
        filtered: filtered.transpose()?,
        delivered: decoded.json.into(),
        message_type: decoded.message_type,
    }))
}

fn is_json(payload: &[u8]) -> bool {
    str::from_utf8(payload).is_ok_and(|text| check_readable(text).is_ok())
}
