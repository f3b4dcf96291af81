//! Keeps calls that programs repeat from filling the audit log.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

/// Calls belong to one series until there is a pause of this length.
const SERIES_GAP: Duration = Duration::from_secs(600);
/// Number of calls of a series that are recorded.
const RECORDED_MAX: u32 = 20;
const SERIES_MAX: usize = 10_000;

/// The number of calls in each series, and the time of the last one.
#[derive(Default)]
pub(super) struct Repeats(HashMap<String, (u32, Instant)>);

impl Repeats {
    /// Counts a call, and returns whether it is recorded.
    pub(super) fn admit(&mut self, series: String, now: Instant) -> bool {
        if self.0.len() >= SERIES_MAX {
            self.0.clear();
        }
        let (count, last) = self.0.entry(series).or_insert((0, now));
        let has_paused = now.duration_since(std::mem::replace(last, now)) >= SERIES_GAP;
        *count = if has_paused {
            1
        } else {
            count.saturating_add(1)
        };
        *count <= RECORDED_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_calls_of_a_series_are_recorded() {
        let (mut repeats, start) = (Repeats::default(), Instant::now());
        let minute = |number: u32| start + Duration::from_secs(60) * number;
        let recorded = (0..100).filter(|number| repeats.admit("a".into(), minute(*number)));
        assert_eq!(recorded.count(), RECORDED_MAX as usize);
        assert!(repeats.admit("b".into(), minute(99)));
        assert!(repeats.admit("a".into(), minute(109)));
    }
}
