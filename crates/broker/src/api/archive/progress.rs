//! What the writer of the archive has achieved since it became the leader, and the state that follows from it.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{Point, Writer, partition_of, saved_bytes, saved_partitions};
use flotilla_protocol::v1;
use flotilla_state::metadata::{ArchiveInfo, ArchiveStanding};
use flotilla_types::{Timestamp, TopicId};
use tokio::time::Instant;

use crate::core::config::ArchiveConfig;

/// A recovery point is recent for two intervals and this time.
const RECENT_MARGIN: Duration = Duration::from_secs(5);
const NAMED_MAX: usize = 12;
const NODE_PROBLEMS_MAX: usize = 2;
const SHORTCOMINGS: &str = "this standby lacks secrets or settings of its primary: `flotilla standby status` names them to administrators";

#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) began_at: Option<Instant>,
    pub(crate) last: Option<Arc<Point>>,
    /// What the last recovery point lacks. `None` if this writer has made none.
    pub(crate) missing: Option<Vec<String>>,
    pub(crate) waiting_bytes: u64,
    /// Why the last round has failed.
    pub(crate) error: Option<String>,
    /// Why the last check has failed, and the last step of the scrub.
    pub(crate) check_error: Option<String>,
    pub(crate) scrub_error: Option<String>,
    /// How far a check of all records has come, and why the last one has failed.
    pub(crate) check_percent: Option<u32>,
    pub(crate) verification_error: Option<String>,
    /// On a primary: the standbys that have reported.
    pub(crate) standbys: Vec<v1::KnownStandby>,
    /// Why their reports cannot be written or read.
    pub(crate) report_error: Option<String>,
    /// The nodes that cannot read the archive, or have other settings.
    pub(crate) node_problems: Vec<String>,
    /// Set on a standby: what stands in the way of a promotion. `last` is then the last point that it has verified.
    pub(crate) standby_problems: Option<Vec<String>>,
    /// What would stop working after a promotion, and what would only differ. Both can name topics and subscriptions.
    pub(crate) standby_shortcomings: Vec<String>,
    pub(crate) standby_warnings: Vec<String>,
    /// When a standby has last seen that the archive ends with a final point. That point does not age.
    pub(crate) final_point_seen_at: Option<Instant>,
    /// The step of a handover or a promotion, or why the last one has failed.
    pub(crate) takeover: Option<String>,
}

impl Progress {
    pub(crate) fn note_cut(&mut self, cut: &v1::Cut) {
        self.waiting_bytes = Writer::waiting_bytes(self.last.as_deref(), cut);
    }

    /// The problem if records that have left the disks are lost.
    pub(crate) fn damage(&self) -> Option<String> {
        let first = self.last.as_ref()?.damage.first()?;
        Some(format!(
            "records that are only in the archive cannot be read: {}",
            first.problem
        ))
    }

    pub(super) fn role(&self, is_standby: bool, standing: ArchiveStanding) -> v1::ArchiveRole {
        match standing {
            _ if is_standby => v1::ArchiveRole::Standby,
            ArchiveStanding::Writing | ArchiveStanding::Contested | ArchiveStanding::Claiming => {
                v1::ArchiveRole::Primary
            }
            ArchiveStanding::Closed if self.has_final_point() => v1::ArchiveRole::HandedOver,
            ArchiveStanding::Checking
            | ArchiveStanding::Draining
            | ArchiveStanding::Closing
            | ArchiveStanding::Closed => v1::ArchiveRole::HandingOver,
            ArchiveStanding::Opening => v1::ArchiveRole::Opening,
            ArchiveStanding::Retired => v1::ArchiveRole::Retired,
        }
    }

    pub(crate) fn has_final_point(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.is_final)
    }

    /// The size of the topics that cannot stay in the archive.
    fn promotion_bytes(&self) -> u64 {
        let topics = self.last.iter().flat_map(|last| last.topics.values());
        let loaded = topics.filter(|topic| topic.is_internal || topic.is_compacted);
        loaded
            .flat_map(|topic| &topic.partitions)
            .map(saved_bytes)
            .sum()
    }

    /// Without names of topics.
    pub(super) fn describe(
        &self,
        config: &ArchiveConfig,
        info: &ArchiveInfo,
        now: Timestamp,
    ) -> v1::DescribeArchiveResponse {
        // The primary of a standby may have a longer interval.
        let written_every =
            Duration::from_millis(self.last.as_ref().map_or(0, |last| last.interval_ms));
        let recent = config.interval.max(written_every) * 2 + RECENT_MARGIN;
        let restorable = self.last.as_ref().and_then(|last| last.restorable);
        let at_ms = restorable.map(|point| point.taken_at_ms);
        let age_ms = at_ms.map(|at_ms| u64::try_from(now.as_millis() - at_ms).unwrap_or(0));
        let is_standby = self.standby_problems.is_some();
        let is_recent = age_ms.is_some_and(|age_ms| Duration::from_millis(age_ms) <= recent)
            || self
                .final_point_seen_at
                .is_some_and(|at| at.elapsed() <= recent);
        let is_new = self.began_at.is_none_or(|at| at.elapsed() <= recent);
        let mut problems = self.defects(info);
        let state = match &self.missing {
            _ if is_standby && self.error.is_some() => v1::ArchiveState::Behind,
            Some(_) if is_recent && problems.is_empty() => v1::ArchiveState::Current,
            Some(_) if is_recent => v1::ArchiveState::Incomplete,
            None if is_new && self.error.is_none() => v1::ArchiveState::Starting,
            _ => v1::ArchiveState::Behind,
        };
        if state == v1::ArchiveState::Behind {
            let slow = if is_standby {
                "the primary writes no points, or this standby reads them too slowly: if the primary is lost, run `flotilla standby promote`"
            } else {
                "the copy is still in progress: if the waiting bytes do not fall, the store is slow or does not respond"
            };
            let awaited = config
                .store
                .awaited_failure()
                .map(|error| error.to_string());
            problems.insert(
                0,
                self.error
                    .clone()
                    .or(awaited)
                    .unwrap_or_else(|| slow.to_owned()),
            );
        } else {
            problems.extend(self.error.clone());
        }
        let partitions = self.last.iter().flat_map(|last| saved_partitions(last));
        let (requests, errors) = config.store.request_counts();
        v1::DescribeArchiveResponse {
            state: state.into(),
            url: config.store.to_string(),
            last_point_at_ms: at_ms,
            last_point_age_ms: age_ms,
            archived_bytes: partitions.map(|(_, saved)| saved_bytes(saved)).sum(),
            waiting_bytes: self.waiting_bytes,
            promotion_bytes: if is_standby {
                self.promotion_bytes()
            } else {
                0
            },
            primary_id: self.last.as_ref().map_or(0, |last| last.origin),
            requests,
            errors,
            problems,
            warnings: self.report_error.iter().cloned().collect(),
            check_percent: self.check_percent,
            ..Default::default()
        }
    }

    /// Why a restore may lack something, even from a recent point.
    fn defects(&self, info: &ArchiveInfo) -> Vec<String> {
        let lost = info.lost_at_ms.map(|at_ms| {
            format!(
                "recovery points of the archive were gone at {}, and no records leave the disks: check that the share is mounted \
                 and that nothing deletes objects, and then run `flotilla archive acknowledge`",
                Timestamp::from_millis(at_ms).to_rfc_3339().unwrap_or_default()
            )
        });
        let missing = self.missing.as_ref().filter(|missing| !missing.is_empty());
        let missing = missing.map(|missing| {
            format!(
                "the last recovery point lacks {} parts: bring unavailable partitions back; `flotilla archive status` names the \
                 parts to administrators",
                missing.len()
            )
        });
        let own = [
            self.damage(),
            lost,
            missing,
            self.check_error.clone(),
            self.scrub_error.clone(),
            self.verification_error.clone(),
            (!self.standby_shortcomings.is_empty()).then(|| SHORTCOMINGS.to_owned()),
        ];
        let of_nodes = self.node_problems.iter().take(NODE_PROBLEMS_MAX).cloned();
        let of_standby = self.standby_problems.iter().flatten().cloned();
        own.into_iter()
            .flatten()
            .chain(of_standby)
            .chain(of_nodes)
            .collect()
    }

    /// With names of topics.
    pub(super) fn missing(&self) -> impl Iterator<Item = String> {
        let damaged = self.last.iter().flat_map(|last| {
            last.damage.iter().filter_map(|damage| {
                let id = partition_of(damage)?;
                Some(format!(
                    "offsets {} to {} of partition {}/{}, in object {}",
                    damage.start_offset,
                    damage.end_offset - 1,
                    last.topics.get(&id.topic.get())?.name,
                    id.index,
                    damage.key
                ))
            })
        });
        let parts = damaged.chain(self.missing.iter().flatten().cloned());
        parts.take(NAMED_MAX).map(|part| format!("it lacks {part}"))
    }

    /// The size of a topic with records that are only in the archive. `None` if the disks have all of them.
    pub(super) fn unloaded_bytes(&self, topic: TopicId) -> Option<u64> {
        let partitions = self
            .last
            .as_ref()?
            .topics
            .get(&topic.get())?
            .partitions
            .iter();
        let offloaded = partitions.filter(|saved| {
            let cut = saved.cut.as_ref();
            cut.is_some_and(|cut| cut.local_start > cut.log_start)
        });
        offloaded.map(saved_bytes).reduce(u64::saturating_add)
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
                    archived_bytes: saved_bytes(saved),
                })
            });
        described.collect()
    }
}
