//! Decides what happens to a record whose schemas are loaded. This does no I/O.

use bytes::Bytes;
use flotilla_client::{ConsumerRecord, Decoding, Header};
use flotilla_codec::{DecodeError, FramingError, Part, Schemas};
use flotilla_compute::is_abandoned;
use flotilla_filter::{Evaluation, Facts, Filter, KeyFormat, OverBudget};
use flotilla_json::check_readable;

use super::Rules;
use crate::filtering::facts;

const CONTENT_TYPE: &str = "content-type";
/// The headers that describe the encoded value.
const FORMAT_HEADERS: [&str; 4] = [
    CONTENT_TYPE,
    "ce_datacontenttype",
    "ce-datacontenttype",
    Part::Value.header_name(),
];

#[derive(Debug)]
pub(crate) enum Decision {
    /// `decoded` is delivered instead of the record.
    Selected {
        decoded: Option<Box<ConsumerRecord>>,
    },
    /// With the error of the filter, if that is the reason.
    Unselected {
        error: Option<String>,
    },
    OverBudget(OverBudget),
    /// The record is the cause, so it becomes a dead letter.
    Undecodable(PartError),
    /// The record is not the cause, so it waits.
    Held(PartError),
}

#[derive(Debug, thiserror::Error)]
#[error("the {part} cannot be decoded: {error}")]
pub(crate) struct PartError {
    part: Part,
    error: DecodeError,
}

/// The parts of a record that were decoded.
struct Json {
    key: Option<JsonPart>,
    value: Option<JsonPart>,
}

struct JsonPart {
    delivered: Bytes,
    /// Only if the filter reads the part.
    filtered: Option<String>,
}

impl Decision {
    pub(super) fn of(record: &ConsumerRecord, rules: &Rules, schemas: &Schemas) -> Self {
        let json = match (decode(record, rules, schemas), &rules.filter) {
            (Ok(json), _) => json,
            (Err(error), Some(filter)) if rules.decoding == Decoding::None => {
                return Self::of_undecoded(record, filter, error);
            }
            (Err(error), _) => return Self::of_error(error),
        };
        if let Some(filter) = &rules.filter {
            match json.evaluate(record, filter) {
                Ok(Evaluation::True) => {}
                Ok(Evaluation::False) => return Self::Unselected { error: None },
                Ok(Evaluation::Error(error)) => return Self::Unselected { error: Some(error) },
                Err(error) => return Self::OverBudget(error),
            }
        }
        let is_changed =
            rules.decoding == Decoding::Body && (json.key.is_some() || json.value.is_some());
        let decoded = is_changed.then(|| Box::new(json.into_record(record)));
        Self::Selected { decoded }
    }

    /// Without `decode`, the value can be plain data that only looks like a frame. It is delivered if the filter selects it as
    /// such, but dropped only if the filter does not need the value for that.
    fn of_undecoded(record: &ConsumerRecord, filter: &Filter, error: PartError) -> Self {
        let facts = facts(record);
        // Plain data can also have the id of another team's schema.
        let can_be_plain = error.error.is_about_record() || error.is_denied();
        let is_selected_as_plain =
            || can_be_plain && filter.evaluate_until(&facts, is_abandoned) == Ok(true);
        match filter.evaluate_without_message(&facts, is_abandoned) {
            Some(false) => Self::Unselected { error: None },
            Some(true) => Self::Selected { decoded: None },
            None if is_selected_as_plain() => Self::Selected { decoded: None },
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

impl PartError {
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self.error, DecodeError::Denied { .. })
    }
}

impl Json {
    fn evaluate(&self, record: &ConsumerRecord, filter: &Filter) -> Result<Evaluation, OverBudget> {
        let original = facts(record);
        let facts = Facts {
            key: self.key.as_ref().map(JsonPart::for_filter).or(original.key),
            value: self
                .value
                .as_ref()
                .map(JsonPart::for_filter)
                .or(original.value),
            ..original
        };
        let key = if self.key.is_some() {
            KeyFormat::Json
        } else {
            KeyFormat::Text
        };
        filter.explain(&facts, key, is_abandoned)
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

fn decode(record: &ConsumerRecord, rules: &Rules, schemas: &Schemas) -> Result<Json, PartError> {
    let of_part =
        |part| decode_part(record, part, rules, schemas).map_err(|error| PartError { part, error });
    Ok(Json {
        value: of_part(Part::Value)?,
        key: of_part(Part::Key)?,
    })
}

/// `None` if the part stays as it is.
fn decode_part(
    record: &ConsumerRecord,
    part: Part,
    rules: &Rules,
    schemas: &Schemas,
) -> Result<Option<JsonPart>, DecodeError> {
    let Some(found) = rules.decoded_part(record, part) else {
        return Ok(None);
    };
    if found.schema().is_none() {
        if found.header.is_none() && is_json(found.payload) {
            return Ok(None);
        }
        found.framed()?;
        return Err(FramingError::Prefix.into());
    }
    match schemas.decode(found.payload, found.header) {
        Ok(decoded) => {
            let filtered = rules.filter_reads(part).then(|| decoded.json_for_filter());
            Ok(Some(JsonPart {
                filtered: filtered.transpose()?,
                delivered: decoded.json.into(),
            }))
        }
        // A binary key can look like a frame.
        Err(DecodeError::UnknownSchema { .. })
            if part == Part::Key && found.header.is_none() && !rules.filter_reads(part) =>
        {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

fn is_json(payload: &[u8]) -> bool {
    str::from_utf8(payload).is_ok_and(|text| check_readable(text).is_ok())
}
