//! Debezium in a process of its own, without a broker: its events are counted and dropped.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use flotilla_harness::postgres::Postgres;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{Instant, timeout};

use super::bench::{TIMEOUT, selected};
use crate::process::{Memory, Process};
use crate::scratch::Scratch;

const POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/debezium/pom.xml");
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two rows that show whether Debezium is streaming.
const MARKER_INTERVAL: Duration = Duration::from_millis(500);

/// The compiled program.
pub(super) struct Debezium {
    output: TempDir,
    classpath: String,
}

/// A replication slot and its tables, with Debezium's own notes about the position.
pub(super) struct DebeziumSlot {
    name: String,
    tables: String,
    notes: PathBuf,
}

pub(super) struct RunningDebezium {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    pub(super) started: Instant,
}

/// The output of the program after each batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Received {
    pub(super) at: Instant,
    /// Events since the start.
    pub(super) count: usize,
    /// Id of the last row.
    pub(super) id: i64,
}

impl Debezium {
    /// Compiles the program. Fails if Java or Maven is missing.
    pub(super) async fn build(scratch: &Scratch) -> Result<Self> {
        let output = scratch.fresh("debezium")?;
        let classpath = output.path().join("classpath");
        let built = Command::new("mvn")
            .args(["--quiet", "--batch-mode", "--file", POM, "compile"])
            .arg("dependency:build-classpath")
            .arg(format!("-Dmdep.outputFile={}", classpath.display()))
            .arg(format!("-Doutput={}", output.path().display()))
            .stdin(Stdio::null())
            .output()
            .await
            .context("Maven cannot be started")?;
        if !built.status.success() {
            let errors = String::from_utf8_lossy(&built.stdout).into_owned();
            let first = errors.lines().next().unwrap_or_default();
            bail!("Maven has failed: {first}");
        }
        let classes = output.path().join("classes");
        let libraries = std::fs::read_to_string(classpath)?;
        Ok(Self {
            classpath: format!("{}:{}", classes.display(), libraries.trim()),
            output,
        })
    }

    /// Creates a slot for these tables. From now on, Debezium gets all their changes, including those made while it is not
    /// running.
    pub(super) async fn create_slot(
        &self,
        postgres: &Postgres,
        name: &str,
        tables: &[String],
    ) -> Result<DebeziumSlot> {
        let session = postgres.session().await;
        let marker = format!("{name}_marker");
        let tables = [tables, std::slice::from_ref(&marker)].concat();
        let created = format!(
            "CREATE TABLE {marker} (id bigint PRIMARY KEY); CREATE PUBLICATION {name} FOR TABLE {}",
            tables.join(", ")
        );
        session.execute(&created).await?;
        let slot = DebeziumSlot {
            name: name.to_owned(),
            tables: selected(&tables),
            notes: self.output.path().join(name),
        };
        let mut running = self.start(postgres, &slot)?;
        let deadline = Instant::now() + TIMEOUT;
        for id in 1.. {
            ensure!(Instant::now() < deadline, "Debezium receives nothing");
            let insert = format!("INSERT INTO {marker} VALUES (-{id})");
            session.execute(&insert).await?;
            if let Ok(received) = timeout(MARKER_INTERVAL, running.next()).await {
                received?;
                break;
            }
        }
        running.stop().await?;
        Ok(slot)
    }

    pub(super) async fn drop_slot(&self, postgres: &Postgres, slot: &DebeziumSlot) -> Result<()> {
        let name = &slot.name;
        let session = postgres.session().await;
        let drop = format!("SELECT pg_drop_replication_slot('{name}'); DROP PUBLICATION {name}");
        Ok(session.execute(&drop).await?)
    }

    /// Starts Debezium with its default settings.
    pub(super) fn start(
        &self,
        postgres: &Postgres,
        slot: &DebeziumSlot,
    ) -> Result<RunningDebezium> {
        let port = postgres.port().to_string();
        let properties = [
            ("name", "bench"),
            (
                "connector.class",
                "io.debezium.connector.postgresql.PostgresConnector",
            ),
            (
                "offset.storage",
                "org.apache.kafka.connect.storage.FileOffsetBackingStore",
            ),
            ("offset.storage.file.filename", path(&slot.notes)?),
            ("key.converter.schemas.enable", "false"),
            ("value.converter.schemas.enable", "false"),
            ("database.hostname", "127.0.0.1"),
            ("database.port", port.as_str()),
            ("database.user", "postgres"),
            ("database.password", "postgres"),
            ("database.dbname", "postgres"),
            ("topic.prefix", "bench"),
            ("plugin.name", "pgoutput"),
            ("slot.name", slot.name.as_str()),
            ("publication.name", slot.name.as_str()),
            ("publication.autocreate.mode", "disabled"),
            ("table.include.list", slot.tables.as_str()),
            ("snapshot.mode", "no_data"),
        ];
        let properties = properties.map(|(key, value)| format!("{key}={value}"));
        let started = Instant::now();
        let mut process = Command::new("java")
            .args(["-classpath", &self.classpath, "CountChanges"])
            .args(properties)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .context("Java cannot be started")?;
        let output = process.stdout.take().context("the output is piped")?;
        Ok(RunningDebezium {
            process,
            lines: BufReader::new(output).lines(),
            started,
        })
    }
}

impl RunningDebezium {
    /// The next batch. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Received> {
        let line = self.lines.next_line().await?;
        let line = line.context("Debezium has ended by itself")?;
        let at = Instant::now();
        let (count, key) = line.split_once(' ').context("a line without a key")?;
        let key: serde_json::Value = serde_json::from_str(key)?;
        Ok(Received {
            at,
            count: count.parse()?,
            id: key["id"].as_i64().context("the key has an id")?,
        })
    }

    pub(super) fn memory(&self) -> Result<Memory> {
        let id = self.process.id().context("Debezium is running")?;
        Process::Other(id).memory()
    }

    /// Ends the process, after it has noted its position.
    pub(super) async fn stop(mut self) -> Result<()> {
        drop(self.process.stdin.take());
        let ended = timeout(STOP_TIMEOUT, self.process.wait()).await;
        let status = ended.context("Debezium does not end")??;
        ensure!(status.success(), "Debezium has failed: {status}");
        Ok(())
    }
}

fn path(path: &Path) -> Result<&str> {
    path.to_str().context("the path is not UTF-8")
}
