//! Treats the deletion of a topic as a gap of its tables.
//!
//! A capture marks the tables at its start. Later it only watches, and starts again when a deleted topic exists again, because its
//! writer and its verification still count on the former one. It does not create a topic that it has no event for, which would
//! prevent the restore of that topic.

use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::{Client, ClientError};
use flotilla_worker::Tasks;
use tokio::time::Instant;

use super::progress_log::ProgressLog;
use super::timer::Timer;
use crate::continuity::{Cause, Finding, TableGap};
use crate::deleted_topics::{
    ChangedTopic, find_changed, missing_warning, tables_of, written_topics,
};
use crate::error::CaptureError;
use crate::progress::{Event, Progress, TopicEvent};

const INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct TopicWatch {
    client: Client,
    timer: Timer,
    /// It runs beside the capture, which must not wait for the metadata of the cluster.
    check: Tasks<Result<Vec<ChangedTopic>, ClientError>>,
    /// The topics that did not exist at the latest check.
    missing: Vec<String>,
}

impl TopicWatch {
    /// Saves a gap for each table whose topic was deleted. `client` has the identity of the node.
    pub(super) async fn start(
        client: Client,
        settings: &ConnectorSettings,
        progress: &mut ProgressLog,
    ) -> Result<Self, CaptureError> {
        for topic in find_changed(&client, &written_topics(progress.current())).await? {
            // Before the id, so that a failure in between does not hide the deletion.
            if topic.was_deleted {
                mark(&topic.name, settings, progress);
            }
            let ChangedTopic { name, id, .. } = topic;
            progress.apply(Event::Topics(TopicEvent::Found { name, id }));
        }
        progress.save_all().await?;
        Ok(Self {
            client,
            timer: Timer::at(Instant::now() + INTERVAL),
            check: Tasks::new(),
            missing: Vec::new(),
        })
    }

    /// Fails if a topic was replaced.
    pub(super) fn on_tick(
        &mut self,
        now: Instant,
        progress: &Progress,
    ) -> Result<(), CaptureError> {
        match self.check.try_join_next() {
            Some(Ok(changed)) => {
                self.missing.clear();
                for topic in changed.into_iter().filter(|topic| topic.was_deleted) {
                    if topic.id.is_some() {
                        let reason = format!("topic {} was deleted and created again", topic.name);
                        return Err(CaptureError::Transient(reason));
                    }
                    self.missing.push(topic.name);
                }
            }
            Some(Err(error)) => {
                tracing::warn!(%error, "cannot check whether the topics of a connector still exist");
            }
            None => {}
        }
        if self.check.is_empty() && self.timer.fire(now, INTERVAL) {
            let client = self.client.clone();
            let topics = written_topics(progress);
            self.check
                .spawn(async move { find_changed(&client, &topics).await });
        }
        Ok(())
    }

    /// Names the missing topics of captured tables. Other topics may no longer be needed.
    pub(super) fn warning(
        &self,
        connector: &str,
        settings: &ConnectorSettings,
        progress: &Progress,
    ) -> Option<String> {
        let is_captured = |table: &String| {
            let mark = progress.continuity.tables.get(table);
            mark.is_some_and(|mark| !mark.is_away)
        };
        let missing = self.missing.iter().map(String::as_str);
        let missing =
            missing.filter(|topic| tables_of(topic, settings, progress).iter().any(is_captured));
        missing_warning(connector, &Vec::from_iter(missing))
    }
}

fn mark(topic: &str, settings: &ConnectorSettings, progress: &mut ProgressLog) {
    // Earlier heartbeats are of no use.
    if settings.heartbeat_topic.as_deref() == Some(topic) {
        return;
    }
    tracing::warn!(
        slot = settings.slot,
        topic,
        "a topic of a connector was deleted"
    );
    let tables = tables_of(topic, settings, progress.current());
    if tables.is_empty() {
        progress.apply(Event::Topics(TopicEvent::Incomplete(topic.to_owned())));
    }
    for table in tables {
        let saved = &progress.current().continuity;
        let gap = TableGap::new(
            Cause::TopicDeleted,
            saved.confirmed().get(),
            saved.gap(&table),
        );
        progress.note(Finding::Marked { table, gap });
    }
}
