//! Finds the topics that were deleted since a connector has written to them, even if they exist again.

use std::collections::BTreeSet;

use flotilla_cdc_config::{ConnectorSettings, CopyMode, Operation};
use flotilla_client::{Client, ClientError, ErrorCode, TopicName};

use crate::continuity::list;
use crate::progress::Progress;

/// The limit of one call.
const TOPICS_AT_A_TIME: usize = 1_000;

/// A topic that the connector has written to, or has taken as that of a table.
pub(crate) struct WrittenTopic {
    pub(crate) name: String,
    /// `None` if an earlier release has written to it.
    saved_id: Option<u64>,
}

/// A topic whose id is not the saved one.
pub(crate) struct ChangedTopic {
    pub(crate) name: String,
    /// `None` if there is no such topic now.
    pub(crate) id: Option<u64>,
    /// If not, only its id was unknown.
    pub(crate) was_deleted: bool,
}

pub(crate) fn written_topics(progress: &Progress) -> Vec<WrittenTopic> {
    let names = BTreeSet::from_iter(progress.partitions.keys().chain(progress.topics.ids.keys()));
    let topics = names.into_iter().map(|name| WrittenTopic {
        name: name.clone(),
        saved_id: progress.topics.ids.get(name).copied(),
    });
    topics.collect()
}

/// `client` has the identity of the node.
pub(crate) async fn find_changed(
    client: &Client,
    topics: &[WrittenTopic],
) -> Result<Vec<ChangedTopic>, ClientError> {
    let mut changed = Vec::new();
    for topics in topics.chunks(TOPICS_AT_A_TIME) {
        // Each name was checked before it was saved.
        let names = topics
            .iter()
            .flat_map(|topic| TopicName::parse(&topic.name));
        let names: Vec<_> = names.collect();
        for (name, described) in client.admin().describe_topics(&names).await? {
            let id = match described {
                Err(error) if error.code() == ErrorCode::UnknownTopic => None,
                described => Some(described?.id.get()),
            };
            let written = topics.iter().find(|topic| topic.name == name.as_str());
            let saved_id = written.and_then(|topic| topic.saved_id);
            if id.is_none() || id != saved_id {
                changed.push(ChangedTopic {
                    name: name.to_string(),
                    id,
                    was_deleted: id.is_none() || saved_id.is_some(),
                });
            }
        }
    }
    Ok(changed)
}

/// The tables from which the connector can fill the topic again.
pub(crate) fn tables_of(
    topic: &str,
    settings: &ConnectorSettings,
    progress: &Progress,
) -> Vec<String> {
    // Without inserts, a comparison takes each missing row for a skipped one.
    if settings.copy == CopyMode::InitialOnly || settings.skipped.contains(&Operation::Insert) {
        return Vec::new();
    }
    let tables = progress.tables().filter(|name| {
        let (schema, table) = name.split_once('.').unwrap_or(("", name));
        !settings.is_outbox(name) && settings.table_topic(schema, table).as_deref() == Some(topic)
    });
    tables.cloned().collect()
}

/// Names the topics that exist again, and that no table can fill. One that stays deleted may no longer be needed.
pub(crate) fn warning(connector: &str, progress: &Progress) -> Option<String> {
    let topics = progress.topics.incomplete.iter();
    let topics = topics.filter(|topic| progress.topics.ids.contains_key(*topic));
    let topics: Vec<_> = topics.map(String::as_str).collect();
    (!topics.is_empty()).then(|| {
        format!(
            "topic {} was deleted and created again, so it may lack earlier events: `flotilla connector resnapshot {connector} \
             --tables` writes those of the rows that still exist, and `flotilla connector accept-gaps {connector}` ends this warning",
            list(&topics)
        )
    })
}

/// For deleted topics whose tables are not marked yet.
pub(crate) fn missing_warning(connector: &str, topics: &[&str]) -> Option<String> {
    (!topics.is_empty()).then(|| {
        format!(
            "topic {} was deleted, so its events are missing: restore it, or let the connector write the present rows of its \
             tables again, at the next change or after `flotilla connector restart {connector}`",
            list(topics)
        )
    })
}

/// The doctor's warnings. They include deletions that a paused or stopped connector has not seen yet.
pub(crate) async fn diagnose(
    client: &Client,
    connector: &str,
    settings: &ConnectorSettings,
    progress: &Progress,
) -> Result<Vec<String>, ClientError> {
    let changed = find_changed(client, &written_topics(progress)).await?;
    let deleted = changed.iter().filter(|topic| {
        topic.was_deleted && settings.heartbeat_topic.as_ref() != Some(&topic.name)
    });
    let deleted: Vec<_> = deleted.map(|topic| topic.name.as_str()).collect();
    let mut warnings = Vec::from_iter(warning(connector, progress));
    warnings.extend(missing_warning(connector, &deleted));
    Ok(warnings)
}
