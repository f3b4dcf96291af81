//! Promotes a standby: restores the last point of its archive.
//!
//! ```text
//!   choose ─┬─ place, load partitions ─┬─ load groups ── report ── take over ── finish
//!           ├─ look for damage ────────┤
//!           ├─ compare the settings ───┤
//!           └─ test for silence ───────┘
//! ```
//!
//! The takeover retires the primary. A promotion that is interrupted before it is undone, and one that is interrupted after it is
//! finished. Only the archive knows which of the two applies.

mod choice;
mod error;
mod loader;

use std::time::Duration;

use flotilla_archive::Point;
use flotilla_archive::points::{self, Head};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{
    ArchiveInfoCommand, MetadataCommand, MetadataState, PromotionReport, RestoreCommand,
};
use futures::FutureExt;

use self::choice::{Choice, choose};
pub(super) use self::choice::{compare_nodes, examine_metadata};
use self::error::{PromotionError, Refusal, shortened};
use self::loader::Loader;
use super::archiver::Archiver;
use crate::api::backups::Adoption;
use crate::core::errors;

/// For how long a step is repeated. A handover gives up sooner, because its primary can then accept writes again.
const PATIENCE: Duration = Duration::from_secs(120);
const HANDOVER_PATIENCE: Duration = Duration::from_secs(15);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the partitions are placed, if nodes fail meanwhile.
const ATTEMPTS_MAX: u32 = 3;
/// The report has this many losses, and as many warnings. The log has all.
const REPORTED_MAX: usize = 100;

struct Promoter<'a> {
    archiver: &'a Archiver<'a>,
    adoption: Adoption<'a>,
    request: v1::PromoteStandbyRequest,
    head: Head,
    choice: Choice,
}

pub(super) async fn promote(
    archiver: &Archiver<'_>,
    request: v1::PromoteStandbyRequest,
) -> Result<(), ApiError> {
    let node = &archiver.api.node;
    archiver.show_step("reading the last recovery point");
    node.catch_up().await?;
    let head = read_head(archiver).await?;
    let restore_id = match taken_over_for(&node.state(), &head) {
        Some(restore_id) => restore_id,
        None => {
            let promoter = Promoter {
                choice: choose(archiver, &head, request).boxed().await?,
                archiver,
                adoption: Adoption::new(node, archiver.config),
                request,
                head,
            };
            promoter.run().boxed().await?
        }
    };
    propose(archiver, RestoreCommand::Finish(restore_id)).await
}

/// Finishes or undoes an interrupted promotion, if there is one.
pub(super) async fn settle(archiver: &Archiver<'_>) -> Result<(), ApiError> {
    let state = archiver.api.node.state();
    let Some(restore) = state.unfinished_restore() else {
        return Ok(());
    };
    if restore
        .source()
        .is_none_or(|source| source.promotion.is_none())
    {
        return Ok(());
    }
    let head = read_head(archiver).await?;
    if head.point.is_some_and(|last| last.origin == state.origin()) {
        // If another cluster takes the archive meanwhile, this must not become a failover.
        let request = v1::PromoteStandbyRequest {
            handed_over_by: Some(state.origin()),
            ..Default::default()
        };
        return promote(archiver, request).await;
    }
    archiver.show_step("the last promotion was undone before its takeover: `flotilla standby promote` begins again");
    propose(archiver, RestoreCommand::Cancel(Some(restore.id()))).await
}

impl Promoter<'_> {
    /// Returns the number of the restore, which then lacks only its last step.
    async fn run(&self) -> Result<u64, PromotionError> {
        let is_handover = self.request.handed_over_by.is_some();
        let patience = if is_handover {
            HANDOVER_PATIENCE
        } else {
            PATIENCE
        };
        let mut attempts = 1;
        loop {
            let loader = Loader::new(self.archiver, &self.choice, patience);
            let prepared = tokio::select! {
                prepared = self.prepare(&loader).boxed() => prepared,
                node = loader.until_majority_is_lost() => Err(PromotionError::NoMajority(node)),
            };
            match prepared {
                Ok(()) => {
                    self.take_over(&loader).await?;
                    return Ok(loader.restore_id);
                }
                Err(PromotionError::NoMajority(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
                Err(error) => {
                    propose(
                        self.archiver,
                        RestoreCommand::Cancel(Some(loader.restore_id)),
                    )
                    .await?;
                    return Err(error);
                }
            }
        }
    }

    /// Everything that can be undone.
    async fn prepare(&self, loader: &Loader<'_>) -> Result<(), PromotionError> {
        let loading = async {
            let warnings = loader.load_partitions().await?;
            self.archiver.show_step(
                "checking the archive for missing objects and for writes of the primary",
            );
            Ok::<_, PromotionError>(warnings)
        };
        let (differences, (), unverified, mut warnings) = tokio::try_join!(
            self.compare_settings().boxed(),
            self.require_silence().boxed(),
            loader.verify().boxed(),
            loading.boxed()
        )?;
        loader.load_coordinators().await?;
        warnings.extend(unverified);
        warnings.extend(differences);
        warnings.extend_from_slice(&self.choice.problems);
        let losses = loader.losses();
        tracing::warn!(
            point = self.choice.point.number,
            ?losses,
            ?warnings,
            "promoting this standby"
        );
        if self.archiver.api.node.state().format_level() >= PromotionReport::LEVEL {
            let report = PromotionReport {
                restore: loader.restore_id,
                losses: shortened(&losses, REPORTED_MAX),
                warnings: shortened(&warnings, REPORTED_MAX),
            };
            self.archiver
                .record(ArchiveInfoCommand::ReportPromotion(report))
                .await?;
        }
        Ok(())
    }

    /// Returns the warnings. What only stops working cancels a handover, but does not keep a failover from accepting writes.
    async fn compare_settings(&self) -> Result<Vec<String>, PromotionError> {
        let (_, differences) =
            compare_nodes(self.archiver, &self.choice.point, &self.choice.primary).await;
        let is_refused = !differences.exposures.is_empty()
            || self.request.handed_over_by.is_some() && !differences.problems.is_empty();
        let found = [differences.exposures, differences.problems].concat();
        if is_refused && !self.choice.accepts_problems {
            return Err(Refusal::Problems(found).into());
        }
        Ok(found)
    }

    async fn require_silence(&self) -> Result<(), PromotionError> {
        if self.request.takes_over || self.choice.promoting.promotion.is_lossless {
            return Ok(());
        }
        let last = self.head.point.as_ref().unwrap_or(&self.choice.point);
        Ok(self
            .adoption
            .require_silence(last, self.head.number)
            .await?)
    }

    async fn take_over(&self, loader: &Loader<'_>) -> Result<(), ApiError> {
        self.archiver.show_step("taking the archive over");
        // An operator may have canceled the restore.
        let state = self.archiver.api.node.state();
        state
            .require_restore(loader.restore_id)
            .map_err(|rejection| errors::from_metadata_rejection(&rejection))?;
        // Both clusters learn of the damage from this point.
        let from = Point {
            damage: loader.damage(),
            ..self.choice.point.clone()
        };
        self.adoption
            .take_over(&from, self.choice.promoting.takeover)
            .await
    }
}

/// The restore that is completely loaded, and for which this cluster has taken the archive over.
fn taken_over_for(state: &MetadataState, head: &Head) -> Option<u64> {
    let restore_id = state.archive_info().promotion_report.as_ref()?.restore;
    let promotion = state
        .require_restore(restore_id)
        .ok()?
        .source()?
        .promotion?;
    let last = head.point.as_ref()?;
    let is_taken_over =
        last.origin == state.origin() && last.restorable?.taken_at_ms == promotion.point_at_ms;
    is_taken_over.then_some(restore_id)
}

async fn read_head(archiver: &Archiver<'_>) -> Result<Head, PromotionError> {
    Ok(points::head(&archiver.config.store, 0).boxed().await?)
}

async fn propose(archiver: &Archiver<'_>, command: RestoreCommand) -> Result<(), ApiError> {
    let node = &archiver.api.node;
    node.propose_and_apply(&MetadataCommand::Restore(command), PROPOSAL_TIMEOUT)
        .await
}
