//! `GET /v1/topics/{topic}/records`: reads records.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::header;
use axum::response::Response;
use flotilla_client::{
    Client, ClientError, ErrorCode, FetchOptions, FetchedRecords, Offset, OffsetSpec,
    PartitionIndex, TopicName,
};
use flotilla_net::ConnectionHandle;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use utoipa::{IntoParams, ToSchema};

use super::all_partitions;
use super::all_partitions::FIRST;
use super::conditional::tagged;
use super::decoding::RecordDecoder;
use super::memory::{Room, charge_for};
use super::positions::Positions;
use super::reader;
use super::record::RecordBody;
use crate::extract::{Caller, InPath, InQuery, read_number, read_time, topic_name};
use crate::problem::Problem;
use crate::state::HttpState;

/// Maximum number of records in one response.
const FETCH_RECORDS_MAX: usize = 10_000;
const FETCH_RECORDS_DEFAULT: usize = 100;
const FETCH_WAIT_MS_MAX: u64 = 30_000;
/// How often a read without an offset begins again because its first records were deleted in the meantime.
const RESTARTS_MAX: u32 = 8;

/// The parameters of a read request.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct FetchQuery {
    /// Number of the partition. By default all partitions.
    #[param(minimum = 0)]
    partition: Option<u32>,
    /// Start position: `earliest`, `latest`, an offset, or the value `next` of a response from all partitions. An
    /// offset applies to partition 0 unless `partition` is given. By default `earliest`.
    #[param(pattern = "^([0-9]{1,20}|earliest|latest|[0-9]+-[0-9]+(\\.[0-9]+-[0-9]+)*)$")]
    offset: Option<String>,
    /// Start time (RFC 3339, or milliseconds since 1970): begins with the first record that has this timestamp or a
    /// later one. Cannot be combined with `offset`.
    time: Option<String>,
    /// Maximum number of records, from 1 to 10,000. By default 100.
    #[param(minimum = 1, maximum = 10_000)]
    limit: Option<usize>,
    /// Maximum total size of keys, values and headers in bytes, from 1 to 8,388,608. By default 1,048,576. The first
    /// record is returned even if it is larger.
    #[param(minimum = 1, maximum = 8_388_608)]
    max_bytes: Option<usize>,
    /// Time to wait for a record if there is none, in milliseconds, up to 30,000. By default 0.
    #[param(minimum = 0, maximum = 30_000)]
    wait_ms: Option<u64>,
    /// Also return the records of open and aborted transactions.
    uncommitted: Option<bool>,
    /// Add `key_decoded` and `value_decoded` to records that name a schema of the registry. The response can then have fewer
    /// records.
    decode: Option<bool>,
}

/// Records with their positions. If the topic has several partitions and all were read, `next` is the position for the
/// next request, and the other fields describe partition 0.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FetchedBody {
    topic: String,
    #[schema(minimum = 0)]
    partition: u32,
    /// Offset at which reading started.
    #[schema(minimum = 0)]
    start_offset: u64,
    /// Offset for the next request.
    #[schema(minimum = 0)]
    next_offset: u64,
    /// First offset that can be read.
    #[schema(minimum = 0)]
    log_start_offset: u64,
    /// Offset after the last record that can be read.
    #[schema(minimum = 0)]
    high_watermark: u64,
    /// Position in all partitions. Send it as `offset` in the next request.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    records: Vec<RecordBody>,
}

/// Read records.
///
/// The node does not store a position. To continue, set `offset` to `next` of the response, or to `next_offset` if
/// `next` is missing. With `wait_ms`, the request waits for a new record at the end of the topic.
#[utoipa::path(
    get,
    operation_id = "fetch",
    path = "/v1/topics/{topic}/records",
    tag = "records",
    params(
        ("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$"),
        FetchQuery,
    ),
    responses(
        (status = 200, description = "The records, possibly none", body = FetchedBody),
    ),
)]
pub(crate) async fn fetch(
    State(state): State<HttpState>,
    Caller(caller): Caller,
    InPath(topic): InPath<String>,
    InQuery(mut query): InQuery<FetchQuery>,
) -> Result<Response, Problem> {
    let topic = topic_name(&topic)?;
    let closing = state.callers.closing();
    let client = reader(&caller.client, query.uncommitted);
    let decoder = RecordDecoder::if_wanted(&caller.client, query.decode);
    let positions = query.take_positions();
    let is_of_one = query.partition.is_some() || query.offset.as_deref().is_some_and(is_offset);
    // Invalid parameters are refused before any request to the cluster.
    let mut options = query.options(topic.clone())?;
    let is_of_all =
        positions.is_some() || (!is_of_one && client.partition_count(&topic).await? > 1);
    let source = RecordSource {
        closing,
        client: &client,
        decoder: decoder.as_ref(),
        is_of_all,
    };
    // A reader that has a position must learn that it has missed records.
    if positions.is_none()
        && matches!(
            options.start,
            OffsetSpec::Earliest | OffsetSpec::Timestamp(_)
        )
    {
        let deadline = Instant::now() + options.wait;
        for _ in 0..RESTARTS_MAX {
            match respond(source, options.clone(), None).await {
                Err(problem) if problem.has_code(ErrorCode::OffsetOutOfRange) => {
                    options.wait = deadline.saturating_duration_since(Instant::now());
                }
                response => return response,
            }
        }
    }
    respond(source, options, positions).await
}

/// How the records of a request are read.
#[derive(Clone, Copy)]
struct RecordSource<'a> {
    closing: &'a CancellationToken,
    client: &'a Client,
    decoder: Option<&'a RecordDecoder>,
    /// Whether all partitions are read.
    is_of_all: bool,
}

async fn respond(
    source: RecordSource<'_>,
    options: FetchOptions,
    positions: Option<Positions>,
) -> Result<Response, Problem> {
    let RecordSource {
        closing,
        client,
        decoder,
        is_of_all,
    } = source;
    let topic = options.topic.clone();
    let partition = if is_of_all { FIRST } else { options.partition };
    let read = async |options, positions| match is_of_all {
        true => {
            let (fetched, next) =
                all_partitions::fetch(closing, client, options, positions).await?;
            Ok::<_, Problem>((fetched, Some(next)))
        }
        false => Ok((fetch_until(closing, client, options).await?, None)),
    };
    let (mut fetched, mut next) = read(options.clone(), positions).await?;
    let connection = ConnectionHandle::current();
    let lease = match Room::for_records(&fetched.records, connection.as_ref()).await {
        Room::Granted(lease) => lease,
        Room::Queued(wait) => {
            let starts = next.map(|next| next.before(&fetched.records));
            fetched.records = Vec::new();
            let lease = wait.lease().await?;
            // `latest` and times are resolved already.
            let start = if is_of_all {
                options.start
            } else {
                OffsetSpec::Offset(fetched.start)
            };
            let again = FetchOptions {
                start,
                wait: Duration::ZERO,
                ..options
            };
            (fetched, next) = read(again, starts).await?;
            Some(lease)
        }
    };
    let end = (!is_of_all).then_some(fetched.high_watermark);
    let records = record_bodies(decoder, partition, &mut fetched, &mut next).await?;
    let body = serde_json::to_vec(&FetchedBody::new(
        &topic, partition, &fetched, records, next,
    ));
    let mut body = Bytes::from(body.expect("invariant: records can be written as JSON"));
    let lease = match lease {
        None if decoder.is_some() => charge_for(body.len(), connection.as_ref()),
        lease => lease,
    };
    if let Some(mut lease) = lease {
        lease.settle(body.len());
        body = lease.attach(body);
    }
    let response = ([(header::CONTENT_TYPE, "application/json")], body);
    Ok(tagged(response, end))
}

/// Takes the records. If only a part of them is decoded, the positions are moved back to the others.
async fn record_bodies(
    decoder: Option<&RecordDecoder>,
    partition: PartitionIndex,
    fetched: &mut FetchedRecords,
    next: &mut Option<Positions>,
) -> Result<Vec<RecordBody>, Problem> {
    let records = std::mem::take(&mut fetched.records);
    let Some(decoder) = decoder else {
        return Ok(records.into_iter().map(RecordBody::from).collect());
    };
    let (decoded, rest) = decoder.decode(records).await?;
    if let Some(first) = rest.iter().find(|record| record.partition == partition) {
        fetched.next = first.offset;
    }
    *next = next.take().map(|next| next.before(&rest));
    Ok(decoded.into_iter().map(RecordBody::decoded).collect())
}

fn is_offset(text: &str) -> bool {
    read_number::<u64>(text).is_some()
}

impl FetchedBody {
    fn new(
        topic: &TopicName,
        partition: PartitionIndex,
        fetched: &FetchedRecords,
        records: Vec<RecordBody>,
        next: Option<Positions>,
    ) -> Self {
        Self {
            topic: topic.to_string(),
            partition: partition.get(),
            start_offset: fetched.start.get(),
            next_offset: fetched.next.get(),
            log_start_offset: fetched.log_start.get(),
            high_watermark: fetched.high_watermark.get(),
            next: next.map(|positions| positions.to_text()),
            records,
        }
    }
}

/// Fetches records. Waits for a first record until the timeout or until the node stops.
async fn fetch_until(
    closing: &CancellationToken,
    client: &Client,
    options: FetchOptions,
) -> Result<FetchedRecords, ClientError> {
    let at_once = FetchOptions {
        wait: Duration::ZERO,
        ..options.clone()
    };
    let fetched = client.fetch(at_once).await?;
    if !fetched.records.is_empty() || options.wait.is_zero() {
        return Ok(fetched);
    }
    let waiting = client.fetch(FetchOptions {
        start: OffsetSpec::Offset(fetched.next),
        ..options
    });
    let waited = closing.run_until_cancelled(waiting).await;
    waited.unwrap_or(Ok(fetched))
}

impl FetchQuery {
    /// Removes and returns the position in all partitions, if `offset` is one.
    fn take_positions(&mut self) -> Option<Positions> {
        let is_positions = |text: &String| self.partition.is_none() && text.contains('-');
        let positions = self.offset.as_ref().filter(|text| is_positions(text))?;
        let positions = Positions::parse(positions)?;
        self.offset = None;
        Some(positions)
    }

    pub(crate) fn options(self, topic: TopicName) -> Result<FetchOptions, Problem> {
        let start = match (self.offset, self.time) {
            (Some(_), Some(_)) => {
                return Err(Problem::invalid("offset and time cannot be combined"));
            }
            (Some(text), None) => read_offset_spec(&text)?,
            (None, Some(text)) => OffsetSpec::Timestamp(read_time(&text)?),
            (None, None) => OffsetSpec::Earliest,
        };
        let partition = self.partition.map_or(FIRST, PartitionIndex::new);
        let mut options = FetchOptions::new(topic, partition, start);
        options.records_max = self.limit.unwrap_or(FETCH_RECORDS_DEFAULT);
        if !(1..=FETCH_RECORDS_MAX).contains(&options.records_max) {
            return Err(Problem::invalid(format!(
                "limit must be a number from 1 to {FETCH_RECORDS_MAX}"
            )));
        }
        options.bytes_max = self.max_bytes.unwrap_or(options.bytes_max);
        let wait_ms = self.wait_ms.unwrap_or(0);
        if wait_ms > FETCH_WAIT_MS_MAX {
            return Err(Problem::invalid(format!(
                "wait_ms must be a number from 0 to {FETCH_WAIT_MS_MAX}"
            )));
        }
        options.wait = Duration::from_millis(wait_ms);
        Ok(options)
    }
}

/// Reads an offset, `earliest` or `latest`.
pub(crate) fn read_offset_spec(text: &str) -> Result<OffsetSpec, Problem> {
    match text {
        "earliest" => Ok(OffsetSpec::Earliest),
        "latest" => Ok(OffsetSpec::Latest),
        number => match read_number(number) {
            Some(offset) => Ok(OffsetSpec::Offset(Offset::new(offset))),
            None => Err(Problem::invalid(format!(
                "{number:?} is not an offset: expected a number, earliest or latest"
            ))),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_spec_is_a_number_earliest_or_latest() {
        let last = Offset::new(u64::MAX);
        let read = |text: &str| read_offset_spec(text).ok();
        assert_eq!(read("18446744073709551615"), Some(OffsetSpec::Offset(last)));
        assert_eq!(read("latest"), Some(OffsetSpec::Latest));
        for wrong in [
            "",
            "+1",
            "-1",
            "1.0",
            " 1",
            "18446744073709551616",
            "Latest",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
