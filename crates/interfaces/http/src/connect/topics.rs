//! `/connectors/{name}/topics`: the topics of a connector.
//!
//! No list of them is stored. The result contains all existing topics whose names the connector can give.

use std::collections::BTreeMap;

use axum::Json;
use flotilla_cdc_config::{Generation, TopicPatterns};
use flotilla_client::ErrorCode;
use flotilla_client::internal::{compute_share, connector_generation};
use serde::Serialize;

use super::known_name;
use crate::extract::{Caller, InPath};
use crate::problem::Problem;

#[derive(Serialize)]
pub(super) struct TopicsBody {
    topics: Vec<String>,
}

pub(super) async fn list(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<BTreeMap<String, TopicsBody>>, Problem> {
    let name = known_name(&name)?;
    let admin = caller.client.admin();
    let (connector, details) = admin.describe_connector_details(&name).await?;
    let generation = Generation::from_number(connector_generation(&details));
    let parse = move || generation.parse(connector.name.as_str(), &connector.properties);
    let parsed = flotilla_compute::run(&compute_share(&caller.client), parse).await?;
    let patterns = parsed.map(|parsed| TopicPatterns::of(&parsed.settings));
    let topics = admin.list_topics().await?.into_iter();
    let topics = topics.map(|topic| topic.name.to_string());
    let is_listed = |topic: &String| {
        let patterns = patterns.as_ref();
        patterns.is_ok_and(|patterns| patterns.matches(topic))
    };
    let body = TopicsBody {
        topics: topics.filter(is_listed).collect(),
    };
    Ok(Json(BTreeMap::from([(name.to_string(), body)])))
}

pub(super) async fn reset(_: Caller) -> Problem {
    let detail = "the list of topics cannot be reset: it contains the topics that exist";
    Problem::of_code(ErrorCode::PermissionDenied, detail.to_owned())
}
