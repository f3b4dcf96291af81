//! `POST /v1/topics/{topic}/records`: publishes many records, with a result for each.

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use flotilla_client::{Offset, TopicName};
use flotilla_ingress::{CallerClient, Rate, Submitted};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::conditional;
use super::encoding::{EncodeQuery, Encoding};
use super::publish::PublishedBody;
use super::record::NewRecord;
use super::warnings::SecondsWarning;
use crate::extract::{
    AtMost, ConditionalCaller, InPath, InQuery, NoDelay, admit, media_type, read_object, topic_name,
};
use crate::problem::{Problem, ProblemBody, ProblemCode};
use crate::state::HttpState;

const JSON: &str = "application/json";
const NDJSON: &str = "application/x-ndjson";
/// Maximum number of records in one request.
pub(crate) const RECORDS_MAX: usize = 10_000;

/// The result of one record.
#[derive(Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub(crate) enum OutcomeBody {
    Published(PublishedBody),
    Problem(ProblemBody),
}

/// The results of all records, in the order of the request.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct OutcomesBody {
    /// Number of stored records.
    published: usize,
    outcomes: Vec<OutcomeBody>,
}

/// Publish many records.
///
/// The body is a JSON array of records, or one record per line (NDJSON, `application/x-ndjson`), with at most 10,000
/// records. The response of a read request and the output of `flotilla consume -o json` are also accepted.
/// The response contains a result for each record, in the
/// order and format of the request. The status is 200 if all records are stored, and 207 if some are not. Records for
/// the same partition are stored in the order of the request.
#[utoipa::path(
    post,
    operation_id = "publish_many",
    path = "/v1/topics/{topic}/records",
    tag = "records",
    params(
        ("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$"),
        EncodeQuery,
        ("If-Match" = Option<String>, Header, description =
            "Store only if the partition ends at this offset. Otherwise the request fails with 412"),
    ),
    request_body(content(
        (Vec<NewRecord> = "application/json"),
        (String = "application/x-ndjson"),
    )),
    responses(
        (status = 200, description = "All records are stored", content(
            (OutcomesBody = "application/json"),
            (String = "application/x-ndjson"),
        )),
        (status = 207, description = "Some records are not stored", content(
            (OutcomesBody = "application/json"),
            (String = "application/x-ndjson"),
        )),
        (status = "default", description = "Error. No record is stored"),
    ),
)]
pub(crate) async fn publish_many(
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
    let is_ndjson = match media_type(&headers).as_deref() {
        None | Some(JSON) => false,
        Some(NDJSON | "application/jsonl") => true,
        Some(_) => {
            let detail = format!("supported media types: {JSON} and {NDJSON}");
            return Err(Problem::new(ProblemCode::UnsupportedMediaType, detail));
        }
    };
    let (max, reason) = (
        state.config.body_bytes_max,
        "http.body_bytes_max of the node",
    );
    let body = state.bodies.read(&headers, body, max, reason).await?;
    let records = if is_ndjson {
        split_lines(&body.bytes)?
    } else {
        split_array(&body.bytes)?
    };
    admit(&state, &caller, Rate::Write, body.bytes.len()).await?;
    let encoding = Encoding::prepare(&query, &caller.client, &topic).await?;
    let mut warning = SecondsWarning::default();
    if let Some(expected) = expected {
        let outcomes =
            append_at(&caller, &topic, expected, records, &encoding, &mut warning).await?;
        let end = expected.advance(outcomes.len() as u64);
        let response = (warning.into_headers(), respond(outcomes, is_ndjson));
        return Ok(conditional::tagged(response, Some(end)));
    }
    let outcomes = publish_in_order(&caller, &topic, records, &encoding, &mut warning).await;
    Ok((warning.into_headers(), respond(outcomes, is_ndjson)).into_response())
}

/// The response of a read request.
#[derive(Deserialize)]
struct FetchedRecordsOf<'a> {
    #[serde(borrow)]
    records: AtMost<&'a RawValue, RECORDS_MAX>,
}

/// The field that shows that an object is a record that was read.
#[derive(Deserialize)]
struct WithOffset {
    #[serde(rename = "offset")]
    _offset: IgnoredAny,
}

/// Splits an array, the response of a read request, or the output of `consume` into the JSON texts of its records.
pub(crate) fn split_array(body: &[u8]) -> Result<Vec<&[u8]>, Problem> {
    let values = || serde_json::Deserializer::from_slice(body);
    let records = match body.trim_ascii_start().first() {
        Some(b'{') if WithOffset::deserialize(&mut values()).is_ok() => {
            // `curl -d` removes the line ends between the records.
            let records = values().into_iter::<&RawValue>().take(RECORDS_MAX + 1);
            records.collect::<Result<_, _>>().map(AtMost)
        }
        Some(b'{') => serde_json::from_slice(body).map(|read: FetchedRecordsOf<'_>| read.records),
        _ => serde_json::from_slice(body),
    };
    let AtMost::<&RawValue, RECORDS_MAX>(records) = records.map_err(|error| {
        let reason = flotilla_json::with_cause(body, &error);
        Problem::invalid(format!("body: {reason}; expected an array of records, or one record per line with Content-Type: {NDJSON}"))
    })?;
    let records = records.into_iter().map(|text| text.get().as_bytes());
    check_count(records.collect())
}

/// Splits NDJSON into the JSON texts of its records.
pub(crate) fn split_lines(body: &[u8]) -> Result<Vec<&[u8]>, Problem> {
    let lines = body
        .split(|byte| *byte == b'\n')
        .filter(|line| !line.trim_ascii().is_empty());
    // One record above the limit is sufficient to detect that there are too many.
    check_count(lines.take(RECORDS_MAX + 1).collect())
}

fn check_count(records: Vec<&[u8]>) -> Result<Vec<&[u8]>, Problem> {
    match records.len() {
        1..=RECORDS_MAX => Ok(records),
        0 => Err(Problem::invalid(format!(
            "expected 1 to {RECORDS_MAX} records, but the request has none"
        ))),
        _ => Err(Problem::invalid(format!(
            "expected 1 to {RECORDS_MAX} records, but the request has more"
        ))),
    }
}

pub(crate) fn read_record(text: &[u8]) -> Result<NewRecord, Problem> {
    read_object("record", text)
}

async fn publish_in_order(
    caller: &CallerClient,
    topic: &TopicName,
    records: Vec<&[u8]>,
    encoding: &Encoding,
    warning: &mut SecondsWarning,
) -> Vec<OutcomeBody> {
    let mut submitted = Vec::with_capacity(records.len());
    // Records are parsed one at a time, because a parsed record needs more memory than its text.
    for record in records {
        submitted.push(submit(caller, topic, record, encoding, warning).await);
    }
    let mut outcomes = Vec::with_capacity(submitted.len());
    for one in submitted {
        outcomes.push(match one {
            Ok((id, submitted)) => match submitted.outcome().await {
                Ok(published) => OutcomeBody::Published(PublishedBody::new(id, topic, published)),
                Err(error) => OutcomeBody::Problem(Problem::from(error).into_body()),
            },
            Err(problem) => OutcomeBody::Problem(problem.into_body()),
        });
    }
    outcomes
}

async fn append_at(
    caller: &CallerClient,
    topic: &TopicName,
    expected: Offset,
    records: Vec<&[u8]>,
    encoding: &Encoding,
    warning: &mut SecondsWarning,
) -> Result<Vec<OutcomeBody>, Problem> {
    let (mut ids, mut publications) = (Vec::new(), Vec::new());
    for record in records {
        let (id, publication) = read_record(record)?.into_publication(topic.clone())?;
        warning.note(publication.record.timestamp);
        ids.push(id);
        publications.push(encoding.apply(publication).await?);
    }
    let published = conditional::append(caller, expected, publications).await?;
    let bodies = ids.into_iter().zip(published);
    let bodies = bodies.map(|(id, published)| PublishedBody::new(id, topic, published));
    Ok(bodies.map(OutcomeBody::Published).collect())
}

async fn submit(
    caller: &CallerClient,
    topic: &TopicName,
    record: &[u8],
    encoding: &Encoding,
    warning: &mut SecondsWarning,
) -> Result<(String, Submitted), Problem> {
    let (id, publication) = read_record(record)?.into_publication(topic.clone())?;
    warning.note(publication.record.timestamp);
    let publication = encoding.apply(publication).await?;
    Ok((id, caller.publisher.submit(publication).await?))
}

fn respond(outcomes: Vec<OutcomeBody>, is_ndjson: bool) -> Response {
    let is_published = |outcome: &&OutcomeBody| matches!(outcome, OutcomeBody::Published(_));
    let published = outcomes.iter().filter(is_published).count();
    let status = if published == outcomes.len() {
        StatusCode::OK
    } else {
        StatusCode::MULTI_STATUS
    };
    if !is_ndjson {
        let body = OutcomesBody {
            published,
            outcomes,
        };
        return (status, Json(body)).into_response();
    }
    let mut lines = Vec::new();
    for outcome in &outcomes {
        serde_json::to_writer(&mut lines, outcome).expect("invariant: an outcome is JSON");
        lines.push(b'\n');
    }
    let mut response = (status, lines).into_response();
    let kind = HeaderValue::from_static(NDJSON);
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_count_is_validated() {
        let array = |count| format!("[{}]", vec!["0"; count].join(","));
        let count =
            |records: Result<Vec<&[u8]>, Problem>| records.ok().map(|records| records.len());
        for (records, expected) in [
            (0, None),
            (1, Some(1)),
            (10_000, Some(10_000)),
            (10_001, None),
        ] {
            assert_eq!(count(split_array(array(records).as_bytes())), expected);
            assert_eq!(
                count(split_lines("0 \n \n".repeat(records).as_bytes())),
                expected
            );
        }
    }
}
