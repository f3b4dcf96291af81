//! Determines which messages are about to reach the end of their retention.
//!
//! A record does not contain its append time, and its timestamp can have any value. The delivery therefore records
//! the end offsets of the partitions at regular intervals. Messages below such a mark are at least as old as the
//! mark.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::{Offset, PartitionIndex, Timestamp};

use crate::progress::{MARKED_OFFSETS_MAX, MARKS_MAX};
use crate::topic::Kept;

/// Messages are saved this long before their retention ends, or a tenth of the retention if that is less.
const AHEAD_MAX: Duration = Duration::from_secs(60 * 60);
/// Maximum delay of an expiry check.
const SLACK: Duration = Duration::from_secs(2);

type Marks = BTreeMap<i64, BTreeMap<PartitionIndex, Offset>>;

/// Whether a new mark is due.
pub(crate) fn needs_mark(marks: &Marks, kept: Kept, now: Timestamp) -> bool {
    let next = marks
        .last_key_value()
        .map(|(at_ms, _)| at_ms.saturating_add(millis(spacing(kept))));
    next.is_none_or(|next| next <= now.as_millis())
}

/// End offsets (exclusive) of the messages that have to be saved, by partition.
pub(crate) fn expiring(
    marks: &Marks,
    kept: Kept,
    now: Timestamp,
) -> Option<&BTreeMap<PartitionIndex, Offset>> {
    let before = now.as_millis().saturating_sub(millis(age(kept)));
    marks.range(..=before).next_back().map(|(_, ends)| ends)
}

/// The append time before which messages have to be saved, if the marks should have found the `oldest` one already. Marks are
/// missing from before the subscription and while no node delivers, and are too far apart after the retention was shortened.
pub(crate) fn overdue(oldest: Timestamp, kept: Kept, now: Timestamp) -> Option<Timestamp> {
    let before_ms = now.as_millis().saturating_sub(millis(age(kept)));
    let is_overdue = oldest.as_millis() < before_ms.saturating_sub(millis(spacing(kept)));
    is_overdue.then(|| Timestamp::from_millis(before_ms))
}

/// The age at which messages are saved.
fn age(kept: Kept) -> Duration {
    let retention = kept.retention;
    let ahead = (retention / 10).min(AHEAD_MAX).max(2 * spacing(kept)) + SLACK;
    retention.saturating_sub(ahead).max(retention / 2)
}

/// Interval between marks, chosen so that the possible number of marks covers the retention.
fn spacing(kept: Kept) -> Duration {
    let ahead = (kept.retention / 10).min(AHEAD_MAX);
    // The ledger keeps one more.
    let marks = MARKED_OFFSETS_MAX / kept.partitions.max(1) as usize - 1;
    (ahead / 2).max(kept.retention / (marks.min(MARKS_MAX) as u32 - 1))
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message that is appended right after a mark is found before its retention ends, and not much too early.
    #[test]
    fn messages_are_found_before_their_retention_ends() {
        let retentions = [20, 600, 7 * 86_400, 30 * 86_400];
        let cases = retentions
            .into_iter()
            .flat_map(|seconds| [(seconds, 1), (seconds, 4_096)]);
        for (retention_s, partitions) in cases {
            let retention = Duration::from_secs(retention_s);
            let kept = Kept {
                retention,
                partitions,
            };
            let partition = PartitionIndex::new(0);
            let (mut marks, mut found_after) = (Marks::new(), None);
            let step = (retention / 2_000).max(Duration::from_secs(1));
            // One message is appended at time 0, right after the first mark.
            for tick in 0..4_000 {
                let now = Timestamp::from_millis(millis(step) * tick);
                if needs_mark(&marks, kept, now) {
                    let end = Offset::new(u64::from(tick > 0));
                    marks.insert(now.as_millis(), [(partition, end)].into());
                    if marks.len() > MARKS_MAX {
                        marks.pop_first();
                    }
                }
                let ends = expiring(&marks, kept, now);
                if ends.is_some_and(|ends| ends[&partition] > Offset::new(0)) {
                    found_after = Some(step * u32::try_from(tick).unwrap());
                    break;
                }
            }
            let found_after = found_after.unwrap();
            assert!(found_after < retention, "{found_after:?} of {retention:?}");
            assert!(
                found_after * 10 >= retention * 7,
                "{found_after:?} of {retention:?}"
            );
        }
    }
}
