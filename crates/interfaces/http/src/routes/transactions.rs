//! `/v1/transactions`: commits in one request, and the administration of transactions.

use axum::Json;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use flotilla_api_json::{TransactionBody, TransactionLine};
use flotilla_client::internal::group_names::id_of;
use flotilla_client::{GroupOffsets, Transaction};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::groups::{OFFSETS_MAX, OffsetBody, group_id, read_offsets};
use super::records::encoding::EncodeQuery;
use super::records::publish::PublishedBody;
use super::records::publish_many::RECORDS_MAX;
use super::records::record::NewRecord;
use super::records::warnings::SecondsWarning;
use crate::extract::{
    AtMost, Caller, FromObject, InPath, InQuery, NoDelay, PageQuery, read_json, read_object,
};
use crate::problem::Problem;
use crate::state::HttpState;

/// The records and offsets of a transaction.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CommitBody {
    /// Each has a `topic`, and none has a `message_id`.
    #[serde(default)]
    #[schema(value_type = Option<Vec<NewRecord>>, max_items = 10_000)]
    records: Option<AtMost<FromObject<NewRecord>, RECORDS_MAX>>,
    /// Consumer group whose offsets are committed.
    #[serde(default)]
    group: Option<String>,
    /// Requires `group`.
    #[serde(default)]
    #[schema(value_type = Option<Vec<OffsetBody>>, max_items = 10_000)]
    offsets: Option<AtMost<FromObject<OffsetBody>, OFFSETS_MAX>>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CommittedBody {
    /// If true, an earlier attempt with this id has committed.
    duplicate: bool,
    /// In the order of the request. Empty for a duplicate.
    records: Vec<PublishedBody>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TransactionsBody {
    transactions: Vec<TransactionLine>,
    /// Present if there are more transactions. Send it as `after` in the next request.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// Write records to several topics and commit offsets, all or nothing.
///
/// At most one request with an id commits, so it can be repeated after any error. Ids are remembered for 7 days, and for at
/// least 5 minutes if the cluster has many of them.
#[utoipa::path(
    post,
    operation_id = "commit_transaction",
    path = "/v1/transactions/{id}/commit",
    tag = "transactions",
    params(("id" = String, Path, description = "Transactional id", max_length = 249)),
    request_body = CommitBody,
    responses(
        (status = 200, description = "The transaction is committed", body = CommittedBody),
        (status = "default", description = "Error. Nothing is committed, unless `definite` is false"),
    ),
)]
pub(crate) async fn commit(
    State(state): State<HttpState>,
    Caller(caller): Caller,
    InPath(id): InPath<String>,
    InQuery(query): InQuery<EncodeQuery>,
    _: NoDelay,
    request: Request,
) -> Result<(HeaderMap, Json<CommittedBody>), Problem> {
    query.refuse()?;
    // Unlike elsewhere, `*` is refused too: the transaction does not exist yet.
    if request.headers().contains_key(header::IF_MATCH) {
        return Err(Problem::invalid(
            "a transaction cannot have a condition: remove If-Match, or publish the records to one partition",
        ));
    }
    // Its memory is accounted for until the response.
    let text = read_json(request, &state).await?;
    let body: CommitBody = read_object("body", &text.bytes)?;
    let mut transaction = Transaction::new(id_of(&id));
    transaction.offsets = match (body.group, body.offsets) {
        (None, None) => None,
        (Some(group), Some(AtMost(offsets))) => {
            let group = group_id(&group)?;
            Some(GroupOffsets::new(&group, read_offsets(offsets)?))
        }
        _ => return Err(Problem::invalid("group and offsets require each other")),
    };
    let mut names = Vec::new();
    let mut warning = SecondsWarning::default();
    for FromObject(record) in body.records.map_or_else(Vec::new, |records| records.0) {
        let topic = record.named_topic()?;
        let (message_id, publication) = record.into_publication(topic.clone())?;
        if publication.message_id.is_some() {
            return Err(Problem::invalid(
                "a record of a transaction cannot have a message_id: the id of the transaction prevents duplicates",
            ));
        }
        warning.note(publication.record.timestamp);
        names.push((message_id, topic));
        transaction.records.push(publication.record);
    }
    // The broker counts the records against the caller's quota.
    let committed = caller.client.commit(transaction).await?;
    let records = names.into_iter().zip(committed.records);
    let records = records.map(|((id, topic), place)| PublishedBody::new(id, &topic, place));
    let body = CommittedBody {
        duplicate: committed.duplicate,
        records: records.collect(),
    };
    Ok((warning.into_headers(), Json(body)))
}

/// List the transactions that have not ended.
#[utoipa::path(
    get,
    operation_id = "list_transactions",
    path = "/v1/transactions",
    tag = "transactions",
    params(PageQuery),
    responses(
        (status = 200, description = "Transactions, sorted by id", body = TransactionsBody),
    ),
)]
pub(crate) async fn list(
    Caller(caller): Caller,
    InQuery(query): InQuery<PageQuery>,
) -> Result<Json<TransactionsBody>, Problem> {
    let transactions = caller.client.admin().list_transactions().await?;
    let page = query.cut(transactions, |one| one.id.as_str())?;
    Ok(Json(TransactionsBody {
        transactions: page.lines.iter().map(TransactionLine::from).collect(),
        next: page.next,
    }))
}

/// Describe the latest transaction of a transactional id.
#[utoipa::path(
    get,
    operation_id = "describe_transaction",
    path = "/v1/transactions/{id}",
    tag = "transactions",
    params(("id" = String, Path, description = "Transactional id", max_length = 249)),
    responses(
        (status = 200, description = "The transaction", body = TransactionBody),
    ),
)]
pub(crate) async fn describe(
    Caller(caller): Caller,
    InPath(id): InPath<String>,
) -> Result<Json<TransactionBody>, Problem> {
    let described = caller
        .client
        .admin()
        .describe_transaction(&id_of(&id))
        .await?;
    Ok(Json(TransactionBody::from(&described)))
}

/// Abort the open transaction of a transactional id, as its timeout would.
#[utoipa::path(
    post,
    operation_id = "abort_transaction",
    path = "/v1/transactions/{id}/abort",
    tag = "transactions",
    params(("id" = String, Path, description = "Transactional id", max_length = 249)),
    responses(
        (status = 204, description = "The transaction is aborted"),
        (status = "default", description = "Error. The transaction is not aborted, unless `definite` is false"),
    ),
)]
pub(crate) async fn abort(
    Caller(caller): Caller,
    InPath(id): InPath<String>,
) -> Result<StatusCode, Problem> {
    caller.client.admin().abort_transaction(&id_of(&id)).await?;
    Ok(StatusCode::NO_CONTENT)
}
