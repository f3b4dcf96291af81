//! Starts a capture where the previous one has ended.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::ProducerOwner;
use flotilla_client::admin::ConnectorDescription;
use flotilla_postgres::{Lsn, PostgresError, Replication, Session, Source, StartReplication};
use flotilla_worker::Journal;
use tokio::sync::watch;

use super::Capture;
use super::confirmation::ArchiveGate;
use super::control::{Controls, open_slot};
use super::copier::Copier;
use super::hidden_columns::ColumnGuard;
use super::opening::SlotOpener;
use super::outbox_cleaner::OutboxCleaner;
use super::progress_log::ProgressLog;
use super::proof::{Alarm, LogProof, Partitions, TableProof};
use super::requests::Requests;
use super::router::Router;
use super::status::Status;
use super::stream::Stream;
use super::topic_watch::TopicWatch;
use super::upkeep::Timers;
use super::verifier::Verifier;
use super::writer::Writer;
use crate::access::{OwnedConnector, TopicAccess};
use crate::context::Context;
use crate::copy::Delivered;
use crate::dead_letter::DeadLetters;
use crate::error::CaptureError;
use crate::position::slot_id;
use crate::progress::Progress;
use crate::report::Report;
use crate::server::{self, ServerWatch};
use crate::setup;

/// Statements of the control connection are short.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// The SQL state of a slot that does not exist.
const UNDEFINED_OBJECT: &str = "42704";

/// The arguments of [`Capture::start`].
pub(crate) struct StartOptions {
    pub(crate) context: Context,
    pub(crate) owner: ProducerOwner,
    /// Shared by all captures of the connector on this node.
    pub(crate) delivered: Delivered,
    pub(crate) settings: ConnectorSettings,
    pub(crate) source: Source,
    /// The configuration from which the settings were made.
    pub(crate) connector: OwnedConnector,
    pub(crate) config: watch::Receiver<OwnedConnector>,
    pub(crate) journal: Journal<Progress>,
    /// The state that was restored from the journal.
    pub(crate) progress: Progress,
    pub(crate) report: Report,
}

impl Capture {
    pub(crate) async fn start(options: StartOptions) -> Result<Self, CaptureError> {
        let (context, source, report) = (&options.context, &options.source, &options.report);
        let settings = Arc::new(options.settings);
        let mut progress = ProgressLog::new(options.journal, options.progress);
        report.set_names(&settings.slot, &settings.publication);
        let (connector, owner) = (options.connector.work, options.connector.owner);
        let watching = TopicWatch::start(context.client.clone(), &settings, &mut progress);
        let topic_watch = Box::pin(watching).await?;
        let session = connect(source, &settings).await?;
        let forgets_new_tables = setup::forgets_new_tables(&session).await?;
        let alarm = alarm_of(&connector, report, &settings);
        let mut table_proof =
            TableProof::new(Arc::clone(&settings), alarm.clone(), forgets_new_tables);
        table_proof.set_acceptances(&options.connector.details.accepted_gaps);
        let mut opener = SlotOpener {
            session: &session,
            source,
            report,
            settings: &settings,
            delivered: &options.delivered,
            partitions: Partitions {
                client: context.client.clone(),
                owner: options.owner.clone(),
                slot: slot_of(&connector, progress.current()),
            },
            alarm: &alarm,
            starts_again: None,
        };
        let (change, tables) = (options.connector.details.offset_change, &mut table_proof);
        let opening = open_slot(&mut opener, &connector, change, &mut progress, tables);
        let identities = Box::pin(opening).await?;
        let (replication, log_proof) = start_stream(&opener, progress.current()).await?;
        let copier = Copier::new(
            source.clone(),
            Arc::clone(&settings),
            options.delivered,
            forgets_new_tables,
        );
        let access = TopicAccess::new(context.client.clone(), &owner);
        let dead_letters = DeadLetters::new(&context.client, &access, &settings.on_error);
        let dead_letters = Arc::new(dead_letters.map_err(CaptureError::Permanent)?);
        let slot = slot_of(&connector, progress.current());
        copier.watch_new_outboxes(progress.current());
        Ok(Self {
            verifier: Verifier::new(context, &settings, source, &access, report),
            clock: Arc::clone(&context.clock),
            config: options.config,
            owner,
            controls: Controls::new(identities, access.clone(), progress.current()),
            columns: ColumnGuard::new(Arc::clone(&settings), progress.current()),
            progress,
            server: ServerWatch::start(&session, source, &settings).await?,
            session,
            stream: Stream::new(replication, Arc::clone(&context.clock), report.clone()),
            log_proof,
            archive_gate: settings
                .gaps
                .waits_for_archive
                .then(|| ArchiveGate::start(context.client.clone())),
            table_proof,
            topic_watch,
            router: Router::new(Arc::clone(&settings), Arc::clone(&dead_letters)),
            cleaner: OutboxCleaner::new(Arc::clone(&settings), Arc::clone(&dead_letters)),
            writer: Writer::new(
                context,
                access,
                Arc::clone(&settings),
                options.owner,
                connector.name.as_str(),
                slot,
                dead_letters,
            ),
            connector,
            copier,
            status: Status::new(report.clone()),
            requests: Requests::new(context.client.clone(), Arc::clone(&settings)),
            timers: Timers::new(),
            settings,
        })
    }
}

fn alarm_of(
    connector: &ConnectorDescription,
    report: &Report,
    settings: &ConnectorSettings,
) -> Alarm {
    Alarm {
        connector: connector.name.clone(),
        report: report.clone(),
        copies_again: settings.gaps.copies_again,
    }
}

async fn start_stream(
    opener: &SlotOpener<'_>,
    progress: &Progress,
) -> Result<(Replication, LogProof), CaptureError> {
    let (session, source, settings) = (opener.session, opener.source, opener.settings);
    setup::free_slot(session, source, &settings.slot).await?;
    server::enable_failover(session, source, settings).await?;
    let (offset, slot) = (
        progress.continuity.start(),
        position_of(session, &settings.slot).await?,
    );
    let start = StartReplication {
        slot: &settings.slot,
        publication: &settings.publication,
        // Otherwise from the position of the slot: the records that are sent again show that the log is still the same.
        start: offset.filter(|offset| *offset > slot).unwrap_or_default(),
        messages: true,
    };
    let replication = match Replication::start(source, start).await {
        Ok(replication) => replication,
        Err(error) => {
            let found = setup::find_slot(session, &settings.slot).await?;
            let is_lost = error.state() == Some(UNDEFINED_OBJECT)
                || found.is_none_or(|slot| slot.invalidation(&settings.slot).is_some());
            // It was lost after its check. The next start names the tables and the way out, or copies them again.
            return Err(match is_lost {
                true => CaptureError::Transient(error.to_string()),
                false => error.into(),
            });
        }
    };
    let proof = LogProof::new(
        position_of(session, &settings.slot).await?,
        progress,
        opener.alarm.clone(),
    )?;
    Ok((replication, proof))
}

async fn position_of(session: &Session, slot: &str) -> Result<Lsn, PostgresError> {
    let slot = setup::find_slot(session, slot).await?;
    Ok(slot.unwrap_or_default().confirmed)
}

async fn connect(source: &Source, settings: &ConnectorSettings) -> Result<Session, CaptureError> {
    let session = Session::connect(source).await?;
    // A locked table must not block the others.
    session.configure(&[("lock_timeout", "2s")]).await?;
    session.set_statement_timeout(STATEMENT_TIMEOUT).await?;
    server::admit(&session, settings).await?;
    Ok(session)
}

/// The number of the slot in the positions of partitions. Earlier builds have recorded no name.
fn slot_of(connector: &ConnectorDescription, progress: &Progress) -> u64 {
    match progress.slot_name.is_empty() {
        true => progress.slot,
        false => slot_id(connector.created_at, progress.slot),
    }
}
