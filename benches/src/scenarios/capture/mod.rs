//! Measures change capture from PostgreSQL: throughput, latency, and the copy of a table.
//!
//! It is compared with `pg_recvlogical`, which receives the same changes and discards them, and with Debezium, whose events
//! are counted and dropped.

mod avro;
mod bench;
mod comparison;
mod copy;
mod copy_with_kills;
mod debezium;
mod idle_database;
mod latency;
mod throughput;

use anyhow::Result;
pub(super) use avro::run as run_avro;
pub(super) use comparison::run as run_comparison;
pub(super) use copy_with_kills::run as run_copy;
use flotilla_harness::phase::phase;
pub(super) use idle_database::run as run_idle;

use self::bench::Bench;
use self::copy::CopyRate;
use self::debezium::Debezium;
use self::latency::Latency;
use self::throughput::{Receiver, TABLES, Throughput};
use super::Context;
use crate::arguments::CaptureArgs;
use crate::report::{Better, Figure, Goal, Judged, Report};

pub(super) async fn run(context: &Context, args: &CaptureArgs) -> Result<Report> {
    let changes = context.common.or(args.changes, 500_000, 20_000);
    let rows = context.common.or(args.rows, 1_000_000, 20_000);
    let runs = context.common.or(args.runs, 3, 1);
    let debezium = Debezium::build(&context.scratch).await;
    let mut report = context.begin("capture").await?;
    let bench = Bench::start(1).await;
    let mut throughputs = Vec::new();
    for run in 0..runs {
        let measured = bench.throughput(run, changes, debezium.as_ref().ok());
        let throughput = measured.await?;
        phase(format_args!("capture: run {}: {throughput:?}", run + 1));
        report.detail(&throughput)?;
        throughputs.push(throughput);
    }
    let latency_rows = context.common.or(None, 10_000, 500);
    let latency = bench.latency(latency_rows).await?;
    phase(format_args!("capture: latency {latency:?}"));
    let copy = bench.copy(rows).await?;
    phase(format_args!("capture: copy {copy:?}"));
    report.figures = figures(&throughputs, latency, copy);
    match &debezium {
        Ok(debezium) => {
            let theirs = bench.latency_of_debezium(debezium, latency_rows).await?;
            phase(format_args!("capture: latency of Debezium {theirs:?}"));
            let figures = figures_of_debezium(&throughputs, latency, theirs);
            report.figures.extend(figures);
        }
        Err(error) => {
            let reason = format!("Debezium was not measured: {error:#}");
            report.notes.push(reason);
        }
    }
    report.notes.push(format!(
        "one node and one PostgreSQL server; {changes} inserts of 200 bytes in {TABLES} tables wait in the log, and are received by \
         pg_recvlogical, Debezium and the connector, one after the other; latency from the statement to the consumer at 1,000 \
         changes per second; copy of {rows} rows, compared with COPY to /dev/null"
    ));
    Ok(report)
}

const fn higher(must: f64, aim: f64) -> Goal {
    Goal {
        judged: Judged::Median,
        better: Better::Higher,
        must,
        aim,
    }
}

fn figures(throughputs: &[Throughput], latency: Latency, copy: CopyRate) -> Vec<Figure> {
    let samples = |value: fn(&Throughput) -> f64| throughputs.iter().map(value).collect();
    let mut figures = vec![
        Figure::new("capture.rate", "1/s", samples(|run| run.connector.rate)),
        Figure::new(
            "capture.rate_of_pg_recvlogical",
            "1/s",
            samples(|run| run.pg_recvlogical),
        ),
        Figure::new(
            "capture.rate_to_pg_recvlogical",
            "x",
            samples(|run| run.connector.rate / run.pg_recvlogical),
        )
        .judged_by(higher(0.5, 0.9)),
    ];
    let p50 = Figure::new("capture.latency_p50", "ms", vec![latency.p50_ms]);
    let p99 = Figure::new("capture.latency_p99", "ms", vec![latency.p99_ms]);
    let ratio = copy.connector / copy.copy_command;
    figures.extend([
        p50.judged(Judged::Median, 20.0, 5.0),
        p99.judged(Judged::Median, 150.0, 50.0),
        Figure::new("capture.copy_rate", "1/s", vec![copy.connector]),
        Figure::new("capture.copy_rate_to_copy_command", "x", vec![ratio])
            .judged_by(higher(0.1, 0.25)),
    ]);
    figures
}

fn figures_of_debezium(throughputs: &[Throughput], ours: Latency, theirs: Latency) -> Vec<Figure> {
    let both = throughputs.iter();
    let both = both.filter_map(|run| Some((run.connector, run.debezium?)));
    let both: Vec<(Receiver, Receiver)> = both.collect();
    let samples = |value: fn(&(Receiver, Receiver)) -> f64| both.iter().map(value).collect();
    let rate_ratio = samples(|(ours, theirs)| ours.rate / theirs.rate);
    let megabytes = |receiver: Receiver| receiver.resident_bytes as f64 / 1e6;
    vec![
        Figure::new(
            "capture.rate_of_debezium",
            "1/s",
            samples(|(_, theirs)| theirs.rate),
        ),
        Figure::new("capture.rate_to_debezium", "x", rate_ratio).judged_by(higher(1.5, 2.5)),
        Figure::new("capture.latency_p50_of_debezium", "ms", vec![theirs.p50_ms]),
        Figure::new("capture.latency_p99_of_debezium", "ms", vec![theirs.p99_ms]),
        Figure::new(
            "capture.latency_p50_to_debezium",
            "x",
            vec![ours.p50_ms / theirs.p50_ms],
        )
        .judged(Judged::Median, 0.1, 0.1),
        Figure::new(
            "capture.memory",
            "MB",
            both.iter().map(|(ours, _)| megabytes(*ours)).collect(),
        ),
        Figure::new(
            "capture.memory_of_debezium",
            "MB",
            both.iter().map(|(_, theirs)| megabytes(*theirs)).collect(),
        ),
        Figure::new(
            "capture.start",
            "s",
            samples(|(ours, _)| ours.start_seconds),
        ),
        Figure::new(
            "capture.start_of_debezium",
            "s",
            samples(|(_, theirs)| theirs.start_seconds),
        ),
    ]
}
