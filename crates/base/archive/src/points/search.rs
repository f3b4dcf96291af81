//! Finds points by bisection.

use super::{history, read};
use crate::{ArchiveError, ArchiveStore, Point};

/// A point is near a time if it is at most two intervals and this many milliseconds before it.
const NEAR_MARGIN_MS: u64 = 5_000;

/// The point for a time.
pub struct Found {
    pub point: Point,
    /// The clock was set back, and showed this time before. This earlier point is from then.
    pub alternative: Option<u64>,
}

/// The last of these points that was written at this time or before. `last` is the last intact one.
pub async fn at_time(
    store: &ArchiveStore,
    numbers: &[u64],
    last: &Point,
    time_ms: i64,
) -> Result<Option<Found>, ArchiveError> {
    let mut candidates = Vec::new();
    for run in runs(numbers, last) {
        candidates.extend(last_where(store, &run, |point| point.written_at_ms <= time_ms).await?);
    }
    Ok(choose(candidates, time_ms))
}

/// The last of these points that `accept` accepts. It must accept all before that one. Damaged ones are passed over.
pub(crate) async fn last_where(
    store: &ArchiveStore,
    numbers: &[u64],
    accept: impl Fn(&Point) -> bool,
) -> Result<Option<Point>, ArchiveError> {
    let mut open = numbers.to_vec();
    let mut found = None;
    while !open.is_empty() {
        let middle = open.len() / 2;
        match read(store, open.remove(middle)).await {
            Ok(point) if accept(&point) => {
                open.drain(..middle);
                found = Some(point);
            }
            Ok(_) => open.truncate(middle),
            Err(error) if error.is_loss() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// Splits the points where the clock was set back, and leaves out those of other clusters.
fn runs(numbers: &[u64], last: &Point) -> Vec<Vec<u64>> {
    let history = history::of(last);
    let is_own = |number: &u64| {
        let mut abandoned = history.abandoned.range(..=number);
        abandoned.next_back().is_none_or(|(_, last)| number > last)
    };
    let own: Vec<_> = numbers.iter().copied().filter(is_own).collect();
    let run_of = |number: u64| history.clock_steps.partition_point(|step| *step <= number);
    let runs = own.chunk_by(|first, second| run_of(*first) == run_of(*second));
    runs.map(<[u64]>::to_vec).collect()
}

/// The latest run that has passed the time, or else the point that is closest to it.
fn choose(candidates: Vec<Point>, time_ms: i64) -> Option<Found> {
    let is_near = |point: &Point| {
        time_ms.abs_diff(point.written_at_ms) <= 2 * point.interval_ms + NEAR_MARGIN_MS
    };
    let (mut near, others): (Vec<_>, Vec<_>) = candidates.into_iter().partition(is_near);
    let closest = || others.into_iter().max_by_key(|point| point.written_at_ms);
    Some(Found {
        point: near.pop().or_else(closest)?,
        alternative: near.pop().map(|point| point.number),
    })
}

#[cfg(test)]
mod tests {
    use flotilla_protocol::internal::v1::PointHistory;

    use super::*;

    fn chosen(times_ms: &[i64], time_ms: i64) -> (u64, Option<u64>) {
        let point = |(number, written_at_ms): (u64, &i64)| Point {
            number,
            written_at_ms: *written_at_ms,
            interval_ms: 1_000,
            ..Point::default()
        };
        let found = choose((1..).zip(times_ms).map(point).collect(), time_ms).unwrap();
        (found.point.number, found.alternative)
    }

    #[test]
    fn run_that_has_passed_the_time_is_chosen() {
        assert_eq!(chosen(&[10_000, 99_000], 100_000), (2, None));
        assert_eq!(chosen(&[99_000, -86_400_000], 100_000), (1, None));
        assert_eq!(chosen(&[50_000, 20_000], 100_000), (1, None));
        assert_eq!(chosen(&[99_900, 99_000], 100_000), (2, Some(1)));
    }

    #[test]
    fn runs_end_at_steps_of_the_clock_and_lack_abandoned_points() {
        let history = PointHistory {
            clock_steps: vec![3, 7],
            abandoned: [(5, 7)].into(),
            ..PointHistory::default()
        };
        let last = Point {
            history: Some(history),
            ..Point::default()
        };
        let numbers = Vec::from_iter(1..=9);
        assert_eq!(runs(&numbers, &last), [[1, 2], [3, 4], [8, 9]]);
    }
}
