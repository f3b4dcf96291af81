//! Settings of Kafka that topics have, and that do not have the effect that they have in Kafka.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::ClusterSurvey;
use flotilla_client::{Admin, ApiError, ClientError, ErrorCode, TopicDescription, TopicName};
use flotilla_config::{KafkaEffect, KafkaSetting, LocalRetention};
use tokio::time::timeout;

use crate::command::about;
use crate::findings::{Findings, Severity};

const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// The most topics that one call describes.
const CHUNK_TOPICS: usize = 1_000;
const NAMES_MAX: usize = 5;

/// The topics with each setting that has the same shortfall.
pub(crate) type IdleSettings = BTreeMap<(&'static str, Shortfall), Vec<TopicName>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shortfall {
    NoEffect,
    NotTiered,
    /// This value applies instead.
    Replaced(u64),
}

pub(crate) async fn find(
    admin: &Admin,
    survey: &ClusterSurvey,
) -> Result<IdleSettings, ClientError> {
    let names: Vec<_> = survey.topics.keys().cloned().collect();
    match timeout(CHECK_TIMEOUT, find_among(admin, &names)).await {
        Ok(found) => found,
        Err(_) => Err(ApiError::new(ErrorCode::Timeout, "the time is up").into()),
    }
}

pub(crate) fn examine(findings: &mut Findings, idle: &IdleSettings) {
    for ((name, shortfall), topics) in idle {
        let effect = match shortfall {
            Shortfall::NoEffect => format!("has no effect: {}", reason(name)),
            Shortfall::NotTiered => "has no effect without remote.storage.enable=true".to_owned(),
            Shortfall::Replaced(value) => {
                format!("acts as {value}, which is the nearest value that Flotilla supports")
            }
        };
        let problem = format!("{name} of {} {effect}", listed(topics));
        let (advice, option) = match shortfall {
            Shortfall::Replaced(value) => (
                "set the value that applies",
                format!("--config {name}={value}"),
            ),
            _ => (
                "remove it, unless a tool needs to read it back",
                format!("--reset {name}"),
            ),
        };
        let topic = match &topics[..] {
            [only] => only.as_str(),
            _ => "TOPIC",
        };
        findings
            .add(Severity::Note, "setting-without-effect", problem)
            .remedy(advice, about("topic alter", topic, &option));
    }
}

async fn find_among(admin: &Admin, names: &[TopicName]) -> Result<IdleSettings, ClientError> {
    let mut idle = IdleSettings::new();
    for chunk in names.chunks(CHUNK_TOPICS) {
        for (name, described) in admin.describe_topics(chunk).await? {
            let topic = match described {
                Ok(topic) => topic,
                // It was deleted since the survey, or the survey has hidden its name.
                Err(error) if is_out_of_sight(&error) => continue,
                Err(error) => return Err(error),
            };
            for (key, value) in &topic.config {
                if let Some(setting) = KafkaSetting::stored_as(key)
                    && let Some(shortfall) = shortfall_of(setting, value, &topic)
                {
                    idle.entry((setting.name, shortfall))
                        .or_default()
                        .push(name.clone());
                }
            }
        }
    }
    Ok(idle)
}

fn is_out_of_sight(error: &ClientError) -> bool {
    matches!(
        error.code(),
        ErrorCode::UnknownTopic | ErrorCode::PermissionDenied | ErrorCode::InvalidTopicName
    )
}

/// A value that describes what Flotilla does anyway has none.
fn shortfall_of(
    setting: &KafkaSetting,
    value: &str,
    topic: &TopicDescription,
) -> Option<Shortfall> {
    let is_usual = match setting.name {
        "min.insync.replicas" => value.parse() == Ok(topic.replication_factor / 2 + 1),
        _ => setting.default == Some(value),
    };
    match setting.effect {
        _ if is_usual => None,
        KafkaEffect::Nothing => Some(Shortfall::NoEffect),
        KafkaEffect::Tiers => LocalRetention::of(&topic.config)
            .is_none()
            .then_some(Shortfall::NotTiered),
        KafkaEffect::Key(_) | KafkaEffect::ChecksBatches => {
            setting.replacement(value).map(Shortfall::Replaced)
        }
    }
}

fn reason(setting: &str) -> &'static str {
    match setting.split('.').next() {
        Some("compression") => {
            "batches keep the codec of their producer, which every consumer must support"
        }
        Some("min" | "unclean" | "flush") => "every write is synced on a majority of the replicas",
        Some("leader" | "follower") => "moves have no such throttle",
        Some("remote") => "the archive gets all records continuously",
        Some("errors") => "each queue has its own dead-letter topic",
        _ => "the nodes determine the files",
    }
}

fn listed(topics: &[TopicName]) -> String {
    let names: Vec<_> = topics
        .iter()
        .take(NAMES_MAX)
        .map(TopicName::as_str)
        .collect();
    let names = names.join(", ");
    match topics.len() {
        1 => format!("topic {names}"),
        ..=NAMES_MAX => format!("topics {names}"),
        count => format!("topics {names} and {} more", count - NAMES_MAX),
    }
}
