//! What the writer of the archive has achieved since it became the leader, and the state that follows from it.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{Point, SavedPartition};
use flotilla_protocol::v1;
use flotilla_types::{Timestamp, TopicId};
use tokio::time::Instant;

use crate::core::config::ArchiveConfig;

/// A recovery point is recent for two intervals and this time.
const RECENT_MARGIN: Duration = Duration::from_secs(5);
const NAMED_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) began_at: Option<Instant>,
    pub(crate) last: Option<Arc<Point>>,
    /// What the last recovery point lacks. `None` if this writer has made none.
    pub(crate) missing: Option<Vec<String>>,
    pub(crate) waiting_bytes: u64,
    /// Why the last round has failed.
    pub(crate) error: Option<String>,
    /// What the last comparison of objects and references has found.
    pub(crate) sweep_error: Option<String>,
}

impl Progress {
    /// Without names of topics.
    pub(super) fn describe(
        &self,
        config: &ArchiveConfig,
        now: Timestamp,
    ) -> v1::DescribeArchiveResponse {
        let recent = config.interval * 2 + RECENT_MARGIN;
        let at_ms = self
            .last
            .as_ref()
            .and_then(|last| last.restorable)
            .map(|point| point.taken_at_ms);
        let age_ms = at_ms.map(|at_ms| u64::try_from(now.as_millis() - at_ms).unwrap_or(0));
        let is_recent = age_ms.is_some_and(|age_ms| Duration::from_millis(age_ms) <= recent);
        let (state, problem) = match &self.missing {
            Some(missing) if is_recent && !missing.is_empty() => {
                let advice = "bring unavailable partitions back; `flotilla archive status` names the parts to administrators";
                (
                    v1::ArchiveState::Incomplete,
                    Some(format!(
                        "the last recovery point lacks {} parts: {advice}",
                        missing.len()
                    )),
                )
            }
            Some(_) if is_recent && self.sweep_error.is_some() => {
                (v1::ArchiveState::Incomplete, None)
            }
            Some(_) if is_recent => (v1::ArchiveState::Current, None),
            None if self.error.is_none()
                && self.began_at.is_none_or(|at| at.elapsed() <= recent) =>
            {
                (v1::ArchiveState::Starting, None)
            }
            _ => {
                let slow = "the copy is still in progress: if the waiting bytes do not fall, the store is slow or does not respond";
                (
                    v1::ArchiveState::Behind,
                    self.error.is_none().then(|| slow.to_owned()),
                )
            }
        };
        let topics = self.last.iter().flat_map(|last| last.topics.values());
        let (requests, errors) = config.store.request_counts();
        v1::DescribeArchiveResponse {
            state: state.into(),
            url: config.store.to_string(),
            last_point_at_ms: at_ms,
            last_point_age_ms: age_ms,
            archived_bytes: topics
                .flat_map(|topic| &topic.partitions)
                .map(bytes_of)
                .sum(),
            waiting_bytes: self.waiting_bytes,
            requests,
            errors,
            problems: [problem, self.error.clone(), self.sweep_error.clone()]
                .into_iter()
                .flatten()
                .collect(),
            ..Default::default()
        }
    }

    pub(super) fn missing(&self) -> impl Iterator<Item = String> {
        self.missing
            .iter()
            .flatten()
            .take(NAMED_MAX)
            .map(|part| format!("it lacks {part}"))
    }

    pub(super) fn partitions(&self, topic: TopicId) -> Vec<v1::ArchivedPartition> {
        let saved = self
            .last
            .as_ref()
            .and_then(|last| last.topics.get(&topic.get()));
        let described = (0..)
            .zip(saved.iter().flat_map(|saved| &saved.partitions))
            .filter_map(|(partition, saved)| {
                let cut = saved.cut.as_ref()?;
                Some(v1::ArchivedPartition {
                    partition,
                    start_offset: cut.log_start,
                    end_offset: cut.end_offset,
                    local_start_offset: cut.local_start.max(cut.log_start),
                    archived_bytes: bytes_of(saved),
                })
            });
        described.collect()
    }
}

fn bytes_of(partition: &SavedPartition) -> u64 {
    partition.index.iter().map(|entry| entry.bytes).sum()
}
