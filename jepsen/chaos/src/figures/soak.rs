//! **soak.** 15 minutes of mixed faults at 5,000 records per second. No node may panic, and partitions must accept
//! writes in almost every second. Two nodes are never down for long at the same time, because then no partition
//! could accept writes.

use std::time::Duration;

use serde_json::json;

use super::measured::{Measure, Measured, of_judgement};
use super::{Figure, FigureOptions, ReportProgress};
use crate::files::write_files;
use crate::full_world::FullWorld;
use crate::run::{RunOptions, execute_run};
use crate::workload::{Stream, Workload};
use crate::world::World;

const NODES: usize = 3;
const SECONDS: u32 = 15 * 60;
/// Higher than the required rate, because faults delay some producers.
const RATE: u32 = 6_200;
const ACKNOWLEDGED_PER_SECOND: u64 = 5_000;
const AVAILABLE_PERCENT: f64 = 99.0;
/// At least one in this many seconds must count. Otherwise, the faults were too close to each other for a meaningful
/// result.
const COUNTED_ONE_IN: u32 = 3;

pub(super) async fn measure(
    options: &FigureOptions,
    say: ReportProgress<'_>,
) -> anyhow::Result<Measured> {
    let world = FullWorld::start(&options.binary, NODES, options.seed).await?;
    world.keep_majority().await;
    let seconds = options.rounds.unwrap_or(SECONDS);
    let mut faults = world.fault_kinds();
    faults.retain(|kind| kind.long_outage().is_none());
    let run_options = RunOptions {
        seed: options.seed,
        length: Duration::from_secs(seconds.into()),
        faults,
        workloads: Workload::defaults(),
        rate: RATE,
    };
    let run = execute_run(&world, run_options, |what: &str| say(what)).await?;
    write_files(&run, &options.out)?;
    world.keep_logs(&options.out).await?;
    let available = &run.availability;
    let is_available = available
        .percent()
        .is_some_and(|percent| percent >= AVAILABLE_PERCENT);
    let mut measures = vec![
        Measure::reported("faults", run.spans.len()),
        Measure::at_least(
            "acknowledged records per second",
            run.judgement.report.coverage.acknowledged_records as u64
                / run.worked_for.as_secs().max(1),
            ACKNOWLEDGED_PER_SECOND,
        ),
        Measure::holds(
            "partition-seconds that took a write",
            available,
            "at least 99 %",
            is_available,
        ),
        Measure::at_least(
            "partition-seconds that count",
            available.all as u64,
            (Stream::STEADY_PARTITIONS * seconds / COUNTED_ONE_IN).into(),
        ),
    ];
    measures.extend(of_judgement(&run.judgement, &run.breakdowns));
    Ok(Measured {
        figure: Figure::Soak.name(),
        seed: options.seed,
        measures,
        details: json!({ "breakdowns": run.breakdowns, "troubles": run.troubles }),
    })
}
