//! On the leader of a standby: verifies the points of the primary, until a promotion or a restore has ended.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{
    ArchiveError, Damage, Point, confirm, find_absent, is_mended, points, test_rights,
    verify_additions,
};
use futures::FutureExt;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::archiver::Archiver;
use super::differences::{Differences, Primary};
use super::promotion::{compare_nodes, examine_metadata, promote, settle};
use super::reports;
use crate::api::archive::{Progress, PromotionState};

/// This much damage is remembered, and read again until it is mended.
const DAMAGE_MAX: usize = 16;
/// The right to write is tested after this many intervals.
const RIGHTS_INTERVALS: u32 = 6;
/// A failed promotion is reported to a caller that asks within this time.
const FAILURE_RETENTION: Duration = Duration::from_secs(3);
/// How often an idle standby looks for a promotion that was interrupted.
const SETTLE_INTERVAL: Duration = Duration::from_secs(1);
const UNFINISHED: &str = "this standby has taken the archive over, and accepts no writes yet: run `flotilla standby promote`";

/// Why a standby has no point to follow.
#[derive(Debug, thiserror::Error)]
enum FollowError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("it has no recovery point of a primary: give both clusters the same archive.url")]
    Empty,
}

/// What the standby has read so far.
#[derive(Default)]
struct Verified {
    /// The last point, and the number of the last one in the archive.
    point: Option<Arc<Point>>,
    number: u64,
    damage: Vec<Damage>,
    metadata_problems: Vec<String>,
    primary: Primary,
    /// The versions of the metadata of the primary and of the standby to which those problems apply.
    compared_versions: Option<(u64, u64)>,
    listed_at: Option<Instant>,
    /// When the standby has last found that it may write, as a promotion must.
    writable_at: Option<Instant>,
}

/// Returns when the cluster is no standby.
pub(super) async fn run(archiver: &Archiver<'_>) {
    let node = &archiver.api.node;
    if !node.is_standby() {
        return;
    }
    let service = &archiver.api.archive;
    service.progress.lock().standby_problems = Some(Vec::new());
    let ended = async {
        let mut states = node.watch_state();
        while node.is_standby() && states.changed().await.is_ok() {}
    };
    tokio::select! {
        () = ended => {}
        () = follow(archiver).boxed() => {}
        () = reports::write_regularly(archiver).boxed() => {}
        () = serve_promotions(archiver).boxed() => {}
    }
    *service.progress.lock() = Progress {
        began_at: Some(Instant::now()),
        ..Progress::default()
    };
    service.promotion.send_replace(PromotionState::Idle);
}

async fn serve_promotions(archiver: &Archiver<'_>) {
    let promotion = &archiver.api.archive.promotion;
    let mut states = promotion.subscribe();
    loop {
        let state = states.borrow_and_update().clone();
        match state {
            PromotionState::Running { request, .. } => {
                let Err(error) = promote(archiver, request).boxed().await else {
                    return;
                };
                tracing::warn!(%error, "the standby was not promoted");
                archiver.show_step(format!("the last promotion has failed: {}", error.message));
                promotion.send_replace(PromotionState::Failed(error));
            }
            PromotionState::Failed(_) => tokio::select! {
                biased;
                _ = states.changed() => {}
                () = sleep(FAILURE_RETENTION) => drop(promotion.send_replace(PromotionState::Idle)),
            },
            PromotionState::Idle => {
                if let Err(error) = settle(archiver).boxed().await {
                    archiver.show_step(format!("a promotion was interrupted: {}", error.message));
                }
                let _ = timeout(SETTLE_INTERVAL, states.changed()).await;
            }
        }
    }
}

async fn follow(archiver: &Archiver<'_>) {
    let mut verified = Verified::default();
    loop {
        let begun_at = Instant::now();
        let followed = verified.advance(archiver).await;
        let (nodes, differences) = match &verified.point {
            Some(point) => compare_nodes(archiver, point, &verified.primary).await,
            None => (Vec::new(), Differences::default()),
        };
        {
            let mut progress = archiver.api.archive.progress.lock();
            let is_final = verified
                .point
                .as_ref()
                .is_some_and(|point| point.is_final && !points::is_takeover(point));
            progress.final_point_seen_at = (followed.is_ok() && is_final).then_some(begun_at);
            progress.error = followed.err().map(|error| error.to_string());
            progress.last.clone_from(&verified.point);
            progress.missing = verified.point.as_ref().map(|point| point.missing.clone());
            let mut problems = differences.exposures;
            problems.extend(verified.problems(archiver.api.node.state().origin()));
            let last = verified.point.as_deref();
            problems.extend(last.and_then(|last| archiver.latest_followed.problem_with(last)));
            progress.standby_problems = Some(problems);
            progress.standby_shortcomings = differences.problems;
            progress.standby_warnings = differences.warnings;
            progress.node_problems = nodes;
        }
        sleep_until(begun_at + archiver.config.interval / 2).await;
    }
}

impl Verified {
    async fn advance(&mut self, archiver: &Archiver<'_>) -> Result<(), FollowError> {
        let store = &archiver.config.store;
        let head = points::head(store, self.number).await?;
        let point = match (head.point, &self.point) {
            (Some(point), _) => Arc::new(point),
            (None, Some(known)) if points::exists(store, known.number, known.id).await? => {
                Arc::clone(known)
            }
            // The archive was emptied, and its numbers begin again.
            (None, _) => {
                *self = Self::default();
                return Err(FollowError::Empty);
            }
        };
        if self
            .writable_at
            .is_none_or(|at| at.elapsed() >= RIGHTS_INTERVALS * archiver.config.interval)
        {
            test_rights(store).await?;
            self.writable_at = Some(Instant::now());
        }
        self.forget_mended(archiver, &point).await?;
        let mut found = Vec::new();
        if let Some(known) = &self.point {
            found = verify_additions(store, &point, known.number).await?;
        }
        if self
            .listed_at
            .is_none_or(|at| at.elapsed() >= archiver.config.retention / 4)
        {
            found.extend(find_absent(store, &point).await?);
            self.listed_at = Some(Instant::now());
        }
        found.retain(|damage| !self.damage.contains(damage));
        self.damage.extend(found);
        self.damage.truncate(DAMAGE_MAX);
        archiver.followed_damage.lock().clone_from(&self.damage);
        let compared = Some((point.metadata_version, archiver.api.node.state().version()));
        if self.compared_versions != compared {
            (self.metadata_problems, self.primary) = examine_metadata(archiver, &point).await?;
            self.compared_versions = compared;
        }
        archiver.latest_followed.note(&point);
        self.number = head.number;
        self.point = Some(point);
        Ok(())
    }

    /// Drops the damage that the point no longer refers to, or whose object is back.
    async fn forget_mended(
        &mut self,
        archiver: &Archiver<'_>,
        point: &Point,
    ) -> Result<(), ArchiveError> {
        let store = &archiver.config.store;
        let mut remaining = Vec::new();
        for damage in &self.damage {
            if let Some(damage) = confirm(store, point, damage.clone()).await?
                && !is_mended(store, point, &damage).await?
            {
                remaining.push(damage);
            }
        }
        self.damage = remaining;
        Ok(())
    }

    fn problems(&self, origin: u64) -> Vec<String> {
        let damage = self.damage.first().map(|damage| damage.problem.clone());
        let is_own = self
            .point
            .as_ref()
            .is_some_and(|last| last.origin == origin);
        self.metadata_problems
            .iter()
            .cloned()
            .chain(damage)
            .chain(is_own.then(|| UNFINISHED.to_owned()))
            .collect()
    }
}
