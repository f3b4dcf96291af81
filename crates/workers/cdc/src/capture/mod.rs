//! Captures the changes of one database, on the node that owns the job of the connector.
//!
//! ```text
//!   Stream ──► changes ──┬──► Router ──► Writer ──► topics
//!     ▲                  │                 │
//!     │   Copier ──► rows┘                 │ stored
//!     └──────── confirmed position ◄───────┘
//! ```
//!
//! [`Capture`] only coordinates its parts: `changes` moves data between them, and `upkeep` has the periodic work. `proof`
//! checks that nothing is missing. Each part owns its state and holds no reference to another part.
//!
//! A single task owns all parts. The database repeats everything after the confirmed position when a successor connects.
//! The partitions know what they have, so nothing is written twice.

mod cautions;
mod changes;
mod confirmation;
mod control;
mod copier;
mod hidden_columns;
mod interruption;
mod lost_changes;
mod mending;
mod new_tables;
mod opening;
mod outbox_cleaner;
mod progress_log;
mod proof;
mod ready_chunk;
mod requests;
mod router;
mod schema_ids;
mod start;
mod status;
mod stream;
mod timer;
mod topic_watch;
mod upkeep;
mod verifier;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::{ConnectorDescription, WorkOwner};
use flotilla_postgres::Session;
use flotilla_worker::Clock;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub(crate) use self::cautions::table_warnings;
use self::confirmation::ArchiveGate;
use self::control::Controls;
use self::copier::Copier;
use self::hidden_columns::ColumnGuard;
pub(crate) use self::lost_changes::note_lost_changes;
use self::outbox_cleaner::OutboxCleaner;
use self::progress_log::ProgressLog;
use self::proof::{LogProof, TableProof};
use self::requests::Requests;
use self::router::Router;
pub(crate) use self::start::StartOptions;
use self::status::Status;
use self::stream::Stream;
use self::topic_watch::TopicWatch;
use self::upkeep::Timers;
pub(crate) use self::upkeep::{asks_for_restart, needs_restart};
use self::verifier::{Verifier, Wake};
use self::writer::Writer;
use crate::access::OwnedConnector;
use crate::error::CaptureError;
use crate::lanes::LaneReport;
use crate::progress::Event;
use crate::server::ServerWatch;
use crate::steps::StepEnd;

/// Number of messages that are handled before the task yields.
const MESSAGES_AT_A_TIME: usize = 64;
const TICK: Duration = Duration::from_secs(1);
/// Maximum time to wait for records in flight when the node stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Capture {
    clock: Clock,
    settings: Arc<ConnectorSettings>,
    config: watch::Receiver<OwnedConnector>,
    /// The latest configuration that was handled.
    connector: ConnectorDescription,
    owner: WorkOwner,
    progress: ProgressLog,
    /// For the catalog and the state of the slot.
    session: Session,
    server: ServerWatch,
    stream: Stream,
    log_proof: LogProof,
    /// Set by `slot.confirm.after=archived`.
    archive_gate: Option<ArchiveGate>,
    table_proof: TableProof,
    topic_watch: TopicWatch,
    router: Router,
    writer: Writer,
    copier: Copier,
    cleaner: OutboxCleaner,
    status: Status,
    requests: Requests,
    verifier: Verifier,
    controls: Controls,
    columns: ColumnGuard,
    timers: Timers,
}

/// Why a capture has ended without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    Stopped,
    /// It has to start again with another configuration.
    Configured,
}

impl Capture {
    pub(crate) async fn run(mut self, stop: &CancellationToken) -> Result<Ended, CaptureError> {
        let (connector, owner) = (self.connector.clone(), self.owner.clone());
        let overdue = interruption::overdue(connector, owner, self.config.clone(), stop);
        let (ended, is_interrupted) = tokio::select! {
            biased;
            ended = Box::pin(self.work(stop)) => (ended, false),
            ended = overdue => (Ok(ended), true),
        };
        let ended = match ended {
            // The next start names the tables, or copies them again.
            Err(CaptureError::Permanent(error)) if self.status.had_no_publication() => {
                Err(CaptureError::Transient(error))
            }
            ended => ended,
        };
        if is_interrupted || !matches!(ended, Ok(_) | Err(CaptureError::Lost(_))) {
            // The next server may lack the latest transaction. A gap that was found must not be forgotten either.
            self.log_proof.note_last_checkpoint(&mut self.progress);
            let _ = tokio::time::timeout(DRAIN_TIMEOUT, self.progress.save_all()).await;
        }
        ended
    }

    async fn work(&mut self, stop: &CancellationToken) -> Result<Ended, CaptureError> {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            self.write_copied().await?;
            self.read_next_chunk();
            let may_read = self.writer.has_room();
            tokio::select! {
                () = stop.cancelled() => {
                    self.drain().await;
                    return Ok(Ended::Stopped);
                }
                saved = self.progress.save_some() => {
                    saved?;
                    if self.confirm_saved() {
                        self.stream.send_status().await?;
                    }
                }
                Some(report) = self.writer.next_report() => self.on_lane_report(report)?,
                event = self.stream.next(), if may_read => {
                    self.on_event(event?).await?;
                    for _ in 0..MESSAGES_AT_A_TIME {
                        let Some(event) = self.stream.received()? else {
                            break;
                        };
                        self.on_event(event).await?;
                    }
                    // The stream can always have more, and the node has other things to do.
                    tokio::task::yield_now().await;
                }
                Some(read) = self.copier.next_read() => {
                    Box::pin(self.columns.on_rows(&self.session)).await?;
                    self.copier.on_read(read, &mut self.progress)?;
                }
                Ok(()) = self.config.changed() => {
                    if self.on_configured().await? {
                        return Ok(Ended::Configured);
                    }
                }
                _ = ticks.tick() => {
                    self.on_tick().await?;
                    if self.renew().await? {
                        return Ok(Ended::Configured);
                    }
                }
                Some(()) = self.requests.next_finished() => {}
                wake = self.verifier.next() => {
                    if matches!(&wake, Wake::Turn(turn) if !turn.repairs.is_empty()) {
                        Box::pin(self.columns.on_rows(&self.session)).await?;
                    }
                    self.verifier.on_wake(wake, &mut self.progress);
                }
            }
        }
    }

    fn on_lane_report(&mut self, report: LaneReport) -> Result<(), CaptureError> {
        self.writer.on_report(report, self.status.counts())?;
        self.finish_steps();
        Ok(())
    }

    /// Notes the positions and pieces whose records are stored.
    fn finish_steps(&mut self) {
        self.cleaner.keep_refused(&mut self.progress);
        while let Some(end) = self.writer.next_stored_step() {
            match end {
                StepEnd::Captured(position) => self.log_proof.on_stored(position),
                StepEnd::Turn => self.verifier.on_turn_stored(),
                StepEnd::Piece(number) => {
                    self.copier.on_piece_stored(number);
                    self.progress.apply(Event::PieceStored { number });
                }
            }
        }
    }

    /// Confirms the position of a checkpoint that has been saved, if there is one. Nothing else confirms a position.
    fn confirm_saved(&mut self) -> bool {
        let mut saved = self.log_proof.take_saved(&self.progress);
        if let Some(gate) = &mut self.archive_gate {
            saved = gate.pass(saved, (self.clock)().as_millis());
        }
        saved
            .map(|position| self.stream.confirm(position))
            .is_some()
    }

    /// Waits for the records in flight, so that a successor has less to repeat.
    async fn drain(&mut self) {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        while self.writer.has_records_in_flight() {
            let report = tokio::time::timeout_at(deadline, self.writer.next_report()).await;
            let Ok(Some(report)) = report else {
                break;
            };
            if self.on_lane_report(report).is_err() {
                return;
            }
        }
        self.log_proof.note_last_checkpoint(&mut self.progress);
        let _ = tokio::time::timeout_at(deadline, self.progress.save_all()).await;
        self.confirm_saved();
        let _ = tokio::time::timeout_at(deadline, self.stream.send_status()).await;
    }
}
