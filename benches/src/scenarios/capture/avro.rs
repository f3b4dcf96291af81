//! The rate at which waiting changes are captured as Avro, beside the same events as JSON.

use anyhow::Result;
use flotilla_client::WorkName;
use flotilla_harness::phase::phase;
use tokio::time::Instant;

use super::bench::Bench;
use super::higher;
use super::throughput::{ROWS_PER_TRANSACTION, TABLES, load};
use crate::arguments::CaptureArgs;
use crate::report::{Figure, Report};
use crate::scenarios::Context;

const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";

/// Each has its converter, and the value of `schemas.enable`.
const FORMS: [(&str, &str, &str); 3] = [
    ("avro", "io.confluent.connect.avro.AvroConverter", ""),
    ("json", JSON, "false"),
    ("json_with_schemas", JSON, "true"),
];

pub(in crate::scenarios) async fn run(context: &Context, args: &CaptureArgs) -> Result<Report> {
    let changes = context.common.or(args.changes, 500_000, 20_000);
    let runs = context.common.or(args.runs, 3, 1);
    let mut report = context.begin("capture-avro").await?;
    let bench = Bench::start(1).await;
    let mut rates: [Vec<f64>; 3] = Default::default();
    for run in 0..runs {
        for turn in 0..FORMS.len() {
            let place = (run + turn) % FORMS.len();
            let rate = bench.rate_of_form(run, FORMS[place], changes).await?;
            phase(format_args!(
                "capture-avro: run {}: {}: {rate:.0}/s",
                run + 1,
                FORMS[place].0
            ));
            rates[place].push(rate);
        }
    }
    let [avro, json, with_schemas] = rates;
    let to = |other: &[f64]| {
        avro.iter()
            .zip(other)
            .map(|(avro, other)| avro / other)
            .collect()
    };
    report.figures = vec![
        Figure::new("capture_avro.rate_to_json", "x", to(&json)).judged_by(higher(0.9, 1.2)),
        Figure::new(
            "capture_avro.rate_to_json_with_schemas",
            "x",
            to(&with_schemas),
        ),
        Figure::new("capture_avro.rate", "1/s", avro),
        Figure::new("capture_avro.rate_of_json", "1/s", json),
        Figure::new(
            "capture_avro.rate_of_json_with_schemas",
            "1/s",
            with_schemas,
        ),
    ];
    report.notes.push(format!(
        "one node and one PostgreSQL server; {changes} inserts of 200 bytes in {TABLES} tables wait in the log; all events have \
         Debezium's form, and the time includes the start of the connector and the registration of the schemas"
    ));
    Ok(report)
}

impl Bench {
    async fn rate_of_form(
        &self,
        run: usize,
        (form, converter, has_schemas): (&str, &str, &str),
        changes: usize,
    ) -> Result<f64> {
        let name = WorkName::parse(&format!("{form}_{run}"))?;
        let session = self.postgres.session().await;
        let tables: Vec<_> = (0..TABLES).map(|table| format!("{name}_{table}")).collect();
        for table in &tables {
            let create = format!("CREATE TABLE {table} (id bigint PRIMARY KEY, text text)");
            session.execute(&create).await?;
        }
        let properties = [
            ("snapshot.mode", "never"),
            ("event.format", "debezium"),
            ("key.converter", converter),
            ("key.converter.schemas.enable", has_schemas),
            ("value.converter", converter),
            ("value.converter.schemas.enable", has_schemas),
        ];
        let topics = self.connect_with(&name, &tables, &properties).await?;
        self.wait_until_streaming(&name).await;
        self.set_paused(&name, true).await?;
        let transactions = changes / ROWS_PER_TRANSACTION;
        let changes = transactions * ROWS_PER_TRANSACTION;
        session.execute(&load(&tables, transactions)).await?;

        let started = Instant::now();
        self.set_paused(&name, false).await?;
        self.wait_for_records(&topics, changes as u64).await?;
        let seconds = started.elapsed().as_secs_f64();
        self.client.admin().delete_connector(&name, false).await?;
        // Otherwise the next run would share the disk with the cleanup of this one.
        for topic in &topics {
            self.client.admin().delete_topic(topic).await?;
        }
        session
            .execute(&format!("DROP TABLE {}", tables.join(", ")))
            .await?;
        session.execute("CHECKPOINT").await?;
        Ok(changes as f64 / seconds)
    }
}
