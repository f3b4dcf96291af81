//! Computes values per second from a history.

use std::collections::BTreeMap;

use flotilla_checker::History;
use flotilla_checker::history::Action;

const SECOND: u64 = 1_000_000_000;

/// One second of the run.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Second {
    /// Records that were acknowledged in this second.
    pub(super) acknowledged: u64,
    /// Records that consumers received in this second.
    pub(super) consumed: u64,
    /// Latency of the sends that were acknowledged in this second, in milliseconds. `None` if there were none.
    pub(super) latency_p50_ms: Option<f64>,
    pub(super) latency_p99_ms: Option<f64>,
}

/// The run from its start to its last acknowledgement.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Series {
    pub(super) seconds: Vec<Second>,
    /// Latency of all acknowledged sends, in milliseconds.
    pub latency_p50_ms: Option<f64>,
    pub latency_p99_ms: Option<f64>,
}

impl Series {
    pub fn of(history: &History) -> Self {
        let mut seconds: Vec<Second> = Vec::new();
        let mut latencies: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for operation in history.operations() {
            match &operation.action {
                Action::Produce(call) => {
                    let invoked_at = operation.invoked_at.get();
                    let Some((at, response)) = call.outcome.ok() else {
                        continue;
                    };
                    let (second, latency) = (at.get() / SECOND, at.get() - invoked_at);
                    at_second(&mut seconds, second).acknowledged += response.places.len() as u64;
                    latencies.entry(second).or_default().push(latency);
                }
                Action::Fetch(call) => {
                    if let Some((at, response)) = call.outcome.ok() {
                        let count: usize = response.records.values().map(Vec::len).sum();
                        at_second(&mut seconds, at.get() / SECOND).consumed += count as u64;
                    }
                }
                _ => {}
            }
        }
        let mut all = Vec::new();
        for (second, mut of_second) in latencies {
            let known = at_second(&mut seconds, second);
            known.latency_p50_ms = percentile(&mut of_second, 50);
            known.latency_p99_ms = percentile(&mut of_second, 99);
            all.append(&mut of_second);
        }
        Self {
            seconds,
            latency_p50_ms: percentile(&mut all, 50),
            latency_p99_ms: percentile(&mut all, 99),
        }
    }
}

fn at_second(seconds: &mut Vec<Second>, second: u64) -> &mut Second {
    let index = second as usize;
    if seconds.len() <= index {
        seconds.resize(index + 1, Second::default());
    }
    &mut seconds[index]
}

/// Returns a percentile in milliseconds. The samples are in nanoseconds.
fn percentile(samples: &mut [u64], percent: usize) -> Option<f64> {
    samples.sort_unstable();
    let rank = (samples.len() * percent).div_ceil(100).saturating_sub(1);
    samples.get(rank).map(|nanos| *nanos as f64 / 1e6)
}

#[cfg(test)]
mod tests {
    use flotilla_checker::history::{
        Nanos, Offset, Operation, ProcessNumber, Produce, Produced, RecordValue, TopicPartition,
    };

    use super::*;

    fn produce(partition: u32, invoked_ms: u64, took_ms: Option<u64>) -> Operation {
        let process = ProcessNumber::new(1);
        let millis = |millis: u64| Nanos::new(millis * 1_000_000);
        let value = RecordValue::new(process, invoked_ms);
        let request = Produce::new(TopicPartition::new("t", partition), [value]);
        let call = Operation::call(process, millis(invoked_ms), request);
        match took_ms {
            Some(took) => call.ok(millis(invoked_ms + took), Produced::from(Offset::new(0), 1)),
            None => call.open(),
        }
    }

    #[test]
    fn every_second_has_its_records_and_its_latencies() {
        let history = [
            produce(0, 100, Some(10)),
            produce(0, 200, Some(30)),
            produce(0, 2_100, Some(5)),
        ];
        let series = Series::of(&history.into_iter().collect());
        let acknowledged: Vec<_> = series.seconds.iter().map(|s| s.acknowledged).collect();
        assert_eq!(acknowledged, [2, 0, 1]);
        assert_eq!(series.seconds[0].latency_p50_ms, Some(10.0));
        assert_eq!(series.seconds[0].latency_p99_ms, Some(30.0));
        assert_eq!(series.seconds[1].latency_p99_ms, None);
    }
}
