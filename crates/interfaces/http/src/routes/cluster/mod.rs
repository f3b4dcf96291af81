//! `/v1/cluster`: the state of the whole cluster and its problems.

mod bodies;
pub(super) mod stop_check;

use axum::Json;
use axum::extract::State;
use flotilla_api_json::{ClusterFindingBody, ReplicaBody};
use flotilla_client::admin::{
    ClusterDescription, NodeDescription, PartitionDescription, Replication,
};
use flotilla_client::{ErrorCode, NodeId, Offset, TopicName};
use flotilla_doctor::{Examination, Scope};
use serde::Deserialize;
use utoipa::IntoParams;

use self::bodies::{
    ClusterBody, DeadLettersBody, GroupLagBody, NodeBody, PartitionCountsBody, PartitionStatusBody,
    PartitionsBody, TopicSizeBody,
};
use super::access::require_describe;
use crate::extract::{Caller, InQuery};
use crate::problem::Problem;
use crate::state::HttpState;

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct PartitionsQuery {
    /// Only the partitions of this topic.
    topic: Option<String>,
    /// Only the partitions with a replica on this node.
    #[param(minimum = 0)]
    node: Option<u64>,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ExamineQuery {
    /// Only the topics, groups, subscriptions, connectors and services that the caller may describe, without nodes. This needs no
    /// rule for the cluster.
    visible_only: Option<bool>,
}

/// Examine the cluster.
///
/// The response has the findings of `flotilla doctor`, and can be 5 seconds old. The caller must be allowed to describe the
/// cluster, except with `visible_only`.
#[utoipa::path(
    get,
    operation_id = "examine_cluster",
    path = "/v1/cluster",
    tag = "cluster",
    params(ExamineQuery),
    responses(
        (status = 200, description = "The state of the cluster", body = ClusterBody),
    ),
)]
pub(crate) async fn examine(
    State(state): State<HttpState>,
    Caller(caller): Caller,
    InQuery(query): InQuery<ExamineQuery>,
) -> Result<Json<ClusterBody>, Problem> {
    let scope = if query.visible_only == Some(true) {
        Scope::Visible
    } else {
        require_describe(&caller, "cluster").await?;
        Scope::Cluster
    };
    let now = state.status.cluster_time().ok_or_else(|| {
        let detail = "the node is starting or stopping: ask another one".to_owned();
        Problem::of_code(ErrorCode::LeaderNotAvailable, detail)
    })?;
    let examination = state.examinations.recent(&caller, scope, now).await?;
    let (survey, cluster) = (&examination.survey, &examination.survey.cluster);
    let partitions = cluster
        .partitions
        .chunk_by(|one, next| one.topic == next.topic);
    let topics = partitions.filter_map(|partitions| {
        let (name, topic) = survey.topics.get_key_value(&partitions.first()?.topic)?;
        Some(TopicSizeBody {
            name: name.to_string(),
            partitions: partitions.len(),
            records: topic.records,
            stored_bytes: topic.stored_bytes,
            age_ms: topic.age.map(|age| age.as_millis() as u64),
        })
    });
    let lags = survey.lags.iter().flatten().map(|lag| GroupLagBody {
        group: lag.group.to_string(),
        topic: lag.topic.to_string(),
        members: lag.members,
        records: lag.records,
        lag_ms: lag.time.map(|time| time.as_millis() as u64),
    });
    let dead_letters = survey
        .dead_letters()
        .into_iter()
        .map(|letters| DeadLettersBody {
            kind: letters.kind,
            name: letters.name.to_owned(),
            topic: letters.topic.to_string(),
            waiting: letters.waiting,
        });
    let nodes = cluster.nodes.iter().filter(|_| scope == Scope::Cluster);
    Ok(Json(ClusterBody {
        cluster_id: cluster.cluster_id.to_string(),
        answered_by: cluster.answered_by.get(),
        metadata_leader: cluster.metadata_leader.map(|leader| leader.node.get()),
        taken_at_ms: survey.taken_at.as_millis(),
        findings: examination
            .findings()
            .iter()
            .map(ClusterFindingBody::from)
            .collect(),
        nodes: nodes.map(|one| node(one, &examination)).collect(),
        partitions: counts(cluster, &survey.replication),
        topics: topics.collect(),
        lags: lags.collect(),
        dead_letters: dead_letters.collect(),
    }))
}

/// List partitions with their leaders and replicas.
///
/// The caller must be allowed to describe the cluster, or with `topic`, this topic.
#[utoipa::path(
    get,
    operation_id = "list_partitions",
    path = "/v1/cluster/partitions",
    tag = "cluster",
    params(PartitionsQuery),
    responses(
        (status = 200, description = "The partitions, by topic and number", body = PartitionsBody),
    ),
)]
pub(crate) async fn partitions(
    Caller(caller): Caller,
    InQuery(query): InQuery<PartitionsQuery>,
) -> Result<Json<PartitionsBody>, Problem> {
    let admin = caller.client.admin();
    let (cluster, replication) = if let Some(topic) = &query.topic {
        if TopicName::parse(topic).is_ok() {
            require_describe(&caller, &format!("topic:{topic}")).await?;
        }
        let visible = admin.describe_visible_partitions().await?;
        let replication = admin.describe_visible_replication(&visible).await?;
        (visible, replication)
    } else {
        let cluster = admin.describe_cluster().await?;
        let replication = admin.describe_replication(&cluster).await?;
        (cluster, replication)
    };
    let selected = cluster.partitions.iter().filter(|partition| {
        let mut nodes = partition.replicas.iter().map(|replica| replica.node.get());
        query
            .topic
            .as_ref()
            .is_none_or(|topic| topic == partition.topic.as_str())
            && query
                .node
                .is_none_or(|wanted| nodes.any(|node| node == wanted))
    });
    let partitions = selected.map(|one| partition(one, &replication)).collect();
    Ok(Json(PartitionsBody { partitions }))
}

fn node(node: &NodeDescription, examination: &Examination) -> NodeBody {
    let report = examination
        .nodes
        .iter()
        .flatten()
        .find(|one| one.node == node.id);
    let partitions = examination.survey.cluster.partitions.iter();
    let leaders = partitions.filter_map(|partition| partition.leader);
    let placement = examination.survey.placement.iter().flatten().next();
    NodeBody {
        id: node.id.get(),
        address: node.addresses.client.clone(),
        up: node.alive,
        duty: node.duty.as_str(),
        zone: placement.and_then(|placement| placement.zones.get(&node.id).cloned()),
        replicas: node.holdings.replicas,
        leaders: leaders.filter(|leader| leader.node == node.id).count(),
        version: report.map(|report| report.version.clone()),
        uptime_ms: report.map(|report| report.uptime.as_millis() as u64),
        disk_bytes: report.map(|report| report.disk_bytes),
        disk_free_bytes: report.map(|report| report.disk_free_bytes),
        failed_checks: report
            .map(|report| report.failed_checks.clone())
            .unwrap_or_default(),
    }
}

fn counts(cluster: &ClusterDescription, replication: &Replication) -> PartitionCountsBody {
    let all = cluster.partitions.iter();
    PartitionCountsBody {
        total: all.len(),
        leaderless: cluster.leaderless().count(),
        under_replicated: replication.under_replicated(cluster).count(),
        moving: all.filter(|one| !one.moving_to.is_empty()).count(),
    }
}

fn partition(partition: &PartitionDescription, replication: &Replication) -> PartitionStatusBody {
    PartitionStatusBody {
        topic: partition.topic.to_string(),
        partition: partition.index.get(),
        leader: partition.leader.map(|leader| leader.node.get()),
        log_start_offset: partition.log_start.map(Offset::get),
        high_watermark: partition.high_watermark.map(Offset::get),
        stored_bytes: partition.stored_bytes,
        under_replicated: replication.is_under_replicated(partition),
        replicas: ReplicaBody::all_of(partition, replication),
        moving_to: partition
            .moving_to
            .iter()
            .copied()
            .map(NodeId::get)
            .collect(),
    }
}
