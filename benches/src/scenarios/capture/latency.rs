//! The time from a change until it is received, at 1,000 changes per second.

use std::time::Duration;

use anyhow::{Context as _, Result};
use flotilla_client::{ConsumerConfig, OffsetSpec, WorkName};
use flotilla_postgres::Session;
use serde::Serialize;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::bench::{Bench, TIMEOUT};
use super::debezium::Debezium;
use crate::summary::quantile_of_sorted;

const INTERVAL: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Latency {
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
}

impl Bench {
    /// From the statement until a consumer of the topic has the change.
    pub(super) async fn latency(&self, rows: usize) -> Result<Latency> {
        let name = WorkName::parse("latency")?;
        let table = "latency".to_owned();
        let session = self.create(&table).await?;
        let topics = self
            .connect(&name, std::slice::from_ref(&table), "never")
            .await?;
        self.wait_until_streaming(&name).await;
        let mut consumer = self.client.consumer(ConsumerConfig::default())?;
        for topic in &topics {
            consumer.assign_topic(topic, OffsetSpec::Earliest).await?;
        }

        let writing = write(session, table, rows);
        let mut received = vec![None; rows];
        let mut count = 0;
        while count < rows {
            let records = timeout(TIMEOUT, consumer.poll(10_000)).await;
            for record in records.context("changes are missing")?? {
                let key = record.key.as_deref().unwrap_or_default();
                let key: serde_json::Value = serde_json::from_slice(key)?;
                let id = key["id"].as_u64().context("the key has an id")?;
                let place = received.get_mut(usize::try_from(id)?);
                *place.context("an id that was not written")? = Some(Instant::now());
                count += 1;
            }
        }
        let sent = writing.await??;
        self.client.admin().delete_connector(&name, false).await?;
        latency(&sent, &received)
    }

    /// From the statement until Debezium has called the program.
    pub(super) async fn latency_of_debezium(
        &self,
        debezium: &Debezium,
        rows: usize,
    ) -> Result<Latency> {
        let table = "latency_debezium".to_owned();
        let session = self.create(&table).await?;
        let tables = std::slice::from_ref(&table);
        let slot = debezium
            .create_slot(&self.postgres, "debezium_latency", tables)
            .await?;
        let mut running = debezium.start(&self.postgres, &slot)?;
        // This row shows that it is streaming.
        session
            .execute("INSERT INTO latency_debezium VALUES (-1)")
            .await?;
        while running.next().await?.id != -1 {}

        let writing = write(session, table, rows);
        let mut received = Vec::with_capacity(rows);
        while received.len() < rows {
            let batch = timeout(TIMEOUT, running.next()).await;
            let batch = batch.context("changes are missing")??;
            // Rows arrive in the order of their ids.
            received.resize(usize::try_from(batch.id)? + 1, Some(batch.at));
        }
        let sent = writing.await??;
        running.stop().await?;
        debezium.drop_slot(&self.postgres, &slot).await?;
        latency(&sent, &received)
    }

    async fn create(&self, table: &str) -> Result<Session> {
        let session = self.postgres.session().await;
        let create = format!("CREATE TABLE {table} (id bigint PRIMARY KEY, text text)");
        session.execute(&create).await?;
        Ok(session)
    }
}

/// Inserts a row every millisecond. Returns the time of each statement.
fn write(session: Session, table: String, rows: usize) -> AbortOnDropHandle<Result<Vec<Instant>>> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut sent = Vec::with_capacity(rows);
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
        for id in 0..rows {
            ticks.tick().await;
            sent.push(Instant::now());
            let insert = format!("INSERT INTO {table} VALUES ({id}, repeat('x', 150))");
            session.execute(&insert).await?;
        }
        Ok(sent)
    }))
}

fn latency(sent: &[Instant], received: &[Option<Instant>]) -> Result<Latency> {
    let times = sent.iter().zip(received).map(|(sent, received)| {
        let received = received.context("a change is missing")?;
        Ok(received.duration_since(*sent).as_micros() as u64)
    });
    let mut times = times.collect::<Result<Vec<_>>>()?;
    times.sort_unstable();
    let quantile = |part| quantile_of_sorted(&times, part).map(|micros| micros as f64 / 1e3);
    Ok(Latency {
        p50_ms: quantile(0.5).context("no row was written")?,
        p99_ms: quantile(0.99).context("no row was written")?,
    })
}
