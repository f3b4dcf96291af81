//! `/v1/groups`: consumer groups, their offsets and their lag.

use std::collections::BTreeMap;

use axum::Json;
use axum::http::StatusCode;
use flotilla_api_json::GroupLine;
use flotilla_client::internal::group_names::id_of;
use flotilla_client::{GroupId, Offset, PartitionIndex, PartitionLag, PartitionName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::extract::{AtMost, Caller, FromObject, InBody, InPath, InQuery, PageQuery, topic_name};
use crate::problem::Problem;

/// Maximum number of offsets in one request.
pub(super) const OFFSETS_MAX: usize = 10_000;

/// Consumer groups, sorted by id.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct GroupsBody {
    groups: Vec<GroupLine>,
    /// Present if there are more groups. Send it as `after` in the next request.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// The current state of a consumer group.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct GroupBody {
    group: String,
    /// Version of the assignment of partitions. It increases with each rebalance.
    #[schema(minimum = 0)]
    generation: u64,
    /// Members, sorted by id.
    members: Vec<MemberBody>,
    /// All partitions with a committed offset or a member.
    partitions: Vec<LagBody>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct MemberBody {
    member: String,
    /// Name that the client has given itself.
    client_name: String,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct LagBody {
    topic: String,
    #[schema(minimum = 0)]
    partition: u32,
    /// Member that reads the partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<String>,
    /// Next offset to read. All records below it are processed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    committed_offset: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    high_watermark: Option<u64>,
    /// Number of records that are not yet processed: high watermark minus committed offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    lag: Option<u64>,
    /// Age of the first record that is not yet processed, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    lag_seconds: Option<f64>,
}

/// New committed offsets of a consumer group.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OffsetsBody {
    #[schema(value_type = Vec<OffsetBody>, min_items = 1, max_items = 10_000)]
    offsets: AtMost<FromObject<OffsetBody>, OFFSETS_MAX>,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OffsetBody {
    #[schema(max_length = 249, pattern = "^[A-Za-z0-9._-]+$")]
    topic: String,
    #[schema(minimum = 0)]
    partition: u32,
    /// Offset of the next record to read.
    #[schema(minimum = 0)]
    offset: u64,
}

impl From<PartitionLag> for LagBody {
    fn from(lag: PartitionLag) -> Self {
        Self {
            topic: lag.name.topic.to_string(),
            partition: lag.name.partition.get(),
            member: lag.owner.map(|member| member.to_string()),
            committed_offset: lag.committed.map(Offset::get),
            high_watermark: lag.high_watermark.map(Offset::get),
            lag: lag.records,
            lag_seconds: lag.time.map(|time| time.as_secs_f64()),
        }
    }
}

/// List consumer groups.
#[utoipa::path(
    get,
    operation_id = "list_groups",
    path = "/v1/groups",
    tag = "groups",
    params(PageQuery),
    responses(
        (status = 200, description = "Consumer groups, sorted by id", body = GroupsBody),
    ),
)]
pub(crate) async fn list(
    Caller(caller): Caller,
    InQuery(query): InQuery<PageQuery>,
) -> Result<Json<GroupsBody>, Problem> {
    let groups = caller.client.admin().list_groups_in_detail().await?;
    let page = query.cut(groups, |group| group.summary.group.as_str())?;
    Ok(Json(GroupsBody {
        groups: page.lines.iter().map(GroupLine::from).collect(),
        next: page.next,
    }))
}

/// Describe a consumer group: members, committed offsets and lag.
#[utoipa::path(
    get,
    operation_id = "describe_group",
    path = "/v1/groups/{group}",
    tag = "groups",
    params(("group" = String, Path, description = "Id of the consumer group", max_length = 249)),
    responses(
        (status = 200, description = "The group", body = GroupBody),
    ),
)]
pub(crate) async fn describe(
    Caller(caller): Caller,
    InPath(group): InPath<String>,
) -> Result<Json<GroupBody>, Problem> {
    let group = group_id(&group)?;
    let admin = caller.client.admin();
    let described = admin.describe_group(&group).await?;
    let lags = admin.lag_of(&described).await?;
    let members = described.members.into_iter().map(|member| MemberBody {
        member: member.member.to_string(),
        client_name: member.client_name,
    });
    Ok(Json(GroupBody {
        group: group.to_string(),
        generation: described.generation.get(),
        members: members.collect(),
        partitions: lags.into_iter().map(LagBody::from).collect(),
    }))
}

/// Set the committed offsets of a consumer group.
///
/// A missing group is created. The request is refused while the group has members. If an offset cannot be set, the
/// response is the first error.
#[utoipa::path(
    put,
    operation_id = "set_group_offsets",
    path = "/v1/groups/{group}/offsets",
    tag = "groups",
    params(("group" = String, Path, description = "Id of the consumer group", max_length = 249)),
    request_body = OffsetsBody,
    responses(
        (status = 204, description = "The offsets are set"),
        (status = "default", description = "Error. Some offsets may be set"),
    ),
)]
pub(crate) async fn set_offsets(
    Caller(caller): Caller,
    InPath(group): InPath<String>,
    InBody(body): InBody<OffsetsBody>,
) -> Result<StatusCode, Problem> {
    let group = group_id(&group)?;
    let AtMost(given) = body.offsets;
    if given.is_empty() {
        return Err(Problem::invalid(format!(
            "expected 1 to {OFFSETS_MAX} offsets"
        )));
    }
    let offsets = read_offsets(given)?;
    let outcomes = caller
        .client
        .admin()
        .commit_offsets(&group, &offsets)
        .await?;
    for (_, outcome) in outcomes {
        outcome?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Delete a consumer group without members, with its offsets.
#[utoipa::path(
    delete,
    operation_id = "delete_group",
    path = "/v1/groups/{group}",
    tag = "groups",
    params(("group" = String, Path, description = "Id of the consumer group", max_length = 249)),
    responses(
        (status = 204, description = "The group is deleted"),
        (status = "default", description = "Error. The group is not deleted, unless `definite` is false"),
    ),
)]
pub(crate) async fn delete(
    Caller(caller): Caller,
    InPath(group): InPath<String>,
) -> Result<StatusCode, Problem> {
    let group = group_id(&group)?;
    caller.client.admin().delete_group(&group).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) fn read_offsets(
    given: Vec<FromObject<OffsetBody>>,
) -> Result<BTreeMap<PartitionName, Offset>, Problem> {
    let mut offsets = BTreeMap::new();
    for FromObject(one) in given {
        let partition = PartitionIndex::new(one.partition);
        let name = PartitionName::new(topic_name(&one.topic)?, partition);
        if let Some(before) = offsets.insert(name.clone(), Offset::new(one.offset))
            && before.get() != one.offset
        {
            return Err(Problem::invalid(format!(
                "the request has two different offsets for {name}"
            )));
        }
    }
    Ok(offsets)
}

pub(super) fn group_id(text: &str) -> Result<GroupId, Problem> {
    GroupId::parse(&id_of(text)).map_err(Problem::of_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_must_be_objects_within_the_limit() {
        let offset = r#"{"topic":"orders","partition":0,"offset":1}"#;
        let read = |offsets: Vec<&str>| {
            let body = format!(r#"{{"offsets":[{}]}}"#, offsets.join(","));
            serde_json::from_str::<OffsetsBody>(&body).is_ok()
        };
        assert!(read(vec![offset; OFFSETS_MAX]));
        assert!(!read(vec![offset; OFFSETS_MAX + 1]));
        assert!(!read(vec![r#"["orders",0,1]"#]));
    }
}
