//! `/v1/topics`: list, describe, create, change, delete.

use std::collections::BTreeMap;

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use flotilla_client::{NewTopic, NodeId, TopicDescription, TopicSummary};
use flotilla_types::limits::TOPIC_PARTITIONS_MAX;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::extract::{Caller, InBody, InPath, InQuery, PageQuery, SettingsBody, topic_name};
use crate::problem::Problem;

/// Topics, sorted by name.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TopicsBody {
    topics: Vec<TopicLine>,
    /// Present if there are more topics. Send it as `after` in the next request.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TopicLine {
    name: String,
    #[schema(minimum = 1)]
    partitions: u32,
    #[schema(minimum = 1)]
    replication_factor: u32,
}

/// A new topic.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewTopicBody {
    #[schema(max_length = 249, pattern = "^[A-Za-z0-9._-]+$")]
    name: String,
    /// Number of partitions. By default 1.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 4_096)]
    partitions: Option<u32>,
    /// Number of replicas of each partition. By default 3, or the number of nodes if that is less.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 7)]
    replication_factor: Option<u32>,
    /// The nodes of each partition, preferred leader first. By default the cluster chooses them. The caller must also be
    /// allowed to alter the cluster.
    #[serde(default)]
    replicas: Option<Vec<Vec<u64>>>,
    /// Topic configuration. Missing keys have their defaults. Keys can have Kafka's names, and values can be numbers or have
    /// units, as in `"retention.ms": "7d"`.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, String>)]
    config: SettingsBody,
}

/// A topic with its configuration and partitions.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Topic, title = "TopicBody")]
pub(crate) struct TopicBody {
    name: String,
    #[schema(minimum = 1)]
    replication_factor: u32,
    /// All keys of the topic configuration with their values.
    config: BTreeMap<String, String>,
    /// Partitions, sorted by number.
    partitions: Vec<PartitionBody>,
    /// Risks of the replicas that were chosen for a new topic, or of more partitions for the order of messages. Missing if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    warnings: Option<Vec<String>>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PartitionBody {
    #[schema(minimum = 0)]
    partition: u32,
    /// Node that leads the partition. Missing if no leader is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<u64>,
    /// Nodes with a replica of the partition.
    replicas: Vec<u64>,
}

/// Changes of a topic. The changes of the configuration are applied together or not at all.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicChangeBody {
    /// Configuration keys with their new values. null resets a key to its default.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, Option<String>>)]
    config: SettingsBody,
    /// New number of partitions, which can only increase. Records with the same key can then go to another partition
    /// than before.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 4_096)]
    partitions: Option<u32>,
    /// With `partitions` alone: change nothing, and return the present topic with the warnings of the change.
    #[serde(default)]
    dry_run: bool,
}

impl From<TopicSummary> for TopicLine {
    fn from(topic: TopicSummary) -> Self {
        Self {
            name: topic.name.to_string(),
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
        }
    }
}

impl From<TopicDescription> for TopicBody {
    fn from(topic: TopicDescription) -> Self {
        let partitions = topic.partitions.into_iter().map(|partition| PartitionBody {
            partition: partition.index.get(),
            leader: partition.leader.map(|leader| leader.node.get()),
            replicas: partition.replicas.iter().map(|node| node.get()).collect(),
        });
        Self {
            name: topic.name.to_string(),
            replication_factor: topic.replication_factor,
            config: topic.config,
            partitions: partitions.collect(),
            warnings: None,
        }
    }
}

/// List topics.
#[utoipa::path(
    get,
    operation_id = "list_topics",
    path = "/v1/topics",
    tag = "topics",
    params(PageQuery),
    responses(
        (status = 200, description = "Topics, sorted by name", body = TopicsBody),
    ),
)]
pub(crate) async fn list(
    Caller(caller): Caller,
    InQuery(query): InQuery<PageQuery>,
) -> Result<Json<TopicsBody>, Problem> {
    let topics = caller.client.admin().list_topics().await?;
    let page = query.cut(topics, |topic| topic.name.as_str())?;
    Ok(Json(TopicsBody {
        topics: page.lines.into_iter().map(TopicLine::from).collect(),
        next: page.next,
    }))
}

/// Create a topic.
///
/// The response is sent when all partitions have leaders.
#[utoipa::path(
    post,
    operation_id = "create_topic",
    path = "/v1/topics",
    tag = "topics",
    request_body = NewTopicBody,
    responses(
        (status = 201, description = "The topic was created", body = TopicBody,
            headers(("Location" = String, description = "Path of the topic"))),
        (status = "default", description = "Error. The topic was not created, unless `definite` is false"),
    ),
)]
pub(crate) async fn create(
    Caller(caller): Caller,
    InBody(body): InBody<NewTopicBody>,
) -> Result<Response, Problem> {
    let name = topic_name(&body.name)?;
    let topic = NewTopic {
        partitions: body.partitions,
        replication_factor: body.replication_factor,
        config: body.config.read_new()?,
        ..NewTopic::new(name)
    };
    let admin = caller.client.admin();
    let created = match body.replicas {
        None => TopicBody::from(admin.create_topic(topic).await?),
        Some(replicas) => {
            let nodes = |ids: Vec<u64>| ids.into_iter().map(NodeId::new).collect();
            let replicas: Vec<_> = replicas.into_iter().map(nodes).collect();
            let assigned = admin.create_assigned_topic(topic, &replicas).await?;
            TopicBody {
                warnings: Some(assigned.warnings).filter(|warnings| !warnings.is_empty()),
                ..assigned.topic.into()
            }
        }
    };
    let location = HeaderValue::try_from(format!("/v1/topics/{}", created.name))
        .expect("invariant: a name has no characters that headers have not");
    let body = Json(created);
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], body).into_response())
}

/// Describe a topic.
#[utoipa::path(
    get,
    operation_id = "describe_topic",
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 200, description = "The topic", body = TopicBody),
    ),
)]
pub(crate) async fn describe(
    Caller(caller): Caller,
    InPath(topic): InPath<String>,
) -> Result<Json<TopicBody>, Problem> {
    let topic = topic_name(&topic)?;
    let described = caller.client.admin().describe_topic(&topic).await?;
    Ok(Json(described.into()))
}

/// Change the configuration of a topic, or increase its number of partitions.
#[utoipa::path(
    patch,
    operation_id = "change_topic",
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$")),
    request_body = TopicChangeBody,
    responses(
        (status = 200, description = "The changed topic", body = TopicBody),
        (status = "default", description = "Error. The topic was not changed, unless `definite` is false"),
    ),
)]
pub(crate) async fn change(
    Caller(caller): Caller,
    InPath(topic): InPath<String>,
    InBody(body): InBody<TopicChangeBody>,
) -> Result<Json<TopicBody>, Problem> {
    let topic = topic_name(&topic)?;
    let admin = caller.client.admin();
    let config = body.config.read()?;
    let changes_config = !config.set.is_empty() || !config.reset.is_empty();
    let mut described = admin.describe_topic(&topic).await?;
    let count = described.partitions.len();
    // This is checked first, so that a refused request changes nothing.
    if let Some(wanted) = body.partitions
        && !(count..=TOPIC_PARTITIONS_MAX as usize).contains(&(wanted as usize))
    {
        let detail = format!(
            "partitions must be a number from {count}, the current value, to {TOPIC_PARTITIONS_MAX}"
        );
        return Err(Problem::invalid(detail));
    }
    if body.dry_run && changes_config {
        return Err(Problem::invalid(
            "dry_run applies only to partitions: leave out config",
        ));
    }
    let partitions = body.partitions.filter(|wanted| *wanted as usize != count);
    let warnings = match partitions {
        Some(partitions) => admin.preview_add_partitions(&topic, partitions).await?,
        None => Vec::new(),
    };
    if changes_config {
        described = admin.alter_topic(&topic, config.set, config.reset).await?;
    }
    if let Some(partitions) = partitions
        && !body.dry_run
    {
        let added = admin.add_partitions(&topic, partitions).await;
        described = added.map_err(|error| {
            if changes_config {
                Problem::from(error).partly_applied()
            } else {
                Problem::from(error)
            }
        })?;
    }
    Ok(Json(TopicBody {
        warnings: (!warnings.is_empty()).then_some(warnings),
        ..TopicBody::from(described)
    }))
}

/// Delete a topic with its records.
///
/// This cannot be undone.
#[utoipa::path(
    delete,
    operation_id = "delete_topic",
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 204, description = "The topic was deleted"),
        (status = "default", description = "Error. The topic was not deleted, unless `definite` is false"),
    ),
)]
pub(crate) async fn delete(
    Caller(caller): Caller,
    InPath(topic): InPath<String>,
) -> Result<StatusCode, Problem> {
    let topic = topic_name(&topic)?;
    caller.client.admin().delete_topic(&topic).await?;
    Ok(StatusCode::NO_CONTENT)
}
