//! Remembers when the entries of a log arrived on this node, so that a leader knows for how long a follower has lacked one.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Entries that arrive within this time share a mark.
const RESOLUTION: Duration = Duration::from_millis(100);
const MARKS_MAX: usize = 48;

/// The times are exact to the resolution for recent entries, and coarser for older ones. An age is never too low.
#[derive(Default)]
pub(crate) struct AppendTimes(Mutex<Vec<Mark>>);

/// The entries from `first` on arrived at this time or later.
struct Mark {
    first: u64,
    at: Instant,
}

impl AppendTimes {
    /// Notes that entries from the index `first` on have arrived. They may replace earlier ones.
    pub(crate) fn note(&self, first: u64, now: Instant) {
        let mut marks = self.0.lock();
        while marks.pop_if(|mark| mark.first >= first).is_some() {}
        if marks.last().is_some_and(|last| now < last.at + RESOLUTION) {
            return;
        }
        if marks.len() == MARKS_MAX {
            // The entries of a removed mark get the time of the one before it.
            let error = |position: &usize| {
                let before = marks[position - 1].at;
                let next = marks.get(position + 1).map_or(now, |next| next.at);
                let youngest = now - next;
                (next - before).as_millis() * 1_000 / (youngest + RESOLUTION).as_millis()
            };
            if let Some(position) = (1..MARKS_MAX).min_by_key(error) {
                marks.remove(position);
            }
        }
        marks.push(Mark { first, at: now });
    }

    /// `None` if the entry was in the log before the replica was opened.
    pub(crate) fn age(&self, index: u64, now: Instant) -> Option<Duration> {
        let marks = self.0.lock();
        let mark = marks.iter().rfind(|mark| mark.first <= index)?;
        Some(now.saturating_duration_since(mark.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_is_never_too_low_and_its_error_is_bounded() {
        let (times, start) = (AppendTimes::default(), Instant::now());
        // Ten minutes of load, an idle hour, and ten more minutes.
        let arrival =
            |index: u64| start + Duration::from_millis(index * 30 + index / 20_000 * 3_600_000);
        for index in 5..40_000 {
            times.note(index, arrival(index));
        }
        let now = arrival(39_999);
        assert_eq!(times.age(4, now), None);
        for index in 5..40_000 {
            let (age, exact) = (times.age(index, now).unwrap(), now - arrival(index));
            assert!(
                exact <= age && age <= 2 * (exact + RESOLUTION),
                "{index}: {age:?}, {exact:?}"
            );
        }
    }

    #[test]
    fn replaced_entries_get_a_new_time() {
        let (times, start) = (AppendTimes::default(), Instant::now());
        let later = start + Duration::from_secs(9);
        times.note(1, start);
        times.note(8, start + Duration::from_secs(1));
        times.note(5, later);
        assert_eq!(times.age(8, later), Some(Duration::ZERO));
        assert_eq!(times.age(4, later), Some(later - start));
    }
}
