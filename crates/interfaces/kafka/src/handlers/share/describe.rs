//! ShareGroupDescribe, and the share groups in ListGroups.

use flotilla_client::internal::group_names::stored_id;
use flotilla_client::internal::share_groups::{
    self, DescribeShareGroupRequest, ListShareGroupsRequest, ShareGroup, ShareMember, ShareQueue,
};
use flotilla_client::kafka_groups::GroupSummary;
use flotilla_client::{Client, TopicId};
use futures::StreamExt;

use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::authorized::{Authorized, NOT_ASKED};
use crate::handlers::groups::group_error;
use crate::handlers::repeats::distinct;
use crate::handlers::response_error::{ResponseError, write_error};
use crate::handlers::{Call, Handled};
use crate::session::topic_ids::to_uuid;

/// The type of these groups, and of their protocol.
pub(in crate::handlers) const PROTOCOL: &str = "share";
/// Kafka's only assignor for share groups.
const ASSIGNOR: &str = "simple";
/// Number of groups of a list whose states are looked up concurrently.
const CONCURRENT_MAX: usize = 32;

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let ids = distinct(request.array(Reader::string)?);
    let mut authorized = Authorized::new(call, client, request.bool()?);
    let mut groups = Vec::new();
    for id in ids {
        let stored = stored_id(&id);
        let group = describe(client, stored.clone()).await;
        let group = group.and_then(|group| {
            acl_checks::require_describable(call, &group.assigned_topics).map(|()| group)
        });
        let operations = if group.is_ok() {
            authorized.on_group(&stored).await
        } else {
            NOT_ASKED
        };
        groups.push((id, group, operations));
    }
    response.throttle_time();
    response.array(groups, |response, (id, group, operations)| {
        write_error(response, group.as_ref().err());
        response.string(&id);
        response.string(group.as_ref().map_or("Dead", state));
        let group = group.unwrap_or_default();
        let epoch = group
            .members
            .iter()
            .map(|member| member.epoch)
            .max()
            .unwrap_or(0);
        response.i32(epoch);
        let assignment_epoch = epoch;
        response.i32(assignment_epoch);
        response.string(ASSIGNOR);
        response.array(&group.members, |response, member| {
            write_member(response, member, &group.queues)
        });
        response.i32(operations);
        response.end();
    });
    response.end();
    Ok(())
}

/// `is_wanted` selects groups by their stored ids.
pub(in crate::handlers) async fn list_groups(
    client: &Client,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<GroupSummary>, ResponseError> {
    let listed = share_groups::call(client, &ListShareGroupsRequest {}).await;
    let mut ids = listed.map_err(group_error)?.group_ids;
    ids.retain(|id| is_wanted(id));
    let summaries = futures::stream::iter(ids).map(|group_id| async move {
        let group = describe(client, group_id.clone()).await;
        GroupSummary {
            group_id,
            protocol: PROTOCOL.to_owned(),
            protocol_type: PROTOCOL.to_owned(),
            state: group.as_ref().map_or("Unknown", state).to_owned(),
            ..GroupSummary::default()
        }
    });
    Ok(summaries.buffered(CONCURRENT_MAX).collect().await)
}

pub(super) async fn describe(
    client: &Client,
    group_id: String,
) -> Result<ShareGroup, ResponseError> {
    let request = DescribeShareGroupRequest { group_id };
    share_groups::call(client, &request)
        .await
        .map_err(group_error)
}

fn state(group: &ShareGroup) -> &'static str {
    if group.members.is_empty() {
        "Empty"
    } else {
        "Stable"
    }
}

fn write_member(response: &mut Writer, member: &ShareMember, queues: &[ShareQueue]) {
    response.string(&member.member_id);
    let rack = None;
    response.nullable_string(rack);
    response.i32(member.epoch);
    response.string(&member.client_name);
    response.string(&member.client_host);
    response.array(&member.topics, |response, topic| response.string(topic));
    let assigned = queues
        .iter()
        .filter(|queue| queue.partition_count > 0 && member.topics.contains(&queue.topic));
    response.array(Vec::from_iter(assigned), |response, queue| {
        response.uuid(to_uuid(TopicId::new(queue.topic_id)));
        response.string(&queue.topic);
        response.indexes(&Vec::from_iter(0..queue.partition_count));
        response.end();
    });
    response.end();
    response.end();
}
