//! The rate at which waiting changes are received, one receiver after the other.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use flotilla_client::WorkName;
use serde::Serialize;
use tokio::process::Command;
use tokio::time::Instant;

use super::bench::Bench;
use super::debezium::{Debezium, DebeziumSlot};
use crate::process::Process;

pub(super) const TABLES: usize = 5;
/// Rows of about 200 bytes, written by transactions of 10 rows.
pub(super) const ROWS_PER_TRANSACTION: usize = 10;
/// The slot of `pg_recvlogical`.
const OTHER_SLOT: &str = "bench";

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Throughput {
    pub(super) connector: Receiver,
    pub(super) pg_recvlogical: f64,
    pub(super) debezium: Option<Receiver>,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Receiver {
    /// Changes per second.
    pub(super) rate: f64,
    /// Until the first change.
    pub(super) start_seconds: f64,
    pub(super) resident_bytes: u64,
}

impl Bench {
    pub(super) async fn throughput(
        &self,
        run: usize,
        changes: usize,
        debezium: Option<&Debezium>,
    ) -> Result<Throughput> {
        let name = WorkName::parse(&format!("rate_{run}"))?;
        let session = self.postgres.session().await;
        let tables = (0..TABLES).map(|table| format!("rate_{run}_{table}"));
        let tables: Vec<_> = tables.collect();
        for table in &tables {
            let create = format!("CREATE TABLE {table} (id bigint PRIMARY KEY, text text)");
            session.execute(&create).await?;
        }
        let topics = self.connect(&name, &tables, "never").await?;
        self.wait_until_streaming(&name).await;
        let create_slot =
            format!("SELECT pg_create_logical_replication_slot('{OTHER_SLOT}', 'pgoutput')");
        session.execute(&create_slot).await?;
        let slot = match debezium {
            Some(debezium) => {
                let name = format!("debezium_{run}");
                Some(debezium.create_slot(&self.postgres, &name, &tables).await?)
            }
            None => None,
        };
        self.set_paused(&name, true).await?;

        let transactions = changes / ROWS_PER_TRANSACTION;
        let changes = transactions * ROWS_PER_TRANSACTION;
        session.execute(&load(&tables, transactions)).await?;
        let end = session.value("SELECT pg_current_wal_flush_lsn()").await?;
        let end = end.context("the log has an end")?;

        let theirs = self.receive(&end, &format!("flotilla_rate_{run}")).await?;
        session
            .execute(&format!("SELECT pg_drop_replication_slot('{OTHER_SLOT}')"))
            .await?;
        let debezium = match debezium.zip(slot) {
            Some((debezium, slot)) => Some(self.count(debezium, &slot, changes).await?),
            None => None,
        };

        let started = Instant::now();
        self.set_paused(&name, false).await?;
        self.wait_for_records(&topics, 1).await?;
        let start_seconds = started.elapsed().as_secs_f64();
        self.wait_for_records(&topics, changes as u64).await?;
        let ours = started.elapsed();
        let node = self.cluster.nodes().first().context("there is a node")?;
        let process = Process::Other(node.process_id().context("the node runs")?);
        let resident_bytes = process.memory()?.resident_bytes;
        self.client.admin().delete_connector(&name, false).await?;
        Ok(Throughput {
            connector: Receiver {
                rate: changes as f64 / ours.as_secs_f64(),
                start_seconds,
                resident_bytes,
            },
            pg_recvlogical: changes as f64 / theirs.as_secs_f64(),
            debezium,
        })
    }

    /// Receives and discards the changes up to `end` with `pg_recvlogical`.
    async fn receive(&self, end: &str, publication: &str) -> Result<Duration> {
        let started = Instant::now();
        let receiver = Command::new(self.postgres.program("pg_recvlogical"))
            .args([
                "--host=127.0.0.1",
                "--username=postgres",
                "--dbname=postgres",
                "--start",
                "--no-loop",
            ])
            .arg(format!("--port={}", self.postgres.port()))
            .arg(format!("--slot={OTHER_SLOT}"))
            .arg(format!("--endpos={end}"))
            .args(["--file=/dev/null", "--option=proto_version=1"])
            .arg(format!("--option=publication_names={publication}"))
            .stdin(Stdio::null())
            .status();
        ensure!(receiver.await?.success(), "pg_recvlogical has failed");
        Ok(started.elapsed())
    }

    /// Receives the changes with Debezium. Its start is not part of the rate.
    async fn count(
        &self,
        debezium: &Debezium,
        slot: &DebeziumSlot,
        changes: usize,
    ) -> Result<Receiver> {
        let mut running = debezium.start(&self.postgres, slot)?;
        let first = running.next().await?;
        let mut last = first;
        while last.count < changes {
            last = running.next().await?;
        }
        let seconds = last.at.duration_since(first.at).as_secs_f64();
        let result = Receiver {
            rate: (last.count - first.count) as f64 / seconds,
            start_seconds: first.at.duration_since(running.started).as_secs_f64(),
            resident_bytes: running.memory()?.resident_bytes,
        };
        running.stop().await?;
        debezium.drop_slot(&self.postgres, slot).await?;
        Ok(result)
    }
}

/// Inserts as many rows into each table.
pub(super) fn load(tables: &[String], transactions: usize) -> String {
    let inserts = tables.iter().enumerate().map(|(index, table)| {
        let last = ROWS_PER_TRANSACTION / TABLES;
        format!(
            "INSERT INTO {table} SELECT n * {last} + i, repeat(md5((n + {index})::text), 6) FROM generate_series(1, {last}) i;"
        )
    });
    let inserts: String = inserts.collect();
    format!("DO $$ BEGIN FOR n IN 1..{transactions} LOOP {inserts} COMMIT; END LOOP; END $$")
}
