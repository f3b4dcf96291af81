//! On the leader of the metadata: takes a handover from one [standing](ArchiveStanding) to the next. The writer adds the final point.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{ArchiveError, Point, find_absent, verify_local};
use flotilla_protocol::internal::v1::DescribeActivityResponse;
use flotilla_state::metadata::{ArchiveInfoCommand, ArchiveStanding};
use futures::FutureExt;
use tokio::time::{sleep, timeout};

use super::archiver::Archiver;
use crate::api::backups::describe_activity;

/// A delivery that takes longer is sent again by the standby, with the same ID.
const WORKERS_TIMEOUT: Duration = Duration::from_secs(8);
/// A transaction that takes longer is aborted. No other write is accepted meanwhile.
const TRANSACTIONS_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for the other writes that have begun.
const WRITES_DELAY: Duration = Duration::from_millis(200);
const POINT_TIMEOUT: Duration = Duration::from_secs(20);
const ROUNDS_MAX: u32 = 4;
const ROUND_DELAY: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why a handover is canceled.
#[derive(Debug, thiserror::Error)]
enum HandoverError {
    #[error("no complete recovery point can be written")]
    NoPoint,
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

pub(super) async fn run(archiver: &Archiver<'_>) {
    let mut states = archiver.api.node.watch_state();
    loop {
        let standing = states.borrow_and_update().standing();
        let step = match standing {
            ArchiveStanding::Checking => check(archiver).boxed(),
            ArchiveStanding::Draining => drain(archiver).boxed(),
            ArchiveStanding::Closing => close(archiver).map(Ok).boxed(),
            _ if states.changed().await.is_ok() => continue,
            _ => return,
        };
        let canceled = async {
            states
                .wait_for(|state| state.standing() != standing)
                .await
                .is_ok()
        };
        let ended = tokio::select! {
            ended = step => Some(ended),
            true = canceled => None,
        };
        archiver.api.archive.progress.lock().takeover = None;
        let next = match ended {
            Some(Ok(next)) => next,
            Some(Err(error)) => {
                tracing::warn!(%error, "the handover is canceled");
                archiver.show_step(format!("the last handover was canceled: {error}"));
                ArchiveStanding::Writing
            }
            None => continue,
        };
        match archiver
            .record(ArchiveInfoCommand::Advance(standing, next))
            .await
        {
            Ok(()) if next == ArchiveStanding::Closed => archiver.archive.requests.hurry(),
            Ok(()) => {}
            Err(error) => {
                tracing::debug!(%error, "a step of the handover was not committed");
                sleep(POLL_INTERVAL).await;
            }
        }
    }
}

/// The standby has the records only in the archive, and these disks are given up. So everything that they could replace is read.
async fn check(archiver: &Archiver<'_>) -> Result<ArchiveStanding, HandoverError> {
    let show =
        |percent: u64| archiver.show_step(format!("verifying the archive: {}%", percent / 10 * 10));
    show(0);
    let store = &archiver.config.store;
    let last = saved_point(archiver).await?;
    let mut found = find_absent(store, &last).await?;
    found.extend(verify_local(store, &last, &show).await?);
    if !found.is_empty() {
        archiver.show_step("copying damaged objects again");
        for damage in found {
            archiver.report_damage(&last, damage);
        }
        // The next leader would not know the damage.
        saved_point(archiver).await?;
    }
    Ok(ArchiveStanding::Draining)
}

/// Clients are refused only after the archive has proved to work, and has nearly everything.
async fn drain(archiver: &Archiver<'_>) -> Result<ArchiveStanding, HandoverError> {
    archiver.show_step("ending deliveries");
    let _ = timeout(
        WORKERS_TIMEOUT,
        until_none(archiver, |node| node.runs_workers),
    )
    .await;
    saved_point(archiver).await?;
    Ok(ArchiveStanding::Closing)
}

/// The next recovery point, if it lacks nothing.
async fn saved_point(archiver: &Archiver<'_>) -> Result<Arc<Point>, HandoverError> {
    // A new leader needs a few rounds.
    for _ in 0..ROUNDS_MAX {
        let round = timeout(POINT_TIMEOUT, archiver.archive.requests.next_round()).await;
        let is_saved = round.map_err(|_| HandoverError::NoPoint)?.is_saved;
        if is_saved
            && let Some(last) = archiver.confirmed_point()
            && last.missing.is_empty()
            && last.damage.is_empty()
        {
            return Ok(last);
        }
        sleep(ROUND_DELAY).await;
    }
    Err(HandoverError::NoPoint)
}

async fn close(archiver: &Archiver<'_>) -> ArchiveStanding {
    archiver.show_step("refusing writes, and saving the final point");
    let transactions = until_none(archiver, |node| node.has_unfinished_transactions);
    let _ = tokio::join!(
        timeout(TRANSACTIONS_TIMEOUT, transactions),
        sleep(WRITES_DELAY)
    );
    ArchiveStanding::Closed
}

async fn until_none(archiver: &Archiver<'_>, is_busy: fn(&DescribeActivityResponse) -> bool) {
    while describe_activity(&archiver.api.backups)
        .await
        .iter()
        .any(is_busy)
    {
        sleep(POLL_INTERVAL).await;
    }
}
