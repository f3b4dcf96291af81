//! Changes of a PostgreSQL table that a connector writes to topics, while the database is killed again and again.
//!
//! Each transaction also writes its changes to an outbox and to a log in the database. At the end, the topics are compared
//! with this log and with the table.

use std::ops::Range;
use std::time::Duration;

use anyhow::ensure;
use flotilla_checker::history::{Action, ClientKind};
use flotilla_client::WorkName;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::{PostgresError, Session, Source};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::runtime::Handle;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::context::WorkloadContext;
use super::pace::Pace;
use crate::recorder::ProcessLog;

const PROCESSES: u32 = 3;
/// Number of rows that are changed.
const ROWS: u32 = 2_500;
/// The part of them that exists when the capture begins.
const EXISTING_ROWS: u32 = 1_500;
/// Rows of most transactions, and of one in [`LARGE_ONE_IN`].
const SMALL: Range<u32> = 1..4;
const LARGE: u32 = 300;
const LARGE_ONE_IN: u32 = 50;
const ROLLBACK_ONE_IN: u32 = 10;
const RECONNECT_DELAY: Duration = Duration::from_millis(200);
const SLOT_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two failures of the database, and the duration of each.
const UP_MS: Range<u64> = 5_000..20_000;
const DOWN_MS: Range<u64> = 0..3_000;

/// `change` inserts, updates or deletes a row and notes what it has done. The lock on `versions` puts the changes of a row
/// in the order of their commits.
const SCHEMA: &str = "
    CREATE TABLE rows (id bigint PRIMARY KEY, version bigint NOT NULL);
    ALTER TABLE rows REPLICA IDENTITY FULL;
    CREATE TABLE outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), aggregateid varchar(255) NOT NULL,
        aggregatetype varchar(255) NOT NULL, type varchar(255) NOT NULL, payload jsonb NOT NULL,
        timestamp timestamp DEFAULT now() NOT NULL);
    CREATE TABLE versions (id bigint PRIMARY KEY, version bigint NOT NULL);
    CREATE TABLE committed (id bigint, version bigint, is_delete boolean, PRIMARY KEY (id, version));
    CREATE FUNCTION change(row_id bigint, wants_delete boolean) RETURNS void LANGUAGE plpgsql AS $$
        DECLARE new_version bigint; is_delete boolean;
        BEGIN
            UPDATE versions SET version = version + 1 WHERE id = row_id RETURNING version INTO new_version;
            DELETE FROM rows WHERE id = row_id AND wants_delete;
            is_delete := FOUND;
            IF NOT is_delete THEN
                INSERT INTO rows VALUES (row_id, new_version)
                    ON CONFLICT (id) DO UPDATE SET version = new_version;
            END IF;
            INSERT INTO committed VALUES (row_id, new_version, is_delete);
            INSERT INTO outbox (aggregateid, aggregatetype, type, payload)
                VALUES (row_id, 'capture_events', 'RowChanged', jsonb_build_object('version', new_version));
        END $$;
";

pub(super) async fn start(
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let postgres = Postgres::start().await;
    let source = postgres.source("postgres");
    let session = Session::connect(&source).await?;
    let existing = format!(
        "INSERT INTO versions SELECT n, 0 FROM generate_series(0, {ROWS} - 1) n;
         INSERT INTO rows SELECT id, version FROM versions WHERE id < {EXISTING_ROWS};
         INSERT INTO committed SELECT id, version, false FROM rows;"
    );
    session.execute(&(SCHEMA.to_owned() + &existing)).await?;
    let properties = [
        ("database.url", postgres.url()),
        ("table.include.list", "public.rows,public.outbox".to_owned()),
        ("topic.name.template", "capture_${table}".to_owned()),
        ("topic.creation.default.partitions", "4".to_owned()),
        ("outbox", "true".to_owned()),
    ];
    let properties = properties.map(|(key, value)| (key.to_owned(), value));
    let name = WorkName::parse("capture")?;
    let client = context.setup_client()?;
    let admin = client.admin();
    admin
        .create_connector(&name, properties.into(), false)
        .await?;
    wait_for_slot(&session).await?;

    context.set_database(source.clone());
    let log = context.process(ClientKind::Harness);
    let failures = DatabaseFailures {
        rng: context.rng(&log),
        log,
        postgres,
        stop: context.stop().clone(),
    };
    // The changes are captured until the end of the final reads.
    context.spawn_server(failures.run());
    for _ in 0..PROCESSES {
        let log = context.process(ClientKind::Harness);
        let writer = Writer {
            source: source.clone(),
            rng: context.rng(&log),
            session: None,
        };
        processes.spawn(writer.run(Pace::of_rate(context.rate(), PROCESSES, 1, context.stop())));
    }
    Ok(())
}

/// From this time on, every change is in the stream of the connector.
async fn wait_for_slot(session: &Session) -> anyhow::Result<()> {
    let deadline = Instant::now() + SLOT_TIMEOUT;
    let ready = "SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn IS NOT NULL";
    while session.value(ready).await?.is_none() {
        ensure!(
            Instant::now() < deadline,
            "the connector has no replication slot after {SLOT_TIMEOUT:?}"
        );
        sleep(RECONNECT_DELAY).await;
    }
    Ok(())
}

/// Owns the database, and kills it until the workloads stop.
struct DatabaseFailures {
    postgres: Postgres,
    log: ProcessLog,
    rng: StdRng,
    stop: CancellationToken,
}

impl DatabaseFailures {
    async fn run(mut self) {
        let mut postgres = self.postgres;
        loop {
            let up = Duration::from_millis(self.rng.random_range(UP_MS));
            let stopped = self.stop.clone().cancelled_owned();
            if timeout(up, stopped).await.is_ok() {
                break;
            }
            postgres.kill();
            let name = "database-killed".to_owned();
            self.log.event(Action::Fault { name });
            sleep(Duration::from_millis(self.rng.random_range(DOWN_MS))).await;
            // The start has a timeout. Its future cannot move to another thread.
            let runtime = Handle::current();
            let restarted = spawn_blocking(move || {
                runtime.block_on(postgres.restart());
                postgres
            });
            postgres = restarted.await.expect("PostgreSQL starts again");
        }
        // The database is stopped when this task is dropped.
        std::future::pending::<()>().await;
        drop(postgres);
    }
}

/// A client of the database.
struct Writer {
    source: Source,
    rng: StdRng,
    /// `None` after a failure.
    session: Option<Session>,
}

impl Writer {
    async fn run(mut self, mut pace: Pace) {
        while pace.next().await {
            // It does not matter whether a transaction without a response was committed: the log in the database says it.
            if self.change().await.is_err() {
                self.session = None;
                sleep(RECONNECT_DELAY).await;
            }
        }
    }

    async fn change(&mut self) -> Result<(), PostgresError> {
        let count = match self.rng.random_ratio(1, LARGE_ONE_IN) {
            true => LARGE,
            false => self.rng.random_range(SMALL),
        };
        let first = self.rng.random_range(0..=ROWS - count);
        let last = first + count - 1;
        let end = match self.rng.random_ratio(1, ROLLBACK_ONE_IN) {
            true => "ROLLBACK",
            false => "COMMIT",
        };
        // All transactions lock rows in the same order, so that none waits forever.
        let sql = format!(
            "BEGIN; SELECT change(id, random() < 0.2) FROM generate_series({first}, {last}) id; {end}"
        );
        if self.session.is_none() {
            self.session = Some(Session::connect(&self.source).await?);
        }
        match &self.session {
            Some(session) => session.execute(&sql).await,
            None => Ok(()),
        }
    }
}
