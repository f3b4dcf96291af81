//! `GET /v1/topics/{topic}/search`: the records of a topic that match conditions, in the order of time.
//!
//! There is no index, so the partitions are read. A request does a limited amount of work and returns its position, so that the
//! client can show progress, and the node keeps no state.

mod conditions;
mod merge;
mod scan;
mod selector;
mod text;
mod undecided;

use axum::Json;
use axum::extract::State;
use flotilla_client::internal::compute_share;
use flotilla_client::{Admin, Offset, OffsetSpec, PartitionIndex, Timestamp, TopicName};
use flotilla_net::memory::with_priority;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use self::conditions::{Conditions, FoundRecordBody};
use self::scan::{Order, Scan, Source};
use self::selector::Selector;
use self::undecided::UndecidedBody;
use super::decoding::RecordDecoder;
use super::positions::Positions;
use super::{reachable, reader};
use crate::extract::{Caller, InPath, InQuery, read_time, topic_name};
use crate::problem::Problem;
use crate::state::HttpState;

const RECORDS_MAX: usize = 1_000;
const RECORDS_DEFAULT: usize = 50;

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct SearchQuery {
    /// Which records come first. By default `newest`.
    #[serde(default)]
    #[param(inline)]
    order: Order,
    /// Number of the partition. By default all partitions.
    #[param(minimum = 0)]
    partition: Option<u32>,
    /// Start with the record at this offset. Requires `partition`.
    #[param(minimum = 0)]
    offset: Option<u64>,
    /// Start at this time: RFC 3339, or milliseconds since 1970.
    time: Option<String>,
    /// Continue a search: `next` of its last response. `offset` and `time` are ignored then.
    next: Option<String>,
    /// Only records with this key.
    key: Option<String>,
    /// Only records with this text in their key, their value or the value of a header, also if JSON has escaped it. Case
    /// matters.
    text: Option<String>,
    /// Only records for which this CEL expression is true, as in the filter of a subscription.
    filter: Option<String>,
    /// Maximum number of records, from 1 to 1,000. By default 50.
    #[param(minimum = 1, maximum = 1_000)]
    limit: Option<usize>,
    /// Also return the records of open and aborted transactions.
    uncommitted: Option<bool>,
    /// Add `key_decoded` and `value_decoded` to records that name a schema of the registry. `key`, `text` and `filter` then
    /// see the decoded JSON.
    decode: Option<bool>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SearchBody {
    /// Can be empty although later requests find some.
    records: Vec<FoundRecordBody>,
    /// Number of offsets that this request has searched.
    scanned: u64,
    /// Number of offsets that are left.
    remaining: u64,
    /// Null if the search is complete.
    next: Option<String>,
    /// Missing if there are no such records.
    #[serde(skip_serializing_if = "Option::is_none")]
    undecided: Option<UndecidedBody>,
}

/// Search a topic.
///
/// A request searches for about half a second. Repeat it with `next` until you have enough records or `next` is null.
#[utoipa::path(
    get,
    operation_id = "search",
    path = "/v1/topics/{topic}/search",
    tag = "records",
    params(
        ("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$"),
        SearchQuery,
    ),
    responses(
        (status = 200, description = "The records that were found, possibly none", body = SearchBody),
    ),
)]
pub(crate) async fn search(
    State(state): State<HttpState>,
    Caller(caller): Caller,
    InPath(topic): InPath<String>,
    InQuery(query): InQuery<SearchQuery>,
) -> Result<Json<SearchBody>, Problem> {
    let limit = query.limit.unwrap_or(RECORDS_DEFAULT);
    if !(1..=RECORDS_MAX).contains(&limit) {
        let detail = format!("limit must be a number from 1 to {RECORDS_MAX}");
        return Err(Problem::invalid(detail));
    }
    let (topic, share) = (topic_name(&topic)?, compute_share(&caller.client));
    let conditions = Conditions::read(&query, &share).await?;
    let client = reader(&caller.client, query.uncommitted);
    let mut scans = query.scans(&client.admin(), &topic).await?;
    let remaining = |scans: &[Scan]| scans.iter().map(Scan::remaining).sum::<u64>();
    let before = remaining(&scans);
    let place = state.searches.take(&share).await;
    let decoder = RecordDecoder::if_wanted(&caller.client, query.decode);
    let source = Source {
        client,
        topic,
        selector: Selector::new(conditions, decoder, place, share),
        limit,
    };
    // A search reads many times, and others wait for its place meanwhile.
    let records = with_priority(Box::pin(merge::find(&source, &mut scans))).await?;
    let positions = scans.iter().map(|scan| (scan.partition, scan.position()));
    let remaining = remaining(&scans);
    let mut undecided = UndecidedBody::default();
    for scan in &scans {
        scan.report_undecided(&mut undecided);
    }
    Ok(Json(SearchBody {
        undecided: (!undecided.is_empty()).then_some(undecided),
        records,
        scanned: before - remaining,
        remaining,
        next: (remaining > 0).then(|| Positions(positions.collect()).to_text()),
    }))
}

impl SearchQuery {
    /// What is left to search in each partition.
    async fn scans(&self, admin: &Admin, topic: &TopicName) -> Result<Vec<Scan>, Problem> {
        let partitions = Vec::from_iter(self.partition.map(PartitionIndex::new));
        let list = async |spec| {
            let listed = reachable::list_offsets(admin, topic, &partitions, spec).await?;
            let listed = listed
                .into_iter()
                .map(|one| Ok((one.partition, one.offset?)));
            listed.collect::<Result<_, Problem>>().map(Positions)
        };
        // A position lies between two records.
        let after = u64::from(self.order == Order::Newest);
        let positions = match (&self.next, self.offset, &self.time) {
            (Some(next), ..) => Some(Positions::parse(next).ok_or_else(|| {
                Problem::invalid("next must be the value that the last response has")
            })?),
            (None, Some(_), Some(_)) => {
                return Err(Problem::invalid("offset and time cannot be combined"));
            }
            (None, Some(offset), None) => {
                let partition = partitions
                    .first()
                    .ok_or_else(|| Problem::invalid("offset requires partition"))?;
                Some(Positions(
                    [(*partition, Offset::new(offset.saturating_add(after)))].into(),
                ))
            }
            (None, None, Some(time)) => {
                let time = read_time(time)?.as_millis().saturating_add_unsigned(after);
                Some(list(OffsetSpec::Timestamp(Timestamp::from_millis(time))).await?)
            }
            (None, None, None) => None,
        };
        let (starts, ends) =
            tokio::try_join!(list(OffsetSpec::Earliest), list(OffsetSpec::Latest))?;
        let scans = starts.0.into_iter().filter_map(|(partition, start)| {
            let (start, end) = (start.get(), ends.0.get(&partition)?.max(&start).get());
            let position = match &positions {
                Some(positions) => Some(positions.0.get(&partition)?.get().clamp(start, end)),
                None => None,
            };
            let offsets = match self.order {
                Order::Newest => start..position.unwrap_or(end),
                Order::Oldest => position.unwrap_or(start)..end,
            };
            Some(Scan::new(partition, offsets, self.order))
        });
        Ok(scans.collect())
    }
}
