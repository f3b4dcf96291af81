//! Measures the interruption after a node was killed.

use std::time::Duration;

use flotilla_client::PartitionIndex;
use tokio::time::Instant;

use crate::feeding::Feeding;

/// The time from the kill until every partition in `led` has acknowledged a record that was sent after the kill. Earlier records
/// do not count, because responses of the killed node may still arrive. `None` if none of them was written after the kill.
pub(crate) fn longest_pause(
    feeding: &Feeding,
    led: &[PartitionIndex],
    killed_at: Instant,
) -> Option<Duration> {
    let pause = |partition: &PartitionIndex| {
        let mut stored = feeding.partitions[partition.get() as usize].iter();
        let next = stored.find(|stored| stored.sent_at > killed_at)?;
        Some(next.at - killed_at)
    };
    led.iter().filter_map(pause).max()
}

#[cfg(test)]
mod tests {
    use flotilla_client::Offset;

    use super::super::feeding::Stored;
    use super::*;

    /// Milliseconds at which records were sent and acknowledged, by partition.
    fn feeding(begun: Instant, partitions: &[&[(u64, u64)]]) -> Feeding {
        let stored = |(sent_at, at): &(u64, u64)| Stored {
            number: 0,
            offset: Offset::new(0),
            sent_at: begun + Duration::from_millis(*sent_at),
            at: begun + Duration::from_millis(*at),
        };
        Feeding {
            partitions: partitions
                .iter()
                .map(|times| times.iter().map(stored).collect())
                .collect(),
            elapsed: Duration::ZERO,
        }
    }

    #[test]
    fn gap_ends_with_the_first_response_of_a_new_leader() {
        let begun = Instant::now();
        let killed_at = begun + Duration::from_millis(100);
        let feeding = feeding(
            begun,
            &[
                &[(80, 90), (95, 120), (99, 450), (110, 500), (120, 500)],
                &[(70, 95), (105, 450)],
                &[(70, 90), (110, 200), (190, 300), (290, 400), (500, 600)],
            ],
        );
        let led = [0, 1].map(PartitionIndex::new);
        assert_eq!(
            longest_pause(&feeding, &led, killed_at),
            Some(Duration::from_millis(400))
        );
    }

    #[test]
    fn without_records_after_the_kill_there_is_no_gap() {
        let begun = Instant::now();
        let feeding = feeding(begun, &[&[(80, 120)], &[(200, 500)]]);
        let killed_at = begun + Duration::from_millis(100);
        let led = [PartitionIndex::new(0)];
        assert_eq!(longest_pause(&feeding, &led, killed_at), None);
    }
}
