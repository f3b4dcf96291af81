//! What the loops of one leadership of the metadata share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::Bytes;
use flotilla_archive::{ArchiveError, Damage, Point, ScrubPosition, Writer, includes};
use flotilla_protocol::ApiError;
use flotilla_state::metadata::{ArchiveInfo, ArchiveInfoCommand, MetadataCommand};
use futures::FutureExt;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::latest_point::LatestPoint;
use super::{checking, handover, reports, standby, writing};
use crate::api::Api;
use crate::api::archive::{Progress, PromotionState};
use crate::core::archive::NodeArchive;
use crate::core::config::ArchiveConfig;

const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Archiver<'a> {
    pub(super) api: &'a Api,
    pub(super) config: &'a ArchiveConfig,
    pub(super) archive: &'a NodeArchive,
    /// Differs from that of every other leadership, also in a copy of the cluster.
    pub(super) writer_id: u64,
    pub(super) findings: Mutex<Findings>,
    /// On a standby: the damage that it has found in the points of the primary.
    pub(super) followed_damage: Mutex<Vec<Damage>>,
    pub(super) latest_followed: LatestPoint,
    /// On a standby: the key and the content of the last metadata that it has read. The archive has only one copy.
    pub(super) followed_metadata: Mutex<Option<(String, Bytes)>>,
    /// The last point that this cluster has seen while it may not write.
    pub(super) seen_point: AtomicU64,
}

/// What the checks have found, until a point has it.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) damage: Vec<Damage>,
    pub(super) mended: Vec<Damage>,
    pub(super) scrubbed: Option<ScrubPosition>,
    /// The points before this one are deleted.
    pub(super) first_point: u64,
}

/// Why a round has written no point.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("{}", .0.message)]
    Cluster(ApiError),
    #[error(
        "it is empty, and partitions without a leader may have records that are only in an earlier archive: bring them back"
    )]
    AwaitsPartitions,
    #[error("a restore of the cluster is running, or was interrupted")]
    Restoring,
    #[error(
        "a cluster that was started from a copy of the disks uses it too, or the disks were put back to an earlier state. No \
         points are written, and no records leave the disks: stop the copy or change its archive.url, and then run `flotilla \
         archive claim` on the cluster that is to go on"
    )]
    Contested,
    #[error(
        "another cluster has taken it over, so this one is retired: move the clients to that cluster. If the takeover was a \
         mistake, stop that cluster and run `flotilla archive claim`"
    )]
    Retired,
    #[error(
        "it has the final point of this cluster: run `flotilla standby promote` on the standby, or `flotilla cluster handover \
         --cancel` here"
    )]
    HandedOver,
}

/// Runs the loops whenever this node leads the metadata.
pub(super) async fn run(api: &Api) {
    let node = &api.node;
    let Some((config, archive)) = node.config.archive.as_ref().zip(node.archive.as_deref()) else {
        return;
    };
    let metadata = &node.metadata;
    while let Some(leadership) = metadata
        .wait_leadership(|now| now.leader == Some(node.id))
        .await
    {
        api.archive.progress.lock().began_at = Some(Instant::now());
        let archiver = Archiver {
            api,
            config,
            archive,
            writer_id: rand::random::<u64>().max(1),
            findings: Mutex::default(),
            followed_damage: Mutex::default(),
            latest_followed: LatestPoint::default(),
            followed_metadata: Mutex::default(),
            seen_point: AtomicU64::default(),
        };
        let loops = async {
            standby::run(&archiver).boxed().await;
            tokio::join!(
                writing::run(&archiver).boxed(),
                checking::run(&archiver).boxed(),
                reports::read_regularly(&archiver).boxed(),
                handover::run(&archiver).boxed()
            );
        };
        tokio::select! {
            () = loops => {}
            changed = metadata.wait_leadership(|now| *now != leadership) => if changed.is_none() { return },
        }
        *api.archive.progress.lock() = Progress::default();
        api.archive.promotion.send_replace(PromotionState::Idle);
    }
}

impl Archiver<'_> {
    /// Whether all nodes understand what the cluster knows about its archive.
    pub(super) fn keeps_info(&self) -> bool {
        self.api.node.state().format_level() >= ArchiveInfo::LEVEL
    }

    /// Does nothing unless the cluster [keeps that](Self::keeps_info).
    pub(super) async fn record(&self, command: ArchiveInfoCommand) -> Result<(), ApiError> {
        if !self.keeps_info() {
            return Ok(());
        }
        let command = MetadataCommand::ArchiveInfo(command);
        // A leader that was replaced must not forward it.
        let proposed = self
            .api
            .node
            .propose_here(&command, Instant::now() + PROPOSAL_TIMEOUT);
        proposed.await.map(drop)
    }

    /// The last point, if this writer has just written it. Only then does it know that the archive is still its own.
    pub(super) fn confirmed_point(&self) -> Option<Arc<Point>> {
        let progress = self.api.archive.progress.lock();
        let is_confirmed = progress.missing.is_some() && progress.error.is_none();
        progress.last.clone().filter(|_| is_confirmed)
    }

    /// Shows the step of a handover or a promotion in the status.
    pub(super) fn show_step(&self, step: impl Into<String>) {
        self.api.archive.progress.lock().takeover = Some(step.into());
    }

    /// Lets the next round repair it, unless the last point already names it.
    pub(super) fn report_damage(&self, last: &Point, damage: Damage) {
        if last.damage.iter().any(|known| includes(known, &damage)) {
            return;
        }
        tracing::warn!(
            problem = damage.problem,
            "the archive is damaged; copying again what the disks have"
        );
        self.findings.lock().damage.push(damage);
        self.archive.requests.hurry();
    }
}

impl Findings {
    pub(super) fn pass_to(&self, writer: &mut Writer) {
        for damage in &self.mended {
            writer.note_mended(damage);
        }
        for damage in &self.damage {
            writer.repair(damage.clone());
        }
        if let Some(position) = self.scrubbed {
            writer.note_scrubbed(position);
        }
        writer.note_swept(self.first_point);
    }
}

impl From<ApiError> for RoundError {
    fn from(error: ApiError) -> Self {
        Self::Cluster(error)
    }
}
