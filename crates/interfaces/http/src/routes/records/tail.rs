//! `/v1/topics/{topic}/tail`: new records as server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use flotilla_client::internal::poll_batch;
use flotilla_client::{
    Client, ClientError, Consumer, ConsumerConfig, ConsumerRecord, ErrorCode, Offset, OffsetSpec,
    OutOfRange, PartitionIndex, StaleReads, TopicName,
};
use flotilla_ingress::{Callers, OwnedCredentials, Rate, Seat};
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, budget};
use flotilla_types::kafka_acl::CallContext;
use futures::{Stream, StreamExt, stream};
use serde::Deserialize;
use tokio::sync::OwnedSemaphorePermit;
use utoipa::IntoParams;

use super::decoding::{DecodedRecord, RecordDecoder};
use super::fetch::read_offset_spec;
use super::memory::{Room, bytes_of};
use super::positions::Positions;
use super::reachable;
use super::record::RecordBody;
use crate::extract::{Caller, InPath, InQuery, admit, topic_name};
use crate::problem::Problem;
use crate::state::HttpState;

const LAST_EVENT_ID: &str = "last-event-id";
/// Interval of comment lines without content. They prevent proxies from closing the connection as idle.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// Delay before a browser reconnects.
const RETRY: Duration = Duration::from_secs(1);
/// Prefetch limit for all partitions together. A small node has less.
const PREFETCH_BYTES: usize = 1 << 20;
const PREFETCH_DIVISOR: usize = 4_096;
const FETCH_BYTES: usize = 256 << 10;

/// Does not implement `Debug`, because it can contain a token.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct TailQuery {
    /// Number of the partition. By default all partitions.
    #[param(minimum = 0)]
    partition: Option<u32>,
    /// Start position: `latest`, `earliest`, or an offset if `partition` is given. By default `latest`.
    #[param(pattern = "^([0-9]{1,20}|earliest|latest)$")]
    from: Option<String>,
    /// Token or API key, for browsers, whose `EventSource` cannot send `Authorization` (RFC 6750, section 2.3). The
    /// node does not log it, but proxies can log URLs. Use a token that expires soon and has read access only.
    access_token: Option<String>,
    /// Add `key_decoded` and `value_decoded` to records that name a schema of the registry.
    decode: Option<bool>,
}

/// Follow a topic.
///
/// The response is a stream of server-sent events. Each `record` event contains a record and an id. After an
/// interruption, a browser reconnects with this id (`Last-Event-ID`) and continues at the same position. An `error`
/// event contains problem details and is the last event. When the node stops, the stream ends without an `error` event.
/// For a request that accepts only `text/event-stream`, such as that of `EventSource`, the response to a retryable
/// error is an empty stream. The browser then reconnects. After an error status, it would not.
#[utoipa::path(
    get,
    operation_id = "tail",
    path = "/v1/topics/{topic}/tail",
    tag = "records",
    params(
        ("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$"),
        TailQuery,
        ("Last-Event-ID" = Option<String>, Header, description = "The id of the last received event"),
    ),
    responses(
        (status = 200, description = "A stream of records", body = String, content_type = "text/event-stream"),
    ),
)]
pub(crate) async fn tail(
    State(state): State<HttpState>,
    credentials: OwnedCredentials,
    seat: Option<Extension<Seat>>,
    InPath(topic): InPath<String>,
    InQuery(query): InQuery<TailQuery>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let seat = seat.map(|Extension(seat)| seat).unwrap_or_default();
    match Tail::open(&state, credentials, &seat, &topic, query, &headers).await {
        Ok(tail) => Ok(respond(tail.events())),
        Err(problem) if is_event_source(&headers) && problem.is_retryable() => {
            let later = Event::default().retry(RETRY).comment(problem.into_json());
            Ok(respond(stream::iter([Ok(later)])))
        }
        Err(problem) => Err(problem),
    }
}

fn respond(events: impl Stream<Item = Result<Event, Infallible>> + Send + 'static) -> Response {
    let events = Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE));
    let mut response = events.into_response();
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Whether the request comes from an `EventSource`. It accepts no other media type, and does not reconnect after an
/// error status.
fn is_event_source(headers: &HeaderMap) -> bool {
    let accepted = headers.get(header::ACCEPT);
    accepted.is_some_and(|accepted| accepted == "text/event-stream")
}

struct Tail {
    client: Client,
    topic: TopicName,
    /// `None` while the tail waits for memory.
    consumer: Option<Consumer>,
    /// The rest of a batch, and its memory.
    records: (std::vec::IntoIter<ConsumerRecord>, Option<Lease>),
    connection: Option<ConnectionHandle>,
    positions: Positions,
    decoder: Option<RecordDecoder>,
    tail_caller: TailCaller,
}

/// The caller of a tail, with a permit for it.
struct TailCaller {
    callers: Callers,
    credentials: OwnedCredentials,
    _permit: OwnedSemaphorePermit,
}

impl Tail {
    async fn open(
        state: &HttpState,
        credentials: OwnedCredentials,
        seat: &Seat,
        topic: &str,
        query: TailQuery,
        headers: &HeaderMap,
    ) -> Result<Self, Problem> {
        let admission = credentials.certificate.admission().clone();
        let credentials = with_token(credentials, query.access_token.as_deref())?;
        let Caller(caller) = Caller::authenticate(state, credentials.borrowed()).await?;
        admission.admit();
        state.callers.allowance(&caller.principal).seat(seat)?;
        admit(state, &caller, Rate::Requests, 1).await?;
        let topic = topic_name(topic)?;
        let permit = state.tails.clone().try_acquire_owned().map_err(|_| {
            let detail = format!(
                "this node has {} live tails, which is the limit: try another node, or try again later",
                state.config.tails_max
            );
            Problem::of_code(ErrorCode::Overloaded, detail)
        })?;
        let positions = begin(&caller.client, &topic, &query, headers).await?;
        Ok(Self {
            client: caller.client_in(CallContext::of_other_interface(
                credentials.certificate.address(),
            )),
            topic,
            consumer: None,
            records: Default::default(),
            connection: ConnectionHandle::current(),
            positions,
            decoder: RecordDecoder::if_wanted(&caller.client, query.decode),
            tail_caller: TailCaller {
                callers: state.callers.clone(),
                credentials,
                _permit: permit,
            },
        })
    }

    fn events(self) -> impl Stream<Item = Result<Event, Infallible>> {
        // The browser stores the id without an event. It then continues at the same position if the connection breaks
        // before the first record.
        let begin = Event::default().id(self.positions.to_text()).retry(RETRY);
        stream::iter([Ok(begin)]).chain(stream::unfold(Some(self), Self::next))
    }

    /// The next event. After an error, the stream ends.
    async fn next(tail: Option<Self>) -> Option<(Result<Event, Infallible>, Option<Self>)> {
        let mut tail = tail?;
        let (event, tail) = match tail.next_record().await {
            Ok(record) => {
                let event = tail.on_record(record?);
                (event, Some(tail))
            }
            Err(problem) => {
                let event = Event::default().event("error");
                (event.json_data(problem.into_body()), None)
            }
        };
        Some((Ok(event.expect("invariant: JSON has no line break")), tail))
    }

    /// The next record. Authenticates the caller again, because its credentials can expire. `None` when the node stops.
    async fn next_record(&mut self) -> Result<Option<DecodedRecord>, Problem> {
        let closing = self.tail_caller.callers.closing().clone();
        if self.records.0.len() == 0 {
            let Some(read) = closing.run_until_cancelled(self.read_batch()).await else {
                return Ok(None);
            };
            read?;
        }
        let TailCaller {
            callers,
            credentials,
            ..
        } = &self.tail_caller;
        callers.enter(credentials.borrowed()).await?;
        // One at a time, because the memory of the batch does not cover its JSON.
        Ok(match (self.records.0.next(), &self.decoder) {
            (Some(record), Some(decoder)) => decoder.decode(vec![record]).await?.0.pop(),
            (record, _) => record.map(DecodedRecord::plain),
        })
    }

    async fn read_batch(&mut self) -> Result<(), Problem> {
        self.records = Default::default();
        let mut records = poll_batch(self.consumer()?).await?;
        let lease = match Room::for_records(&records, self.connection.as_ref()).await {
            Room::Granted(lease) => lease,
            Room::Queued(wait) => {
                drop((records, self.consumer.take()));
                let mut lease = wait.lease().await?;
                records = poll_batch(self.consumer()?).await?;
                lease.settle(bytes_of(&records));
                Some(lease)
            }
        };
        self.records = (records.into_iter(), lease);
        Ok(())
    }

    /// A new one starts after the last event.
    fn consumer(&mut self) -> Result<&mut Consumer, ClientError> {
        let consumer = match self.consumer.take() {
            Some(consumer) => consumer,
            None => {
                let prefetch_bytes = budget().buffer_bytes(PREFETCH_DIVISOR, PREFETCH_BYTES);
                let mut consumer = self.client.consumer(ConsumerConfig {
                    out_of_range: OutOfRange::Earliest,
                    prefetch_bytes,
                    fetch_bytes: FETCH_BYTES.min(prefetch_bytes),
                    ..ConsumerConfig::default()
                })?;
                for (partition, offset) in &self.positions.0 {
                    consumer.assign(&self.topic, *partition, OffsetSpec::Offset(*offset));
                }
                consumer
            }
        };
        Ok(self.consumer.insert(consumer))
    }

    fn on_record(&mut self, decoded: DecodedRecord) -> Result<Event, axum::Error> {
        let record = &decoded.record;
        let next = record.offset.advance(1);
        self.positions.0.insert(record.partition, next);
        Event::default()
            .event("record")
            .id(self.positions.to_text())
            .json_data(RecordBody::decoded(decoded))
    }
}

/// The start offsets of all partitions.
async fn begin(
    client: &Client,
    topic: &TopicName,
    query: &TailQuery,
    headers: &HeaderMap,
) -> Result<Positions, Problem> {
    let from = read_offset_spec(query.from.as_deref().unwrap_or("latest"))?;
    if matches!(from, OffsetSpec::Offset(_)) && query.partition.is_none() {
        return Err(Problem::invalid(
            "an offset applies to one partition only: give partition",
        ));
    }
    let seen = match headers.get(LAST_EVENT_ID) {
        None => Positions::default(),
        Some(id) => Positions::parse(&String::from_utf8_lossy(id.as_bytes()))
            .ok_or_else(|| Problem::invalid("Last-Event-ID is not the id of a tail event"))?,
    };
    let partitions: Vec<_> = query
        .partition
        .map(PartitionIndex::new)
        .into_iter()
        .collect();
    let mut positions = Positions::default();
    // All partitions are included, because the first event contains the positions of all.
    let (admin, end_of_log) = match from {
        // A tail may start behind an open transaction.
        OffsetSpec::Offset(_) => (client.with_uncommitted_reads().admin(), OffsetSpec::Latest),
        end => (client.admin(), end),
    };
    for listed in reachable::list_offsets(&admin, topic, &partitions, end_of_log).await? {
        let offset = match (seen.0.get(&listed.partition), from) {
            (Some(offset), _) => *offset,
            // The partition was added after that event, so it is read from the start. Deleted records are skipped.
            (None, _) if !seen.0.is_empty() && query.partition.is_none() => Offset::ZERO,
            (None, OffsetSpec::Offset(offset)) => no_later_than(offset, listed.offset?)?,
            (None, _) => listed.offset?,
        };
        positions.0.insert(listed.partition, offset);
    }
    Ok(positions)
}

/// Accepts a token from the URL like one from the header. They cannot be combined.
fn with_token(
    credentials: OwnedCredentials,
    in_address: Option<&str>,
) -> Result<OwnedCredentials, Problem> {
    match (&credentials.token, in_address) {
        (Some(_), Some(_)) => Err(Problem::invalid(
            "the Authorization header and access_token cannot be combined: send one of them",
        )),
        (_, None) => Ok(credentials),
        (None, Some(token)) => Ok(OwnedCredentials {
            token: Some(token.into()),
            ..credentials
        }),
    }
}

fn no_later_than(offset: Offset, high_watermark: Offset) -> Result<Offset, Problem> {
    if offset <= high_watermark {
        return Ok(offset);
    }
    let detail =
        format!("offset {offset} does not exist yet: the next record gets offset {high_watermark}");
    Err(match StaleReads::so_far() {
        Some(missing) => ClientError::from(missing.doubt(detail)).into(),
        None => Problem::of_code(ErrorCode::OffsetOutOfRange, detail),
    })
}
