//! A record from the headers and the body of a request.
//!
//! HTTP does not say how a header encodes text. curl and Go send UTF-8, `fetch` and Python send Latin-1, and some clients refuse
//! anything outside of ASCII. Values are therefore stored as the bytes that arrive, unless the request says that they are
//! percent-encoded.

use axum::body::Bytes;
use axum::http::{HeaderMap, HeaderName, header};
use flotilla_client::{MESSAGE_ID_HEADER, PartitionIndex, ProducerRecord, Publication, TopicName};
use flotilla_types::MessageId;
use percent_encoding::percent_decode;

use super::record::new_message_id;
use crate::extract::read_number;
use crate::problem::Problem;

pub(crate) const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
const X_KB_MESSAGE_ID: HeaderName = HeaderName::from_static("x-kb-messageid");
const KEY: HeaderName = HeaderName::from_static("flotilla-key");
const PARTITION: HeaderName = HeaderName::from_static("flotilla-partition");
const ENCODING: HeaderName = HeaderName::from_static("flotilla-encoding");
/// Replaces `Content-Type`, which generated clients do not let their callers choose.
const CONTENT_TYPE: HeaderName = HeaderName::from_static("flotilla-content-type");
/// Prefix of request headers that become record headers. The rest of the name is the key.
const RECORD_HEADER: &str = "flotilla-header-";
/// Prefix of the attributes of a CloudEvent in the binary mode. They become record headers with the same name.
const EVENT_ATTRIBUTE: &str = "ce-";
/// Request headers that become record headers with the same name.
const KEPT: [HeaderName; 2] = [
    HeaderName::from_static("traceparent"),
    HeaderName::from_static("tracestate"),
];
const HOW_TO_ENCODE: &str =
    "percent-encode its UTF-8 bytes, and add the header Flotilla-Encoding: percent";

pub(crate) struct ReadPublication {
    /// The message id, which was given or generated.
    pub(crate) id: String,
    pub(crate) publication: Publication,
    /// What is stored although the sender has probably meant something else. `None` if there is nothing.
    pub(crate) warnings: Option<Vec<String>>,
}

/// How the key, the message id and the headers of the record are written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Bytes,
    Percent,
}

pub(crate) fn read_publication(
    topic: TopicName,
    headers: &HeaderMap,
    payload: Bytes,
) -> Result<ReadPublication, Problem> {
    let encoding = Encoding::of(headers)?;
    let warnings = warnings(headers, &payload);
    let mut record = ProducerRecord::new(topic, payload);
    record.partition = partition(headers)?;
    let key = headers
        .get(KEY)
        .map(|key| encoding.decode(&KEY, key.as_bytes()));
    record.key = key.transpose()?.map(Bytes::from);
    let given = message_id(headers, encoding)?;
    let id = given.clone().unwrap_or_else(new_message_id);
    record = record.header(MESSAGE_ID_HEADER, id.clone().into_bytes());
    let type_header = type_header(headers);
    for (name, value) in headers {
        let is_attribute = name.as_str().starts_with(EVENT_ATTRIBUTE);
        if is_attribute && headers.get_all(name).iter().any(|other| other != value) {
            let detail =
                format!("{name} is given with different values: an attribute of an event has one");
            return Err(Problem::invalid(detail));
        }
        if name == type_header {
            record = record.header(header::CONTENT_TYPE.as_str(), value.as_bytes().to_vec());
        } else if is_attribute || KEPT.contains(name) {
            record = record.header(name.as_str(), value.as_bytes().to_vec());
        } else if let Some(key) = name.as_str().strip_prefix(RECORD_HEADER) {
            let key = String::from_utf8(encoding.decode(name, key.as_bytes())?);
            let key = key.map_err(|_| {
                Problem::invalid(format!("the name {name} is not percent-encoded UTF-8"))
            })?;
            record = record.header(key, encoding.decode(name, value.as_bytes())?);
        }
    }
    let mut publication = Publication::new(record);
    publication.message_id = given;
    Ok(ReadPublication {
        id,
        publication,
        warnings: (!warnings.is_empty()).then_some(warnings),
    })
}

impl Encoding {
    fn of(headers: &HeaderMap) -> Result<Self, Problem> {
        match headers.get(ENCODING) {
            None => Ok(Self::Bytes),
            Some(value) if value.as_bytes().eq_ignore_ascii_case(b"percent") => Ok(Self::Percent),
            Some(_) => Err(Problem::invalid("Flotilla-Encoding can only be percent")),
        }
    }

    fn decode(self, name: &HeaderName, value: &[u8]) -> Result<Vec<u8>, Problem> {
        if self == Self::Bytes {
            return Ok(value.to_vec());
        }
        let starts_with_hex = |part: &[u8]| matches!(part, [high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit());
        let mut escapes = value.split(|byte| *byte == b'%').skip(1);
        if !value.is_ascii() || !escapes.all(starts_with_hex) {
            return Err(Problem::invalid(format!(
                "{name} is not percent-encoded, although Flotilla-Encoding says so"
            )));
        }
        // Encoders for forms mean a space by it, and others a plus sign.
        if value.contains(&b'+') {
            return Err(Problem::invalid(format!(
                "+ in {name} is ambiguous: write %20 for a space, and %2B for a plus sign"
            )));
        }
        Ok(percent_decode(value).collect())
    }
}

/// The header that has the media type of the record.
fn type_header(headers: &HeaderMap) -> HeaderName {
    if headers.contains_key(CONTENT_TYPE) {
        CONTENT_TYPE
    } else {
        header::CONTENT_TYPE
    }
}

fn warnings(headers: &HeaderMap, payload: &[u8]) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, value) in headers {
        let has_prefix = |prefix| name.as_str().starts_with(prefix);
        let is_stored = name == KEY || has_prefix(RECORD_HEADER) || has_prefix(EVENT_ATTRIBUTE);
        if is_stored && str::from_utf8(value.as_bytes()).is_err() {
            warnings.push(format!(
                "{name} is not UTF-8, so it differs from the same text of other clients: {HOW_TO_ENCODE}"
            ));
        }
    }
    let media_type = headers.get(type_header(headers));
    let is_json = media_type.is_some_and(|kind| kind.as_bytes().starts_with(b"application/json"));
    if is_json && is_serialised_twice(payload) {
        warnings.push(
            "the body is a JSON string that contains JSON: if your client serialises the body, give it an object instead of text"
                .to_owned(),
        );
    }
    warnings
}

fn is_serialised_twice(payload: &[u8]) -> bool {
    matches!(payload, [b'"', b'{' | b'[', ..])
        && serde_json::from_slice::<String>(payload)
            .is_ok_and(|inner| flotilla_json::check_readable(&inner).is_ok())
}

fn partition(headers: &HeaderMap) -> Result<Option<PartitionIndex>, Problem> {
    let Some(value) = headers.get(PARTITION) else {
        return Ok(None);
    };
    let number = value.to_str().ok().and_then(read_number);
    let number = number.ok_or_else(|| {
        Problem::invalid("Flotilla-Partition must be the number of a partition, from 0")
    })?;
    Ok(Some(PartitionIndex::new(number)))
}

/// The given message id. If both headers are given, they must be equal.
fn message_id(headers: &HeaderMap, encoding: Encoding) -> Result<Option<String>, Problem> {
    let read = |name: &HeaderName| match headers.get(name) {
        None => Ok(None),
        Some(value) => read_message_id(name, &encoding.decode(name, value.as_bytes())?).map(Some),
    };
    match (read(&X_KB_MESSAGE_ID)?, read(&IDEMPOTENCY_KEY)?) {
        (Some(one), Some(other)) if one != other => Err(Problem::invalid(
            "X-KB-MessageID and Idempotency-Key differ: send one of them",
        )),
        (one, other) => Ok(one.or(other)),
    }
}

/// Reads a message id. An `Idempotency-Key` can be in quotation marks (RFC 9651, section 3.3.3).
fn read_message_id(name: &HeaderName, value: &[u8]) -> Result<String, Problem> {
    let text = str::from_utf8(value)
        .map_err(|_| Problem::invalid(format!("{name} is not UTF-8: {HOW_TO_ENCODE}")))?;
    let unquoted = text
        .strip_prefix('"')
        .and_then(|text| text.strip_suffix('"'));
    let id = unquoted.unwrap_or(text);
    MessageId::check(id).map_err(|error| Problem::invalid(format!("{name}: {error}")))?;
    Ok(id.to_owned())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn read(
        fields: &[(&'static str, &[u8])],
        payload: &'static str,
    ) -> Result<ReadPublication, Problem> {
        let fields = fields.iter().map(|(name, value)| {
            (
                HeaderName::from_static(name),
                HeaderValue::from_bytes(value).unwrap(),
            )
        });
        read_publication(
            TopicName::parse("t").unwrap(),
            &fields.collect(),
            payload.into(),
        )
    }

    fn values<'a>(read: &'a ReadPublication, key: &str) -> Vec<&'a [u8]> {
        let headers = read.publication.record.headers.iter();
        let named = headers.filter(|header| header.key == key);
        named
            .map(|header| header.value.as_deref().unwrap())
            .collect()
    }

    #[test]
    fn percent_encoding_covers_key_id_and_headers() {
        let fields: [(_, &[u8]); 5] = [
            ("flotilla-encoding", b"percent"),
            ("flotilla-key", b"%20Zo%C3%AB%2B"),
            ("idempotency-key", b"%C3%A4"),
            ("flotilla-header-%43it%c3%a9", b"K%c3%b6ln"),
            ("ce-source", b"a%20b"),
        ];
        let read = read(&fields, "").unwrap();
        assert_eq!(
            read.publication.record.key.as_deref(),
            Some(" Zoë+".as_bytes())
        );
        assert_eq!(read.id, "ä");
        assert_eq!(values(&read, "Cité"), ["Köln".as_bytes()]);
        assert_eq!(values(&read, "ce-source"), [b"a%20b"]);
        assert_eq!(read.warnings, None);
    }

    #[test]
    fn doubtful_percent_encoding_is_refused() {
        for key in ["100%", "%zz", "%4", "a+b", "Zoë"] {
            let fields = [
                ("flotilla-encoding", &b"percent"[..]),
                ("flotilla-key", key.as_bytes()),
            ];
            assert!(read(&fields, "").is_err(), "{key}");
        }
        assert!(read(&[("flotilla-encoding", b"base64")], "").is_err());
    }

    #[test]
    fn other_keys_keep_their_bytes_with_a_warning_unless_they_are_utf_8() {
        for (key, warns) in [
            (&b"Zo\xeb"[..], true),
            ("Zoë".as_bytes(), false),
            (b"a%20b+", false),
        ] {
            let read = read(&[("flotilla-key", key)], "").unwrap();
            assert_eq!(read.publication.record.key.as_deref(), Some(key));
            assert_eq!(read.warnings.is_some(), warns);
        }
    }

    #[test]
    fn own_header_replaces_the_content_type() {
        let fields: [(_, &[u8]); 2] = [
            ("content-type", b"application/octet-stream"),
            ("flotilla-content-type", b"application/json"),
        ];
        let read = read(&fields, "{}").unwrap();
        assert_eq!(values(&read, "content-type"), [b"application/json"]);
    }

    #[test]
    fn json_in_a_json_string_gets_a_warning() {
        for (payload, warns) in [
            (r#""{\"a\":1}""#, true),
            (r#""[draft] title""#, false),
            ("{}", false),
        ] {
            let read = read(&[("content-type", b"application/json")], payload).unwrap();
            assert_eq!(read.warnings.is_some(), warns, "{payload}");
        }
    }
}
