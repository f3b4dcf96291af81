//! The state of the archive: the bucket or directory to which a cluster continuously copies everything.

use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_types::{NodeId, Offset, PartitionIndex, Timestamp, TopicName};

use super::Admin;
use crate::ClientError;
use crate::core::Repeat;

/// The state of the archive. A caller that may not describe the cluster gets only `state`, the last point and `partitions`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ArchiveDescription {
    pub state: ArchiveState,
    /// Without credentials.
    pub url: Option<String>,
    /// The node that writes: the leader of the metadata.
    pub node: Option<NodeId>,
    /// The time of the last recovery point.
    pub last_point_at: Option<Timestamp>,
    /// Its age by the clock of the cluster.
    pub last_point_age: Option<Duration>,
    /// The size of the records that the archive has, before compression.
    pub archived_bytes: u64,
    /// An estimate of the size of the records that it lacks.
    pub waiting_bytes: u64,
    /// The requests of the writing node since its start.
    pub requests: u64,
    /// The failed ones among them.
    pub errors: u64,
    /// Each with its remedy.
    pub problems: Vec<String>,
    /// Those of the requested topic.
    pub partitions: Vec<ArchivedPartition>,
    /// `None` without an archive, and from a node of release 0.2.0.
    pub role: Option<ArchiveRole>,
    /// On a standby: the size of the compacted and internal topics, which a promotion must load.
    pub promotion_bytes: u64,
    /// Identifies this cluster, or on a standby the one that has written the last point.
    pub primary_id: Option<u64>,
    /// For administrators: the step of a handover or a promotion that runs, or why the last one has failed.
    pub takeover: Option<String>,
    /// What does not affect the state. On a standby, it includes what would differ from the primary after a promotion.
    pub warnings: Vec<String>,
    /// On a primary: the standbys that have reported through the archive.
    pub standbys: Vec<KnownStandby>,
    /// The topics that are not tiered, but have records only in the archive. At most 100, the largest first.
    pub unloaded_topics: Vec<UnloadedTopic>,
    /// Set while a check reads all records.
    pub check_percent: Option<u32>,
}

/// A standby, as its primary knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KnownStandby {
    pub id: u64,
    /// For how long it has not reported, at least.
    pub silent_for: Duration,
    /// It has missed several reports.
    pub is_gone: bool,
    /// Whether its state was current in its last report.
    pub is_ready: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnloadedTopic {
    pub topic: String,
    /// What one replica needs on the disks, at most.
    pub bytes: u64,
}

impl KnownStandby {
    /// `ready`, `not-ready` or `gone`.
    pub const fn state(&self) -> &'static str {
        if self.is_gone {
            "gone"
        } else if self.is_ready {
            "ready"
        } else {
            "not-ready"
        }
    }
}

/// What a cluster is to its archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ArchiveRole {
    /// It writes the archive.
    Primary,
    /// It refuses writes, and verifies the points of the primary.
    Standby,
    /// It ends deliveries and transactions, and then writes its final point.
    HandingOver,
    /// It refuses writes, and the archive has its final point.
    HandedOver,
    /// It accepts writes as soon as it has written a point.
    Opening,
    /// Another cluster has taken the archive over.
    Retired,
}

impl ArchiveRole {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Standby => "standby",
            Self::HandingOver => "handing-over",
            Self::HandedOver => "handed-over",
            Self::Opening => "opening",
            Self::Retired => "retired",
        }
    }
}

/// Whether the archive has a recent recovery point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ArchiveState {
    /// `archive.url` is not set, or the node is of a release without an archive.
    #[default]
    Off,
    /// The writing node has just taken over, and has written no recovery point yet.
    Starting,
    /// The last recovery point is recent, and has everything.
    Current,
    /// The last recovery point is recent, but lacks what the problems name.
    Incomplete,
    /// There is no recent recovery point.
    Behind,
    /// A state of a later release.
    Unknown,
}

/// The records of one partition in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ArchivedPartition {
    pub partition: PartitionIndex,
    pub start: Offset,
    /// Exclusive.
    pub end: Offset,
    /// Records below this offset are only in the archive.
    pub local_start: Offset,
    pub archived_bytes: u64,
}

impl Admin {
    /// The state of the archive, with the partitions of `topic`. Needs `describe` on that topic, or else on the cluster.
    pub async fn describe_archive(
        &self,
        topic: Option<&TopicName>,
    ) -> Result<ArchiveDescription, ClientError> {
        let topic = topic.map(ToString::to_string);
        let request = v1::DescribeArchiveRequest { topic };
        let response = self
            .core
            .call_if_supported(Repeat::ReadOnly, request)
            .await?;
        Ok(read_archive(response.unwrap_or_else(|| {
            v1::DescribeArchiveResponse {
                state: v1::ArchiveState::Off.into(),
                ..Default::default()
            }
        })))
    }
}

impl ArchiveState {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Starting => "starting",
            Self::Current => "current",
            Self::Incomplete => "incomplete",
            Self::Behind => "behind",
            Self::Unknown => "unknown",
        }
    }
}

fn read_archive(response: v1::DescribeArchiveResponse) -> ArchiveDescription {
    let partitions = response.partitions.iter().map(|one| ArchivedPartition {
        partition: PartitionIndex::new(one.partition),
        start: Offset::new(one.start_offset),
        end: Offset::new(one.end_offset),
        local_start: Offset::new(one.local_start_offset),
        archived_bytes: one.archived_bytes,
    });
    let standbys = response.standbys.iter().map(|one| KnownStandby {
        id: one.id,
        silent_for: Duration::from_millis(one.silent_ms),
        is_gone: one.is_gone,
        is_ready: one.is_ready,
    });
    let unloaded = response.unloaded_topics.iter().map(|one| UnloadedTopic {
        topic: one.topic.clone(),
        bytes: one.bytes,
    });
    ArchiveDescription {
        state: match response.state() {
            v1::ArchiveState::Off => ArchiveState::Off,
            v1::ArchiveState::Starting => ArchiveState::Starting,
            v1::ArchiveState::Current => ArchiveState::Current,
            v1::ArchiveState::Incomplete => ArchiveState::Incomplete,
            v1::ArchiveState::Behind => ArchiveState::Behind,
            v1::ArchiveState::Unspecified => ArchiveState::Unknown,
        },
        role: match response.role() {
            v1::ArchiveRole::Unspecified => None,
            v1::ArchiveRole::Primary => Some(ArchiveRole::Primary),
            v1::ArchiveRole::Standby => Some(ArchiveRole::Standby),
            v1::ArchiveRole::HandingOver => Some(ArchiveRole::HandingOver),
            v1::ArchiveRole::HandedOver => Some(ArchiveRole::HandedOver),
            v1::ArchiveRole::Opening => Some(ArchiveRole::Opening),
            v1::ArchiveRole::Retired => Some(ArchiveRole::Retired),
        },
        promotion_bytes: response.promotion_bytes,
        primary_id: (response.primary_id != 0).then_some(response.primary_id),
        url: Some(response.url).filter(|url| !url.is_empty()),
        node: (response.node_id != 0).then(|| NodeId::new(response.node_id)),
        last_point_at: response.last_point_at_ms.map(Timestamp::from_millis),
        last_point_age: response.last_point_age_ms.map(Duration::from_millis),
        archived_bytes: response.archived_bytes,
        waiting_bytes: response.waiting_bytes,
        requests: response.requests,
        errors: response.errors,
        takeover: response.takeover,
        problems: response.problems,
        warnings: response.warnings,
        standbys: standbys.collect(),
        unloaded_topics: unloaded.collect(),
        check_percent: response.check_percent,
        partitions: partitions.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_state_is_unknown_and_hidden_fields_are_absent() {
        let archive = read_archive(v1::DescribeArchiveResponse {
            state: 99,
            ..Default::default()
        });
        assert_eq!(archive.state, ArchiveState::Unknown);
        assert_eq!((archive.url, archive.node), (None, None));
    }
}
