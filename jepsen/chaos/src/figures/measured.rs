//! Measured values with their limits.

use std::fmt;
use std::time::Duration;

use flotilla_checker::{Property, Report};
use serde_json::{Value, json};

use crate::run::{CheckResult, RunVerdict};

/// A measured value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measure {
    what: String,
    value: String,
    /// `None` if the value is only reported.
    limit: Option<String>,
    is_reached: bool,
}

/// All values of a figure.
#[derive(Clone, Debug, PartialEq)]
pub struct Measured {
    pub figure: &'static str,
    pub seed: u64,
    pub measures: Vec<Measure>,
    /// Additional data for `figure.json`.
    pub details: Value,
}

impl Measure {
    /// A value without a limit.
    pub(super) fn reported(what: impl Into<String>, value: impl fmt::Display) -> Self {
        Self {
            what: what.into(),
            value: value.to_string(),
            limit: None,
            is_reached: true,
        }
    }

    pub(super) fn none(what: impl Into<String>, count: usize) -> Self {
        Self::at_most(what, count as u64, 0)
    }

    pub(super) fn at_most(what: impl Into<String>, value: u64, limit: u64) -> Self {
        Self {
            what: what.into(),
            value: value.to_string(),
            limit: Some(match limit {
                0 => "0".to_owned(),
                limit => format!("at most {limit}"),
            }),
            is_reached: value <= limit,
        }
    }

    pub(super) fn at_least(what: impl Into<String>, value: u64, limit: u64) -> Self {
        Self {
            what: what.into(),
            value: value.to_string(),
            limit: Some(format!("at least {limit}")),
            is_reached: value >= limit,
        }
    }

    /// A `value` of `None` means that the expected event did not occur.
    pub(super) fn below(what: impl Into<String>, value: Option<Duration>, limit: Duration) -> Self {
        Self {
            what: what.into(),
            value: shown(value),
            limit: Some(format!("below {}", shown(Some(limit)))),
            is_reached: value.is_some_and(|value| value < limit),
        }
    }

    pub(super) fn holds(
        what: impl Into<String>,
        value: impl fmt::Display,
        limit: &str,
        is_reached: bool,
    ) -> Self {
        Self {
            what: what.into(),
            value: value.to_string(),
            limit: Some(limit.to_owned()),
            is_reached,
        }
    }

    fn to_json(&self) -> Value {
        json!({
            "what": self.what,
            "value": self.value,
            "limit": self.limit,
            "reached": self.limit.as_ref().map(|_| self.is_reached),
        })
    }
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { what, value, .. } = self;
        match &self.limit {
            None => write!(f, "{what}: {value}"),
            Some(limit) => write!(f, "{what}: {value} ({limit}: {})", word(self.is_reached)),
        }
    }
}

impl Measured {
    pub fn is_reached(&self) -> bool {
        self.measures.iter().all(|measure| measure.is_reached)
    }

    pub fn to_json(&self) -> Value {
        json!({
            "figure": self.figure,
            "seed": self.seed,
            "reached": self.is_reached(),
            "measures": self.measures.iter().map(Measure::to_json).collect::<Vec<_>>(),
            "details": self.details,
        })
    }

    /// A row of `jepsen/FAULTS.md`.
    pub fn row(&self) -> String {
        let measures: Vec<_> = self.measures.iter().map(Measure::to_string).collect();
        format!(
            "| {} | {} | `chaos figure {} --seed {}` | {} |",
            self.figure,
            measures.join("; "),
            self.figure,
            self.seed,
            word(self.is_reached())
        )
    }
}

const fn word(is_reached: bool) -> &'static str {
    if is_reached { "reached" } else { "missed" }
}

/// The results of the checkers as measures. No guarantee may be violated, and the run must be conclusive.
pub(super) fn of_judgement(judgement: &RunVerdict, breakdowns: &[String]) -> Vec<Measure> {
    let report = &judgement.report;
    let lost = [Property::LostWrite, Property::Unseen];
    let duplicated = [
        Property::Duplicate,
        Property::InconsistentOffsets,
        Property::IdempotentProducer,
    ];
    let out_of_order = [
        Property::IntNonmonotonicSend,
        Property::NonmonotonicSend,
        Property::RealTimeOrder,
        Property::SendOrder,
    ];
    let named = [&lost[..], &duplicated, &out_of_order].concat();
    let rest = Property::ALL.into_iter().filter(|one| !named.contains(one));
    let rest: Vec<_> = rest.collect();
    let mut measures = vec![
        Measure::reported("acknowledged records", report.coverage.acknowledged_records),
        Measure::none("lost", count(report, &lost)),
        Measure::none("duplicated", count(report, &duplicated)),
        Measure::none("out of order", count(report, &out_of_order)),
        Measure::none("other broken promises", count(report, &rest)),
        Measure::none("breakdowns", breakdowns.len()),
    ];
    if judgement.ruling == CheckResult::Unknown {
        let unmet: Vec<_> = report.unmet.iter().map(ToString::to_string).collect();
        let what = "the run proves something";
        measures.push(Measure::holds(what, unmet.join(", "), "yes", false));
    }
    measures
}

fn count(report: &Report, properties: &[Property]) -> usize {
    let counts = properties.iter().map(|one| report.counts.get(one));
    counts.flatten().sum()
}

pub(super) fn shown(time: Option<Duration>) -> String {
    match time {
        None | Some(Duration::MAX) => "never".to_owned(),
        Some(time) if time < Duration::from_secs(10) => format!("{} ms", time.as_millis()),
        Some(time) => format!("{:.1} s", time.as_secs_f64()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(measures: Vec<Measure>) -> Measured {
        Measured {
            figure: "leader-kills",
            seed: 7,
            measures,
            details: json!({}),
        }
    }

    #[test]
    fn a_figure_is_reached_if_every_limit_is() {
        let reported = Measure::reported("kills", 100);
        let good = Measure::below(
            "p50",
            Some(Duration::from_millis(900)),
            Duration::from_secs(1),
        );
        let reached = measured(vec![reported, good.clone(), Measure::none("lost", 0)]);
        assert!(reached.is_reached());
        assert_eq!(
            reached.row(),
            "| leader-kills | kills: 100; p50: 900 ms (below 1000 ms: reached); lost: 0 (0: reached) \
             | `chaos figure leader-kills --seed 7` | reached |"
        );
        let never = Measure::below("worst", None, Duration::from_secs(3));
        let missed = measured(vec![good, never]);
        assert!(!missed.is_reached());
        assert_eq!(missed.to_json()["measures"][1]["reached"], false);
        assert!(!measured(vec![Measure::at_least("moves", 19, 20)]).is_reached());
    }
}
