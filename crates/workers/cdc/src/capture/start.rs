//! Starts a capture where the previous one has ended.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::ProducerOwner;
use flotilla_client::admin::{ChangeCounts, ConnectorDescription};
use flotilla_postgres::{Lsn, PostgresError, Replication, Session, Source, StartReplication};
use flotilla_worker::Journal;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::copying::Copying;
use super::opening::open_slot;
use super::upkeep::Times;
use super::{Capture, Tools};
use crate::copy::Delivered;
use crate::dead_letter::DeadLetters;
use crate::error::Problem;
use crate::events::EventWriter;
use crate::lanes::{LaneTools, Lanes};
use crate::outbox::OutboxRouter;
use crate::position::slot_id;
use crate::progress::Progress;
use crate::report::Report;
use crate::setup;
use crate::sink::Sink;
use crate::steps::Steps;
use crate::tables::Tables;

/// Statements of the control connection are short.
const STATEMENT_LIMIT: Duration = Duration::from_secs(30);
/// A table that is locked must not hold up the others.
pub(super) const LOCK_LIMIT: &str = "SET lock_timeout = '2s'";

impl Capture {
    pub(crate) async fn start(
        (tools, owner, delivered): (Tools, ProducerOwner, Delivered),
        (settings, source): (ConnectorSettings, Source),
        config: watch::Receiver<ConnectorDescription>,
        (mut journal, mut progress): (Journal<Progress>, Progress),
        report: Report,
    ) -> Result<Self, Problem> {
        report.set_names(&settings.slot, &settings.publication);
        let connector = config.borrow().clone();
        let session = connect(&source).await?;
        session.limit_statements(STATEMENT_LIMIT).await?;
        let forgets_new_tables = setup::forgets_new_tables(&session).await?;
        let left_out = open_slot(
            (&session, &source, &report),
            (&settings, &delivered),
            &connector,
            (&mut journal, &mut progress),
        )
        .await?;
        setup::free_slot(&session, &source, &settings.slot).await?;
        let start = StartReplication {
            slot: &settings.slot,
            publication: &settings.publication,
            // The slot knows the position.
            start: Lsn::default(),
            messages: true,
        };
        let replication = Replication::start(&source, start).await?;
        let copying = Copying::new(connect(&source).await?, delivered);
        let dead_letters =
            DeadLetters::new(tools.client.clone(), &settings.on_error).map_err(Problem::Lasting)?;
        let dead_letters = Arc::new(dead_letters);
        #[expect(
            clippy::disallowed_methods,
            reason = "there are at most as many reports as records on the way, which are limited"
        )]
        let (reports, lane_reports) = mpsc::unbounded_channel();
        let lanes = Lanes::new(LaneTools {
            client: tools.client.clone(),
            owner,
            slot: slot_of(&connector, &progress),
            reports,
            dead_letters: Arc::clone(&dead_letters),
        });
        let mut capture = Self {
            tools,
            config,
            connector,
            journal,
            progress,
            session,
            replication,
            tables: Tables::default(),
            writer: EventWriter::new(settings.clone()),
            outbox: settings.outbox.clone().map(OutboxRouter::new),
            settings: Arc::new(settings),
            sink: Sink::new(lanes),
            lane_reports,
            dead_letters,
            steps: Steps::default(),
            transaction: None,
            previous_end: None,
            reached: Lsn::default(),
            recent: Vec::new(),
            copying,
            forgets_new_tables,
            stored_rows: VecDeque::new(),
            counts: ChangeCounts::default(),
            report,
            requests: JoinSet::new(),
            upkeep: Times::new(left_out),
        };
        capture.watch_new_outboxes();
        Ok(capture)
    }
}

async fn connect(source: &Source) -> Result<Session, PostgresError> {
    let session = Session::connect(source).await?;
    session.execute(LOCK_LIMIT).await?;
    Ok(session)
}

/// The number of the slot in the positions of partitions. Earlier builds have recorded no name.
fn slot_of(connector: &ConnectorDescription, progress: &Progress) -> u64 {
    match progress.slot_name.is_empty() {
        true => progress.slot,
        false => slot_id(connector.created_at, progress.slot),
    }
}
