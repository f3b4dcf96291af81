//! The log that a server keeps for a captured database in which nothing changes, while another database is busy.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context as _, Result};
use flotilla_client::WorkName;
use flotilla_harness::phase::phase;
use flotilla_postgres::Session;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::task::AbortOnDropHandle;

use super::bench::Bench;
use crate::arguments::CaptureIdleArgs;
use crate::report::{Figure, Judged, Report};
use crate::scenarios::Context;

/// The log that the server writes in this time may be kept.
const WINDOW: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const BUSY: &str = "CREATE TABLE busy (id bigint, text text)";
const WRITE: &str =
    "INSERT INTO busy SELECT n, repeat(md5(n::text), 6) FROM generate_series(1, 200) n";
const EMPTY: &str = "TRUNCATE busy";
const WRITES_UNTIL_EMPTY: usize = 1_000;

pub(in crate::scenarios) async fn run(context: &Context, args: &CaptureIdleArgs) -> Result<Report> {
    let seconds = context.common.or(args.seconds, 600, 90);
    let mut report = context.begin("capture-idle").await?;
    let bench = Bench::start(1).await;
    let session = bench.postgres.session().await;
    session
        .execute("CREATE TABLE quiet (id int PRIMARY KEY)")
        .await?;
    session.execute("CREATE DATABASE busy").await?;
    let name = WorkName::parse("quiet")?;
    bench
        .connect(&name, &["quiet".to_owned()], "initial")
        .await?;
    bench.wait_until_streaming(&name).await;
    let busy = Session::connect(&bench.postgres.source("busy")).await?;
    let writing = AbortOnDropHandle::new(tokio::spawn(write(busy)));

    let started = Instant::now();
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut written = VecDeque::new();
    let (mut retained_max, mut share_max) = (0.0_f64, 0.0_f64);
    while started.elapsed() < Duration::from_secs(seconds) && !writing.is_finished() {
        ticks.tick().await;
        let (end, retained) = positions(&session).await?;
        written.push_back((Instant::now(), end));
        // Until the window is full, it is unknown what the server writes in this time.
        while let Some((at, before)) = written.front()
            && at.elapsed() >= WINDOW
        {
            retained_max = retained_max.max(retained);
            share_max = share_max.max(retained / (end - before).max(1.0));
            written.pop_front();
        }
    }
    if writing.is_finished() {
        writing.await??;
    }
    phase(format_args!(
        "capture-idle: {retained_max} bytes, {share_max} of the limit"
    ));
    report.figures = vec![
        Figure::new("capture-idle.retained_wal", "MB", vec![retained_max / 1e6]),
        Figure::new(
            "capture-idle.retained_wal_to_a_minute",
            "x",
            vec![share_max],
        )
        .judged(Judged::Worst, 1.0, 0.5),
    ];
    report.notes.push(format!(
        "greatest amount of log that the server kept for the slot of an idle database in {seconds} s, and its ratio to what the server \
         had written in the last {} s",
        WINDOW.as_secs()
    ));
    Ok(report)
}

async fn write(busy: Session) -> Result<()> {
    busy.execute(BUSY).await?;
    let mut ticks = interval(WRITE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for count in 1.. {
        ticks.tick().await;
        busy.execute(WRITE).await?;
        if count % WRITES_UNTIL_EMPTY == 0 {
            busy.execute(EMPTY).await?;
        }
    }
    Ok(())
}

/// The end of the log, and how much of it is kept for the slot, in bytes.
async fn positions(session: &Session) -> Result<(f64, f64)> {
    let sql = "SELECT pg_wal_lsn_diff(pg_current_wal_lsn(), '0/0'), pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn) \
               FROM pg_replication_slots";
    let row = session.row(sql).await?.context("there is a slot")?;
    let number = |column| row.number(column).context("the slot has a position");
    Ok((number(0)?, number(1)?))
}
