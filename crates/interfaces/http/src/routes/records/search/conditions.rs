//! Which records a search selects, and how it returns them.

use bytes::Bytes;
use flotilla_codec::Part;
use flotilla_compute::{Share, is_abandoned};
use flotilla_filter::{Evaluation, Filter, KeyFormat};
use flotilla_json::{check_readable, quoted, without_spaces};
use flotilla_selection::facts;
use serde::Serialize;
use utoipa::ToSchema;

use super::SearchQuery;
use super::text::SearchedText;
use crate::problem::Problem;
use crate::routes::records::all_partitions::record_bytes;
use crate::routes::records::decoding::{DecodedRecord, names_schema};
use crate::routes::records::record::RecordBody;

/// For the key, for the value, and for all headers together.
const FIELD_BYTES_MAX: usize = 16 << 10;
const REASON_BYTES_MAX: usize = 512;

/// A record must meet all of them.
pub(super) struct Conditions {
    key: Option<SearchedKey>,
    text: Option<SearchedText>,
    filter: Option<Filter>,
}

struct SearchedKey {
    stored: String,
    /// The key as JSON without spaces, if it is JSON, and as a JSON string.
    decoded: Vec<String>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Match,
    NoMatch,
    /// With the reason.
    Undecided(String),
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FoundRecordBody {
    #[serde(flatten)]
    record: RecordBody,
    /// Of the key, the value and the headers, as they are stored.
    size_bytes: usize,
    /// Only the first 16 KiB of the key, of the value, of their JSON, and of the headers are returned.
    truncated: bool,
}

impl Conditions {
    pub(super) async fn read(query: &SearchQuery, share: &Share) -> Result<Self, Problem> {
        let filter = match query.filter.clone() {
            Some(text) => flotilla_compute::run(share, move || Filter::parse(&text))
                .await?
                .map(Some),
            None => Ok(None),
        };
        Ok(Self {
            key: query.key.as_deref().map(SearchedKey::new),
            text: query.text.as_deref().map(SearchedText::new),
            filter: filter.map_err(|error| Problem::invalid(format!("filter: {error}")))?,
        })
    }

    /// One condition that is not met decides, even if another one cannot be checked.
    pub(super) fn judge(&self, decoded: &DecodedRecord) -> Result<Verdict, Problem> {
        let mut verdict = Verdict::Match;
        if let Some(key) = &self.key {
            verdict = judge_key(key, decoded);
        }
        if let Some(text) = &self.text
            && verdict != Verdict::NoMatch
        {
            verdict = verdict.and(judge_text(text, decoded));
        }
        if let Some(filter) = &self.filter
            && verdict != Verdict::NoMatch
        {
            verdict = verdict.and(judge_filter(filter, decoded)?);
        }
        Ok(verdict)
    }
}

impl Verdict {
    fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::NoMatch, _) | (_, Self::NoMatch) => Self::NoMatch,
            (Self::Match, verdict) | (verdict, _) => verdict,
        }
    }
}

impl SearchedKey {
    fn new(key: &str) -> Self {
        let mut decoded = vec![quoted(key)];
        if check_readable(key).is_ok() {
            decoded.push(without_spaces(key));
        }
        Self {
            stored: key.to_owned(),
            decoded,
        }
    }
}

fn judge_key(key: &SearchedKey, decoded: &DecodedRecord) -> Verdict {
    let is_decoded_key = |json: &str| key.decoded.iter().any(|form| form == json);
    if decoded.record.key.as_deref() == Some(key.stored.as_bytes())
        || decoded.json(Part::Key).is_some_and(is_decoded_key)
    {
        return Verdict::Match;
    }
    unreadable(decoded, Part::Key).map_or(Verdict::NoMatch, Verdict::Undecided)
}

fn judge_text(text: &SearchedText, decoded: &DecodedRecord) -> Verdict {
    let record = &decoded.record;
    let headers = record.headers.iter().map(|header| header.value.as_deref());
    let parts = Part::ALL.map(|part| content(decoded, part));
    if parts
        .into_iter()
        .chain(headers)
        .flatten()
        .any(|field| text.is_in(field))
    {
        return Verdict::Match;
    }
    let reason = unreadable(decoded, Part::Value).or_else(|| unreadable(decoded, Part::Key));
    reason.map_or(Verdict::NoMatch, Verdict::Undecided)
}

fn judge_filter(filter: &Filter, decoded: &DecodedRecord) -> Result<Verdict, Problem> {
    let record = &decoded.record;
    let [key, value] = match Part::ALL.map(|part| decoded.json_for_filter(part).transpose()) {
        [Ok(key), Ok(value)] => [key, value],
        [Err(error), _] | [_, Err(error)] => return Ok(Verdict::Undecided(error.to_string())),
    };
    let mut facts = facts(record);
    if let Some(key) = &key {
        facts.key = Some(key.as_bytes());
        facts.key_format = KeyFormat::Json;
    }
    if let Some(value) = &value {
        facts.value = Some(value.as_bytes());
        facts.value_type = decoded.value_type();
    }
    let evaluation = filter.evaluate(&facts, is_abandoned).map_err(|error| {
        let offset = record.offset;
        let partition = record.partition;
        Problem::invalid(format!(
            "filter: too expensive for offset {offset} of partition {partition}: {error}; \
                 simplify it, or exclude that record"
        ))
    })?;
    if evaluation == Evaluation::True {
        return Ok(Verdict::Match);
    }
    if filter.reads_key()
        && let Some(reason) = unreadable(decoded, Part::Key)
    {
        return Ok(Verdict::Undecided(reason));
    }
    if filter.reads_message()
        && let Some(reason) = unreadable(decoded, Part::Value)
    {
        let is_excluded = filter.evaluate_without_message(&facts, is_abandoned) == Some(false);
        return Ok(if is_excluded {
            Verdict::NoMatch
        } else {
            Verdict::Undecided(reason)
        });
    }
    Ok(match evaluation {
        // A tombstone has none of the fields that are searched for.
        Evaluation::Undecided(_) if record.value.is_none() && filter.reads_message() => {
            Verdict::NoMatch
        }
        Evaluation::Undecided(error) => Verdict::Undecided(format!("the filter fails: {error}")),
        Evaluation::True | Evaluation::False => Verdict::NoMatch,
    })
}

/// The JSON of a decoded part, or else its bytes.
fn content(decoded: &DecodedRecord, part: Part) -> Option<&[u8]> {
    let stored = match part {
        Part::Key => &decoded.record.key,
        Part::Value => &decoded.record.value,
    };
    decoded.json(part).map(str::as_bytes).or(stored.as_deref())
}

/// Why the conditions do not see the content of a part that names a schema.
fn unreadable(decoded: &DecodedRecord, part: Part) -> Option<String> {
    match decoded.part(part) {
        Some(body) => {
            let error = body.error.as_deref()?;
            let shown = &error[..error.floor_char_boundary(REASON_BYTES_MAX)];
            Some(format!("the {part} cannot be decoded: {shown}"))
        }
        None => names_schema(&decoded.record, part)
            .then(|| format!("the {part} names a schema: search with decode=true")),
    }
}

impl FoundRecordBody {
    /// Also returns the size of what is left of the record.
    pub(super) fn new(mut decoded: DecodedRecord) -> (Self, usize) {
        let whole_json_bytes = decoded.json_bytes();
        let parts = [&mut decoded.key, &mut decoded.value].into_iter().flatten();
        for json in parts.filter_map(|part| part.json.as_mut()) {
            json.truncate(json.floor_char_boundary(FIELD_BYTES_MAX));
            json.shrink_to_fit();
        }
        let json_bytes = decoded.json_bytes();
        let record = &mut decoded.record;
        let size_bytes = record_bytes(record);
        cut(&mut record.key, FIELD_BYTES_MAX);
        cut(&mut record.value, FIELD_BYTES_MAX);
        let mut room = FIELD_BYTES_MAX;
        record.headers.retain_mut(|header| {
            let Some(left) = room.checked_sub(header.key.len()) else {
                return false;
            };
            room = left - cut(&mut header.value, left);
            true
        });
        let bytes = record_bytes(record);
        let body = Self {
            record: RecordBody::decoded(decoded),
            size_bytes,
            truncated: bytes < size_bytes || json_bytes < whole_json_bytes,
        };
        (body, bytes + json_bytes)
    }
}

/// Text is not cut inside a character. Returns the new length.
fn cut(field: &mut Option<Bytes>, bytes_max: usize) -> usize {
    let Some(bytes) = field else {
        return 0;
    };
    if bytes.len() > bytes_max {
        let end = match str::from_utf8(&bytes[..bytes_max]) {
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            _ => bytes_max,
        };
        bytes.truncate(end);
    }
    bytes.len()
}
