//! `POST /publish/{topic}`: the body is the payload.

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::Response;
use flotilla_client::{ErrorCode, FetchOptions, OffsetSpec, Publication, Published, TopicName};
use flotilla_ingress::{CallerClient, Rate};
use flotilla_types::limits::RECORD_BYTES_DEFAULT;
use serde::Serialize;
use utoipa::ToSchema;

use super::conditional;
use super::encoding::{EncodeQuery, Encoding};
use super::publication::{IDEMPOTENCY_KEY, ReadPublication, read_publication};
use super::warnings::warning_headers;
use crate::body::{ReadBody, declared_length};
use crate::extract::{ConditionalCaller, InPath, InQuery, NoDelay, admit, topic_name};
use crate::problem::{Problem, ProblemCode};
use crate::state::HttpState;

/// Payloads up to this size are read without requesting the size limit of the topic.
const SMALL_BYTES_MAX: usize = 64 << 10;
/// An encoded payload begins with the id of its schema.
const SCHEMA_PREFIX_BYTES: usize = 5;

/// The payload of a record, byte for byte.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
#[allow(dead_code, reason = "it only documents the body")]
pub(crate) struct Payload(Vec<u8>);

/// The position of a published record.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PublishedBody {
    /// The message id, which was given or generated. Consumers find it in the record header `message-id`.
    id: String,
    topic: String,
    #[schema(minimum = 0)]
    partition: u32,
    #[schema(minimum = 0)]
    offset: u64,
    /// If true, a record with this message id was already stored, and the response contains its position.
    duplicate: bool,
    /// What was stored although it is probably a mistake, such as a key that is not UTF-8. Missing if there is nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    warnings: Option<Vec<String>>,
}

impl PublishedBody {
    pub(crate) fn new(id: String, topic: &TopicName, published: Published) -> Self {
        Self {
            id,
            topic: topic.to_string(),
            partition: published.partition.get(),
            offset: published.offset.get(),
            duplicate: published.duplicate,
            warnings: None,
        }
    }
}

/// Publish one record.
///
/// The body is the payload. Without `encode`, it is stored without changes and can have any media type. `Content-Type`, `traceparent`,
/// `tracestate` and the `ce-` headers of a CloudEvent become headers of the record, and so does each `Flotilla-Header-NAME`.
/// The response is sent when a majority of the replicas have the record on
/// disk. `max_record_bytes` of the topic limits the total size of payload, key and headers. A body with
/// `Content-Encoding` gzip, deflate or zstd is decompressed.
#[utoipa::path(
    post,
    operation_id = "publish",
    path = "/publish/{topic}",
    tag = "records",
    params(
        ("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$"),
        EncodeQuery,
        ("X-KB-MessageID" = Option<String>, Header, max_length = 256, description =
            "Message id. Only the first record with the same id is stored, within `deduplication_window_ms` of \
             the topic. Repeated requests get the position of the first record"),
        ("Idempotency-Key" = Option<String>, Header, max_length = 256, description =
            "A message id for one body. With another body, the request fails with 422, \
             `IDEMPOTENCY_KEY_REUSED`, as long as the first record is stored"),
        ("Flotilla-Key" = Option<String>, Header, description =
            "Key of the record. Records with the same key are stored in order"),
        ("Flotilla-Partition" = Option<u32>, Header, description =
            "Partition. By default it is selected by the key, or else by the message id, or else by the node"),
        ("If-Match" = Option<String>, Header, description =
            "Store only if the partition ends at this offset. Otherwise the request fails with 412"),
        ("Flotilla-Encoding" = Option<String>, Header, description =
            "With `percent`, the key, the message id and the names and values of `Flotilla-Header-*` are percent-encoded UTF-8. \
             Use it for text outside of ASCII"),
        ("Flotilla-Content-Type" = Option<String>, Header, description =
            "Media type of the record, for clients that cannot set `Content-Type`"),
    ),
    request_body(content = Payload, content_type = "application/octet-stream", description =
        "The payload. Any media type is accepted"),
    responses(
        (status = 200, description = "The record is stored", body = PublishedBody),
        (status = "default", description = "Error. The record is not stored, unless `definite` is false"),
    ),
)]
pub(crate) async fn publish(
    State(state): State<HttpState>,
    ConditionalCaller(caller): ConditionalCaller,
    InPath(topic): InPath<String>,
    InQuery(query): InQuery<EncodeQuery>,
    _: NoDelay,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let topic = topic_name(&topic)?;
    let expected = conditional::expected_end(&headers)?;
    let body = read_payload(&state, &caller, &topic, &headers, body).await?;
    let ReadPublication {
        id,
        publication,
        warnings,
    } = read_publication(topic.clone(), &headers, body.bytes.clone())?;
    admit(&state, &caller, Rate::Write, payload_bytes(&publication)).await?;
    let encoding = Encoding::prepare(&query, &caller.client, &topic).await?;
    let publication = encoding.apply(publication).await?;
    let payload = publication.record.value.clone().unwrap_or_default();
    let published = match expected {
        Some(expected) => conditional::append(&caller, expected, vec![publication]).await?[0],
        None => caller.publisher.publish(publication).await?,
    };
    if published.duplicate && headers.contains_key(IDEMPOTENCY_KEY) {
        refuse_other_body(&caller, &topic, &published, &payload, &encoding).await?;
    }
    let end = expected.map(|expected| expected.advance(1));
    let headers = warning_headers(warnings.iter().flatten());
    let body = PublishedBody {
        warnings,
        ..PublishedBody::new(id, &topic, published)
    };
    let response = (headers, Json(body));
    Ok(conditional::tagged(response, end))
}

/// The size of key, value and headers.
fn payload_bytes(publication: &Publication) -> usize {
    let record = &publication.record;
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter();
    let headers = headers.map(|header| header.key.len() + length(&header.value));
    length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

/// Refuses an idempotency key that was used with another body. The body is compared with the stored record, so every
/// node can detect it as long as the record exists.
async fn refuse_other_body(
    caller: &CallerClient,
    topic: &TopicName,
    published: &Published,
    body: &Bytes,
    encoding: &Encoding,
) -> Result<(), Problem> {
    let (partition, offset) = (published.partition, published.offset);
    let start = OffsetSpec::Offset(offset);
    let options = FetchOptions {
        records_max: 1,
        ..FetchOptions::new(topic.clone(), partition, start)
    };
    // The node reads the record, because the caller may not have access. The response does not contain the record.
    let fetched = match caller.node.fetch(options).await {
        Err(error) if error.code() == ErrorCode::OffsetOutOfRange => return Ok(()),
        fetched => fetched?,
    };
    // If the subject has got a new version since, the same JSON has other bytes.
    let is_other = |stored: &[u8]| {
        let is_other_version = encoding.is_on()
            && stored.get(..SCHEMA_PREFIX_BYTES) != body.get(..SCHEMA_PREFIX_BYTES);
        stored != body && !is_other_version
    };
    match fetched.records.first() {
        Some(first) if first.offset == offset && first.value.as_deref().is_none_or(is_other) => {
            let detail = format!(
                "the record at offset {offset} of partition {partition} has the same key and another body; \
                 nothing is stored: use a new key for a new body"
            );
            Err(Problem::new(ProblemCode::IdempotencyKeyReused, detail))
        }
        _ => Ok(()),
    }
}

/// Reads the payload. The size limit of the topic is requested only for payloads that can be large. The partition
/// leader refuses others that exceed the limit.
pub(crate) async fn read_payload(
    state: &HttpState,
    caller: &CallerClient,
    topic: &TopicName,
    headers: &HeaderMap,
    body: Body,
) -> Result<ReadBody, Problem> {
    let is_compressed = headers.contains_key(header::CONTENT_ENCODING);
    let is_small = declared_length(headers).is_some_and(|length| length <= SMALL_BYTES_MAX);
    let max = if is_small && !is_compressed {
        SMALL_BYTES_MAX
    } else {
        record_bytes_max(caller, topic).await?
    };
    let reason =
        format!("the limit for records of {topic} is {max} bytes (max_record_bytes of the topic)");
    state.bodies.read(headers, body, max, &reason).await
}

/// The maximum size of a record in the topic.
async fn record_bytes_max(caller: &CallerClient, topic: &TopicName) -> Result<usize, Problem> {
    let described = caller.client.admin().describe_topic(topic).await?;
    let max = described
        .config
        .get("max_record_bytes")
        .and_then(|text| text.parse().ok());
    Ok(max.unwrap_or(RECORD_BYTES_DEFAULT))
}
