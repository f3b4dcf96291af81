//! Determines when each fault begins and ends. The schedule depends only on the seed, so that a run can be
//! repeated.
//!
//! ```text
//!   round    |  1: kill, pause   | 2: quiet |  3: pause  | ...
//!   faults      ├────────┤                    ├──────┤
//!               ├────┤
//! ```
//!
//! The length of a round is random. One in four rounds has no faults, so that the cluster can recover. In each of
//! the others, a random set of the allowed faults occurs. It includes the next fault of a fixed rotation, so that a
//! sufficiently long run contains every fault. A fault ends within its round, and earlier if it leaves no majority.
//! Faults with a long outage delay the next round.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use crate::fault::{Fault, FaultKind};

/// Maximum duration of a fault that leaves no majority. Nothing happens in that time that could be checked.
const STANDSTILL_MAX: Duration = Duration::from_secs(3);

/// The parameters of a random schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleOptions {
    pub seed: u64,
    pub node_count: usize,
    /// The allowed kinds of faults. If it is empty, the schedule has no faults.
    pub kinds: Vec<FaultKind>,
    /// Length of the schedule.
    pub length: Duration,
    /// Minimum and maximum length of a round.
    pub round_min: Duration,
    pub round_max: Duration,
}

/// A fault with its scheduled time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Relative to the start of the schedule, as `ends`.
    pub begins: Duration,
    pub ends: Duration,
    pub fault: Fault,
    /// Seed for the random decisions that are made when the fault begins.
    pub seed: u64,
}

/// The faults of a run, sorted by their begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    pub steps: Vec<Step>,
}

impl ScheduleOptions {
    /// Rounds of 5 to 15 seconds, or shorter ones if there would be fewer than four.
    pub fn new(seed: u64, node_count: usize, kinds: Vec<FaultKind>, length: Duration) -> Self {
        let round_max = Duration::from_secs(15).min(length / 3);
        Self {
            seed,
            node_count,
            kinds,
            length,
            round_min: Duration::from_secs(5).min(round_max / 2),
            round_max,
        }
    }
}

impl Schedule {
    pub fn draw(options: &ScheduleOptions) -> Self {
        let mut rng = StdRng::seed_from_u64(options.seed);
        let mut kinds = options.kinds.clone();
        kinds.sort_unstable();
        kinds.dedup();
        kinds.shuffle(&mut rng);
        let mut steps = Vec::new();
        let (mut start, mut storms) = (Duration::ZERO, 0);
        while let Some(length) = draw_round(options, start, &mut rng) {
            let is_quiet = storms > 0 && rng.random_ratio(1, 4);
            let mut outage = Duration::ZERO;
            if !is_quiet && !kinds.is_empty() {
                let turn = storms % kinds.len();
                storms += 1;
                for (index, kind) in kinds.iter().enumerate() {
                    if index == turn || rng.random_ratio(1, kinds.len() as u32 + 1) {
                        steps.push(draw_step(*kind, options, start, length, &mut rng));
                        outage += kind.long_outage().unwrap_or_default();
                    }
                }
            }
            start += length + outage;
        }
        steps.sort_by_key(|step| step.begins);
        Self { steps }
    }

    /// The scheduled kinds without duplicates.
    pub fn kinds(&self) -> Vec<FaultKind> {
        let mut kinds: Vec<_> = self.steps.iter().map(|step| step.fault.kind()).collect();
        kinds.sort_unstable();
        kinds.dedup();
        kinds
    }
}

/// A random length for the round that begins at `start`. `None` if not enough time is left.
fn draw_round(options: &ScheduleOptions, start: Duration, rng: &mut StdRng) -> Option<Duration> {
    let left = options.length.checked_sub(start)?;
    if left < options.round_min || options.round_min.is_zero() {
        return None;
    }
    let longest = options.round_max.max(options.round_min).min(left);
    let millis = options.round_min.as_millis() as u64..=longest.as_millis() as u64;
    Some(Duration::from_millis(rng.random_range(millis)))
}

/// The fault begins in the first quarter of its round and ends before the last fifth.
fn draw_step(
    kind: FaultKind,
    options: &ScheduleOptions,
    start: Duration,
    length: Duration,
    rng: &mut StdRng,
) -> Step {
    let begins = start + length.mul_f64(rng.random_range(0.0..0.25));
    let mut ends = start + length.mul_f64(rng.random_range(0.4..0.8));
    let fault = kind.draw(options.node_count, rng);
    if fault.takes_majority(options.node_count) {
        ends = ends.min(begins + STANDSTILL_MAX);
    }
    Step {
        begins,
        ends,
        fault,
        seed: rng.random(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(seed: u64) -> ScheduleOptions {
        let kinds = vec![FaultKind::Kill, FaultKind::Pause, FaultKind::Isolate];
        ScheduleOptions::new(seed, 3, kinds, Duration::from_secs(120))
    }

    #[test]
    fn schedule_depends_only_on_its_seed() {
        assert_eq!(Schedule::draw(&options(7)), Schedule::draw(&options(7)));
        assert_ne!(Schedule::draw(&options(7)), Schedule::draw(&options(8)));
        let mut turned = options(7);
        turned.kinds.reverse();
        assert_eq!(Schedule::draw(&options(7)), Schedule::draw(&turned));
    }

    #[test]
    fn every_kind_is_scheduled_and_every_fault_ends_in_time() {
        for seed in 0..200 {
            let options = options(seed);
            let schedule = Schedule::draw(&options);
            assert_eq!(schedule.kinds().len(), 3, "seed {seed}");
            assert!(schedule.steps.is_sorted_by_key(|step| step.begins));
            for step in &schedule.steps {
                assert!(step.begins < step.ends && step.ends <= options.length);
            }
        }
    }

    #[test]
    fn a_majority_is_never_away_for_long() {
        let kinds = vec![FaultKind::PowerCut, FaultKind::KillAll];
        let options = ScheduleOptions::new(11, 3, kinds, Duration::from_secs(1_000));
        let steps = Schedule::draw(&options).steps;
        let lasts = |step: &&Step| step.ends - step.begins > STANDSTILL_MAX;
        let long: Vec<_> = steps.iter().filter(lasts).collect();
        assert!(!long.is_empty() && long.len() < steps.len());
        for step in long {
            let Fault::PowerCut { nodes } = &step.fault else {
                panic!("{step:?}");
            };
            assert_eq!(nodes.len(), 1);
        }
    }

    #[test]
    fn long_outages_delay_the_next_round() {
        let kind = FaultKind::MajorityWiped;
        let options = ScheduleOptions::new(2, 3, vec![kind], Duration::from_secs(600));
        let steps = Schedule::draw(&options).steps;
        assert!(steps.len() > 10);
        for pair in steps.windows(2) {
            assert!(pair[1].begins >= pair[0].ends + kind.long_outage().unwrap());
        }
    }

    #[test]
    fn some_rounds_are_quiet() {
        let mut options = options(3);
        options.kinds.truncate(1);
        options.length = Duration::from_secs(10_000);
        let storms = Schedule::draw(&options).steps.len();
        assert!((600..=900).contains(&storms), "{storms} of about 1,000");
    }

    #[test]
    fn short_runs_have_short_rounds_and_empty_options_give_no_steps() {
        let kinds = vec![FaultKind::Kill, FaultKind::Pause];
        let short = ScheduleOptions::new(5, 3, kinds, Duration::from_secs(9));
        assert!(Schedule::draw(&short).steps.len() >= 2);
        let none = ScheduleOptions::new(5, 3, Vec::new(), Duration::from_secs(9));
        assert_eq!(Schedule::draw(&none).steps, []);
    }
}
