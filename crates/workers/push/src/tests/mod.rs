//! A seeded simulation of one queue. `make sim-queues` runs it with many seeds, and with the planted defects.
//!
//! ```text
//!   workers ──calls──► owners: the real delivery and client ──gRPC in memory──► cluster: job, topic, progress, dead letters
//!      └───────────────────────────► history ◄─────────────────────────────────────┘
//! ```
//!
//! Time is tokio's paused clock. The checks see only the history. The broker's forwarding of calls, filters, rewinds, redrives
//! and retention are not simulated.

mod checks;
mod cluster;
mod history;
mod owners;
mod services;
mod simulation;
mod timeline;
mod worker;

use std::collections::BTreeMap;

use self::checks::check;
use self::simulation::simulate;

/// `FLOTILLA_QUEUE_FIRST_SEED` repeats a seed that has failed.
#[test]
fn simulated_queue_keeps_its_guarantees() {
    let first = number_from("FLOTILLA_QUEUE_FIRST_SEED").unwrap_or(0);
    let seeds = number_from("FLOTILLA_QUEUE_SEEDS").unwrap_or(8);
    let mut counts = BTreeMap::new();
    for seed in first..first + seeds {
        let history = simulate(seed);
        if let Err(violation) = check(&history) {
            println!("{history}");
            panic!("seed {seed}: {violation}");
        }
        for (_, event) in &history.events {
            *counts.entry(event.label()).or_insert(0_u64) += 1;
        }
    }
    println!("{seeds} seeds: {counts:#?}");
    if seeds >= 8 {
        for label in [
            "Accept: Settled",
            "Accept: AlreadyFinished",
            "Accept: Stale",
            "Accept: no response",
            "Release: Settled",
            "Reject: Settled",
            "Renew: Settled",
            "forged receipt",
            "dead letter",
            "Crash",
            "HandOver",
            "Stall",
            "AppendRefused",
            "AppendUnconfirmed",
        ] {
            assert!(counts.contains_key(label), "never simulated: {label}");
        }
    }
}

#[test]
fn simulated_queue_repeats_the_history_of_a_seed() {
    for seed in 0..number_from("FLOTILLA_QUEUE_SEEDS").map_or(2, |seeds| seeds.div_ceil(10)) {
        let first = simulate(seed).events;
        let second = simulate(seed).events;
        for (first, second) in first.iter().zip(&second) {
            assert_eq!(first, second, "seed {seed}");
        }
        assert_eq!(first.len(), second.len(), "seed {seed}");
    }
}

/// It must run alone, because a defect is planted in the whole process.
#[cfg(feature = "planted-defects")]
#[test]
#[ignore = "`make sim-queues` runs it"]
fn simulation_detects_planted_defects() {
    use flotilla_types::Defect;

    use self::checks::Guarantee;

    for (defect, guarantee) in [
        (Defect::ConfirmUnsaved, Guarantee::ConfirmationIsFinal),
        (Defect::DropExpired, Guarantee::NoLoss),
        (Defect::LeaseKeyTwice, Guarantee::OneLease),
    ] {
        defect.plant();
        let name = defect.name();
        let found = (0..200).find_map(|seed| {
            let violation = check(&simulate(seed)).err()?;
            (violation.guarantee == guarantee).then_some((seed, violation))
        });
        let (seed, violation) = found.unwrap_or_else(|| panic!("{name} is not detected"));
        println!("{name} is detected with seed {seed}: {violation}");
    }
}

fn number_from(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap())
}
