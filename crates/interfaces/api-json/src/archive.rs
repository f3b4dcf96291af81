//! The state of the archive.

use flotilla_client::admin::{ArchiveDescription, ArchiveRole, ArchivedPartition};
use flotilla_client::{NodeId, Timestamp};
use serde::Serialize;
use utoipa::ToSchema;

/// The bucket or directory to which the cluster continuously copies everything. Only `partitions` is about one topic.
#[derive(Debug, Serialize, ToSchema)]
pub struct ArchiveBody {
    /// `off`, `starting`, `current`, `incomplete` or `behind`.
    state: &'static str,
    /// `primary`, `standby`, `handing-over`, `handed-over`, `opening` or `retired`.
    role: Option<&'static str>,
    /// On a standby: the size of the compacted and internal topics, which a promotion must load.
    promotion_bytes: u64,
    url: Option<String>,
    /// The node that writes.
    node: Option<u64>,
    /// The time of the last recovery point.
    last_point_at_ms: Option<i64>,
    last_point_age_ms: Option<u64>,
    /// The size of the records that the archive has, before compression.
    archived_bytes: u64,
    /// An estimate of the size of the records that it lacks.
    waiting_bytes: u64,
    /// The requests of the writing node since its start.
    requests: u64,
    /// The failed ones among them.
    errors: u64,
    problems: Vec<String>,
    /// What does not affect the state. On a standby, it includes what would differ from the primary after a promotion.
    warnings: Vec<String>,
    /// On a primary: the standbys that have reported through the archive.
    standbys: Vec<StandbyBody>,
    /// The topics that are not tiered, but have records only in the archive. At most 100, the largest first.
    unloaded_topics: Vec<UnloadedTopicBody>,
    /// Set while a check reads all records.
    check_percent: Option<u32>,
    /// Those of the requested topic.
    partitions: Vec<ArchivedPartitionBody>,
}

#[derive(Debug, Serialize, ToSchema)]
struct StandbyBody {
    /// 16 hexadecimal digits.
    id: String,
    /// `ready`, `not-ready` or `gone`.
    state: &'static str,
    /// For how long it has not reported, at least.
    silent_ms: u64,
}

#[derive(Debug, Serialize, ToSchema)]
struct UnloadedTopicBody {
    topic: String,
    /// What one replica needs on the disks, at most.
    bytes: u64,
}

#[derive(Debug, Serialize, ToSchema)]
struct ArchivedPartitionBody {
    partition: u32,
    start_offset: u64,
    /// Exclusive.
    end_offset: u64,
    /// Records below this offset are only in the archive.
    local_start_offset: u64,
    archived_bytes: u64,
}

impl From<&ArchiveDescription> for ArchiveBody {
    fn from(archive: &ArchiveDescription) -> Self {
        let standbys = archive.standbys.iter().map(|standby| StandbyBody {
            id: format!("{:016x}", standby.id),
            state: standby.state(),
            silent_ms: standby.silent_for.as_millis() as u64,
        });
        let unloaded = archive
            .unloaded_topics
            .iter()
            .map(|unloaded| UnloadedTopicBody {
                topic: unloaded.topic.clone(),
                bytes: unloaded.bytes,
            });
        Self {
            state: archive.state.as_str(),
            role: archive.role.map(ArchiveRole::as_str),
            promotion_bytes: archive.promotion_bytes,
            url: archive.url.clone(),
            node: archive.node.map(NodeId::get),
            last_point_at_ms: archive.last_point_at.map(Timestamp::as_millis),
            last_point_age_ms: archive.last_point_age.map(|age| age.as_millis() as u64),
            archived_bytes: archive.archived_bytes,
            waiting_bytes: archive.waiting_bytes,
            requests: archive.requests,
            errors: archive.errors,
            problems: archive.problems.clone(),
            warnings: archive.warnings.clone(),
            standbys: standbys.collect(),
            unloaded_topics: unloaded.collect(),
            check_percent: archive.check_percent,
            partitions: archive.partitions.iter().map(Into::into).collect(),
        }
    }
}

impl From<&ArchivedPartition> for ArchivedPartitionBody {
    fn from(archived: &ArchivedPartition) -> Self {
        Self {
            partition: archived.partition.get(),
            start_offset: archived.start.get(),
            end_offset: archived.end.get(),
            local_start_offset: archived.local_start.get(),
            archived_bytes: archived.archived_bytes,
        }
    }
}
