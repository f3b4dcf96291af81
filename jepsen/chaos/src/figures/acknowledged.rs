//! The times of the acknowledgements of a stream, from the history of the run.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_checker::History;
use flotilla_checker::history::{Action, Nanos};

/// All batches of a topic, by partition and send time.
pub(super) struct Acknowledged {
    partitions: BTreeMap<u32, Vec<Batch>>,
}

#[derive(Clone, Copy)]
struct Batch {
    sent_at: Nanos,
    /// `None` if no acknowledgement is known.
    acknowledged_at: Option<Nanos>,
}

/// Samples in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Samples(Vec<Duration>);

impl Acknowledged {
    pub(super) fn of(history: &History, topic: &str) -> Self {
        let mut partitions: BTreeMap<u32, Vec<Batch>> = BTreeMap::new();
        for operation in history.operations() {
            let Action::Produce(call) = &operation.action else {
                continue;
            };
            let partition = &call.request.partition;
            if partition.topic() != topic {
                continue;
            }
            partitions
                .entry(partition.index())
                .or_default()
                .push(Batch {
                    sent_at: operation.invoked_at,
                    acknowledged_at: call.outcome.ok().map(|(at, _)| at),
                });
        }
        for batches in partitions.values_mut() {
            batches.sort_by_key(|batch| batch.sent_at);
        }
        Self { partitions }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = u32> + '_ {
        self.partitions.keys().copied()
    }

    /// The time from `moment` to the first acknowledgement of a batch that was sent to the partition after it. `None`
    /// if there is none.
    pub(super) fn first_after(&self, partition: u32, moment: Nanos) -> Option<Duration> {
        let later = self.sent_from(partition, moment);
        let first = later.filter_map(|batch| batch.acknowledged_at).min()?;
        Some(between(moment, first))
    }

    /// The longest time without an acknowledgement from a partition, between `start` and `end`.
    pub(super) fn longest_gap(&self, partition: u32, start: Nanos, end: Nanos) -> Duration {
        let batches = self.partitions.get(&partition).into_iter().flatten();
        let mut times: Vec<_> = batches
            .filter_map(|batch| batch.acknowledged_at)
            .filter(|at| (start..end).contains(at))
            .collect();
        times.extend([start, end]);
        times.sort_unstable();
        let gaps = times.windows(2).map(|pair| between(pair[0], pair[1]));
        gaps.max().unwrap_or_default()
    }

    /// The latencies of all batches that were sent between `start` and `end`. A batch without an acknowledgement
    /// counts as `Duration::MAX`.
    pub(super) fn latencies(&self, start: Nanos, end: Nanos) -> Samples {
        let batches = self.partitions.values().flatten();
        let sent = batches.filter(|batch| (start..end).contains(&batch.sent_at));
        sent.map(|batch| match batch.acknowledged_at {
            Some(at) => between(batch.sent_at, at),
            None => Duration::MAX,
        })
        .collect()
    }

    /// The number of batches that were not acknowledged.
    pub(super) fn failed_count(&self) -> usize {
        let batches = self.partitions.values().flatten();
        batches
            .filter(|batch| batch.acknowledged_at.is_none())
            .count()
    }

    fn sent_from(&self, partition: u32, moment: Nanos) -> impl Iterator<Item = &Batch> {
        let batches = self.partitions.get(&partition).into_iter().flatten();
        batches.filter(move |batch| batch.sent_at >= moment)
    }
}

pub(super) const fn between(start: Nanos, end: Nanos) -> Duration {
    Duration::from_nanos(end.get().saturating_sub(start.get()))
}

pub(super) const fn after(moment: Nanos, by: Duration) -> Nanos {
    moment.saturating_add(Nanos::new(by.as_nanos() as u64))
}

impl Samples {
    /// The smallest sample that at least `percent` percent of the samples do not exceed. `None` if there are no
    /// samples.
    pub(super) fn percentile(&self, percent: usize) -> Option<Duration> {
        let rank = (self.0.len() * percent).div_ceil(100).saturating_sub(1);
        self.0.get(rank).copied()
    }

    pub(super) fn worst(&self) -> Option<Duration> {
        self.0.last().copied()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Duration> + '_ {
        self.0.iter().copied()
    }
}

impl FromIterator<Duration> for Samples {
    fn from_iter<I: IntoIterator<Item = Duration>>(samples: I) -> Self {
        let mut samples: Vec<_> = samples.into_iter().collect();
        samples.sort_unstable();
        Self(samples)
    }
}

#[cfg(test)]
mod tests {
    use flotilla_checker::history::{
        Offset, Operation, ProcessNumber, Produce, Produced, RecordValue, TopicPartition,
    };

    use super::*;

    fn ms(millis: u64) -> Nanos {
        Nanos::new(millis * 1_000_000)
    }

    /// Batches with these send and acknowledgement times in milliseconds.
    fn acknowledged(batches: &[(u64, Option<u64>)]) -> Acknowledged {
        let process = ProcessNumber::new(1);
        let mut history = History::new();
        for (number, (sent, responded)) in (0..).zip(batches) {
            for topic in ["s", "other"] {
                let value = RecordValue::new(process, number);
                let request = Produce::new(TopicPartition::new(topic, 0), [value]);
                let call = Operation::call(process, ms(*sent), request);
                history.push(match responded {
                    Some(at) => call.ok(ms(*at), Produced::from(Offset::new(number), 1)),
                    None => call.open(),
                });
            }
        }
        Acknowledged::of(&history, "s")
    }

    #[test]
    fn first_after_ignores_batches_sent_earlier() {
        let found = acknowledged(&[(10, Some(60)), (20, None), (30, Some(80)), (40, Some(75))]);
        assert_eq!(
            found.first_after(0, ms(25)),
            Some(Duration::from_millis(50))
        );
        assert_eq!(found.first_after(0, ms(41)), None);
        assert_eq!(found.first_after(1, ms(0)), None);
        assert_eq!(found.failed_count(), 1);
    }

    #[test]
    fn longest_gap_includes_the_edges_of_the_window() {
        let found = acknowledged(&[(10, Some(20)), (20, Some(30)), (90, Some(95))]);
        let gap = |start, end| found.longest_gap(0, ms(start), ms(end));
        assert_eq!(gap(0, 100), Duration::from_millis(65));
        assert_eq!(gap(0, 40), Duration::from_millis(20));
        assert_eq!(gap(200, 290), Duration::from_millis(90));
    }

    #[test]
    fn unacknowledged_batch_has_maximum_latency() {
        let found = acknowledged(&[(10, Some(20)), (20, None), (30, Some(33))]);
        let latencies = found.latencies(ms(0), ms(100));
        assert_eq!(latencies.0.len(), 3);
        assert_eq!(latencies.percentile(50), Some(Duration::from_millis(10)));
        assert_eq!(latencies.worst(), Some(Duration::MAX));
        assert_eq!(Samples::default().percentile(50), None);
    }
}
