//! On the leader of the metadata: finds out whether the last point can be restored, and deletes old ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{
    ArchiveError, Point, confirm, find_absent, find_lost_base, is_mended, points, saved_bytes,
    saved_partitions, scrub_next, sweep, verify_all,
};
use flotilla_protocol::internal::v1::{ProbeArchiveRequest, ProbeArchiveResponse};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{NodeId, Timestamp};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::archiver::Archiver;
use crate::api::backups::probe_nodes;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The delay after a failed check. It doubles up to the usual interval.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// For how long a check of all records repeats a request while the store is unavailable.
const VERIFICATION_PATIENCE: Duration = Duration::from_secs(60);
/// How often known damage is read again, and how much of it.
const MENDING_INTERVAL: Duration = Duration::from_secs(30);
const MENDED_MAX: usize = 64;
/// The last point before a lost majority is kept this long, because it may have the only copy of records.
const LOSS_RETENTION_MS: u64 = 7 * 24 * 3_600_000;
/// The scrub reads the whole archive in this many intervals of the check, and at least so many bytes in each.
const SCRUB_INTERVALS: u64 = 28;
const SCRUB_BYTES_MIN: u64 = 64 << 20;
/// A request costs the scrub as much time as this many bytes.
const SCRUB_REQUEST_BYTES: u64 = 16 << 10;

pub(super) async fn run(archiver: &Archiver<'_>) {
    tokio::join!(
        check_regularly(archiver),
        verify_on_request(archiver),
        scrub(archiver),
        probe_regularly(archiver),
        watch_damage(archiver)
    );
}

fn check_interval(archiver: &Archiver<'_>) -> Duration {
    (archiver.config.retention / 4).max(archiver.config.interval)
}

pub(super) async fn confirmed_point(archiver: &Archiver<'_>) -> Arc<Point> {
    loop {
        if let Some(point) = archiver.confirmed_point() {
            return point;
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn check_regularly(archiver: &Archiver<'_>) {
    let service = &archiver.api.archive;
    let interval = check_interval(archiver);
    let mut retry_delay = RETRY_DELAY;
    loop {
        let checked = check(archiver).await;
        let delay = if checked.is_ok() {
            retry_delay = RETRY_DELAY;
            interval
        } else {
            let delay = retry_delay.min(interval);
            retry_delay = 2 * delay;
            delay
        };
        let failure = checked
            .err()
            .map(|error| format!("the check of the archive has failed: {error}"));
        service.progress.lock().check_error = failure;
        let _ = timeout(delay, service.check_wanted.notified()).await;
    }
}

async fn check(archiver: &Archiver<'_>) -> Result<(), ArchiveError> {
    let store = &archiver.config.store;
    let last = confirmed_point(archiver).await;
    for damage in find_absent(store, &last).await? {
        archiver.report_damage(&last, damage);
    }
    let last = confirmed_point(archiver).await;
    let state = archiver.api.node.state();
    // A restore may still need the oldest points, and the last one does not hold them yet.
    let held_for = last.history.as_ref().map(|history| history.restore_id);
    if state
        .last_restore_id()
        .is_some_and(|id| held_for != Some(id))
    {
        return Ok(());
    }
    let mut oldest_ms = points::oldest_kept_ms(&last, archiver.config.retention);
    if let Some(loss) = recent_loss(&state, archiver.api.node.deletion_time().get()) {
        let numbers = points::list(store, 0).await?;
        let before = points::at_time(store, &numbers, &last, loss.as_millis()).await?;
        oldest_ms = before.map_or(oldest_ms, |found| {
            points::steady_ms(&found.point).min(oldest_ms)
        });
    }
    let first = sweep(store, &last, oldest_ms).await?;
    archiver.findings.lock().first_point = first;
    Ok(())
}

/// Reads all records at full speed.
async fn verify_on_request(archiver: &Archiver<'_>) {
    let service = &archiver.api.archive;
    loop {
        service.verification_wanted.notified().await;
        let show =
            |percent: u64| service.progress.lock().check_percent = Some(percent.min(100) as u32);
        show(0);
        let last = confirmed_point(archiver).await;
        let verified = verify(archiver, &last, &show).await;
        let mut progress = service.progress.lock();
        progress.check_percent = None;
        progress.verification_error = verified.err().map(|error| {
            format!(
                "the check has not read all records, so run `flotilla archive check` again: {error}"
            )
        });
    }
}

async fn verify(
    archiver: &Archiver<'_>,
    point: &Point,
    on_progress: &(dyn Fn(u64) + Sync),
) -> Result<(), ArchiveError> {
    let store = &archiver.config.store.with_patience(VERIFICATION_PATIENCE);
    for damage in verify_all(store, point, on_progress).await? {
        // The sweep may have deleted an object that the last point no longer needs.
        let last = confirmed_point(archiver).await;
        if let Some(damage) = confirm(store, &last, damage).await? {
            archiver.report_damage(&last, damage);
        }
    }
    Ok(())
}

/// The time of the first recent recovery from a lost majority.
fn recent_loss(state: &MetadataState, now: Timestamp) -> Option<Timestamp> {
    let recoveries = state.recoveries().iter();
    let losses = recoveries.filter(|recovery| !recovery.survivors.is_empty());
    let mut times = losses.map(|recovery| recovery.at);
    times.find(|at| *at > now.minus_millis(LOSS_RETENTION_MS))
}

/// Reads all objects, one extent at a time. The points keep its position for the next leader.
async fn scrub(archiver: &Archiver<'_>) {
    let interval = check_interval(archiver);
    let mut position = confirmed_point(archiver).await.scrub.unwrap_or_default();
    let mut begun_at = Instant::now();
    loop {
        let last = confirmed_point(archiver).await;
        let scrubbed = scrub_next(&archiver.config.store, &last, position).await;
        let failure = scrubbed
            .as_ref()
            .err()
            .map(|error| format!("the scrub cannot read the archive: {error}"));
        archiver.api.archive.progress.lock().scrub_error = failure;
        let Ok(scrubbed) = scrubbed else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        if let Some(damage) = scrubbed.damage {
            archiver.report_damage(&last, damage);
        }
        position = scrubbed.next.unwrap_or_default();
        archiver.findings.lock().scrubbed = Some(position);
        let total_bytes = saved_partitions(&last)
            .map(|(_, saved)| saved_bytes(saved))
            .sum();
        drop(last);
        sleep(scrub_pause(scrubbed.bytes, total_bytes, interval)).await;
        if scrubbed.next.is_none() {
            sleep_until(begun_at + interval).await;
            begun_at = Instant::now();
        }
    }
}

fn scrub_pause(read_bytes: u64, total_bytes: u64, interval: Duration) -> Duration {
    let bytes_per_interval = SCRUB_BYTES_MIN.max(total_bytes / SCRUB_INTERVALS);
    interval.mul_f64(read_bytes.max(SCRUB_REQUEST_BYTES) as f64 / bytes_per_interval as f64)
}

/// Lets each node prove that it reads this archive, and collects the damage that it has met.
async fn probe_regularly(archiver: &Archiver<'_>) {
    loop {
        let last = confirmed_point(archiver).await;
        let request = ProbeArchiveRequest {
            point_number: last.number,
            point_id: last.id,
            metadata: None,
        };
        let responses = probe_nodes(&archiver.api.backups, request).await;
        let problems = node_problems(&responses, archiver.config.retention);
        archiver.api.archive.progress.lock().node_problems = problems;
        for damage in responses.into_values().flat_map(|response| response.damage) {
            // If the store fails now, the next read reports the damage again.
            if let Ok(Some(damage)) = confirm(&archiver.config.store, &last, damage).await {
                archiver.report_damage(&last, damage);
            }
        }
        drop(last);
        sleep(PROBE_INTERVAL.min(2 * archiver.config.interval)).await;
    }
}

pub(super) fn node_problems(
    responses: &BTreeMap<NodeId, ProbeArchiveResponse>,
    retention: Duration,
) -> Vec<String> {
    let own_ms = retention.as_millis() as u64;
    let problem_of = |(id, response): (&NodeId, &ProbeArchiveResponse)| match &response.problem {
        Some(problem) => Some(format!("node {id} cannot read the archive: {problem}")),
        None if [0, own_ms].contains(&response.retention_ms) => None,
        None => Some(format!(
            "node {id} has archive.retention_ms={}, and the writer has {own_ms}: give all nodes the same value",
            response.retention_ms
        )),
    };
    responses.iter().filter_map(problem_of).collect()
}

/// Notices the loss of a base, and objects that were put back. The scrub reports failures of the store.
async fn watch_damage(archiver: &Archiver<'_>) {
    let mut skipped = 0;
    loop {
        sleep(MENDING_INTERVAL.min(6 * archiver.config.interval)).await;
        let last = confirmed_point(archiver).await;
        if let Ok(Some(damage)) = find_lost_base(&archiver.config.store, &last).await {
            archiver.report_damage(&last, damage);
        }
        if skipped >= last.damage.len() {
            skipped = 0;
        }
        for damage in last.damage.iter().skip(skipped).take(MENDED_MAX) {
            if is_mended(&archiver.config.store, &last, damage).await == Ok(true) {
                archiver.findings.lock().mended.push(damage.clone());
            }
        }
        skipped += MENDED_MAX;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scrub_reads_a_large_archive_in_a_week_and_a_small_one_sooner() {
        let six_hours = Duration::from_secs(6 * 3_600);
        let hours = |total_bytes: u64| {
            let pause = scrub_pause(2 << 20, total_bytes, six_hours);
            (pause.as_secs_f64() * (total_bytes >> 21) as f64 / 3_600.0).round()
        };
        assert_eq!(hours(10 << 40), 168.0);
        assert_eq!(hours(64 << 20), 6.0);
    }

    #[test]
    fn nodes_with_other_settings_are_named() {
        let response = |retention_ms| ProbeArchiveResponse {
            retention_ms,
            ..Default::default()
        };
        let responses = (1..).map(NodeId::new).zip([1_000, 0, 5].map(response));
        let problems = node_problems(&responses.collect(), Duration::from_secs(1));
        assert!(matches!(&problems[..], [only] if only.starts_with("node 3 has")));
    }
}
