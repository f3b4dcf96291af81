//! Measures whether partitions accepted records while clients sent some.

use std::collections::BTreeMap;
use std::fmt;

use flotilla_checker::History;
use flotilla_checker::history::{Action, Nanos, TopicPartition};

use crate::fault::FaultKind;
use crate::nemesis::FaultSpan;
use crate::workload::Workload;

const SECOND: u64 = 1_000_000_000;
/// Time after a fault has taken effect that does not count, in nanoseconds, because other nodes have to take over
/// first.
const GRACE: u64 = 5 * SECOND;
/// Number of consecutive counted seconds without an accepted record after which the failover is considered failed.
const STANDSTILL: u64 = 15;
/// Time after the end of a fault in which it can still be the cause of an interruption, in nanoseconds.
const AFTERMATH: u64 = 15 * SECOND;

/// The availability of partitions in partition-seconds. A second is good if a record that was sent in it was
/// acknowledged within one second. Only the partitions of the steady workload count, because records are sent to them
/// all the time. The time from the begin of a fault until five seconds after it has taken effect does not count, nor
/// does a time without a majority and the five seconds after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Availability {
    pub good: usize,
    pub all: usize,
    /// Sorted by partition, then by time.
    pub silences: Vec<Silence>,
}

/// Consecutive counted seconds in which a partition accepted no records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    pub partition: TopicPartition,
    /// Seconds since the start of the history.
    pub from: u64,
    /// Exclusive end, in seconds since the start of the history.
    pub until: u64,
}

impl Availability {
    pub fn of(history: &History, spans: &[FaultSpan]) -> Self {
        let mut seconds: BTreeMap<(&TopicPartition, u64), bool> = BTreeMap::new();
        for operation in history.operations() {
            let Action::Produce(call) = &operation.action else {
                continue;
            };
            let invoked_at = operation.invoked_at.get();
            let partition = &call.request.partition;
            if partition.topic() != Workload::Steady.name()
                || is_excused(invoked_at / SECOND, spans)
            {
                continue;
            }
            let responded_at = call.outcome.ok().map(|(at, _)| at.get());
            let in_time = responded_at.is_some_and(|at| at - invoked_at <= SECOND);
            *seconds.entry((partition, invoked_at / SECOND)).or_default() |= in_time;
        }
        let mut silences: Vec<Silence> = Vec::new();
        let silent = seconds.iter().filter(|(_, good)| !**good);
        for ((partition, second), _) in silent {
            match silences.last_mut() {
                Some(last) if last.partition == **partition && last.until == *second => {
                    last.until += 1;
                }
                _ => silences.push(Silence {
                    partition: (*partition).clone(),
                    from: *second,
                    until: *second + 1,
                }),
            }
        }
        Self {
            good: seconds.values().filter(|good| **good).count(),
            all: seconds.len(),
            silences,
        }
    }

    /// Partitions without a successful failover for a long time. They are reported only if the run has a single kind
    /// of fault, because only then is there always a majority that can take over.
    pub fn standstills(&self, faults: &[FaultKind]) -> Vec<String> {
        let lasts = |silence: &&Silence| silence.until - silence.from >= STANDSTILL;
        let long = self.silences.iter().filter(lasts);
        let reported = long.map(|silence| format!("nobody took over {silence}"));
        reported.filter(|_| faults.len() == 1).collect()
    }

    /// `None` if no second counts.
    pub fn percent(&self) -> Option<f64> {
        (self.all > 0).then(|| 100.0 * self.good as f64 / self.all as f64)
    }
}

impl Silence {
    /// The faults that were active at that time, or had ended shortly before.
    pub fn faults(&self, spans: &[FaultSpan]) -> Vec<FaultKind> {
        let (from, until) = (self.from * SECOND, self.until * SECOND);
        let stood = spans.iter().filter(|span| {
            let ended_at = span.ended_at.map_or(u64::MAX, Nanos::get);
            span.begun_at.get() < until && ended_at.saturating_add(AFTERMATH) > from
        });
        stood.map(|span| span.kind).collect()
    }
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (partition, from, until) = (&self.partition, self.from, self.until);
        write!(f, "{partition} from {from} s to {until} s")
    }
}

impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.percent() {
            Some(percent) => write!(f, "{percent:.1} % of {} partition-seconds", self.all),
            None => f.write_str("unknown, no second counts"),
        }
    }
}

fn is_excused(second: u64, spans: &[FaultSpan]) -> bool {
    let (start, end) = (second * SECOND, (second + 1) * SECOND);
    spans.iter().any(|span| {
        let stands_until = match span.ended_at {
            _ if !span.takes_majority => span.injected_at.get(),
            Some(ended_at) => ended_at.get(),
            None => u64::MAX,
        };
        end > span.begun_at.get() && start < stands_until.saturating_add(GRACE)
    })
}

#[cfg(test)]
mod tests {
    use flotilla_checker::history::{
        Offset, Operation, ProcessNumber, Produce, Produced, RecordValue,
    };

    use super::*;

    fn sent(topic: &str, partition: u32, invoked_ms: u64, took_ms: Option<u64>) -> Operation {
        let millis = |millis: u64| Nanos::new(millis * 1_000_000);
        let process = ProcessNumber::new(1);
        let value = RecordValue::new(process, invoked_ms);
        let request = Produce::new(TopicPartition::new(topic, partition), [value]);
        let call = Operation::call(process, millis(invoked_ms), request);
        match took_ms {
            Some(took) => call.ok(millis(invoked_ms + took), Produced::from(Offset::new(0), 1)),
            None => call.open(),
        }
    }

    fn at(partition: u32, invoked_ms: u64, took_ms: Option<u64>) -> Operation {
        sent("steady", partition, invoked_ms, took_ms)
    }

    fn span(begun_s: u64, ended_s: Option<u64>, takes_majority: bool) -> FaultSpan {
        FaultSpan {
            kind: FaultKind::Kill,
            what: String::new(),
            begun_at: Nanos::new(begun_s * SECOND),
            injected_at: Nanos::new(begun_s * SECOND),
            ended_at: ended_s.map(|second| Nanos::new(second * SECOND)),
            takes_majority,
        }
    }

    #[test]
    fn second_is_available_if_one_write_is_acknowledged_in_time() {
        let history = [
            at(0, 100, Some(20)),
            at(0, 200, None),
            at(0, 1_100, Some(1_500)),
            at(0, 7_000, Some(1_000)),
            at(1, 100, None),
        ];
        let availability = Availability::of(&history.into_iter().collect(), &[]);
        // No records were sent in the seconds between.
        assert_eq!((availability.good, availability.all), (2, 4));
        let silences = availability.silences.iter().map(Silence::to_string);
        let silences: Vec<_> = silences.collect();
        assert_eq!(
            silences,
            ["steady/0 from 1 s to 2 s", "steady/1 from 0 s to 1 s"]
        );
        assert_eq!(availability.to_string(), "50.0 % of 4 partition-seconds");
    }

    #[test]
    fn seconds_after_a_fault_or_without_a_majority_are_excluded() {
        let history: History = (0..40)
            .map(|second| at(0, second * 1_000, Some(5)))
            .collect();
        let count = |spans: &[FaultSpan]| Availability::of(&history, spans).all;
        assert_eq!(
            count(&[span(10, Some(20), false), span(30, None, false)]),
            30
        );
        assert_eq!(count(&[span(10, Some(20), true)]), 25);
        assert_eq!(count(&[span(30, None, true)]), 30);
    }

    #[test]
    fn a_silence_names_the_faults_around_it() {
        let silence = Silence {
            partition: TopicPartition::new("steady", 0),
            from: 40,
            until: 42,
        };
        let spans = [
            span(10, Some(20), false),
            span(20, Some(30), false),
            span(41, None, false),
            span(42, None, false),
        ];
        assert_eq!(silence.faults(&spans[..1]), []);
        assert_eq!(silence.faults(&spans), [FaultKind::Kill, FaultKind::Kill]);
    }

    #[test]
    fn seconds_in_which_producers_wait_are_not_counted() {
        let history = [sent("idempotent", 0, 100, Some(5))];
        let availability = Availability::of(&history.into_iter().collect(), &[]);
        assert_eq!(availability.to_string(), "unknown, no second counts");
    }
}
