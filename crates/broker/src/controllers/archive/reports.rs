//! The reports that standbys leave in the archive: they show the primary that a standby is there, and which damage it has found.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_archive::{ArchiveError, Point, ReaderReport, confirm, is_mended, reports};
use flotilla_protocol::v1;
use flotilla_state::metadata::FormatLevel;
use tokio::time::{Instant, sleep};

use super::archiver::Archiver;
use super::checking::confirmed_point;

const LEVEL: FormatLevel = FormatLevel::new(4);
/// A standby reports after this many intervals of the archive, and the primary reads the reports after that many.
const WRITE_INTERVALS: u32 = 2;
const READ_INTERVALS: u32 = 4;
const READ_INTERVAL_MAX: Duration = Duration::from_secs(20);
/// A standby is gone when it has missed this many reports, and has been silent for this long.
const MISSED_REPORTS: u32 = 6;
const SILENCE_MIN: Duration = Duration::from_secs(10);

/// The last report of a standby, and since when the primary has found no later one.
struct Sighting {
    report: ReaderReport,
    seen_at: Instant,
    /// How old it was at least when it was first seen.
    age: Duration,
}

#[derive(Default)]
struct Standbys(BTreeMap<u64, Sighting>);

/// On the leader of a standby.
pub(super) async fn write_regularly(archiver: &Archiver<'_>) {
    let interval = WRITE_INTERVALS * archiver.config.interval;
    let mut since_ms = None;
    loop {
        let written = write(archiver, interval, &mut since_ms).await;
        let failure = written.err().map(|error| {
            format!("the primary does not learn of this standby, because it cannot write its report: {error}")
        });
        archiver.api.archive.progress.lock().report_error = failure;
        sleep(interval).await;
    }
}

async fn write(
    archiver: &Archiver<'_>,
    interval: Duration,
    since_ms: &mut Option<i64>,
) -> Result<(), ArchiveError> {
    let node = &archiver.api.node;
    let store = &archiver.config.store;
    let state = node.state();
    // A primary of an earlier release, which does not describe itself, knows no reports either.
    let last = archiver.api.archive.progress.lock().last.clone();
    if state.format_level() < LEVEL || last.is_none_or(|point| point.protection.is_none()) {
        return Ok(());
    }
    let now_ms = node.now().as_millis();
    if since_ms.is_none() {
        *since_ms = reports::read(store, state.origin())
            .await?
            .map(|earlier| earlier.since_ms);
    }
    let report = ReaderReport {
        standby: state.origin(),
        written_at_ms: now_ms,
        since_ms: *since_ms.get_or_insert(now_ms),
        interval_ms: interval.as_millis() as u64,
        is_ready: archiver.api.archive.state() == v1::ArchiveState::Current,
        damage: archiver.followed_damage.lock().clone(),
    };
    reports::write(store, &report).await
}

/// On the writer.
pub(super) async fn read_regularly(archiver: &Archiver<'_>) {
    let mut standbys = Standbys::default();
    loop {
        let last = confirmed_point(archiver).await;
        let read = read(archiver, &last, &mut standbys).await;
        let failure = read
            .err()
            .map(|error| format!("the reports of standbys cannot be read or deleted: {error}"));
        archiver.api.archive.progress.lock().report_error = failure;
        drop(last);
        sleep(READ_INTERVAL_MAX.min(READ_INTERVALS * archiver.config.interval)).await;
    }
}

async fn read(
    archiver: &Archiver<'_>,
    last: &Point,
    standbys: &mut Standbys,
) -> Result<(), ArchiveError> {
    let store = &archiver.config.store;
    let mut all = reports::read_all(store).await?;
    let now = Instant::now();
    let now_ms = archiver.api.node.now().as_millis();
    // Those of a command, and of this cluster before its promotion.
    let ended: Vec<_> = all
        .extract_if(.., |report| [0, last.origin].contains(&report.standby))
        .collect();
    standbys.update(all, now, now_ms);
    let replaced = standbys.take_replaced(now);
    archiver.api.archive.progress.lock().standbys = standbys.describe(now);
    let reports = standbys
        .0
        .values()
        .map(|sighting| &sighting.report)
        .chain(&ended);
    let damage: Vec<_> = reports.flat_map(|report| report.damage.clone()).collect();
    for damage in damage {
        if let Some(damage) = confirm(store, last, damage).await?
            && !is_mended(store, last, &damage).await?
        {
            archiver.report_damage(last, damage);
        }
    }
    for standby in ended.iter().map(|report| report.standby).chain(replaced) {
        reports::delete(store, standby).await?;
        if standby == 0 {
            // The command has ended at the first damage.
            archiver.api.archive.verification_wanted.notify_one();
        }
    }
    Ok(())
}

impl Standbys {
    fn update(&mut self, reports: Vec<ReaderReport>, now: Instant, now_ms: i64) {
        let mut earlier = std::mem::take(&mut self.0);
        for report in reports {
            // Until it has seen a report change, a new leader depends on the clock of the standby.
            let age_ms = now_ms.saturating_sub(report.written_at_ms);
            let (seen_at, age) = match earlier.remove(&report.standby) {
                Some(known) if known.report == report => (known.seen_at, known.age),
                Some(_) => (now, Duration::ZERO),
                None => (now, Duration::from_millis(age_ms.try_into().unwrap_or(0))),
            };
            self.0.insert(
                report.standby,
                Sighting {
                    report,
                    seen_at,
                    age,
                },
            );
        }
    }

    /// Removes the standbys that are gone, and after whose last report another one has begun.
    fn take_replaced(&mut self, now: Instant) -> Vec<u64> {
        let present = self.0.values().filter(|sighting| !sighting.is_gone(now));
        let newest_ms = present.map(|sighting| sighting.report.since_ms).max();
        let is_replaced = |_: &u64, sighting: &mut Sighting| {
            sighting.is_gone(now) && Some(sighting.report.written_at_ms) < newest_ms
        };
        self.0
            .extract_if(.., is_replaced)
            .map(|(id, _)| id)
            .collect()
    }

    fn describe(&self, now: Instant) -> Vec<v1::KnownStandby> {
        let describe = |sighting: &Sighting| v1::KnownStandby {
            id: sighting.report.standby,
            silent_ms: sighting.silence(now).as_millis() as u64,
            is_gone: sighting.is_gone(now),
            is_ready: sighting.report.is_ready,
        };
        self.0.values().map(describe).collect()
    }
}

impl Sighting {
    fn silence(&self, now: Instant) -> Duration {
        self.age.saturating_add(now - self.seen_at)
    }

    fn is_gone(&self, now: Instant) -> bool {
        let interval = Duration::from_millis(self.report.interval_ms);
        self.silence(now) >= interval.saturating_mul(MISSED_REPORTS).max(SILENCE_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn report(standby: u64, since_ms: i64, written_at_ms: i64) -> ReaderReport {
        ReaderReport {
            standby,
            since_ms,
            written_at_ms,
            interval_ms: 10_000,
            ..ReaderReport::default()
        }
    }

    fn gone(standbys: &Standbys, now: Instant) -> Vec<bool> {
        standbys
            .describe(now)
            .iter()
            .map(|standby| standby.is_gone)
            .collect()
    }

    #[test]
    fn standby_is_gone_when_its_report_stops_changing_whatever_its_clock_says() {
        let start = Instant::now();
        let mut standbys = Standbys::default();
        standbys.update(vec![report(1, 0, 10)], start, 9_000_000);
        assert_eq!(gone(&standbys, start), [true]);
        standbys.update(vec![report(1, 0, 20)], start, 9_000_000);
        assert_eq!(gone(&standbys, start + MINUTE / 2), [false]);
        standbys.update(vec![report(1, 0, 20)], start + MINUTE, 9_060_000);
        assert_eq!(gone(&standbys, start + MINUTE), [true]);
    }

    #[test]
    fn only_a_later_standby_replaces_one_that_is_gone() {
        let now = Instant::now();
        let replaced = |since_ms| {
            let mut standbys = Standbys::default();
            let reports = vec![report(1, 0, 500), report(2, since_ms, 9_000_000)];
            standbys.update(reports, now, 9_000_000);
            standbys.take_replaced(now)
        };
        assert_eq!(replaced(400), Vec::<u64>::new());
        assert_eq!(replaced(600), [1]);
    }
}
